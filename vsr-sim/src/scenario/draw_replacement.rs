//! Draws runs in which a replica loses its disk, among all other faults. It gets a new one, or an
//! old copy.
//!
//! Both are dangerous when the lost disk held a copy or a promise that the others need. So in half
//! of the replacements, a part of the cluster misses the last operations until the other disk is
//! there, and is then left alone with it.

use super::draw_small::Share;
use super::{Action, Scenario};
use crate::cluster::budget::{self, Budget};
use crate::cluster::distrust::Distrust;
use crate::cluster::removal::Removal;
use protosim_engine::engine::NodeIndex;
use protosim_engine::engine::random::Stream;
use protosim_engine::engine::time::Span;
use protosim_engine::faults::{Fault, Gate, Selector, Step, StepDuration, Trigger, WorldEventName};

/// The share of routine runs with a new disk.
const REPLACED: Share = Share { usual_ppm: 330_000, small_ppm: 750_000 };

/// The share of the runs with a new disk in which an operator removes the replica first.
const REMOVED: Share = Share { usual_ppm: 350_000, small_ppm: 600_000 };

/// The share of removed replicas that join again, in parts per million.
const JOINS_AGAIN_PPM: u32 = 700_000;

/// The share of replacements at the worst moment, in parts per million.
const WORST_PPM: u32 = 500_000;

/// The share of replacements by an old copy of the disk, in parts per million.
const OLD_PPM: u32 = 400_000;

/// The share of runs with old copies in which all replicas distrust their disks, in parts per
/// million. Such a cluster often stops until the faults do.
const ALL_DISTRUST_PPM: u32 = 300_000;

/// The share of copies that are followed by a restart of the machine, in parts per million.
const RESTARTS_PPM: u32 = 500_000;

/// The share of old copies that are followed by a crash while the disk gets a new identity.
const NOTICED_PPM: u32 = 300_000;

/// The share of new disks at other moments that are lost before they have joined.
const LOST_AGAIN_PPM: u32 = 400_000;

/// Adds the replacements, if the seed has any. The same replica may lose its disk again.
pub(super) fn apply(scenario: &mut Scenario, requests: u32) {
    let stream = &mut scenario.seed.stream("replacement");
    let configuration = scenario.cluster.configuration();
    let Some(node) = budget::lost_disk(&configuration, scenario.seed) else { return };
    if !stream.chance_ppm(REPLACED.ppm(scenario.seed)) {
        return;
    }
    scenario.budget = Budget::Wiped;
    if stream.chance_ppm(REMOVED.ppm(scenario.seed)) {
        draw_removal(scenario, stream, node, requests);
        return;
    }
    let name = |node: NodeIndex| Selector::new(format!("r{}", node.number()));
    let count = configuration.replica_count;
    let mut others: Vec<Selector> =
        NodeIndex::first(count).filter(|other| *other != node).map(name).collect();
    let first = stream.below(others.len() as u64);
    others.rotate_left(usize::try_from(first).expect("at most seven replicas"));
    let behind = usize::from(configuration.quorums().replication()) - 1;
    let mut replacement = Replacement {
        timeout: scenario.cluster.timeouts.suspect_primary,
        node: name(node),
        parts: [others[..behind].to_vec(), others[behind..].to_vec()],
        requests,
        stream,
        steps: Vec::new(),
    };
    for _ in 0..replacement.stream.within(1, 3) {
        replacement.draw();
    }
    let Replacement { mut steps, stream, .. } = replacement;
    if steps.iter().any(|step| matches!(step.action.fault(), Some(Fault::RestoreDisk { .. }))) {
        let is_all = stream.chance_ppm(ALL_DISTRUST_PPM);
        scenario.cluster.distrust =
            Some(if is_all { Distrust::All } else { Distrust::Replica(node.number()) });
    }
    scenario.steps.append(&mut steps);
}

