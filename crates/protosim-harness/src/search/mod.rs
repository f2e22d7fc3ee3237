//! Many runs: sweeps over seeds, replay, shrinking, and what failures leave on disk.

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
