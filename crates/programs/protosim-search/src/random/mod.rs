//! Random faults from the test's mix. This search takes all seeds that the others leave.
//!
//! Databases get timed `patterns`, and sometimes the engine's `swarm`. Applications mostly get the
//! faults of `operations` instead. Those of `disks`, `dns` and `containers` join either.

mod containers;
mod disks;
mod dns;
mod operations;
mod patterns;
mod swarm;

use protosim_cluster::config::FaultMix;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, Search};
use protosim_engine::engine::NodeIndex;

use crate::nemesis::{Conditions, Plan, Theme, code, draw_idle_traffic, offset_wall_clocks};

#[derive(Debug)]
pub(crate) struct Random;

impl Search for Random {
    fn name(&self) -> &'static str {
        "random"
    }

    fn draw(&self, draw: &Draw<'_>, _: u64) -> Option<Scenario> {
        let Draw { config, seed, .. } = *draw;
        let conditions = Conditions::of(draw);
        let mut scenario = conditions.scenario;
        if config.names.servers == 0 {
            return Some(scenario);
        }
        scenario.network = conditions.lossy_links;

        let mut plan = Plan::new(config, &scenario, "programs");
        plan.requests = conditions.requests;
        plan.swarm(conditions.swarm);
        plan.patterns(conditions.theme, scenario.cluster.boot);
        if scenario.cluster.strict {
            plan.disk_errors();
            plan.bit_rot();
        }
        plan.clock_jump();
        if config.faults.mix == FaultMix::Protocol && config.names.servers > 1 {
            plan.basic_faults(conditions.round);
        }
        if conditions.theme == Theme::Focus {
            plan.interrupted_compactions();
        }
        if conditions.is_operational {
            scenario.duration = plan.operations();
        }

        if let Some(kind) = draw.featured_kind() {
            plan.feature(kind, NodeIndex::first(config.names.servers));
        }
        scenario.duration = scenario.duration.max(plan.dns(draw.featured_kind()));
        plan.containers(seed);
        plan.add_to(&mut scenario);

        if config.faults.mix != FaultMix::Protocol {
            offset_wall_clocks(config, &mut scenario);
        }
        code::add_to_stalls(draw, &mut scenario);
        draw_idle_traffic(config, &mut scenario);
        Some(scenario)
    }
}

#[cfg(test)]
mod tests {
    use protosim_cluster::config::FaultKind;

    use super::*;
    use crate::testing::{Fixture, kinds};

    #[test]
    fn seeds_draw_all_allowed_kinds_and_no_other() {
        let allowed = [FaultKind::Kill, FaultKind::Pause];
        for mix in [FaultMix::Database, FaultMix::Application, FaultMix::Protocol] {
            let mut test = Fixture::new(mix);
            test.allow_only(&allowed);
            let drawn = Vec::from_iter(test.scenarios(&Random, 100).iter().flat_map(kinds));
            assert!(drawn.iter().all(|kind| allowed.contains(kind)), "{mix}");
            assert!(allowed.iter().all(|kind| drawn.contains(kind)), "{mix}");
        }
    }
}
