//! Draws the situation in which leases fail: a server believes for too long that it leads, because
//! its clock is slow or stood still, while its peers cannot reach it but clients can.
//!
//! The steps come from a random stream of their own, so that all other steps stay the same.
//!
//! They are appended to the plan of a seed that has other faults. Durations are multiples of the
//! protocol's failure detection timeout, so that the peers have time to elect another leader.

use super::{EVEN_PPM, PlanGenerator};
use crate::engine::{Seed, Span};
use crate::faults::fault::Fault;
use crate::faults::plan::{Step, StepDuration};
use crate::faults::selector::Selector;
use crate::faults::swarm::SwarmConfig;

/// The share of plans with such a server.
const LEASES_PPM: u32 = 300_000;

/// The steps to add to the plan of this seed.
pub(super) fn draw_clocks(seed: Seed, config: &SwarmConfig<'_>) -> Vec<Step> {
    let stream = seed.stream("leases");
    let mut generator = PlanGenerator { stream, config, steps: Vec::new() };
    if config.has_leases && generator.stream.chance_ppm(LEASES_PPM) {
        for _ in 0..generator.stream.within(1, 3) {
            generator.late_leader();
        }
    }
    generator.steps
}

impl PlanGenerator<'_> {
    /// The leader loses its peers, and its clock loses time.
    fn late_leader(&mut self) {
        let leader = Selector::new(self.config.leader);
        let peers = Selector::new(self.config.all_servers);
        let timeout = self.config.timeout.as_ns();
        let lasts = Span::from_ns(self.stream.within(timeout * 3, timeout.saturating_mul(12)));
        let lasts = StepDuration::For(lasts);

        let (clock_fault, clock_lasts, why) = if self.stream.chance_ppm(EVEN_PPM) {
            // The clock loses 30 to 50 percent.
            let ppm = i32::try_from(self.stream.within(300_000, 500_000)).expect("half a million");
            (Fault::Skew { node: leader.clone(), ppm: -ppm }, lasts.clone(), "its clock is slow")
        } else {
            let asleep =
                Span::from_ns(self.stream.within(timeout * 3 / 2, timeout.saturating_mul(4)));
            let asleep = StepDuration::For(asleep);
            (Fault::Sleep { node: leader.clone() }, asleep, "it sleeps, and so does its clock")
        };

        let outbound = Fault::Cut { from: leader.clone(), to: peers.clone() };
        let first = self.triggered(outbound);
        self.push(
            first,
            lasts.clone(),
            "the leader can't reach its peers, but clients can reach it",
        );
        let inbound = Step::after(Span::ZERO, Fault::Cut { from: peers, to: leader });
        self.push(inbound, lasts, "its peers can't reach the leader");
        self.push(Step::after(Span::ZERO, clock_fault), clock_lasts, why);
    }
}
