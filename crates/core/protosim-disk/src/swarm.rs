//! Draws disk faults from the seed of a run, for protocols that verify the content of their disks.
//!
//! They have random streams of their own, so the rest of a run is the same with or without them.
//! Most patterns end with a crash, because disk faults show only when the disk is read.
//!
//! `draw_rates` gives the chances of random faults, in parts per million (ppm). `draw_disk_plan`
//! gives *steps*: faults that each start at a *trigger*, such as the third write to a *zone* of a
//! disk, or some time after the previous step. The *subject* is the node at which the trigger has
//! fired. The submodule `failing_reads` draws transient read errors separately.

mod failing_reads;

use protosim_engine::engine::{Corruption, CorruptionTarget, DiskRates, Seed, Span, Stream};
use protosim_engine::faults::{
    Fault, Plan, Selector, Step, StepDuration, Trigger, TriggerTemplate, WorldEventName,
};

pub use self::failing_reads::draw_failing_reads;

/// The properties of the runs that get disk faults.
#[derive(Clone, Copy, Debug)]
pub struct DiskSwarmConfig<'a> {
    /// Selectors for servers, with weights.
    pub servers: &'a [(u32, &'a str)],
    /// The selector for all servers.
    pub all_servers: &'a str,
    /// The protocol's failure detection timeout, which scales all durations.
    pub timeout: Span,
    /// The events that follow a server's promise of durability.
    pub acknowledgements: &'a [TriggerTemplate<'a>],
    /// The first event of a starting server that has not read all of its disk yet.
    pub starting: TriggerTemplate<'a>,
    /// The zones of a disk, with weights, and roughly the number of writes to each in a run.
    pub zones: &'a [(u32, (&'a str, u32))],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FaultPattern {
    CorruptAcknowledged,
    CorruptThenPowerLoss,
    CorruptWhileWriting,
    CorruptAll,
    CorruptWhileIsolated,
    SilentFaultThenCrash,
    RepeatedPowerLoss,
    TearAll,
    SlowZone,
    FailingWrites,
    FailingReads,
    Wipe,
}

/// Each pattern with its weight. A pattern is a few steps that aim at one kind of bug.
const PATTERNS: [(u32, FaultPattern); 12] = [
    (8, FaultPattern::CorruptAcknowledged),
    (6, FaultPattern::CorruptThenPowerLoss),
    (4, FaultPattern::CorruptWhileWriting),
    (4, FaultPattern::CorruptAll),
    (5, FaultPattern::CorruptWhileIsolated),
    (6, FaultPattern::SilentFaultThenCrash),
    (4, FaultPattern::RepeatedPowerLoss),
    (5, FaultPattern::TearAll),
    (4, FaultPattern::SlowZone),
    (3, FaultPattern::FailingWrites),
    (3, FaultPattern::FailingReads),
    (2, FaultPattern::Wipe),
];

/// The patterns whose effects on a disk a crash alone can have.
const CRASH_PATTERNS: [(u32, FaultPattern); 4] = [
    (4, FaultPattern::RepeatedPowerLoss),
    (4, FaultPattern::TearAll),
    (3, FaultPattern::SlowZone),
    (3, FaultPattern::FailingWrites),
];

const EVEN_PPM: u32 = 500_000;
const LIKELY_PPM: u32 = 700_000;
/// The share of runs in which a crash tears nearly all writes under way.
const TORN_PPM: u32 = 350_000;
/// The bounds of the number of patterns in one plan.
const PATTERNS_MIN: u64 = 1;
const PATTERNS_MAX: u64 = 12;

/// Adds random disk faults to `rates`. With `is_crash_only` no durable data is corrupted.
#[must_use]
pub fn draw_rates(seed: Seed, rates: DiskRates, timeout: Span, is_crash_only: bool) -> DiskRates {
    let stream = &mut seed.stream("disk lies");
    let late = stream.chance_ppm(EVEN_PPM).then(|| to_u32(stream.magnitude(10_000, 900_000)));
    // Sometimes a crash tears nearly all writes.
    let untorn_divisor = if stream.chance_ppm(TORN_PPM) { 8 } else { 1 };
    let crash_late = Span::from_ns(stream.magnitude(10_000, timeout.as_ns().saturating_mul(2)));
    let mut rate = |likely, most| {
        let drawn = to_u32(stream.magnitude(50, most));
        if stream.chance_ppm(likely) { drawn } else { 0 }
    };
    let error_ppm = rate(200_000, 3_000);
    let rot = rate(EVEN_PPM, 100_000);
    let lost = rate(EVEN_PPM, 100_000);
    let misdirected = rate(300_000, 50_000);
    let misread = rate(300_000, 50_000);
    let unless_crash_only = |ppm| if is_crash_only { 0 } else { ppm };
    DiskRates {
        error_ppm,
        crash_kept_ppm: rates.crash_kept_ppm / untorn_divisor,
        crash_lost_ppm: rates.crash_lost_ppm / untorn_divisor,
        crash_late_ppm: late.unwrap_or(0),
        crash_late,
        rot_ppm: unless_crash_only(rot),
        lost_ppm: unless_crash_only(lost),
        misdirected_ppm: unless_crash_only(misdirected),
        misread_ppm: unless_crash_only(misread),
        ..rates
    }
}

