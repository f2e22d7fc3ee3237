//! The suite's part in a run: the faults that it asks for, its caveats, and its test results.
//!
//! The *suite* is the user's test command, which each client machine starts by itself. The
//! simulation calls `drain` and then `verify` after the faults, and `judge` at the end. A *caveat*,
//! added with `waive`, says what a passing run has not checked.

use std::sync::Arc;

use protosim_cluster::config::Config;
use protosim_cluster::machine::{Agent, ClientSettings};
use protosim_cluster::oracle::{Checked, Property};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::workload::{Coordinator, Due, Judgement, Workload};
use protosim_cluster::{Run, Simulation, World};
use protosim_engine::engine::{NodeSet, Span, Time};
use protosim_engine::run::{Outcome, PropertyResult, PropertyStatus};

use super::client::{SUITE_PASSES, SuiteRunner};
use super::injection::Injector;
use super::junit::{Test, TestStatus};

/// The name of this workload.
pub(super) const NAME: &str = "suite";

/// A suite that outlasts the faults by this many fault phases has mostly run without them.
const MOSTLY_CALM_FACTOR: u64 = 4;

#[derive(Debug)]
pub(super) struct Suite {
    pub(super) config: Arc<Config>,
}

impl Workload for Suite {
    fn name(&self) -> &'static str {
        NAME
    }

    fn summary(&self, outcome: &Outcome) -> Vec<(&'static str, String)> {
        // A shrunk scenario may have kept only the clients of another workload.
        let present = NodeSet::first(self.config.names.servers + outcome.clients);
        if self.config.clients_of(NAME).intersection(present).is_empty() {
            return vec![("suite", "did not run: the scenario has too few clients".to_owned())];
        }

        let count = |status| {
            let results = outcome.programs.iter().flat_map(|details| &details.properties);
            results
                .filter(|result| result.name.starts_with("test `") && result.status == status)
                .count()
        };
        let text = match [PropertyStatus::Held, PropertyStatus::Undecided].map(count) {
            [0, 0] => {
                "only the exit code was checked: no test was reported in JUnit XML".to_owned()
            }
            [passed, skipped] => format!("{passed} passed, {skipped} skipped"),
        };
        vec![("suite", text)]
    }

    fn client(self: Arc<Self>, _: u8, _: ClientSettings) -> Option<Box<dyn Agent>> {
        Some(Box::<SuiteRunner>::default())
    }

    fn coordinator(self: Arc<Self>, scenario: &Scenario) -> Box<dyn Coordinator> {
        let names = scenario.names();
        let clients = self
            .config
            .clients_of(NAME)
            .intersection(NodeSet::first(names.servers + names.clients));
        Box::new(SuiteRun {
            config: Arc::clone(&self.config),
            clients,
            injectors: clients.iter().map(Injector::new).collect(),
            calm_time: Span::ZERO,
            has_exited: false,
        })
    }
}

#[derive(Clone, Debug)]
struct SuiteRun {
    config: Arc<Config>,
    clients: NodeSet,
    /// One for each client.
    injectors: Vec<Injector>,
    /// How long the clients have gone on after the faults.
    calm_time: Span,
    /// Whether all of them were idle at the last poll.
    has_exited: bool,
}

impl SuiteRun {
    /// The tests of each client that has written JUnit XML.
    fn reports<'a>(&self, world: &'a World) -> impl Iterator<Item = &'a Vec<Test>> {
        self.clients
            .iter()
            .filter_map(|node| world.process(node)?.agent::<SuiteRunner>()?.tests.as_ref())
    }
}

impl Coordinator for SuiteRun {
    fn inject_faults(&mut self, run: &mut Run<'_>) -> Option<Time> {
        for injector in &mut self.injectors {
            injector.step(run, &self.config);
        }
        self.injectors.iter().filter_map(|injector| injector.due(run.world.now())).min()
    }

    /// The simulation itself waits for the clients.
    fn drain(&mut self, run: &mut Run<'_>) -> Due {
        // Other workloads may keep this phase going long after the suite has exited.
        if !self.has_exited
            && let Some(healed_at) = run.world.monitor().healed_at()
        {
            self.calm_time = run.world.now().since(healed_at);
            let mut clients = self.clients.iter().filter_map(|node| run.world.process(node));
            self.has_exited = clients.all(|client| !client.is_busy());
        }
        Ok(None)
    }

    fn verify(&mut self, run: &mut Run<'_>) -> Due {
        if self.clients.is_empty() {
            run.waive("the suite: the scenario has too few clients");
            return Ok(None);
        }
        if self.calm_time > self.config.load.duration.times(MOSTLY_CALM_FACTOR)
            && !run.scenario.steps.is_empty()
        {
            run.waive("most of the suite under faults: set `duration` to its length");
        }
        let is_skipped = |test: &Test| test.status == TestStatus::Skipped;
        if self.reports(run.world).any(|tests| tests.iter().all(is_skipped)) {
            run.waive("any test: the suite has none, or skips them all");
        }
        Ok(None)
    }

    fn judge(&self, simulation: &mut Simulation) -> Judgement {
        let mut judgement = Judgement::default();
        if self.clients.is_empty() {
            return judgement;
        }
        judgement.properties.push(Property::new(
            SUITE_PASSES,
            "The suite exits with 0",
            Checked::AtEnd,
        ));
        for test in self.reports(simulation.world()).flatten() {
            if test.status == TestStatus::Skipped {
                judgement.skipped_tests.push(test.name.clone());
            }
            let (text, status) = match test.status {
                TestStatus::Passed => ("It passes", PropertyStatus::Held),
                TestStatus::Skipped => ("The suite skips it", PropertyStatus::Undecided),
                // It is among the findings.
                TestStatus::Failed(_) => continue,
            };
            judgement.results.push(PropertyResult {
                name: format!("test `{}`", test.name),
                text: text.to_owned(),
                status,
            });
        }
        judgement
    }
}
