//! The report of a test: the report of the command line, with commands for `cargo test`.

use std::path::Path;

use protosim_engine::explain::Explanation;
use protosim_engine::explain::decision::{self, Decision};
use protosim_engine::format::{count, counted};
use protosim_engine::report::event_at::SharedText;
use protosim_engine::report::grid::{Detail, Grid};
use protosim_engine::report::summary::Summary;
use protosim_engine::report::text::{self, FailureContext};
use protosim_engine::run::{Finding, NOT_SIMULATED, Outcome, Verdict};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::environment::Environment;
use super::{Failed, Sweep, is_pass};
use crate::scenario::file;
use crate::search::artefacts;
use crate::search::shrink::{Budget, End, NotShrunk, Shrunk, shrink};

/// A line about a sweep that passed.
pub(super) fn passed(summary: &Summary) -> String {
    let faults: u64 = summary.faults.iter().sum();
    let mut text = format!(
        "PASS  {}, {} answered, {}",
        counted(summary.seeds, "seed"),
        counted(summary.requests, "request"),
        counted(faults, "fault")
    );
    for (caveat, seeds) in &summary.caveats {
        text += &format!("\n  caveat in {}: {caveat}", counted(*seeds, "seed"));
    }
    text.extend(summary.coverage.not_simulated().map(|all| format!("\n  {NOT_SIMULATED}{all}")));
    text
}

/// Reports the runs of a sweep.
pub(super) struct Reporter<'a> {
    pub(super) sweep: &'a Sweep,
    pub(super) environment: &'a Environment,
}

