//! Runs clusters of real `vsr-kv` processes through faults, and judges what clients saw.
//!
//! Processes are killed and suspended, and disks become full, fail or get lost. Nodes move, leave
//! and join. All connections between nodes pass through proxies, which delay, hold and break them.
//! `linearizability` checks the history of the clients, and [`Watch`] checks that the cluster
//! answers while a majority is intact.

mod availability;
mod client;
mod cluster;
mod demand;
mod disk;
mod faults;
mod gap;
mod history;
mod load;
mod network;
mod node;
mod operators;
mod pace;
mod ports;

pub use availability::Watch;
pub use client::{Connection, Reply};
pub use cluster::Cluster;
pub use disk::{DiskErrors, FailingFiles};
pub use faults::{Fault, Injector};
pub use gap::measure_gap;
pub use history::{Answer, Call, Log, judge};
pub use load::Load;
pub use node::{NODES, Options};
pub use operators::repair;
pub use pace::Pace;
