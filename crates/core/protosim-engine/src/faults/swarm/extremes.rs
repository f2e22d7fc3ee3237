//! Draws extremes: disks that hang, processes that are busy, wall clocks with any value, and
//! packets that outlive a full round of leaders.
//!
//! A share of the plans gets some. They come from a random stream of their own, so that all other
//! steps stay the same.
//!
//! The *subject* is the node at which the trigger of a step occurs. `within` draws uniformly, and
//! `magnitude` makes each order of magnitude about equally likely.

use super::{EVEN_PPM, MIN_DELAY_NS, PlanGenerator, to_u32};
use crate::engine::{Seed, Span};
use crate::faults::fault::Fault;
use crate::faults::plan::{Step, StepDuration, Trigger, WorldEventName};
use crate::faults::selector::Selector;
use crate::faults::swarm::SwarmConfig;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ExtremePattern {
    HungDisk,
    SlowestDisk,
    BusyProcess,
    WallClock,
    LateOverRound,
}

/// Each pattern with its weight.
const PATTERNS: [(u32, ExtremePattern); 5] = [
    (5, ExtremePattern::HungDisk),
    (2, ExtremePattern::SlowestDisk),
    (3, ExtremePattern::BusyProcess),
    (3, ExtremePattern::WallClock),
    (5, ExtremePattern::LateOverRound),
];

/// The share of plans with extremes.
const EXTREMES_PPM: u32 = 300_000;

/// The share of long faults that last until all faults stop.
const PERMANENT_PPM: u32 = 200_000;

/// The maximum number of extremes in one plan.
const EXTREMES_MAX: u64 = 4;

/// The steps to add to the plan of this seed.
pub(super) fn draw_extremes(seed: Seed, config: &SwarmConfig<'_>) -> Vec<Step> {
    let stream = seed.stream("extremes");
    let mut generator = PlanGenerator { stream, config, steps: Vec::new() };
    if generator.stream.chance_ppm(EXTREMES_PPM) {
        for _ in 0..generator.stream.within(1, EXTREMES_MAX) {
            generator.draw_extreme();
        }
    }
    generator.steps
}

impl PlanGenerator<'_> {
    fn draw_extreme(&mut self) {
        match *self.stream.pick_weighted(&PATTERNS) {
            ExtremePattern::HungDisk => self.hung_disk(),
            ExtremePattern::SlowestDisk => self.slowest_disk(),
            ExtremePattern::BusyProcess => self.busy_process(),
            ExtremePattern::WallClock => self.wall_clock(),
            ExtremePattern::LateOverRound => self.late_over_round(),
        }
    }

    /// A disk, or one zone of it, stops while a server writes there.
    fn hung_disk(&mut self) {
        let (on, zone) = self.write_trigger();
        let zone = if self.stream.chance_ppm(EVEN_PPM) { zone } else { None };
        let node = self.writer_or_leader();
        let step = Step::on(on, Fault::HangDisk { node, zone });
        let lasts = self.lasts_long();
        self.push(step, lasts, "a disk hangs");
    }

    /// Each request to a disk takes seconds.
    fn slowest_disk(&mut self) {
        let (on, _) = self.write_trigger();
        let percent = to_u32(self.stream.magnitude(300_000, 100_000_000));
        let node = self.writer_or_leader();
        let step = Step::on(on, Fault::SlowDisk { node, percent, zone: None });
        let lasts = self.lasts_long();
        self.push(step, lasts, "a disk takes seconds");
    }

    fn busy_process(&mut self) {
        let node = self.server();
        let longest = (self.config.timeout.as_ns() / 2).max(MIN_DELAY_NS);
        let step = Span::from_ns(self.stream.magnitude(MIN_DELAY_NS, longest));
        self.step(Fault::SlowProcess { node, step }, "a server is busy");
    }

    /// Sets a wall clock, mostly the leader's, because timestamps come from there.
    fn wall_clock(&mut self) {
        let node = if self.stream.chance_ppm(EVEN_PPM) { self.leader() } else { self.server() };
        // Most values are at or just before the end of a signed or unsigned 64-bit range.
        let near = self.stream.magnitude(1, Span::from_secs(60).as_ns());
        let to = match self.stream.below(6) {
            0 => 0,
            1 => u64::MAX,
            2 => u64::MAX - near,
            3 => (1 << 63) - near,
            _ => self.stream.bits() >> self.stream.below(64),
        };
        let step = self.triggered(Fault::WallSet { node, to: Span::from_ns(to) });
        self.push(step, StepDuration::Permanent, "a wall clock is wrong");
    }

    /// Some packets arrive only after a number of new leaders, up to a full round and one more.
    /// Each new leader is cut off or crashes at once, so that the next one follows.
    fn late_over_round(&mut self) {
        let mut sent = self.config.triggers.to_vec();
        sent.retain(|template| template.moment == WorldEventName::Sent);
        if sent.is_empty() || self.config.new_leader.is_empty() {
            return self.hung_disk();
        }

        let next_leader = Trigger::first(WorldEventName::Event, self.config.new_leader);
        let leaders = to_u32(self.stream.within(1, u64::from(self.config.server_count) + 1));
        let mut on = self.trigger_from(&sent);
        for _ in 0..self.stream.within(1, self.config.server_count.max(1).into()) {
            let until = Trigger { nth: leaders, ..next_leader.clone() };
            let step = Step::on(on.clone(), Fault::DelayPacket {});
            self.push(step, StepDuration::Until(until), "it arrives some leaders later");
            on.nth += 1;
        }

        let gap = self.gap(1);
        let fault = self.isolate_or_crash(self.leader());
        let first = Step::after(gap, fault);
        let until = self.until(next_leader.clone());
        self.push(first, until.clone(), "the next server must lead");
        for _ in 1..leaders {
            let fault = self.isolate_or_crash(Selector::subject());
            let mut step = Step::after(Span::ZERO, fault);
            step.on = Some(next_leader.clone());
            self.push(step, until.clone(), "and the next one");
        }
    }

    fn isolate_or_crash(&mut self, node: Selector) -> Fault {
        if self.stream.chance_ppm(EVEN_PPM) {
            Fault::Isolate { node }
        } else {
            Fault::Crash { node }
        }
    }

    /// A write to one zone, and the zone.
    fn write_trigger(&mut self) -> (Trigger, Option<String>) {
        let times = self.config.triggers.iter().map(|trigger| trigger.times).max().unwrap_or(1);
        let zone = self.zone();
        let mut on = Trigger::first(WorldEventName::WriteStarted, zone.as_deref().unwrap_or(""));
        on.nth = self.nth(times);
        (on, zone)
    }

    fn writer_or_leader(&mut self) -> Selector {
        if self.stream.chance_ppm(EVEN_PPM) { Selector::subject() } else { self.leader() }
    }

    fn leader(&self) -> Selector {
        Selector::new(self.config.leader)
    }

    /// From a timeout to dozens of them, or until the faults stop.
    fn lasts_long(&mut self) -> StepDuration {
        if self.stream.chance_ppm(PERMANENT_PPM) {
            return StepDuration::Permanent;
        }
        let timeout = self.config.timeout.as_ns().max(1);
        StepDuration::For(Span::from_ns(self.stream.magnitude(timeout, timeout.saturating_mul(60))))
    }
}
