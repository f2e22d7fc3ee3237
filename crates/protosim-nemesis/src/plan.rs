//! The fault steps of one run while they are drawn, and the building blocks of all patterns.
//!
//! The engine's swarm is made for protocols, so its steps are adapted to programs here.
//! [`Plan::push`] drops or redirects what the test does not allow.
//!
//! A *step* is a fault that waits for its *gate*, a time or the previous step, and then for its
//! trigger `on`. A *selector* names its machines: a single one, `leader`, `replica` for any server,
//! or `replicas` for all. "The file" is `protosim.toml`. Shares are in parts per million (ppm).

use protosim_cluster::config::{Config, FaultKind};
use protosim_cluster::scenario::Scenario;
use protosim_engine::engine::{LinkRates, NodeIndex, Seed, Span, Stream, Time};
use protosim_engine::faults::{
    self, Fault, Gate, Selector, Step, StepDuration, SwarmConfig, Trigger, TriggerTemplate,
    WorldEventName,
};
use protosim_engine::names::NodeNames;
use protosim_engine::scenario::{Action, Overrides};

use crate::pacing::round;
use crate::wall_clocks::offset_wall_clocks;

/// The share of runs that begin before the files of the boot are synced.
pub const FRESH_PPM: u32 = 250_000;
pub(crate) const EVEN_PPM: u32 = 500_000;

/// The share of runs with a harsh disk that have bit rot. They check fewer properties.
const BIT_ROT_PPM: u32 = 200_000;

/// The slowest disk. Its longest syncs take four seconds.
pub(crate) const SLOW_DISK_PERCENT: u32 = 20_000;

