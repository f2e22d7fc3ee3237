//! Adapts drawn scenarios to services whose clients are machines.
//!
//! Such a service says neither who leads nor how long its timeouts are, and its packets are those
//! of a transport. All choices come from a random stream of their own.

use super::{Protocol, Workload};
use crate::engine::{Seed, Span, Stream, Time};
use crate::faults::{Fault, Gate, Selector, Step, StepDuration, Trigger, WorldEventName};
use crate::scenario::Overrides;

/// The lengths of faults, in percent of the usual ones. A service may suspect a server after 100
/// milliseconds, or after seconds.
const STRETCHES: [(u32, u64); 3] = [(2, 25), (4, 100), (4, 400)];

/// The longest gap between two steps. A scenario with a gap beyond its duration is invalid.
const GAP_TIMEOUTS: u64 = 19;

/// The share of runs whose requests come in rounds, so that clients still work after a failover.
const ROUNDS_PPM: u32 = 750_000;

/// The share of runs with busy servers.
const BUSY_PPM: u32 = 300_000;

/// The share of runs with a long history, how many times longer it is, and how many of the drawn
/// steps it keeps.
const LONG_PPM: u32 = 150_000;
const LONG_FACTOR: u32 = 3;
const LONG_STEPS: usize = 4;

/// Changes the faults and the workload of a run. `fixed` is what the test does not leave to seeds.
pub(super) fn adapt<P: Protocol>(
    seed: Seed,
    fixed: &Overrides,
    steps: &mut Vec<Step>,
    workload: &mut Workload,
) {
    let stream = &mut seed.stream("machines");
    let percent = *stream.pick_weighted(&STRETCHES);
    for step in &mut *steps {
        stretch(step, percent, P::TIMEOUT.times(GAP_TIMEOUTS));
        aim_at_servers(step);
    }
    if stream.chance_ppm(ROUNDS_PPM) {
        let timeout = P::TIMEOUT.percent(percent).as_ns();
        workload.think_max = Span::from_ns(stream.magnitude(timeout / 4, timeout * 2));
    }
    if stream.chance_ppm(BUSY_PPM) {
        steps.push(busy(stream, P::TIMEOUT));
    }
    if stream.chance_ppm(LONG_PPM) && fixed.clients != Some(0) {
        steps.truncate(LONG_STEPS);
        workload.requests = fixed.requests.unwrap_or(workload.requests * LONG_FACTOR);
        workload.think_max = workload.think_max.min(P::TIMEOUT);
        long_absence(stream, workload.requests, fixed.replicas != Some(1), P::TIMEOUT, steps);
    }
}

/// A server misses most of the history, so that it needs a snapshot. Soon after its return, all
/// servers lose their power, and must do with their files.
fn long_absence(
    stream: &mut Stream,
    requests: u32,
    has_peers: bool,
    timeout: Span,
    steps: &mut Vec<Step>,
) {
    let answer = |percent: u64| {
        let nth = u32::try_from(u64::from(requests) * percent / 100).unwrap_or(u32::MAX).max(1);
        Trigger { nth, ..Trigger::first(WorldEventName::Event, "Returned") }
    };
    let (leaves, returns) = (stream.within(1, 15), stream.within(40, 60));
    if has_peers {
        let step = Step::on(answer(leaves), Fault::Crash { node: Selector::new("follower") });
        let lasts = StepDuration::Until(answer(returns - leaves));
        steps.push(Step { lasts, why: "a server misses many requests".to_owned(), ..step });
    }
    let fault = Fault::PowerLoss { nodes: Selector::new("replicas") };
    let step = Step::on(answer(returns + stream.within(5, 35)), fault);
    let lasts = StepDuration::For(timeout.percent(stream.magnitude(2, 200)));
    steps.push(Step { lasts, why: "power loss after a long history".to_owned(), ..step });
}

fn stretch(step: &mut Step, percent: u64, gap_max: Span) {
    if let Gate::After(gap) = &mut step.gate {
        *gap = gap.percent(percent).min(gap_max);
    }
    if let StepDuration::For(span) | StepDuration::UntilOrFor(_, span) = &mut step.lasts {
        *span = span.percent(percent).max(Span::from_ns(1));
    }
}

/// Clients send the same kinds of packets as servers do. The subject of a step must be a server.
fn aim_at_servers(step: &mut Step) {
    if let Some(on) = &mut step.on
        && matches!(on.moment, WorldEventName::Sent | WorldEventName::Delivered)
    {
        on.node = Some(Selector::new("replicas"));
    }
}

/// All servers are slow until the faults stop, so that inputs meet in one step.
fn busy(stream: &mut Stream, timeout: Span) -> Step {
    let step = Span::from_ns(stream.magnitude(10_000, (timeout.as_ns() / 100).max(10_000)));
    let fault = Fault::SlowProcess { node: Selector::new("replicas"), step };
    Step { why: "the servers are busy".to_owned(), ..Step::at(Time::ZERO, fault) }
}
