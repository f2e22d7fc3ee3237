//! The interface between a cluster and the code that turns seeds into scenarios.
//!
//! The cluster calls `draw` once for each seed, and then `aim_at_code` unless the profile is
//! `calm`. The scenario lists the faults with their triggers, so a replay does not need the
//! nemesis.

use protosim_engine::engine::Seed;
use protosim_engine::scenario::Overrides;
use protosim_linux::Site;

use crate::config::Config;
use crate::scenario::Scenario;

/// Chooses the faults of each seed. The name is Jepsen's. The usual one is in `protosim-nemesis`.
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait Nemesis: Send + Sync {
    /// Draws the scenario of a seed. It must be a function of the arguments alone.
    fn draw(&self, config: &Config, seed: Seed, overrides: &Overrides) -> Scenario;

    /// Adds faults at code locations to a drawn scenario. `sites` returns the candidates. Its first
    /// call simulates a few runs to find them, so only a seed that needs them should call it.
    fn aim_at_code<'a>(
        &self,
        config: &Config,
        scenario: &mut Scenario,
        sites: &dyn Fn() -> &'a [Site],
    ) {
    }
}
