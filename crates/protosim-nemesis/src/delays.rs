//! The timing of a busy computer. Nothing breaks, so a test that fails under it is flaky.
//!
//! This comes last when a seed's faults are drawn. For the share of seeds in `delay_percent`, it
//! discards them, and instead adds network latency, and *stalls*: short pauses of threads at one of
//! 16 groups of system call sites. A *calm* run has no faults at all. A *self-paced* load, such as
//! a test suite, has an unknown length, so the delays last as long as it may.

use protosim_cluster::config::FaultKind;
use protosim_engine::engine::{LinkRates, NodeIndex, Seed, Span, Time};
use protosim_engine::faults::{Fault, Step};

use crate::named::featured_kind;
use crate::plan::{Plan, small};

/// The longest delay of a packet or a thread.
const DELAY_MAX_US: u64 = 50_000;

/// Half of a request to a container on the same computer. It includes the time for computing, which
/// is free in a simulation.
const BRIDGE_US: u64 = 250;

impl Plan<'_> {
    /// The links of a run without delays.
    pub(crate) const fn usual_links(&self, links: LinkRates) -> LinkRates {
        if self.config.load.is_self_paced {
            return LinkRates { latency: Span::from_us(BRIDGE_US), jitter: Span::ZERO, ..links };
        }
        links
    }

    /// Replaces the steps of some seeds by delays. If so, returns the links and the length of the
    /// run.
    pub(crate) fn delays(&mut self, seed: Seed, duration: Span) -> Option<(LinkRates, Span)> {
        let faults = &self.config.faults.kinds;
        let stream = &mut seed.stream("delays");
        let share = self.config.faults.delay_ppm;
        let is_drawn = match featured_kind(self.config, seed) {
            Some(kind) => kind == FaultKind::Delay,
            // If delays are the only kind of fault, every seed has them.
            None => faults.len() == 1 || share > 0 && stream.chance_ppm(share),
        };
        if !is_drawn || !faults.contains(&FaultKind::Delay) {
            return None;
        }

        self.steps.clear();
        for node in NodeIndex::first(self.names.servers + self.names.clients) {
            for _ in 0..stream.below(3) {
                let span = Span::from_us(stream.magnitude(500, DELAY_MAX_US));
                let places = Some(stream.below(16).to_le_bytes()[0]);
                let fault = Fault::stall(self.names.name(node), 0, span, places);
                self.steps.push(Step {
                    why: "threads are delayed".to_owned(),
                    ..Step::at(Time::ZERO, fault)
                });
            }
        }

        let links = LinkRates {
            latency: Span::from_us(stream.magnitude(BRIDGE_US, BRIDGE_US * 2)),
            jitter: Span::from_us(stream.magnitude(1, BRIDGE_US * 2)),
            tail_ppm: small(stream.magnitude(100, 30_000)),
            tail: Span::from_us(stream.magnitude(1_000, DELAY_MAX_US)),
            ..LinkRates::default()
        };
        let is_self_paced = self.config.load.is_self_paced;
        Some((
            links,
            if is_self_paced { duration.max(self.config.drain_timeout()) } else { duration },
        ))
    }
}
