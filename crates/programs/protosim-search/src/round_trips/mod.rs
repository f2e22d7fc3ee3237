//! The seeds that disrupt each round trip of an application in each way.
//!
//! An application has dozens of round trips, and most of a run's cost is its verification. So each
//! seed takes a *batch*: one kind of disruption at several round trips, one after the other. Kinds
//! are not mixed, because a kill would repair a worker that an earlier reset has left stuck.

use protosim_cluster::config::FaultMix;
use protosim_cluster::round_trips::RoundTrip;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, Search};
use protosim_engine::engine::{Span, Time};
use protosim_engine::faults::Gate;

use crate::nemesis::batch;
use crate::nemesis::disruption::{Disruption, RoundTripBatch, plan_table};
use crate::nemesis::{
    Conditions, Plan, can_check_idle_traffic, draw_idle_traffic, offset_wall_clocks, small,
};

/// Each disruption needs a request of its own, and may hide the damage of an earlier one.
const BATCH_SIZE_MAX: usize = 16;

/// A lap has about this many batches, unless they would be too large.
const BATCH_COUNT: usize = 9;

/// The usual number of requests in the calm run of a job test.
const CALM_REQUESTS: u32 = 8;

/// The next disruption is armed after this long at the latest. A caller that is still blocked
/// cannot trigger it anyway.
const SPACING_MAX: Span = Span::from_secs(12);

/// The time for reconnecting after a disruption.
const RECOVERY: Span = Span::from_secs(2);

/// The share of runs with a single client. The others need the requests for each of theirs.
const ONE_CLIENT_PPM: u32 = 800_000;

/// How often a run closes the connection after one round trip, and the most occurrences in between.
const CLOSINGS: u64 = 4;
const CLOSING_GAP_MAX: u64 = 5;

#[derive(Debug)]
pub(crate) struct RoundTrips;

impl Search for RoundTrips {
    fn name(&self) -> &'static str {
        "round-trips"
    }

    fn lap_length(&self, draw: &Draw<'_>) -> u64 {
        batches(&lists(draw)).len() as u64
    }

    fn draw(&self, draw: &Draw<'_>, index: u64) -> Option<Scenario> {
        with_batch(draw, Conditions::after_boot(draw)?.scenario, index)
    }
}

/// For each disruption, the round trips that can have it. Only an application has any.
fn lists<'a>(draw: &Draw<'a>) -> Vec<RoundTripBatch<'a>> {
    let config = draw.config;
    if config.faults.mix != FaultMix::Application {
        return Vec::new();
    }
    let Some(calm) = draw.study.calm_run() else { return Vec::new() };
    let list = |disruption: Disruption| {
        let applies = |round_trip: &&RoundTrip| {
            disruption.applies(config, round_trip) && !disruption.is_redundant(round_trip)
        };
        (disruption, calm.round_trips.under_load.iter().filter(applies).collect())
    };
    Disruption::LAP.map(list).into()
}

fn batches<'a>(lists: &[RoundTripBatch<'a>]) -> Vec<RoundTripBatch<'a>> {
    batch::split(lists, BATCH_COUNT, BATCH_SIZE_MAX)
}

/// Gives a scenario the batch with this index, unless the test allows no disruption.
fn with_batch(draw: &Draw<'_>, mut scenario: Scenario, index: u64) -> Option<Scenario> {
    let config = draw.config;
    let lists = lists(draw);
    let (disruption, batch) = batch::nth(batches(&lists), index)?;

    let mut plan = Plan::new(config, &scenario, "round trips");
    if disruption == Disruption::Closed && config.load.has_requests() {
        close_under_competition(&mut plan, &batch);
    } else {
        disrupt_in_turn(draw, &mut plan, &mut scenario, disruption, batch);
    }
    plan.spread_requests(&mut scenario, &draw.overrides);
    plan.add_to(&mut scenario);
    offset_wall_clocks(config, &mut scenario);
    draw_idle_traffic(config, &mut scenario);
    // A subscription that waits forever loses no request, and is only silent.
    if disruption == Disruption::HalfOpen {
        scenario.cluster.idle_traffic = can_check_idle_traffic(config, &scenario);
    }
    scenario.cluster.set_round_trip_plan(plan_table(&lists));
    Some(scenario)
}

