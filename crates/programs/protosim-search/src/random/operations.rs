//! The operational faults of the `application` mix: deploys, outages, failovers and pauses.
//!
//! An application has timers of seconds, minutes and hours at once. So the lengths of these faults
//! do not scale with the timeout.
//!
//! The *mix* is the family of faults that `protosim.toml` selects. Most of its seeds call
//! `operations`, which draws a few patterns. Each appends *steps*: faults that start at a
//! time, at an event, or after the previous step. A *trusted* server is a dependency, such as a
//! database, that is not under test.

use protosim_cluster::config::FaultKind;
use protosim_cluster::machine::WORK_ARRIVED;
use protosim_engine::engine::{NodeIndex, RateChange, Span, Time};
use protosim_engine::faults::{Fault, Gate, Selector, Step, Trigger, WorldEventName};

use crate::nemesis::{Plan, small};

type Pattern = fn(&mut Plan<'_>);

/// Each pattern with its weight. One that the test does not allow adds no step.
const PATTERNS: [(u32, Pattern); 9] = [
    (6, |plan| plan.outage(false)),
    (3, |plan| plan.outage(true)),
    (4, |plan| plan.deploy()),
    (4, |plan| plan.death()),
    (3, |plan| plan.lost_answer()),
    (3, |plan| plan.long_pause()),
    (3, |plan| plan.straggler()),
    (2, |plan| plan.broken_link()),
    (1, |plan| plan.slow_link()),
];

/// The numbers of patterns in a run.
const COUNTS: [u32; 6] = [1, 1, 1, 2, 2, 3];

/// A test costs far more than a fault, and survives most of them. Its first failure usually ends
/// its traffic, and so the further faults.
const TARGETED_COUNTS: [u32; 6] = [1, 2, 3, 4, 6, 8];

/// How many patterns are tried for one that the file allows.
const ATTEMPTS: usize = 32;

/// The weights of ranges of lengths, in milliseconds. Long ones are rare, since idle time costs too.
const LENGTHS: [(u32, (u64, u64)); 4] =
    [(5, (10, 1_000)), (7, (1_000, 15_000)), (5, (15_000, 120_000)), (1, (120_000, 1_200_000))];

impl Plan<'_> {
    /// Replaces the steps, unless the file allows no such fault. Returns the new length of the run.
    pub(super) fn operations(&mut self) -> Span {
        let usual = std::mem::take(&mut self.steps);
        let counts = if self.config.load.is_targeted { TARGETED_COUNTS } else { COUNTS };
        for _ in 0..*self.stream.pick(&counts) {
            let before = self.steps.len();
            for _ in 0..ATTEMPTS {
                self.stream.pick_weighted(&PATTERNS)(self);
                if self.steps.len() > before {
                    break;
                }
            }
        }
        if self.steps.is_empty() {
            self.steps = usual;
            return self.duration;
        }

        let length = |step: &Step| match step.gate {
            Gate::After(gap) => gap.plus(step.lasts.span().unwrap_or_default()),
            Gate::Start | Gate::At(_) | Gate::Settled(_) => step.lasts.span().unwrap_or_default(),
        };
        self.steps.iter().map(length).fold(self.duration, Span::plus)
    }

    /// A machine is gone for a while, and may flap. If it is `silent`, its peers get no resets.
    fn outage(&mut self, silent: bool) {
        let Some(node) = self.victim(FaultKind::Outage, true) else { return };
        let fault = Fault::Outage { node: self.names.name(node), silent };
        let why = if silent { "a failover leaves half-open connections" } else { "an outage" };
        let mut span = self.length();
        self.strike(node, fault.clone(), span, why);
        for _ in 0..*self.stream.pick(&[0, 0, 0, 1, 3]) {
            let gap = span.plus(Span::from_ms(self.stream.magnitude(10, 8_000)));
            span = self.length().min(span.times(2));
            self.add(Step::after(gap, fault.clone()), span, "it happens again");
        }
    }

    /// The machines of one group get `SIGTERM`, all at once or one after the other.
    fn deploy(&mut self) {
        let Some(first) = self.victim(FaultKind::Terminate, false) else { return };
        let config = self.config;
        let names = self.names;
        let own = &config.machines[first.index()];
        let upgrades = !own.upgrade.is_empty() && own.faults.contains(&FaultKind::Upgrade);
        let fault = |node| {
            let node = names.name(node);
            if upgrades { Fault::Upgrade { node } } else { Fault::terminate(node) }
        };
        if own.is_trusted {
            let span = self.length();
            return self.strike(first, fault(first), span, "a dependency shuts down");
        }

        let span = Span::from_ms(self.stream.magnitude(10, 5_000));
        self.strike(first, fault(first), span, "a deploy");
        let gap = Span::from_ms(self.stream.below(2) * self.stream.magnitude(100, 8_000));
        for node in NodeIndex::first(names.servers) {
            if node != first && config.machines[node.index()].group == own.group {
                self.add(Step::after(gap, fault(node)), span, "the deploy continues");
            }
        }
    }

    /// A process is killed, as by the OOM killer, or its machine loses power.
    fn death(&mut self) {
        let kind = *self.stream.pick(&[FaultKind::Kill, FaultKind::Kill, FaultKind::PowerLoss]);
        let Some(victim) = self.victim(kind, false) else { return };
        let node = self.names.name(victim);
        let span = self.length();
        let fault = if kind == FaultKind::Kill {
            Fault::Kill { node }
        } else {
            Fault::PowerLoss { nodes: node }
        };
        self.strike(victim, fault, span, "a machine dies");
    }

    /// A server acts on a request, but its connections break before the answer has left.
    fn lost_answer(&mut self) {
        let Some(victim) = self.victim(FaultKind::Outage, true) else { return };
        if !self.config.faults.kinds.contains(&FaultKind::Partition) {
            return;
        }
        let node = self.names.name(victim);
        let span = Span::from_ms(self.stream.magnitude(2, 200));
        let cut = Fault::Cut { from: node.clone(), to: Selector::all() };
        let step = self.at_work(victim, WorldEventName::Delivered, cut);
        self.add(step, span.times(2), "an answer is lost");
        let outage = Fault::Outage { node, silent: self.stream.below(4) == 0 };
        self.add(Step::after(span, outage), span.times(2), "its connection breaks");
    }

    /// A machine stands still, maybe for longer than its leases.
    fn long_pause(&mut self) {
        let is_dependency = self.stream.below(4) == 0;
        let Some(node) = self.victim(FaultKind::Pause, is_dependency) else { return };
        let span = self.length();
        self.strike(
            node,
            Fault::Pause { node: self.names.name(node) },
            span,
            "a machine is paused",
        );
    }

    /// A machine is paused at its work while another one of its group starts. A program often
    /// begins by cleaning up after those that it believes to be dead.
    fn straggler(&mut self) {
        let Some(slow) = self.victim(FaultKind::Pause, false) else { return };
        let machine = |node: &NodeIndex| &self.config.machines[node.index()];
        let is_peer = |node: &NodeIndex| {
            *node != slow
                && machine(node).group == machine(&slow).group
                && machine(node).faults.contains(&FaultKind::Terminate)
        };
        let Some(peer) = NodeIndex::first(self.names.servers).find(is_peer) else { return };

        let span = Span::from_ms(self.stream.magnitude(2_000, 20_000));
        let pause = Fault::Pause { node: self.names.name(slow) };
        let step = self.at_work(slow, WorldEventName::Delivered, pause);
        self.add(step, span, "a machine is paused");
        let restart = Step::after(Span::ZERO, Fault::terminate(self.names.name(peer)));
        self.add(restart, Span::from_ms(10), "another one restarts meanwhile");
    }

    fn broken_link(&mut self) {
        let Some((one, other)) = self.link(FaultKind::Partition) else { return };
        let from = self.names.name(one);
        let to = self.names.name(other);
        let span = self.length();
        let fault = match self.stream.below(4) {
            0 => Fault::Cut { from, to },
            1 => Fault::Cut { from: to, to: from },
            _ => Fault::Partition { sides: vec![vec![from], vec![to]] },
        };
        self.strike(one, fault, span, "a link is broken");
    }

    fn slow_link(&mut self) {
        let Some((one, other)) = self.link(FaultKind::Packets) else { return };
        let loss_ppm = Some(small(self.stream.magnitude(20_000, 500_000)));
        let change = RateChange { loss_ppm, ..RateChange::default() };
        let from = self.names.name(other);
        let to = self.names.name(one);
        let span = self.length();
        self.strike(one, Fault::Rates { from, to, change }, span, "a link loses packets");
    }

    /// Two machines, of which the second is rather a dependency.
    fn link(&mut self, kind: FaultKind) -> Option<(NodeIndex, NodeIndex)> {
        let is_allowed = self.config.faults.kinds.contains(&kind);
        let one = self.victim(kind, false)?;
        let other = self.victim(kind, true)?;
        (is_allowed && one != other).then_some((one, other))
    }

    /// A server that may have this fault. `is_dependency` says whether trusted ones are preferred.
    /// `None` if no server may.
    fn victim(&mut self, kind: FaultKind, is_dependency: bool) -> Option<NodeIndex> {
        let background = self.config.load.background;
        let is_worker = |node| background.is_some_and(|work| work.workers.contains(node));
        let mut weighted = Vec::new();
        for (node, server) in NodeIndex::first(self.names.servers).zip(self.config.servers()) {
            let is_allowed = if kind.is_network() {
                !server.faults.is_empty()
            } else {
                server.faults.contains(&kind)
            };
            if !is_allowed {
                continue;
            }
            let weight = match (is_dependency, server.is_trusted) {
                (true, true) => 10,
                (false, false) if is_worker(node) => 4,
                (false, false) => 2,
                (true, false) | (false, true) => 1,
            };
            weighted.push((weight, node));
        }
        (!weighted.is_empty()).then(|| *self.stream.pick_weighted(&weighted))
    }

    fn length(&mut self) -> Span {
        let (least, most) = *self.stream.pick_weighted(&LENGTHS);
        let length = Span::from_ms(self.stream.magnitude(least, most));
        // No test waits for minutes.
        if self.config.load.is_self_paced { length.min(self.duration) } else { length }
    }

    /// A step that begins when `node` gets some work, or at one of its next packets of this kind.
    fn at_work(&mut self, node: NodeIndex, moment: WorldEventName, fault: Fault) -> Step {
        let load = &self.config.load;
        // A machine shares the work with its group, and some must be left for the packets below.
        let group = &self.config.machines[node.index()].group;
        let peers = self.config.servers().iter().filter(|server| server.group == *group).count();
        let share = u64::from(self.requests) * 2 / 3 / peers as u64;
        let node = Some(self.names.name(node));
        let nth = small(self.stream.magnitude(1, share.max(1)));
        let event = |kind| Trigger { nth, ..Trigger::first(WorldEventName::Event, kind) };
        let data = |nth| Trigger { nth, node: node.clone(), ..Trigger::first(moment, "Data") };
        // The ID of a piece of work is not always readable in the packets of a machine.
        let work = match self.stream.below(6) {
            0 if load.background.is_some() => {
                return Step::on(Trigger { node, ..event(WORK_ARRIVED) }, fault);
            }
            1 | 2 if load.background.is_some() => {
                Trigger { node: node.clone(), ..event(WORK_ARRIVED) }
            }
            _ if load.has_requests() => event("Invoked"),
            // The length of the load is unknown, so its start gets most faults.
            0 | 1 if load.is_self_paced => {
                let at = Time::from_ns(self.stream.below(self.duration.as_ns()));
                return Step { on: Some(data(nth)), ..Step::at(at, fault) };
            }
            _ => return Step::on(data(nth), fault),
        };
        self.wait_for(Gate::Start, work);
        let on = Some(data(small(self.stream.magnitude(1, (2 * share).clamp(3, 15)))));
        Step { on, ..Step::after(Span::ZERO, fault) }
    }

    /// Adds a fault of `node` at any time, at its work, or a little later.
    fn strike(&mut self, node: NodeIndex, fault: Fault, span: Span, why: &str) {
        if self.names.clients == 0 || self.stream.below(4) == 0 {
            let at = Time::from_ns(self.stream.below(self.duration.as_ns()));
            return self.add(Step::at(at, fault), span, why);
        }
        let moment = *self.stream.pick(&[WorldEventName::Sent, WorldEventName::Delivered]);
        let mut step = self.at_work(node, moment, fault.clone());
        if self.stream.below(4) == 0 {
            self.wait_for(step.gate, step.on.expect("it waits for work"));
            step = Step::after(Span::from_ms(self.stream.magnitude(1, 2_000)), fault);
        }
        self.add(step, span, why);
    }
}
