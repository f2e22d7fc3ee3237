//! The page of a run: the finding, its causes, the diagram and the clients.

use serde::Serialize;

use super::clients::Clients;
use super::diagram::{Diagram, Rows};
use super::texts::Texts;
use crate::engine::NodeIndex;
use crate::engine::clock::EPOCH;
use crate::explain::decision::Decision;
use crate::explain::{Cause, Explanation};
use crate::report::text::FailureContext;
use crate::run::history::ClientHistory;
use crate::run::{Outcome, Verdict};
use crate::system::System;

/// The data of a page with a diagram. `run.js` reads it.
#[derive(Serialize)]
struct Page<'a> {
    kind: &'static str,
    /// What the page is about.
    subject: String,
    virtual_ns: u64,
    steps: u64,
    /// The number of answered requests.
    answered: u64,
    finding: Option<Finding>,
    /// The other violated properties.
    further: Vec<Finding>,
    /// Why the run has no verdict.
    unknown: Option<String>,
    /// What led to the finding.
    causes: Vec<Line<'a>>,
    violation: Option<Line<'a>>,
    /// The nearest passing run: a sentence, and the events that only this run has.
    passing: Option<(String, Vec<Line<'a>>)>,
    /// The moment of decision: a sentence, and the curve.
    decision: Option<(String, &'a Decision)>,
    /// The wall time at which a run begins, in milliseconds since 1970.
    epoch_ms: u64,
    commands: Vec<(&'static str, String)>,
    servers: u8,
    /// The names of the lanes: servers first, then clients.
    nodes: Vec<String>,
    kinds: &'static [&'static str],
    zones: &'static [&'static str],
    rows: &'a Rows,
    clients: Clients,
    texts: &'a Texts,
}

/// A cause of the finding.
#[derive(Serialize)]
struct Line<'a> {
    at: u64,
    lane: Option<u8>,
    what: &'a str,
    effects: &'a [String],
}

impl<'a> Line<'a> {
    fn of(Cause { at, node, what, effects }: &'a Cause) -> Self {
        Self { at: at.as_ns(), lane: node.map(NodeIndex::number), what, effects }
    }
}

/// A violated property.
#[derive(Serialize)]
struct Finding {
    property: &'static str,
    at: u64,
    /// Both sides of the contradiction.
    message: String,
    /// Messages and events with one of these words are highlighted.
    words: Vec<String>,
}

/// The page of a run that was recorded by these listeners.
#[must_use]
pub fn run(
    system: &System,
    outcome: &Outcome,
    context: &FailureContext,
    diagram: &mut Diagram,
    history: &dyn ClientHistory,
) -> String {
    let clients = Clients::of_run(history, &mut diagram.texts);
    let names = diagram.names;
    let mut findings = outcome.findings().map(|finding| {
        let message = system.readable(&finding.message, names.servers);
        let words = system.words_for(finding, &message);
        Finding { property: finding.property, at: finding.at.as_ns(), message, words }
    });
    let (verdict, unknown) = match &outcome.verdict {
        Verdict::Pass => ("pass", None),
        Verdict::Unknown(budget) => ("unknown", Some(budget.clone())),
        Verdict::Fail(finding) => (finding.property, None),
    };
    let subject = format!("{} seed {}", system.names().name, outcome.seed.number());
    let title = format!("{verdict} · {subject}");
    let nodes = NodeIndex::first(outcome.replicas + outcome.clients);
    let Explanation { causes, violation, passing, decision, .. } = &context.explanation;
    let page = Page {
        kind: "run",
        subject,
        virtual_ns: outcome.virtual_time.as_ns(),
        steps: outcome.counters.events,
        answered: outcome.requests,
        finding: findings.next(),
        further: findings.collect(),
        unknown,
        causes: causes.iter().map(Line::of).collect(),
        violation: violation.as_ref().map(Line::of),
        passing: passing
            .as_ref()
            .map(|it| (it.sentence(), it.instead.iter().map(Line::of).collect())),
        decision: decision.as_ref().map(|decision| (decision.sentence(), decision)),
        epoch_ms: EPOCH.as_ns() / 1_000_000,
        commands: context.commands().collect(),
        servers: names.servers,
        nodes: nodes.map(|node| names.label(node)).collect(),
        kinds: system.names().kinds.messages,
        zones: system.names().kinds.zones,
        rows: &diagram.rows,
        clients,
        texts: &diagram.texts,
    };
    super::page(&title, &page)
}
