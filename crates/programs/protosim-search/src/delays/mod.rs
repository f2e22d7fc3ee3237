//! The timing of a busy computer. Nothing breaks, so a test that fails under it is flaky.
//!
//! The share of seeds in `delay_percent` gets network latency, and *stalls*: short pauses of threads
//! at one of 16 groups of system call sites. A suite with concurrent threads also gets a schedule.
//! These are most seeds of `protosim test`.

use protosim_cluster::config::FaultKind;
use protosim_cluster::scenario::{Drawn, Scenario};
use protosim_cluster::search::{Draw, Search};
use protosim_engine::engine::{LinkRates, NodeIndex, Span, Stream, Time};
use protosim_engine::faults::{Fault, Step};
use protosim_engine::scenario::Action;

use crate::nemesis::{
    BRIDGE_US, Conditions, delay_nodes, is_undelayed, schedule_suites, small, vary_circumstances,
};

/// The longest delay of a packet or a thread.
const DELAY_MAX_US: u64 = 50_000;

#[derive(Debug)]
pub(crate) struct Delays;

impl Search for Delays {
    fn name(&self) -> &'static str {
        "delays"
    }

    fn draw(&self, draw: &Draw<'_>, _: u64) -> Option<Scenario> {
        let config = draw.config;
        let stream = &mut draw.seed.stream("delays");
        if !is_drawn(draw, stream) {
            return None;
        }
        let mut scenario = Conditions::of(draw).scenario;
        scenario.cluster.set_drawn(Drawn::Delays);
        vary_circumstances(draw, &mut scenario);
        if is_undelayed(draw) {
            return Some(scenario);
        }
        // Without a schedule, a test needs no survey. But the other tests of a batch may have no nodes.
        if delay_nodes(draw, &mut scenario)
            && draw.study.is_single_test()
            && !draw.study.is_typical()
        {
            return Some(scenario);
        }
        let ordered = schedule_suites(draw, &mut scenario);

        let names = scenario.names();
        let spared = if config.tests_servers() { 0 } else { names.servers };
        for node in NodeIndex::first(names.servers + names.clients).skip(spared.into()) {
            for _ in 0..stream.below(3) {
                let span = Span::from_us(stream.magnitude(500, DELAY_MAX_US));
                let places = Some(stream.below(16).to_le_bytes()[0]);
                // Threads that are late at system calls would seldom be ready together.
                if ordered.contains(node) {
                    continue;
                }
                let stall = Action::Fault(Fault::stall(names.name(node), 0, span, places));
                let why = "threads are delayed".to_owned();
                scenario.steps.push(Step { why, ..Step::at(Time::ZERO, stall) });
            }
        }

        if spared == 0 {
            scenario.network = LinkRates {
                latency: Span::from_us(stream.magnitude(BRIDGE_US, BRIDGE_US * 2)),
                jitter: Span::from_us(stream.magnitude(1, BRIDGE_US * 2)),
                tail_ppm: small(stream.magnitude(100, 30_000)),
                tail: Span::from_us(stream.magnitude(1_000, DELAY_MAX_US)),
                ..LinkRates::default()
            };
        }
        // A suite has an unknown length, so the delays last as long as it may.
        if config.load.is_self_paced {
            scenario.duration = scenario.duration.max(config.drain_timeout());
        }
        Some(scenario)
    }
}

fn is_drawn(draw: &Draw<'_>, stream: &mut Stream) -> bool {
    let faults = &draw.config.faults;
    if !faults.kinds.contains(&FaultKind::Delay) {
        return false;
    }
    match draw.featured_kind() {
        Some(kind) => kind == FaultKind::Delay,
        // If delays are the only kind of fault, every seed has them.
        None => faults.kinds.len() == 1 || stream.chance_ppm(faults.delay_ppm),
    }
}

#[cfg(test)]
mod tests {
    use protosim_cluster::config::FaultMix;

    use super::*;
    use crate::testing::{Fixture, faults};

    #[test]
    fn share_of_the_user_gets_nothing_but_small_delays() {
        let mut test = Fixture::new(FaultMix::Database);
        assert!(test.scenarios(&Delays, 200).is_empty());
        test.config.faults.delay_ppm = 250_000;
        let scenarios = test.scenarios(&Delays, 200);
        assert!((35..65).contains(&scenarios.len()));
        for fault in scenarios.iter().flat_map(faults) {
            assert!(matches!(fault, Fault::Stall { span, .. } if *span <= Span::from_ms(50)));
        }
    }
}
