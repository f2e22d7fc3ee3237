//! Reports for people: the verdict first, then both sides of the contradiction, what led to it, and
//! commands to copy.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use super::confidence;
use super::summary::{Regressions, Summary, Unmet};
use crate::command::argument;
use crate::engine::Time;
use crate::explain::{Cause, Explanation};
use crate::faults::Fault;
use crate::format::{count, counted, seconds, signature, time, wall};
use crate::run::{FaultCounts, Finding, NOT_SIMULATED, Outcome, Verdict};
use crate::system::{Names, System};

/// The width of a line without its indentation, if its parts are short enough.
const COLUMNS: usize = 96;

/// A span of virtual time, however long.
fn virtual_time(ns: u128) -> String {
    let seconds = ns / 1_000_000_000;
    let (days, hours) = (seconds / 86_400, seconds % 86_400 / 3_600);
    let (minutes, rest) = (seconds % 3_600 / 60, seconds % 60);
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{rest}.{:03} s", ns % 1_000_000_000 / 1_000_000),
        (0, 0, _) => format!("{minutes} min {rest} s"),
        (0, ..) => format!("{hours} h {minutes} min"),
        _ => format!("{days} d {hours} h"),
    }
}

/// The number of steps that did nothing, and perhaps the reasons.
fn skipped(reasons: &BTreeMap<String, u64>, is_verbose: bool) -> String {
    let all = match reasons.values().sum() {
        1 => "1 step".to_owned(),
        steps => format!("{} steps", count(steps)),
    };
    if !is_verbose {
        return all + " (-v says why)";
    }
    let reasons = reasons.iter().map(|(why, steps)| format!(" · {} as {why}", count(*steps)));
    all + &reasons.collect::<String>()
}

/// The report of a run that passed.
fn passed(system: &System, outcome: &Outcome, wall_ns: u64) -> String {
    let mut text = String::new();
    let counters = &outcome.counters;
    let dropped: u64 = counters.dropped.iter().sum();
    let mut line = |line: String| {
        text.push_str(&line);
        text.push('\n');
    };
    let but = if outcome.waived.is_empty() { "" } else { ", with caveats" };
    line(format!(
        "PASS  seed {}  after {} of virtual time, {} events, in {}{but}",
        outcome.seed.number(),
        seconds(outcome.virtual_time),
        count(counters.events),
        wall(wall_ns)
    ));
    line(String::new());
    for (label, value) in system.overview(outcome) {
        line(format!("  {label:<10} {value}"));
    }
    line(format!(
        "  messages   {} sent, {} dropped, {} duplicated",
        count(counters.sent),
        count(dropped),
        count(counters.duplicated)
    ));
    line(format!("  faults     {}", fault_counts(&outcome.faults)));
    if counters.crashes > 0 && counters.writes > 0 {
        line(format!(
            "  crashes    {}, {} of them with a write in flight",
            count(counters.crashes),
            count(counters.crashes_while_writing)
        ));
    }
    if outcome.view_changes > 0 {
        line(format!("  views      {} view changes", count(outcome.view_changes)));
    }
    if !outcome.unfired.is_empty() {
        line(format!("  skipped    {}", skipped(&outcome.skipped(), true)));
    }
    outcome.caveats().for_each(|what| line(format!("  caveat     {what}")));
    line(format!("  trace      {:032x}", outcome.trace_hash));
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

/// Commands to try after a seed has passed.
fn next_steps(system: &System, context: &FailureContext) -> String {
    let Some(by_seed) = &context.by_seed else { return String::new() };
    let command = system.names().command;
    format!(
        "\nNext, watch this run here or in a browser, or search many seeds for a failure:\n\n\
         \x20 {by_seed} --trace grid\n\
         \x20 {by_seed} --report run.html\n\
         \x20 {command} sweep --duration 1m\n"
    )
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
    /// The command that runs the seed again.
    pub by_seed: Option<String>,
    /// Where it was kept.
    pub kept: Option<Kept>,
}

/// Where a failure was kept, quoted for a command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kept {
    /// The argument of `replay` and `shrink`: a directory or a file.
    pub replay: String,
    /// The file with the scenario.
    pub scenario: String,
}

