//! Draws the faults of a run from its seed, by swarm testing: each run enables a random subset.
//!
//! Runs differ in the kinds of faults, and by orders of magnitude in their rates. Frequent faults
//! of one kind find other bugs than rare faults of all kinds. Most faults wait for a protocol event
//! rather than a time, so that they interrupt work. Many target the node of that event, which is
//! called the *subject*.
//!
//! Probabilities are in parts per million (ppm), and plain durations in nanoseconds. `within` draws
//! uniformly, and `magnitude` makes each order of magnitude about equally likely. The order and
//! number of draws define what each seed means, so a refactoring must keep both.
//!
//! Three submodules append rarer steps: `extremes` (such as hung disks), `maintenance` (announced
//! restarts) and `clocks` (leaders that outlive their lease).

mod clocks;
mod extremes;
mod maintenance;

use serde::{Deserialize, Serialize};

use super::fault::Fault;
use super::plan::{Plan, Step, StepDuration, Trigger, WorldEventName};
use super::selector::Selector;
use crate::engine::random::MILLION;
use crate::engine::world::UPTIME;
use crate::engine::{DiskRates, LinkRates, RateChange, Seed, Span, Stream, Time};

/// The properties of the runs to draw.
#[derive(Clone, Copy, Debug)]
pub struct SwarmConfig<'a> {
    /// The number of nodes.
    pub nodes: u8,
    /// Selectors for servers, with weights.
    pub servers: &'a [(u32, &'a str)],
    /// Selectors for other nodes, with weights. May be empty.
    pub clients: &'a [(u32, &'a str)],
    /// The selector for all servers.
    pub all_servers: &'a str,
    /// The latest time for steps that start at a time.
    pub span: Span,
    /// The protocol's failure detection timeout, which scales all durations.
    pub timeout: Span,
    /// The events that steps wait for. Each should happen at a server.
    pub triggers: &'a [TriggerTemplate<'a>],
    /// The events between two leaders. May be empty.
    pub handovers: &'a [TriggerTemplate<'a>],
    /// The smallest and the largest number of fault patterns. Small numbers are more likely.
    pub patterns: (u64, u64),
    /// The selector for the current leader.
    pub leader: &'a str,
    /// The kind of the event that each new leader reports once. May be empty.
    pub new_leader: &'a str,
    /// The number of servers that can lead.
    pub server_count: u8,
    /// Whether servers may rely on leases, which wrong clocks break.
    pub has_leases: bool,
    /// The kinds of messages to hold back, with weights.
    pub holds: &'a [(u32, &'a str)],
    /// The disk zones whose writes steps wait for, with weights.
    pub zones: &'a [(u32, &'a str)],
}

/// A frequent event that steps can wait for.
#[derive(Clone, Copy, Debug)]
pub struct TriggerTemplate<'a> {
    /// The template's weight among the others.
    pub weight: u32,
    /// The kind of event.
    pub moment: WorldEventName,
    /// The kind of message, zone or process event. Empty for boots and crashes.
    pub kind: &'a str,
    /// Roughly the number of occurrences in a run.
    pub times: u32,
}

/// The result of a draw.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Swarm {
    /// The behaviour of links.
    pub links: LinkRates,
    /// The behaviour of disks.
    pub disks: DiskRates,
    /// The monotonic clocks at the start of the run.
    pub uptime: Span,
    /// The faults.
    pub plan: Plan<Fault>,
    /// Whether a leader may believe for too long that it leads. Only clients can notice that, so
    /// they should not run out of work.
    pub has_late_leader: bool,
}

/// A pattern of faults. Each run uses a random subset of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FaultPattern {
    Crash,
    CrashWhileWriting,
    CrashSeries,
    CrashAgain,
    CrashBehindPartition,
    Handover,
    HoldOverCrash,
    PowerLoss,
    ClientCrash,
    Partition,
    OneWay,
    Isolate,
    IsolateClient,
    Hold,
    Storm,
    SlowDisk,
    Skew,
    WallJump,
    Pause,
}

