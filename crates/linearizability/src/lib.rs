//! A linearizability checker for recorded histories. It returns a verdict with evidence.
//!
//! A history has the operations of clients with their inputs, outputs and times. It is linearizable
//! if each operation can take effect at one moment between its call and its return, so that all
//! outputs are those of an object that handles one operation after the other.
//!
//! ```text
//!   r0   |-- write 1 --|
//!   r1          |------ read 1 ------|        linearizable: the write, then the read
//!   r2                     |-- read 1 --|
//! ```
//!
//! ```
//! use linearizability::{Budget, Recorder, Register, Verdict, check};
//! use linearizability::{RegisterInput::{Read, Write}, RegisterOutput::{Value, Written}};
//!
//! let mut recorder = Recorder::new();
//! recorder.invoke(0, 0, Write(1)).unwrap();
//! recorder.invoke(1, 10, Read).unwrap();
//! recorder.complete(0, 15, Written).unwrap();
//! recorder.invoke(2, 20, Read).unwrap();
//! recorder.complete(1, 30, Value(1)).unwrap();
//! recorder.complete(2, 35, Value(1)).unwrap();
//! let history = recorder.finish();
//!
//! let verdict = check(&Register { initial: 0 }, &history, &Budget::default());
//! let Verdict::Linearizable(witness) = verdict else { panic!("there is an order") };
//! assert_eq!(witness.order().collect::<Vec<_>>(), [0, 1, 2]);
//! ```
//!
//! In this history, a later read returns an older value:
//!
//! ```text
//!   r0   |-- write 1 ------------------------|
//!   r1      |-- read 1 --|
//!   r2                      |-- read 0 --|     not linearizable: r1 has already read 1
//! ```
//!
//! ```
//! use linearizability::{Budget, Recorder, Register, Verdict, check, explain};
//! use linearizability::{RegisterInput::{Read, Write}, RegisterOutput::{Value, Written}};
//!
//! let mut recorder = Recorder::new();
//! recorder.invoke(0, 0, Write(1)).unwrap();
//! recorder.invoke(1, 5, Read).unwrap();
//! recorder.complete(1, 15, Value(1)).unwrap();
//! recorder.invoke(2, 20, Read).unwrap();
//! recorder.complete(2, 30, Value(0)).unwrap();
//! recorder.complete(0, 40, Written).unwrap();
//! let history = recorder.finish();
//!
//! let (model, budget) = (Register { initial: 0 }, Budget::default());
//! let verdict = check(&model, &history, &budget);
//! let Verdict::NotLinearizable(violation) = verdict else { panic!("there is no order") };
//! assert_eq!(violation.culprits, [2]);
//! let evidence = explain(&model, &history, &violation, &budget);
//! assert_eq!(evidence.operations, [1, 2]);
//! assert_eq!(evidence.attempts[0].reason, "can't read 0 from register 1");
//! ```
//!
//! # Implementation
//!
//! - `read` recognizes the format and the model of a file, and pairs each call with its completion.
//! - `models` has registers, queues and other objects as sequential specifications.
//! - `engine` checks the history of one object: by sorting if possible, and otherwise by search.
//! - `explain` finds the operation that cannot be linearized, and those that contradict it.
//! - `delivery` checks that a queue without an order loses and invents nothing.
//! - `transactions` checks isolation levels.
//! - `workloads` checks sets and counters that converge, IDs, logs with offsets, and watches.
//!
//! The checker replays each order that it finds before it accepts it. Tests compare every engine
//! and isolation level with brute force on thousands of small histories, and an independent
//! verifier checks the proof of each anomaly in them.

mod check;
#[cfg(feature = "models")]
pub mod delivery;
mod engine;
mod explain;
mod hash;
mod history;
mod model;
#[cfg(feature = "models")]
mod models;
mod part;
#[cfg(feature = "models")]
pub mod read;
mod stream;
#[cfg(feature = "models")]
mod symbols;
#[cfg(test)]
mod tests;
#[cfg(feature = "transactions")]
pub mod transactions;
mod verdict;
mod witness;
#[cfg(feature = "models")]
pub mod workloads;

#[cfg(feature = "bench")]
pub use check::decide;
pub use check::{Options, Others, check, check_order, check_others, check_with};
pub use explain::{explain, symptoms};
pub use history::{Completion, History, HistoryError, Operation, Recorder};
pub use model::{Model, QueueStep, RegisterStep, RegisterView, SetStep};
#[cfg(feature = "models")]
pub use models::{
    Balances, Bank, BankInput, CasRegister, CasRegisterInput, CasRegisterOutput, Counter,
    CounterInput, Holder, KeyValue, KeyValueCall, KeyValueInput, KeyValueOutput, KeyValueState,
    Lock, LockInput, Queue, QueueInput, Register, RegisterInput, RegisterOutput, Set, SetInput,
    SetOutput, Stack, StackInput, Total, UnknownValue,
};
pub use stream::Stream;
#[cfg(feature = "models")]
pub use symbols::{Symbol, Symbols, contrast, show};
pub use verdict::{Attempt, Budget, Evidence, Exhausted, Resource, Verdict, Violation, Witness};
pub use witness::{Refusal, verify};
