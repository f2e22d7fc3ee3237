//! Scenarios of `vsr-core` clusters: drawing, running and checking them.

mod cluster;
mod cost;
mod distrust;
pub mod draw;
mod draw_around;
mod draw_bootstrap;
mod draw_degraded;
mod draw_disks;
mod draw_foreign;
mod draw_load;
mod draw_newcomers;
mod draw_replacement;
mod draw_size;
mod draw_slow_return;
mod draw_small;
mod epilogue;
pub mod expectation;
mod fork;
mod gauges;
mod halted_replicas;
mod livelock;
mod load;
mod mistakes;
mod partial_failures;
mod phases;
mod progress;
pub mod run;
mod salvage;
pub(crate) mod survivable;
mod upgrade;
mod verdict;
mod wrong_disk;

pub use cluster::{Cluster, TimeoutSpans};
pub use cost::efficiency::crashes_if_healthy;
pub use draw_disks::CALM_PPM;
pub use epilogue::Branch;
pub use fork::{Fork, Meeting};
pub use phases::LATE_REQUESTS;
pub use protosim_engine::engine::Seed;
pub use protosim_engine::scenario::{Clocks, Expect, FORMAT, Overrides, Profile};
pub use protosim_harness::scenario::file;
pub use upgrade::Upgrade;
pub use wrong_disk::WrongDisk;

use std::path::Path;

use crate::Vsr;
use crate::cluster::service::AnyService;

/// A scenario of a `vsr-core` cluster.
pub type Scenario = protosim_engine::scenario::Scenario<Vsr>;

/// The action of a step.
pub type Action = protosim_engine::scenario::Action<expectation::Expectation>;

/// A world with its monitor and the place of a listener.
type Watched = protosim_engine::run::Watched<Vsr>;

/// Reads a scenario whose clients use the key-value store.
///
/// # Errors
///
/// When the file cannot be read or contains no scenario.
pub fn read(path: &Path) -> Result<Scenario, file::FileError> {
    file::read(path, &crate::system(AnyService::default())).map(|scenario| scenario.typed())
}

/// Parses a scenario whose clients use the key-value store.
///
/// # Errors
///
/// The first error in the text.
pub fn parse(text: &str) -> Result<Scenario, file::Invalid> {
    let parsed = file::parse(text, &crate::system(AnyService::default()));
    parsed.map(|scenario| scenario.typed()).map_err(|mut errors| errors.swap_remove(0))
}
