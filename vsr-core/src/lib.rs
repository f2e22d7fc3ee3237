//! Viewstamped Replication without I/O. A replica is a function of its inputs: it has no clock, no
//! source of randomness and no I/O of its own.
//!
//! This example is the event loop of a cluster with one replica, whose disk is in memory. The crate
//! [`vsr-node`](https://docs.rs/vsr-node) has such a loop for real files and TCP.
//!
//! ```
//! use std::collections::{BTreeMap, VecDeque};
//!
//! use vsr_core::io::{Effect, Effects, Input, Status};
//! use vsr_core::number::{DiskId, ReplicaIndex};
//! use vsr_core::{Replica, configuration::Configuration, time::Instant};
//!
//! struct Echo;
//!
//! impl vsr_core::state_machine::StateMachine for Echo {
//!     fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
//!         reply.extend_from_slice(operation);
//!     }
//!     fn snapshot(&self, _: &mut Vec<u8>) {}
//!     fn restore(&mut self, _: &[u8]) {}
//! }
//!
//! let (configuration, me) = (Configuration::of(1), ReplicaIndex::new(0));
//! let mut effects = Effects::new();
//! let mut disk = BTreeMap::new(); // A byte for each zone and offset. All others are zero.
//! vsr_core::format(&configuration, me, DiskId::new(1), &[], &[], &mut effects)?;
//! let (writes, data) = effects.drain();
//! for effect in writes {
//!     if let Effect::Write { zone, offset, bytes, .. } = effect {
//!         disk.extend((offset..).zip(&data[bytes]).map(|(at, byte)| ((zone, at), *byte)));
//!     }
//! }
//!
//! let mut replica = Replica::new(configuration, me, 42, Echo);
//! let now = Instant::from_ns(0);
//! let mut completions = VecDeque::new();
//! replica.step(now, Input::Start, &mut effects);
//! loop {
//!     let (list, data) = effects.drain();
//!     for effect in list {
//!         match effect {
//!             Effect::Write { token, zone, offset, bytes } => {
//!                 disk.extend((offset..).zip(&data[bytes]).map(|(at, byte)| ((zone, at), *byte)));
//!                 completions.push_back((token, None));
//!             }
//!             Effect::Read { token, zone, offset, size } => {
//!                 let bytes = (offset..).map(|at| disk.get(&(zone, at)).copied().unwrap_or(0));
//!                 completions.push_back((token, Some(Vec::from_iter(bytes.take(size as usize)))));
//!             }
//!             Effect::Send { .. } | Effect::Reply { .. } | Effect::Event(_) => {}
//!         }
//!     }
//!     let Some((token, read)) = completions.pop_front() else { break };
//!     let input = match &read {
//!         Some(bytes) => Input::Read { token, result: Ok(bytes) },
//!         None => Input::Written { token, result: Ok(()) },
//!     };
//!     replica.step(now, input, &mut effects);
//! }
//! assert_eq!(replica.status(), Status::Normal);
//! # Ok::<(), vsr_core::FormatError>(())
//! ```
//!
//! [`Replica::step`] takes a time and an [`io::Input`], and produces an ordered list of
//! [`io::Effect`]s. It never blocks and never fails. If it ignores a message, it reports the
//! reason. A panic means a bug in this crate.
//!
//! The protocol is "Viewstamped Replication Revisited" by Liskov and Cowling (2012), with durable
//! state. Comments with "Deviation:" explain each difference from the paper.
//!
//! # Source layout
//!
//! Start with `io`, the contract of a replica, and then read `on_prepare` in `replica/normal.rs`.
//! All handlers have the same shape: they discard messages that do not apply, assert the
//! preconditions, and do one thing. The repository's `docs/vsr/protocol.md` describes the protocol.
//!
//! - `number`, `time`, `checksum`, `configuration`: basic types.
//! - `quorum`: the only place that counts votes.
//! - `header`, `message`, `wire`, `batch`: log headers, messages, their encoding, and several
//!   requests in one entry.
//! - `superblock`, `journal`, `token`: the promise and the log on disk, and the IDs of disk
//!   requests.
//! - `formatting`, `slot_recovery`: a new disk, and the state of each log slot after a restart.
//! - `checkpoint`, `paged_map`: the state and the client table, which are equal on all replicas.
//! - `client_table`, `state_machine`, `client`: exactly-once execution, the user's code, the
//!   client.
//! - `service`: a state machine with typed operations, with the feature `service`.
//! - `standing`, `view_state`: whether the replica may vote, and its status and views.
//! - `timeout`, `jitter`: deadlines.
//! - `timeline`: which primary wrote which part of the log.
//!
//! Each part of the protocol has its own file in `replica/`:
//!
//! - `request`, `normal`, `execution`: requests, prepares and commits (section 4.1 of the paper).
//! - `view_change`, `log_selection`, `log_install`: votes, and the log of a new view (section 4.2).
//! - `distrust`: a start on a disk that may be an old copy (section 4.3).
//! - `recovery`, `log_recovery`, `disk_reads`, `corruption`: restarts, and corrupt entries.
//! - `fetch`, `repair`, `checkpoint`, `state_transfer`: whom to ask for missing data, fetching
//!   entries, and taking and fetching checkpoints.
//! - `identity`, `membership`, `fork`: the bootstrap, changes of members, and forked logs.
//! - `read`, `clocks`, `sessions`: reads without the log, cluster time, and the reuse of sessions.
//! - `handover`, `stall`: a primary that is about to stop, and a hung disk.
//! - `comparison`, `salvage`: finding a replica with a wrong state, backups, and the last disk.
//!
//! # Invariants of the code
//!
//! - The crate is `no_std`, and has no `unsafe` code. Its only randomness is seeded jitter.
//! - `status`, `view` and `log_view` change only in `view_state.rs`, and the right to vote only in
//!   `standing.rs`.
//! - Matches over the crate's own enums list every variant.
//! - Rare code is `#[cold]`, so that frequent code fits into the instruction cache.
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
#[cfg(feature = "service")]
pub mod service;
pub mod standing;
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
