//! Questions about a run that `replay` answers: the state at a moment, and whether the run still
//! fails without one of its parts.

use clap::Args;
use protosim_engine::engine::{Span, Time};
use protosim_engine::format::time;
use protosim_engine::report::json::FORMAT;
use protosim_engine::report::moment::Moment;
use protosim_engine::run::Verdict;
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use super::{CliError, Output};
use crate::search::shrink::without::{self, Part};

/// Questions about the run. They replace its report.
#[derive(Debug, Args)]
#[group(conflicts_with_all = ["trace", "until", "exact", "bisect", "report", "decision"])]
pub(super) struct Questions {
    /// Show the state and the pending work of each node at this virtual time, and the packets in
    /// flight.
    #[arg(long, value_name = "TIME", conflicts_with = "without")]
    at: Option<Span>,
    /// Remove a part of the scenario, and report whether it still fails. PART is the number of a
    /// step, a client such as `c2`, a lost or late packet such as `p1`, or `each` to try all parts
    /// in turn.
    #[arg(long, value_name = "PART")]
    without: Option<String>,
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
    /// Answers the question. Returns whether there is one.
    pub(super) fn answer(
        &self,
        scenario: &Scenario,
        system: &System,
        output: Output,
    ) -> Result<bool, CliError> {
        if let Some(at) = self.at {
            let at = Time::ZERO.plus(at);
            let mut runner = system.runner();
            runner.controls().until = Some(at);
            let moment = Moment::new(scenario.names());
            let record = runner.run_watched(scenario, moment).1.record(at);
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
            parts.into_iter().try_for_each(|part| report(part, system, output))?;
        }
        Ok(self.at.is_some() || self.without.is_some())
    }
}

fn report(part: Part, system: &System, output: Output) -> Result<(), CliError> {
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
