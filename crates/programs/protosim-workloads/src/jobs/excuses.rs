//! Decides which duplicates and losses the delivery guarantee allows. Each needs a reason.
//!
//! `at-least-once` allows a queue to repeat a job when it cannot know whether the job is done. It
//! does not allow that while everything works. So a duplicate needs a fault or an error on the job's
//! worker or on a server that is no worker, or a job that has run long enough to lose its lease. The
//! same holds for a loss under `at-most-once`.
//!
//! The rules err on the side of an excuse: a fault counts long after its end, because it may have
//! left a broken connection behind.

use protosim_cluster::config::FaultKind;
use protosim_cluster::scenario::{Scenario, has_packet_faults};
use protosim_engine::engine::{NodeSet, Time};
use protosim_engine::faults::JobFailure;

use super::id::JobId;
use super::promise::{Delivery, Jobs};
use super::recorder::JobRecorder;

#[derive(Clone, Copy, Debug)]
pub(super) struct Excuses<'a> {
    jobs: &'a Jobs,
    recorder: &'a JobRecorder,
    /// Whether the run loses or delays packets on any link.
    is_lossy: bool,
}

impl<'a> Excuses<'a> {
    pub(super) fn new(jobs: &'a Jobs, recorder: &'a JobRecorder, scenario: &Scenario) -> Self {
        Self { jobs, recorder, is_lossy: has_packet_faults(scenario) }
    }

    /// Whether this job may be done more often than it was submitted.
    pub(super) fn may_repeat(self, job: JobId) -> bool {
        // A fault after the last run of a job cannot have caused that run.
        let until = self.recorder.printed.times_of(job).last().unwrap_or(Time::MAX);
        self.jobs.delivery == Delivery::AtLeastOnce
            && (self.troubles(job, until) > 0 || self.may_have_lost_lease(job))
    }

    /// The jobs that need not be done.
    pub(super) fn optional(self) -> Vec<JobId> {
        let all = self.recorder.trail.jobs();
        all.filter(|job| job.round().is_none() && self.may_miss(*job)).collect()
    }

    fn may_miss(self, job: JobId) -> bool {
        self.has_failed(job) && self.attempts_used(job) > self.jobs.retries
            || self.recorder.printed.abandoned.contains(&job)
            || self.jobs.delivery == Delivery::AtMostOnce && self.troubles(job, Time::MAX) > 0
    }

    /// Whether the queue may have seen the job fail: with an error, or at its time limit. The death of
    /// its process is no such failure, and neither is a deploy that interrupts it.
    fn has_failed(self, job: JobId) -> bool {
        let attempts = &self.recorder.failed_attempts;
        let is_deployed = self.faults_near(job).any(|kind| kind == FaultKind::Terminate);
        attempts.contains(&(job, JobFailure::Error))
            || attempts.contains(&(job, JobFailure::Hang)) && !is_deployed
    }

    /// How many attempts of a job may have failed. Many queues also count one that a fault has
    /// interrupted, and a job that hangs or kills its process can take other jobs along.
    fn attempts_used(self, job: JobId) -> u32 {
        let attempts = self.recorder.failed_attempts.iter();
        let struck = attempts.filter(|(other, how)| *other == job || *how != JobFailure::Error);
        let interrupted = self.faults_near(job).filter(|kind| *kind != FaultKind::Job);
        u32::try_from(struck.count() + interrupted.count()).unwrap_or(u32::MAX)
    }

    /// The kind of each fault on a machine that may have had this job.
    fn faults_near(self, job: JobId) -> impl Iterator<Item = FaultKind> {
        let machines = self.machines_of(job);
        let faults = self.recorder.trail.faults_until(Time::MAX);
        faults
            .filter(move |(_, nodes)| !nodes.intersection(machines).is_empty())
            .map(|(kind, _)| kind)
    }

    /// The number of faults and errors up to this time that may have touched a job.
    fn troubles(self, job: JobId, until: Time) -> usize {
        let machines = self.machines_of(job);
        let touches = |nodes: NodeSet| !nodes.intersection(machines).is_empty();
        // Any worker with a wrong clock may take a lease for expired.
        let faults = self.recorder.trail.faults_until(until);
        let faults = faults.filter(|(kind, nodes)| *kind == FaultKind::Clock || touches(*nodes));
        let errors = self.recorder.troubled.iter();
        let errors = errors.filter(|(node, since)| machines.contains(**node) && **since <= until);
        faults.count() + errors.count() + usize::from(self.is_lossy)
    }

    /// The workers that have seen a job, and all other machines. If its ID is unreadable in packets
    /// and logs, any worker may have had it.
    fn machines_of(self, job: JobId) -> NodeSet {
        let names = self.jobs.config.names;
        let all = NodeSet::first(names.servers + names.clients);
        let uninvolved = self.jobs.workers.difference(self.recorder.trail.witnesses(job));
        if uninvolved == self.jobs.workers { all } else { all.difference(uninvolved) }
    }

    /// Whether a worker has held the job for a whole `timeout` before it was first done.
    fn may_have_lost_lease(self, job: JobId) -> bool {
        let trail = &self.recorder.trail;
        // Without the time of its end, a second submission would look like a long run.
        let first_end = self.recorder.printed.times_of(job).next();
        if first_end.is_none() && trail.is_resubmitted(job) {
            return false;
        }
        self.jobs.workers.iter().any(|worker| {
            let sightings = trail.of(job).iter().filter(|seen| seen.nodes().contains(worker));
            let times = Vec::from_iter(sightings.map(|seen| seen.at));
            let (Some(first), Some(last)) = (times.first(), times.last()) else { return false };
            first.plus(self.jobs.config.timeout) <= first_end.unwrap_or(*last)
        })
    }
}
