//! Reports for people: the verdict first, then both sides of the contradiction, what led to it, and
//! commands to copy.
//!
//! Commands and tests print [`run`] for a single run, [`unmet`] for a regression, and [`sweep`] for
//! a summary.

use std::collections::BTreeMap;

use protosim_engine::engine::{Seed, Time};
use protosim_engine::faults::Fault;
use protosim_engine::format::{self, count, counted, seconds, signature, time, wall};
use protosim_engine::run::{
    Costs, ERROR, FaultCounts, Finding, FindingKind, NOT_SIMULATED, Outcome, Purpose, Suspicion,
    Verdict,
};
use protosim_engine::system::System;

use super::additions::Additions;
use super::costs::CostsRecord;
use super::effects::{self, Row};
use super::json::worse;
use super::searched::{SearchVerdict, Searched, Share, reservation_rows};
use super::summary::{Known, Regressions, Summary, Unmet};
use crate::explain::{Cause, Explanation};
use crate::report::color::{Palette, Tone};
use crate::search::guided::Growth;

/// The exit code of an interrupted command.
pub const INTERRUPTED: u8 = 130;

/// What to do after a change of the host has stopped a command.
pub const HOST_CHANGED_HINT: &str = "run it again when the build or the installation has finished";

/// The width of a line without its indentation, if its parts are short enough.
const COLUMNS: usize = 96;

/// How many next steps a terminal shows. Records and web pages have all of them.
const NEXT_STEPS_SHOWN: usize = 3;

/// How many of the commonest errors of requests a verbose summary shows.
const ERRORS_SHOWN: usize = 10;

/// How many coverage marks share a line.
const MARKS_PER_LINE: usize = 4;

/// A span of virtual time, however long.
fn virtual_time(ns: u128) -> String {
    let seconds = ns / 1_000_000_000;
    let days = seconds / 86_400;
    let hours = seconds % 86_400 / 3_600;
    let minutes = seconds % 3_600 / 60;
    let rest = seconds % 60;
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{rest}.{:03} s", ns % 1_000_000_000 / 1_000_000),
        (0, 0, _) => format!("{minutes} min {rest} s"),
        (0, ..) => format!("{hours} h {minutes} min"),
        _ => format!("{days} d {hours} h"),
    }
}

/// The number of steps that did nothing, and the reasons.
fn skipped(reasons: &BTreeMap<String, u64>) -> String {
    let each: Vec<String> =
        reasons.iter().map(|(why, steps)| format!("{why} ({})", count(*steps))).collect();
    format!("{}: {}", counted(reasons.values().sum(), "step"), each.join(" · "))
}

/// The number of faults that the simulator did not permit.
fn withheld(faults: u64) -> String {
    format!("{} that the fault budget or the state of a disk ruled out", counted(faults, "fault"))
}

/// A line with a label and a value.
#[must_use]
pub fn row(label: &str, value: &str) -> String {
    format!("  {label:<11} {value}").trim_end().to_owned() + "\n"
}

/// The report of a run that passed.
fn passed(system: &System, outcome: &Outcome, wall_ns: u64, palette: Palette) -> String {
    let counters = &outcome.counters;
    let took = if wall_ns > 0 { format!(", in {}", wall(wall_ns)) } else { String::new() };
    let but = if outcome.waived.is_empty() { "" } else { ", with caveats" };
    let mut text = format!(
        "{}  {}  after {} of virtual time, {}{took}{but}\n\n",
        palette.verdict(Tone::Success, "PASS"),
        outcome.name(),
        seconds(outcome.virtual_time),
        counted(counters.events, "event"),
    );
    let mut line = |label: &str, value: String| text += &format!("  {label:<10} {value}\n");
    for (label, value) in system.overview(outcome) {
        line(label, value);
    }
    let [sent, dropped, duplicated] =
        [counters.sent, counters.dropped.iter().sum(), counters.duplicated].map(count);
    line("messages", format!("{sent} sent, {dropped} dropped, {duplicated} duplicated"));
    line("faults", fault_counts(&outcome.faults));
    if let Some(details) = &outcome.programs {
        if details.effects.has_faults() {
            line("hits", effects::of_run(&details.effects));
        }
        if details.requests.falls_short {
            line("not sent", effects::unsent(details.requests));
        }
        for (label, value) in reservation_rows(&details.reservations) {
            line(label, value);
        }
    }
    if counters.crashes > 0 && counters.writes > 0 {
        let [all, writing] = [counters.crashes, counters.crashes_while_writing].map(count);
        line("crashes", format!("{all}, {writing} of them with a write in flight"));
    }
    if outcome.view_changes > 0 {
        line("views", counted(outcome.view_changes, "view change"));
    }
    if outcome.withheld() > 0 {
        line("withheld", withheld(outcome.withheld()));
    }
    let reasons = outcome.skipped();
    if !reasons.is_empty() {
        line("skipped", skipped(&reasons));
    }
    for caveat in outcome.caveats() {
        line("caveat", caveat);
    }
    line("trace", format!("{:032x}", outcome.trace_hash));
    text + &not_simulated(outcome)
}

