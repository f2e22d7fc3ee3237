//! Judges the jobs of a run, and tells the story of one that has gone wrong.

use protosim_cluster::history::{Entry, History, output};
use protosim_cluster::oracle::{Checked, Property};
use protosim_engine::engine::{NodeSet, Time};
use protosim_engine::format;
use protosim_engine::run::{Finding, FindingKind};

use super::id::JobId;
use super::ledger::{Ledger, Problem, STATE, SUBMIT, about};
use super::promise::{Delivery, Jobs};
use super::trail::Trail;

/// The most IDs that a message lists.
const LISTED: usize = 6;

const NO_LOSS: &str = "no-lost-jobs";
const NO_DUPLICATE: &str = "no-duplicate-jobs";
const ACCURATE_STATUS: &str = "accurate-job-status";
const COMPLETION: &str = "jobs-complete";

impl Jobs {
    /// The properties that the promised delivery implies.
    pub(super) fn properties(&self) -> Vec<Property> {
        let lists_failed = self.config.machines.iter().any(|it| it.commands.contains_key("failed"));
        let all = [
            (self.delivery != Delivery::AtMostOnce, NO_LOSS, "No accepted job is lost"),
            (self.delivery != Delivery::AtLeastOnce, NO_DUPLICATE, "No job is done twice"),
            (lists_failed, ACCURATE_STATUS, "No finished job is listed as failed"),
            (true, COMPLETION, "Workers take new jobs after the faults stop"),
        ];
        let checked = all.into_iter().filter(|(applies, ..)| *applies);
        checked.map(|(_, name, meaning)| Property::new(name, meaning, Checked::AtEnd)).collect()
    }

    /// One finding for each kind of problem, with the trace of its first job.
    pub(super) fn findings(&self, history: &History, trail: &Trail) -> Vec<Finding> {
        let ledger = Ledger::of(&history.entries);
        let last = history.entries.last().map_or(0, |entry| entry.call);
        let finding = |(problem, jobs): (Problem, Vec<JobId>)| {
            let (kind, property, place, mut message) =
                self.describe(problem, jobs[0], history, trail);
            if jobs.len() > 1 {
                let others: Vec<_> = jobs[1..].iter().take(LISTED).map(JobId::to_string).collect();
                let more = if jobs.len() > LISTED + 1 { " and more" } else { "" };
                message += &format!(" The same goes for {}{more}.", others.join(", "));
            }
            if !ledger.has_results() {
                message += "\n\n`done` lists no job at all. It must print the ID of each finished \
                            job, as `submit` got it in `{id}`.";
            }
            message += &trail.story(jobs[0], &self.config);
            message.extend(state(history, jobs[0]));
            Finding { kind, property, place, message, at: Time::from_ns(last.unsigned_abs()) }
        };
        ledger.problems(self.delivery).into_iter().map(finding).collect()
    }

    /// The kind, the property, the place and the first sentence of a finding.
    fn describe(
        &self,
        problem: Problem,
        job: JobId,
        history: &History,
        trail: &Trail,
    ) -> (FindingKind, &'static str, String, String) {
        use FindingKind::{NoProgress, Safety};
        let (config, within) = (&*self.config, self.within);
        let is_done = matches!(problem, Problem::Duplicated | Problem::Misreported | Problem::Late);
        let fault = trail.fault_of_job(job, is_done, config);
        let is_accepted = |it: &&Entry| it.input == about(SUBMIT, job) && output(it).is_some();
        let accepted = history.entries.iter().find(is_accepted);
        let when = accepted.map(|it| format::time(Time::from_ns(it.returned().unsigned_abs())));
        let when = when.map(|time| format!(" at {time}")).unwrap_or_default();
        let undone =
            format!("Job {job} was accepted{when}, but is not done after {within} without faults");
        match problem {
            Problem::Lost => {
                (Safety, NO_LOSS, fault, format!("{undone}, although later jobs are."))
            }
            Problem::Duplicated => {
                (Safety, NO_DUPLICATE, fault, format!("Job {job} was done more than once."))
            }
            Problem::Misreported => (
                Safety,
                ACCURATE_STATUS,
                fault,
                format!("Job {job} was done, but is listed as failed."),
            ),
            Problem::Late => {
                let message = format!("{undone}. It is done only when a new job has come.");
                (NoProgress, COMPLETION, format!("one job, {fault}"), message)
            }
            Problem::Untaken(0) => {
                let all = Some(self.workers).filter(|workers| !workers.is_empty());
                let all = all.unwrap_or_else(|| NodeSet::first(config.names.servers));
                let place = format!("all jobs, {}", trail.fault_of_workers(all, self));
                (NoProgress, COMPLETION, place, format!("No new job is done any more. {undone}."))
            }
            Problem::Untaken(_) => {
                let left = self.workers.difference(trail.retired);
                let place = format!("a worker, {}", trail.fault_of_workers(left, self));
                let [left, retired] =
                    [left, trail.retired].map(|it| format::nodes(it, config.names));
                let message = format!(
                    "No new job is done by {left}. To show this, the test has stopped {retired} \
                     after a new job there. {undone}."
                );
                (NoProgress, COMPLETION, place, message)
            }
        }
    }
}

/// A paragraph with the output of the user's query about a job.
fn state(history: &History, job: JobId) -> Option<String> {
    let entry = history.entries.iter().find(|entry| entry.input == about(STATE, job))?;
    let text =
        output(entry).and_then(|it| it.value().as_str()).unwrap_or("(the command has failed)");
    let text = if text.trim().is_empty() { "(no output)" } else { text };
    Some(text.lines().fold("\n\nIts state\n".to_owned(), |all, line| all + "\n    " + line))
}
