//! The active `fail-job` faults of a run. The monitor updates them, and workers look them up.

use protosim_engine::engine::{NodeIndex, NodeSet};
use protosim_engine::faults::{Fault, FaultId, JobFailure};

use crate::config::Config;

#[derive(Clone, Debug)]
struct JobFault {
    id: FaultId,
    workers: NodeSet,
    how: JobFailure,
    /// The worker and the ID of the job that the fault has struck.
    victim: Option<(NodeIndex, String)>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct JobFaults {
    active: Vec<JobFault>,
}

impl JobFaults {
    pub(crate) fn fault_begins(&mut self, fault: &Fault, workers: NodeSet, id: Option<FaultId>) {
        if let (&Fault::FailJob { how, .. }, Some(id)) = (fault, id) {
            self.active.push(JobFault { id, workers, how, victim: None });
        }
    }

    /// Ends the fault with this `id`, or else all.
    pub(crate) fn faults_end(&mut self, id: Option<FaultId>) {
        self.active.retain(|fault| id.is_some_and(|id| id != fault.id));
    }

    /// Lets a fault that has no victim yet strike this job. Each fault strikes only once.
    pub(crate) fn strike(&mut self, worker: NodeIndex, job: &str) -> Option<JobFailure> {
        let is_free = |fault: &&mut JobFault| fault.victim.is_none();
        let mut free = self.active.iter_mut().filter(is_free);
        let fault = free.find(|fault| fault.workers.contains(worker))?;
        fault.victim = Some((worker, job.to_owned()));
        Some(fault.how)
    }

    /// Whether the fault that has made this job hang still lasts.
    pub(crate) fn holds(&self, worker: NodeIndex, job: &str) -> bool {
        let hangs = self.active.iter().filter(|fault| fault.how == JobFailure::Hang);
        let mut victims = hangs.filter_map(|fault| fault.victim.as_ref());
        victims.any(|(node, id)| *node == worker && id == job)
    }
}

/// Why a cluster cannot have this fault, if it is a `fail-job`.
pub(crate) fn invalid_fault(config: &Config, fault: &Fault) -> Option<String> {
    let Fault::FailJob { node, .. } = fault else { return None };
    let has_worker = !config.names.possible(node)?.intersection(config.load.workers()).is_empty();
    (!has_worker).then(|| "`fail-job` needs one of the `workers` of `[workload.jobs]`".to_owned())
}
