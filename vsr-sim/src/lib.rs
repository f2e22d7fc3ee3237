//! Viewstamped Replication under test in the simulator `protosim`.
//!
//! This test replicates a [`Service`](vsr_core::service::Service) under faults, and compares the
//! replies with those of a model:
//!
//! ```
//! #[derive(Debug, Default, serde::Serialize, serde::Deserialize)]
//! struct Sum(u64);
//!
//! impl vsr_core::service::Service for Sum {
//!     type Operation = u8;
//!     type Reply = u64;
//!
//!     fn apply(&mut self, number: u8) -> u64 {
//!         self.0 += u64::from(number);
//!         self.0
//!     }
//! }
//!
//! vsr_sim::sweep::<Sum>()
//!     .draw(|draw| draw.small(1, 9))
//!     .model(|sum: &mut u64, number| {
//!         *sum += u64::from(*number);
//!         *sum
//!     })
//!     .seeds(0..5)
//!     .run();
//! ```
//!
//! A run starts a cluster of [`vsr_core`] with clients, injects faults of the network, of processes
//! and of disks, and then lets the cluster recover. [`checkers`] judge each step, and the history
//! of the clients must be linearizable.
//!
//! - [`sweep()`] tests a state machine of yours in this way, inside `cargo test`. The module
//!   [`embed`] has an example for a state machine on bytes, and says how to replay a failure.
//! - [`system()`] gives a service the command line of the program `vsr-sim`, which runs a key-value
//!   store.
//!
//! # Source layout
//!
//! - `cluster`: replicas and clients as nodes, the key-value service, and the fault budget.
//! - `checkers`: one invariant per file, rules for single steps, and cost heuristics. Each checker
//!   has a test that makes it fail, or a planted bug.
//! - `scenario`: the VSR section of scenarios, how seeds draw them, and the phases of a run.
//! - `sut`: connects all of this to the engine.
//!
//! # A run
//!
//! First, clients send requests while faults happen. Then the faults stop, and a core of replicas
//! must make progress while the others stay broken. In some runs, clients keep up their load at
//! this point, and one link or disk of the core stays broken too. Finally, the cluster becomes idle
//! and must agree on one log in one view. In some runs, an operator then salvages the state from a
//! single disk, with all its damage, and restores it.
//!
//! Within the fault budget, a cluster must lose nothing and recover. Beyond it
//! (`--profile harsh-disk-beyond`), replicas must never reply wrongly, and the actual damage
//! decides whether they must recover. They must if a quorum still has its disks, and can repair or
//! discard every entry.
//!
//! The simulator decides from ground truth whether to inject a fault and whether an outcome is
//! allowed. A run in which a property does not apply passes with a caveat. A fault is *withheld* if
//! the budget or the state of a disk rules it out, which never happens to a crash. A step is
//! *skipped* if it has no effect, for example because its trigger never fires. A handwritten
//! scenario is rejected if it passes without executing all its steps.
//!
//! Long runs prune their history to bound their memory, and may then report only `Pass` or
//! `Unknown`. If such a run suspects a violation, the scenario runs again without pruning, and only
//! that run can fail.
//!
//! # What seeds draw
//!
//! Most seeds draw small clusters with many faults, because these find the most planted bugs per
//! core-second. Fixed shares of the seeds cover other cases:
//!
//! - Larger clusters and workloads, rolling restarts with a new configuration, and bootstraps under
//!   faults.
//! - Runs without any fault, in which a view change is a violation.
//! - Almost calm runs (`--profile degraded`, and every twentieth default seed), with a condition
//!   that must not slow the cluster down, such as a slow backup. They too may have no needless view
//!   change, no client that waits for a timeout, and no data that is fetched twice.
//! - Values that expire, in every fourth seed. The history counts an operation with the result
//!   `expired` as a delete, so a value that returns afterwards is not linearizable.
//!
//! `--profile around` starts from the files in `scenarios/` instead, and adds drawn faults. Each
//! file reaches a rare situation, and similar situations often hold further bugs.

pub mod checkers;
pub mod cluster;
pub mod embed;
pub mod scenario;
mod sut;

pub use embed::{Draw, Failed, Model, Operations, Sweep, sweep};
pub use sut::{Vsr, system};
