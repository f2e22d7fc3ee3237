//! Writes results and failures to disk while a sweep continues, so that they survive a kill.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::PathBuf;

use protosim_engine::explain::Explanation;
use protosim_engine::report::json::EventRecord;
use protosim_engine::report::summary::{SEEDS_PER_SIGNATURE, Summary};
use protosim_engine::report::text::FailureContext;
use protosim_engine::run::Outcome;
use protosim_engine::system::System;

use super::run::command_of_seed;
use crate::search::artefacts::{self, Directory, Evidence, FAILURES, SHRUNK};
use crate::search::settings::Settings;
use crate::search::shards::{RESULTS, Results};

/// Events that the threads of a sweep send to the writer.
#[derive(Debug)]
pub(super) enum SweepEvent {
    /// The number of finished seeds.
    Progress(u64),
    /// A seed did not pass.
    Outcome(Box<Outcome>),
    /// The results up to now. Their failures were sent before.
    Results(Box<Results>),
}

/// Collects the failures of a sweep.
#[derive(Debug)]
pub(super) struct FailureWriter {
    system: System,
    /// `None` if it cannot be created.
    directory: Option<Directory>,
    settings: Settings,
    /// The shortest failures of each signature, and their directories.
    failures: BTreeMap<u64, BTreeMap<(u64, u64), Option<PathBuf>>>,
    /// A seed whose second run differed from the first one.
    pub(super) nondeterministic: Option<u64>,
    /// The first error of the file system. Failures are reported nevertheless.
    error: Option<io::Error>,
}

impl FailureWriter {
    /// A writer to `directory`, which already has the failures in `earlier`.
    pub(super) fn new(
        directory: io::Result<Directory>,
        system: &System,
        settings: Settings,
        earlier: &Summary,
    ) -> Self {
        let (directory, error) = match directory {
            Ok(directory) => (Some(directory), None),
            Err(error) => (None, Some(error)),
        };
        let mut failures = BTreeMap::<u64, BTreeMap<_, _>>::new();
        for failure in earlier.failures.values().flatten() {
            let path = directory
                .as_ref()
                .map(|directory| artefacts::directory_in_sweep(directory, failure));
            let rank = (failure.events, failure.seed.number());
            failures.entry(failure.finding.signature()).or_default().insert(rank, path);
        }
        let system = system.clone();
        Self { system, directory, settings, failures, nondeterministic: None, error }
    }

    /// Removes the failures that a killed process has written after its last results. The sweep
    /// will find them again.
    pub(super) fn remove_unlisted(&mut self) {
        let Some(directory) = &self.directory else { return };
        let is_listed = |path: &PathBuf| {
            self.failures.values().flat_map(BTreeMap::values).flatten().any(|kept| kept == path)
        };
        let failures = fs::read_dir(directory.path().join(FAILURES)).into_iter().flatten();
        let paths = failures.filter_map(|entry| Some(entry.ok()?.path()));
        let removed = paths
            .filter(|path| !is_listed(path) && !path.join(SHRUNK).exists())
            .try_for_each(fs::remove_dir_all);
        self.remember(removed);
    }

    /// Handles all events until the sweep has ended.
    pub(super) fn handle_all(mut self, events: impl IntoIterator<Item = SweepEvent>) -> Self {
        for event in events {
            match event {
                SweepEvent::Progress(done) => self.note(&EventRecord::progress(done)),
                SweepEvent::Results(results) => self.write_results(&results),
                SweepEvent::Outcome(outcome) => {
                    if let Some(record) = EventRecord::of(&outcome) {
                        self.note(&record);
                    }
                    self.keep(&outcome);
                }
            }
        }
        self
    }

    /// Appends a record to the directory of the sweep.
    pub(super) fn note(&mut self, record: &EventRecord) {
        let noted = self.directory.as_mut().map_or(Ok(()), |directory| directory.note(record));
        self.remember(noted);
    }

    /// Writes the results, from which the sweep can be resumed.
    pub(super) fn write_results(&mut self, results: &Results) {
        let write = |directory: &Directory| directory.write_record(RESULTS, results);
        let written = self.directory.as_ref().map_or(Ok(()), write);
        self.remember(written);
    }

    fn remember(&mut self, result: io::Result<()>) {
        if let Err(error) = result {
            self.error.get_or_insert(error);
        }
    }

    fn keep(&mut self, outcome: &Outcome) {
        let Some(finding) = outcome.finding() else { return };
        let rank = (outcome.counters.events, outcome.seed.number());
        let failures = self.failures.entry(finding.signature()).or_default();
        let shorter = failures.range(..rank).count();
        if shorter >= SEEDS_PER_SIGNATURE {
            return;
        }
        let overrides = self.settings.of(outcome.seed);
        let scenario = self.system.draw(outcome.seed, &overrides);
        let evidence = Evidence::collect(&self.system, &scenario, outcome);
        if !evidence.is_same(outcome) {
            self.nondeterministic = self.nondeterministic.or(Some(rank.1));
        }
        let path = self.directory.as_ref().map(|directory| {
            artefacts::failure_directory(directory.path(), &scenario, finding, &overrides.flags())
        });
        let written = path.as_ref().map_or(Ok(()), |path| {
            let context = FailureContext {
                explanation: Explanation::of(&self.system, &scenario, outcome),
                by_seed: Some(command_of_seed(&self.system, outcome.seed, self.settings)),
                kept: Some(artefacts::kept_at(path)),
            };
            evidence.write(path, &scenario, &context)
        });
        failures.insert(rank, path);
        let is_full = failures.len() > SEEDS_PER_SIGNATURE;
        let longest = if is_full { failures.pop_last() } else { None };
        let removed = match longest.and_then(|(_, path)| path) {
            // The shrunk scenario stays, so that each signature is shrunk once.
            Some(path) if path.exists() && !path.join(SHRUNK).exists() => fs::remove_dir_all(path),
            Some(_) | None => Ok(()),
        };
        self.remember(written.and(removed));
    }

    /// The directory of the sweep, and the first error of the file system.
    pub(super) fn into_parts(self) -> (Option<Directory>, Option<io::Error>) {
        (self.directory, self.error)
    }
}
