//! A second fault while an application restarts or reconnects.

use std::collections::BTreeMap;

use protosim_cluster::config::{Config, FaultKind};
use protosim_cluster::round_trips::{RoundTrip, RoundTrips};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::Draw;
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::faults::{Fault, Gate, Step, Trigger, WorldEventName};

use crate::nemesis::batch::{self, Batch};
use crate::nemesis::disruption::Disruption;
use crate::nemesis::{EVEN_PPM, Plan, small};

/// The requests of a start are shared out among this many runs, unless there are very many.
const STARTUP_BATCHES: usize = 2;
const STARTUP_BATCH_SIZE_MAX: usize = 16;

/// How many schema changes at startup get a fault.
const SCHEMA_CHANGES_MAX: usize = 3;

/// How many services of one run start while a dependency is down.
const STARTS_WITHOUT_DEPENDENCY: usize = 3;

/// The faults of one run.
pub(super) enum Pattern<'a> {
    /// A group of callers, and some of the requests that only its start makes.
    ResetStartupRequests(Batch<'a, &'a str, RoundTrip>),
    /// Callers, each with a server.
    StartWithoutDependencies(Vec<(NodeIndex, NodeIndex)>),
    InterruptReconnect,
    InterruptRestart,
}

/// All patterns that the test allows.
pub(super) fn patterns<'a>(draw: &Draw<'a>) -> Vec<Pattern<'a>> {
    let config = draw.config;
    let Some(calm) = draw.study.calm_run() else { return Vec::new() };
    let round_trips = &calm.round_trips;
    let allows = |disruption: Disruption| {
        round_trips.under_load.iter().any(|round_trip| disruption.applies(config, round_trip))
    };

    let mut patterns = Vec::new();
    if allows(Disruption::Outage) {
        patterns.push(Pattern::InterruptReconnect);
    }
    patterns.extend(
        startup_batches(config, round_trips).into_iter().map(Pattern::ResetStartupRequests),
    );
    if allows(Disruption::CallerKill) {
        patterns.push(Pattern::InterruptRestart);
    }
    for links in links(config, round_trips).chunks(STARTS_WITHOUT_DEPENDENCY) {
        patterns.push(Pattern::StartWithoutDependencies(links.to_vec()));
    }
    patterns
}

fn startup_batches<'a>(
    config: &'a Config,
    RoundTrips { at_startup, under_load, .. }: &'a RoundTrips,
) -> Vec<Batch<'a, &'a str, RoundTrip>> {
    let mut lists = BTreeMap::<&str, Vec<&RoundTrip>>::new();
    for round_trip in at_startup {
        if Disruption::Outage.applies(config, round_trip)
            && Disruption::CallerKill.applies(config, round_trip)
            && under_load.iter().all(|other| other.name != round_trip.name)
        {
            let list = lists.entry(group(config, round_trip)).or_default();
            // Migrations have hundreds of statements, and a restart usually skips them.
            let schema_changes = list.iter().filter(|other| other.changes_schema()).count();
            if !round_trip.changes_schema() || schema_changes < SCHEMA_CHANGES_MAX {
                list.push(round_trip);
            }
        }
    }
    batch::split(&Vec::from_iter(lists), STARTUP_BATCHES, STARTUP_BATCH_SIZE_MAX)
}

/// One caller of each group that may restart, with each server of that group that may be down.
fn links(config: &Config, round_trips: &RoundTrips) -> Vec<(NodeIndex, NodeIndex)> {
    let mut links = BTreeMap::new();
    for round_trip in round_trips.at_startup.iter().chain(&round_trips.under_load) {
        let caller = round_trip.callers.iter().next().expect("it has occurred");
        let may_restart = [FaultKind::Kill, FaultKind::Terminate]
            .into_iter()
            .any(|kind| config.allows_on(kind, caller));
        if may_restart && Disruption::Outage.applies(config, round_trip) {
            for server in round_trip.servers.iter() {
                links.insert((group(config, round_trip), server), (caller, server));
            }
        }
    }
    links.into_values().collect()
}

/// Gives a scenario the pattern with this index, unless the test allows none.
pub(super) fn aim(draw: &Draw<'_>, mut scenario: Scenario, index: u64) -> Option<Scenario> {
    let under_load = &draw.study.calm_run()?.round_trips.under_load;
    let mut plan = Plan::new(draw.config, &scenario, "recovery");
    // Two faults in a row need the longest fault phase.
    plan.duration = draw.config.load.duration;
    match batch::nth(patterns(draw), index)? {
        Pattern::ResetStartupRequests((victim, batch)) => {
            plan.reset_startup_requests(under_load, victim, &batch);
        }
        Pattern::StartWithoutDependencies(links) => plan.start_without_dependencies(&links),
        Pattern::InterruptReconnect => plan.interrupt_reconnect(under_load),
        Pattern::InterruptRestart => plan.interrupt_restart(under_load),
    }
    plan.spread_requests(&mut scenario, &draw.overrides);
    plan.add_to(&mut scenario).then_some(scenario)
}

