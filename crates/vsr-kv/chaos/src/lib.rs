//! Runs clusters of real `vsr-kv` processes through faults, and judges what clients saw.
//!
//! The simulation in `../simulation` has far more faults. This is the check of the simulator: the
//! same server on a real kernel, with real signals, sockets and files.

mod client;
mod cluster;
mod faults;
mod history;
mod load;
mod upgrade;

pub use client::{Connection, Reply};
pub use cluster::{Cluster, NODES};
pub use faults::Fault;
pub use history::{Answer, Call, Log, judge};
pub use load::Load;
pub use upgrade::upgrade;
