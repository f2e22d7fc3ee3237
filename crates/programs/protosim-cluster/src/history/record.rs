//! The history of a run: the operations of its clients, and the outages of its servers.
//!
//! It is built from the clients' events whenever an oracle (the checker of a property) must judge
//! the run. The outages let it tell a lost write from a stale read.
//!
//! A *process* is Jepsen's term for a sequential caller. A client that gives up on an operation
//! continues as a new process, because that operation may still take effect.

use std::collections::BTreeSet;

use linearizability::{Evidence, Recorder};
use protosim_engine::engine::{NodeIndex, Time};
use protosim_engine::model::HistoryVerdict;
use protosim_engine::names::NodeNames;
use protosim_engine::run::{Description, Finding, FindingKind, Part, TimedOperation};
use protosim_engine::sut::{ClientEvent, Seen};
use serde_json::json;

use super::operation::{Answer, Operation, Output};

/// An operation with its answer. Times are nanoseconds since the start of the run.
pub type Entry = linearizability::Operation<Operation, Answer>;

/// The result of an entry, if it is known to have taken effect.
#[must_use]
pub fn output(entry: &Entry) -> Option<&Output> {
    entry.output()?.output()
}

/// What has happened to the servers.
#[derive(Clone, Debug, Default)]
pub struct Outages {
    /// When one has stopped or started, in order.
    pub stops: Vec<Time>,
    /// When a server has lost its power, in order.
    pub power_losses: Vec<Time>,
    /// When the first fault has begun that may delay a sync.
    pub delayed: Option<Time>,
}

/// What an oracle sees of a run.
#[derive(Clone, Debug)]
pub struct History {
    /// The operations in the order of their requests. Evidence refers to positions in this list.
    pub entries: Vec<Entry>,
    /// The processes that have given up their last operation. Other pending ones still wait.
    pub given_up: BTreeSet<u64>,
    /// `None` if a report judges the operations alone.
    pub outages: Option<Outages>,
    /// The names of the machines.
    pub names: NodeNames,
}

impl History {
    /// The history of these events. A cause precedes its effect, also at an equal simulated time.
    pub fn new(
        seen: &[Seen<Operation, Answer>],
        outages: Option<Outages>,
        names: NodeNames,
    ) -> Self {
        let mut recorder = Recorder::new();
        let mut given_up = BTreeSet::new();
        let mut now = -1;
        for Seen { process, at, event } in seen {
            // The checker would take events at equal times to be concurrent.
            now = at.as_ns().cast_signed().max(now + 1);
            let recorded = match event {
                ClientEvent::Invoked(operation) => {
                    recorder.invoke(*process, now, operation.clone())
                }
                ClientEvent::Returned(answer) => recorder.complete(*process, now, answer.clone()),
                ClientEvent::Restarted => {
                    given_up.insert(*process);
                    continue;
                }
            };
            recorded.expect("a client has one open request at a time");
        }
        Self { entries: recorder.finish().into_operations(), given_up, outages, names }
    }

    /// One line of JSON for each entry, with the fields of a history file.
    pub(crate) fn to_json_lines(&self) -> String {
        let line = |entry: &Entry| {
            let mut line = json!({"process": entry.process, "call": entry.call});
            if let Some(completion) = &entry.completion {
                line["return"] = completion.at.into();
            }
            for (name, value) in entry.input.line(entry.output()) {
                line[name] = value;
            }
            format!("{line}\n")
        };
        self.entries.iter().map(line).collect()
    }

    /// The verdict that the entries at the positions `members` violate a property. `place` is the
    /// kind of anomaly, which must not vary with the seed.
    #[must_use]
    pub fn violation(
        &self,
        property: &'static str,
        place: &str,
        reason: String,
        mut members: Vec<usize>,
    ) -> HistoryVerdict {
        members.sort_unstable();
        members.dedup();
        let time = |at: i64| Time::from_ns(at.unsigned_abs());
        let end = |entry: &Entry| {
            entry.completion.as_ref().map_or(entry.call, |completion| completion.at)
        };
        let mut operations = Vec::new();
        for entry in members.iter().map(|member| &self.entries[*member]) {
            let (returned, answer) = match entry.output() {
                Some(answer) => (Some(end(entry)), format!(" -> {answer}")),
                None => (None, String::new()),
            };
            let Entry { id, process, call, input, .. } = entry;
            let server = input.server.map(|server| self.names.label(NodeIndex::new(server)) + ": ");
            let text = format!("{}{input}{answer} (operation {id})", server.unwrap_or_default());
            operations.push(TimedOperation::new(*process, *call, returned, text));
        }
        let message = Description::new(&reason).with(Part::Operations { operations });

        // The violation becomes visible when the last of its operations ends.
        let last = members.iter().copied().max_by_key(|member| end(&self.entries[*member]));
        let at = last.map_or(Time::ZERO, |last| time(end(&self.entries[last])));
        let evidence = Evidence {
            unplaced: last.unwrap_or(0),
            reason,
            operations: members,
            is_sufficient: true,
            attempts: Vec::new(),
            is_complete: true,
            concurrent: Vec::new(),
            longest: Vec::new(),
        };
        let finding = Finding {
            kind: FindingKind::NotLinearizable,
            property,
            test: None,
            place: place.to_owned(),
            message,
            at,
        };
        HistoryVerdict::NotLinearizable(Box::new(evidence), Box::new(finding))
    }
}
