//! The seeds that disrupt each round trip of an application in each way.
//!
//! An application has dozens of round trips, and most of a run's cost is its verification. So each
//! seed takes a *batch*: one kind of disruption at several round trips, one after the other. Kinds
//! are not mixed, because a kill would repair a worker that an earlier reset has left stuck.

use std::collections::BTreeMap;

use protosim_cluster::config::FaultMix;
use protosim_cluster::round_trips::RoundTrip;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, Search};
use protosim_engine::engine::{Span, Time};
use protosim_engine::faults::Gate;
use protosim_engine::run::Hits;

use crate::nemesis::batch::{Batch, nth_batch};
use crate::nemesis::disruption::Disruption;
use crate::nemesis::{Conditions, Plan, draw_idle_traffic, offset_wall_clocks, small};

/// With this many batches, any 100 seeds try each one twice.
const BATCHES: usize = 15;

/// Each disruption needs a request of its own, and may hide the damage of an earlier one.
const BATCH_SIZE_MAX: u32 = 8;

/// The next disruption is armed after this long at the latest. A caller that is still blocked
/// cannot trigger it anyway.
const SPACING_MAX: Span = Span::from_secs(12);

/// The time for reconnecting after a disruption.
const RECOVERY: Span = Span::from_secs(2);

/// The share of runs with a single client. In a burst, one disruption uses up several requests.
const ONE_CLIENT_PPM: u32 = 650_000;

#[derive(Debug)]
pub(crate) struct RoundTrips;

impl Search for RoundTrips {
    fn name(&self) -> &'static str {
        "round-trips"
    }

    fn draw(&self, draw: &Draw<'_>, index: u64) -> Option<Scenario> {
        let scenario = Conditions::of(draw).scenario;
        // The user has chosen the share of the seeds with faults in the boot.
        if draw.config.faults.mix != FaultMix::Application || scenario.cluster.boot {
            return None;
        }
        with_batch(draw, scenario, index)
    }
}

/// Gives a scenario the batch with this index, unless the test allows no disruption.
fn with_batch(draw: &Draw<'_>, mut scenario: Scenario, index: u64) -> Option<Scenario> {
    let Draw { config, overrides, .. } = *draw;
    let round_trips = &draw.study.calm_run()?.round_trips.under_load;
    let lists = Disruption::ALL.map(|disruption| {
        let applies = |round_trip: &&RoundTrip| {
            disruption.applies(config, round_trip) && !disruption.is_redundant(round_trip)
        };
        (disruption, round_trips.iter().filter(applies).collect())
    });
    let size_max = BATCH_SIZE_MAX.min(config.load.requests) as usize;
    let (disruption, mut batch) = nth_batch(&lists, BATCHES, size_max, index)?;

    let mut plan = Plan::new(config, &scenario, "round trips");
    plan.stream.shuffle(&mut batch);
    let mut at = Time::ZERO;
    for round_trip in &batch {
        // A suite does not wait for the faults.
        let gate = if config.load.is_self_paced { Gate::Start } else { Gate::At(at) };
        // One request of a client may cause this round trip several times.
        let repeats = round_trip.replies / config.load.requests.clamp(1, BATCH_SIZE_MAX);
        let nth = plan.stream.magnitude(1, repeats.max(1).into());
        let span = plan.disrupt(gate, round_trip, nth, disruption);
        at = at.plus(span.plus(RECOVERY).min(SPACING_MAX));
    }

    let has_other_clients = config.load.requesting_clients < config.names.clients;
    if plan.stream.chance_ppm(ONE_CLIENT_PPM) && overrides.clients.is_none() && !has_other_clients {
        scenario.cluster.clients = Some(config.names.clients.min(1));
    }
    plan.requests = plan.requests.max(small(2 * batch.len() as u64)).min(config.load.requests);
    plan.duration = at.since(Time::ZERO).plus(RECOVERY);
    if config.load.is_self_paced {
        let last = batch.iter().map(|round_trip| round_trip.first_at).max().unwrap_or_default();
        plan.duration = plan.duration.plus(last.since(Time::ZERO));
    }
    plan.spread_requests(&mut scenario, &overrides);
    plan.add_to(&mut scenario);
    offset_wall_clocks(config, &mut scenario);
    draw_idle_traffic(config, &mut scenario);
    scenario.cluster.set_round_trip_plan(table(&lists));
    Some(scenario)
}

/// All pairs of a round trip and a disruption, so that a summary can list the untried ones.
fn table(lists: &[Batch<'_, Disruption>]) -> BTreeMap<String, Hits> {
    let mut table = BTreeMap::<String, Hits>::new();
    for (disruption, round_trips) in lists {
        for round_trip in round_trips {
            let hits = table.entry(round_trip.name.clone()).or_default();
            hits.insert(disruption.name().to_owned(), 0);
        }
    }
    table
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
        let scenarios = Fixture::new(FaultMix::Application).scenarios(&RoundTrips, BATCHES as u64);
        let mut tried = Vec::new();
        for batch in scenarios.iter().map(disruptions) {
            assert!(batch.iter().all(|(kind, _)| *kind == batch[0].0));
            tried.extend(batch);
        }
        tried.sort_unstable();
        tried.dedup();
        assert_eq!(tried.len(), 3 * Disruption::ALL.len());
    }

    #[test]
    fn requests_without_an_effect_get_no_kills() {
        let mut test = Fixture::new(FaultMix::Application);
        for round_trip in &mut test.study.calm_run.as_mut().unwrap().round_trips.under_load {
            round_trip.may_have_effect = false;
        }
        let scenarios = test.scenarios(&RoundTrips, 4);
        let first = Vec::from_iter(scenarios.iter().map(|scenario| disruptions(scenario)[0].0));
        assert_eq!(first, ["reset", "late reply", "very late reply", "reset"]);
    }
}
