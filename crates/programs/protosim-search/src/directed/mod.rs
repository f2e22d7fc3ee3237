//! The schedules that aim at the usual mistakes of tests. A test gets them before its random ones.
//!
//! The first few need no survey, because their stalls react to what the test does: see
//! [`first_stalls`]. After them, each third schedule of a compiled test is one of its [`SiteHolds`].

mod site_holds;

use protosim_cluster::circumstance::Circumstance;
use protosim_cluster::config::{Config, FaultKind};
use protosim_cluster::scenario::{Drawn, Scenario};
use protosim_cluster::search::{Draw, Search};
use protosim_cluster::suite::{DIRECTED, TestProfile};
use protosim_engine::engine::{Span, Time};
use protosim_engine::faults::{Fault, Step};
use protosim_engine::scenario::Action;
use protosim_kernel::platform::Activation;

pub use self::site_holds::{SiteHold, SiteHolds};
use crate::nemesis::{Conditions, is_undelayed, longest_starvation, vary_circumstances};

/// Most sleeps of tests are shorter than this. A run that also outlasted the longer timeouts would
/// end at the first of those, and so hide a narrower margin.
const SHORT_LATENESS: Span = Span::from_ms(250);

/// The number of timers over which `SHORT_LATENESS` is spread. A blocked write to the output waits
/// as long as one of these timers.
const LATE_TIMERS: u32 = 10;
const BLOCKED_WRITES: u32 = 5;

/// This schedule also staggers timers. It makes no timer late, which could restore their order.
const STAGGERED_TIMERS_SCHEDULE: u64 = 1;

/// This schedule also has a full pipe, for the writes that do not block.
const SLOW_OUTPUT_SCHEDULE: u64 = 3;

/// The longest delay is spread over this many timers.
const VERY_LATE_TIMERS: u32 = 3;

/// This many readings of the wall clock fall into different milliseconds.
const CLOCK_READS: u32 = 20;
const CLOCK_TICK: Span = Span::from_ms(1);

#[derive(Debug)]
pub(crate) struct Directed;

/// A stall without its machine.
#[derive(Debug, PartialEq, Eq)]
struct Stall {
    at: String,
    /// The visits that pass before the stall strikes.
    after: u32,
    span: Span,
    times: u32,
}

impl Search for Directed {
    fn name(&self) -> &'static str {
        DIRECTED
    }

    fn draw(&self, draw: &Draw<'_>, _: u64) -> Option<Scenario> {
        let config = draw.config;
        if !is_test_command(config) {
            return None;
        }
        // The tests of a whole suite would share one set of holds, and each has its own runs.
        let is_one_test = draw.study.is_single_test() || draw.study.tests().is_empty();
        let schedule = draw.seed.number() % TestProfile::SEEDS;
        let is_early = schedule <= TestProfile::DIRECTED_SCHEDULES;
        if !is_one_test || !is_early && is_undelayed(draw) {
            return None;
        }
        let stalls = if is_early {
            first_stalls(schedule, longest_starvation(config))
        } else if SiteHolds::may_include(config, schedule) {
            let holds = SiteHolds::new(config, draw.study.sites(), draw.study.timeouts());
            vec![holds.stall(holds.of_schedule(schedule)?, draw.seed)]
        } else {
            return None;
        };

        let mut scenario = Conditions::of(draw).scenario;
        scenario.cluster.set_drawn(Drawn::Delays);
        scenario.duration = scenario.duration.max(config.drain_timeout());
        vary_circumstances(draw, &mut scenario);
        if schedule == SLOW_OUTPUT_SCHEDULE && draw.study.is_single_test() {
            scenario.cluster.circumstances.push(Circumstance::FullPipe);
        }
        let can_stagger = config.load.has_node_runner && draw.study.is_single_test();
        if schedule == STAGGERED_TIMERS_SCHEDULE && can_stagger {
            scenario.cluster.circumstances.push(Circumstance::StaggeredTimers);
        }
        let node = scenario.names().name(config.first_client());
        for Stall { at, after, span, times } in stalls {
            let fault = Fault::Stall {
                node: node.clone(),
                after,
                span,
                places: None,
                at: Some(at),
                times,
                until_overtaken: false,
                all_threads: false,
            };
            scenario.steps.push(Step::at(Time::ZERO, Action::Fault(fault)));
        }
        Some(scenario)
    }
}

fn is_test_command(config: &Config) -> bool {
    config.command.is_some() && !config.tests_servers() && config.faults.kinds == [FaultKind::Delay]
}

/// The stalls of one of the first schedules. None delays a test by more than `longest`.
fn first_stalls(schedule: u64, longest: Span) -> Vec<Stall> {
    let stall = |at: Activation, span: Span, times| Stall {
        at: at.name().to_owned(),
        after: 0,
        span,
        times,
    };
    let short = SHORT_LATENESS.min(longest);
    let share = |total: Span, parts: u32| Span::from_ns(total.as_ns() / u64::from(parts));
    let step = share(short, LATE_TIMERS);
    match schedule {
        // The helpers of a test are late past each of its sleeps.
        1 => vec![stall(Activation::OlderWaits, short, 1)],
        // The test is late past each timer of its helpers, and no two readings of the clock agree.
        2 => vec![
            stall(Activation::YoungerWaits, short, 1),
            stall(Activation::ClockRead, CLOCK_TICK.min(step), CLOCK_READS),
        ],
        // Each sleep takes longer than it should, and so does printing a line.
        SLOW_OUTPUT_SCHEDULE => vec![
            stall(Activation::TimerExpiry, step, LATE_TIMERS),
            stall(Activation::Output, step, BLOCKED_WRITES),
        ],
        4 => {
            vec![stall(Activation::TimerExpiry, share(longest, VERY_LATE_TIMERS), VERY_LATE_TIMERS)]
        }
        // As the first schedule, but the helpers also miss the timeouts of the test.
        _ => vec![stall(Activation::OlderWaits, longest, 1)],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_stall_of_the_first_schedules_exceeds_the_longest_delay() {
        let longest = Span::from_ms(20);
        for schedule in 1..=TestProfile::DIRECTED_SCHEDULES {
            assert!(first_stalls(schedule, longest).iter().all(|stall| stall.span <= longest));
        }
    }
}
