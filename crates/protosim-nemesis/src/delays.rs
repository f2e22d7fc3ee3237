//! The timing of a busy computer. Nothing breaks, so a test that fails under it is flaky.
//!
//! This comes last when a seed's faults are drawn. For the share of seeds in `delay_percent`, it
//! discards them, and instead adds network latency, and *stalls*: short pauses of threads at one of
//! 16 groups of system call sites. A *calm* run has no faults at all. A *self-paced* load, such as
//! a test suite, has an unknown length, so the delays last as long as it may.

use protosim_cluster::config::FaultKind;
use protosim_engine::engine::{LinkRates, NodeIndex, Seed, Span, Time};
use protosim_engine::faults::{Fault, Step};

use crate::plan::{Plan, small};

/// The longest delay of a packet or a thread.
const DELAY_MAX_US: u64 = 50_000;

/// Half of a request to a container on the same computer. It includes the time for computing, which
/// is free in a simulation.
const BRIDGE_US: u64 = 250;

impl Plan<'_> {
    /// Replaces the steps of some runs by delays. Returns the links and the length of the run.
    pub(crate) fn delays(
        &mut self,
        seed: Seed,
        mut links: LinkRates,
        duration: Span,
        is_calm: bool,
    ) -> (LinkRates, Span) {
        let faults = &self.config.faults.kinds;
        let stream = &mut seed.stream("delays");
        let is_self_paced = self.config.load.is_self_paced;
        if is_self_paced {
            links.latency = Span::from_us(BRIDGE_US);
            links.jitter = Span::ZERO;
        }
        let share = self.config.faults.delay_ppm;
        // If delays are the only kind of fault, every seed has them.
        let is_drawn = faults.len() == 1 || share > 0 && stream.chance_ppm(share);
        if is_calm || !is_drawn || !faults.contains(&FaultKind::Delay) {
            return (links, duration);
        }

        self.steps.clear();
        for node in NodeIndex::first(self.names.servers + self.names.clients) {
            for _ in 0..stream.below(3) {
                let span = Span::from_us(stream.magnitude(500, DELAY_MAX_US));
                let places = Some(stream.below(16).to_le_bytes()[0]);
                let fault = Fault::stall(self.names.name(node), 0, span, places);
                self.steps.push(Step {
                    why: "threads are late".to_owned(),
                    ..Step::at(Time::ZERO, fault)
                });
            }
        }

        let links = LinkRates {
            latency: Span::from_us(stream.magnitude(BRIDGE_US, BRIDGE_US * 2)),
            jitter: Span::from_us(stream.magnitude(1, BRIDGE_US * 2)),
            tail_ppm: small(stream.magnitude(100, 30_000)),
            tail: Span::from_us(stream.magnitude(1_000, DELAY_MAX_US)),
            ..links.without_faults()
        };
        (links, if is_self_paced { duration.max(self.config.drain_timeout()) } else { duration })
    }
}
