//! The parts of a test that are written in Rust: its operations, its model and its properties.
//!
//! Their types stay in the test. An operation travels as the name of its draw, from which the
//! client draws it again, and an answer as JSON.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;

use linearizability::Completion;
use protosim_engine::engine::{Seed, Span, Time};
use protosim_engine::model::HistoryVerdict;
use protosim_harness::protocol::{Draw, DrawId};

use super::history::Entry;
use super::operation::{Answer, Operation, Output};
use super::project::Project;

/// How many draws are compared with the text of an operation that names none.
const SEARCH: u32 = 20_000;

/// The steps of the search that may excuse a violation: see [`judge`].
const RECHECK_STEPS: u64 = 20_000;

/// What clients have requested, and the JSON of their answers.
pub(crate) type Calls = Vec<linearizability::Operation<Draw, String>>;

/// The operations of a test, and their model.
pub(crate) trait Requests: Send + Sync {
    /// The text of the operation that `draw` gives.
    fn operation(&self, draw: Draw) -> String;

    /// The text of an answer, unless `json` is none.
    fn answer(&self, json: &str) -> Option<String>;

    /// Judges a history with at most `steps` steps for each key.
    fn judge(&self, calls: Calls, steps: u64) -> HistoryVerdict;
}

/// What an invariant remembers during a run.
pub(crate) type Memory = Option<Box<dyn Any>>;

type Invariant = dyn Fn(&mut Memory, &Servers<'_>) -> Result<(), String> + Send + Sync;
type Check = dyn Fn(&Servers<'_>) -> Result<(), String> + Send + Sync;
type Mark = dyn Fn(&Servers<'_>) -> bool + Send + Sync;

/// It is empty for a cluster from a file.
#[derive(Default)]
pub(crate) struct Oracle {
    pub(crate) requests: Option<Box<dyn Requests>>,
    pub(crate) always: Vec<(&'static str, Box<Invariant>)>,
    /// Each with its time after the end of the faults, in ascending order.
    pub(crate) eventually: Vec<(&'static str, Span, Box<Check>)>,
    pub(crate) sometimes: Vec<(&'static str, Box<Mark>)>,
}

impl fmt::Debug for Oracle {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Oracle")
    }
}

/// The facts that the program of one server shows, by their names.
pub(super) type Facts = BTreeMap<String, String>;

/// What a property sees: the facts that all servers [show](crate::service::Machine::show) at one
/// moment. A server that is down shows none.
#[derive(Clone, Copy, Debug)]
pub struct Servers<'a> {
    pub(super) facts: &'a [Facts],
    pub(super) now: Time,
}

impl<'a> Servers<'a> {
    /// For each server in order, the fact with this name.
    pub fn shown(self, name: &str) -> impl ExactSizeIterator<Item = Option<&'a str>> {
        self.facts.iter().map(move |facts| facts.get(name).map(String::as_str))
    }

    /// The time since the start of the run.
    #[must_use]
    pub const fn now(self) -> Time {
        self.now
    }
}

/// An operation that the test has drawn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Drawn {
    pub(super) id: DrawId,
    pub(super) text: String,
}

fn requests() -> &'static dyn Requests {
    Project::get().oracle.requests.as_deref().expect("only a test in Rust draws operations")
}

fn draw(id: DrawId) -> Draw {
    Draw::of(id).among(Project::get().servers)
}

impl Drawn {
    /// The operation with this number of a client in the run of `seed`.
    pub(super) fn new(seed: Seed, client: u8, number: u32) -> Self {
        Self::of(Draw::new(seed, client, number).id())
    }

    fn of(id: DrawId) -> Self {
        Self { id, text: requests().operation(draw(id)) }
    }

    /// The text with the name of the draw.
    pub(super) fn source(&self) -> String {
        format!("{} = {}", self.text, self.id)
    }

    /// Reads a [source](Self::source), or searches for a draw with this text.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        if let Some(id) = text.rsplit_once(" = ").and_then(|(_, id)| DrawId::parse(id)) {
            return Ok(Self::of(id));
        }
        let clients = || 0..Project::get().clients();
        let places = (0..SEARCH).flat_map(|number| clients().map(move |client| (client, number)));
        let mut all = places.map(|(client, number)| Self::new(Seed::new(0), client, number));
        all.find(|drawn| drawn.text == text)
            .ok_or_else(|| format!("`{text}` is not an operation of this test"))
    }
}

pub(super) fn output(json: &str) -> Option<Output> {
    Some(Output::Value { text: requests().answer(json)?, json: json.to_owned() })
}

/// Judges a history as if the requests whose connection was refused had no effect. A dozen unknown
/// outcomes would have more orders than any search can try.
///
/// A library might still send such a request later. So a violation stands only if a short search
/// finds no order with these requests either.
pub(super) fn judge(entries: &[Entry], steps: u64) -> HistoryVerdict {
    // The evidence refers to operations by their position. So a refused one stays in the history,
    // and begins after all others have ended.
    let mut verdict = requests().judge(calls(entries, i64::MAX - 1), steps);
    if let HistoryVerdict::NotLinearizable(_, finding) = &mut verdict
        && entries.iter().any(|entry| matches!(entry.output(), Some(Answer::Failed(_))))
    {
        let recheck = requests().judge(calls(entries, 0), steps.min(RECHECK_STEPS));
        if !matches!(recheck, HistoryVerdict::Unknown(_)) {
            return recheck;
        }
        finding.message += "\n\nThis assumes that no client sends a request after it has reported \
                            a refused connection for it.";
    }
    verdict
}

/// The history, in which refused requests may take effect from the time `refused_from` on.
fn calls(entries: &[Entry], refused_from: i64) -> Calls {
    let call = |entry: &Entry| {
        let &Entry { id, process, call, input: Operation::Drawn(ref drawn), .. } = entry else {
            unreachable!("the test draws all operations")
        };
        let (process, call, completion) = match entry.output() {
            None => (process, call, None),
            Some(Answer::Ok(Output::Value { json, .. })) => {
                (process, call, Some(Completion { at: entry.returned(), output: json.clone() }))
            }
            // It never ends, so it needs a process of its own.
            Some(Answer::Failed(_)) => (process | (id + 1) << 32, call.max(refused_from), None),
            Some(Answer::Ok(_)) => unreachable!("its client answers with values"),
        };
        linearizability::Operation { id, process, call, input: draw(drawn.id), completion }
    };
    entries.iter().map(call).collect()
}