/// The report of a run.
#[must_use]
pub fn run(system: &System, outcome: &Outcome, wall_ns: u64, context: &FailureContext) -> String {
    match &outcome.verdict {
        Verdict::Pass => passed(system, outcome, wall_ns) + &next_steps(system, context),
        Verdict::Unknown(budget) => {
            let mut text =
                format!("UNKNOWN  seed {}  a budget ran out: {budget}\n", outcome.seed.number());
            push_commands(&mut text, system, outcome, context);
            text
        }
        Verdict::Fail(finding) => {
            let mut text = format!(
                "FAIL  seed {}  {}  after {} of virtual time, {} events\n",
                outcome.seed.number(),
                finding.property,
                seconds(finding.at.since(Time::ZERO)),
                count(outcome.counters.events)
            );
            let message = system.readable(&finding.message, outcome.replicas);
            push_finding(&mut text, &message);
            push_lines(&mut text, &explanation(&context.explanation));
            push_commands(&mut text, system, outcome, context);
            text
        }
    }
}

fn push_finding(text: &mut String, message: &str) {
    push_lines(text, &message.lines().map(str::to_owned).collect::<Vec<_>>());
}

/// Appends an indented paragraph, unless it is empty.
fn push_lines(text: &mut String, lines: &[String]) {
    if !lines.is_empty() {
        text.push('\n');
    }
    for line in lines {
        let indent = if line.is_empty() { "" } else { "  " };
        // Writing to a string never fails.
        writeln!(text, "{indent}{line}").ok();
    }
}

/// The lines of an explanation.
#[must_use]
pub fn explanation(explanation: &Explanation) -> Vec<String> {
    let Explanation { causes, violation, passing, decision, .. } = explanation;
    if causes.is_empty() {
        return Vec::new();
    }
    let mut lines = vec!["What led here".to_owned()];
    lines.extend(causes.iter().chain(violation).flat_map(cause));
    if passing.is_some() || decision.is_some() {
        lines.push(String::new());
    }
    lines.extend(decision.iter().map(|decision| decision.sentence()));
    if let Some(passing) = passing {
        let more = if passing.instead.is_empty() { "" } else { " Only that run has:" };
        lines.push(passing.sentence() + more);
        lines.extend(passing.instead.iter().flat_map(cause));
    }
    lines
}

/// The time, the event and its effects. Effects that make a line too long begin another one.
fn cause(cause: &Cause) -> Vec<String> {
    let mut lines = vec![format!("{:>12}  {}", time(cause.at), cause.what)];
    for (place, effect) in cause.effects.iter().enumerate() {
        let line = lines.last_mut().expect("there is a first line");
        line.push(if place == 0 { ':' } else { ';' });
        if line.chars().count() + effect.chars().count() < COLUMNS {
            *line += &format!(" {effect}");
        } else {
            lines.push(format!("{:18}{effect}", ""));
        }
    }
    lines
}

fn push_commands(text: &mut String, system: &System, outcome: &Outcome, context: &FailureContext) {
    text.push('\n');
    *text += &not_simulated(outcome);
    for (label, command) in commands(system, outcome, context) {
        // Writing to a string never fails.
        writeln!(text, "  {label:<11} {command}").ok();
    }
}

/// The commands that reproduce, explain and keep a failure, each with a label.
#[must_use]
pub fn commands(
    system: &System,
    outcome: &Outcome,
    context: &FailureContext,
) -> Vec<(&'static str, String)> {
    let by_seed = context.by_seed.iter().map(|command| ("by seed", command.clone()));
    let mut commands: Vec<_> = by_seed.collect();
    if let Some(Kept { replay, scenario }) = &context.kept {
        let Names { command: program, regressions: directory, .. } = system.names();
        commands.extend([
            ("reproduce", format!("{program} replay {replay}")),
            ("look", format!("{program} replay {replay} --trace grid")),
        ]);
        if system.runs_programs() {
            commands.push(("logs", format!("{program} replay {replay} --logs -")));
        }
        let at = outcome.finding().map(|finding| finding.at);
        commands.extend(at.map(|at| ("state", format!("{program} replay {replay} --at {at}"))));
        if scenario.ends_with("shrunk.json") {
            commands.push(("needs", format!("{program} replay {replay} --without each")));
        } else {
            commands.push(("shrink", format!("{program} shrink {replay}")));
        }
        commands
            .push(("keep", format!("mkdir -p {directory} && cp {scenario} {directory}/NAME.json")));
    }
    commands
}

