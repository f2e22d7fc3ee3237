//! The seeds in which mocks answer with errors and broken replies.
//!
//! Each seed has one kind of failure, and seeds walk through the list of them. It strikes single
//! requests, so that the later calls of a sequence get their turn, and then all for a while, which
//! exhausts the retries of an SDK.

use protosim_cluster::config::FaultKind;
use protosim_cluster::machine::HTTP_REQUEST;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, Search};
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::faults::{Fault, HttpFailure, Step, StepDuration, Trigger, WorldEventName};
use protosim_engine::scenario::Action;

use crate::nemesis::{Conditions, small};

/// Each failure with its status, unless that is the default. The most revealing ones come first.
const FAILURES: [(HttpFailure, Option<u16>); 10] = [
    (HttpFailure::ErrorAfterActing, None),
    (HttpFailure::RateLimit, None),
    (HttpFailure::Error, None),
    (HttpFailure::TruncatedBody, None),
    (HttpFailure::HtmlError, None),
    (HttpFailure::StalledBody, None),
    (HttpFailure::ErrorAfterActing, Some(504)),
    (HttpFailure::Error, Some(500)),
    (HttpFailure::ErrorAfterActing, Some(502)),
    (HttpFailure::ErrorAfterActing, Some(503)),
];

/// A lap has this many of them. The next lap goes on with the others.
const LAP_LENGTH: u64 = 3;

/// A fault of this length strikes only the request that triggers it.
const ONE_REQUEST: Span = Span::from_us(10);

/// The range of the lengths of longer faults, in milliseconds.
const LENGTHS: (u64, u64) = (5_000, 20_000);

#[derive(Debug)]
pub(crate) struct Http;

impl Search for Http {
    fn name(&self) -> &'static str {
        "http"
    }

    fn fault_kind(&self) -> Option<FaultKind> {
        Some(FaultKind::Http)
    }

    fn lap_length(&self, draw: &Draw<'_>) -> u64 {
        if draw.config.check_allowed(FaultKind::Http).is_ok() { LAP_LENGTH } else { 0 }
    }

    fn draw(&self, draw: &Draw<'_>, index: u64) -> Option<Scenario> {
        scenario(draw, index)
    }
}

/// `None` unless the test has a mock.
fn scenario(draw: &Draw<'_>, index: u64) -> Option<Scenario> {
    let config = draw.config;
    let stream = &mut draw.seed.stream("http");
    let (how, status) = FAILURES[small(index % FAILURES.len() as u64) as usize];
    let mut steps = Vec::new();
    for mock in NodeIndex::first(config.names.servers) {
        if !config.allows_on(FaultKind::Http, mock) {
            continue;
        }
        let node = config.names.name(mock);
        let fault = Action::Fault(Fault::FailHttp { node: node.clone(), how, status });
        let long = Span::from_ms(stream.within(LENGTHS.0, LENGTHS.1));
        // A test of a suite may make only one request, and must meet both lengths in some seed.
        let lengths = if config.load.is_self_paced && stream.below(2) == 0 {
            &[long][..]
        } else {
            &[ONE_REQUEST, ONE_REQUEST, long][..]
        };
        let mut nth = small(stream.within(1, 2));
        for length in lengths {
            let request = Trigger::first(WorldEventName::Event, HTTP_REQUEST);
            let step =
                Step::on(Trigger { nth, node: Some(node.clone()), ..request }, fault.clone());
            let why = "an API fails".to_owned();
            steps.push(Step { lasts: StepDuration::For(*length), why, ..step });
            nth += small(stream.within(1, 3));
        }
    }
    if steps.is_empty() {
        return None;
    }
    // Background work may reach its next call only after a timeout or a backoff.
    if config.load.background.is_some() {
        let end = Time::ZERO.plus(config.load.duration).plus(Span::from_ms(LENGTHS.1));
        steps.push(Step::at(end, Action::Fault(Fault::Wait {})));
    }
    let mut scenario = Conditions::of(draw).scenario;
    scenario.steps = steps;
    scenario.duration = config.load.duration.plus(Span::from_ms(LENGTHS.1).times(3));
    scenario.cluster.boot = false;
    scenario.cluster.fresh = false;
    Some(scenario)
}

#[cfg(test)]
mod tests {
    use protosim_cluster::config::FaultMix;

    use super::*;
    use crate::testing::{Fixture, faults};

    #[test]
    fn its_seeds_walk_through_all_failures_on_the_mock() {
        let test = Fixture::new(FaultMix::Application);
        let mut tried = Vec::new();
        for fault in test.scenarios(&Http, 10).iter().flat_map(faults) {
            if let Fault::FailHttp { node, how, status } = fault {
                assert_eq!(test.config.names.node(node), Some(NodeIndex::new(2)));
                tried.push((*how, *status));
            }
        }
        tried.dedup();
        assert_eq!(tried, FAILURES);
    }
}
