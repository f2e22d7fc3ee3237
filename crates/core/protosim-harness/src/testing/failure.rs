//! The report of a test: that of the command line, with commands for `cargo test`.
//!
//! A `Sweep` hands its failing runs to the [`Reporter`], which shrinks them and writes their files.
//! The test then panics with the text of the resulting [`Failed`].

use std::fmt;
use std::path::Path;
use std::sync::Once;

use protosim_engine::run::{Finding, Outcome, Part, Verdict};
use protosim_engine::scenario::Scenario;

use super::environment::Environment;
use super::{Sweep, say, say_uncaptured};
use crate::explain::{Explanation, decision};
use crate::report::color::Palette;
use crate::report::event_at::SharedText;
use crate::report::grid::{Detail, Grid};
use crate::report::text::{self, NextStep};
use crate::scenario::file;
use crate::search::artefacts::{SCENARIO, SHRUNK, failure_directory};
use crate::search::clock::{PROGRESS, Stopwatch};
use crate::search::regressions;
use crate::search::report::{Launcher as _, Report};
use crate::search::shrink::{Budget, End, Shrunk, shrink};

/// The reason why a sweep failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{text}")]
pub struct Failed {
    /// The report, with commands that reproduce the failure.
    pub text: String,
    /// The shrunk scenario, if a seed failed.
    pub shrunk: Option<Box<Shrunk>>,
}

impl Failed {
    pub(super) fn because(reason: impl fmt::Display) -> Self {
        Self { text: reason.to_string(), shrunk: None }
    }
}

/// A run that did not pass, after the attempt to shrink it.
struct FailedRun {
    scenario: Scenario,
    outcome: Outcome,
    /// `None` if the run has no verdict, or does not repeat.
    shrunk: Option<Shrunk>,
    shrinking_ns: u64,
}

/// Reports the runs of a sweep.
pub(super) struct Reporter<'a> {
    pub(super) sweep: &'a Sweep,
    pub(super) environment: &'a Environment,
}

