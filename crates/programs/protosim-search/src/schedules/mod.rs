//! The seeds that look for race conditions, by preempting threads where they share memory.
//!
//! No server stops in these runs, so the load is dense.

use protosim_cluster::config::{Config, FaultKind};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, Search};

use crate::nemesis::{Conditions, Theme, code, draw_idle_traffic};

#[derive(Debug)]
pub(crate) struct Schedules;

impl Search for Schedules {
    fn name(&self) -> &'static str {
        "schedules"
    }

    fn draw(&self, draw: &Draw<'_>, _: u64) -> Option<Scenario> {
        let conditions = Conditions::of(draw);
        if !is_for_races(draw, &conditions) {
            return None;
        }
        let mut scenario = conditions.scenario;
        scenario.network = conditions.lossy_links;
        if !code::provoke_races(draw, &mut scenario) {
            return None;
        }
        draw_idle_traffic(draw.config, &mut scenario);
        Some(scenario)
    }
}

fn is_for_races(draw: &Draw<'_>, conditions: &Conditions) -> bool {
    if let Some(kind) = draw.featured_kind() {
        return kind == FaultKind::Stall;
    }
    let rivals = rival_kinds(draw.config);
    if rivals.is_empty() {
        return true;
    }
    // Faults of the boot and of harsh disks are random, and the user has asked for them.
    let section = &conditions.scenario.cluster;
    if section.boot || section.strict {
        return false;
    }
    // Only a storm has slow disks, so the other themes would have nothing but stalls.
    if rivals.iter().all(|kind| matches!(kind, FaultKind::Disk | FaultKind::BitRot)) {
        return conditions.theme != Theme::Storm;
    }
    // A suite gets the application mix by default, even if it tests one server with many threads.
    conditions.theme == Theme::Races
        && (!conditions.is_operational || draw.config.load.is_self_paced)
}

/// The allowed kinds of faults that need random seeds. Wrong clocks fit into any of those.
fn rival_kinds(config: &Config) -> Vec<FaultKind> {
    use FaultKind::{Clock, Delay, Http, Idle, Stall};

    let mut kinds = FaultKind::ALL.to_vec();
    kinds.retain(|kind| ![Stall, Delay, Clock, Http, Idle].contains(kind));
    kinds.retain(|kind| config.check_allowed(*kind).is_ok());
    kinds
}

#[cfg(test)]
mod tests {
    use protosim_cluster::config::FaultMix;

    use super::*;
    use crate::testing::{Fixture, kinds};

    #[test]
    fn test_with_hardly_any_other_fault_spends_most_seeds_on_races() {
        for other in [FaultKind::Clock, FaultKind::Disk] {
            let mut test = Fixture::new(FaultMix::Application);
            test.allow_only(&[FaultKind::Stall, other]);
            assert!((100..170).contains(&test.scenarios(&Schedules, 200).len()), "{other}");
        }
    }

    #[test]
    fn seeds_for_races_only_stall_and_need_shared_memory() {
        let mut test = Fixture::new(FaultMix::Database);
        let scenarios = test.scenarios(&Schedules, 200);
        assert!((15..45).contains(&scenarios.len()));
        assert!(scenarios.iter().flat_map(kinds).all(|kind| kind == FaultKind::Stall));
        test.study.sites.clear();
        assert!(test.scenarios(&Schedules, 200).is_empty());
    }
}
