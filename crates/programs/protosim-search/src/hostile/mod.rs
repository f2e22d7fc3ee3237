//! The runs of `protosim test --hostile`, which break the connections of a test.
//!
//! Each fault begins with one of the messages that the calm run has counted, and strikes the connection
//! or the server of that message.

use protosim_cluster::circumstance::{Circumstance, NetworkFault, NetworkFaultKind};
use protosim_cluster::scenario::{Drawn, Scenario};
use protosim_cluster::search::{Draw, Search};
use protosim_cluster::suite::{CalmResult, TestProfile};
use protosim_engine::engine::Span;

use crate::SiteHolds;
use crate::nemesis::{Conditions, small};

const KINDS: [(u32, NetworkFaultKind); 3] =
    [(2, NetworkFaultKind::Reset), (1, NetworkFaultKind::Partition), (1, NetworkFaultKind::Outage)];

/// The lengths of partitions and outages, in milliseconds.
const SHORTEST_MS: u64 = 10;
const LONGEST_MS: u64 = 5_000;

/// The most messages that are assumed if no calm run has counted them.
const ASSUMED_MESSAGES_MAX: u64 = 512;

/// A second fault meets the recovery from the first one.
const FAULTS_MAX: u64 = 2;

#[derive(Debug)]
pub(crate) struct Hostile;

impl Search for Hostile {
    fn name(&self) -> &'static str {
        "hostile"
    }

    fn draw(&self, draw: &Draw<'_>, _: u64) -> Option<Scenario> {
        let hostility = draw.config.faults.hostility.as_ref()?;
        // Each second schedule is hostile, unless it is a directed one.
        let schedule = draw.seed.number() % TestProfile::SEEDS;
        let is_directed = schedule <= TestProfile::DIRECTED_SCHEDULES
            || SiteHolds::may_include(draw.config, schedule);
        if is_directed || !schedule.is_multiple_of(2) {
            return None;
        }
        let stream = &mut draw.seed.stream("hostile");
        let assumed = stream.magnitude(2, ASSUMED_MESSAGES_MAX);
        let messages = match &draw.study.tests()[..] {
            [] => assumed,
            // A broken connection would spoil the later tests of a batch or of a whole suite.
            _ if draw.study.is_typical() || !draw.study.is_single_test() => return None,
            [(_, test), ..] if test.result == CalmResult::Stopped => assumed,
            [(_, test), ..] => test.messages,
        };
        if messages == 0 {
            return None;
        }

        let mut scenario = Conditions::of(draw).scenario;
        scenario.cluster.set_drawn(Drawn::Delays);
        let kind = *stream.pick_weighted(&KINDS);
        scenario.cluster.ignores_assertions = !hostility.tolerated.contains(&kind);
        for _ in 0..stream.within(1, FAULTS_MAX) {
            let span = match kind {
                NetworkFaultKind::Reset => Span::ZERO,
                NetworkFaultKind::Partition | NetworkFaultKind::Outage => {
                    Span::from_ms(stream.magnitude(SHORTEST_MS, LONGEST_MS))
                }
            };
            let fault = NetworkFault { kind, after: small(stream.below(messages)), span };
            scenario.cluster.circumstances.push(Circumstance::NetworkFault(fault));
        }
        Some(scenario)
    }
}
