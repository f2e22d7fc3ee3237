//! The suite's part in a run: the faults that it asks for, its caveats, and its test results.
//!
//! Each client machine starts the suite by itself. The simulation calls `drain` and then `verify`
//! after the faults, and `judge` at the end. Caveats are added with `waive`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protosim_cluster::calm_run::Tests;
use protosim_cluster::circumstance::Circumstance;
use protosim_cluster::config::{Config, FaultKind};
use protosim_cluster::machine::{Agent, ClientSettings, NodeCommand};
use protosim_cluster::oracle::{Checked, Property};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::suite::{DIRECTED, Overlap, TestCounts, UnattachedPlugin};
use protosim_cluster::workload::{Coordinator, Due, Gate, Judgement, Workload};
use protosim_cluster::{Cluster, Run, Simulation, World};
use protosim_config::KnownService;
use protosim_engine::engine::{NodeSet, Span, Time};
use protosim_engine::run::{
    Finding, FindingKind, Outcome, PropertyResult, PropertyStatus, Unvaried,
};
use protosim_engine::scenario::source_location::Path;
use protosim_engine::scenario::validate::Validation;
use serde_json::Value;

use super::client::{
    AddNeighbor, Afterwards, Begin, OpenGate, Resume, SUITE_PASSES, SetVariables, SuiteRunner,
    WithoutPlugins,
};
use super::failure::Exposure;
use super::injection::Injector;
use super::launch::{Launch, Reporting};
use super::limitation;
use super::own_schedules::OwnSchedules;
use super::results::{Test, TestStatus};
use super::targeting::{Selection, Targeting};

/// The name of this workload.
pub(super) const NAME: &str = "suite";

/// A suite that outlasts the faults by this many fault phases has mostly run without them.
const MOSTLY_CALM_FACTOR: u64 = 4;

