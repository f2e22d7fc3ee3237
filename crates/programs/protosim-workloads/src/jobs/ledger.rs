//! Keeps account of the jobs that were submitted and listed, and finds the discrepancies.
//!
//! The first client uses a ledger to decide when it is done, and the verdict builds another one from
//! the history. A *probe* is a job that tests a worker after the faults, in one *round* per worker.
//!
//! A *listing* is the output of the user's commands `done` and `failed`. The operations in the
//! history are named after these commands.

use std::collections::{BTreeMap, BTreeSet};

use protosim_cluster::history::{Entry, Operation, Output, output};
use serde_json::Value;

use super::id::JobId;

pub(super) const SUBMIT: &str = "submit";
pub(super) const DONE: &str = "done";
pub(super) const FAILED: &str = "failed";
pub(super) const STATE: &str = "state";

/// The field of a listing after which no job may take any longer.
pub(super) const OVERDUE: &str = "overdue";

/// The field of a listing with the jobs that need not be done.
pub(super) const OPTIONAL: &str = "optional";

/// The field of a listing that a scenario requests. Its jobs need not be listed again, because their
/// records may expire when time passes.
const INTERIM: &str = "interim";

/// The output of `done` and `failed`.
#[derive(Clone, Debug, Default)]
struct Lists {
    /// How often each job was done.
    done: BTreeMap<JobId, u32>,
    failed: BTreeSet<JobId>,
}

/// What can be wrong with a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Problem {
    /// The job is never done, although later ones are.
    Lost,
    /// The job is done more often than it was submitted.
    Duplicated,
    /// The job is done, and listed as failed.
    Misreported,
    /// The job is done only after its time, when a later one has come.
    Late,
    /// The job is a probe of this round, and no probe of the round is done.
    Untaken(u32),
}

