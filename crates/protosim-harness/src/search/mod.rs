//! Decides which runs to make. The command line and `cargo test` share all of this.
//!
//! - [`sweep`] runs random seeds, [`explore`] enumerates fault schedules, [`regressions`] replays
//!   old failures, and [`mutate`] checks that a test notices deliberate mistakes.
//! - [`shrink`] minimizes a failure, and [`report`] writes its files.
//! - [`parallel`] spreads the runs over threads without changing any result.

pub mod artefacts;
pub mod clock;
pub mod explore;
pub mod moments;
pub mod mutate;
pub mod parallel;
pub mod recording;
pub mod regressions;
pub mod report;
pub mod review;
pub mod settings;
pub mod shards;
pub mod shrink;
pub mod sweep;
