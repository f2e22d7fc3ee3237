//! Makes one node of a test late, rather than one thread: its messages, its process, or its disk.
//!
//! The nodes of a test often share a few threads or one event loop. Holding a thread then holds all of
//! them alike. TCP and Linux allow each of these delays, so the test's assertions stay valid.

use protosim_cluster::config::Faults;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::Draw;
use protosim_cluster::suite::{CalmResult, TestProfile, Variation};
use protosim_engine::engine::{Span, Stream, Time};
use protosim_engine::faults::{Fault, Step};
use protosim_engine::scenario::Action;
use protosim_kernel::platform::Activation;

use super::plan::{EVEN_PPM, small};
use super::schedules::longest_starvation;

/// One in this many schedules of a test has a late node.
const PERIOD: u64 = 3;

/// The most visits of a moment that are assumed if no calm run has counted them.
const ASSUMED_VISITS_MAX: u64 = 256;

/// A shorter delay seldom outlasts the work of another node.
const SHORTEST_DELAY: Span = Span::from_us(200);

/// Of the schedules with a late node, the share whose one delay outlasts the timeouts of the test.
const LONG_DELAY_PPM: u32 = 250_000;

const STALLS_MAX: u64 = 3;

/// How often a stall strikes if it repeats.
const REPEATS: u32 = 8;

/// A kind of delay, and how often the calm run has had the chance for it, if that is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Target {
    moment: Activation,
    visits: Option<u64>,
}

/// Adds late nodes to each third schedule of a test that has any nodes. Returns whether it has.
pub(crate) fn delay_nodes(draw: &Draw<'_>, scenario: &mut Scenario) -> bool {
    let schedule = draw.seed.number() % TestProfile::SEEDS;
    let tests = draw.study.tests();
    if draw.config.command.is_none()
        || draw.config.tests_servers()
        || !draw.study.is_single_test() && !tests.is_empty()
        || !schedule.is_multiple_of(PERIOD)
    {
        return false;
    }
    let targets = targets(tests.first().map(|(_, test)| test).filter(|_| !draw.study.is_typical()));
    if targets.is_empty() {
        return false;
    }

    let stream = &mut draw.seed.stream("late nodes");
    let node = scenario.names().name(draw.config.first_client());
    let is_long = stream.chance_ppm(LONG_DELAY_PPM);
    let count = if is_long { 1 } else { stream.within(1, STALLS_MAX) };
    for _ in 0..count {
        let Target { moment, visits } = *stream.pick_weighted(&targets);
        let visits = visits.unwrap_or_else(|| stream.magnitude(2, ASSUMED_VISITS_MAX));
        let repeats = !is_long && stream.chance_ppm(EVEN_PPM);
        let times = if repeats { REPEATS } else { 1 };
        let span = if is_long {
            longest_starvation(draw.config).percent(*stream.pick(&[10, 100]))
        } else {
            short_delay(stream, count * u64::from(times))
        };
        let fault = Fault::Stall {
            node: node.clone(),
            after: small(stream.below(visits.div_ceil(times.into()))),
            span,
            places: None,
            at: Some(moment.name().to_owned()),
            times,
            until_overtaken: false,
            all_threads: false,
        };
        scenario.steps.push(Step::at(Time::ZERO, Action::Fault(fault)));
    }
    scenario.duration = scenario.duration.max(draw.config.drain_timeout());
    true
}

/// The length of one of this many delays, which together must not look like a starvation.
fn short_delay(stream: &mut Stream, count: u64) -> Span {
    Span::from_ns(stream.magnitude(SHORTEST_DELAY.as_ns(), Faults::ORDINARY_DELAY.as_ns() / count))
}

/// What can be late in a test, with the weight of each. Without a calm run, anything may be.
fn targets(test: Option<&TestProfile>) -> Vec<(u32, Target)> {
    let known = test.filter(|test| test.result != CalmResult::Stopped);
    let has_children = known.is_none_or(|test| test.uses.contains(&Variation::Processes));
    let all = [
        (4, Activation::Message, known.map(|test| test.messages)),
        (2, Activation::ChildWakeup, (!has_children).then_some(0)),
        (1, Activation::Sync, known.map(|test| test.syncs)),
    ];
    let possible = all.into_iter().filter(|(.., visits)| *visits != Some(0));
    possible.map(|(weight, moment, visits)| (weight, Target { moment, visits })).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_aim_only_at_what_the_calm_run_has_done() {
        let test = TestProfile { messages: 30, ..TestProfile::default() };
        assert_eq!(
            targets(Some(&test)),
            [(4, Target { moment: Activation::Message, visits: Some(30) })]
        );
        assert_eq!(targets(Some(&TestProfile::default())), []);
        assert_eq!(targets(Some(&TestProfile { result: CalmResult::Stopped, ..test })).len(), 3);
    }
}
