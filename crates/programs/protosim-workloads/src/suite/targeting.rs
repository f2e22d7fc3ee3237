//! Spends a sweep's time on the tests that use the network, and aims the faults at their traffic.
//!
//! A seed has only a few faults, so most of a long suite would run without any. Instead, the tests
//! that reach a server in a calm run form *groups*, and most seeds run one group. A test
//! may depend on an earlier one, so a group is used only if it passes alone without faults.
//!
//! All calm runs have a fixed seed, so a scenario stays a function of its own. It lists its tests,
//! and a replay of the file needs no calm run.

use std::io::{self, Write as _};
use std::sync::{Arc, OnceLock};

use protosim_cluster::Cluster;
use protosim_cluster::calm_run::CalmRun;
use protosim_cluster::config::FaultKind;
use protosim_cluster::round_trips::awaited_by;
use protosim_cluster::scenario::{Drawn, Scenario};
use protosim_engine::engine::{NodeSet, Span, Time};
use protosim_engine::faults::{Fault, Gate, Selector, Trigger, WorldEventName};
use protosim_engine::names::NodeNames;
use protosim_engine::run::Verdict;
use serde::Deserialize;

use super::workload::NAME;

/// Each group costs a calm run, and sets up the suite's shared fixtures again.
const GROUPS_MAX: usize = 32;

/// One in this many seeds runs the whole suite: a fault's damage may show only in a later test.
const WHOLE_SUITE_PERIOD: u64 = 16;

/// The entry of a suite in a scenario.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Selection {
    /// The tests to run. Empty for all.
    pub(super) tests: Vec<String>,
}

impl Selection {
    pub(super) fn of(scenario: &Scenario) -> Self {
        let Some(entry) = scenario.cluster.workloads.get(NAME) else { return Self::default() };
        Self::deserialize(entry).expect("the scenario is valid")
    }

    fn store(self, scenario: &mut Scenario) {
        if !self.tests.is_empty() {
            let entry = serde_json::json!({ "tests": self.tests });
            scenario.cluster.workloads.insert(NAME.to_owned(), entry);
        }
    }
}

/// Consecutive tests that use the network.
#[derive(Debug)]
struct Group {
    tests: Vec<String>,
    servers: NodeSet,
    /// `None` inside if the group's tests do not work without the other tests.
    alone: OnceLock<Option<CalmRun>>,
}

impl Group {
    fn run_alone(&self, cluster: &Arc<Cluster>) -> Option<CalmRun> {
        let mut scenario = cluster.calm_scenario();
        Selection { tests: self.tests.clone() }.store(&mut scenario);
        let run = cluster.calm_run_of(scenario);
        if run.verdict == Verdict::Pass {
            return Some(run);
        }
        if run.verdict.is_unfinished() {
            return None;
        }
        let note = "needs other tests, so its seeds run the whole suite";
        writeln!(io::stderr(), "note: the group of `{}` {note}", self.tests[0]).ok();
        None
    }
}

/// What calm runs have shown. Each takes place when a seed first needs it.
#[derive(Debug, Default)]
pub(super) struct Targeting {
    groups: OnceLock<Vec<Group>>,
}

impl Targeting {
    pub(super) fn aim(&self, cluster: &Arc<Cluster>, scenario: &mut Scenario) {
        let section = &scenario.cluster;
        // No calm run says anything about a boot, or about the input of another workload.
        if section.drawn() == Drawn::Nothing || section.boot || !section.workloads.is_empty() {
            return;
        }
        // A test can be flaky without the network.
        let only_reorders = |kind: &FaultKind| matches!(kind, FaultKind::Delay | FaultKind::Stall);
        if cluster.config.faults.kinds.iter().all(only_reorders) {
            return;
        }

        let mut calm = cluster.shared_calm_run();
        let groups = self.groups.get_or_init(|| groups(cluster, calm));
        if scenario.steps.iter().any(|step| awaited_by(step).is_some()) {
            return select_for_round_trips(cluster, groups, calm, scenario);
        }
        if let Some(group) = choose(groups, scenario)
            && let Some(alone) = group.alone.get_or_init(|| group.run_alone(cluster))
        {
            Selection { tests: group.tests.clone() }.store(scenario);
            calm = alone;
        }
        retime(scenario, calm);
    }
}

/// There are none if the runner cannot select tests, or if a selection could hide a failure.
fn groups(cluster: &Cluster, whole: &CalmRun) -> Vec<Group> {
    let tests = whole.network_tests();
    let can_select = cluster.config.load.boots_clients;
    if !can_select || tests.is_empty() || whole.verdict != Verdict::Pass {
        return Vec::new();
    }
    let size = tests.len().div_ceil(GROUPS_MAX);
    let passed = whole.tests.passed;
    let share = format!("{} of {passed} tests reach a server", tests.len());
    writeln!(io::stderr(), "targeted: {share}, and most seeds run {size} of those").ok();

    let groups = tests.chunks(size).map(|tests| Group {
        tests: tests.iter().map(|(name, _)| (*name).to_owned()).collect(),
        servers: tests.iter().map(|(_, reach)| reach.all).fold(NodeSet::EMPTY, NodeSet::union),
        alone: OnceLock::new(),
    });
    groups.collect()
}

