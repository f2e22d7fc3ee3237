//! The seeds in which hours or days pass between requests. They have no other fault.
//!
//! A skip must not strike work in progress, whose leases and timeouts would all expire. So a run has
//! a few requests, and then really waits for as long as their work may take. The skip follows, then
//! the catch-up period, and then more requests.

use protosim_cluster::config::{Config, Date, FaultKind};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, Search};
use protosim_cluster::time_skip::CATCH_UP;
use protosim_engine::engine::{NodeIndex, Span, Stream};
use protosim_engine::faults::{Fault, Gate, Settled, Step};
use protosim_engine::scenario::{Action, Request};

use crate::nemesis::{Conditions, small};

const HOUR: Span = Span::from_secs(3_600);

/// The idle timeout of AWS's NAT gateways and network load balancers. This time is really
/// simulated, so that keepalives and heartbeats protect their connections.
const IDLE_TIMEOUT: Span = Span::from_secs(350);

/// The first requests only have to open connections and fill caches.
const EARLY_REQUESTS_MAX: u32 = 6;

/// The pause before each of the later requests.
const REQUEST_GAP: Span = Span::from_secs(1);

/// What happens between the early requests and the later ones.
#[derive(Clone, Copy, Debug)]
enum Period {
    Skipped(Skip),
    /// Idle connections are dropped. After a skip, that could break a token's overdue renewal, which
    /// would really have had time for another attempt.
    Simulated,
}

#[derive(Clone, Copy, Debug)]
enum Skip {
    HoursOrDays,
    UntilMidnight,
    UntilEndOfMonth,
    UntilDstChange,
}

const PERIODS: [Period; 5] = [
    Period::Skipped(Skip::UntilEndOfMonth),
    Period::Simulated,
    Period::Skipped(Skip::HoursOrDays),
    Period::Skipped(Skip::UntilDstChange),
    Period::Skipped(Skip::UntilMidnight),
];

/// Daylight saving time changes on the first Sunday from this day on, at this hour in UTC.
struct DstRule {
    month: u8,
    earliest_day: u8,
    hour: u64,
}

/// The rules of New York, and those of the European Union.
const DST_RULES: [[DstRule; 2]; 2] = [
    [
        DstRule { month: 3, earliest_day: 8, hour: 7 },
        DstRule { month: 11, earliest_day: 1, hour: 6 },
    ],
    [
        DstRule { month: 3, earliest_day: 25, hour: 1 },
        DstRule { month: 10, earliest_day: 25, hour: 1 },
    ],
];

#[derive(Debug)]
pub(crate) struct Idle;

impl Search for Idle {
    fn name(&self) -> &'static str {
        "idle"
    }

    fn fault_kind(&self) -> Option<FaultKind> {
        Some(FaultKind::Idle)
    }

    fn draw(&self, draw: &Draw<'_>, index: u64) -> Option<Scenario> {
        scenario(draw, index)
    }
}

/// `None` unless the test allows idle periods.
fn scenario(draw: &Draw<'_>, index: u64) -> Option<Scenario> {
    let config = draw.config;
    let requests = config.load.idle_requests.as_ref()?;
    let mut scenario = Conditions::of(draw).scenario;
    if config.check_allowed(FaultKind::Idle).is_err() || scenario.names().clients == 0 {
        return None;
    }
    let period = PERIODS[small(index % PERIODS.len() as u64) as usize];
    let client = config.names.name(NodeIndex::new(config.names.servers));
    let request = |gap, operation: &String| {
        let request = Request { from: client.clone(), operation: operation.clone() };
        Step::after(gap, Action::Request(request))
    };
    let wait = |span| Step::after(span, Action::Fault(Fault::Wait {}));
    let answered = || Step { gate: Gate::Settled(Settled::Answered), ..wait(Span::ZERO) };
    let fault = |fault, why: &str| Step {
        why: why.to_owned(),
        ..Step::after(Span::ZERO, Action::Fault(fault))
    };

    let mut steps = vec![answered()];
    match period {
        Period::Skipped(skip) => {
            // Half of the later requests precede a boundary of the calendar, and half follow it.
            let lead = CATCH_UP.plus(REQUEST_GAP.times(requests.after.len() as u64 / 2));
            let boot = config.date.unwrap_or_default();
            let round = index / PERIODS.len() as u64;
            let (skip, why) = skip.fault(boot, lead, round, &mut scenario.seed.stream("idle"));
            steps.push(wait(config.recovery_timeout()));
            steps.extend(requests.before.iter().map(|operation| request(Span::ZERO, operation)));
            steps.extend([answered(), fault(skip, why), wait(CATCH_UP)]);
        }
        Period::Simulated => {
            steps.push(wait(IDLE_TIMEOUT.plus(config.load.duration)));
            for drop in connection_drops(config) {
                steps.push(fault(drop, "a load balancer's timeout expires"));
            }
        }
    }
    steps.extend(requests.after.iter().map(|operation| request(REQUEST_GAP, operation)));

    if let Some(workload) = &mut scenario.workload {
        workload.requests = workload.requests.min(EARLY_REQUESTS_MAX);
    }
    scenario.steps = steps;
    // This is only a limit: the fault phase ends after the last request.
    scenario.duration = config.recovery_timeout().plus(config.load.duration.times(20)).plus(HOUR);
    scenario.cluster.boot = false;
    scenario.cluster.fresh = false;
    Some(scenario)
}

