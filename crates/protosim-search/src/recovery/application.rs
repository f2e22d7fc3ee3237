//! A second fault while an application restarts or reconnects.

use std::collections::BTreeMap;

use protosim_cluster::config::{Config, FaultKind};
use protosim_cluster::round_trips::{RoundTrip, RoundTrips};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::Draw;
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::faults::{Fault, Gate, Step, Trigger, WorldEventName};

use crate::nemesis::batch::nth_batch;
use crate::nemesis::disruption::Disruption;
use crate::nemesis::{EVEN_PPM, Plan, small};

/// Any 100 seeds have this many with resets during a start.
const STARTUP_BATCHES: usize = 6;
const STARTUP_BATCH_SIZE_MAX: usize = 16;

/// How many services of one run start while a dependency is down.
const STARTS_WITHOUT_DEPENDENCY: usize = 2;

/// Gives a scenario the pattern with this index, unless the test does not allow it.
pub(super) fn aim(draw: &Draw<'_>, mut scenario: Scenario, index: u64) -> Option<Scenario> {
    let round_trips = &draw.study.calm_run()?.round_trips;
    let mut plan = Plan::new(draw.config, &scenario, "recovery");
    // Two faults in a row need the longest fault phase.
    plan.duration = draw.config.load.duration;
    let lap = index / 5;
    match index % 5 {
        0 => plan.reset_startup_requests(round_trips, 2 * lap),
        1 => plan.start_without_dependencies(round_trips, lap),
        2 => plan.interrupt_reconnect(&round_trips.under_load),
        3 => plan.reset_startup_requests(round_trips, 2 * lap + 1),
        _ => plan.interrupt_restart(&round_trips.under_load),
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
    fn reset_startup_requests(&mut self, round_trips: &RoundTrips, index: u64) {
        let config = self.config;
        let RoundTrips { at_startup, under_load } = round_trips;
        let mut lists = BTreeMap::<&str, Vec<&RoundTrip>>::new();
        for round_trip in at_startup {
            if Disruption::Reset.applies(config, round_trip)
                && Disruption::CallerKill.applies(config, round_trip)
                && under_load.iter().all(|other| other.name != round_trip.name)
            {
                lists.entry(group(config, round_trip)).or_default().push(round_trip);
            }
        }
        let lists = Vec::from_iter(lists);
        let Some((victim, batch)) =
            nth_batch(&lists, STARTUP_BATCHES, STARTUP_BATCH_SIZE_MAX, index)
        else {
            return self.interrupt_restart(under_load);
        };

        let own = under_load.iter().filter(|round_trip| group(config, round_trip) == victim);
        if self.disrupt_work(own, Disruption::CallerKill).is_none() {
            let node = self.any_of(batch[0].callers);
            let kill = Step::at(Time::ZERO, Fault::Kill { node: self.names.name(node) });
            self.add(kill, Span::from_ms(100), "a service restarts");
        }
        // Each step waits on its own, because some requests occur only in the very first start.
        for round_trip in batch {
            self.disrupt(Gate::Start, round_trip, 1, Disruption::Reset);
        }
    }

    /// Services restart while a server that they call is down.
    fn start_without_dependencies(&mut self, round_trips: &RoundTrips, index: u64) {
        let config = self.config;
        let mut links = BTreeMap::new();
        for round_trip in round_trips.at_startup.iter().chain(&round_trips.under_load) {
            let caller = self.any_of(round_trip.callers);
            if Disruption::Reset.applies(config, round_trip)
                && let Some(stop) = self.restart_of(caller)
            {
                for server in round_trip.servers.iter() {
                    links.insert((group(config, round_trip), server), stop.clone());
                }
            }
        }
        let first = index.wrapping_mul(STARTS_WITHOUT_DEPENDENCY as u64);
        let Some(first) = first.checked_rem(links.len() as u64) else { return };

        let mut at = Time::from_ns(self.stream.below(self.duration.as_ns() / 4 + 1));
        let chosen = links.iter().cycle().skip(small(first) as usize);
        for ((_, server), stop) in chosen.take(STARTS_WITHOUT_DEPENDENCY.min(links.len())) {
            let span = Span::from_ms(self.stream.magnitude(3_000, 20_000));
            let outage = Fault::Outage { node: self.names.name(*server), silent: false };
            self.add(Step::at(at, outage), span, "a dependency is down");
            let restart = Step::after(Span::ZERO, stop.clone());
            self.add(restart, Span::from_ms(100), "a service restarts meanwhile");
            at = at.plus(span).plus(config.timeout.times(3));
        }
        self.duration = at.since(Time::ZERO);
    }

    /// A connection breaks, and breaks again during the handshake or the retry that follows.
    fn interrupt_reconnect(&mut self, round_trips: &[RoundTrip]) {
        let first = *self.stream.pick(&[Disruption::Reset, Disruption::LostReply]);
        let Some((round_trip, mut span)) = self.disrupt_work(round_trips.iter(), first) else {
            return;
        };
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

    /// The quickest way to restart the programs of a machine that the test allows.
    fn restart_of(&self, machine: NodeIndex) -> Option<Fault> {
        let node = self.names.name(machine);
        if self.config.allows_on(FaultKind::Kill, machine) {
            return Some(Fault::Kill { node });
        }
        self.config.allows_on(FaultKind::Terminate, machine).then(|| Fault::terminate(node))
    }
}