/// Each pattern with its weight.
const PATTERNS: [(u32, FaultPattern); 19] = [
    (8, FaultPattern::Crash),
    (8, FaultPattern::CrashWhileWriting),
    (4, FaultPattern::CrashSeries),
    (4, FaultPattern::CrashAgain),
    (4, FaultPattern::CrashBehindPartition),
    (8, FaultPattern::Handover),
    (5, FaultPattern::HoldOverCrash),
    (4, FaultPattern::PowerLoss),
    (3, FaultPattern::ClientCrash),
    (6, FaultPattern::Partition),
    (5, FaultPattern::OneWay),
    (6, FaultPattern::Isolate),
    (2, FaultPattern::IsolateClient),
    (5, FaultPattern::Hold),
    (4, FaultPattern::Storm),
    (3, FaultPattern::SlowDisk),
    (2, FaultPattern::Skew),
    (2, FaultPattern::WallJump),
    (4, FaultPattern::Pause),
];

/// Draws the faults of a run.
#[must_use]
pub fn draw(seed: Seed, config: &SwarmConfig<'_>) -> Swarm {
    let mut links = draw_links(&mut seed.stream("links"), config);
    let mut disks = draw_disks(&mut seed.stream("disks"), config);
    let uptime = draw_uptime(&mut seed.stream("uptime"), config.span);
    let mut plan =
        PlanGenerator { stream: seed.stream("plan"), config, steps: Vec::new() }.draw_plan();

    let mut has_late_leader = false;
    if !plan.steps.is_empty() {
        plan.steps.extend(extremes::draw_extremes(seed, config));
        plan.steps.extend(maintenance::draw_maintenance(seed, config));
        let late = clocks::draw_clocks(seed, config);
        has_late_leader = !late.is_empty();
        plan.steps.extend(late);
    } else if seed.stream("healthy").chance_ppm(EVEN_PPM) {
        links = links.without_faults();
        disks = disks.without_faults();
        plan.steps = maintenance::draw_handover(seed, config);
    }
    Swarm { links, disks, uptime, plan, has_late_leader }
}

/// The chances of an ordinary yes-or-no decision.
const LIKELY_PPM: u32 = 600_000;
const EVEN_PPM: u32 = 500_000;

/// The share of runs without any fault pattern.
const CALM_PPM: u32 = 40_000;

/// The share of runs in which all monotonic clocks start equal.
const USUAL_UPTIME_PPM: u32 = 300_000;

/// The share of crashes during a write that come at its start rather than its end.
const AT_WRITE_START_PPM: u32 = 750_000;

/// The share of steps that start at a time rather than at an event.
const TIMED_STEP_PPM: u32 = 150_000;

/// The share of triggers that favor an early occurrence of their event.
const EARLY_OCCURRENCE_PPM: u32 = 250_000;

/// The share of server faults that target the subject.
const TARGETS_SUBJECT_PPM: u32 = 400_000;

/// The share of holds that apply to all kinds of packets.
const HOLDS_ALL_KINDS_PPM: u32 = 200_000;

/// The shortest drawn delay.
const MIN_DELAY_NS: u64 = 1_000;

/// The longest time that a fault waits for a new leader, in timeouts.
const UNTIL_TIMEOUTS: u64 = 7;

fn draw_links(stream: &mut Stream, config: &SwarmConfig<'_>) -> LinkRates {
    let timeout = config.timeout.as_ns();
    let latency = stream.magnitude(20_000, (timeout / 20).max(20_000));
    let jitter = stream.magnitude(latency / 10, latency * 4);
    let mut rate =
        |most| if stream.chance_ppm(LIKELY_PPM) { to_u32(stream.magnitude(100, most)) } else { 0 };
    let loss_ppm = rate(150_000);
    let duplicate_ppm = rate(100_000);
    let tail_ppm = rate(50_000);
    let tail = stream.magnitude(timeout, timeout.saturating_mul(30));
    LinkRates {
        loss_ppm,
        duplicate_ppm,
        latency: Span::from_ns(latency),
        jitter: Span::from_ns(jitter),
        tail_ppm,
        tail: Span::from_ns(tail),
    }
}

