//! Finds resources that grow with each repetition of a fault.
//!
//! The run itself has only a few repetitions, and two `census`es among them. Whatever has grown in
//! between is a *suspect*. Most suspects are pools or caches that are still filling up, so the
//! `soak` test goes on in a branch until they level off. For those that never do, `origin` finds the
//! code that creates them, and `report` plots their growth.

mod auditor;
mod census;
mod origin;
mod repetition;
mod report;
mod soak;

use protosim_cluster::config::{Config, FaultMix};
use protosim_cluster::observer::Observer;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, SLOT_COUNT, Search};

use self::auditor::LeakAuditor;

#[derive(Debug)]
pub(crate) struct Leaks;

impl Search for Leaks {
    fn name(&self) -> &'static str {
        "leaks"
    }

    fn draw(&self, draw: &Draw<'_>, index: u64) -> Option<Scenario> {
        // A database is expensive even when idle, so a default sweep ends before its first leak run.
        let is_early = (draw.seed.number() / SLOT_COUNT).is_multiple_of(2);
        if is_early && draw.config.faults.mix != FaultMix::Application {
            return None;
        }
        repetition::scenario(draw, index)
    }

    fn observer(&self, config: &Config, scenario: &Scenario) -> Option<Box<dyn Observer>> {
        Some(Box::new(LeakAuditor::new(config, scenario)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Fixture;

    #[test]
    fn only_regular_repetitions_are_audited() {
        let test = Fixture::new(FaultMix::Application);
        let scenarios = test.scenarios(&Leaks, 40);
        assert_eq!(scenarios.len(), 40);
        for mut scenario in scenarios {
            assert!(Leaks.observer(&test.config, &scenario).is_some());
            scenario.steps.swap(3, 4);
            assert!(Leaks.observer(&test.config, &scenario).is_none());
        }
    }
}