const fn runs_whole_suite(scenario: &Scenario) -> bool {
    scenario.seed.number() % WHOLE_SUITE_PERIOD == WHOLE_SUITE_PERIOD - 1
}

/// Selects the groups in which the round trips of a scenario first occur, and one more after them.
/// Only a later test can notice damage such as a broken connection pool.
fn select_for_round_trips(
    cluster: &Arc<Cluster>,
    groups: &[Group],
    whole: &CalmRun,
    scenario: &mut Scenario,
) {
    if runs_whole_suite(scenario) {
        return;
    }
    let mut needed = Vec::new();
    for round_trip in &whole.round_trips.under_load {
        if scenario.steps.iter().any(|step| awaited_by(step) == Some(&round_trip.name)) {
            needed.extend(whole.test_at(round_trip.first_at));
        }
    }
    let mut tests = Vec::new();
    let is_needed = |group: &Group| group.tests.iter().any(|test| needed.contains(&test));
    let Some(last) = groups.iter().rposition(is_needed) else { return };
    for group in groups.iter().filter(|group| is_needed(group)).chain(groups.get(last + 1)) {
        if group.alone.get_or_init(|| group.run_alone(cluster)).is_none() {
            return;
        }
        tests.extend_from_slice(&group.tests);
    }
    Selection { tests }.store(scenario);
    // Later occurrences may belong to other tests.
    let aimed = scenario.steps.iter_mut().filter(|step| awaited_by(step).is_some());
    for trigger in aimed.filter_map(|step| step.on.as_mut()) {
        trigger.nth = 1;
    }
}

/// Draws a group, if possible one that uses a victim of the scenario. `None` for the whole suite.
fn choose<'a>(groups: &'a [Group], scenario: &Scenario) -> Option<&'a Group> {
    if groups.is_empty() || runs_whole_suite(scenario) {
        return None;
    }
    let names = scenario.names();
    let faults = scenario.steps.iter().filter_map(|step| step.action.fault());
    let victims: Vec<_> =
        faults.flat_map(Fault::selectors).filter_map(|word| names.node(word)).collect();
    let uses_victim = |group: &&Group| victims.iter().any(|node| group.servers.contains(*node));
    let mut candidates: Vec<_> = groups.iter().filter(uses_victim).collect();
    if candidates.is_empty() {
        candidates.extend(groups);
    }
    Some(*scenario.seed.stream("tests").pick(&candidates))
}

/// Moves the first step of each pattern to a moment at which the tests are at work. The search has
/// drawn it without knowing their length or their number of packets.
fn retime(scenario: &mut Scenario, calm: &CalmRun) {
    let Some(window) = calm.window() else { return };
    let (start, end) = window.into_inner();
    let names = scenario.names();
    let stream = &mut scenario.seed.stream("traffic");
    for step in &mut scenario.steps {
        // The times of a rolling upgrade must keep their order.
        let is_upgrade = matches!(step.action.fault(), Some(Fault::Upgrade { .. }));
        match (step.gate, &mut step.on) {
            (Gate::Start | Gate::At(_), Some(on)) if on.kind.as_deref() == Some("Data") => {
                if occurrences(on, names, calm, end) == 0 {
                    on.node = Some(Selector::new("replicas"));
                    on.peer = None;
                }
                let last = occurrences(on, names, calm, end).max(1);
                let first = last.min(occurrences(on, names, calm, start) + 1);
                on.nth = protosim_search::nemesis::small(stream.within(first, last));
                step.gate = Gate::Start;
            }
            // A step at time zero is meant to last for the whole run.
            (Gate::At(time), None) if time > Time::ZERO && !is_upgrade => {
                // With a remainder, simultaneous steps stay so.
                let offset = time.since(Time::ZERO).as_ns() % (end.since(start).as_ns() + 1);
                step.gate = Gate::At(start.plus(Span::from_ns(offset)));
            }
            _ => {}
        }
    }
    scenario.duration = scenario.duration.plus(end.since(Time::ZERO));
}

/// How many packets of the calm run a trigger on `Data` has counted by this time.
fn occurrences(trigger: &Trigger, names: NodeNames, calm: &CalmRun, until: Time) -> u64 {
    let all = NodeSet::first(names.servers + names.clients);
    let [mut senders, mut receivers] = [&trigger.node, &trigger.peer]
        .map(|word| word.as_ref().and_then(|word| names.possible(word)).unwrap_or(all));
    if trigger.moment == WorldEventName::Delivered {
        std::mem::swap(&mut senders, &mut receivers);
    }
    let data = calm.traffic().iter().filter(|sent| sent.is_data && sent.at <= until);
    data.filter(|sent| senders.contains(sent.from) && receivers.contains(sent.to)).count() as u64
}