/// A line about the requests that got an error instead of being simulated, if there are any.
fn not_simulated(outcome: &Outcome) -> String {
    outcome
        .coverage
        .not_simulated()
        .map(|all| format!("  {NOT_SIMULATED}{all}\n"))
        .unwrap_or_default()
}

/// Recommends `command` after a short sweep has passed.
pub fn search_longer(command: &str) -> String {
    format!("\nMany bugs take thousands of seeds. Next, search longer:\n\n  {command}\n")
}

/// The faults that happened, with their counters.
fn fault_counts(faults: &FaultCounts) -> String {
    let happened: Vec<String> = Fault::NAMES
        .iter()
        .zip(&faults.0)
        .filter(|(_, times)| **times > 0)
        .map(|(name, times)| format!("{name} {}", count(*times)))
        .collect();
    if happened.is_empty() { "none".to_owned() } else { happened.join(" · ") }
}

/// The causes of a failure, and the commands that reproduce it.
#[derive(Clone, Debug, Default)]
pub struct FailureContext {
    /// The events that led to it.
    pub explanation: Explanation,
    /// What the user can do next, the most useful step first.
    pub next_steps: Vec<NextStep>,
}

/// A command that reproduces, explains or keeps a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NextStep {
    /// Its purpose, in a word or two.
    pub label: &'static str,
    /// The complete command, for records and web pages.
    pub command: String,
    /// What a terminal shows instead, so that a long path appears only once.
    pub advice: Option<String>,
}

impl NextStep {
    /// A step whose command is shown in full.
    #[must_use]
    pub const fn new(label: &'static str, command: String) -> Self {
        Self { label, command, advice: None }
    }

    /// A step that a terminal shows as `advice`.
    #[must_use]
    pub const fn advised(label: &'static str, command: String, advice: String) -> Self {
        Self { label, command, advice: Some(advice) }
    }
}

impl FailureContext {
    /// The label and the complete command of each next step.
    pub(super) fn commands(&self) -> impl Iterator<Item = (&'static str, String)> {
        self.next_steps.iter().map(|step| (step.label, step.command.clone()))
    }
}

/// The report of a run. A wall time of zero is left out.
#[must_use]
pub fn run(
    system: &System,
    outcome: &Outcome,
    wall_ns: u64,
    context: &FailureContext,
    palette: Palette,
) -> String {
    let name = outcome.name();
    let mut text = match &outcome.verdict {
        Verdict::Pass => return passed(system, outcome, wall_ns, palette),
        Verdict::Unknown(reason) => {
            format!("{}  {name}  no verdict: {reason}\n", palette.verdict(Tone::Warning, "UNKNOWN"))
        }
        // The user of a test command did not choose the simulated time, and never sees an event.
        Verdict::Fail(finding) if system.tested_command.is_some() => {
            let subject = finding.test.as_deref().unwrap_or(finding.property);
            format!("{}  {name}  {subject}\n", palette.verdict(Tone::Alarm, "FAIL"))
        }
        Verdict::Fail(finding) => format!(
            "{}  {name}  {}  after {} of virtual time, {}\n",
            palette.verdict(Tone::Alarm, "FAIL"),
            finding.property,
            seconds(finding.at.since(Time::ZERO)),
            counted(outcome.counters.events, "event")
        ),
    };

    if context.explanation.has_only_thread_faults {
        text += &paragraph(&findings(system, outcome));
        if context.explanation.passing.is_some() {
            text += &paragraph("The test passes with another thread schedule.");
        }
    } else {
        let suspects = context.explanation.suspects.iter();
        let suspects = Vec::from_iter(suspects.flat_map(|cause| cause_lines(cause, palette)));
        if !suspects.is_empty() {
            text += &paragraph(&format!("Likely cause\n{}", suspects.join("\n")));
        }
        text += &paragraph(&findings(system, outcome));
        text += &paragraph(&explanation(&context.explanation, palette).join("\n"));
    }
    text += &format!("\n{}", not_simulated(outcome));
    for NextStep { label, command, advice } in context.next_steps.iter().take(NEXT_STEPS_SHOWN) {
        text += &row(label, advice.as_ref().unwrap_or(command));
    }
    text
}

