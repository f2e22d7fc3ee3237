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
//!
//! This crate sees only a type-erased `System` and untyped scenarios, so it is compiled once, and
//! not again for each system. Costly work for each event belongs in the engine.
//!
//! # Checks of determinism
//!
//! A sweep runs its first and every 64th seed twice, and fails if the runs differ. The `sweep`
//! command also repeats some seeds in a second process, and `hashes` compares machines. A
//! build is identified by the trace hashes of a few seeds, so `merge` and `--resume` never mix the
//! results of different builds.
//!
//! # Signatures
//!
//! A run may have several findings, and a summary counts it under each signature. The shrinker
//! preserves the signature, except that an invariant may be violated by another kind of step.

#![expect(clippy::disallowed_macros, reason = "a CPU clock belongs to its thread")]

#[cfg(feature = "cli")]
pub mod cli;
pub mod explain;
pub mod report;
pub mod scenario;
pub mod search;
pub mod testing;
