//! Decides which runs to make. The command line and `cargo test` share all of this.
//!
//! - [`sweep`] runs random seeds, [`guided`] returns to the rare states that they reach, and
//!   [`explore`] enumerates fault schedules.
//! - [`regressions`] replays old failures, and [`mutate`] checks that a test notices deliberate
//!   mistakes.
//! - [`shrink`] minimizes a failure, and [`report`] writes its files.
//! - [`parallel`] spreads the runs over threads without changing any result.
//!
//! These support them: `settings` has what a sweep does not leave to its seeds, and `shards` its
//! results on disk. `moments` finds where a fault can matter, and `recording` where two runs
//! diverge. `review` words the result of `mutate`, `artefacts` names the output files, and `clock`
//! measures wall time.

pub mod artefacts;
pub mod clock;
pub mod explore;
pub mod guided;
pub mod moments;
pub mod mutate;
pub mod parallel;
pub mod recording;
pub mod regressions;
pub mod report;
pub mod review;
pub mod settings;
#[cfg(feature = "cli")]
pub mod shards;
pub mod shrink;
pub mod sweep;
pub mod thread_meter;
