//! The workloads for clusters of programs. Each has one directory, and imports no other workload.
//!
//! A workload implements the traits in [`protosim_cluster::workload`]. To appear in `protosim.toml`,
//! it also implements [`protosim_config::WorkloadTable`], and has a line in [`REGISTRY`].
//!
//! A workload gives the programs something to do, and judges the result:
//!
//! - `model`: clients work on a register, a set or the like, and their history must fit it.
//! - `jobs`: clients submit background jobs, none of which may be lost, repeated or stuck.
//! - `store`: a database must hold the same data after a restart, on a replica and in a backup.
//! - `suite`: an existing test command must pass.
//! - `antithesis`, `maelstrom`: run tests that were written for those tools.
//!
//! `shared` has their common parts.

mod antithesis;
mod jobs;
pub mod maelstrom;
pub mod model;
mod shared;
mod store;
pub mod suite;
#[cfg(test)]
mod test_support;

use protosim_config::Registry;

/// All that a `protosim.toml` can use. Maelstrom's tests have options instead of a file.
pub const REGISTRY: &Registry = &Registry {
    workloads: &[
        antithesis::REGISTRATION,
        jobs::REGISTRATION,
        model::REGISTRATION,
        store::REGISTRATION,
        suite::REGISTRATION,
    ],
    searches: protosim_search::table,
    health_checks: protosim_search::health_checks,
};