/// The messages of all findings of a run. Those after the first one name their properties.
#[must_use]
pub fn findings(system: &System, outcome: &Outcome) -> String {
    let message =
        |finding: &Finding| system.readable(&finding.message, outcome.replicas).to_string();
    let mut text = outcome.finding().map(message).unwrap_or_default();
    for finding in &outcome.further {
        let property = finding.property;
        let at = time(finding.at);
        text += &format!("\n\nAlso violated: {property}, at {at}\n{}", message(finding));
    }
    text
}

/// The text indented, after an empty line. An empty text stays empty.
fn paragraph(text: &str) -> String {
    let indent = |line: &str| if line.is_empty() { "\n".to_owned() } else { format!("  {line}\n") };
    let lines: String = text.lines().map(indent).collect();
    if lines.is_empty() { lines } else { format!("\n{lines}") }
}

/// The lines of an explanation.
#[must_use]
pub fn explanation(explanation: &Explanation, palette: Palette) -> Vec<String> {
    let Explanation { causes, violation, passing, decision, .. } = explanation;
    if causes.is_empty() {
        return Vec::new();
    }
    let mut lines = vec!["What led here".to_owned()];
    lines.extend(causes.iter().chain(violation).flat_map(|cause| cause_lines(cause, palette)));
    if passing.is_some() || decision.is_some() {
        lines.push(String::new());
    }
    lines.extend(decision.iter().map(|decision| decision.sentence()));
    if let Some(passing) = passing {
        let more = if passing.instead.is_empty() { "" } else { " What happens there instead:" };
        lines.push(passing.sentence() + more);
        lines.extend(passing.instead.iter().flat_map(|cause| cause_lines(cause, palette)));
    }
    lines
}

/// The time, the event and its effects. Effects that make a line too long begin another one.
fn cause_lines(cause: &Cause, palette: Palette) -> Vec<String> {
    let what = palette.paint(cause.tone, &cause.what);
    // Escape codes take no room on the screen.
    let mut invisible = what.len() - cause.what.len();
    let mut lines = vec![format!("{:>12}  {what}", time(cause.at))];
    for (index, effect) in cause.effects.iter().enumerate() {
        let line = lines.last_mut().expect("there is a first line");
        line.push(if index == 0 { ':' } else { ';' });
        if line.chars().count() - invisible + effect.chars().count() < COLUMNS {
            *line += &format!(" {effect}");
        } else {
            lines.push(format!("{:18}{effect}", ""));
            invisible = 0;
        }
    }
    lines
}

/// The report of a regression with another result than expected. `command` repeats its run.
#[must_use]
pub fn unmet(unmet: &Unmet, command: &str, palette: Palette) -> String {
    let Unmet { path, title, expected, found, message, causes, .. } = unmet;
    let mut text = format!("{}  regression {path}\n", palette.verdict(Tone::Alarm, "FAIL"));
    if !title.is_empty() {
        text += &paragraph(&format!("Title: {title}"));
    }
    text += &(paragraph(message) + &paragraph(&causes.join("\n")));
    let expected = row("expected", expected);
    let found = row("found", found);
    format!("{text}\n{expected}{found}\n{}", row("reproduce", command))
}

