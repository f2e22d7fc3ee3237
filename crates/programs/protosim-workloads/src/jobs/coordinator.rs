//! Tests each worker at the end of a run.
//!
//! One healthy worker would hide that the others are stuck. So the first client submits new jobs, the
//! *probes*, and the worker that has done one is stopped before the next.
//!
//! The simulation polls `verify` once the faults are over. The *trail* holds the packets and log
//! lines that mention each job, and shows which worker took a probe. `waive` notes in the outcome
//! that something was not checked.

use std::sync::Arc;

use protosim_cluster::machine::NodeCommand;
use protosim_cluster::workload::{Coordinator, Due, Judgement};
use protosim_cluster::{Run, Simulation, World};
use protosim_engine::engine::{Intervention, NodeIndex};
use protosim_engine::run::Notice;

use super::client::Observed;
use super::excuses::Excuses;
use super::extension::Extender;
use super::promise::Jobs;
use super::recorder::JobRecorder;
use super::time_skips;
use crate::shared::final_requests::FinalRequests;

#[derive(Clone, Debug)]
pub(super) struct WorkerTest {
    jobs: Arc<Jobs>,
    requests: FinalRequests,
    extender: Extender,
    /// What the first client has last been told.
    observed: Observed,
}

impl WorkerTest {
    pub(super) fn new(jobs: Arc<Jobs>) -> Self {
        Self {
            requests: FinalRequests::new(&jobs.config, None),
            extender: Extender::default(),
            observed: Observed::default(),
            jobs,
        }
    }

    fn unfair_skip(&self, world: &World) -> Option<String> {
        let listings = &self.jobs.config.load.idle_requests.as_ref()?.before;
        let history = world.monitor().history();
        let mut skips = world.monitor().observer::<JobRecorder>().trail.time_skips();
        skips.find_map(|skip| {
            time_skips::unfairness(skip, &history.entries, self.jobs.within, listings)
        })
    }

    /// Tells the first client what only the simulator has seen, if that has changed.
    fn inform_client(&mut self, run: &mut Run<'_>) {
        let recorder = run.world.monitor().observer::<JobRecorder>();
        let observed = Observed {
            printed: recorder.printed.done.iter().map(|(_, job)| *job).collect(),
            optional: Excuses::new(&self.jobs, recorder, run.scenario).optional(),
        };
        if observed != self.observed {
            self.observed = observed.clone();
            let client = NodeIndex::new(self.jobs.config.names.servers);
            run.world.command(client, NodeCommand::Message(Arc::new(observed)));
        }
    }

    /// If a probe is done, stops its worker.
    fn retire_worker(&self, run: &mut Run<'_>) {
        let monitor = run.world.monitor_mut();
        let JobRecorder { trail, finished_probe, .. } = monitor.observer_mut();
        let Some(probe) = finished_probe.take() else { return };
        let remaining = self.jobs.workers.difference(trail.retired);
        let taker = trail.taker(probe, remaining);
        let Some(worker) = taker.or_else(|| remaining.iter().next()) else { return };
        trail.retired.insert(worker);
        monitor.explain_kill(worker, "is stopped to test the others");

        let name = self.jobs.config.name(worker.number());
        run.notify(Notice::PhaseBegins(&format!(
            "{name} is stopped, so that another worker is tested"
        )));
        run.world.intervene(worker, Intervention::Kill);
        if taker.is_none() {
            run.waive("that each worker takes a job: no packet or log line shows which one has");
        }
    }
}

impl Coordinator for WorkerTest {
    fn verify(&mut self, run: &mut Run<'_>) -> Due {
        self.inform_client(run);
        self.retire_worker(run);
        self.extender.poll(run, &self.jobs)?;
        self.requests.poll(run)
    }

    fn will_disrupt(&self, world: &World) -> bool {
        world.monitor().observer::<JobRecorder>().finished_probe.is_some()
    }

    fn has_stalled(&self, world: &World) -> bool {
        self.jobs.ledger(&world.monitor().history().entries).has_untaken_probe()
    }

    fn judge(&self, simulation: &mut Simulation) -> Judgement {
        let monitor = simulation.world().monitor();
        let recorder = monitor.observer::<JobRecorder>();
        let excuses = Excuses::new(&self.jobs, recorder, simulation.scenario());
        let history = monitor.history();
        let is_calm = simulation.scenario().steps.iter().all(|step| step.action.fault().is_none());
        let mut judgement = Judgement {
            findings: self.jobs.findings(&history, &recorder.trail, excuses, is_calm),
            reservations: self.jobs.reservations(&history, excuses),
            properties: self.jobs.properties(),
            ..Judgement::default()
        };
        if !judgement.findings.is_empty()
            && let Some(reason) = self.unfair_skip(simulation.world())
        {
            judgement.findings.clear();
            judgement.unknown = Some(reason);
        }
        judgement
    }
}