#[derive(Debug)]
pub(super) struct Suite {
    pub(super) config: Arc<Config>,
    /// Empty if each machine has its own command.
    pub(super) launches: Vec<Launch>,
    /// Set by the key `targeted`.
    pub(super) targeting: Option<Targeting>,
    /// Whether Compose would start the suite before a dependency is ready. The simulator always
    /// waits.
    pub(super) may_start_early: bool,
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
                "only the exit code was checked: the output did not name any tests".to_owned()
            }
            [passed, skipped] => format!("{passed} passed, {skipped} skipped"),
        };
        vec![("suite", text)]
    }

    fn client(self: Arc<Self>, _: u8, _: ClientSettings) -> Option<Box<dyn Agent>> {
        if self.config.load.lists_tests {
            return Some(Box::new(SuiteRunner::with_gates(&self.launches)));
        }
        let has_plugin = self.config.load.boots_clients;
        let reporting = if has_plugin { Reporting::Plugin } else { Reporting::Unknown };
        let mut runner = SuiteRunner::new(&self.launches, reporting);
        if self.config.names.servers > 0 && self.config.faults.kinds != [FaultKind::Delay] {
            runner.exposure = Exposure::Faults;
        }
        Some(Box::new(runner))
    }

    fn second_boot(&self, world: &World) -> Option<NodeCommand> {
        let runner = runners(self.config.clients_of(NAME), world).next()?;
        if self.config.load.boots_runner && runner.attachments.have_all_failed() {
            return Some(NodeCommand::Message(Arc::new(WithoutPlugins)));
        }
        None
    }

    fn gate(&self, world: &World) -> Option<Gate> {
        runners(self.config.clients_of(NAME), world).next()?.gate()
    }

    fn open_gate(&self, world: &mut World, is_selected: bool) {
        for client in self.config.clients_of(NAME).iter() {
            world.command(client, NodeCommand::Message(Arc::new(OpenGate { is_selected })));
        }
    }

    fn add_neighbor(&self, world: &mut World, test: &str) {
        for client in self.config.clients_of(NAME).iter() {
            world.command(client, NodeCommand::Message(Arc::new(AddNeighbor(test.to_owned()))));
        }
    }

    fn select_load(&self, cluster: &Arc<Cluster>, scenario: &mut Scenario) {
        if let Some(targeting) = &self.targeting {
            targeting.aim(cluster, scenario);
        }
    }

    fn tests(&self, world: &World) -> Option<Tests> {
        let runner = runners(self.config.clients_of(NAME), world).next()?;
        let mut tests = Tests { contacts: runner.contacts.all.clone(), ..Tests::default() };
        for test in runner.tests(false) {
            match test.status {
                TestStatus::Passed => tests.passed += 1,
                TestStatus::Failed(_) | TestStatus::Running => tests.failed += 1,
                TestStatus::Skipped => tests.skipped += 1,
            }
        }
        Some(tests)
    }

    fn validate(&self, data: &Value, validation: &mut Validation<'_>, path: &Path) {
        if let Err(error) = serde_json::from_value::<Selection>(data.clone()) {
            validation.refuse(path, error.to_string());
        } else if self.targeting.is_none() || !self.config.load.boots_clients {
            validation.refuse(path, "only pytest with `targeted = true` can run single tests");
        }
    }

    fn prepare(&self, world: &mut World) -> Option<Finding> {
        if !runners(self.config.clients_of(NAME), world).any(SuiteRunner::is_collecting) {
            return None;
        }
        let limit = self.config.drain_timeout();
        Some(Finding {
            kind: FindingKind::NoProgress,
            property: SUITE_PASSES,
            test: None,
            place: "collection".to_owned(),
            message: format!("The suite has not reached its first test after {limit}.").into(),
            at: world.now(),
        })
    }

    fn coordinator(self: Arc<Self>, scenario: &Scenario) -> Box<dyn Coordinator> {
        let names = scenario.names();
        let clients = self
            .config
            .clients_of(NAME)
            .intersection(NodeSet::first(names.servers + names.clients));
        let Selection { tests } = Selection::of(scenario);
        let load = &self.config.load;
        let resume = if let Some(plan) = scenario.cluster.inventory.clone() {
            Some(NodeCommand::Message(Arc::new(Begin::Inventory(
                plan,
                self.config.drain_timeout(),
            ))))
        } else if let Some(order) = scenario.cluster.order.clone() {
            Some(NodeCommand::Message(Arc::new(Begin::Ordered(order))))
        } else if load.lists_tests {
            Some(NodeCommand::Message(Arc::new(Begin::Run)))
        } else {
            load.boots_clients.then(|| NodeCommand::Message(Arc::new(Resume { tests })))
        };
        let variables = Vec::from_iter(
            scenario.cluster.circumstances.iter().filter_map(Circumstance::variable),
        );
        let mut messages = Vec::new();
        if !variables.is_empty() {
            messages.push(NodeCommand::Message(Arc::new(SetVariables(variables))));
        }
        if load.boots_runner
            && let Some(own_schedules) = OwnSchedules::of(scenario)
        {
            messages.push(NodeCommand::Message(Arc::new(own_schedules)));
        }
        if self.config.command.is_some() {
            let afterwards = Afterwards::of(&self.config, scenario);
            messages.push(NodeCommand::Message(Arc::new(afterwards)));
        }
        messages.extend(resume);
        Box::new(SuiteRun {
            test: scenario.cluster.test.clone(),
            batch: scenario.cluster.batch.clone().unwrap_or_default(),
            is_directed: scenario.cluster.search_name() == DIRECTED,
            config: Arc::clone(&self.config),
            clients,
            injectors: clients.iter().map(Injector::new).collect(),
            calm_time: Span::ZERO,
            has_exited: false,
            may_start_early: self.may_start_early,
            messages,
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
    /// Whether all clients were idle at the last poll.
    has_exited: bool,
    may_start_early: bool,
    /// What the clients must be told before their first test.
    messages: Vec<NodeCommand>,
    /// The only test that runs.
    test: Option<String>,
    /// The tests that get a schedule of their own among others.
    batch: BTreeSet<String>,
    is_directed: bool,
}

fn runners(clients: NodeSet, world: &World) -> impl Iterator<Item = &SuiteRunner> {
    clients.iter().filter_map(|node| world.process(node)?.agent())
}

/// The share of one run in the statistics of a sweep.
fn counts(tests: &[Test]) -> BTreeMap<String, TestCounts> {
    let mut counts = BTreeMap::new();
    for Test { name, status } in tests {
        match status {
            TestStatus::Running | TestStatus::Skipped => {}
            TestStatus::Passed => {
                let passed = TestCounts { passed: 1, ..TestCounts::default() };
                counts.entry(name.clone()).or_insert(passed);
            }
            TestStatus::Failed(output) => {
                let limitation = limitation::behind(output);
                counts.insert(
                    name.clone(),
                    TestCounts { failed: 1, limitation, ..TestCounts::default() },
                );
            }
        }
    }
    counts
}

impl SuiteRun {
    /// Counts the run for each test that has had a schedule of its own.
    fn count_schedules(&self, tests: &mut BTreeMap<String, TestCounts>) {
        // The results may name only the subtests of the selected test.
        if let Some(test) = &self.test
            && !tests.is_empty()
        {
            tests.entry(test.clone()).or_default();
        }
        for (name, counts) in tests {
            if self.test.as_ref() == Some(name) || self.batch.contains(name) {
                counts.schedules = 1;
                counts.directed = self.is_directed.into();
            }
        }
    }

    /// Adds what the machine of a test command has seen of the failures in the `judgement`.
    fn add_evidence(&self, world: &World, judgement: &mut Judgement) {
        // With servers under test, a crash may be theirs, and a packet has somewhere to go.
        if self.config.command.is_none() || self.config.tests_servers() {
            return;
        }
        let Some(runner) = runners(self.clients, world).next() else { return };
        judgement.culprit = runner.culprit();
        let kernel = world.view().latest(self.config.first_client()).kernel();
        let missing = kernel.refusing_ports().find_map(KnownService::on_port);
        let mut failed = Vec::new();
        for (name, test) in judgement.tests.iter_mut().filter(|(_, test)| test.failed > 0) {
            if runner.witness.has_called_out(name) {
                test.limitation = Some(limitation::NO_INTERNET.to_owned());
            } else if test.limitation.as_deref() == Some(limitation::NO_HOST)
                && let Some(service) = &missing
            {
                test.limitation = Some(limitation::lack_of(service));
            }
            failed.push(name);
        }
        let mut timeline = runner.witness.timeline(failed.into_iter());
        timeline.has_overtaken_message = kernel.has_overtaken_message();
        judgement.timeline = Some(timeline);
    }
}

impl Coordinator for SuiteRun {
    fn during_faults(&mut self, run: &mut Run<'_>) -> Due {
        for message in self.messages.drain(..) {
            for client in self.clients.iter() {
                run.world.command(client, message.clone());
            }
        }
        Ok(None)
    }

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
        // Tests that would overlap take longer one by one, so each of them has the whole time limit.
        let now = run.world.now();
        let progress_ns = runners(self.clients, run.world).find_map(SuiteRunner::last_progress_ns);
        let limit = self.config.drain_timeout();
        let is_in_time = progress_ns.is_some_and(|ns| now <= Time::from_ns(ns).plus(limit))
            || runners(self.clients, run.world).any(SuiteRunner::is_lingering);
        Ok(is_in_time.then(|| now.plus(self.config.timeout)))
    }

    fn verify(&mut self, run: &mut Run<'_>) -> Due {
        if self.clients.is_empty() {
            run.waive("the suite: the scenario has too few clients");
            return Ok(None);
        }
        if self.may_start_early {
            run.waive(
                "a suite that starts before its services listen, as a plain `depends_on` allows: \
                 use `condition: service_healthy`",
            );
        }
        if self.calm_time > self.config.load.duration.times(MOSTLY_CALM_FACTOR)
            && !run.scenario.steps.is_empty()
        {
            run.waive("most of the suite under faults: set `duration` to its length");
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
        let mut tests = Vec::new();
        for runner in runners(self.clients, simulation.world()) {
            tests.extend(runner.tests(simulation.has_violation()));
            judgement.efforts.extend(runner.efforts());
            let unattached = runner.attachments.failed().into_iter().map(UnattachedPlugin::Tests);
            judgement.unattached_plugins.extend(unattached);
            judgement.overlap = Some(runner.overlap());
            // Otherwise the tests that could clash get runs together.
            if runner.overlap() == Overlap::Unknown {
                let not_varied = &mut judgement.reservations.not_varied;
                not_varied.extend(runner.attachments.serialized().map(without_workers));
                if runner.has_process_per_test {
                    not_varied.insert(without_workers("the test runner"));
                }
            }
            // A single test may skip itself under some schedules.
            if self.test.is_none()
                && let Some(reason) = runner.why_no_test_ran()
            {
                judgement.unknown = Some(format!("no test ran: {reason}"));
            }
            if let Some(test) = &runner.hidden_failure {
                judgement.unknown = Some(format!(
                    "the output says that `{test}` failed, but the command exited with 0. Remove \
                     any pipe that hides the runner's exit code, or let it name the tests that pass \
                     when they are retried, or write JUnit XML"
                ));
            }
        }
        // A test that fails under any other fault is not flaky.
        if self.config.faults.kinds == [FaultKind::Delay] {
            judgement.tests = counts(&tests);
            self.add_evidence(simulation.world(), &mut judgement);
        }
        for runner in runners(self.clients, simulation.world()) {
            for (test, profile) in runner.profiles(simulation.has_violation()) {
                judgement.tests.entry(test).or_default().profile = Some(profile);
            }
        }
        self.count_schedules(&mut judgement.tests);
        for test in &tests {
            if test.status == TestStatus::Skipped {
                judgement.skipped_tests.push(test.name.clone());
            }
            let (text, status) = match test.status {
                TestStatus::Passed => ("It passes", PropertyStatus::Held),
                TestStatus::Skipped => ("The suite skips it", PropertyStatus::Undecided),
                // It is among the findings.
                TestStatus::Failed(_) | TestStatus::Running => continue,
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

fn without_workers(runner: &str) -> Unvaried {
    Unvaried {
        name: "parallel workers".to_owned(),
        reason: format!(
            "{runner} ran one test at a time, so clashes of parallel tests may be missed"
        ),
    }
}
