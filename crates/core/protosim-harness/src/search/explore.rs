//! Runs every schedule with at most a few faults.
//!
//! The search starts from short runs without random faults. It changes one event at a time: a
//! packet is lost, late or duplicated, a server crashes, a disk hangs, or a server hears nothing
//! for so long that its timeouts fire first. With two faults, the search repeats this for every run
//! with one fault, and so on. Faults are ordered by time, so each set of faults runs once.
//!
//! The number of schedules grows quickly with the number of faults. So a [`Stage`] with several
//! faults has fewer fault points and fewer kinds of faults.
//!
//! An exploration of durability has only power losses: one at each crash point of each machine and
//! after each of its replies, for each state of its files that the machine lists. A further one
//! strikes at each later such moment, and so during its recovery. ALICE (Pillai et al., OSDI 2014)
//! finds bugs this way.
//!
//! A *base* is one of the fault-free runs, and a *schedule* is a base with a list of faults. The
//! command `explore` and `Sweep::explore` call [`explore`] with the bases.

use std::fmt;
use std::ops::{ControlFlow, Range};

use protosim_engine::engine::random::MILLION;
use protosim_engine::engine::{NodeIndex, PacketFault, PacketName, Seed, Span, Time};
use protosim_engine::faults::{Fault, Gate, Selector, Step, StepDuration};
use protosim_engine::run::{Outcome, Unfired, Verdict};
use protosim_engine::scenario::{Action, Expect, NamedPacketFault, Overrides, Profile, Scenario};
use protosim_engine::system::{Runner, System};

use super::moments::{Granularity, Moments, PowerCut, StepTimes};
use super::parallel::in_order;

/// How many later inputs of the receiver a packet may fall behind, one input at a time.
const OVERTAKEN_MAX: usize = 6;

/// The longer delays of a packet, in failure detection timeouts. The last one outlives the next
/// leaders.
const DELAYS: [u64; 2] = [2, 8];

/// How long a recovery may take, in failure detection timeouts.
const RECOVERY_TIMEOUTS: u64 = 30;

/// One fault of a schedule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ScheduledFault {
    /// The time of the fault, or of the packet that it hits.
    at: Time,
    change: Change,
}

impl ScheduledFault {
    /// What this fault does to writes under way, if it is a crash during a write.
    const fn writes(&self) -> Option<Writes> {
        match self.change {
            Change::Node { what: NodeFault::Crash(writes), .. } => writes,
            Change::Node { .. } | Change::Packet(..) | Change::PowerLoss { .. } => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    /// `state` is an index into the crash states of that moment.
    PowerLoss {
        cut: PowerCut,
        state: usize,
    },
    Packet(PacketName, PacketFault),
    Node {
        node: NodeIndex,
        what: NodeFault,
        lasts: Span,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum NodeFault {
    /// Without writes under way, the crash has only one result.
    Crash(Option<Writes>),
    /// The node hears nothing, so its timeouts fire before any message arrives.
    Deaf,
    /// The node can't communicate in either direction.
    Isolated,
    HungDisk,
}

impl NodeFault {
    /// The harshest form of this fault that the test allows on `node`.
    fn allowed_form(self, system: &System, node: Selector) -> Option<Fault> {
        let forms = match self {
            Self::Crash(_) => vec![
                Fault::Crash { node: node.clone() },
                Fault::PowerLoss { nodes: node.clone() },
                Fault::Kill { node: node.clone() },
                Fault::terminate(node),
            ],
            Self::Deaf => {
                vec![Fault::Cut { from: Selector::all(), to: node.clone() }, Fault::Pause { node }]
            }
            Self::Isolated => vec![Fault::Isolate { node }],
            Self::HungDisk => vec![Fault::HangDisk { node, zone: None }],
        };
        forms.into_iter().find(|fault| system.allows(fault))
    }
}

/// What a crash does to the writes under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Writes {
    Kept,
    Lost,
    Torn,
}

/// The extent of an exploration.
#[derive(Clone, Copy, Debug)]
pub struct ExplorePlan {
    /// The largest number of faults in a run.
    pub faults_max: u32,
    /// Whether the faults are power losses at crash points, and nothing else.
    pub is_about_durability: bool,
    /// Where faults may happen in runs with one fault.
    pub granularity: Granularity,
    /// The number of threads.
    pub jobs: usize,
    /// The number of schedules to skip, because an earlier exploration has run them.
    pub done: usize,
}

/// A schedule and its result.
#[derive(Debug)]
pub struct Explored {
    /// The index of the stage in [`ExplorePlan::stages`].
    pub stage: usize,
    /// The schedule that was run, with its faults.
    pub scenario: Scenario,
    /// The result.
    pub outcome: Outcome,
}

/// A part of an exploration: all schedules with this many faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stage {
    /// The number of faults.
    pub faults: u32,
    /// What the faults hit.
    pub target: Target,
}

/// What the faults of a stage hit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// All faults hit servers.
    Servers,
    /// At least one fault hits a packet.
    Packets,
    /// All faults are power losses of one machine at its crash points.
    CrashPoints,
}

impl ExplorePlan {
    /// The stages, in order.
    #[must_use]
    pub fn stages(&self) -> Vec<Stage> {
        let up_to = |most, target| (1..=most).map(move |faults| Stage { faults, target });
        if self.is_about_durability {
            return up_to(self.faults_max, Target::CrashPoints).collect();
        }
        let packets = up_to(self.faults_max.min(2), Target::Packets);
        up_to(self.faults_max, Target::Servers).chain(packets).collect()
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.faults, self.target) {
            (1, Target::Servers) => formatter.write_str("1 server fault"),
            (1, Target::Packets) => formatter.write_str("1 packet fault"),
            (1, Target::CrashPoints) => formatter.write_str("1 power loss"),
            (faults, Target::Servers) => write!(formatter, "{faults} server faults"),
            (faults, Target::Packets) => {
                write!(formatter, "{faults} faults, including a packet fault")
            }
            (faults, Target::CrashPoints) => {
                write!(formatter, "{faults} power losses of a machine")
            }
        }
    }
}