impl Reporter<'_> {
    /// Prints a run. Fails instead if it is the file at `path`, which expects another result.
    pub(super) fn single(
        &self,
        scenario: Scenario,
        outcome: Outcome,
        path: Option<&Path>,
    ) -> Result<(), Failed> {
        let system = &self.sweep.system;
        let unmet = path.and_then(|path| regressions::unmet(system, path, &scenario, &outcome));
        let trace = self.trace(&scenario);
        let mut report = Report::new(system, self.environment, scenario, outcome);
        let Some(unmet) = unmet else {
            say(&(trace + &self.text(report)));
            return Ok(());
        };
        report.note = text::row("expected", &unmet.expected) + &text::row("found", &unmet.found);
        Err(Failed::because(format!("\n{trace}{}", self.text(report))))
    }

    /// The report of the run that shrinks to the smallest scenario.
    pub(super) fn smallest(&self, runs: Vec<(Scenario, Outcome)>) -> Failed {
        let stopwatch = Stopwatch::start();
        let limit = self.sweep.options.shrink_limit;
        let is_over = || limit.is_some_and(|limit| stopwatch.ns() > limit.as_ns());
        let shrink = |(scenario, outcome)| self.shrink(scenario, outcome, &is_over);
        let mut runs: Vec<FailedRun> = runs.into_iter().map(shrink).collect();

        // Failures that could not be shrunk come last.
        runs.sort_by_key(|run| {
            let size = run.shrunk.as_ref().map(|shrunk| shrunk.size);
            size.map_or((u64::MAX, 0), |size| (size.faults + size.requests, size.events))
        });

        // A report takes hundreds of further runs, so the other seeds are only named.
        let mut smallest = self.report(runs.remove(0), &is_over);
        for run in runs {
            let property = run.outcome.finding().map_or("no verdict", |finding| finding.property);
            let name = format!("{} ({property})", run.outcome.name());
            smallest.text += &text::row("also fails", &name);
        }
        smallest
    }

    /// Shrinks a run that did not pass.
    fn shrink(
        &self,
        scenario: Scenario,
        outcome: Outcome,
        is_over: &(dyn Fn() -> bool + Sync),
    ) -> FailedRun {
        let Sweep { system, options, .. } = self.sweep;
        let Some(finding) = outcome.finding() else {
            return FailedRun { scenario, outcome, shrunk: None, shrinking_ns: 0 };
        };

        // A test that is killed while it shrinks has at least said how to repeat the run.
        let announcement = format!(
            "{} violates {}: shrinking\n  {}\n  {}",
            outcome.name(),
            finding.property,
            Explanation::brief(system, &outcome).title,
            self.first_command(&scenario, &outcome),
        );
        say(&announcement);
        let stopwatch = Stopwatch::start();
        let repetition = Once::new();
        let is_over = || {
            // `cargo test` holds that back until the end, so a slow test would seem to hang.
            if stopwatch.ns() > PROGRESS.as_ns() {
                repetition.call_once(|| say_uncaptured(&announcement));
            }
            is_over()
        };
        let budget =
            Budget { runs_max: options.shrink_runs, is_over: &is_over, ..Budget::default() };
        let is_same = |other: &Finding| other.is_form_of(finding);
        let shrunk = shrink(&scenario, system, &is_same, options.jobs, budget, &|_| {}).ok();
        FailedRun { scenario, outcome, shrunk, shrinking_ns: stopwatch.ns() }
    }

    /// The command that repeats a run as it was found. A branch is written to a file for that.
    fn first_command(&self, scenario: &Scenario, outcome: &Outcome) -> String {
        if !outcome.is_branch {
            return self.environment.by_seed(scenario.seed, &self.sweep.overrides);
        }
        let path = self.environment.out.join(format!("branch-{:032x}.json", outcome.trace_hash));
        match file::write(&path, scenario) {
            Ok(()) => self.environment.by_file(&path, None),
            Err(error) => format!("the scenario was not written: {error}"),
        }
    }

    /// Writes down a run that did not pass, and reports it.
    fn report(&self, run: FailedRun, is_over: &dyn Fn() -> bool) -> Failed {
        let Sweep { system, overrides, .. } = self.sweep;
        let FailedRun { scenario, outcome, shrunk, shrinking_ns } = run;
        let trace = self.trace(&scenario);
        let is_branch = outcome.is_branch;
        let Some(finding) = outcome.finding().cloned() else {
            let label = if is_branch { "reproduce" } else { "by seed" };
            let step = NextStep::new(label, self.first_command(&scenario, &outcome));
            let mut report = Report::new(system, self.environment, scenario, outcome);
            report.context.next_steps.push(step);
            return Failed::because(format!("\n{trace}{}", self.text(report)));
        };
        let directory =
            self.environment.out.join(failure_directory(scenario.seed, &finding, overrides));

        let (mut report, name) = if let Some(shrunk) = &shrunk {
            if let Err(error) = file::write(&directory.join(SCENARIO), &scenario) {
                tracing::debug!(%error, "the original scenario is not kept");
            }
            let mut report = Report::of_shrunk(system, self.environment, shrunk, shrinking_ns);
            // A test that limits the runs of the shrinker stays fast.
            let runs = (decision::RUNS / system.run_cost).min(shrunk.runs / 2);
            report.add_decision(runs, is_over);
            if shrunk.end == End::Stopped {
                report.note +=
                    "  Time ran out. To shrink further, use `--release` or `.shrink_runs`.\n";
            }
            (report, SHRUNK)
        } else {
            let mut report = Report::new(system, self.environment, scenario, outcome);
            report.note += "  Not shrunk, because the code under test is not deterministic.\n";
            (report, SCENARIO)
        };

        // Shrinking may have removed the branches, but the seed still does not repeat the failure.
        if !is_branch {
            report.add_seed(overrides);
        }
        let page = match report.write_file(&directory.join(name)) {
            Ok(()) => format!("open {} beside that file", name.replace(".json", ".html")),
            Err(error) => format!("not written: {}: {error}", directory.display()),
        };
        report.context.next_steps.push(NextStep::new("report", page));
        Failed { text: format!("\n{trace}{}", self.text(report)), shrunk: shrunk.map(Box::new) }
    }

    /// The text of a report, with the glossary of its finding.
    fn text(&self, mut report: Report<'_>) -> String {
        if let Verdict::Fail(finding) = &mut report.outcome.verdict {
            let glossary = self.sweep.system.glossary(&report.scenario, finding);
            finding.message.push(Part::preformatted(glossary));
        }
        report.text(0, Palette::Plain)
    }

    /// The trace of the run, if the environment asks for it.
    fn trace(&self, scenario: &Scenario) -> String {
        if !self.environment.is_traced {
            return String::new();
        }
        let text = SharedText::default();
        let grid = || Grid::new(Box::new(text.clone()), Detail::Grid, scenario.names());
        let (_, mut grid) = self.sweep.system.runner().run_watched(scenario, grid);
        grid.finish();
        format!("{}\n", String::from_utf8_lossy(&text.take()))
    }
}
