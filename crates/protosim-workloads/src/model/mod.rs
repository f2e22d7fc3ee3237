//! The workload in which client programs work on an object such as a register or a set. A [`Model`]
//! of that object draws the operations, and judges their history.

mod client;
mod coordinator;
mod drivers;
mod durability;
mod mix;
mod models;
mod reply;
mod shape;
mod specification;
mod table;

pub use self::mix::{Mix, NAME};
pub use self::specification::{Model, Turn};
pub(crate) use self::table::REGISTRATION;