/// Makes a scenario the start of an exploration: without random faults, and without the
/// expectations of its author.
///
/// # Errors
///
/// When the scenario does not pass.
pub fn base(system: &System, scenario: &Scenario) -> Result<Scenario, Box<Outcome>> {
    let mut base = scenario.clone();
    base.decide(system.names().kinds, Vec::new());
    base.expect = Expect::default();
    base.disk = base.disk.without_faults();

    let (outcome, times) = system.runner().run_watched(&base, StepTimes::default);
    if !matches!(outcome.verdict, Verdict::Pass) {
        return Err(Box::new(outcome));
    }

    // With another fault, the trigger of a request may never come. So requests get fixed times.
    for (index, start) in times.begun {
        let step = &mut base.steps[index];
        if matches!(step.action, Action::Request(_)) {
            step.gate = Gate::At(start.at);
            step.on = None;
        }
    }
    base.steps.retain(|step| !matches!(step.action, Action::Expect(_)));
    Ok(base)
}

/// Short runs without faults, drawn from seeds.
///
/// # Errors
///
/// When the test fails even without faults.
pub fn drawn_bases(
    system: &System,
    seeds: Range<u64>,
    overrides: Overrides,
) -> Result<Vec<Scenario>, Box<Outcome>> {
    let overrides = Overrides { profile: Profile::Calm, ..overrides };
    seeds.map(|seed| base(system, &system.draw(Seed::new(seed), &overrides))).collect()
}

/// Runs all schedules of `plan` from these bases: those of the first stage from all bases, and so
/// on. `done` gets the results in this order, and may end the exploration.
pub fn explore<B>(
    system: &System,
    bases: &[Scenario],
    plan: &ExplorePlan,
    done: impl FnMut(Explored) -> ControlFlow<B>,
) -> ControlFlow<B> {
    let all = plan.stages().into_iter().enumerate().flat_map(|(index, stage)| {
        let granularity = if stage.faults == 1 { plan.granularity } else { Granularity::Changes };
        bases.iter().flat_map(move |base| {
            let schedules = Schedules { system, base, stage, granularity }.after(Vec::new());
            schedules.map(move |faults| (index, base, faults))
        })
    });

    let run = |runner: &mut Runner,
               (stage, base, faults): (usize, &Scenario, Vec<ScheduledFault>)| {
        let scenario = with_faults(system, base, &faults);
        let mut outcome = runner.run(&scenario);
        // The explored faults follow the base's steps. If one never struck, a pass proves nothing.
        let is_missed = |unfired: &Unfired| unfired.step >= base.steps.len();
        if plan.is_about_durability
            && outcome.verdict == Verdict::Pass
            && outcome.unfired.iter().any(is_missed)
        {
            outcome.verdict = Verdict::Unknown("a crash point was not reached".to_owned());
        }
        Explored { stage, scenario, outcome }
    };
    in_order(all.skip(plan.done), plan.jobs, || system.runner(), run, done)
}

