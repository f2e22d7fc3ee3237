//! Makes the [calm run](crate::calm_run), with all that searches want to know about it.

use protosim_engine::engine::{NodeSet, Time};
use protosim_engine::faults::{Fault, Step};
use protosim_engine::scenario::Action;
use protosim_traffic::Detail;

use super::run::Simulation;
use super::snapshot::Snapshot;
use crate::calm_run::{CalmRun, PacketLog, ServerLog};
use crate::config::Load;
use crate::experiment::{Experiments, Lab};
use crate::round_trips::{Provocation, RoundTrip, RoundTripTracker, RoundTrips, TIMER_PERIOD_MAX};
use crate::scenario::Scenario;

impl Snapshot {
    /// Begins the calm run on a copy of the boot.
    #[must_use]
    pub fn start_calm(&mut self, scenario: &Scenario) -> Simulation {
        let run = self.start_workloads(scenario);
        if self.booted.round_trips().is_some() {
            let context = &run.world.monitor().run_context;
            context.round_trips.replace(Some(RoundTripTracker::for_survey()));
            context.traffic.borrow_mut().require(Detail::Exchanges);
        }
        run
    }

    /// Records the calm run. With `experiments`, it also opens their lab, unless the boot has failed.
    pub(crate) fn study(
        mut self,
        mut scenario: Scenario,
        experiments: Option<&dyn Experiments>,
    ) -> (CalmRun, Option<Box<dyn Lab>>) {
        let end = prolong(&mut scenario, &self.cluster.config.load);
        let mut run = self.start_calm(&scenario);
        let mut calm = CalmRun::default();
        let mut lab = None;
        if run.has_booted() {
            let names = scenario.names();
            let all = NodeSet::first(names.servers + names.clients);
            let servers = NodeSet::first(names.servers);
            run.add_observer(PacketLog::new(all.difference(servers)));
            run.add_observer(ServerLog::new(servers));
            lab = experiments.map(|experiments| experiments.open(self.fork(), scenario, &mut run));
            run.run_until(end);

            let seen = |tracker: Option<RoundTripTracker>| tracker.unwrap_or_default().seen();
            calm.round_trips.at_startup = seen(self.booted.round_trips());
            calm.round_trips.under_load = seen(run.world.monitor().run_context.round_trips.take());
            tracing::debug!(round_trips = ?calm.round_trips.under_load, "the calm run has ended");
            calm.packets = std::mem::take(run.world.monitor_mut().observer_mut());
            calm.servers = std::mem::take(run.world.monitor_mut().observer_mut());
            if !run.has_ended() {
                calm.restartable = run.test_restarts();
            }
            if !run.has_ended() && self.cluster.config.load.background.is_some() {
                self.provoke(&mut calm);
            }
            let mut workloads = self.cluster.workloads.iter();
            calm.tests = workloads.find_map(|each| each.tests(&run.world)).unwrap_or_default();
            calm.experiments = lab.as_ref().map(|lab| lab.plan()).unwrap_or_default();
        }
        if run.has_ended() {
            let outcome = run.finish();
            calm.length = outcome.virtual_time;
            calm.verdict = outcome.verdict;
            calm.further = outcome.further;
        }
        (calm, lab)
    }

    /// Adds the round trips that each provocation shows for the first time.
    fn provoke(&mut self, calm: &mut CalmRun) {
        for provocation in Provocation::ALL {
            let steps = provocation.steps(&self.cluster.config, Time::ZERO);
            let lacks_module =
                provocation == Provocation::JobError && calm.servers.jobs_started == 0;
            if steps.is_empty() || lacks_module {
                continue;
            }
            let mut scenario = self.cluster.calm_scenario();
            scenario.steps.extend(steps.into_iter().map(|step| step.map(Action::Fault)));
            scenario.duration = provocation.aftermath();
            let RoundTrips { under_load, provoked, .. } = &mut calm.round_trips;
            for round_trip in self.round_trips_of(scenario) {
                let mut known = under_load.iter().chain(provoked.iter().map(|(_, other)| other));
                if known.all(|other| other.name != round_trip.name) {
                    provoked.push((provocation, round_trip));
                }
            }
        }
    }

    /// Records the round trips of a run without requests, in which each timer fires at least once.
    pub(crate) fn idle_round_trips(mut self) -> Vec<RoundTrip> {
        let mut scenario = self.cluster.calm_scenario();
        if let Some(workload) = &mut scenario.workload {
            workload.requests = 0;
        }
        scenario.duration = TIMER_PERIOD_MAX;
        self.round_trips_of(scenario)
    }

    /// The round trips in the whole `duration` of a scenario.
    fn round_trips_of(&mut self, mut scenario: Scenario) -> Vec<RoundTrip> {
        let end = fill_fault_phase(&mut scenario);
        let mut run = self.start_calm(&scenario);
        if run.has_booted() {
            run.run_until(end);
        }
        run.world.monitor().run_context.round_trips.take().unwrap_or_default().seen()
    }
}

/// Makes the load last for the whole fault phase. Returns when the run has shown all of that.
fn prolong(scenario: &mut Scenario, load: &Load) -> Time {
    if load.background.is_some() {
        // Jobs go on after the last request.
        scenario.duration = scenario.duration.plus(load.duration);
    }
    if load.is_self_paced { Time::MAX } else { fill_fault_phase(scenario) }
}

/// Keeps the fault phase from ending early. Returns its last moment.
fn fill_fault_phase(scenario: &mut Scenario) -> Time {
    let wait = Action::Fault(Fault::Wait {});
    scenario.steps.push(Step::at(Time::ZERO.plus(scenario.duration), wait));
    // No fault could meet the requests of the verification.
    Time::from_ns(scenario.duration.as_ns().saturating_sub(1))
}