/// Draws the removal of `node`, which may join again, and sometimes of the replica after it.
fn draw_removal(scenario: &mut Scenario, stream: &mut Stream, node: NodeIndex, requests: u32) {
    let configuration = scenario.cluster.configuration();
    let tolerated = configuration.quorums().tolerated();
    let most = tolerated.min(configuration.replica_count - node.number());
    let count = if stream.chance_ppm(500_000) { most.min(2) } else { 1 };
    scenario.cluster.removal = Some(Removal {
        first: node.number(),
        count,
        after: stream.magnitude(1, requests.max(2).into()),
        every: stream.magnitude(1, requests.max(2).into()),
        asks_again_after: draw_second_request(scenario),
    });
    if stream.chance_ppm(JOINS_AGAIN_PPM) {
        let node = Selector::new(format!("r{}", node.number()));
        let mut on = Trigger::first(WorldEventName::Event, "Halted");
        on.node = Some(node.clone());
        let mut loss = Step::on(on, Fault::PowerLoss { nodes: node.clone() });
        let most = scenario.cluster.timeouts.suspect_primary.times(6).as_ns().max(10_000);
        loss.lasts = StepDuration::For(Span::from_ns(stream.magnitude(10_000, most)));
        loss.why = "a removed replica is switched off".to_owned();
        let mut new = Step::after(Span::from_us(1), Fault::ReplaceDisk { node });
        new.lasts = StepDuration::Permanent;
        new.why = "it joins again with a new disk".to_owned();
        scenario.steps.extend([loss, new].map(|step| step.map(Action::Fault)));
    }
    disturb_removal(scenario, node);
}

/// While `node` is being removed, the primary may hand over, or `node` may miss its removal and
/// return with distrust of its disk.
fn disturb_removal(scenario: &mut Scenario, node: NodeIndex) {
    let stream = &mut scenario.seed.stream("during removal");
    let timeout = scenario.cluster.timeouts.suspect_primary;
    let (fault, why) = match stream.below(4) {
        0 => {
            let (node, down) = (Selector::new("primary"), timeout.percent(stream.within(1, 100)));
            (Fault::Drain { node, down }, "the primary hands over during a removal")
        }
        1 => {
            scenario.cluster.distrust = Some(Distrust::Replica(node.number()));
            let nodes = Selector::new(format!("r{}", node.number()));
            (Fault::PowerLoss { nodes }, "a replica misses its removal")
        }
        _ => return,
    };
    let mut step = Step::on(Trigger::first(WorldEventName::Sent, "Remove"), fault);
    step.lasts = StepDuration::For(timeout.percent(stream.within(50, 600)));
    step.why = why.to_owned();
    scenario.steps.push(step.map(Action::Fault));
}

/// Every third operator gives up at first, and asks again when other replicas may have failed.
fn draw_second_request(scenario: &Scenario) -> Option<Span> {
    let stream = &mut scenario.seed.stream("second request");
    let timeout = scenario.cluster.timeouts.check_quorum;
    stream.chance_ppm(333_333).then(|| timeout.percent(stream.within(150, 600)))
}

struct Replacement<'a> {
    stream: &'a mut Stream,
    /// The replica that loses its disk.
    node: Selector,
    /// The other replicas, split so that either part has a quorum with `node`.
    parts: [Vec<Selector>; 2],
    timeout: Span,
    requests: u32,
    steps: Vec<Step<Action>>,
}