/// The results of a sweep apart from its summary.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct SweepContext {
    /// The wall time of the sweep.
    pub wall_ns: u64,
    /// Its CPU time, if the operating system reports it.
    pub cpu_ns: Option<u64>,
    /// Where the time has gone.
    pub costs: Costs,
    /// The number of threads. Zero for the joined results of several sweeps.
    pub jobs: usize,
    /// The result of the regressions, if there are any.
    pub regressions: Option<Regressions>,
    /// Whether the sweep was interrupted.
    pub is_interrupted: bool,
    /// The change of the host's files that has stopped it.
    pub host_change: Option<String>,
    /// Whether to show all counters.
    pub is_verbose: bool,
    /// The known failures.
    pub known: Known,
    /// The signatures that are only warnings, each with the reason.
    pub warnings: Known,
    /// What the command adds to the reports.
    pub additions: Additions,
    /// The planned seeds that were not run.
    pub missing: Vec<String>,
    /// A failing seed that ran differently when it was replayed.
    pub nondeterministic: Option<Seed>,
    /// The first seed that a time limit or Ctrl-C has ended, and its wall time in nanoseconds.
    pub unfinished: Option<(Seed, u64)>,
    /// What looked wrong in the runs that were cancelled.
    pub suspicions: Vec<Suspicion>,
    /// Whether the time ran out before the regressions and a seed with faults had ended.
    pub is_too_short: bool,
    /// Whether no run was compared with one in another process.
    pub lacks_cross_check: bool,
    /// The abstract states of each guided search over time.
    pub growth: Vec<Growth>,
    /// The size and the directory of the corpus that a guided search has saved.
    pub corpus: Option<String>,
    /// The directory of all reports, if some new failures were only listed.
    pub more_reports: Option<String>,
}

impl SweepContext {
    /// The regressions with another result than expected.
    #[must_use]
    pub fn unmet(&self) -> &[Unmet] {
        self.regressions.as_ref().map_or(&[], |regressions| &regressions.unmet)
    }

    /// Whether the failures with this signature are known, or only a warning.
    #[must_use]
    pub fn excuses(&self, signature: u64) -> bool {
        self.known.contains_key(&signature) || self.warnings.contains_key(&signature)
    }

    /// Whether seeds have passed, but prove nothing because no fault had an effect.
    #[must_use]
    pub fn is_vacuous(&self, summary: &Summary) -> bool {
        summary.is_vacuous() && !self.additions.needs_no_effects
    }

    /// Whether the verdict of the sweep is `PASS` or `PARTIAL`.
    #[must_use]
    pub fn is_pass(&self, summary: &Summary) -> bool {
        matches!(self.verdict(summary), SearchVerdict::Pass | SearchVerdict::Partial)
    }

    /// The exit codes of the regressions and the findings that fail the sweep.
    fn failures(&self, summary: &Summary) -> impl Iterator<Item = u8> {
        let new = summary.failures.iter().filter(|(signature, _)| !self.excuses(**signature));
        let codes = new.map(|(_, kept)| kept[0].finding.kind.exit_code());
        let differs = self.nondeterministic.map(|_| FindingKind::Nondeterminism.exit_code());
        codes.chain(differs).chain(self.unmet().iter().map(|unmet| unmet.exit_code))
    }

    /// Whether some seeds were not run or have no verdict, or no fault had an effect.
    #[must_use]
    pub fn is_incomplete(&self, summary: &Summary) -> bool {
        summary.unknown > 0
            || !self.missing.is_empty()
            || self.is_interrupted
            || self.host_change.is_some()
            || self.is_vacuous(summary)
            || self.is_too_short
            || self.has_stuck_seed(summary)
            || !self.suspicions.is_empty()
            || self.additions.has_judged_nothing
    }

    fn has_stuck_seed(&self, summary: &Summary) -> bool {
        self.unfinished.is_some_and(|(_, ns)| summary.looks_stuck(ns, self.wall_ns))
    }

    /// The exit code of the sweep: that of its most severe failure that is not known.
    #[must_use]
    pub fn exit_code(&self, summary: &Summary) -> u8 {
        let otherwise = if self.is_incomplete(summary) { Verdict::UNKNOWN } else { 0 };
        if self.is_interrupted {
            INTERRUPTED
        } else {
            self.failures(summary).fold(otherwise, worse)
        }
    }

