//! Draws maintenance: servers restart after a notice, and mostly one after the other.
//!
//! The steps come from a random stream of their own, so that all other steps stay the same.
//!
//! The fault `Drain` tells a server that it will stop. The duration of its step is the notice,
//! after which the server stays away for `down`. `triggered` draws the event or time at which a
//! step begins.

use super::{EVEN_PPM, MIN_DELAY_NS, PlanGenerator};
use crate::engine::{Seed, Span};
use crate::faults::fault::Fault;
use crate::faults::plan::{Step, StepDuration};
use crate::faults::selector::Selector;
use crate::faults::swarm::SwarmConfig;

/// The share of plans with maintenance.
const MAINTENANCE_PPM: u32 = 200_000;

/// The steps to add to the plan of this seed.
pub(super) fn draw_maintenance(seed: Seed, config: &SwarmConfig<'_>) -> Vec<Step> {
    let stream = seed.stream("maintenance");
    let mut generator = PlanGenerator { stream, config, steps: Vec::new() };
    if generator.stream.chance_ppm(MAINTENANCE_PPM) {
        for _ in 0..generator.stream.within(1, config.server_count.max(1).into()) {
            generator.planned_restart();
        }
    }
    generator.steps
}

/// The only step of a run without other faults: the leader restarts after a long notice. No client
/// should notice it.
pub(super) fn draw_handover(seed: Seed, config: &SwarmConfig<'_>) -> Vec<Step> {
    let stream = seed.stream("handover");
    let mut generator = PlanGenerator { stream, config, steps: Vec::new() };
    let node = Selector::new(config.leader);
    let step = generator.triggered(Fault::Drain { node, down: config.timeout });
    let notice = StepDuration::For(config.timeout.times(4));
    generator.push(step, notice, "the leader restarts after a long notice");
    generator.steps
}

impl PlanGenerator<'_> {
    /// Mostly the leader restarts, because only a leader has work to hand over.
    fn planned_restart(&mut self) {
        let node = if self.stream.chance_ppm(EVEN_PPM) {
            Selector::new(self.config.leader)
        } else {
            self.server()
        };
        let timeout = self.config.timeout.as_ns().max(MIN_DELAY_NS);
        let down = Span::from_ns(self.stream.magnitude(MIN_DELAY_NS, timeout));
        let step = self.triggered(Fault::Drain { node, down });
        let notice = Span::from_ns(self.stream.magnitude(MIN_DELAY_NS, timeout.saturating_mul(4)));
        self.push(step, StepDuration::For(notice), "a server restarts after a notice");
    }
}
