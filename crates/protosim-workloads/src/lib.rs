//! The workloads for clusters of programs. Each has one directory, and imports no other workload.
//!
//! A workload implements the traits in [`protosim_cluster::workload`]. To appear in `protosim.toml`,
//! it also implements [`protosim_config::WorkloadTable`], and has a line in [`REGISTRY`].

mod antithesis;
mod jobs;
pub mod maelstrom;
pub mod model;
mod shared;
mod starter;
mod store;
mod suite;

use protosim_config::Registration;

pub use self::starter::starter;

/// The tables that `[workload]` may contain. Maelstrom's tests have options instead of a file.
pub const REGISTRY: &[Registration] = &[
    antithesis::REGISTRATION,
    jobs::REGISTRATION,
    model::REGISTRATION,
    store::REGISTRATION,
    suite::REGISTRATION,
];
