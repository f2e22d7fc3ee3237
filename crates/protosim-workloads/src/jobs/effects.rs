//! Compares the effects of each finished job with those that it has in a fault-free twin.
//!
//! A workflow can report success although a recovery has skipped or repeated one of its steps. The
//! user's `effects` command prints a line for each effect. The twin starts before the first fault
//! of the run, and gets the same jobs. So the test needs no model of the workflow.

use std::collections::{BTreeMap, BTreeSet};

use protosim_cluster::history::{Entry, History, output};
use protosim_cluster::machine::reason;
use protosim_engine::engine::Time;
use protosim_engine::run::{Description, Finding, FindingKind, Labeled, Part};

use super::id::JobId;
use super::ledger::{EFFECTS, Ledger};
use super::promise::{Delivery, Jobs};
use super::trail::Trail;

/// Violated when a finished job has other effects than it has without faults.
pub(super) const SAME_EFFECTS: &str = "same-job-effects";

/// How often each line occurs. Their order does not count, because steps may run in parallel.
type Lines = BTreeMap<String, u32>;

/// The last output of `effects` for the jobs that were done by then.
#[derive(Debug, Default)]
pub(super) struct JobEffects {
    by_job: BTreeMap<JobId, Lines>,
    listed_at: Time,
}

impl JobEffects {
    /// It has no jobs if the run has ended before that command.
    pub(super) fn of(history: &History) -> Self {
        let entries = &history.entries;
        let is_listing =
            |entry: &Entry| entry.input.function() == EFFECTS && output(entry).is_some();
        let Some(last) = entries.iter().rposition(is_listing) else { return Self::default() };
        let ledger = Ledger::of(&entries[..=last]);
        Self {
            by_job: ledger.finished().map(|job| (job, lines_of(job, ledger.effects()))).collect(),
            listed_at: Time::from_ns(entries[last].call.unsigned_abs()),
        }
    }

    pub(super) fn is_listed(&self) -> bool {
        self.listed_at > Time::ZERO
    }

    pub(super) fn jobs(&self) -> Vec<JobId> {
        self.by_job.keys().copied().collect()
    }

    /// Whether no line names a finished job.
    pub(super) fn is_blank(&self) -> bool {
        self.by_job.values().all(Lines::is_empty)
    }

    /// One finding for each distinct way in which a job differs from its `twin`.
    pub(super) fn compare(&self, twin: &Self, jobs: &Jobs, trail: &Trail) -> Vec<Finding> {
        let mut findings = Vec::<Finding>::new();
        for (job, actual) in &self.by_job {
            let Some(expected) = twin.by_job.get(job) else { continue };
            let mut place = None;
            let mut rows = Vec::new();
            for line in BTreeSet::from_iter(expected.keys().chain(actual.keys())) {
                let count = |lines: &Lines| lines.get(line).copied().unwrap_or(0);
                let difference = difference(jobs.delivery, count(expected), count(actual));
                rows.push(Labeled::new(difference.unwrap_or("ok"), line));
                if let Some(difference) = difference {
                    place.get_or_insert_with(|| format!("{difference} `{}`", words(line)));
                }
            }
            let Some(place) = place else { continue };
            if findings.iter().any(|earlier| earlier.place == place) {
                continue;
            }
            let headline =
                format!("Job {job} is done, but has other effects than it has without faults:");
            let mut message = Description::new(headline).with(Part::Table { title: None, rows });
            if actual.keys().any(|line| !expected.contains_key(line)) {
                let hint = "If a value may differ between runs, leave it out of `effects`.";
                message.push(Part::prose(hint));
            }
            message.extend(trail.timeline(*job, &jobs.config));
            let kind = FindingKind::Safety;
            findings.push(Finding {
                kind,
                property: SAME_EFFECTS,
                place,
                message,
                at: self.listed_at,
            });
        }
        findings
    }
}

fn lines_of(job: JobId, text: &str) -> Lines {
    let mut lines = Lines::new();
    for line in text.lines().filter(|line| JobId::find(line.as_bytes()).any(|other| other == job)) {
        *lines.entry(line.trim().to_owned()).or_default() += 1;
    }
    lines
}

/// The constant words of an effect. They include those of a path, which often names the step.
fn words(line: &str) -> String {
    reason::words(&line.replace('/', " "))
}

/// What is wrong with an effect that has occurred `actual` times, if anything.
fn difference(delivery: Delivery, expected: u32, actual: u32) -> Option<&'static str> {
    if expected == 0 {
        Some("unexpected")
    } else if actual < expected && delivery != Delivery::AtMostOnce {
        Some("missing")
    } else if actual > expected && delivery != Delivery::AtLeastOnce {
        Some("repeated")
    } else {
        None
    }
}
