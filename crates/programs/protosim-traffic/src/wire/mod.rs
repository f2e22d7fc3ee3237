//! Decodes the wire protocols of PostgreSQL, MySQL and Redis.
//!
//! - `decoder`: recognizes the protocol, and turns segments into whole messages.
//! - `postgres`, `mysql`, `redis`: turn messages into [`Event`]s, with the help of a `session`.
//! - `sqlite`: does the same for statements that a program reports itself.

mod decoder;
mod event;
mod mysql;
mod postgres;
mod redis;
mod redis_commands;
mod session;
mod sqlite;

pub use self::decoder::Decoded;
pub(crate) use self::decoder::Decoder;
pub use self::event::{Condition, DatabaseError, Done, Engine, Event, Kind, Reply, Statement};
pub(crate) use self::session::{Account, Fact};
pub use self::sqlite::SqliteSessions;