/// Narrows a number that was drawn from a small range.
pub fn small(number: u64) -> u32 {
    u32::try_from(number).expect("it was drawn from a small range")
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
    /// An empty plan for the load of a drawn scenario, with the random stream of this name.
    pub(crate) fn instead_of(config: &'a Config, scenario: &Scenario, stream: &str) -> Self {
        Self {
            config,
            stream: scenario.seed.stream(stream),
            names: scenario.names(),
            requests: scenario.workload.map_or(0, |workload| workload.requests),
            duration: scenario.duration.min(config.load.duration),
            steps: Vec::new(),
        }
    }

    /// Puts these steps in place of the random faults, and spreads the requests over the plan.
    pub(crate) fn replace_faults(self, scenario: &mut Scenario, overrides: &Overrides) {
        let Self { config, duration, .. } = self;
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
        scenario.network = scenario.network.without_faults();
        scenario.steps = self.steps.into_iter().map(|step| step.map(Action::Fault)).collect();
        offset_wall_clocks(config, scenario);
    }

    /// Adds the steps of the swarm, and returns the latencies and loss rates that it has drawn for
    /// links.
    pub(crate) fn swarm(&mut self, seed: Seed) -> LinkRates {
        let config = self.config;
        let data =
            |weight, moment| TriggerTemplate { weight, moment, kind: "Data", times: self.requests };
        let triggers = [data(1, WorldEventName::Sent), data(1, WorldEventName::Delivered)];
        let swarm = faults::draw(
            seed,
            &SwarmConfig {
                nodes: self.names.servers + self.names.clients,
                servers: &[(2, "leader"), (3, "replica")],
                clients: &[],
                all_servers: "replicas",
                patterns: (1, 5),
                span: self.duration,
                timeout: config.timeout,
                triggers: if self.names.clients > 0 { &triggers } else { &[] },
                handovers: &[],
                leader: "leader",
                new_leader: "",
                server_count: self.names.servers,
                has_leases: self.names.servers > 1,
                holds: &[],
                zones: &[],
            },
        );

        let victim = self.server();
        for mut step in swarm.plan.steps {
            // No real clock shows centuries, and no program promises to survive that.
            if !matches!(step.action, Fault::WallSet { .. }) {
                self.adapt(&mut step, &victim);
                self.push(step);
            }
        }

        // Each round trip costs steps of real programs, and their timeouts assume a local network.
        let most = config.timeout.percent(1);
        let LinkRates { latency, jitter, .. } = swarm.links;
        LinkRates { latency: latency.min(most), jitter: jitter.min(most), ..swarm.links }
    }

    /// `victim` stands for the leader in faults of links, so that reports can name both ends.
    fn adapt(&mut self, step: &mut Step, victim: &Selector) {
        if let Gate::After(gap) = &mut step.gate {
            *gap = self.duration.min(*gap);
        }
        for trigger in step.on.iter_mut().chain(step.lasts.trigger_mut()) {
            self.aim(trigger);
        }
        // A sync that has begun does not get faster when the fault ends.
        if let Fault::SlowDisk { percent, .. } = &mut step.action {
            *percent = SLOW_DISK_PERCENT.min(*percent);
        }

        let is_link = step.action.selectors().len() > 1;
        for word in step.action.selectors_mut() {
            if let Some(nodes) = word.fixed(NodeIndex::COUNT_MAX)
                && nodes.count() == 1
                && let Some(node) = nodes.iter().next()
            {
                *word = self.names.name(node);
            } else if is_link && word.word() == "leader" {
                victim.clone_into(word);
            } else if is_link && word.word() == "replica" {
                *word = self.server();
            }
        }
        if let Fault::Crash { node } | Fault::Drain { node, .. } = &step.action {
            step.action = self.stop(node.clone());
        }
    }

    /// The swarm knows only servers that send messages and boot.
    fn aim(&mut self, trigger: &mut Trigger) {
        trigger.node = Some(Selector::new("replicas"));
        if trigger.moment == WorldEventName::WriteStarted {
            trigger.moment = WorldEventName::Delivered;
            trigger.kind = Some("Data".to_owned());
        }
        if trigger.moment == WorldEventName::Booted {
            trigger.moment = WorldEventName::Event;
            trigger.kind = Some("Started".to_owned());
        } else if self.names.clients > 0
            && (self.names.servers == 1 || self.stream.chance_ppm(EVEN_PPM))
        {
            trigger.peer = Some(Selector::new("clients"));
        } else {
            trigger.nth *= small(self.stream.magnitude(1, 10));
        }
    }

    /// Disks fail for a while. A power loss often follows, and shows what the errors have cost.
    pub(crate) fn disk_errors(&mut self) {
        for _ in 0..self.stream.within(1, 3) {
            let node = self.server();
            let at = self.stream.below(self.duration.as_ns());
            let fault = match self.stream.below(5) {
                0 => Fault::ReadError { node: node.clone() },
                1 => Fault::WriteError { node: node.clone() },
                // With one free block, the disk fills up in the middle of a write.
                2 => Fault::FullDisk {
                    node: node.clone(),
                    free: at.is_multiple_of(3).then_some(4096),
                },
                _ => Fault::FailFlush { node: node.clone() },
            };
            self.push_for(Step::at(Time::from_ns(at), fault), 10, 300, "a disk fails");
            if self.stream.chance_ppm(EVEN_PPM) {
                let gap = Span::from_ns(self.stream.below(self.duration.as_ns() - at));
                self.push_for(
                    Step::after(gap, Fault::PowerLoss { nodes: node }),
                    2,
                    200,
                    "its power fails",
                );
            }
        }
    }

    /// One sector of one server becomes corrupt. A restart makes its programs read their files.
    pub(crate) fn bit_rot(&mut self) {
        if !self.stream.chance_ppm(BIT_ROT_PPM) {
            return;
        }
        let node = self.server();
        let duration = self.duration.as_ns();
        let at = self.stream.within(duration / 8, duration * 3 / 4);
        let seed = self.stream.below(1000);
        let fault = Fault::BitRot { node: node.clone(), seed: small(seed) };
        if self.allowed(&fault).contains(&node) {
            self.push(Step {
                why: "a sector decays".to_owned(),
                ..Step::at(Time::from_ns(at), fault)
            });
            let step = Step::after(Span::from_ms(1), self.stop(node));
            self.push_for(step, 2, 50, "its server stops");
        }
    }

    /// The servers that have another version restart with it, one after the other. Some return.
    pub(crate) fn upgrade(&mut self) {
        let mut nodes: Vec<_> = NodeIndex::first(self.names.servers).collect();
        nodes.retain(|node| !self.config.machines[node.index()].upgrade.is_empty());
        self.stream.shuffle(&mut nodes);
        let slot = self.duration.as_ns() / (nodes.len() as u64 + 1);
        let mut at = 0;
        for node in nodes {
            at += self.stream.within(slot / 2, slot);
            let step = Step::at(Time::from_ns(at), Fault::Upgrade { node: self.names.name(node) });
            self.push_for(step, 10, 100, "a rolling upgrade");
            if self.config.machines[node.index()].rolls_back && self.stream.chance_ppm(EVEN_PPM) {
                let later = Time::from_ns(self.stream.within(at + slot / 2, at + slot));
                let step = Step::at(later, Fault::Upgrade { node: self.names.name(node) });
                self.push_for(step, 10, 100, "a rollback");
            }
        }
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
