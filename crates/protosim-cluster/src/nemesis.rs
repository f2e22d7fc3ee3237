//! The interface between a cluster and the code that turns seeds into scenarios.
//!
//! The cluster calls `draw` once for each seed, and then the `aim` methods unless the profile is
//! `calm`. The scenario lists the faults with their triggers, so a replay does not need the
//! nemesis.

use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeIndex, Seed};
use protosim_engine::scenario::Overrides;
use protosim_linux::Site;

use crate::config::{Config, FaultKind};
use crate::round_trips::RoundTrips;
use crate::scenario::Scenario;

/// Chooses the faults of each seed. The name is Jepsen's. The usual one is in `protosim-nemesis`.
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait Nemesis: Send + Sync {
    /// Draws the scenario of a seed. It must be a function of the arguments alone.
    fn draw(&self, config: &Config, seed: Seed, overrides: &Overrides) -> Scenario;

    /// Whether its seeds can draw this kind of fault.
    ///
    /// # Errors
    ///
    /// The reason why they cannot, with a remedy.
    fn check_kind(&self, config: &Config, kind: FaultKind) -> Result<(), Diagnostic> {
        config.check_allowed(kind)
    }

    /// Whether an exploration may inject this kind of fault into `node`, or into its links.
    fn may_explore(&self, config: &Config, kind: FaultKind, node: NodeIndex) -> bool {
        config.allows_on(kind, node)
    }

    /// Whether its runs can have the number of requests that `--requests` asks for.
    ///
    /// # Errors
    ///
    /// The reason why they cannot.
    fn check_requests(&self, config: &Config, requests: u32) -> Result<(), String> {
        if requests > 0 && !config.load.has_requests() {
            return Err("no workload of this test takes requests".to_owned());
        }
        Ok(())
    }

    /// Lets some seeds aim at the requests of an application, instead of their drawn faults. The
    /// first call of `round_trips` simulates a run to find them.
    fn aim_at_round_trips<'a>(
        &self,
        config: &Config,
        scenario: &mut Scenario,
        overrides: &Overrides,
        round_trips: &dyn Fn() -> &'a RoundTrips,
    ) {
    }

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
