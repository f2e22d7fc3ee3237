//! Viewstamped Replication without I/O. A replica is a function of its inputs: it has no clock, no
//! source of randomness and no I/O of its own.
//!
//! [`Replica::step`] takes a time and an [`io::Input`], and produces an ordered list of
//! [`io::Effect`]s. It never blocks and never fails. If it ignores a message, it reports the
//! reason. A panic means a bug in this crate.
//!
//! The protocol is "Viewstamped Replication Revisited" by Liskov and Cowling (2012), with durable
//! state. Comments with "Deviation:" explain each difference from the paper.
#![no_std]
#![warn(clippy::alloc_instead_of_core, clippy::std_instead_of_alloc, clippy::std_instead_of_core)]

extern crate alloc;
#[cfg(test)]
extern crate std;

pub mod checkpoint;
pub mod checksum;
pub mod client;
pub mod client_table;
pub mod configuration;
mod formatting;
pub mod header;
pub mod io;
pub mod jitter;
pub mod message;
pub mod number;
pub mod paged_map;
pub mod quorum;
pub mod replica;
pub mod state_machine;
pub mod superblock;
pub mod time;
pub mod timeline;
pub mod wire;

// Only the simulator and the fuzzers look at these modules. They may change in any release.
#[doc(hidden)]
pub mod batch;
#[doc(hidden)]
pub mod journal;
#[doc(hidden)]
pub mod slot_recovery;
#[doc(hidden)]
pub mod timeout;
#[doc(hidden)]
pub mod token;
#[doc(hidden)]
pub mod view_state;

pub use formatting::{
    FormatError, Inherited, check_blank, format, format_replacement, format_restored,
    format_together,
};
pub use replica::{Replica, Salvaged, salvage};
