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
use protosim_engine::run::{Description, Excuse, Finding, FindingKind, Part, Reservations};

use super::excuses::Excuses;
use super::id::JobId;
use super::ledger::{DONE, FAILED, Ledger, Problem, STATE, SUBMIT, about};
use super::promise::{Delivery, Jobs};
use super::signature::{Evidence, LoggedError};
use super::trail::Trail;

/// The most IDs that a message lists.
const LISTED: usize = 6;

/// Violated when an accepted job is neither done nor failed, although later jobs are done.
pub(super) const NO_LOSS: &str = "no-lost-jobs";
/// Violated when a job is done more than once, and nothing excuses that.
pub(super) const NO_DUPLICATE: &str = "no-duplicate-jobs";
/// Violated when a job is done, but is listed as failed.
const ACCURATE_STATUS: &str = "accurate-job-status";
/// Violated when a worker stops taking jobs, or a job runs only when the next one arrives.
const COMPLETION: &str = "jobs-complete";

impl Jobs {
    /// The properties that the promised delivery implies.
    pub(super) fn properties(&self) -> Vec<Property> {
        let (no_loss, no_duplicate) = match self.delivery {
            Delivery::ExactlyOnce => ("No accepted job is lost", "No job is done twice"),
            Delivery::AtLeastOnce => {
                ("No accepted job is lost", "No job is done twice without a reason")
            }
            Delivery::AtMostOnce => {
                ("No accepted job is lost without a reason", "No job is done twice")
            }
        };
        let all = [
            (true, NO_LOSS, no_loss),
            (true, NO_DUPLICATE, no_duplicate),
            (self.has_command(FAILED), ACCURATE_STATUS, "No finished job is listed as failed"),
            (true, COMPLETION, "Workers take new jobs after the faults stop"),
        ];
        let checked = all.into_iter().filter(|(applies, ..)| *applies);
        checked.map(|(_, name, meaning)| Property::new(name, meaning, Checked::AtEnd)).collect()
    }