fn draw_disks(stream: &mut Stream, config: &SwarmConfig<'_>) -> DiskRates {
    let most = (config.timeout.as_ns() / 20).max(10_000);
    let write = stream.magnitude(10_000, most);
    let tail_ppm =
        if stream.chance_ppm(EVEN_PPM) { to_u32(stream.magnitude(1_000, 100_000)) } else { 0 };

    // At a crash, a pending write is kept, lost, or else torn.
    let kept = stream.below(u64::from(MILLION) + 1);
    let lost = stream.below(u64::from(MILLION) - kept + 1);
    DiskRates {
        write_latency: Span::from_ns(write),
        read_latency: Span::from_ns(stream.magnitude(10_000, most)),
        jitter: Span::from_ns(stream.magnitude(1_000, write * 2)),
        sector_latency: Span::from_us(2),
        tail_ppm,
        tail: Span::from_ns(stream.magnitude(write, config.timeout.as_ns().max(write))),
        error_ppm: 0,
        crash_kept_ppm: to_u32(kept),
        crash_lost_ppm: to_u32(lost),
        ..DiskRates::default()
    }
}

/// Draws the uptime. With the usual one, all clocks are equal. In many other runs, a 32-bit counter
/// wraps.
fn draw_uptime(stream: &mut Stream, span: Span) -> Span {
    // The times at which signed and unsigned counters of microseconds and milliseconds wrap.
    const WRAPS: [u64; 4] = [1_000 << 31, 1_000 << 32, 1_000_000 << 31, 1_000_000 << 32];
    if stream.chance_ppm(USUAL_UPTIME_PPM) {
        return UPTIME;
    }
    Span::from_ns(if stream.chance_ppm(LIKELY_PPM) {
        *stream.pick(&WRAPS) - stream.below(span.as_ns().min(WRAPS[0]).max(1))
    } else {
        stream.magnitude(UPTIME.as_ns(), 1 << 61)
    })
}

fn to_u32(number: u64) -> u32 {
    u32::try_from(number).expect("it was drawn from a small range")
}

/// Generates a plan.
struct PlanGenerator<'a> {
    stream: Stream,
    config: &'a SwarmConfig<'a>,
    steps: Vec<Step>,
}