    /// The verdict of the sweep as a whole.
    fn verdict(&self, summary: &Summary) -> SearchVerdict {
        if self.failures(summary).next().is_some() {
            SearchVerdict::Fail
        } else if self.is_interrupted {
            SearchVerdict::Interrupted
        } else if self.is_incomplete(summary) {
            SearchVerdict::Unknown
        } else if summary.passed == 0 && summary.failed > 0 {
            SearchVerdict::Known
        } else if self.additions.is_partial {
            SearchVerdict::Partial
        } else {
            SearchVerdict::of_clean_search(&self.shares(summary))
        }
    }

    fn shares(&self, summary: &Summary) -> Vec<Share> {
        self.additions.share.map_or_else(|| Share::of_effects(&summary.effects), |own| vec![own])
    }

    /// The main reason why the sweep has no verdict.
    pub(crate) fn why_unknown(&self, summary: &Summary) -> Option<&str> {
        if self.host_change.is_some() {
            Some("the host changed")
        } else if let Some(suspicion) = self.suspicions.first() {
            Some(&suspicion.text)
        } else if self.is_too_short {
            Some("it needs a longer --duration")
        } else if self.has_stuck_seed(summary) {
            Some("the unfinished seed may hang")
        } else if self.is_vacuous(summary) {
            Some(effects::vacuity(&summary.effects))
        } else if self.additions.has_judged_nothing {
            Some("nothing was judged")
        } else {
            None
        }
    }

    /// What the sweep has covered, and what it has left out.
    #[must_use]
    pub fn searched(&self, summary: &Summary) -> Searched {
        let verdict = self.verdict(summary);
        let reason = match verdict {
            SearchVerdict::Unknown => self.why_unknown(summary),
            SearchVerdict::Known => Some("no seed passed, but no failure is new"),
            SearchVerdict::Pass
            | SearchVerdict::Partial
            | SearchVerdict::Fail
            | SearchVerdict::Interrupted => None,
        };
        Searched {
            verdict,
            reason: reason.map(str::to_owned),
            shares: self.shares(summary),
            warnings: self.additions.warning_count,
            has_known_failures: summary.failures.keys().any(|found| self.known.contains_key(found)),
            never_hit: summary.effects.missing_kinds().into_iter().map(str::to_owned).collect(),
            reservations: summary.reservations.clone(),
            unresolved: self.suspicions.clone(),
        }
    }
}

/// The report of a sweep: the verdict and the figures. Each failure has its own report.
#[must_use]
pub fn sweep(summary: &Summary, context: &SweepContext, palette: Palette) -> String {
    let is_verbose = context.is_verbose;
    let mut text = String::new();
    let mut line = |label: &str, value: String| text += &format!("  {label:<14} {value}\n");
    line("simulated", simulated(summary));
    let are_known = summary.failures.keys().all(|signature| context.known.contains_key(signature));
    let known = if summary.failed > 0 && are_known { ", all with known failures" } else { "" };
    let [passed, failed, unknown] = [summary.passed, summary.failed, summary.unknown].map(count);
    line("verdicts", format!("{passed} passed · {failed} failed{known} · {unknown} unknown"));
    if summary.with_caveats > 0 {
        line(
            "caveats",
            format!("{} of the passed {}s", count(summary.with_caveats), summary.unit()),
        );
    }
    for (what, seeds) in &summary.caveats {
        line("", format!("{} {what}", counted(*seeds, summary.unit())));
    }
    if summary.withheld > 0 {
        line("withheld", withheld(summary.withheld));
    }
    if is_verbose && !summary.skipped.is_empty() {
        line("skipped", skipped(&summary.skipped));
    }
    for (label, value) in tested(summary, context).into_iter().chain(reached(summary, is_verbose)) {
        line(label, value);
    }
    if let Some(regressions) = &context.regressions {
        line("regressions", regressions.text());
    }
    for (label, value) in omissions(summary, context) {
        line(label, value);
    }
    if let Some((ns, seed)) = summary.slowest.last() {
        line("slowest", format!("seed {} in {}", seed.number(), wall(*ns)));
    }
    if is_verbose && let Some(costs) = CostsRecord::of(&context.costs, summary) {
        for (label, value) in costs.rows() {
            line(label, value);
        }
    }
    for (label, value) in super::profile::rows(&context.costs, summary.seeds, is_verbose) {
        line(label, value);
    }
    if let Some(seed) = context.nondeterministic {
        line("failure", format!("seed {} gave two different runs", seed.number()));
    }
    for (seed, reason) in &summary.unknowns {
        line("unknown", format!("seed {}: {reason}", seed.number()));
    }
    for (label, value) in
        failures(summary, context).into_iter().chain(context.additions.results.clone())
    {
        line(label, value);
    }
    if let Some(directory) = &context.more_reports {
        line("reports", format!("those that are missing above are in {directory}"));
    }
    if context.is_pass(summary) && is_shallow(summary, &context.additions) {
        line("next", format!("search longer: many bugs take {SHALLOW_SEEDS} seeds or more"));
    }

    format!("{}\n\n{text}", headline(summary, context, palette))
}