impl Replacement<'_> {
    fn draw(&mut self) {
        let node = self.node.clone();
        let mut on = Trigger::first(WorldEventName::Sent, "PrepareOk");
        on.node = Some(node.clone());
        on.nth = u32::try_from(self.stream.magnitude(1, self.requests.max(2).into()))
            .unwrap_or(u32::MAX);
        let mut boots = Trigger::first(WorldEventName::Booted, "");
        boots.node = Some(node.clone());
        let is_worst = self.stream.chance_ppm(WORST_PPM);
        let is_old = self.stream.chance_ppm(OLD_PPM);
        if is_old {
            on.nth = on.nth.saturating_add(self.copy(&on));
        }
        let [behind, ahead] = self.parts.clone();
        if is_worst {
            let before = Trigger { nth: on.nth.saturating_sub(4).max(1), ..on.clone() };
            let with_node = ahead.iter().chain([&node]).cloned().collect();
            let apart = Fault::Partition { sides: vec![behind.clone(), with_node] };
            let until = StepDuration::Until(boots.clone());
            self.push(Step::on(before, apart), until, "some replicas miss operations");
        }
        let down = self.duration(10_000, 6);
        let loss = Fault::PowerLoss { nodes: node.clone() };
        self.push(Step::on(on, loss), down, "a machine is lost");
        let (new, why) = if is_old {
            (Fault::RestoreDisk { node: node.clone() }, "an old copy of its disk is restored")
        } else {
            (Fault::ReplaceDisk { node: node.clone() }, "it has a new disk")
        };
        self.push(Step::after(Span::from_us(1), new), StepDuration::Permanent, why);
        if !is_old && !is_worst && self.stream.chance_ppm(LOST_AGAIN_PPM) {
            self.lose_while_joining();
        }
        if is_old && self.stream.chance_ppm(NOTICED_PPM) {
            let mut on = Trigger::first(WorldEventName::Event, "Rejoining");
            on.node = Some(node.clone());
            let down = self.duration(10_000, 2);
            let crash = Fault::PowerLoss { nodes: node.clone() };
            self.push(Step::on(on, crash), down, "it crashes before it has joined");
        }
        if is_worst {
            let with_node = behind.into_iter().chain([node]).collect();
            let apart = Fault::Partition { sides: vec![with_node, ahead] };
            let mut step = Step::on(boots, apart);
            step.gate = Gate::After(Span::ZERO);
            let alone = self.duration(self.timeout.as_ns(), 12);
            self.push(step, alone, "they are alone with the new disk");
        }
    }

    /// The new disk is lost too. Its request to join arrives when the next one has joined.
    fn lose_while_joining(&mut self) {
        let node = self.node.clone();
        let of_node =
            |moment, kind| Trigger { node: Some(node.clone()), ..Trigger::first(moment, kind) };
        let mut delay = Step::on(of_node(WorldEventName::Sent, "Join"), Fault::DelayPacket {});
        delay.gate = Gate::After(Span::ZERO);
        let until = StepDuration::Until(of_node(WorldEventName::Event, "Joined"));
        self.push(delay, until, "its request to join is late");
        let down = self.duration(10_000, 2);
        let loss = Step::after(Span::from_us(1), Fault::PowerLoss { nodes: node.clone() });
        self.push(loss, down, "the machine is lost again");
        let new = Step::after(Span::from_us(1), Fault::ReplaceDisk { node });
        self.push(new, StepDuration::Permanent, "it has another new disk");
    }

    /// Draws a copy of the disk. Returns how many acknowledgements it takes until the copy.
    fn copy(&mut self, acknowledged: &Trigger) -> u32 {
        let nth = u32::try_from(self.stream.magnitude(1, self.requests.max(2).into()));
        let on = Trigger { nth: nth.unwrap_or(u32::MAX), ..acknowledged.clone() };
        let (copied, node) = (on.nth, self.node.clone());
        let copy = Fault::CopyDisk { node: node.clone() };
        self.push(Step::on(on, copy), StepDuration::Permanent, "a disk is copied");
        if self.stream.chance_ppm(RESTARTS_PPM) {
            let down = self.duration(10_000, 2);
            let restart = Step::after(Span::from_us(1), Fault::PowerLoss { nodes: node });
            self.push(restart, down, "its machine restarts");
        }
        copied
    }

    /// A duration from `least` nanoseconds up to several timeouts.
    fn duration(&mut self, least: u64, timeouts: u64) -> StepDuration {
        let most = self.timeout.times(timeouts).as_ns().max(least);
        StepDuration::For(Span::from_ns(self.stream.magnitude(least, most)))
    }

    fn push(&mut self, mut step: Step<Fault>, lasts: StepDuration, why: &str) {
        step.lasts = lasts;
        step.why = why.to_owned();
        self.steps.push(step.map(Action::Fault));
    }
}