/// Draws a plan of disk faults. With `is_crash_only` no durable data is corrupted.
#[must_use]
pub fn draw_disk_plan(
    seed: Seed,
    config: &DiskSwarmConfig<'_>,
    is_crash_only: bool,
) -> Plan<Fault> {
    let stream = seed.stream("disk plan");
    let mut generator = PlanGenerator { stream, config, steps: Vec::new() };
    let all: &[(u32, FaultPattern)] = if is_crash_only { &CRASH_PATTERNS } else { &PATTERNS };

    // Swarm testing: each seed enables a random half of the patterns.
    let mut patterns: Vec<(u32, FaultPattern)> = Vec::new();
    for pattern in all {
        if generator.stream.chance_ppm(EVEN_PPM) {
            patterns.push(*pattern);
        }
    }
    if patterns.is_empty() {
        patterns.push(all[0]);
    }
    for _ in 0..generator.stream.magnitude(PATTERNS_MIN, PATTERNS_MAX) {
        let pattern = *generator.stream.pick_weighted(&patterns);
        generator.draw_pattern(pattern);
    }
    Plan { steps: generator.steps }
}

fn to_u32(number: u64) -> u32 {
    u32::try_from(number).expect("all draws have small bounds")
}

struct PlanGenerator<'a> {
    stream: Stream,
    config: &'a DiskSwarmConfig<'a>,
    steps: Vec<Step>,
}

impl<'a> PlanGenerator<'a> {
    fn draw_pattern(&mut self, pattern: FaultPattern) {
        match pattern {
            FaultPattern::CorruptAcknowledged => self.corrupt_acknowledged(),
            FaultPattern::CorruptThenPowerLoss => self.corrupt_then_power_loss(),
            FaultPattern::CorruptWhileWriting => self.corrupt_while_writing(),
            FaultPattern::CorruptAll => self.corrupt_all(),
            FaultPattern::CorruptWhileIsolated => self.corrupt_while_isolated(),
            FaultPattern::SilentFaultThenCrash => self.silent_fault_then_crash(),
            FaultPattern::RepeatedPowerLoss => self.repeated_power_loss(),
            FaultPattern::TearAll => self.tear_all(),
            FaultPattern::SlowZone => self.slow_zone(),
            FaultPattern::FailingWrites => self.failing_writes(),
            FaultPattern::FailingReads => self.failing_reads(),
            FaultPattern::Wipe => self.wipe(),
        }
    }

    /// Corrupts an entry that a server has just acknowledged and crashes the server.
    fn corrupt_acknowledged(&mut self) {
        let on = self.acknowledgement();
        let rot = self.rot_last(Selector::subject());
        self.push(Step::on(on.clone(), rot), "the acknowledged entry becomes corrupt");
        self.push_lasting(
            Step::on(on, Fault::Crash { node: Selector::subject() }),
            "the server crashes",
        );
    }

    /// Corrupts entries that several servers have acknowledged, then crashes all of them.
    fn corrupt_then_power_loss(&mut self) {
        for _ in 0..self.stream.within(1, 4) {
            let on = self.acknowledgement();
            let rot = self.rot_last(Selector::subject());
            self.push(Step::on(on, rot), "the acknowledged entry becomes corrupt");
        }
        let gap = self.gap();
        let step = Step::after(gap, self.power_loss());
        self.push_lasting(step, "power loss");
    }

    /// Corrupts a sector while its zone is written and crashes the writer.
    fn corrupt_while_writing(&mut self) {
        let (zone, on) = self.write_trigger();
        let rot = self.rot(Selector::subject(), zone, CorruptionTarget::LastWritten);
        self.push(Step::on(on.clone(), rot), "a copy becomes corrupt during a write");
        self.push_lasting(
            Step::on(on, Fault::Crash { node: Selector::subject() }),
            "the server crashes",
        );
    }

