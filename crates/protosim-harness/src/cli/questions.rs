//! Questions about a run that `replay` answers: the state at a moment, what happened to something,
//! and whether the run still fails without one of its parts.

use clap::Args;
use protosim_engine::engine::{Span, Time};
use protosim_engine::format::time;
use protosim_engine::report::event_at::SharedText;
use protosim_engine::report::grid::{Detail, Grid};
use protosim_engine::report::json::FORMAT;
use protosim_engine::report::moment::Moment;
use protosim_engine::run::Verdict;
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use super::{CliError, Format, print, print_record};
use crate::scenario::file;
use crate::search::shrink::without::{self, Part};

/// Questions about the run. They replace its report.
#[derive(Debug, Args)]
#[group(conflicts_with_all = ["trace", "until", "exact", "bisect", "report", "decision"])]
pub(super) struct Questions {
    /// Show the state and the pending work of each node at this virtual time, and the packets in
    /// flight.
    #[arg(long, value_name = "TIME", conflicts_with_all = ["follow", "without", "with"])]
    at: Option<Span>,
    /// Show all that happened to an operation, a message, a key or a node, such as `op118` or `r2`.
    #[arg(long, value_name = "WORD", conflicts_with_all = ["without", "with"])]
    follow: Option<String>,
    /// Remove a part of the scenario, and report whether it still fails. PART is the number of a
    /// step, a client such as `c2`, a lost or late packet such as `p1`, or `each` to try all parts
    /// in turn.
    #[arg(long, value_name = "PART")]
    without: Option<String>,
    /// Add a step to the scenario, such as `{"at": "1s", "do": {"crash": {"node": "r0"}}}`.
    #[arg(long, value_name = "STEP")]
    with: Option<String>,
}

/// The result of a run with other parts.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct VariantRecord {
    format: u32,
    #[schemars(extend("enum" = ["variant"]))]
    kind: &'static str,
    /// The part that is left out or added, as in the command.
    part: String,
    /// What the part is, as in a scenario file.
    content: Value,
    #[schemars(extend("enum" = ["pass", "fail", "unknown"]))]
    verdict: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    property: Option<&'static str>,
    /// When the property is violated.
    #[serde(skip_serializing_if = "Option::is_none")]
    at_ns: Option<u64>,
}

/// A line of a trace about what a question follows.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct FollowRecord {
    format: u32,
    #[schemars(extend("enum" = ["follow"]))]
    kind: &'static str,
    /// The time and the event, as in a trace.
    event: String,
}

impl Questions {
    /// Answers the question, if there is one.
    pub(super) fn answer(
        &self,
        scenario: &Scenario,
        system: &System,
        format: Format,
    ) -> Result<bool, CliError> {
        if let Some(at) = self.at {
            show_moment(Time::from_ns(at.as_ns()), scenario, system, format)?;
        } else if let Some(word) = &self.follow {
            follow(word, scenario, system, format)?;
        } else if self.without.is_some() || self.with.is_some() {
            self.vary(scenario, system, format)?;
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn vary(&self, scenario: &Scenario, system: &System, format: Format) -> Result<(), CliError> {
        let whole = match &self.with {
            Some(step) => with_step(scenario, step, system)?,
            None => scenario.clone(),
        };
        let parts = without::parts(&whole);
        let wanted: Vec<_> = match self.without.as_deref() {
            None => {
                let (name, text) = ("with".to_owned(), String::new());
                let part = Part { name, content: Value::Null, text, rest: whole };
                return report(&part, system, format);
            }
            Some("each") => parts.iter().collect(),
            Some(name) => parts.iter().filter(|part| part.name == name).collect(),
        };
        if wanted.is_empty() {
            let names: Vec<_> = parts.iter().map(|part| part.name.as_str()).collect();
            let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
            let text = format!("--without: no such part. This scenario has {names}");
            return Err(CliError::Usage(text));
        }
        wanted.into_iter().try_for_each(|part| report(part, system, format))
    }
}

/// The scenario with one more step, which is written as in a scenario file.
fn with_step(scenario: &Scenario, step: &str, system: &System) -> Result<Scenario, CliError> {
    let refuse = |error: String| CliError::Usage(format!("--with: {error}"));
    let step: Value = serde_json::from_str(step).map_err(|error| refuse(error.to_string()))?;
    let text = file::text_of(scenario);
    let mut whole: Value = serde_json::from_str(&text).expect("a scenario is JSON");
    let steps = whole["steps"].as_array_mut().expect("a scenario has steps");
    steps.push(step);
    file::parse(&whole.to_string(), system)
        .map_err(|errors| refuse(errors.into_iter().map(|error| error.message).collect()))
}

fn report(part: &Part, system: &System, format: Format) -> Result<(), CliError> {
    let Part { name, content, text, rest } = part;
    let outcome = system.runner().run(rest);
    let (verdict, result) = match &outcome.verdict {
        Verdict::Pass => ("pass", "passes".to_owned()),
        Verdict::Unknown(_) => ("unknown", "has no verdict".to_owned()),
        Verdict::Fail(finding) => {
            ("fail", format!("fails: {} at {}", finding.property, time(finding.at)))
        }
    };
    if format == Format::Json {
        let finding = outcome.finding();
        return print_record(&VariantRecord {
            format: FORMAT,
            kind: "variant",
            part: name.clone(),
            content: content.clone(),
            verdict,
            property: finding.map(|finding| finding.property),
            at_ns: finding.map(|finding| finding.at.as_ns()),
        });
    }
    print(&(format!("  {name:<5} {result:<44} {text}").trim_end().to_owned() + "\n"))
}

fn show_moment(
    at: Time,
    scenario: &Scenario,
    system: &System,
    format: Format,
) -> Result<(), CliError> {
    let mut runner = system.runner();
    runner.stop_at(Some(at));
    let moment = Moment::new(scenario.cluster.servers(), scenario.cluster.clients());
    let (_, moment) = runner.run_watched(scenario, moment);
    let record = moment.record(at);
    match format {
        Format::Json => print_record(&record),
        Format::Human => print(&record.to_string()),
    }
}

fn follow(
    word: &str,
    scenario: &Scenario,
    system: &System,
    format: Format,
) -> Result<(), CliError> {
    let text = SharedText::default();
    let grid =
        Grid::without_columns(Box::new(text.clone()), Detail::Full, scenario.cluster.servers());
    let (_, mut grid) = system.runner().run_watched(scenario, grid);
    grid.finish();
    let text = text.take();
    let text = String::from_utf8_lossy(&text);
    let is_name = word.chars().all(char::is_alphanumeric);
    let is_about = |line: &&str| {
        let mut names = line.split(|letter: char| !letter.is_alphanumeric());
        if is_name { names.any(|name| name == word) } else { line.contains(word) }
    };
    let lines: Vec<_> = text.lines().skip(1).filter(is_about).collect();
    if lines.is_empty() {
        let text = format!("--follow: nothing in this run is about `{word}`");
        return Err(CliError::Usage(text));
    }
    lines.into_iter().try_for_each(|line| match format {
        Format::Json => {
            let event = line.trim().to_owned();
            print_record(&FollowRecord { format: FORMAT, kind: "follow", event })
        }
        Format::Human => print(&format!("{line}\n")),
    })
}
