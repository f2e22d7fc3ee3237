//! Turns the problems in the ledger into findings, each with the timeline of one affected job.
//!
//! This happens once, at the end of a run. The *ledger* compares the submitted jobs with those that
//! the user's `done` command lists. The *trail* has the packets and log lines that mention each
//! job. Failures are grouped by their `place`, so that names the likely fault and never a job.
//!
//! `Untaken(n)` means that no new job was done after the test had stopped `n` workers on purpose.

use protosim_cluster::history::{Entry, History, output};
use protosim_cluster::machine::reason;
use protosim_cluster::oracle::{Checked, Property};
use protosim_engine::engine::{NodeSet, Time};
use protosim_engine::format;
use protosim_engine::run::{Excuse, Finding, FindingKind, Part, Reservations};

use super::id::JobId;
use super::ledger::{FAILED, Ledger, Problem, STATE, SUBMIT, about};
use super::promise::{Delivery, Jobs};
use super::signature::Evidence;
use super::trail::Trail;

/// The most IDs that a message lists.
const LISTED: usize = 6;

/// Violated when an accepted job is neither done nor failed, although later jobs are done.
pub(super) const NO_LOSS: &str = "no-lost-jobs";
/// Violated when a job is done more than once.
pub(super) const NO_DUPLICATE: &str = "no-duplicate-jobs";
/// Violated when a job is done, but is listed as failed.
const ACCURATE_STATUS: &str = "accurate-job-status";
/// Violated when a worker stops taking jobs, or a job runs only when the next one arrives.
const COMPLETION: &str = "jobs-complete";

impl Jobs {
    /// The properties that the promised delivery implies.
    pub(super) fn properties(&self) -> Vec<Property> {
        let all = [
            (self.delivery != Delivery::AtMostOnce, NO_LOSS, "No accepted job is lost"),
            (self.delivery != Delivery::AtLeastOnce, NO_DUPLICATE, "No job is done twice"),
            (self.has_command(FAILED), ACCURATE_STATUS, "No finished job is listed as failed"),
            (true, COMPLETION, "Workers take new jobs after the faults stop"),
        ];
        let checked = all.into_iter().filter(|(applies, ..)| *applies);
        checked.map(|(_, name, meaning)| Property::new(name, meaning, Checked::AtEnd)).collect()
    }

    /// The duplicates and losses that the promised delivery allows.
    pub(super) fn reservations(&self, history: &History) -> Reservations {
        let (duplicated, lost) = Ledger::of(&history.entries).allowed(self.delivery);
        let mut reservations = Reservations::default();
        for (kind, event, delivery, times) in [
            ("duplicate job", "the workers repeated a job", "at-least-once", duplicated),
            ("lost job", "the workers missed a job", "at-most-once", lost),
        ] {
            let detail = format!("as `{delivery}` allows");
            reservations.excuse(Excuse { kind: kind.into(), event: event.into(), detail, times });
        }
        reservations
    }

    /// One finding for each signature, with the trace of its first job.
    pub(super) fn findings(&self, history: &History, trail: &Trail) -> Vec<Finding> {
        let ledger = Ledger::of(&history.entries);
        let mut findings = Vec::new();
        for (mut finding, jobs) in self.by_signature(&ledger, history, trail) {
            if jobs.len() > 1 {
                let others: Vec<_> = jobs[1..].iter().take(LISTED).map(JobId::to_string).collect();
                let more = if jobs.len() > LISTED + 1 { " and more" } else { "" };
                finding.message.headline +=
                    &format!(" The same goes for {}{more}.", others.join(", "));
            }
            if !ledger.has_results() {
                finding.message.push(Part::prose(
                    "`done` did not list any jobs. If that also happens without faults, check that \
                     it prints the `{id}` of each finished job.",
                ));
            }
            finding.message.extend(trail.timeline(jobs[0], &self.config));
            if let Some(state) = state_output(history, jobs[0]) {
                let state = if state.trim().is_empty() { "(no output)" } else { state };
                finding.message.extend([Part::prose("Its state"), Part::log(state.lines())]);
            }
            if finding.property == NO_LOSS && !self.has_command(FAILED) {
                finding.message.push(Part::prose(
                    "If the queue gave up on purpose, for example after its last retry, list such \
                     jobs with the key `failed`.",
                ));
            }
            findings.push(finding);
        }
        findings
    }

