//! The seeds that disrupt what an application does only now and then, such as once a minute.
//!
//! The lap misses these round trips, since its runs are too short. A fault is brief here, so that
//! it meets only the timer's work. If the main loop failed too, a restart would hide the damage.

use protosim_cluster::config::FaultMix;
use protosim_cluster::round_trips::{RoundTrip, TIMER_PERIOD_MAX};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, Search};
use protosim_engine::engine::{NodeSet, Span, Time};
use protosim_engine::faults::Gate;

use crate::nemesis::disruption::Disruption;
use crate::nemesis::{Conditions, Plan, batch, can_check_idle_traffic};

const DISRUPTIONS: [Disruption; 3] =
    [Disruption::BriefOutage, Disruption::HalfOpen, Disruption::LostReply];

/// What one machine sends more often in an idle minute also occurs in the runs of the lap.
const OCCURRENCES_MAX: u32 = 6;

/// Round trips that begin within this time belong to the same tick of a timer.
const TICK: Span = Span::from_ms(500);

#[derive(Debug)]
pub(crate) struct Timers;

impl Search for Timers {
    fn name(&self) -> &'static str {
        "timers"
    }

    fn draw(&self, draw: &Draw<'_>, index: u64) -> Option<Scenario> {
        let config = draw.config;
        // No test of a suite waits for a minute.
        if config.faults.mix != FaultMix::Application || config.load.is_self_paced {
            return None;
        }
        let mut scenario = Conditions::after_boot(draw)?.scenario;
        let disruption = batch::nth(DISRUPTIONS.into(), index)?;
        let servers = NodeSet::first(config.names.servers);
        let mut slow = Vec::from_iter(draw.study.idle_round_trips());
        slow.retain(|round_trip| {
            let callers = round_trip.callers.intersection(servers).count();
            let replies = round_trip.replies + round_trip.empty_replies;
            (1..=OCCURRENCES_MAX * callers).contains(&replies)
                && disruption.applies(config, round_trip)
        });
        if slow.is_empty() {
            return None;
        }

        let mut plan = Plan::new(config, &scenario, "timers");
        // A fault ends the work of a tick, so each round gets one round trip further.
        let round = index / DISRUPTIONS.len() as u64;
        for tick in slow.chunk_by(|earlier, later| is_same_tick(earlier, later)) {
            let round_trip = batch::nth(tick.to_vec(), round)?;
            plan.disrupt(Gate::Start, round_trip, 1, disruption);
        }
        // Requests could cause the same round trips, and would use up their faults.
        plan.requests = 0;
        plan.duration = slow.last()?.first_at.since(Time::ZERO);
        plan.spread_requests(&mut scenario, &draw.overrides);
        plan.add_to(&mut scenario);
        scenario.cluster.keep_first_settings();
        if can_check_idle_traffic(config, &scenario) {
            scenario.cluster.idle_traffic = true;
            scenario.cluster.idle_period = Some(TIMER_PERIOD_MAX);
        }
        Some(scenario)
    }
}

fn is_same_tick(earlier: &RoundTrip, later: &RoundTrip) -> bool {
    later.first_at.since(earlier.first_at) < TICK
}

#[cfg(test)]
mod tests {
    use protosim_cluster::round_trips::awaited_by;

    use super::*;
    use crate::testing::{Fixture, round_trip};

    #[test]
    fn each_slow_timer_gets_one_fault_and_later_rounds_get_further() {
        let mut test = Fixture::new(FaultMix::Application);
        let at = |request, ms, replies| RoundTrip {
            first_at: Time::ZERO.plus(Span::from_ms(ms)),
            replies,
            ..round_trip(request)
        };
        test.study.idle_round_trips = vec![
            at("poll", 1_000, 60),
            at("renew", 20_000, 3),
            at("defer", 59_000, 1),
            at("notify", 59_010, 1),
        ];
        let scenarios = test.scenarios(&Timers, 4);
        let targets =
            |seed: usize| Vec::from_iter(scenarios[seed].steps.iter().filter_map(awaited_by));
        assert_eq!(targets(0), ["web -> db: renew", "web -> db: defer"]);
        assert_eq!(targets(3), ["web -> db: renew", "web -> db: notify"]);
        assert!(scenarios[0].duration > Span::from_secs(59));
    }

    #[test]
    fn application_without_slow_timers_leaves_the_seed_to_others() {
        assert!(Fixture::new(FaultMix::Application).scenarios(&Timers, 3).is_empty());
    }
}
