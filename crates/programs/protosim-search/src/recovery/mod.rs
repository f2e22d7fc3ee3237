//! The seeds in which a second fault strikes while the system recovers from the first.
//!
//! The code that runs after a restart or a broken connection is rarely tested, and its error paths
//! hardly ever. It takes milliseconds, so a fault at a random time almost always misses it.

mod application;
mod catch_up;

use protosim_cluster::config::FaultMix;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, Search};

use crate::nemesis::{Conditions, draw_idle_traffic, offset_wall_clocks};

/// The number of catch-up scenarios in each lap. They are random, and have no list.
const CATCH_UPS_PER_LAP: u64 = 6;

#[derive(Debug)]
pub(crate) struct Recovery;

impl Search for Recovery {
    fn name(&self) -> &'static str {
        "recovery"
    }

    fn lap_length(&self, draw: &Draw<'_>) -> u64 {
        match draw.config.faults.mix {
            FaultMix::Application => application::patterns(draw).len() as u64,
            FaultMix::Database if draw.config.names.servers > 1 => CATCH_UPS_PER_LAP,
            FaultMix::Database | FaultMix::Protocol => 0,
        }
    }

    fn draw(&self, draw: &Draw<'_>, index: u64) -> Option<Scenario> {
        let config = draw.config;
        let Conditions { scenario, lossy_links, .. } = Conditions::after_boot(draw)?;
        let mut scenario = match config.faults.mix {
            FaultMix::Application => application::aim(draw, scenario, index)?,
            FaultMix::Database => {
                catch_up::aim(config, Scenario { network: lossy_links, ..scenario })?
            }
            FaultMix::Protocol => return None,
        };
        offset_wall_clocks(config, &mut scenario);
        draw_idle_traffic(config, &mut scenario);
        Some(scenario)
    }
}

#[cfg(test)]
mod tests {
    use protosim_cluster::round_trips::awaited_by;
    use protosim_engine::faults::Gate;

    use super::*;
    use crate::testing::{Fixture, round_trip};

    #[test]
    fn service_is_killed_and_only_its_startup_requests_are_reset() {
        let steps = &Fixture::new(FaultMix::Application).scenarios(&Recovery, 2)[1].steps;
        assert_eq!(steps[0].why, "caller killed");
        let resets = steps.iter().filter(|step| step.why == "outage").filter_map(awaited_by);
        assert_eq!(Vec::from_iter(resets), ["web -> db: migrate"]);
    }

    #[test]
    fn long_migration_does_not_lengthen_the_lap() {
        let lap_with = |verb: &str, count| {
            let mut test = Fixture::new(FaultMix::Application);
            let statements = (0..count).map(|table| round_trip(&format!("{verb} t{table}")));
            test.study.calm_run.as_mut().unwrap().round_trips.at_startup.extend(statements);
            Recovery.lap_length(&test.seed(0))
        };
        assert_eq!(lap_with("CREATE TABLE", 100), lap_with("CREATE TABLE", 3));
        assert!(lap_with("DELETE FROM", 100) > lap_with("DELETE FROM", 3));
    }

    #[test]
    fn replica_gets_its_second_fault_only_after_the_first_has_ended() {
        let scenarios = Fixture::new(FaultMix::Database).scenarios(&Recovery, 20);
        assert_eq!(scenarios.len(), 20);
        for Scenario { steps, .. } in scenarios {
            assert_eq!(steps[1].gate, Gate::After(steps[0].lasts.span().unwrap()));
        }
    }
}