/// The schedules of one stage from one base.
#[derive(Clone, Copy)]
struct Schedules<'a> {
    system: &'a System,
    base: &'a Scenario,
    stage: Stage,
    granularity: Granularity,
}

impl<'a> Schedules<'a> {
    /// All schedules that begin with `prefix`.
    fn after(
        self,
        prefix: Vec<ScheduledFault>,
    ) -> Box<dyn Iterator<Item = Vec<ScheduledFault>> + Send + 'a> {
        if prefix.len() < self.stage.faults as usize {
            let successors = self
                .successors(&prefix)
                .into_iter()
                .filter(move |next| self.is_allowed(&next.change));
            return Box::new(
                successors.flat_map(move |next| self.after([&prefix[..], &[next]].concat())),
            );
        }
        // An earlier stage has run the schedules that hit no packet.
        let hits_packet = |fault: &ScheduledFault| matches!(fault.change, Change::Packet(..));
        if self.stage.target == Target::Packets && !prefix.iter().any(hits_packet) {
            return Box::new(std::iter::empty());
        }
        Box::new(std::iter::once(prefix))
    }

    fn is_allowed(self, change: &Change) -> bool {
        let names = self.base.names();
        match change {
            Change::PowerLoss { cut, .. } => {
                self.system.allows(&Fault::PowerLoss { nodes: names.name(cut.node) })
            }
            // A test allows either all faults of single packets, or none.
            Change::Packet(..) => self.system.allows(&Fault::DelayPacket {}),
            Change::Node { node, what, .. } => {
                what.allowed_form(self.system, names.name(*node)).is_some()
            }
        }
    }

    /// Runs `prefix`, and lists the faults that may follow it.
    fn successors(self, prefix: &[ScheduledFault]) -> Vec<ScheduledFault> {
        let mut scenario = with_faults(self.system, self.base, prefix);
        let is_about_durability = self.stage.target == Target::CrashPoints;
        if is_about_durability && prefix.is_empty() {
            // The base's own power losses must end as they will in the schedules.
            set_crash_states(&mut scenario, &[]);
        }
        let moments = || {
            let mut moments = Moments::new(&scenario, self.granularity);
            moments.power_cuts = is_about_durability.then(Vec::new);
            moments
        };
        let (outcome, moments) = self.system.runner().run_watched(&scenario, moments);
        if outcome.finding().is_some() {
            return Vec::new();
        }

        let last = prefix.last();
        if let Some(cuts) = &moments.power_cuts {
            return power_losses(cuts, last);
        }

        let timeout = self.system.suspicion(&scenario);
        // A scenario has one result for all its crashes.
        let writes = prefix.iter().find_map(ScheduledFault::writes);
        let mut faults = server_faults(&moments, self.stage, timeout);
        if self.stage.target == Target::Packets {
            faults.extend(packet_faults(&moments, timeout));
        }

        // Only later faults may follow, so that each set of faults runs in one order.
        faults.sort_unstable();
        faults.retain(|fault| {
            let is_compatible =
                writes.is_none() || fault.writes().is_none_or(|own| Some(own) == writes);
            is_compatible && last.is_none_or(|last| fault > last)
        });
        faults
    }
}

/// All power losses in a run, or those that may follow `last`.
fn power_losses(cuts: &[PowerCut], last: Option<&ScheduledFault>) -> Vec<ScheduledFault> {
    let follows = |cut: &&PowerCut| match last.map(|last| &last.change) {
        Some(Change::PowerLoss { cut: last, .. }) => cut.node == last.node && cut.at > last.at,
        _ => true,
    };

    let mut faults = Vec::new();
    for cut in cuts.iter().filter(follows) {
        for state in 0..cut.states {
            let change = Change::PowerLoss { cut: cut.clone(), state };
            faults.push(ScheduledFault { at: cut.at, change });
        }
    }
    faults
}

fn set_crash_states(scenario: &mut Scenario, states: &[usize]) {
    if let Some(cluster) = scenario.cluster.with_crash_states(states) {
        scenario.cluster = cluster;
    }
}