    /// Corrupts the same entry on all disks where that is permitted, then crashes all servers.
    fn corrupt_all(&mut self) {
        let on = self.acknowledgement();
        let zone = self.zone_name();
        let target = if self.stream.chance_ppm(EVEN_PPM) {
            CorruptionTarget::LastWritten
        } else {
            CorruptionTarget::Anywhere
        };
        let rot = self.rot(Selector::new(self.config.all_servers), zone, target);
        self.push(Step::on(on, rot), "all disks become corrupt");
        let gap = self.gap();
        let step = Step::after(gap, self.power_loss());
        self.push_lasting(step, "power loss");
    }

    /// Isolates a server while the others acknowledge an entry, and corrupts copies of it. Then
    /// another server stays down for long, and the rest must find out without it what was
    /// acknowledged.
    fn corrupt_while_isolated(&mut self) {
        let on = self.acknowledgement();
        let apart = Step::on(on, Fault::Isolate { node: self.server() });
        let back = StepDuration::Until(Trigger::first(WorldEventName::Booted, ""));
        self.push(Step { lasts: back, ..apart }, "a server misses the next acknowledgements");
        let zone = self.zone_name();
        let all = Selector::new(self.config.all_servers);
        let mut rot = Step::after(Span::ZERO, self.rot(all, zone, CorruptionTarget::LastWritten));
        rot.on = Some(self.soon(Self::acknowledgement));
        self.push(rot, "acknowledged entries become corrupt");
        let timeout = self.config.timeout.as_ns();
        let long = self.stream.magnitude(timeout.saturating_mul(4), timeout.saturating_mul(40));
        let away = Step::after(Span::ZERO, Fault::PowerLoss { nodes: self.server() });
        let lasts = StepDuration::For(Span::from_ns(long));
        self.push(Step { lasts, ..away }, "a server stays down for long");
        let step = Step::after(Span::ZERO, self.power_loss());
        self.push_lasting(step, "the others restart without it");
    }

    /// Loses or misdirects a write that is reported durable. Some time later its server or all
    /// servers restart.
    fn silent_fault_then_crash(&mut self) {
        let (zone, on) = self.write_trigger();
        let node = Selector::subject();
        let silent_fault = if self.stream.chance_ppm(650_000) {
            Fault::LoseWrite { node, zone }
        } else {
            Fault::MisdirectWrite { node, zone }
        };
        self.push(Step::on(on, silent_fault), "a write is lost or misdirected");
        let gap = self.gap();
        let crash = if self.stream.chance_ppm(EVEN_PPM) {
            self.power_loss()
        } else {
            Fault::Crash { node: self.server() }
        };
        self.push_lasting(Step::after(gap, crash), "the disk is read again");
    }

    /// Several power losses in a row, each during a write.
    fn repeated_power_loss(&mut self) {
        let (_, on) = self.write_trigger();
        let step = Step::on(on, self.power_loss());
        self.push_lasting(step, "power loss");
        for _ in 0..self.stream.within(1, 4) {
            let on = self.soon(|generator| generator.write_trigger().1);
            let mut again = Step::after(Span::ZERO, self.power_loss());
            again.on = Some(on);
            self.push_lasting(again, "power loss during the next write");
        }
    }

    /// A power loss while all disks are slow, so that it meets many copies of the same write.
    fn tear_all(&mut self) {
        let on = self.acknowledgement();
        let slow = Fault::SlowDisk {
            node: Selector::new(self.config.all_servers),
            percent: to_u32(self.stream.magnitude(200, 5_000)),
            zone: None,
        };
        self.push_lasting(Step::on(on, slow), "all disks are slow");
        let mut step = Step::after(Span::ZERO, self.power_loss());
        step.on = Some(self.soon(|generator| {
            let most = generator.config.zones.iter().max_by_key(|(weight, _)| weight);
            match most {
                Some((_, (zone, _))) if generator.stream.chance_ppm(LIKELY_PPM) => {
                    Trigger::first(WorldEventName::WriteStarted, zone)
                }
                Some(_) | None => generator.write_trigger().1,
            }
        }));
        self.push_lasting(step, "power loss during many writes");
    }

    /// Slows down the same zone of several disks, one after the other as they write there. The
    /// other servers get ahead.
    fn slow_zone(&mut self) {
        let zones = self.config.zones.iter().map(|(_, zone)| *zone);
        let (zone, times) = match zones.min_by_key(|(_, times)| *times) {
            Some(rarest) if self.stream.chance_ppm(EVEN_PPM) => rarest,
            Some(_) | None => self.zone(),
        };
        let mut on = Trigger::first(WorldEventName::WriteStarted, zone);
        on.nth = self.nth(times);
        for _ in 0..self.stream.within(1, 4) {
            let slow = Fault::SlowDisk {
                node: Selector::subject(),
                percent: to_u32(self.stream.magnitude(5_000, 300_000)),
                zone: Some(zone.to_owned()),
            };
            self.push_lasting(Step::on(on.clone(), slow), "a zone of a disk is slow");
            on.nth += 1;
        }
    }

