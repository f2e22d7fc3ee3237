//! Shrinks a failure while a user waits: shows the progress, and saves each improvement at once.
//!
//! So not even a second Ctrl-C, a CI timeout or a rebuild of the program loses the work.

use std::cell::RefCell;
use std::path::Path;

use protosim_engine::engine::Span;
use protosim_engine::format::{counted, wall};
use protosim_engine::run::{Finding, Runs};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::interrupt::is_interrupted;
use super::{deadline, print_diagnostic};
use crate::scenario::file;
use crate::search::clock::Stopwatch;
use crate::search::shrink::{Budget, NotShrunk, Progress, Shrunk, shrink};

const PROGRESS_INTERVAL: Span = Span::from_secs(5);

/// With costly runs, the share of the time limit after which the explanation gets the rest.
const SEARCH_PERCENT: u64 = 80;

/// Does `work`, whose trials end after `limit`. That leaves three runs of the best scenario: one each
/// for its evidence, its causes and its page.
pub(super) fn limit_trials<T>(system: &System, limit: Span, work: impl FnOnce() -> T) -> T {
    let stopwatch = Stopwatch::start();
    deadline::enforce(&system.cancellation, Runs::Trials, &|| stopwatch.ns() >= limit.as_ns(), work)
}

/// The settings for shrinking one failure.
pub(super) struct Shrinking<'a> {
    pub(super) system: &'a System,
    pub(super) jobs: usize,
    pub(super) limit: Span,
    pub(super) runs_max: u64,
    /// The file for the best scenario so far.
    pub(super) out: Option<&'a Path>,
}

impl Shrinking<'_> {
    /// Shrinks `scenario` while it has the first of its findings that `is_wanted`.
    pub(super) fn run(
        &self,
        scenario: &Scenario,
        is_wanted: &dyn Fn(&Finding) -> bool,
    ) -> Result<Shrunk, NotShrunk> {
        let stopwatch = Stopwatch::start();
        let limit = if self.system.has_costly_runs() {
            self.limit.percent(SEARCH_PERCENT)
        } else {
            self.limit
        };
        let is_over = || {
            is_interrupted()
                || stopwatch.ns() >= limit.as_ns()
                || self.system.host_changes().stop_reason().is_some()
        };
        let since_line = RefCell::new(stopwatch);
        let on_progress = |progress: Progress<'_, Scenario>| {
            if progress.has_improved {
                self.save(progress.best.clone(), scenario);
            }
            // A single test is usually done before a line about its progress would help.
            let is_first = progress.runs == 1 && self.system.tested_command.is_none();
            if since_line.borrow_mut().lap(PROGRESS_INTERVAL) || is_first {
                print_diagnostic(&format!(
                    "shrinking for {}, {}: now at {} (from {}) and {}",
                    wall(stopwatch.ns()),
                    counted(progress.runs, "run"),
                    counted(planned_faults(progress.best), "fault"),
                    planned_faults(scenario),
                    counted(progress.cost, "event"),
                ));
            }
        };
        let budget = Budget { runs_max: self.runs_max, is_over: &is_over, ..Budget::default() };
        shrink(scenario, self.system, is_wanted, self.jobs, budget, &on_progress)
    }

    fn save(&self, mut best: Scenario, original: &Scenario) {
        let Some(out) = self.out else { return };
        best.shrunk_from.get_or_insert(original.seed);
        // It may tell of steps that are gone.
        best.description.clear();
        self.system.record(&mut best);
        // The final result goes to the same file, and the user hears of any error then.
        if let Err(error) = protosim_files::write(out, file::text_of(&best).as_bytes()) {
            tracing::debug!(%error, "cannot save the best scenario so far");
        }
    }
}

/// Other steps are no measure of progress, because shrinking turns drawn requests into steps.
fn planned_faults(scenario: &Scenario) -> u64 {
    scenario.steps.iter().filter_map(|step| step.action.fault()).count() as u64
}