    /// The findings, each with its jobs. Two jobs of one run may be lost to different bugs.
    fn by_signature(
        &self,
        ledger: &Ledger,
        history: &History,
        trail: &Trail,
    ) -> Vec<(Finding, Vec<JobId>)> {
        let mut groups = Vec::<(Finding, Vec<JobId>)>::new();
        for (problem, jobs) in ledger.problems(self.delivery) {
            for job in jobs {
                let finding = self.describe(problem, job, history, trail);
                match groups.iter_mut().find(|(other, _)| other.signature() == finding.signature())
                {
                    Some((_, affected)) => affected.push(job),
                    None => groups.push((finding, vec![job])),
                }
            }
        }
        groups
    }

    /// The part of a signature that tells bugs with the same problem apart.
    fn place(&self, problem: Problem, job: JobId, history: &History, trail: &Trail) -> String {
        let evidence = Evidence { trail, config: &self.config };
        let state = reason::words(state_output(history, job).unwrap_or_default());
        let state = (!state.is_empty()).then(|| format!("state `{state}`"));
        let mut parts = Vec::new();
        match problem {
            Problem::Lost => {
                parts.extend(evidence.last_step(job));
                parts.extend(state);
            }
            Problem::Duplicated => parts.extend(evidence.repeated_step(job)),
            Problem::Misreported => parts.extend(state),
            Problem::Late => {
                parts.push("one job".to_owned());
                parts.extend(evidence.last_step(job));
            }
            // Whether one worker stops or all do depends on how many the fault has hit.
            Problem::Untaken(_) => {
                let mut workers = self.workers.difference(trail.retired);
                if workers.is_empty() {
                    workers = NodeSet::first(self.config.names.servers);
                }
                parts.push("new jobs".to_owned());
                parts.extend(evidence.last_words(workers));
            }
        }
        parts.join(", ")
    }

    /// A finding with only its headline.
    fn describe(&self, problem: Problem, job: JobId, history: &History, trail: &Trail) -> Finding {
        use FindingKind::{NoProgress, Safety};
        let config = &*self.config;
        let within = self.time_for(Ledger::of(&history.entries).job_count());
        let place = self.place(problem, job, history, trail);
        let is_accepted =
            |entry: &&Entry| entry.input == about(SUBMIT, job) && output(entry).is_some();
        let accepted = history.entries.iter().find(is_accepted);
        let when =
            accepted.map(|entry| format::time(Time::from_ns(entry.returned().unsigned_abs())));
        let when = when.map(|time| format!(" at {time}")).unwrap_or_default();
        let undone =
            format!("Job {job} was accepted{when}, but is not done after {within} without faults");

        let (kind, property, message) = match problem {
            Problem::Lost => (Safety, NO_LOSS, format!("{undone}, although later jobs are.")),
            Problem::Duplicated => {
                (Safety, NO_DUPLICATE, format!("Job {job} was done more than once."))
            }
            Problem::Misreported => {
                (Safety, ACCURATE_STATUS, format!("Job {job} was done, but is listed as failed."))
            }
            Problem::Late => {
                let message = format!(
                    "{undone}. It completes only after another job is submitted. \
                     If it just needs more time, raise `within`."
                );
                (NoProgress, COMPLETION, message)
            }
            Problem::Untaken(0) => {
                (NoProgress, COMPLETION, format!("Workers have stopped processing jobs. {undone}."))
            }
            Problem::Untaken(_) => {
                let left = self.workers.difference(trail.retired);
                let [left, retired] =
                    [left, trail.retired].map(|workers| format::nodes(workers, config.names));
                let message = format!(
                    "New jobs are no longer processed by {left}. The test stopped {retired}, which \
                     still worked, to expose this. {undone}."
                );
                (NoProgress, COMPLETION, message)
            }
        };
        let last_call = history.entries.last().map_or(0, |entry| entry.call);
        Finding {
            kind,
            property,
            test: None,
            place,
            message: message.into(),
            at: Time::from_ns(last_call.unsigned_abs()),
        }
    }
}

/// The output of the user's query about a job, if there is such a query.
fn state_output(history: &History, job: JobId) -> Option<&str> {
    let entry = history.entries.iter().find(|entry| entry.input == about(STATE, job))?;
    let text = output(entry).and_then(|output| output.value().as_str());
    Some(text.unwrap_or("(the command failed)"))
}
