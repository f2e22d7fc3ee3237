//! Feeds the packets, log lines and faults of a run into the [`Trail`] of its jobs.
//!
//! The trail notes where each job's ID was seen. It gives a failure its timeline, and shows which
//! worker took a job. The simulation calls this recorder as things happen, and the workload reads
//! it between steps.

use std::collections::BTreeMap;

use protosim_cluster::machine::{Event, HttpRequest, output};
use protosim_cluster::observer::{Alert, Observer, PacketStage, RunEvent};
use protosim_engine::engine::{NodeIndex, NodeSet, Time};
use protosim_engine::faults::JobFailure;

use super::id::JobId;
use super::ledger::SUBMIT;
use super::printed::Printed;
use super::signature::LoggedError;
use super::trail::Trail;

/// A client's report that a probe, one of the jobs that test the workers at the end, is done.
#[derive(Debug)]
pub(super) struct ProbeDone(pub(super) JobId);

#[derive(Clone, Debug)]
pub(super) struct JobRecorder {
    pub(super) trail: Trail,
    pub(super) printed: Printed,
    /// Each attempt that a `fail-job` has struck.
    pub(super) failed_attempts: Vec<(JobId, JobFailure)>,
    /// When a machine has first logged an error, or started a program again.
    pub(super) troubled: BTreeMap<NodeIndex, Time>,
    /// A probe that is done, and whose worker still runs.
    pub(super) finished_probe: Option<JobId>,
    workers: NodeSet,
    /// Whether a client is asking about jobs.
    is_listing: bool,
}

impl JobRecorder {
    pub(super) fn new(workers: NodeSet) -> Self {
        Self {
            trail: Trail::default(),
            printed: Printed::default(),
            failed_attempts: Vec::new(),
            troubled: BTreeMap::new(),
            finished_probe: None,
            workers,
            is_listing: false,
        }
    }

    /// Looks for jobs in a packet, or in a log line if there is no receiver.
    fn follow(&mut self, now: Time, from: NodeIndex, to: Option<NodeIndex>, data: &[u8]) {
        // The answer to a listing names many jobs, but is not a step in their processing.
        let involves_worker =
            self.workers.contains(from) || to.is_some_and(|to| self.workers.contains(to));
        if !self.is_listing || involves_worker {
            self.trail.read(now, from, to, data);
        }
    }

    fn event(&mut self, now: Time, node: NodeIndex, event: &Event) {
        if let Event::Logged(line) = event {
            self.follow(now, node, None, line.as_bytes());
            self.trail.errors.extend(LoggedError::of(now, node, line));
            self.printed.read(now, line);
            if output::is_error(line) {
                self.troubled.entry(node).or_insert(now);
            }
        } else if let Event::Started(_) = event {
            self.troubled.entry(node).or_insert(now);
        } else if let Event::JobStarted(job) = event {
            self.follow(now, node, None, format!("start {job}").as_bytes());
        } else if let Event::JobFailed(job, how) = event {
            self.failed_attempts.extend(JobId::parse(job).map(|job| (job, *how)));
        } else if let Event::HttpRequest(HttpRequest {
            sender: Some(sender),
            is_encrypted: true,
            text,
        }) = event
        {
            self.follow(now, *sender, Some(node), text.as_bytes());
        } else if let Event::Invoked { operation, .. } = event {
            self.is_listing = operation.function() != SUBMIT;
            if !self.is_listing {
                for job in JobId::find(operation.text.as_bytes()) {
                    self.trail.submit(job);
                }
            }
        } else if let Event::Returned(_) | Event::GaveUp(_) = event {
            self.is_listing = false;
        } else if let Event::Reported { data, .. } = event
            && let Some(ProbeDone(job)) = data.downcast_ref()
        {
            self.finished_probe = Some(*job);
        }
    }
}

impl Observer for JobRecorder {
    fn observe(&mut self, now: Time, event: &RunEvent<'_>) -> Option<Alert> {
        match *event {
            RunEvent::Machine { node, event, .. } => self.event(now, node, event),
            RunEvent::Packet(PacketStage::Sent, transit) if transit.annotation.has_new_data() => {
                self.follow(now, transit.from, Some(transit.to), transit.packet.data());
            }
            RunEvent::Packet(PacketStage::Dropped(_), transit) => {
                self.trail.note_drop(transit.sent, transit.from, transit.to, transit.packet.data());
            }
            RunEvent::FaultBegins { fault, nodes, id } => {
                self.trail.fault_begins(now, fault, nodes, id);
            }
            RunEvent::FaultsEnd(id) => self.trail.faults_end(now, id),
            RunEvent::Packet(..) | RunEvent::Syscalls(..) | RunEvent::Step(..) => {}
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trail_gets_the_logged_errors_that_are_not_about_connections() {
        let mut recorder = JobRecorder::new(NodeSet::EMPTY);
        for (line, errors) in [("ready", 0), ("ConnectionError: reset", 0), ("recovery failed", 1)]
        {
            recorder.event(Time::ZERO, NodeIndex::new(0), &Event::Logged(line.into()));
            assert_eq!(recorder.trail.errors.len(), errors, "{line}");
        }
    }
}