/// All faults of packets in a run.
fn packet_faults(moments: &Moments, timeout: Span) -> Vec<ScheduledFault> {
    let mut faults = Vec::new();
    for packet in &moments.packets {
        let mut add = |fault| {
            let change = Change::Packet(packet.name, fault);
            faults.push(ScheduledFault { at: packet.sent, change });
        };
        add(PacketFault::Lost);
        let Some(arrives) = packet.arrives else { continue };
        for later in moments.inputs_after(packet.name.to, arrives).take(OVERTAKEN_MAX) {
            add(PacketFault::Late { by: later.since(arrives).plus(Span::from_ns(1)) });
        }
        for delay in DELAYS {
            add(PacketFault::Late { by: timeout.times(delay) });
            add(PacketFault::Twice { late: timeout.times(delay) });
        }
    }
    faults
}

/// All server faults in a run. With three or more faults, only those that last for long.
fn server_faults(moments: &Moments, stage: Stage, timeout: Span) -> Vec<ScheduledFault> {
    let mut faults = Vec::new();
    // A short outage ends before the other servers suspect a failure, and a long one well after.
    let short_outage = timeout.percent(20);
    let long_outage = timeout.times(4);
    for point in moments.fault_points() {
        let mut add = |what, lasts| {
            let change = Change::Node { node: point.node, what, lasts };
            faults.push(ScheduledFault { at: point.at.plus(Span::from_ns(1)), change });
        };
        add(NodeFault::Isolated, long_outage);
        if stage.faults > 2 {
            add(NodeFault::Crash(point.is_writing.then_some(Writes::Kept)), long_outage);
            continue;
        }
        let outcomes: &[Option<Writes>] = if point.is_writing {
            &[Some(Writes::Kept), Some(Writes::Lost), Some(Writes::Torn)]
        } else {
            &[None]
        };
        for writes in outcomes {
            add(NodeFault::Crash(*writes), short_outage);
            add(NodeFault::Crash(*writes), long_outage);
        }
        if point.is_writing {
            add(NodeFault::HungDisk, timeout.times(3));
        }
        add(NodeFault::Deaf, timeout.times(2));
    }
    faults
}

/// The base run with these faults.
fn with_faults(system: &System, base: &Scenario, faults: &[ScheduledFault]) -> Scenario {
    let mut scenario = base.clone();
    let names = scenario.names();
    let kinds = system.names().kinds;
    let mut crash_states = Vec::new();
    for ScheduledFault { at, change } in faults {
        let (node, what, lasts) = match change {
            Change::Packet(name, fault) => {
                scenario.packet_faults.push(NamedPacketFault::of(names, kinds, name, *fault));
                continue;
            }
            Change::PowerLoss { cut, state } => {
                let timeout = system.suspicion(base);
                crash_states.resize(cut.earlier, 0);
                crash_states.push(*state);
                set_crash_states(&mut scenario, &crash_states);
                // The next power loss needs time to come.
                scenario.duration = scenario.duration.plus(timeout.times(RECOVERY_TIMEOUTS));
                let step = power_loss(cut, names.name(cut.node), timeout.percent(20));
                scenario.steps.push(step.map(Action::Fault));
                continue;
            }
            Change::Node { node, what, lasts } => (names.name(*node), what, lasts),
        };
        if let NodeFault::Crash(Some(writes)) = what {
            // A write that is neither kept nor lost is torn.
            (scenario.disk.crash_kept_ppm, scenario.disk.crash_lost_ppm) = match writes {
                Writes::Kept => (MILLION, 0),
                Writes::Lost => (0, MILLION),
                Writes::Torn => (0, 0),
            };
        }
        let fault = what.allowed_form(system, node).expect("schedules have only allowed faults");
        scenario.steps.push(Step {
            gate: Gate::At(*at),
            on: None,
            action: fault.into(),
            lasts: StepDuration::For(*lasts),
            why: String::new(),
        });
    }
    scenario
}

fn power_loss(cut: &PowerCut, node: Selector, lasts: Span) -> Step {
    let fault = Fault::PowerLoss { nodes: node.clone() };
    let (step, moment) = match &cut.point {
        Some(point) => (Step::on(point.trigger(node), fault), &*point.words),
        None => (Step::at(cut.at.plus(Span::from_ns(1)), fault), "after a reply"),
    };
    Step { lasts: StepDuration::For(lasts), why: format!("power fails {moment}"), ..step }
}