impl PlanGenerator<'_> {
    fn draw_plan(mut self) -> Plan<Fault> {
        if self.stream.chance_ppm(CALM_PPM) {
            return Plan::default();
        }

        let mut patterns: Vec<(u32, FaultPattern)> = PATTERNS.to_vec();
        patterns.retain(|_| self.stream.chance_ppm(EVEN_PPM));
        if self.config.clients.is_empty() {
            patterns.retain(|(_, pattern)| {
                !matches!(pattern, FaultPattern::ClientCrash | FaultPattern::IsolateClient)
            });
        }
        if self.config.handovers.is_empty() {
            patterns.retain(|(_, pattern)| *pattern != FaultPattern::Handover);
        }
        if patterns.is_empty() {
            patterns.push((1, FaultPattern::Crash));
        }

        let (least, most) = self.config.patterns;
        for _ in 0..self.stream.magnitude(least, most) {
            let pattern = *self.stream.pick_weighted(&patterns);
            self.draw_pattern(pattern);
        }
        Plan { steps: self.steps }
    }

    fn draw_pattern(&mut self, pattern: FaultPattern) {
        match pattern {
            FaultPattern::Crash => self.crash(),
            FaultPattern::CrashWhileWriting => self.crash_while_writing(),
            FaultPattern::CrashSeries => self.crash_series(),
            FaultPattern::CrashAgain => self.crash_again(),
            FaultPattern::CrashBehindPartition => self.crash_behind_partition(),
            FaultPattern::Handover => self.handover(),
            FaultPattern::HoldOverCrash => self.hold_over_crash(),
            FaultPattern::PowerLoss => self.power_loss(),
            FaultPattern::ClientCrash => {
                let node = self.client();
                self.step(Fault::Crash { node }, "a client crashes");
            }
            FaultPattern::Partition => self.partition(),
            FaultPattern::OneWay => self.one_way(),
            FaultPattern::Isolate => {
                let node = self.server();
                self.step(Fault::Isolate { node }, "a server is isolated");
            }
            FaultPattern::IsolateClient => {
                let node = self.client();
                self.step(Fault::Isolate { node }, "a client is isolated");
            }
            FaultPattern::Hold => self.hold(),
            FaultPattern::Storm => self.storm(),
            FaultPattern::SlowDisk => {
                let node = self.server();
                let percent = to_u32(self.stream.magnitude(200, 20_000));
                self.step(Fault::SlowDisk { node, percent, zone: None }, "a disk is slow");
            }
            FaultPattern::Skew => self.skew(),
            FaultPattern::WallJump => self.wall_jump(),
            FaultPattern::Pause => {
                let node = self.server();
                self.step(Fault::Pause { node }, "a server is paused");
            }
        }
    }

    fn crash(&mut self) {
        let node = self.server();
        self.step(Fault::Crash { node }, "a server crashes");
    }

    fn crash_while_writing(&mut self) {
        let Some(zone) = self.zone() else { return self.crash() };
        let times = self.config.triggers.iter().map(|trigger| trigger.times).max().unwrap_or(1);
        let moment = if self.stream.chance_ppm(AT_WRITE_START_PPM) {
            WorldEventName::WriteStarted
        } else {
            WorldEventName::WriteEnded
        };
        let mut on = Trigger::first(moment, &zone);
        on.nth = self.nth(times);
        let lasts = self.lasts();
        let crash = Step::on(on, Fault::Crash { node: Selector::subject() });
        self.push(crash, lasts, "a server crashes during a write");
    }

    /// Several servers crash, each before the previous one is back for long.
    fn crash_series(&mut self) {
        self.crash();
        for _ in 0..self.stream.within(1, 3) {
            let gap = self.gap(4);
            let node = self.server_by_role();
            let lasts = self.lasts();
            let step = Step::after(gap, Fault::Crash { node });
            self.push(step, lasts, "another server crashes");
        }
    }

    /// A server crashes again just after its restart.
    fn crash_again(&mut self) {
        self.crash();
        for _ in 0..self.stream.within(1, 3) {
            let lasts = self.lasts();
            let mut again = Step::after(Span::ZERO, Fault::Crash { node: Selector::subject() });
            again.on = Some(Trigger::first(WorldEventName::Booted, ""));
            if self.stream.chance_ppm(EVEN_PPM)
                && let Some(zone) = self.zone()
            {
                again.on = Some(Trigger::first(WorldEventName::WriteStarted, &zone));
            }
            self.push(again, lasts, "it crashes again after its restart");
        }
    }

    /// A server is isolated, then another one crashes.
    fn crash_behind_partition(&mut self) {
        let node = self.server();
        self.step(Fault::Isolate { node }, "a server is isolated");
        let node = self.server_by_role();
        let gap = self.gap(6);
        let lasts = self.lasts();
        let step = Step::after(gap, Fault::Crash { node });
        self.push(step, lasts, "another server crashes");
    }

    /// The leader is cut off from its peers but not from its clients. It returns when its successor
    /// begins to work, and the successor crashes at that moment. Repeated, the work of each
    /// isolated leader meets that of the others.
    fn handover(&mut self) {
        for round in 0..self.stream.within(1, 3) {
            let leader = Selector::new(self.config.leader);
            let peers = Selector::new(self.config.all_servers);
            let successor_works = self.trigger_from(self.config.handovers);
            let outbound = Fault::Cut { from: leader.clone(), to: peers.clone() };
            let first = if round == 0 {
                self.triggered(outbound)
            } else {
                let gap = self.gap(1);
                Step::after(gap, outbound)
            };
            let until = self.until(successor_works.clone());
            self.push(first, until.clone(), "the leader can't reach its peers");
            let inbound = Fault::Cut { from: peers, to: leader };
            let inbound = Step::after(Span::ZERO, inbound);
            self.push(inbound, until, "its peers can't reach the leader");
            let mut crash = Step::after(Span::ZERO, Fault::Crash { node: Selector::subject() });
            crash.on = Some(successor_works);
            let lasts = self.lasts();
            self.push(crash, lasts, "its successor crashes at once");
        }
    }

    /// Packets of a server are held back until a node has restarted.
    fn hold_over_crash(&mut self) {
        let from = self.server();
        let kinds = self.hold_kinds();
        let until = Trigger { nth: self.nth(2), ..Trigger::first(WorldEventName::Booted, "") };
        let to = self.config.all_servers;
        let hold = Fault::Hold { from: from.clone(), to: Selector::new(to), kinds };
        let step = self.triggered(hold);
        self.push(step, StepDuration::Until(until), "packets are held back over a restart");
        let gap = self.gap(6);
        let node = if self.stream.chance_ppm(EVEN_PPM) { from } else { self.server_by_role() };
        // A step that follows by time alone has no subject.
        let node = if node == Selector::subject() { self.server_by_role() } else { node };
        let lasts = self.lasts();
        self.push(Step::after(gap, Fault::Crash { node }), lasts, "a server crashes and restarts");
    }

    fn power_loss(&mut self) {
        let nodes = Selector::new(self.config.all_servers);
        self.step(Fault::PowerLoss { nodes }, "power loss");
    }

    fn partition(&mut self) {
        let mut nodes: Vec<u8> = (0..self.config.nodes).collect();
        self.stream.shuffle(&mut nodes);
        let side_count = self.stream.within(2, 3);
        let mut sides = vec![Vec::new(); usize::try_from(side_count).expect("two or three")];
        for node in nodes {
            let side = self.stream.place(sides.len());
            sides[side].push(Selector::new(format!("n{node}")));
        }
        self.step(Fault::Partition { sides }, "the network is partitioned");
    }

    fn one_way(&mut self) {
        let one = self.server();
        let all = Selector::new(self.config.all_servers);
        let other = if self.stream.chance_ppm(EVEN_PPM) { all } else { self.server_by_role() };
        let (from, to) = if self.stream.chance_ppm(EVEN_PPM) { (one, other) } else { (other, one) };
        self.step(Fault::Cut { from, to }, "one direction is cut");
    }

    fn hold(&mut self) {
        let from = self.server();
        let to = Selector::new(self.config.all_servers);
        let kinds = self.hold_kinds();
        self.step(Fault::Hold { from, to, kinds }, "packets are held back");
    }

    /// All links become lossy or slow for a while.
    fn storm(&mut self) {
        let mut rate = |most| {
            self.stream.chance_ppm(EVEN_PPM).then(|| to_u32(self.stream.magnitude(10_000, most)))
        };
        let loss_ppm = rate(900_000);
        let duplicate_ppm = rate(900_000);
        let tail_ppm = rate(500_000);
        let latency_percent =
            self.stream.chance_ppm(EVEN_PPM).then(|| to_u32(self.stream.magnitude(150, 5_000)));
        let change = RateChange { loss_ppm, duplicate_ppm, tail_ppm, latency_percent };
        self.step(
            Fault::Rates { from: Selector::all(), to: Selector::all(), change },
            "links get worse",
        );
    }

    /// Clocks are wrong from the start, mostly by a little.
    fn skew(&mut self) {
        let parts = i32::try_from(self.stream.magnitude(1, 200_000))
            .expect("it was drawn from a small range");
        let ppm = if self.stream.chance_ppm(EVEN_PPM) { parts } else { -parts };
        let node = self.server_by_role();
        self.push(
            Step::at(Time::ZERO, Fault::Skew { node, ppm }),
            StepDuration::Permanent,
            "a clock is wrong",
        );
    }

    fn wall_jump(&mut self) {
        let node = self.server();
        let by = Span::from_ns(self.stream.magnitude(MIN_DELAY_NS, Span::from_secs(100).as_ns()));
        let ahead = self.stream.chance_ppm(EVEN_PPM);
        let fault =
            if ahead { Fault::WallAhead { node, by } } else { Fault::WallBack { node, by } };
        let step = self.triggered(fault);
        self.push(step, StepDuration::Permanent, "a wall clock jumps");
    }

    /// Adds a fault with a trigger of its own for a limited time.
    fn step(&mut self, fault: Fault, why: &str) {
        let step = self.triggered(fault);
        let lasts = self.lasts();
        self.push(step, lasts, why);
    }

    fn push(&mut self, step: Step, lasts: StepDuration, why: &str) {
        self.steps.push(Step { lasts, why: why.to_owned(), ..step });
    }

    /// A step that mostly waits for a protocol event and sometimes for a time.
    fn triggered(&mut self, fault: Fault) -> Step {
        // Only an event has a subject.
        let needs_event = fault.selectors().contains(&&Selector::subject());
        if self.config.triggers.is_empty() || !needs_event && self.stream.chance_ppm(TIMED_STEP_PPM)
        {
            return Step::at(
                Time::from_ns(self.stream.below(self.config.span.as_ns().max(1))),
                fault,
            );
        }
        Step::on(self.trigger_from(self.config.triggers), fault)
    }

    /// A random occurrence of one of these events.
    fn trigger_from(&mut self, templates: &[TriggerTemplate<'_>]) -> Trigger {
        let weighted: Vec<_> =
            templates.iter().map(|template| (template.weight, template)).collect();
        let template = *self.stream.pick_weighted(&weighted);
        Trigger { nth: self.nth(template.times), ..Trigger::first(template.moment, template.kind) }
    }

    /// The delay between two steps: at most this many timeouts.
    fn gap(&mut self, timeouts: u64) -> Span {
        let longest = self.config.timeout.times(timeouts);
        Span::from_ns(self.stream.magnitude(MIN_DELAY_NS, longest.as_ns()))
    }

    /// One of about `times` occurrences. Early ones are more likely.
    fn nth(&mut self, times: u32) -> u32 {
        let times = u64::from(times.max(1));
        let nth = if self.stream.chance_ppm(EARLY_OCCURRENCE_PPM) {
            self.stream.magnitude(1, times)
        } else {
            self.stream.within(1, times)
        };
        u32::try_from(nth).expect("no more than was given")
    }

    /// From a fraction of a timeout to several timeouts.
    fn lasts(&mut self) -> StepDuration {
        let timeout = self.config.timeout.as_ns();
        StepDuration::For(Span::from_ns(
            self.stream.magnitude((timeout / 50).max(1), timeout.saturating_mul(8)),
        ))
    }

    /// Until `event`, or for several timeouts. Faults that wait for progress can prevent it
    /// together. Without a limit, the rest of the plan would never happen.
    const fn until(&self, event: Trigger) -> StepDuration {
        StepDuration::UntilOrFor(event, self.config.timeout.times(UNTIL_TIMEOUTS))
    }

    /// A server, often the one at which the trigger occurs.
    fn server(&mut self) -> Selector {
        if !self.config.triggers.is_empty() && self.stream.chance_ppm(TARGETS_SUBJECT_PPM) {
            return Selector::subject();
        }
        self.server_by_role()
    }

    /// A server that does not depend on the trigger.
    fn server_by_role(&mut self) -> Selector {
        Selector::new(*self.stream.pick_weighted(self.config.servers))
    }

    fn client(&mut self) -> Selector {
        Selector::new(*self.stream.pick_weighted(self.config.clients))
    }

    /// A zone whose writes steps wait for.
    fn zone(&mut self) -> Option<String> {
        let zones = self.config.zones;
        (!zones.is_empty()).then(|| (*self.stream.pick_weighted(zones)).to_owned())
    }

    fn hold_kinds(&mut self) -> Vec<String> {
        if self.config.holds.is_empty() || self.stream.chance_ppm(HOLDS_ALL_KINDS_PPM) {
            return Vec::new();
        }
        vec![(*self.stream.pick_weighted(self.config.holds)).to_owned()]
    }
}