fn group<'a>(config: &'a Config, round_trip: &RoundTrip) -> &'a str {
    let caller = round_trip.callers.iter().next().expect("it has occurred");
    &config.machines[caller.index()].group
}

impl Plan<'_> {
    /// A service is killed at work, and some of the requests that only its start makes then fail.
    fn reset_startup_requests(
        &mut self,
        under_load: &[RoundTrip],
        victim: &str,
        batch: &[&RoundTrip],
    ) {
        let config = self.config;
        let own = under_load.iter().filter(|round_trip| group(config, round_trip) == victim);
        if self.disrupt_work(own, Disruption::CallerKill).is_none() {
            let node = self.any_of(batch[0].callers);
            let kill = Step::at(Time::ZERO, Fault::Kill { node: self.names.name(node) });
            self.add(kill, Span::from_ms(100), "a service restarts");
        }
        // Each step waits on its own, because some requests occur only in the very first start.
        for round_trip in batch {
            self.disrupt(Gate::Start, round_trip, 1, Disruption::Outage);
        }
    }

    /// Services restart while a server that they call is down.
    fn start_without_dependencies(&mut self, links: &[(NodeIndex, NodeIndex)]) {
        let config = self.config;
        let mut at = Time::from_ns(self.stream.below(self.duration.as_ns() / 4 + 1));
        for (caller, server) in links {
            let stop = self.restart_of(*caller).expect("the caller may restart");
            let span = Span::from_ms(self.stream.magnitude(3_000, 20_000));
            let outage = Fault::Outage { node: self.names.name(*server), silent: false };
            self.add(Step::at(at, outage), span, "a dependency is down");
            let restart = Step::after(Span::ZERO, stop);
            self.add(restart, Span::from_ms(100), "a service restarts meanwhile");
            at = at.plus(span).plus(config.timeout.times(3));
        }
        self.duration = at.since(Time::ZERO);
    }

    /// A connection breaks, and breaks again during the handshake or the retry that follows.
    fn interrupt_reconnect(&mut self, round_trips: &[RoundTrip]) {
        let first = *self.stream.pick(&[Disruption::Outage, Disruption::LostReply]);
        let disrupted = self.disrupt_work(round_trips.iter(), first);
        // The test may allow no lost replies.
        let disrupted =
            disrupted.or_else(|| self.disrupt_work(round_trips.iter(), Disruption::Outage));
        let Some((round_trip, mut span)) = disrupted else { return };
        for _ in 0..self.stream.within(1, 3) {
            let caller = self.any_of(round_trip.callers);
            let server = self.any_of(round_trip.servers);
            let silent = self.stream.chance_ppm(EVEN_PPM);
            let outage = Fault::Outage { node: self.names.name(server), silent };
            let step = Step { on: Some(self.early_packet(caller, 7)), ..Step::after(span, outage) };
            span = Span::from_ms(self.stream.magnitude(100, 15_000));
            self.add(step, span, "the server fails again while its caller reconnects");
        }
    }

    /// A service is killed at work. Soon after its restart, it dies again or loses its server.
    fn interrupt_restart(&mut self, round_trips: &[RoundTrip]) {
        let Some((round_trip, span)) =
            self.disrupt_work(round_trips.iter(), Disruption::CallerKill)
        else {
            return;
        };
        // This may also be another machine of the group, which takes over the work.
        let caller = self.any_of(round_trip.callers);
        let server = self.any_of(round_trip.servers);
        let mut fault = Fault::Kill { node: self.names.name(caller) };
        if self.stream.chance_ppm(EVEN_PPM) && self.config.allows_on(FaultKind::Outage, server) {
            fault = Fault::Outage { node: self.names.name(server), silent: false };
        }
        let step = Step { on: Some(self.early_packet(caller, 31)), ..Step::after(span, fault) };
        let span = Span::from_ms(self.stream.magnitude(100, 4_000));
        self.add(step, span, "a second fault during the recovery");
    }

    /// Disrupts one of the `candidates`. Returns it, and the length of the fault.
    fn disrupt_work<'a>(
        &mut self,
        candidates: impl Iterator<Item = &'a RoundTrip>,
        disruption: Disruption,
    ) -> Option<(&'a RoundTrip, Span)> {
        // A successful poll has claimed some work, which the recovery must then find.
        let weighted: Vec<_> = candidates
            .filter(|round_trip| disruption.applies(self.config, round_trip))
            .map(|round_trip| (if round_trip.is_poll() { 8 } else { 1 }, round_trip))
            .collect();
        if weighted.is_empty() {
            return None;
        }
        let round_trip = *self.stream.pick_weighted(&weighted);
        Some((round_trip, self.disrupt(Gate::Start, round_trip, 1, disruption)))
    }

    /// A trigger for one of the next `most` packets with data that a machine sends.
    fn early_packet(&mut self, sender: NodeIndex, most: u64) -> Trigger {
        Trigger {
            nth: small(self.stream.magnitude(1, most)),
            node: Some(self.names.name(sender)),
            ..Trigger::first(WorldEventName::Sent, "Data")
        }
    }
}
