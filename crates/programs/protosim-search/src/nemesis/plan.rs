//! The fault steps of one run while they are drawn, and the building blocks of all patterns.
//!
//! [`Plan::push`] drops or redirects what the test does not allow.
//!
//! A *step* is a fault that waits for its *gate*, a time or the previous step, and then for its
//! trigger `on`. A *selector* names its machines: a single one, `leader`, `replica` for any server,
//! or `replicas` for all. "The file" is `protosim.toml`. Shares are in parts per million (ppm).

use protosim_cluster::config::{Config, FaultKind};
use protosim_cluster::scenario::Scenario;
use protosim_engine::engine::{NodeIndex, Span, Stream, Time};
use protosim_engine::faults::{Fault, Gate, Selector, Step, StepDuration, Trigger, WorldEventName};
use protosim_engine::names::NodeNames;
use protosim_engine::scenario::{Action, Overrides};

use super::pacing::round;

/// The share of runs that begin before the files of the boot are synced.
pub const FRESH_PPM: u32 = 250_000;
pub(crate) const EVEN_PPM: u32 = 500_000;

/// The slowest disk. Its longest syncs take four seconds.
pub(crate) const SLOW_DISK_PERCENT: u32 = 20_000;

/// Narrows a number that was drawn from a small range.
pub fn small(number: u64) -> u32 {
    u32::try_from(number).expect("it was drawn from a small range")
}

/// A trigger for the `nth` event of this kind, on `node` or on any machine.
pub fn event(kind: &str, nth: u64, node: Option<Selector>) -> Trigger {
    Trigger { nth: small(nth), node, ..Trigger::first(WorldEventName::Event, kind) }
}

/// The fault that separates a server from the others, but not from its clients.
pub fn apart(node: Selector) -> Fault {
    Fault::Partition { sides: vec![vec![node], vec![Selector::new("replicas")]] }
}

/// The faults of a run.
#[derive(Debug)]
pub struct Plan<'a> {
    /// The cluster, which says what faults each machine may have.
    pub config: &'a Config,
    /// The randomness of all patterns.
    pub stream: Stream,
    /// The machines that take part.
    pub names: NodeNames,
    /// The number of requests in the run. Triggers count up to it.
    pub requests: u32,
    /// The length of the fault phase.
    pub duration: Span,
    /// The steps so far.
    pub steps: Vec<Step>,
}

impl<'a> Plan<'a> {
    /// An empty plan for the load of a scenario, with the random stream of this name.
    pub(crate) fn new(config: &'a Config, scenario: &Scenario, stream: &str) -> Self {
        Self {
            config,
            stream: scenario.seed.stream(stream),
            names: scenario.names(),
            requests: scenario.workload.map_or(0, |workload| workload.requests),
            duration: scenario.duration.min(config.load.duration),
            steps: Vec::new(),
        }
    }

    /// Appends these steps to a scenario. Returns whether there are any.
    pub fn add_to(self, scenario: &mut Scenario) -> bool {
        let has_steps = !self.steps.is_empty();
        scenario.steps.extend(self.steps.into_iter().map(|step| step.map(Action::Fault)));
        has_steps
    }

    /// Spreads the requests of a scenario over this plan, so that each step finds work to disrupt.
    pub(crate) fn spread_requests(&self, scenario: &mut Scenario, overrides: &Overrides) {
        let Self { config, duration, .. } = *self;
        let clients = scenario.names().clients;
        if let Some(workload) = &mut scenario.workload
            && config.load.has_requests()
        {
            workload.requests = overrides.requests.unwrap_or(self.requests);
            workload.think_max = round(config, scenario.seed, clients, workload.requests, duration);
        }
        // The work of the last request may still trigger the longest fault.
        let longest = self.steps.iter().filter_map(|step| step.lasts.span()).max();
        scenario.duration = duration.plus(config.load.duration).plus(longest.unwrap_or_default());
    }