/// How a guided search has spent its runs, and whether it still finds new states.
fn guidance(summary: &Summary, context: &SweepContext) -> Vec<Row> {
    let Some(growth) = context.growth.iter().max_by_key(|growth| growth.states()) else {
        return Vec::new();
    };
    let seeds = counted(summary.seeds - summary.branches, "seed");
    let branches = count(summary.branches);
    let which = if context.growth.len() > 1 { ", in the largest search" } else { "" };
    let mut rows = vec![
        ("guided", format!("{seeds}, and {branches} branches from rare states")),
        ("states", format!("{}{which}", growth.text())),
    ];
    rows.extend(context.corpus.clone().map(|corpus| ("corpus", corpus)));
    rows
}

/// What a sweep has left undone.
fn omissions(summary: &Summary, context: &SweepContext) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut line = |label, value| rows.push((label, value));
    if context.is_interrupted {
        line("interrupted", "the remaining seeds were skipped".to_owned());
    }
    if let Some((seed, ns)) = context.unfinished {
        line("unfinished", format!("seed {} was stopped after {}", seed.number(), wall(ns)));
    }
    if context.lacks_cross_check && summary.passed > 0 {
        let is_later = context.additions.searched.is_some() || summary.effects.experiments.runs > 0;
        let search = if is_later { "a longer search" } else { "a sweep of 16 seeds or more" };
        line("replay", format!("{search} would also check that its runs repeat exactly"));
    }
    if let Some(reason) = &context.host_change {
        line("stopped", format!("{reason}: {HOST_CHANGED_HINT}"));
    }
    for seeds in &context.missing {
        line("not run", format!("seeds {seeds}"));
    }
    rows
}

/// A sweep needs about this many seeds to try each of its strategies, if it has several.
const SHALLOW_SEEDS: u64 = 100;

fn is_shallow(summary: &Summary, additions: &Additions) -> bool {
    let has_strategies = additions.has_strategies || !summary.effects.round_trips.is_empty();
    has_strategies && summary.seeds < SHALLOW_SEEDS && !summary.effects.has_one_schedule()
}

/// The verdict of a sweep, its speed, and what it has searched.
fn headline(summary: &Summary, context: &SweepContext, palette: Palette) -> String {
    context.searched(summary).line(&effort(summary, context), palette)
}

/// The number of seeds, and their speed.
pub(crate) fn effort(summary: &Summary, context: &SweepContext) -> String {
    let SweepContext { wall_ns, jobs, .. } = *context;
    let rate = seed_rate(summary.seeds, wall_ns).replace("seed", summary.unit());
    let speed = match jobs {
        0 => "of all sweeps".to_owned(),
        _ => format!("on {} ({rate})", counted(jobs as u64, "thread")),
    };
    format!("{} in {} {speed}", counted(summary.seeds, summary.unit()), wall(wall_ns))
}

fn seed_rate(seeds: u64, wall_ns: u64) -> String {
    let per_minute = u128::from(seeds) * 60_000_000_000 / u128::from(wall_ns.max(1));
    match per_minute {
        slow @ ..300 => format!("{slow} seeds/min"),
        fast => format!("{} seeds/s", fast / 60),
    }
}

