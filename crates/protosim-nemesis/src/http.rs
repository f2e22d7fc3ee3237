//! The seeds in which mocks answer with errors and broken replies.
//!
//! Each seed has one kind of failure, and seeds walk through the list of them. It strikes single
//! requests, so that the later calls of a sequence get their turn, and then all for a while, which
//! exhausts the retries of an SDK.

use protosim_cluster::config::{Config, FaultKind};
use protosim_cluster::machine::HTTP_REQUEST;
use protosim_cluster::scenario::Scenario;
use protosim_engine::engine::{NodeIndex, Span, Stream, Time};
use protosim_engine::faults::{
    Fault, HttpFailure, Selector, Step, StepDuration, Trigger, WorldEventName,
};
use protosim_engine::scenario::Action;

use crate::plan::small;

/// Each failure with its status, unless that is the default. Any 100 consecutive seeds have all.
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

/// A fault of this length strikes only the request that triggers it.
const ONE_REQUEST: Span = Span::from_us(10);

/// The range of the lengths of longer faults, in milliseconds.
const LENGTHS: (u64, u64) = (5_000, 20_000);

/// Replaces the faults of a scenario, if the test has a mock. `index` counts the seeds of this kind.
pub(crate) fn replace_faults(config: &Config, scenario: &mut Scenario, index: u64) {
    let stream = &mut scenario.seed.stream("http");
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
        return;
    }
    // Background work may reach its next call only after a timeout or a backoff.
    if config.load.background.is_some() {
        let end = Time::ZERO.plus(config.load.duration).plus(Span::from_ms(LENGTHS.1));
        steps.push(Step::at(end, Action::Fault(Fault::Wait {})));
    }
    scenario.steps = steps;
    scenario.duration = config.load.duration.plus(Span::from_ms(LENGTHS.1).times(3));
    scenario.network = scenario.network.without_faults();
    scenario.cluster.boot = false;
    scenario.cluster.fresh = false;
}

/// Any of the failures, on this mock.
pub(crate) fn random_fault(stream: &mut Stream, node: Selector) -> Fault {
    let (how, status) = *stream.pick(&FAILURES);
    Fault::FailHttp { node, how, status }
}
