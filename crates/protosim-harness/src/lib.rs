//! The test harness of `protosim`: sweeps, shrinking, reports, scenario files, tests and commands.
//!
//! This crate makes no promise of stability. Tests import the crate `protosim` instead.
//!
//! The engine simulates one run. This crate decides which runs to make, and presents their results:
//!
//! - `cli`, `testing`: the two entry points, a command line and `cargo test`.
//! - `search`: runs many seeds (a *sweep*), and minimizes failures (*shrinking*).
//! - `explain`: picks the few events that led to a failure.
//! - `report`: renders results as text, JSON and web pages.
//! - `scenario`: reads and writes the files from which a run can be repeated.

#[cfg(feature = "cli")]
pub mod cli;
pub mod explain;
pub mod report;
pub mod scenario;
pub mod search;
pub mod testing;
