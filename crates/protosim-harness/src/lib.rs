//! The test harness of `protosim`: sweeps, shrinking, reports, scenario files, tests and commands.
//!
//! This crate makes no promise of stability. Tests import the crate `protosim` instead.

#[cfg(feature = "cli")]
pub mod cli;
pub mod explain;
pub mod report;
pub mod scenario;
pub mod search;
pub mod testing;
