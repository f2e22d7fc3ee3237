//! The seeds that disrupt the round trips which occur only after a first fault.
//!
//! Such a request belongs to a reconnection, a retry, a shutdown, a start, or the rescue of a dead
//! worker's jobs. Each seed has one kind of disruption, which waits at several of these round trips
//! while the first faults provoke them.

use protosim_cluster::config::FaultMix;
use protosim_cluster::round_trips::{Provocation, RoundTrip};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, Search};
use protosim_engine::engine::{Span, Time};
use protosim_engine::faults::Gate;

use crate::nemesis::disruption::{Disruption, RoundTripBatch, plan_table};
use crate::nemesis::{Conditions, Plan, batch, small};

/// A lap has about this many batches, unless they would be too large.
const BATCH_COUNT: usize = 8;
const BATCH_SIZE_MAX: usize = 16;

/// The time between two first faults.
const SPACING: Span = Span::from_secs(8);

/// A disruption cuts the requests after it short, so these need another first fault. But restarts
/// are costly, so no provocation is repeated more often.
const REPEATS_MAX: usize = 2;

/// The number of jobs for each first fault.
const JOBS_PER_FAULT: u32 = 3;

#[derive(Debug)]
pub(crate) struct Provoked;

impl Search for Provoked {
    fn name(&self) -> &'static str {
        "provoked"
    }

    fn lap_length(&self, draw: &Draw<'_>) -> u64 {
        batch::split(&lists(draw), BATCH_COUNT, BATCH_SIZE_MAX).len() as u64
    }

    fn draw(&self, draw: &Draw<'_>, index: u64) -> Option<Scenario> {
        let mut scenario = Conditions::after_boot(draw)?.scenario;
        let lists = lists(draw);
        let (disruption, batch) =
            batch::nth(batch::split(&lists, BATCH_COUNT, BATCH_SIZE_MAX), index)?;

        let mut plan = Plan::new(draw.config, &scenario, "provoked");
        let mut at = Time::ZERO;
        let provocations = provocations(provoked(draw), &batch);
        for provocation in &provocations {
            plan.steps.extend(provocation.steps(draw.config, at));
            at = at.plus(SPACING);
        }
        for round_trip in &batch {
            plan.disrupt(Gate::Start, round_trip, 1, disruption);
        }

        plan.requests = small(provocations.len() as u64 + 1) * JOBS_PER_FAULT;
        plan.duration = at.since(Time::ZERO).plus(SPACING);
        plan.spread_requests(&mut scenario, &draw.overrides);
        // The rescue of a job waits for its lease.
        let latest = batch.iter().map(|round_trip| round_trip.first_at).max().unwrap_or_default();
        scenario.duration = scenario.duration.plus(latest.since(Time::ZERO));
        plan.add_to(&mut scenario);
        scenario.cluster.set_round_trip_plan(plan_table(&lists));
        Some(scenario)
    }
}

fn provoked<'a>(draw: &Draw<'a>) -> &'a [(Provocation, RoundTrip)] {
    if draw.config.faults.mix != FaultMix::Application || draw.config.load.background.is_none() {
        return &[];
    }
    draw.study.calm_run().map_or(&[], |calm| &calm.round_trips.provoked)
}

/// For each disruption, the provoked round trips that can have it.
fn lists<'a>(draw: &Draw<'a>) -> Vec<RoundTripBatch<'a>> {
    let list = |disruption: Disruption| {
        let applies = |round_trip: &&RoundTrip| {
            disruption.applies(draw.config, round_trip) && !disruption.is_redundant(round_trip)
        };
        let all = provoked(draw).iter().map(|(_, round_trip)| round_trip);
        (disruption, all.filter(applies).collect())
    };
    Disruption::LAP.map(list).into()
}

/// The first faults that a batch needs. Restarts come first, because they would repair a worker that
/// an earlier disruption has left stuck.
fn provocations(all: &[(Provocation, RoundTrip)], batch: &[&RoundTrip]) -> Vec<Provocation> {
    let mut needed = Vec::new();
    for provocation in Provocation::ALL.into_iter().rev() {
        let is_own = |(cause, round_trip): &&(Provocation, RoundTrip)| {
            *cause == provocation && batch.iter().any(|other| other.name == round_trip.name)
        };
        let count = all.iter().filter(is_own).count().min(REPEATS_MAX);
        needed.extend(std::iter::repeat_n(provocation, count));
    }
    needed
}

#[cfg(test)]
mod tests {
    use protosim_cluster::config::Background;
    use protosim_cluster::round_trips::awaited_by;
    use protosim_engine::engine::{NodeIndex, NodeSet};
    use protosim_engine::faults::Fault;

    use super::*;
    use crate::testing::{Fixture, faults, round_trip};

    #[test]
    fn round_trip_gets_its_first_fault_and_a_disruption() {
        let mut test = Fixture::new(FaultMix::Application);
        let workers = NodeSet::only(NodeIndex::new(0));
        test.config.load.background = Some(Background { workers, within: Span::from_secs(60) });
        assert_eq!(Provoked.lap_length(&test.seed(0)), 0);

        let rescue = (Provocation::Kill, round_trip("rescue"));
        test.study.calm_run.as_mut().unwrap().round_trips.provoked.push(rescue);
        let scenario = &test.scenarios(&Provoked, 1)[0];
        assert!(matches!(faults(scenario).next(), Some(Fault::Kill { .. })));
        let awaited = Vec::from_iter(scenario.steps.iter().filter_map(awaited_by));
        assert_eq!(awaited, ["web -> db: rescue"]);
    }
}
