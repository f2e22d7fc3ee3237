//! Draws read errors that pass. Servers restart, and the reads of one, several or all disks fail
//! for a moment during the start. No byte is damaged, so a correct cluster loses nothing.
//!
//! The steps come from a random stream of their own, so that all other steps stay the same.
//!
//! A *step* is a fault with its start and its duration, and the caller appends these to a scenario.
//! The power fails just after a server has acknowledged a write. The first errors then wait for a
//! server that is starting, so that they hit its recovery. Durations are drawn in nanoseconds, and
//! scale with the protocol's timeout.

use protosim_engine::engine::{Seed, Span};
use protosim_engine::faults::fault::Fault;
use protosim_engine::faults::plan::{Step, StepDuration, Trigger};
use protosim_engine::faults::selector::Selector;
use protosim_engine::faults::swarm::TriggerTemplate;

use super::{DiskSwarmConfig, EVEN_PPM, LIKELY_PPM, PlanGenerator};

/// Draws one to three restarts with read errors.
#[must_use]
pub fn draw_failing_reads(seed: Seed, config: &DiskSwarmConfig<'_>) -> Vec<Step> {
    let stream = seed.stream("failing reads");
    let mut generator = PlanGenerator { stream, config, steps: Vec::new() };
    for _ in 0..generator.stream.within(1, 3) {
        generator.restart_with_read_errors();
    }
    generator.steps
}

impl PlanGenerator<'_> {
    fn restart_with_read_errors(&mut self) {
        let timeout = self.config.timeout.as_ns().max(100_000);
        let on = self.acknowledgement();
        let restart = if self.stream.chance_ppm(LIKELY_PPM) {
            self.power_loss()
        } else {
            Fault::PowerLoss { nodes: self.server() }
        };
        let down = self.stream.magnitude(1_000, timeout);
        let lasts = StepDuration::For(Span::from_ns(down));
        self.push(Step { lasts, ..Step::on(on, restart) }, "servers restart");
        let TriggerTemplate { moment, kind, .. } = self.config.starting;
        let mut starting = Some(Trigger::first(moment, kind));
        for _ in 0..self.stream.within(1, 3) {
            let node = if self.stream.chance_ppm(EVEN_PPM) {
                Selector::new(self.config.all_servers)
            } else {
                self.server()
            };
            let fault = Fault::ReadError { node };
            let errors = match starting.take() {
                on @ Some(_) => Step { on, ..Step::after(Span::from_ns(down), fault) },
                None => {
                    let gap = self.stream.magnitude(1_000, timeout / 100);
                    Step::after(Span::from_ns(gap), fault)
                }
            };
            let ends = self.stream.magnitude(timeout / 1_000, timeout.saturating_mul(2));
            let lasts = StepDuration::For(Span::from_ns(ends));
            self.push(Step { lasts, ..errors }, "reads fail for a moment");
        }
    }
}