/// A connection inside the cluster is reset at its next use. One to an outside API crosses the
/// internet, where a client cannot count on that.
fn connection_drops(config: &Config) -> Vec<Fault> {
    let servers = NodeIndex::first(config.names.servers).zip(config.servers());
    let drops = servers.map(|(node, server)| Fault::DropIdle {
        node: config.names.name(node),
        timeout: IDLE_TIMEOUT,
        blackhole: server.is_mock,
    });
    drops.collect()
}

impl Skip {
    /// The fault and its reason. A skip to a boundary of the calendar stops `lead` before it.
    fn fault(
        self,
        boot: Date,
        lead: Span,
        round: u64,
        stream: &mut Stream,
    ) -> (Fault, &'static str) {
        let by = |hours| Fault::SkipTime { by: Some(HOUR.times(hours)), to: None };
        // `boundary` gives its hour, on the days that have one. The nearest is the least likely to
        // outlast the test's own certificates and fixtures.
        let until = |boundary: &dyn Fn(Date) -> Option<u64>| {
            let mut eve = boot;
            let hour = loop {
                if let Some(hour) = boundary(eve.next_day()) {
                    break hour;
                }
                eve = eve.next_day();
            };
            let offset = Span::from_ns(HOUR.times(24 + hour).as_ns() - lead.as_ns());
            Fault::SkipTime { by: None, to: Some(eve.timestamp(offset)) }
        };
        match self {
            Self::HoursOrDays => (by(stream.magnitude(2, 9 * 24)), "time passes"),
            Self::UntilMidnight => (until(&|_| Some(0)), "the day ends"),
            Self::UntilEndOfMonth => {
                (until(&|date| (date.day() == 1).then_some(0)), "the month ends")
            }
            Self::UntilDstChange => {
                let rules = &DST_RULES[small(round % DST_RULES.len() as u64) as usize];
                let change = |date| Some(rules.iter().find(|rule| rule.applies_on(date))?.hour);
                (until(&change), "daylight saving time changes")
            }
        }
    }
}

impl DstRule {
    fn applies_on(&self, date: Date) -> bool {
        date.is_first_sunday_from(self.month, self.earliest_day)
    }
}

#[cfg(test)]
mod tests {
    use protosim_engine::engine::Seed;

    use super::*;

    /// The changes of daylight saving time are those that `zdump -v` prints.
    #[test]
    fn skips_stop_just_before_the_boundaries_of_the_calendar() {
        for (skip, boot, round, expected) in [
            (Skip::UntilMidnight, "2028-02-10", 0, "2028-02-10T23:59:59Z"),
            (Skip::UntilEndOfMonth, "2028-02-10", 0, "2028-02-29T23:59:59Z"),
            (Skip::UntilDstChange, "2028-04-01", 0, "2028-11-05T05:59:59Z"),
            (Skip::UntilDstChange, "2028-04-01", 1, "2028-10-29T00:59:59Z"),
            (Skip::UntilDstChange, "2028-02-10", 2, "2028-03-12T06:59:59Z"),
            (Skip::UntilDstChange, "2028-02-10", 3, "2028-03-26T00:59:59Z"),
        ] {
            let boot = Date::try_from(boot.to_owned()).unwrap();
            let stream = &mut Seed::new(0).stream("idle");
            let (fault, _) = skip.fault(boot, Span::from_secs(1), round, stream);
            assert_eq!(fault, Fault::SkipTime { by: None, to: Some(expected.to_owned()) });
        }
    }
}
