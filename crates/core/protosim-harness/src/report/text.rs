//! Reports for people: the verdict first, then both sides of the contradiction, what led to it, and
//! commands to copy.
//!
//! Commands and tests print [`run`] for a single run, [`unmet`] for a regression, and `sweep`
//! for a summary. A search may have several failures, so it prints [`one_screen`] for each.

mod brief;
#[cfg(feature = "cli")]
mod sweep;

use std::collections::BTreeMap;

use protosim_engine::engine::Time;
use protosim_engine::faults::Fault;
use protosim_engine::format::{count, counted, seconds, time, wall};
use protosim_engine::run::{FaultCounts, Finding, NOT_SIMULATED, Outcome, Verdict};
use protosim_engine::system::System;

#[cfg(feature = "cli")]
pub(crate) use self::sweep::effort;
#[cfg(feature = "cli")]
pub(super) use self::sweep::tested;
#[cfg(feature = "cli")]
pub use self::sweep::{search_time, sweep};
use super::effects::{self, Row, reservation_rows};
use super::summary::Unmet;
use crate::explain::{Cause, Explanation};
use crate::report::color::{Palette, Tone};

/// What to do after a change of the host has stopped a command.
pub const HOST_CHANGED_HINT: &str = "run it again when the build or the installation has finished";

/// The width of a line without its indentation, if its parts are short enough.
const COLUMNS: usize = 96;

/// The height of a typical terminal.
const SCREEN_LINES: usize = 40;

/// How many next steps a terminal shows. Records and web pages have all of them.
const NEXT_STEPS_SHOWN: usize = 3;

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
    /// The events that led to the failure.
    pub explanation: Explanation,
    /// Rows about the cause and its remedy, if the command has established them itself.
    pub cause: Vec<Row>,
    /// What the user can do next, the most useful step first.
    pub next_steps: Vec<NextStep>,
}

/// A command that reproduces, explains or keeps a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NextStep {
    /// The command's purpose, in a word or two.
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
    if outcome.verdict == Verdict::Pass {
        return passed(system, outcome, wall_ns, palette);
    }
    let mut text = opening(system, outcome, context, palette);
    text += &paragraph(&findings(system, outcome));
    if !context.explanation.has_only_thread_faults {
        text += &paragraph(&explanation(&context.explanation, palette).join("\n"));
    } else if context.explanation.passing.is_some() && context.cause.is_empty() {
        text += &paragraph("The test passes with another thread schedule.");
    }
    text + &closing(outcome, context)
}

/// The report of a failure for one screen, of which the caller needs `other_lines` itself.
///
/// Only the reports of programs are shortened. That of a state machine consists mostly of the
/// events that led to the failure, and says little without them.
#[must_use]
pub fn one_screen(
    system: &System,
    outcome: &Outcome,
    context: &FailureContext,
    other_lines: usize,
    palette: Palette,
) -> String {
    let whole = run(system, outcome, 0, context, palette);
    let room = SCREEN_LINES.saturating_sub(other_lines);
    let Some(finding) = outcome.finding() else { return whole };
    if outcome.programs.is_none() || whole.lines().count() <= room {
        return whole;
    }

    let opening = opening(system, outcome, context, palette);
    let mut rest = String::new();
    for other in &outcome.further {
        let headline = system.readable(&other.message, outcome.replicas).headline;
        rest += &paragraph(&format!("{}\n{headline}", also_violated(other)));
    }
    rest += &closing(outcome, context);
    rest += &row("more", "a replay prints all the evidence, and so does -v");

    // The message follows an empty line.
    let used = opening.lines().count() + rest.lines().count() + 1;
    let message = system.readable(&finding.message, outcome.replicas);
    opening + &paragraph(&brief::text(&message, room.saturating_sub(used))) + &rest
}

/// The first line of the report of a run that has not passed, and the likely cause.
fn opening(
    system: &System,
    outcome: &Outcome,
    context: &FailureContext,
    palette: Palette,
) -> String {
    let name = outcome.name();
    let mut text = match &outcome.verdict {
        Verdict::Pass => String::new(),
        Verdict::Unknown(reason) => {
            format!("{}  {name}  no verdict: {reason}\n", palette.verdict(Tone::Warning, "UNKNOWN"))
        }
        // The user of a test command did not choose the simulated time, and never sees an event.
        Verdict::Fail(finding) if system.tested_command.is_some() => {
            format!("{}  {name}  {}\n", palette.verdict(Tone::Alarm, "FAIL"), test_subject(finding))
        }
        Verdict::Fail(finding) => format!(
            "{}  {name}  {}  after {} of virtual time, {}\n",
            palette.verdict(Tone::Alarm, "FAIL"),
            finding.property,
            seconds(finding.at.since(Time::ZERO)),
            counted(outcome.counters.events, "event")
        ),
    };

    let Explanation { suspects, has_only_thread_faults, .. } = &context.explanation;
    if !suspects.is_empty() && !has_only_thread_faults {
        let lines = Vec::from_iter(suspects.iter().flat_map(|cause| cause_lines(cause, palette)));
        text += &paragraph(&format!("Likely cause\n{}", lines.join("\n")));
    }
    text
}

/// What has failed under a test command. Its user has never seen the properties of a cluster.
fn test_subject(finding: &Finding) -> &str {
    match (&finding.test, finding.property) {
        (Some(test), _) => test,
        (None, "no-crash") => "crash",
        (None, "requests-answered") => "hang",
        (None, "suite-passes") => "the command",
        (None, property) => property,
    }
}

/// The rows at the end of the report of a run that has not passed.
fn closing(outcome: &Outcome, context: &FailureContext) -> String {
    let mut text = "\n".to_owned();
    text.extend(context.cause.iter().map(|(label, value)| row(label, value)));
    text += &not_simulated(outcome);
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
        text += &format!("\n\n{}\n{}", also_violated(finding), message(finding));
    }
    text
}

fn also_violated(finding: &Finding) -> String {
    format!("Also violated: {}, at {}", finding.property, time(finding.at))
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