/// A transaction that has lost its connection does harm only if another one competes with it. So all
/// clients send their requests back to back, and each round trip has several chances.
fn close_under_competition(plan: &mut Plan<'_>, batch: &[&RoundTrip]) {
    for round_trip in batch {
        let mut nth = 0;
        for _ in 0..CLOSINGS {
            nth += plan.stream.within(1, CLOSING_GAP_MAX);
            plan.disrupt(Gate::Start, round_trip, nth, Disruption::Closed);
        }
    }
    plan.requests = small(2 * CLOSINGS * CLOSING_GAP_MAX);
    plan.duration = Span::ZERO;
}

/// Lets the application recover from each disruption before the next one.
fn disrupt_in_turn(
    draw: &Draw<'_>,
    plan: &mut Plan<'_>,
    scenario: &mut Scenario,
    disruption: Disruption,
    mut batch: Vec<&RoundTrip>,
) {
    let Draw { config, overrides, .. } = *draw;
    // The calm run has had at least this many requests.
    let least_requests = config.load.requests.div_ceil(3).max(2);
    let is_rare =
        |round_trip: &RoundTrip| round_trip.replies + round_trip.empty_replies < least_requests;
    plan.stream.shuffle(&mut batch);
    batch.sort_by_key(|round_trip| !is_rare(round_trip));
    let mut at = Time::ZERO;
    for round_trip in &batch {
        // A handshake may occur only for the first request, and a suite does not wait either.
        let is_armed_at_once = is_rare(round_trip) || config.load.is_self_paced;
        let gate = if is_armed_at_once { Gate::Start } else { Gate::At(at) };
        // One request of a client may cause this round trip several times.
        let repeats = round_trip.replies / config.load.requests.clamp(1, CALM_REQUESTS);
        let nth = plan.stream.magnitude(1, repeats.max(1).into());
        let span = plan.disrupt(gate, round_trip, nth, disruption);
        at = at.plus(span.plus(RECOVERY).min(SPACING_MAX));
    }

    let has_other_clients = config.load.requesting_clients < config.names.clients;
    if plan.stream.chance_ppm(ONE_CLIENT_PPM) && overrides.clients.is_none() && !has_other_clients {
        scenario.cluster.clients = Some(config.names.clients.min(1));
    }
    // Some requests follow each other at once, and meet the same disruption.
    let rounds = small(batch.len() as u64 * 5 / 4 + 1);
    let needed = rounds * u32::from(scenario.names().clients.min(config.load.requesting_clients));
    plan.requests =
        if config.load.background.is_some() { needed } else { needed.max(plan.requests) };
    plan.duration = at.since(Time::ZERO).plus(RECOVERY);
    if config.load.is_self_paced {
        let last = batch.iter().map(|round_trip| round_trip.first_at).max().unwrap_or_default();
        plan.duration = plan.duration.plus(last.since(Time::ZERO));
    }
}

#[cfg(test)]
mod tests {
    use protosim_cluster::round_trips::awaited_by;

    use super::*;
    use crate::testing::Fixture;

    fn disruptions(scenario: &Scenario) -> Vec<(&str, &str)> {
        scenario.steps.iter().filter_map(|step| Some((&*step.why, awaited_by(step)?))).collect()
    }

    #[test]
    fn one_lap_tries_each_disruption_at_each_round_trip_without_mixing_them() {
        let test = Fixture::new(FaultMix::Application);
        let scenarios = test.scenarios(&RoundTrips, RoundTrips.lap_length(&test.seed(0)));
        let mut tried = Vec::new();
        for batch in scenarios.iter().map(disruptions) {
            assert!(batch.iter().all(|(kind, _)| *kind == batch[0].0));
            tried.extend(batch);
        }
        tried.sort_unstable();
        tried.dedup();
        // Only containers are deployed.
        assert_eq!(tried.len(), 3 * (Disruption::LAP.len() - 1));
    }

    #[test]
    fn requests_without_an_effect_get_no_kills() {
        let mut test = Fixture::new(FaultMix::Application);
        for round_trip in &mut test.study.calm_run.as_mut().unwrap().round_trips.under_load {
            round_trip.may_have_effect = false;
        }
        let scenarios = test.scenarios(&RoundTrips, RoundTrips.lap_length(&test.seed(0)));
        let first = Vec::from_iter(scenarios.iter().map(|scenario| disruptions(scenario)[0].0));
        assert_eq!(
            first,
            [
                "reset",
                "closed",
                "half-open",
                "outage",
                "late reply",
                "server killed at work",
                "very late reply"
            ]
        );
    }
}