impl Reporter<'_> {
    /// The command to try after a short sweep has passed.
    pub(super) fn next_step(&self, summary: &Summary) -> String {
        if summary.seeds > super::SEEDS.end || self.environment.selection.is_some() {
            return String::new();
        }
        let start = self.sweep.seeds.end;
        let seeds = format!("{start}..{}", start.saturating_add(5_000));
        text::search_longer(&self.environment.command_with(&[("SEED", &seeds)]))
    }

    /// Prints the result of a single run that passed.
    #[expect(clippy::print_stdout, reason = "the output of the test")]
    pub(super) fn print_pass(&self, scenario: &Scenario, outcome: &Outcome) {
        println!(
            "{}PASS  seed {}  {} requests answered, {} events, {} view changes, trace {:032x}",
            self.trace(scenario),
            outcome.seed.number(),
            count(outcome.requests),
            count(outcome.counters.events),
            count(outcome.view_changes),
            outcome.trace_hash
        );
    }

    /// The report of a run that did not pass. `path` is the file of its scenario. A drawn scenario
    /// is shrunk.
    pub(super) fn failed(
        &self,
        scenario: &Scenario,
        outcome: &Outcome,
        path: Option<&Path>,
    ) -> Failed {
        let mut failed = Failed::because(format!("\n{}", self.trace(scenario)));
        match (outcome.finding(), path) {
            (Some(finding), None) => self.shrink(&mut failed, scenario, outcome, finding),
            (Some(_), Some(path)) => {
                failed.text.push_str(&self.verdict(scenario, outcome));
                self.reproduce(&mut failed.text, path);
            }
            (None, path) => {
                failed.text.push_str(&undecided(&self.sweep.system, outcome));
                match path {
                    Some(path) => self.reproduce(&mut failed.text, path),
                    None => self.by_seed(&mut failed.text, scenario),
                }
            }
        }
        failed
    }

    /// The report of the regression at `kept`, which did not pass under another seed.
    pub(super) fn failed_variant(
        &self,
        variant: &Scenario,
        outcome: &Outcome,
        kept: &Path,
    ) -> Failed {
        let path = self.environment.out.join("variants").join(kept.file_name().unwrap_or_default());
        let mut failed = self.failed(variant, outcome, Some(&path));
        line(&mut failed.text, "regression", &kept.display().to_string());
        write(&mut failed.text, &path, variant, "other seed");
        failed
    }

    /// The report of the failure that shrinks to the smallest scenario. The runs are not repeated
    /// for it, because a nondeterministic one may pass this time.
    pub(super) fn smallest(&self, runs: &[(Scenario, Outcome)]) -> Failed {
        let failed = runs.iter().map(|(scenario, outcome)| {
            let property = outcome.finding().map_or("no verdict", |finding| finding.property);
            let name = format!("seed {} ({property})", scenario.seed.number());
            (name, self.failed(scenario, outcome, None))
        });
        let size = |(_, failed): &(String, Failed)| {
            let size = failed.shrunk.as_ref().map(|shrunk| shrunk.size);
            size.map_or((u64::MAX, 0), |size| (size.faults + size.requests, size.events))
        };
        let mut failed: Vec<_> = failed.collect();
        failed.sort_by_key(size);
        let mut others = failed.into_iter();
        let (_, mut smallest) = others.next().expect("at least one seed failed");
        for (name, _) in others {
            line(&mut smallest.text, "also fails", &name);
        }
        smallest
    }

    /// Shrinks the failure of a seed, writes it down, and reports it.
    #[expect(clippy::print_stdout, reason = "the output of the test")]
    fn shrink(
        &self,
        failed: &mut Failed,
        scenario: &Scenario,
        outcome: &Outcome,
        finding: &Finding,
    ) {
        let directory = artefacts::failure_directory(&self.environment.out, scenario, finding, "");
        // A test that is killed while it shrinks has at least named its seed.
        println!("seed {} violates {}: shrinking", scenario.seed.number(), finding.property);
        let budget = Budget { runs_max: self.sweep.shrink_runs, ..Budget::default() };
        match shrink(scenario, &self.sweep.system, self.sweep.jobs, budget) {
            Ok(shrunk) => {
                let explanation = self.explain(&shrunk);
                let run = (&shrunk.scenario, &shrunk.outcome);
                failed.text.push_str(&self.explained_verdict(run, explanation.clone()));
                self.by_seed(&mut failed.text, scenario);
                write(&mut failed.text, &directory.join("scenario.json"), scenario, "drawn");
                let path = directory.join("shrunk.json");
                if write(&mut failed.text, &path, &shrunk.scenario, "shrunk") {
                    self.write_page(&mut failed.text, &path, &shrunk, explanation);
                    self.reproduce(&mut failed.text, &path);
                }
                failed.text.push_str(&sizes(&shrunk));
                failed.shrunk = Some(Box::new(shrunk));
            }
            Err(NotShrunk::Differs | NotShrunk::Passes(_)) => {
                failed.text.push_str(&self.verdict(scenario, outcome));
                self.by_seed(&mut failed.text, scenario);
                write(&mut failed.text, &directory.join("scenario.json"), scenario, "drawn");
                failed.text.push_str(
                    "\n  Not shrunk, because the code under test is not deterministic.\n",
                );
            }
        }
    }

    /// The explanation of a shrunk failure. Its moment of decision may take half as many runs as
    /// the shrinker, so a test that limits these stays fast.
    fn explain(&self, shrunk: &Shrunk) -> Explanation {
        let (system, run) = (&self.sweep.system, (&shrunk.scenario, &shrunk.outcome));
        let explanation = Explanation::of(system, run.0, run.1);
        let runs = decision::RUNS.min(shrunk.runs / 2);
        let decision = Decision::of(system, run, &explanation.causes, runs, &|| false);
        Explanation { decision, ..explanation }
    }

    /// The finding, and what led to it.
    fn verdict(&self, scenario: &Scenario, outcome: &Outcome) -> String {
        let explanation = Explanation::of(&self.sweep.system, scenario, outcome);
        self.explained_verdict((scenario, outcome), explanation)
    }

    fn explained_verdict(
        &self,
        (scenario, outcome): (&Scenario, &Outcome),
        explanation: Explanation,
    ) -> String {
        let Some(finding) = outcome.finding() else {
            return text::run(&self.sweep.system, outcome, 0, &FailureContext::default());
        };
        let system = &self.sweep.system;
        let message = finding.message.clone() + &system.glossary(scenario, finding);
        let verdict = Verdict::Fail(Box::new(Finding { message, ..finding.clone() }));
        let outcome = Outcome { verdict, ..outcome.clone() };
        text::run(system, &outcome, 0, &FailureContext { explanation, ..FailureContext::default() })
    }

    /// Writes a report for a browser beside the shrunk scenario at `path`.
    fn write_page(
        &self,
        text: &mut String,
        path: &Path,
        shrunk: &Shrunk,
        explanation: Explanation,
    ) {
        let scenario = path.display().to_string();
        let by_seed = self.environment.command_with(&[("SCENARIO", &scenario)]);
        let context = FailureContext { explanation, by_seed: Some(by_seed), kept: None };
        let run = (&shrunk.scenario, &shrunk.outcome);
        let page = path.with_extension("html");
        let value = match artefacts::write_report(&page, &self.sweep.system, run, &context) {
            Ok(()) => page.display().to_string(),
            Err(error) => format!("not written: {error}"),
        };
        line(text, "report", &value);
    }

    fn by_seed(&self, text: &mut String, scenario: &Scenario) {
        let seed = format!("0x{:x}", scenario.seed.number());
        line(text, "by seed", &self.environment.command_with(&[("SEED", &seed)]));
    }

    fn reproduce(&self, text: &mut String, path: &Path) {
        let path = path.display().to_string();
        let scenario = ("SCENARIO", path.as_str());
        line(text, "reproduce", &self.environment.command_with(&[scenario]));
        line(text, "look", &self.environment.command_with(&[("TRACE", "grid"), scenario]));
    }

    /// The trace of the run, if the environment asks for it.
    fn trace(&self, scenario: &Scenario) -> String {
        if !self.environment.is_traced {
            return String::new();
        }
        let text = SharedText::default();
        let grid = Grid::new(Box::new(text.clone()), Detail::Grid, scenario.cluster.servers());
        let mut runner = self.sweep.system.runner();
        runner.run_watched(scenario, grid).1.finish();
        format!("{}\n", String::from_utf8_lossy(&text.take()))
    }
}

/// Writes a scenario, and adds a line with its path or the error. Returns whether it was written.
fn write(text: &mut String, path: &Path, scenario: &Scenario, label: &str) -> bool {
    match file::write(path, scenario) {
        Ok(()) => {
            line(text, label, &path.display().to_string());
            true
        }
        Err(error) => {
            line(text, label, &format!("not written: {error}"));
            false
        }
    }
}

/// The report of a run without a verdict, or without an answered request.
fn undecided(system: &System, outcome: &Outcome) -> String {
    match &outcome.verdict {
        Verdict::Pass if !is_pass(outcome) => format!(
            "FAIL  seed {}  no request was answered, so the run proves nothing\n\n",
            outcome.seed.number()
        ),
        Verdict::Pass | Verdict::Fail(_) | Verdict::Unknown(_) => {
            text::run(system, outcome, 0, &FailureContext::default())
        }
    }
}

fn sizes(shrunk: &Shrunk) -> String {
    let end = if shrunk.end == End::Shortest { "" } else { ", the most that are allowed" };
    format!(
        "\n  Shrunk from {} to {} in {} runs{end}\n",
        shrunk.size_before,
        shrunk.size,
        count(shrunk.runs)
    )
}

fn line(text: &mut String, label: &str, value: &str) {
    text.push_str(&format!("  {label:<11} {value}\n"));
}