    fn failing_writes(&mut self) {
        let (_, on) = self.write_trigger();
        let node = Selector::subject();
        match self.stream.below(3) {
            0 => self.push(Step::on(on, Fault::FailFlush { node }), "a flush fails"),
            1 => self.push_lasting(Step::on(on, Fault::WriteError { node }), "writes fail"),
            _ => self
                .push_lasting(Step::on(on, Fault::FullDisk { node, free: None }), "a disk is full"),
        }
    }

    /// A server crashes and then restarts on a disk with read faults.
    fn failing_reads(&mut self) {
        let on = self.acknowledgement();
        let crash = Step::on(on, Fault::Crash { node: Selector::subject() });
        self.push_lasting(crash, "a server crashes");
        let node = Selector::subject();
        let reads = if self.stream.chance_ppm(EVEN_PPM) {
            Fault::ReadError { node }
        } else {
            Fault::Misread { node }
        };
        let mut step = Step::after(Span::ZERO, reads);
        step.on = Some(Trigger::first(WorldEventName::Booted, ""));
        self.push_lasting(step, "it restarts with read faults");
    }

    /// Erases or replaces the disk of a server that may lose it, while all are down.
    fn wipe(&mut self) {
        let on = self.acknowledgement();
        let step = Step::on(on, self.power_loss());
        self.push_lasting(step, "power loss");
        let node = Selector::new(self.config.all_servers);
        let (new, why) = if self.stream.chance_ppm(EVEN_PPM) {
            (Fault::WipeDisk { node }, "a disk is erased")
        } else {
            (Fault::ReplaceDisk { node }, "a disk is replaced")
        };
        self.push(Step::after(Span::from_us(1), new), why);
    }

    fn rot_last(&mut self, node: Selector) -> Fault {
        let zone = self.zone_name();
        self.rot(node, zone, CorruptionTarget::LastWritten)
    }

    fn rot(&mut self, node: Selector, zone: String, target: CorruptionTarget) -> Fault {
        let how = *self.stream.pick_weighted(&[
            (4, Corruption::Bit),
            (3, Corruption::Sector),
            (2, Corruption::Unreadable),
        ]);
        Fault::Rot { node, zone, target, how }
    }

    fn power_loss(&self) -> Fault {
        Fault::PowerLoss { nodes: Selector::new(self.config.all_servers) }
    }

    fn acknowledgement(&mut self) -> Trigger {
        let triggers: Vec<(u32, TriggerTemplate<'_>)> =
            self.config.acknowledgements.iter().map(|trigger| (trigger.weight, *trigger)).collect();
        let trigger = *self.stream.pick_weighted(&triggers);
        Trigger { nth: self.nth(trigger.times), ..Trigger::first(trigger.moment, trigger.kind) }
    }

    /// One of the next occurrences of the trigger that `draw` returns.
    fn soon(&mut self, draw: impl FnOnce(&mut Self) -> Trigger) -> Trigger {
        let mut on = draw(self);
        on.nth = to_u32(self.stream.magnitude(1, 12));
        on
    }

    /// A zone and a trigger for a write to it.
    fn write_trigger(&mut self) -> (String, Trigger) {
        let (zone, times) = self.zone();
        let nth = self.nth(times);
        (zone.to_owned(), Trigger { nth, ..Trigger::first(WorldEventName::WriteStarted, zone) })
    }

    fn zone(&mut self) -> (&'a str, u32) {
        *self.stream.pick_weighted(self.config.zones)
    }

    fn zone_name(&mut self) -> String {
        let (name, _) = self.zone();
        name.to_owned()
    }

    fn server(&mut self) -> Selector {
        Selector::new(*self.stream.pick_weighted(self.config.servers))
    }

    /// Draws which occurrence a trigger waits for, of an event that happens about `times` in a run.
    fn nth(&mut self, times: u32) -> u32 {
        to_u32(self.stream.within(1, times.max(1).into()))
    }

    fn gap(&mut self) -> Span {
        let timeout = self.config.timeout.as_ns();
        Span::from_ns(self.stream.magnitude(1_000, timeout.saturating_mul(3).max(1_000)))
    }

    fn push(&mut self, step: Step, why: &str) {
        self.steps.push(Step { why: why.to_owned(), ..step });
    }

    /// As [`Self::push`], for a limited time.
    fn push_lasting(&mut self, step: Step, why: &str) {
        let timeout = self.config.timeout.as_ns();
        let span = self.stream.magnitude((timeout / 50).max(1), timeout.saturating_mul(6).max(1));
        self.push(Step { lasts: StepDuration::For(Span::from_ns(span)), ..step }, why);
    }
}