    /// What the settings allow, and what they leave untested.
    pub(super) fn excuses_in_words(&self) -> Vec<String> {
        let all = [
            (
                self.delivery == Delivery::AtLeastOnce,
                "A job may run twice if a fault or an error has touched it (`at-least-once`).",
            ),
            (
                self.delivery == Delivery::AtMostOnce,
                "A job may be lost if a fault or an error has touched it (`at-most-once`).",
            ),
            (self.retries == 0, "A job that raises or hangs need not be retried (`retries = 0`)."),
            (self.has_command(FAILED), "A job may be missing if `failed` lists it."),
            (!self.is_unique, "Only new IDs are submitted (`unique = false`)."),
        ];
        all.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned()).collect()
    }

    pub(super) fn ledger(&self, entries: &[Entry]) -> Ledger {
        Ledger::of(entries, self.is_unique)
    }

    /// The duplicates and losses that the test has allowed.
    pub(super) fn reservations(&self, history: &History, excuses: Excuses<'_>) -> Reservations {
        let ledger = self.ledger(&history.entries);
        let mut reservations = Reservations::default();
        reservations.excuse(Excuse {
            kind: "duplicate job".to_owned(),
            event: "the workers repeated a job".to_owned(),
            detail: "as `at-least-once` allows".to_owned(),
            times: ledger.duplicates().iter().filter(|job| excuses.may_repeat(**job)).count()
                as u64,
        });
        let detail = match self.delivery {
            Delivery::AtMostOnce => "as `at-most-once` allows",
            Delivery::ExactlyOnce | Delivery::AtLeastOnce => "after its last attempt had failed",
        };
        reservations.excuse(Excuse {
            kind: "lost job".to_owned(),
            event: "the workers missed a job".to_owned(),
            detail: detail.to_owned(),
            times: ledger.excused_losses(),
        });
        reservations
    }

    /// One finding for each signature, with the trace of its first job. A run `is_calm` if it has no
    /// faults.
    pub(super) fn findings(
        &self,
        history: &History,
        trail: &Trail,
        excuses: Excuses<'_>,
        is_calm: bool,
    ) -> Vec<Finding> {
        let ledger = self.ledger(&history.entries);
        let problems = ledger.problems(|job| excuses.may_repeat(job));
        let mut findings = Vec::new();
        for (mut finding, jobs) in self.by_signature(problems, history, trail) {
            if jobs.len() > 1 {
                let others: Vec<_> = jobs[1..].iter().take(LISTED).map(JobId::to_string).collect();
                let more = if jobs.len() > LISTED + 1 { " and more" } else { "" };
                finding.message.headline +=
                    &format!(" The same goes for {}{more}.", others.join(", "));
            }
            // A fault may have stopped the workers before their first job.
            if !ledger.has_results() && is_calm {
                finding.message.push(Part::prose(self.hint_without_results()));
            }
            finding.message.extend(trail.timeline(jobs[0], &self.config));
            if let Some(state) = state_output(history, jobs[0]) {
                let state = if state.trim().is_empty() { "(no output)" } else { state };
                finding.message.extend([Part::prose("Its state:"), Part::log(state.lines())]);
            }
            finding.message.extend(self.hint(finding.property, jobs[0], trail).map(Part::prose));
            findings.push(finding);
        }
        findings
    }

    fn hint_without_results(&self) -> &'static str {
        if self.has_command(DONE) {
            "`done` did not list any jobs. Check that it prints the `{id}` of each finished job."
        } else {
            "No worker printed `done ID`. Let each job print that line, or call \
             `protosim_job.run(id)`."
        }
    }

    /// Says why the test does not allow what has happened to a job, or how it could.
    fn hint(&self, property: &str, job: JobId, trail: &Trail) -> Option<&'static str> {
        Some(match (property, self.delivery) {
            (NO_DUPLICATE, _) if self.is_unique && trail.is_resubmitted(job) => {
                "Its ID was submitted more than once, and `unique` says that it must run only once."
            }
            (NO_DUPLICATE, Delivery::AtLeastOnce) => {
                "`at-least-once` does not excuse this: no fault or error has touched the job, its \
                 worker or its broker."
            }
            (NO_LOSS, Delivery::AtMostOnce) => {
                "`at-most-once` does not excuse this: no fault or error has touched the job, its \
                 worker or its broker."
            }
            (NO_LOSS, _) if !self.has_command(FAILED) => {
                "If the queue gave up on purpose, for example after its last retry, print \
                 `abandoned ID`, or list such jobs with the key `failed`."
            }
            _ => return None,
        })
    }

    /// The findings, each with its jobs. Two jobs of one run may be lost to different bugs.
    fn by_signature(
        &self,
        problems: Vec<(Problem, Vec<JobId>)>,
        history: &History,
        trail: &Trail,
    ) -> Vec<(Finding, Vec<JobId>)> {
        let mut groups = Vec::<(Finding, Vec<JobId>)>::new();
        for (problem, jobs) in problems {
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
                parts.push("new jobs".to_owned());
                parts.extend(self.last_words(trail).map(LoggedError::describe));
            }
        }
        parts.join(", ")
    }

    /// The error that the workers which should take new jobs have logged since their last job.
    fn last_words<'a>(&'a self, trail: &'a Trail) -> Option<&'a LoggedError> {
        let mut workers = self.workers.difference(trail.retired);
        if workers.is_empty() {
            workers = NodeSet::first(self.config.names.servers);
        }
        Evidence { trail, config: &self.config }.last_words(workers)
    }

    /// A finding without the evidence about its job.
    fn describe(&self, problem: Problem, job: JobId, history: &History, trail: &Trail) -> Finding {
        use FindingKind::{NoProgress, Safety};
        let config = &*self.config;
        let within = self.time_for(self.ledger(&history.entries).job_count());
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
        let mut message = Description::new(message);
        if let Problem::Untaken(_) = problem {
            message.extend(self.last_words(trail).map(|error| Part::prose(error.sentence(config))));
        }
        let last_call = history.entries.last().map_or(0, |entry| entry.call);
        Finding {
            kind,
            property,
            test: None,
            place,
            message,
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
