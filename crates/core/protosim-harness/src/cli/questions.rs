//! Questions that `run` answers instead of printing a report: the state at a moment (`--at`), and
//! whether the run still fails without one of its parts (`--without`).

use clap::Args;
use protosim_engine::engine::{Span, Time};
use protosim_engine::format::time;
use protosim_engine::run::{Listener, Notice, Verdict};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use super::{CliError, Output};
use crate::report::json::FORMAT;
use crate::report::moment::Moment;
use crate::search::shrink::without::{self, Part};

/// Questions about the run. They replace its report.
#[derive(Debug, Args)]
#[group(conflicts_with_all = ["trace", "until", "exact", "bisect", "report", "out"])]
pub(super) struct Questions {
    /// Show the state and the pending work of each node, and the packets in flight, at a moment:
    /// a virtual time, `violation`, or `log:TEXT` for the first log line with that text.
    #[arg(long, value_name = "MOMENT", conflicts_with = "without", value_parser = When::parse)]
    at: Option<When>,
    /// Remove a part of the scenario, and report whether it still fails. PART is the number of a
    /// step, a client such as `c2`, a lost or late packet such as `p1`, or `each` to try all parts
    /// in turn.
    #[arg(long, value_name = "PART")]
    without: Option<String>,
}

/// A moment of a run.
#[derive(Clone, Debug)]
enum When {
    Time(Span),
    Violation,
    Log(String),
}

impl When {
    fn parse(text: &str) -> Result<Self, String> {
        if text == "violation" {
            return Ok(Self::Violation);
        }
        if let Some(part) = text.strip_prefix("log:") {
            return Ok(Self::Log(part.to_owned()));
        }
        let hint = |error| format!("{error}. A moment may also be `violation` or `log:TEXT`");
        text.parse().map(Self::Time).map_err(hint)
    }

    /// The virtual time of the moment. Finding a violation or a log line takes an extra run.
    fn find(&self, scenario: &Scenario, system: &System) -> Result<Time, CliError> {
        match self {
            Self::Time(span) => Ok(Time::ZERO.plus(*span)),
            Self::Violation => {
                let at = system.runner().run(scenario).finding().map(|finding| finding.at);
                at.ok_or_else(|| CliError::usage("--at: this run has no violation"))
            }
            Self::Log(text) => {
                let search = || LogSearch { text: text.clone(), found: None };
                let (_, search) = system.runner().run_watched(scenario, search);
                search.found.ok_or_else(|| {
                    CliError::usage(format!("--at: no log line of this run contains `{text}`"))
                        .hint("lines logged during boot cannot be used")
                })
            }
        }
    }
}

/// Listens for the first log line that contains `text`.
#[derive(Debug)]
struct LogSearch {
    text: String,
    found: Option<Time>,
}

impl Listener for LogSearch {
    fn notify(&mut self, now: Time, notice: Notice<'_>) {
        if let Notice::Event(_, event) = notice
            && event.log_line().is_some_and(|line| line.contains(&self.text))
        {
            self.found.get_or_insert(now);
        }
    }
}

/// The result of a run without one of its parts.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct VariantRecord {
    format: u32,
    #[schemars(extend("enum" = ["variant"]))]
    kind: &'static str,
    /// The part that is left out, as in the command.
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

impl Questions {
    pub(super) const fn are_asked(&self) -> bool {
        self.at.is_some() || self.without.is_some()
    }

    /// Runs the scenario as often as the question needs, and prints the answer.
    pub(super) fn answer(
        &self,
        scenario: &Scenario,
        system: &System,
        output: Output,
    ) -> Result<(), CliError> {
        if let Some(at) = &self.at {
            let at = at.find(scenario, system)?;
            let mut runner = system.runner();
            runner.controls().until = Some(at);
            let moment = || Moment::new(scenario.names());
            let (_, moment) = runner.run_watched(scenario, moment);
            let record = moment.record(at);
            output.print(&record, &record.to_string())?;
        }

        if let Some(wanted) = &self.without {
            let mut parts = without::parts(scenario);
            let names: Vec<String> = parts.iter().map(|part| part.name.clone()).collect();
            parts.retain(|part| wanted == "each" || part.name == *wanted);
            if parts.is_empty() {
                let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
                let error = CliError::usage("--without: no such part");
                return Err(error.hint(format!("this scenario has {names}")));
            }
            for part in parts {
                run_without(part, system, output)?;
            }
        }
        Ok(())
    }
}

/// Runs the rest of a scenario without `part`, and prints the verdict in one line.
fn run_without(part: Part, system: &System, output: Output) -> Result<(), CliError> {
    let Part { name, content, text, rest } = part;
    let outcome = system.runner().run(&rest);
    let result = match &outcome.verdict {
        Verdict::Pass => "passes".to_owned(),
        Verdict::Unknown(_) => "has no verdict".to_owned(),
        Verdict::Fail(finding) => format!("fails: {} at {}", finding.property, time(finding.at)),
    };
    let line = format!("  {name:<5} {result:<44} {text}").trim_end().to_owned() + "\n";
    let record = VariantRecord {
        format: FORMAT,
        kind: "variant",
        part: name,
        content,
        verdict: outcome.verdict.name(),
        property: outcome.finding().map(|finding| finding.property),
        at_ns: outcome.finding().map(|finding| finding.at.as_ns()),
    };
    output.print(&record, &line)
}
