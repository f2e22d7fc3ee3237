//! The workload in which client programs work on an object such as a register or a set. A [`Model`]
//! of that object draws the operations, and judges their history.
//!
//! The modules:
//!
//! - `table`, `mix`, `drivers`: the keys in `protosim.toml`, their result, and the built-in
//!   clients.
//! - `specification`, `models`: the trait, and its built-in implementations.
//! - `shape`: the hot keys, bursts and shares of operations that a seed draws.
//! - `client`, `reply`: exchange lines of JSON with a client program.
//! - `coordinator`: the final reads, after the faults.
//! - `durability`: a weaker check, for servers that may lose their latest changes.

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
