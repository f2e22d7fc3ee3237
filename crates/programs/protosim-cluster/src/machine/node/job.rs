//! The simulator's side of the module `protosim_job`, through which a worker can run its jobs.
//!
//! The module prints a line when a job starts, and soon afterwards asks for the job's fault. So a
//! fault that the start triggers already applies. The answer is a file, which every process and
//! thread of the worker can read.

use protosim_engine::engine::NodeIndex;
use protosim_engine::faults::JobFailure;

use super::Node;
use crate::config::FaultKind;
use crate::machine::event::Event;

/// Precedes the message and the ID of the job. An unfinished line of the program may come first.
const MARKER: &str = "protosim-job ";

impl Node {
    /// Takes a line of a program. Returns whether it is a message of the module.
    pub(super) fn on_job_line(&mut self, line: &str) -> bool {
        let message = line.split_once(MARKER).and_then(|(_, rest)| rest.split_once(' '));
        let Some((message, job)) = message else { return false };
        if !job.bytes().all(|byte| byte.is_ascii_digit()) {
            return false;
        }
        let failure = match message {
            "start" => {
                self.machine.emit(Event::JobStarted(job.to_owned()));
                return true;
            }
            "ask" => self.strike(job),
            "wait" => {
                let is_held = self.run_context.job_faults.borrow().holds(self.index(), job);
                is_held.then_some(JobFailure::Hang)
            }
            _ => return false,
        };
        let answer = match failure {
            None => "run",
            Some(JobFailure::Error) => "error",
            Some(JobFailure::Hang) => "hang",
            Some(JobFailure::Kill) => "kill",
        };
        let path = format!("/run/protosim/job-{job}");
        if let Err(error) = self.machine.kernel.install(&path, Some(answer.as_bytes()), 0o644) {
            tracing::debug!(%error, "a job gets no answer, and so runs without a fault");
        }
        true
    }

    fn strike(&mut self, job: &str) -> Option<JobFailure> {
        let how = self.run_context.job_faults.borrow_mut().strike(self.index(), job)?;
        self.machine.supervisor.encountered.push(FaultKind::Job);
        self.machine.emit(Event::JobFailed(job.to_owned(), how));
        if how == JobFailure::Kill {
            self.machine.supervisor.allow_exits();
        }
        Some(how)
    }

    fn index(&self) -> NodeIndex {
        let name = &self.supervisor().config.name;
        let mut all = NodeIndex::first(self.run_context.nodes);
        let is_own = |node: &NodeIndex| self.run_context.config.name(node.number()) == name;
        all.find(is_own).expect("a node is a machine of its cluster")
    }
}