    /// Threads stall at some groups of code locations, too briefly for a failure detector.
    pub fn brief_stalls(&mut self) {
        let node = self.leader_or_any();
        let timeout = self.config.timeout.as_ns();
        let at = Time::from_ns(self.stream.below(self.duration.as_ns() / 8));
        let mut groups: Vec<u8> = (0..16).collect();
        self.stream.shuffle(&mut groups);
        let count = *self.stream.pick(&[2, 4, 8, 16]);
        for group in groups.into_iter().take(count) {
            let longest = timeout / (4 * count as u64);
            let span = Span::from_ns(self.stream.magnitude(timeout / 500, longest));
            let fault = Fault::stall(node.clone(), 0, span, Some(group));
            self.push(Step { why: "threads stall".to_owned(), ..Step::at(at, fault) });
        }
    }

    /// Adds a step that only waits for an event, so that the next one can count from there.
    pub fn wait_for(&mut self, gate: Gate, on: Trigger) {
        self.steps.push(Step { gate, ..Step::on(on, Fault::Wait {}) });
    }

    pub(crate) fn leader_or_any(&mut self) -> Selector {
        let is_any = self.names.servers == 1 || self.stream.below(5) < 2;
        if is_any { self.server() } else { Selector::new("leader") }
    }

    /// Draws any server.
    pub(crate) fn server(&mut self) -> Selector {
        let number = self.stream.below(self.names.servers.into());
        self.names.name(NodeIndex::new(number.try_into().expect("it is below a `u8`")))
    }

    /// One of the ways in which a server stops, if possible one that the file allows.
    pub fn stop(&mut self, node: Selector) -> Fault {
        let mut ways = vec![
            (4, Fault::PowerLoss { nodes: node.clone() }),
            (3, Fault::Kill { node: node.clone() }),
            (2, Fault::terminate(node.clone())),
        ];
        ways.retain(|(_, fault)| !self.allowed(fault).is_empty());
        if ways.is_empty() {
            Fault::Kill { node }
        } else {
            self.stream.pick_weighted(&ways).clone()
        }
    }

    /// The quickest way to restart the programs of a machine that the test allows.
    pub(crate) fn restart_of(&self, machine: NodeIndex) -> Option<Fault> {
        let node = self.names.name(machine);
        if self.config.allows_on(FaultKind::Kill, machine) {
            return Some(Fault::Kill { node });
        }
        self.config.allows_on(FaultKind::Terminate, machine).then(|| Fault::terminate(node))
    }

    /// The servers that may have this kind of fault.
    pub fn allowed(&self, fault: &Fault) -> Vec<Selector> {
        let Some(kind) = FaultKind::of(fault) else { return Vec::new() };
        let mut allowed = Vec::new();
        for (node, server) in NodeIndex::first(self.names.servers).zip(self.config.servers()) {
            let kinds = if kind.is_network() { &self.config.faults.kinds } else { &server.faults };
            if kinds.contains(&kind) {
                allowed.push(self.names.name(node));
            }
        }
        allowed
    }

    /// Adds a step that lasts for `span`. The caller has checked that the test allows it.
    pub(crate) fn add(&mut self, step: Step, span: Span, why: &str) {
        self.steps.push(Step { lasts: StepDuration::For(span), why: why.to_owned(), ..step });
    }

    /// Adds a step that lasts between two percentages of the timeout.
    pub fn push_for(&mut self, step: Step, least: u64, most: u64, why: &str) {
        let span = self.config.timeout.percent(self.stream.magnitude(least, most));
        self.push(Step { lasts: StepDuration::For(span), why: why.to_owned(), ..step });
    }

    /// Adds a step, as far as the file allows its fault.
    pub fn push(&mut self, mut step: Step) {
        let mut allowed = self.allowed(&step.action);
        if allowed.len() == usize::from(self.names.servers) {
            return self.steps.push(step);
        }

        // Only some servers may have this fault, so it is aimed at single ones.
        let Some(word) = step.action.selectors().first().map(|word| (*word).clone()) else {
            return;
        };
        if allowed.contains(&word) {
            allowed = vec![word];
        } else if word.word() != "replicas" {
            // Another server takes the fault, unless it is an upgrade.
            self.stream.shuffle(&mut allowed);
            let substitutes = if let Fault::Upgrade { .. } = step.action { 0 } else { 1 };
            allowed.truncate(substitutes);
        }
        for node in allowed {
            *step.action.selectors_mut()[0] = node;
            self.steps.push(step.clone());
            // The other servers follow at once.
            step.gate = Gate::After(Span::ZERO);
            step.on = None;
        }
    }
}