/// The time and the traffic of all runs.
fn simulated(summary: &Summary) -> String {
    let mut simulated = vec![format!("{} of virtual time", virtual_time(summary.virtual_ns))];
    // The requests of some workloads are not counted, so a zero would mislead.
    if summary.requests > 0 {
        let mut requests = counted(summary.requests, "request");
        let errors = summary.coverage.errors();
        if errors > 0 {
            requests += &format!(" ({} % errors)", 100 * errors / summary.requests);
        }
        simulated.push(requests);
    }
    if summary.requests > 0 || summary.messages > 0 {
        simulated.push(counted(summary.messages, "message"));
    }
    if summary.view_changes > 0 {
        simulated.push(counted(summary.view_changes, "view change"));
    }
    simulated.join(" · ")
}

/// The wall time of a sweep, without the share of the work that a longer one would not repeat.
#[must_use]
pub fn search_time(context: &SweepContext) -> u64 {
    let is_repeated = |purpose| matches!(purpose, Purpose::Search | Purpose::Twin | Purpose::Audit);
    let repeated = u128::from(context.costs.total_of(is_repeated).cpu_ns);
    // Most of the work on reports is no part of the wall time.
    let is_timed = |purpose| !matches!(purpose, Purpose::Shrink | Purpose::Explain);
    let total = u128::from(context.costs.total_of(is_timed).cpu_ns);
    let ns = (u128::from(context.wall_ns) * repeated).checked_div(total);
    ns.and_then(|ns| ns.try_into().ok()).unwrap_or(context.wall_ns)
}

/// What runs of real programs have tested, and what they have left out.
pub(super) fn tested(summary: &Summary, context: &SweepContext) -> Vec<Row> {
    let mut rows = match &context.additions.searched {
        Some(searched) => searched.clone(),
        None => effects::rows(&summary.effects, summary.seeds, context.is_verbose),
    };
    rows.extend(guidance(summary, context));
    rows.extend(effects::lap(&summary.effects.lap, search_time(context)));
    rows.extend(context.additions.notes.clone());
    rows.extend(context.searched(summary).rows());
    if summary.drawn_requests.falls_short {
        rows.push(("not sent", effects::unsent(summary.drawn_requests)));
    }
    if context.is_vacuous(summary)
        && context.host_change.is_none()
        && matches!(context.verdict(summary), SearchVerdict::Unknown)
    {
        rows.extend(effects::hint(&summary.effects));
    }
    rows
}

/// What the runs have reached, as labels and values.
fn reached(summary: &Summary, is_verbose: bool) -> Vec<(&'static str, String)> {
    let mut lines = Vec::new();
    // The errors of requests are counted like marks, under names with a prefix.
    let is_mark = |name: &str| !name.starts_with(ERROR) && !name.starts_with(NOT_SIMULATED);
    let marks = || summary.coverage.iter().filter(|(name, _)| is_mark(name));
    if is_verbose {
        let errors = summary
            .coverage
            .iter()
            .filter_map(|(name, times)| Some((name.strip_prefix(ERROR)?, times)));
        let mut errors: Vec<_> = errors.collect();
        errors.sort_by_key(|(text, times)| (std::cmp::Reverse(*times), *text));
        for (index, (text, times)) in errors.into_iter().take(ERRORS_SHOWN).enumerate() {
            lines.push((
                if index == 0 { "errors" } else { "" },
                format!("{} × {text}", count(times)),
            ));
        }
        lines.push(("events", count(summary.events)));
        let label = if summary.effects.is_empty() { "faults" } else { "injected" };
        lines.push((label, fault_counts(&summary.faults)));

        let reached = marks().filter(|(_, times)| *times > 0);
        let reached: Vec<String> =
            reached.map(|(name, times)| format!("{name} {}", count(times))).collect();
        for (index, marks) in reached.chunks(MARKS_PER_LINE).enumerate() {
            lines.push((if index == 0 { "reached" } else { "" }, marks.join(" · ")));
        }
        let rarest = summary.rarest(MARKS_PER_LINE).into_iter();
        let rarest: Vec<String> =
            rarest.map(|(mark, seeds)| format!("{mark} {}", counted(seeds, "seed"))).collect();
        if !rarest.is_empty() {
            lines.push(("reached least", rarest.join(" · ")));
        }
    } else if summary.effects.is_empty() {
        let faults: u64 = summary.faults.iter().sum();
        let kinds = summary.faults.iter().filter(|times| **times > 0).count();
        let kinds = counted(kinds as u64, "kind");
        let text = format!("{} injected, of {kinds} (-v lists them)", count(faults));
        lines.push(("faults", if faults == 0 { "none".to_owned() } else { text }));
    }

    let unreached = marks().filter(|(_, times)| *times == 0);
    let marks = marks().count();
    let unreached: Vec<&str> = unreached.map(|(name, _)| name).collect();
    if marks > 0 {
        let rest = match unreached.len() {
            0 => String::new(),
            _ if is_verbose => format!("; not reached: {}", unreached.join(" · ")),
            rest => format!("; {rest} not reached (-v lists them)"),
        };
        let reached = marks - unreached.len();
        lines.push(("coverage", format!("{reached} of {marks} marks{rest}")));
    }
    lines.extend(summary.coverage.not_simulated().map(|all| ("not simulated", all)));
    lines
}

