//! The models of the crate.

mod bank;
mod counter;
mod key_value;
mod lock;
mod prefix;
mod queue;
mod register;
mod set;
mod stack;
pub(crate) mod symptoms;

pub use bank::{Balances, Bank, BankInput};
pub use counter::{Counter, CounterInput, Total};
pub use key_value::{
    KeyValue, KeyValueCall, KeyValueInput, KeyValueOutput, KeyValueState, UnknownValue,
};
pub use lock::{Holder, Lock, LockInput};
pub use queue::{Queue, QueueInput};
pub use register::{
    CasRegister, CasRegisterInput, CasRegisterOutput, Register, RegisterInput, RegisterOutput,
};
pub use set::{Set, SetInput, SetOutput};
pub use stack::{Stack, StackInput};
