//! Viewstamped Replication under test in the simulator `protosim`.
//!
//! A run starts a cluster of [`vsr_core`] with clients, injects faults of the network, of processes
//! and of disks, and then lets the cluster recover. [`checkers`] judge each step, and the history
//! of the clients must be linearizable.
//!
//! - [`sweep()`] tests a state machine of yours in this way, inside `cargo test`. The module
//!   [`embed`] has a complete example.
//! - [`system()`] gives a service the command line of the program `vsr-sim`, which runs a key-value
//!   store.

pub mod checkers;
pub mod cluster;
pub mod embed;
pub mod scenario;
mod sut;

pub use embed::{Draw, Failed, Operations, Sweep, sweep};
pub use sut::{Vsr, system};