/// The label and the text of a line for each signature. Related ones follow each other.
fn failures(summary: &Summary, context: &SweepContext) -> Vec<Row> {
    let known = &context.known;
    let describe = |signature| match known.get(&signature) {
        None => failure(summary, signature),
        Some(why) => format!("{} ({why})", failure(summary, signature)),
    };
    let mut lines = Vec::new();
    for group in super::groups::of(summary, known) {
        let has_row = |signature| context.additions.listed.contains(signature);
        let is_listed = has_row(&group.main) && group.also.iter().all(has_row);
        if is_listed && !known.contains_key(&group.main) {
            continue;
        }
        let label = if known.contains_key(&group.main) { "known failure" } else { "failure" };
        lines.push((label, describe(group.main)));
        lines.extend(group.also.into_iter().map(|signature| ("  also as", describe(signature))));
    }
    lines
}

/// The failures with the signature `group`, in one line.
fn failure(summary: &Summary, group: u64) -> String {
    let kept = &summary.failures[&group];
    let seeds: Vec<String> = kept.iter().map(|failure| failure.seed.number().to_string()).collect();
    let Finding { property, place, .. } = &kept[0].finding;
    let place = if place.is_empty() { String::new() } else { format!(" ({place})") };
    let seeds = match summary.failures_by_signature[&group] {
        1 => format::run(kept[0].seed, kept[0].is_branch),
        all if summary.branches > 0 => {
            let shortest = format::run(kept[0].seed, kept[0].is_branch);
            format!("{} runs, such as {shortest}", count(all))
        }
        all => format!("{} seeds, such as {}", count(all), seeds.join(" ")),
    };
    format!("{property} {}{place}: {seeds}", signature(group))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfinished_seed_spoils_a_pass_only_if_it_has_held_up_the_sweep() {
        let slowest = [(10, Seed::new(3))].into();
        let summary = Summary { seeds: 9, passed: 9, slowest, ..Summary::default() };
        let exit_code = |ns, wall_ns| {
            let unfinished = Some((Seed::new(9), ns));
            SweepContext { unfinished, wall_ns, ..SweepContext::default() }.exit_code(&summary)
        };
        assert_eq!(exit_code(50, 100), 0);
        assert_eq!(exit_code(500, 100_000), 0);
        assert_eq!(exit_code(500, 600), Verdict::UNKNOWN);
    }

    #[test]
    fn unresolved_suspicion_spoils_a_pass() {
        let summary = Summary { seeds: 9, passed: 9, ..Summary::default() };
        let suspicions = vec![Suspicion { seed: 9, text: "seed 9 was still waiting".to_owned() }];
        let context = SweepContext { suspicions, ..SweepContext::default() };
        assert_eq!(context.exit_code(&summary), Verdict::UNKNOWN);
        let headline = headline(&summary, &context, Palette::Plain);
        assert!(
            headline.starts_with("UNKNOWN") && headline.ends_with(": seed 9 was still waiting")
        );
    }
}
