//! The seeds that disrupt each round trip of an application in each way.
//!
//! An application has dozens of round trips, and most of a run's cost is its verification. So each
//! seed takes a *batch*: one kind of disruption at several round trips, one after the other. Kinds
//! are not mixed, because a kill would repair a worker that an earlier reset has left stuck.

use std::collections::BTreeMap;

use protosim_cluster::config::Config;
use protosim_cluster::round_trips::RoundTrip;
use protosim_cluster::scenario::Scenario;
use protosim_engine::engine::{Span, Time};
use protosim_engine::faults::Gate;
use protosim_engine::run::Hits;
use protosim_engine::scenario::Overrides;

use crate::disruption::Disruption;
use crate::plan::{Plan, small};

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

/// Round trips that get their faults in one run, with what they have in common.
pub(crate) type Batch<'a, T> = (T, Vec<&'a RoundTrip>);

/// Gives a scenario the batch with this index, unless the test allows no disruption.
pub(crate) fn aim(
    config: &Config,
    scenario: &mut Scenario,
    overrides: &Overrides,
    round_trips: &[RoundTrip],
    index: u64,
) {
    let lists = Disruption::ALL.map(|disruption| {
        let applies = |round_trip: &&RoundTrip| {
            disruption.applies(config, round_trip) && !disruption.is_redundant(round_trip)
        };
        (disruption, round_trips.iter().filter(applies).collect())
    });
    let size_max = BATCH_SIZE_MAX.min(config.load.requests) as usize;
    let Some((disruption, mut batch)) = nth_batch(&lists, BATCHES, size_max, index) else { return };

    let mut plan = Plan::instead_of(config, scenario, "round trips");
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
    plan.replace_faults(scenario, overrides);
    scenario.cluster.set_round_trip_plan(table(&lists));
}

/// Splits each list into batches: about `count` in all, unless they would exceed `size_max`.
/// Successive indexes alternate between the lists, and start over after the last batch.
pub(crate) fn nth_batch<'a, T: Copy>(
    lists: &[Batch<'a, T>],
    count: usize,
    size_max: usize,
    index: u64,
) -> Option<Batch<'a, T>> {
    let total = |size| lists.iter().map(|(_, list)| list.len().div_ceil(size)).sum::<usize>();
    let size = (1..size_max).find(|size| total(*size) <= count).unwrap_or_else(|| size_max.max(1));

    let mut batches = Vec::new();
    for offset in 0..total(size) {
        for (key, list) in lists {
            // Neighbors are steps of the same work, so they go to different batches.
            let stride = list.len().div_ceil(size);
            if offset < stride {
                batches.push((*key, list.iter().copied().skip(offset).step_by(stride).collect()));
            }
        }
    }
    let position = index.checked_rem(batches.len() as u64)?;
    Some(batches.swap_remove(small(position) as usize))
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
