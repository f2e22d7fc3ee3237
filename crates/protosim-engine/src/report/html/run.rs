//! The page of a run: the finding, its causes, the diagram and the clients.

use serde::Serialize;

use super::clients::Clients;
use super::diagram::{Diagram, Rows};
use super::texts::Texts;
use crate::engine::NodeIndex;
use crate::engine::clock::EPOCH;
use crate::explain::decision::Decision;
use crate::explain::{Cause, Explanation};
use crate::format;
use crate::report::text::{self, FailureContext};
use crate::run::history::ClientHistory;
use crate::run::{Outcome, Verdict};
use crate::system::System;

/// The data of a page with a diagram. `run.js` reads it.
#[derive(Serialize)]
pub(super) struct Page<'a> {
    pub(super) kind: &'static str,
    /// What the page is about.
    pub(super) subject: String,
    pub(super) virtual_ns: u64,
    pub(super) steps: u64,
    /// The number of answered requests.
    pub(super) answered: u64,
    pub(super) finding: Option<Finding>,
    /// The budget that ran out.
    pub(super) unknown: Option<String>,
    /// What led to the finding.
    pub(super) causes: Vec<Line<'a>>,
    pub(super) violation: Option<Line<'a>>,
    /// The nearest passing run: a sentence, and the events that only this run has.
    pub(super) passing: Option<(String, Vec<Line<'a>>)>,
    /// The moment of decision: a sentence, and the curve.
    pub(super) decision: Option<(String, &'a Decision)>,
    /// The wall time at which a run begins, in milliseconds since 1970.
    pub(super) epoch_ms: u64,
    pub(super) commands: Vec<(&'static str, String)>,
    pub(super) servers: u8,
    /// The names of the lanes: servers first, then clients.
    pub(super) nodes: Vec<String>,
    pub(super) kinds: &'static [&'static str],
    pub(super) zones: &'static [&'static str],
    pub(super) rows: &'a Rows,
    pub(super) clients: Clients,
    pub(super) texts: &'a Texts,
}

/// A cause of the finding.
#[derive(Serialize)]
pub(super) struct Line<'a> {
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
pub(super) struct Finding {
    pub(super) property: &'static str,
    pub(super) at: u64,
    /// Both sides of the contradiction.
    pub(super) message: String,
    /// Messages and events with one of these words are highlighted.
    pub(super) words: Vec<String>,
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
    let clients = Clients::of_run(history, diagram.texts_mut());
    let servers = diagram.servers();
    let finding = outcome.finding().map(|finding| {
        let message = system.readable(&finding.message, servers);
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
        finding,
        unknown,
        causes: causes.iter().map(Line::of).collect(),
        violation: violation.as_ref().map(Line::of),
        passing: passing
            .as_ref()
            .map(|it| (it.sentence(), it.instead.iter().map(Line::of).collect())),
        decision: decision.as_ref().map(|decision| (decision.sentence(), decision)),
        epoch_ms: EPOCH.as_ns() / 1_000_000,
        commands: text::commands(system, outcome, context),
        servers,
        nodes: nodes.map(|node| format::node(node, servers)).collect(),
        kinds: system.names().kinds.messages,
        zones: system.names().kinds.zones,
        rows: diagram.rows(),
        clients,
        texts: diagram.texts(),
    };
    super::page(&title, &page)
}