/// The report of a regression with another result than expected.
#[must_use]
pub fn unmet(system: &System, unmet: &Unmet) -> String {
    let Unmet { path, seed, title, expected, found, message, causes, .. } = unmet;
    let (program, replay) = (system.names().command, argument(Path::new(path)));
    let mut text = format!("FAIL  regression {path}\n");
    if !title.is_empty() {
        push_finding(&mut text, &format!("Title: {title}"));
    }
    push_finding(&mut text, message);
    push_lines(&mut text, causes);
    let verdicts = format!("\n  expected    {expected}\n  found       {found}\n");
    let seed = seed.map_or_else(String::new, |seed| format!(" --seed {}", seed.number()));
    text + &verdicts + &format!("\n  reproduce   {program} replay {replay}{seed}\n")
}

/// Further contents of the report of a sweep.
#[derive(Clone, Copy, Debug, Default)]
pub struct SweepContext<'a> {
    /// The wall time of the sweep.
    pub wall_ns: u64,
    /// The number of threads. Zero for the joined results of several sweeps.
    pub jobs: usize,
    /// The result of the regressions, if there are any.
    pub regressions: Option<&'a Regressions>,
    /// Whether the sweep was interrupted.
    pub is_interrupted: bool,
    /// Whether to show all counters.
    pub is_verbose: bool,
    /// The known failures: their signatures, and why they are open.
    pub known: Option<&'a BTreeMap<u64, String>>,
    /// The planned seeds that were not run.
    pub missing: &'a [String],
}

impl SweepContext<'_> {
    fn known(&self, signature: u64) -> Option<&str> {
        self.known?.get(&signature).map(String::as_str)
    }
}

/// The report of a sweep: the verdict and the figures. Each failure has its own report.
#[must_use]
pub fn sweep(summary: &Summary, context: &SweepContext<'_>) -> String {
    let SweepContext { wall_ns, jobs, regressions, is_interrupted, is_verbose, .. } = *context;
    let mut text = String::new();
    let mut line = |label: &str, value: String| {
        text.push_str(&format!("  {label:<14} {value}\n"));
    };
    line(
        "simulated",
        format!(
            "{} of virtual time · {} requests · {} messages{}",
            virtual_time(summary.virtual_ns),
            count(summary.requests),
            count(summary.messages),
            match summary.view_changes {
                0 => String::new(),
                changes => format!(" · {} view changes", count(changes)),
            }
        ),
    );
    line(
        "verdicts",
        format!(
            "{} passed · {} failed · {} unknown",
            count(summary.passed),
            count(summary.failed),
            count(summary.unknown)
        ),
    );
    if summary.with_caveats > 0 {
        line("caveats", format!("{} of the passed seeds", count(summary.with_caveats)));
    }
    for (what, seeds) in &summary.caveats {
        line("", format!("{} {what}", count(*seeds)));
    }
    if !summary.skipped.is_empty() {
        line("skipped", skipped(&summary.skipped, is_verbose));
    }
    for (label, value) in reached(summary, is_verbose) {
        line(label, value);
    }
    if let Some(regressions) = regressions {
        line("regressions", regressions.text());
    }
    if is_interrupted {
        line("interrupted", "seeds that had begun are finished, the others are skipped".to_owned());
    }
    for seeds in context.missing {
        line("not run", format!("seeds {seeds}"));
    }
    if let Some((ns, seed)) = summary.slowest.last() {
        line("slowest", format!("seed {} in {}", seed.number(), wall(*ns)));
    }
    push_seeds(&mut text, summary, context);
    let rate = match u128::from(summary.seeds) * 60_000_000_000 / u128::from(wall_ns.max(1)) {
        slow @ ..300 => format!("{slow} seeds/min"),
        fast => format!("{} seeds/s", fast / 60),
    };
    let (verdict, seeds) = (verdict(summary, context), counted(summary.seeds, "seed"));
    let speed = match jobs {
        0 => " of all sweeps".to_owned(),
        _ => format!(" on {} ({rate})", counted(jobs as u64, "thread")),
    };
    format!("{verdict}  {seeds} in {}{speed}\n\n{text}", wall(wall_ns))
}

