//! Watches a run in which a fault repeats, and investigates whatever grows.

use protosim_cluster::Simulation;
use protosim_cluster::config::{Config, HealthProperty};
use protosim_cluster::observer::{Audit, Observer};
use protosim_cluster::scenario::Scenario;
use protosim_engine::engine::Time;

use super::census::Census;
use super::repetition::Repetition;
use super::soak::{OBSERVED, Soak, WARM_UP};
use super::{origin, report};

#[derive(Clone, Debug)]
enum Stage {
    WarmingUp,
    Observing { baseline: Census },
    Done,
}

#[derive(Clone, Debug)]
pub(super) struct LeakAuditor {
    properties: Vec<HealthProperty>,
    repetition: Repetition,
    stage: Stage,
}

impl LeakAuditor {
    /// `None` unless the scenario repeats a fault, and the test looks for leaks.
    pub(super) fn new(config: &Config, scenario: &Scenario) -> Option<Self> {
        let mut properties = HealthProperty::LEAKS.to_vec();
        properties.retain(|property| config.health.contains(property));
        if properties.is_empty() {
            return None;
        }
        Some(Self { properties, repetition: Repetition::of(scenario)?, stage: Stage::WarmingUp })
    }

    fn investigate(&self, simulation: &mut Simulation, baseline: &Census) -> Audit {
        let mut soak = Soak::begin(simulation, &self.repetition, baseline, &self.properties);
        let leaks = soak.run()?;
        // A crash frees the leaked resources, and must not pass for a recovery.
        if let Some(violation) = soak.branch.violation() {
            return Ok(vec![report::violation_in_soak(simulation, violation, soak.faults)]);
        }

        let mut findings = Vec::new();
        let mut reported_groups = Vec::new();
        for leak in leaks {
            // Leaks come in the order of `Resource`, so a machine's first one is the likely cause of
            // its others.
            let group = &simulation.config().machines[leak.node.index()].group;
            if reported_groups.contains(&group) {
                continue;
            }
            reported_groups.push(group);
            let origin = origin::find(soak.branch.fork(), &self.repetition, &leak)?;
            let thread_name = origin::thread_name(&soak.branch, &leak);
            findings.push(report::finding(
                simulation,
                &self.repetition,
                &leak,
                origin.as_ref(),
                thread_name,
            ));
        }
        Ok(findings)
    }
}

impl Observer for LeakAuditor {
    fn properties(&self) -> &[HealthProperty] {
        &self.properties
    }

    fn next_inspection(&self) -> Option<Time> {
        let faults = match self.stage {
            Stage::WarmingUp => WARM_UP,
            Stage::Observing { .. } => OBSERVED,
            Stage::Done => return None,
        };
        // The servers have had the most rest just before the next fault.
        Some(Time::from_ns(self.repetition.start(faults).as_ns() - 1))
    }

    fn inspect(&mut self, simulation: &mut Simulation) -> Audit {
        if let Stage::Observing { baseline } = std::mem::replace(&mut self.stage, Stage::Done) {
            return self.investigate(simulation, &baseline);
        }
        self.stage = Stage::Observing { baseline: Census::take(&mut simulation.branch()) };
        Ok(Vec::new())
    }
}