impl Problem {
    /// Selects the affected jobs that may each have a cause of their own.
    pub(super) fn examined(self, jobs: &[JobId]) -> &[JobId] {
        if let Self::Untaken(_) = self { &jobs[..1] } else { jobs }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Ledger {
    /// Whether a second submission of an ID must not run its job again.
    is_unique: bool,
    /// How often each job may be done: once for each submission, unless IDs are unique.
    submitted: BTreeMap<JobId, u32>,
    /// The jobs whose `submit` has succeeded. The others may or may not be done.
    accepted: BTreeSet<JobId>,
    /// The jobs that need not be done, even if they were accepted.
    optional: BTreeSet<JobId>,
    latest: Lists,
    /// The lists before the first probe. Stopping a worker after that is not a fair fault.
    drained: Option<Lists>,
    /// The round of the latest probe.
    round: u32,
    /// Whether the time of the latest probe is up.
    is_overdue: bool,
}

/// The operation of a command that takes a job.
pub(super) fn about(function: &str, job: JobId) -> Operation {
    Operation::of(format!("{function} {job}"))
}

pub(super) fn interim_listing(function: &str) -> Operation {
    Operation::new(function.to_owned(), [("f", function.into()), (INTERIM, true.into())])
}

pub(super) fn job_of(operation: &Operation) -> Option<JobId> {
    JobId::find(operation.text.as_bytes()).next()
}

/// The jobs in the output of a listing. A row may have the ID of its job in several columns.
pub(super) fn listing(lines: &[String]) -> Output {
    let jobs = lines.iter().flat_map(|line| {
        let mut jobs: Vec<_> = JobId::find(line.as_bytes()).collect();
        if jobs.iter().all(|job| *job == jobs[0]) {
            jobs.truncate(1);
        }
        jobs
    });
    let jobs: Vec<Value> = jobs.filter_map(|job| job.to_string().parse().ok()).collect();
    let text = protosim_engine::format::counted(jobs.len() as u64, "job");
    Output::new(text, [("output", jobs.into())])
}

impl Ledger {
    pub(super) fn of(entries: &[Entry], is_unique: bool) -> Self {
        let mut ledger = Self { is_unique, ..Self::default() };
        for entry in entries {
            ledger.record(&entry.input, output(entry));
        }
        ledger
    }

    /// The number of submitted jobs, apart from the probes.
    pub(super) fn job_count(&self) -> u64 {
        self.submitted.keys().filter(|job| job.round().is_none()).count() as u64
    }

    /// Takes an operation, and its result if it has succeeded.
    pub(super) fn record(&mut self, operation: &Operation, output: Option<&Output>) {
        let listed = output.map(|output| output.value().to_string()).unwrap_or_default();
        let listed = JobId::find(listed.as_bytes());
        match (operation.function(), job_of(operation), output) {
            (SUBMIT, Some(job), _) => {
                let runs = self.submitted.entry(job).or_default();
                *runs = if self.is_unique { 1 } else { *runs + 1 };
                if output.is_some() {
                    self.accepted.insert(job);
                }
                if let Some(round) = job.round() {
                    self.drained.get_or_insert_with(|| self.latest.clone());
                    self.round = round;
                    self.is_overdue = false;
                }
            }
            (DONE | FAILED, ..) if operation.field(INTERIM) == true => {
                for job in listed {
                    self.accepted.remove(&job);
                }
            }
            (DONE, _, Some(_)) => {
                self.is_overdue = operation.field(OVERDUE) == true;
                self.optional =
                    JobId::find(operation.field(OPTIONAL).to_string().as_bytes()).collect();
                self.latest.done.clear();
                for job in listed {
                    *self.latest.done.entry(job).or_default() += 1;
                }
            }
            (FAILED, _, Some(_)) => self.latest.failed = listed.collect(),
            _ => {}
        }
    }

    /// The accepted jobs that are on neither list, apart from probes.
    fn unlisted(&self, lists: &Lists) -> Vec<JobId> {
        let is_listed = |job: &JobId| lists.done.contains_key(job) || lists.failed.contains(job);
        self.accepted
            .iter()
            .copied()
            .filter(|job| job.round().is_none() && !is_listed(job))
            .collect()
    }

    /// The unlisted jobs that must be done.
    fn open(&self, lists: &Lists) -> Vec<JobId> {
        let mut jobs = self.unlisted(lists);
        jobs.retain(|job| !self.optional.contains(job));
        jobs
    }

    /// The number of accepted jobs that are not done, and need not be.
    pub(super) fn excused_losses(&self) -> u64 {
        self.unlisted(&self.latest).len() as u64 - self.open_count()
    }

    /// The jobs that are done more often than they were submitted.
    fn duplicated(&self, lists: &Lists) -> Vec<JobId> {
        let is_extra = |job, count| self.submitted.get(job).is_some_and(|most| count > most);
        let extra = lists.done.iter().filter(|(job, count)| is_extra(*job, *count));
        extra.map(|(job, _)| *job).collect()
    }

    pub(super) fn has_duplicates(&self) -> bool {
        !self.duplicated(&self.latest).is_empty()
    }

    /// The accepted jobs that are still missing.
    pub(super) fn missing(&self) -> Vec<JobId> {
        self.open(&self.latest)
    }

    pub(super) fn open_count(&self) -> u64 {
        self.missing().len() as u64
    }

    pub(super) fn is_drained(&self) -> bool {
        self.open_count() == 0
    }

    /// A probe of this round that is done.
    pub(super) fn served(&self, round: u32) -> Option<JobId> {
        self.latest.done.keys().copied().find(|job| job.round() == Some(round))
    }

    pub(super) fn has_failed(&self, job: JobId) -> bool {
        self.latest.failed.contains(&job)
    }

    /// Whether `done` has ever listed a job.
    pub(super) fn has_results(&self) -> bool {
        !self.latest.done.is_empty()
    }

    /// The jobs that were duplicated before the first probe.
    pub(super) fn duplicates(&self) -> Vec<JobId> {
        self.drained.as_ref().map(|drained| self.duplicated(drained)).unwrap_or_default()
    }

    /// Whether the latest probe has had all its time, and no worker has done it.
    pub(super) fn has_untaken_probe(&self) -> bool {
        self.drained.is_some() && self.is_overdue && self.served(self.round).is_none()
    }

    /// The problems that are certain by now, each with its jobs.
    pub(super) fn problems(
        &self,
        may_repeat: impl Fn(JobId) -> bool,
    ) -> Vec<(Problem, Vec<JobId>)> {
        let Some(drained) = &self.drained else { return Vec::new() };
        let mut problems = Vec::new();
        if self.has_untaken_probe() {
            // If not even the first probe is done, the open jobs are stuck for the same reason.
            let mut stuck = if self.round == 0 { self.open(&self.latest) } else { Vec::new() };
            stuck.extend(self.accepted.iter().filter(|job| job.round() == Some(self.round)));
            problems.push((Problem::Untaken(self.round), stuck));
        }

        // A job only counts as lost once a probe has shown that the workers are alive.
        if self.served(0).is_some() {
            let lost = self.open(&self.latest);
            let mut late = self.open(drained);
            late.retain(|job| !lost.contains(job));
            // The probe may have woken a job that is still running.
            if self.is_overdue {
                problems.push((Problem::Lost, lost));
            }
            problems.push((Problem::Late, late));
        }

        let mut duplicates = self.duplicates();
        duplicates.retain(|job| !may_repeat(*job));
        problems.push((Problem::Duplicated, duplicates));

        let both = drained.failed.iter().filter(|job| drained.done.contains_key(job));
        problems.push((Problem::Misreported, both.copied().collect()));
        problems.retain(|(_, jobs)| !jobs.is_empty());
        problems
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::listing;

    #[test]
    fn job_counts_once_for_each_row_even_in_several_columns() {
        let rows = ["row 7700001 with key 7700001", "7700002", "7700002"].map(str::to_owned);
        assert_eq!(*listing(&rows).value(), json!([7_700_001, 7_700_002, 7_700_002]));
    }
}
