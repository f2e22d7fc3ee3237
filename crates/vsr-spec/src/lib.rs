//! An executable specification of Viewstamped Replication, as `vsr-core` implements it.
//!
//! The specification is a state machine for a whole cluster. Each [`Action`] has conditions and an
//! effect, as in TLA+. An action whose conditions do not hold is refused:
//!
//! ```
//! use vsr_spec::{Action, Cluster, Entry, Voter};
//!
//! let members = (0..3).map(|replica| Voter { replica, disk: 0 });
//! let mut cluster = Cluster::founded(3, members.collect());
//! let log = cluster.replica(0).log.with(0, Entry::Request(7));
//! cluster.step(0, &Action::Prepare(log.clone()))?;
//! cluster.step(0, &Action::Append(log.clone()))?;
//! assert!(cluster.step(0, &Action::Commit(log.clone())).is_err());
//!
//! cluster.step(2, &Action::Append(log.clone()))?;
//! cluster.step(0, &Action::Commit(log.clone()))?;
//! assert!(cluster.is_committed(&log));
//! # Ok::<(), vsr_spec::Refusal>(())
//! ```
//!
//! Read the files in this order:
//!
//! 1. `log.rs`: entries, and who votes on them.
//! 2. `cluster.rs`: the state of the replicas and of the network, and the invariants.
//! 3. `action.rs`: the protocol.
//! 4. `recovery.rs`: what it means that a cluster can recover.
//! 5. `model.rs`: the actions that a model checker tries, and its bounds.
//!
//! The program in `check/` explores small clusters exhaustively. This crate shares no code with
//! `vsr-core`, so a mistake there cannot hide in both.

mod action;
mod cluster;
mod log;
mod model;
mod recovery;

pub use action::{Action, Refusal};
pub use cluster::{Cluster, Messages, Promise, Replica, Standing};
pub use log::{Entry, Log, View, Voter};
pub use model::{Bounds, State};
