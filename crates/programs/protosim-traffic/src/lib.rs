//! The one model of what programs send each other. It knows no cluster.
//!
//! A single packet says little: it may repeat earlier bytes, execute a statement that was prepared
//! during the boot, or hold half of a reply. So [`Traffic`] sees each [`Segment`] as it is sent,
//! and returns an [`Annotation`], which travels with the packet. Other crates read that.
//!
//! | module | purpose |
//! |---|---|
//! | `connection` | follows connections: who is the client, and which bytes are new |
//! | `stream` | reassembles the bytes of one direction |
//! | `exchange`, `shape` | pair requests with replies, and name them |
//! | [`http`] | recognizes and parses HTTP/1 |
//! | [`wire`] | decodes PostgreSQL, MySQL and Redis into statements and replies |
//! | [`in_process`] | reads the requests that tests make without a network, from a plugin's reports |
//! | [`payload`] | reads what a single payload says without its connection |
//! | [`state`] | finds the databases of a machine, including SQLite, and reads their rows |
//!
//! Protocols are recognized by their first bytes, whatever the port is. All of this only observes:
//! a run has the same trace hash at each level of [`Detail`].

mod annotation;
mod bytes;
mod connection;
mod exchange;
pub mod http;
pub mod in_process;
pub mod payload;
mod segment;
mod shape;
mod sql;
pub mod state;
mod stream;
#[cfg(test)]
mod tests;
pub mod wire;

pub use self::annotation::{Annotation, Detail, Position, Side};
pub use self::connection::Traffic;
pub use self::exchange::{Exchange, Part, Redact};
pub use self::segment::{ConnectionId, Endpoint, Segment, is_after, is_traffic};