/// What the runs have reached, as labels and values.
fn reached(summary: &Summary, is_verbose: bool) -> Vec<(&'static str, String)> {
    let mut lines = Vec::new();
    if is_verbose {
        lines.push(("events", count(summary.events)));
        lines.push(("faults", fault_counts(&summary.faults)));
        let reached = summary.coverage.iter().filter(|(_, times)| *times > 0);
        let reached: Vec<String> =
            reached.map(|(name, times)| format!("{name} {}", count(times))).collect();
        for (place, marks) in reached.chunks(4).enumerate() {
            lines.push((if place == 0 { "reached" } else { "" }, marks.join(" · ")));
        }
        let rarest = confidence::rarest_text(&summary.situations);
        lines.extend((!rarest.is_empty()).then_some(("reached least", rarest)));
    } else {
        let faults: u64 = summary.faults.iter().sum();
        let kinds = summary.faults.iter().filter(|times| **times > 0).count();
        let kinds = counted(kinds as u64, "kind");
        lines.push(("faults", format!("{}, in {kinds} (-v lists them)", count(faults))));
    }
    let marks = summary.coverage.iter().count();
    let unreached = summary.coverage.iter().filter(|(_, times)| *times == 0);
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
    lines.extend(summary.confidence().map(|confidence| ("confidence", confidence)));
    lines
}

/// The verdict of a sweep, in one word.
pub(super) fn verdict(summary: &Summary, context: &SweepContext<'_>) -> &'static str {
    let is_unmet = context.regressions.is_some_and(|regressions| !regressions.unmet.is_empty());
    let is_new = |signature: &u64| context.known(*signature).is_none();
    if is_unmet || summary.failures.keys().any(is_new) {
        "FAIL"
    } else if context.is_interrupted {
        "INTERRUPTED"
    } else if summary.unknown > 0 || !context.missing.is_empty() {
        "UNKNOWN"
    } else {
        "PASS"
    }
}

/// The seeds that did not pass, grouped by signature.
fn push_seeds(text: &mut String, summary: &Summary, context: &SweepContext<'_>) {
    for (seed, budget) in &summary.unknowns {
        // Writing to a string never fails.
        writeln!(text, "  unknown        seed {}: {budget}", seed.number()).ok();
    }
    for (group, kept) in &summary.failures {
        let seeds: Vec<String> =
            kept.iter().map(|failure| failure.seed.number().to_string()).collect();
        let (label, known) = match context.known(*group) {
            None => ("failure", String::new()),
            Some(known) => ("known failure", format!(" ({known})")),
        };
        let Finding { property, place, .. } = &kept[0].finding;
        let place = if place.is_empty() { String::new() } else { format!(" ({place})") };
        // Writing to a string never fails.
        writeln!(
            text,
            "  {label:<14} {property} {}{place}: {}, such as {}{known}",
            signature(*group),
            counted(summary.failures_by_signature[group], "seed"),
            seeds.join(" ")
        )
        .ok();
    }
}

/// The start of a text, with at most `bytes` bytes.
#[must_use]
pub fn start(text: &str, bytes: usize) -> &str {
    &text[..text.floor_char_boundary(bytes)]
}

/// A path for people.
#[must_use]
pub fn path(path: &Path) -> String {
    path.display().to_string()
}
