//! What the simulator knows about PostgreSQL, MySQL, MariaDB, Redis and SQLite.
//!
//! - [`wire`] turns the packets between clients and servers into statements and replies.
//! - [`state`] finds the databases of a machine, and reads their rows.
//!
//! Both only observe: a run has the same trace hash with and without them.

mod bytes;
mod sql;
pub mod state;
pub mod wire;
