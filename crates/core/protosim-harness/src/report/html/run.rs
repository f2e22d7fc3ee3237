//! The page of a run: the finding, its causes, the diagram and the clients.
//!
//! This only collects the data as JSON. The scripts in `page/` render it in the browser, with one
//! *lane* for each node.

use protosim_engine::engine::NodeIndex;
use protosim_engine::engine::clock::EPOCH;
use protosim_engine::run::history::ClientHistory;
use protosim_engine::run::{Outcome, Verdict};
use protosim_engine::system::System;
use serde_json::{Value, json};

use super::clients::Clients;
use super::diagram::Diagram;
use crate::explain::{Cause, Explanation};
use crate::report::message::MessageRecord;
use crate::report::text::FailureContext;

/// A cause of the finding, as the page shows it.
fn line(Cause { at, node, what, effects, .. }: &Cause) -> Value {
    let lane = node.map(NodeIndex::number);
    json!({ "at": at.as_ns(), "lane": lane, "what": what, "effects": effects })
}

/// The page of a run that was recorded by these listeners. `run.js` reads its data. `scenario` is
/// the text of its file.
#[must_use]
pub fn run(
    system: &System,
    scenario: &str,
    outcome: &Outcome,
    context: &FailureContext,
    diagram: &mut Diagram,
    history: &dyn ClientHistory,
) -> String {
    let clients = Clients::of_run(history, &mut diagram.texts);
    let names = diagram.names;
    let mut findings = outcome.findings().map(|finding| {
        let MessageRecord { text, description } = MessageRecord::of(system, finding, names.servers);
        // Messages and events with one of these words are highlighted.
        let words = (system.words_for)(finding, &text);
        json!({
            "property": finding.property,
            "at": finding.at.as_ns(),
            "headline": description.headline,
            "parts": description.parts,
            "message": text,
            "words": words,
        })
    });

    let (verdict, unknown) = match &outcome.verdict {
        Verdict::Pass => ("pass", None),
        Verdict::Unknown(budget) => ("unknown", Some(budget.clone())),
        Verdict::Fail(finding) => (finding.property, None),
    };
    let subject = format!("{} seed {}", system.names().name, outcome.seed.number());
    let title = format!("{verdict} · {subject}");

    let nodes = NodeIndex::first(outcome.replicas + outcome.clients);
    let Explanation { suspects, causes, violation, passing, decision, .. } = &context.explanation;
    // As in the terminal: beside a proven cause, the steps of a thread schedule only distract.
    let is_explained = context.explanation.has_only_thread_faults && !context.cause.is_empty();
    let [suspects, causes] = if is_explained { [&[][..]; 2] } else { [&suspects[..], &causes[..]] };
    let lines = |causes: &[Cause]| causes.iter().map(line).collect::<Value>();
    let programs = outcome.programs.as_ref().map(|programs| {
        json!({
            "boot_ns": programs.boot.as_ns(),
            "properties": programs.properties,
            "caveats": outcome.caveats().collect::<Value>(),
            "suspects": lines(suspects),
            // The labels and texts of the proven cause and its remedy.
            "diagnosis": context.cause,
            "command": system.names().command,
            "scenario": scenario,
            "tested_command": system.tested_command,
        })
    });

    let run = json!({
        "kind": "run",
        "programs": programs,
        "subject": subject,
        "virtual_ns": outcome.virtual_time.as_ns(),
        "steps": outcome.counters.events,
        "answered": outcome.requests,
        "finding": findings.next(),
        // The other violated properties.
        "further": findings.collect::<Value>(),
        // Why the run has no verdict.
        "unknown": unknown,
        // What led to the finding.
        "causes": lines(causes),
        "violation": violation.as_ref().map(line),
        // The nearest passing run: a sentence, and the events that only this run has.
        "passing": passing.as_ref().map(|run| (run.sentence(), lines(&run.instead))),
        // The moment of decision: a sentence, and the curve.
        "decision": decision.as_ref().map(|decision| (decision.sentence(), decision)),
        // The wall time at which the first node boots, in milliseconds since 1970.
        "epoch_ms": outcome.programs.as_ref().and_then(|programs| programs.booted_at).unwrap_or(EPOCH).as_ns() / 1_000_000,
        "commands": context.commands().collect::<Vec<_>>(),
        "servers": names.servers,
        // The names of the lanes: servers first, then clients.
        "nodes": nodes.map(|node| names.label(node)).collect::<Value>(),
        "kinds": system.names().kinds.messages,
        "zones": system.names().kinds.zones,
        "rows": diagram.rows,
        "clients": clients,
        "texts": diagram.texts,
    });
    super::page(&title, run)
}
