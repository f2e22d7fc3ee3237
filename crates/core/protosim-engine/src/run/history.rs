//! The clients' history of a run, one operation per line, in the format that `check` reads.
//!
//! It is recorded only when a run is repeated for a report. The verdict comes from the system's own
//! record. `ClientHistory` hides the types of the system `G` from that report.

use std::collections::BTreeMap;
use std::fmt::Debug;

use serde_json::{Map, Value};

use crate::engine::{NodeIndex, Process, Time};
use crate::model::HistoryVerdict;
use crate::sut::{ClientEvent, Operations, Seen};

/// Records each operation with its answer.
///
/// A client that restarts, or loses its session, continues as another process. Its open operation
/// stays open.
#[derive(Debug)]
pub struct History<G: Operations> {
    pub(super) service: G::Service,
    /// How many process numbers have been handed out.
    processes: u64,
    clients: BTreeMap<NodeIndex, Client>,
    operations: Vec<Entry<G>>,
    /// Everything that clients have seen, in order.
    seen: Vec<Seen<G::Operation, G::Answer>>,
}

#[derive(Debug)]
struct Client {
    /// The client's current process in the history.
    process: u64,
    /// The index of the client's unanswered operation.
    open: Option<usize>,
}

#[derive(Debug)]
struct Entry<G: Operations> {
    node: NodeIndex,
    process: u64,
    call: Time,
    operation: G::Operation,
    answer: Option<(Time, G::Answer)>,
}

/// An operation as text.
#[derive(Clone, Debug)]
pub struct Described {
    /// The client.
    pub node: NodeIndex,
    /// When the operation was requested.
    pub call: Time,
    /// When the operation was answered.
    pub returned: Option<Time>,
    /// What the client requested, as a trace shows it.
    pub operation: String,
    /// The answer. Empty without one.
    pub answer: String,
}

/// The history of a run's clients as text.
pub trait ClientHistory: Debug {
    /// The text of the history, in the order of the requests.
    fn lines(&self) -> String;

    /// The operations in the order of the requests.
    fn operations(&self) -> Vec<Described>;

    /// Judges the history again, with at most `steps` steps for each independent part.
    fn judge(&self, steps: u64) -> HistoryVerdict;
}

impl<G: Operations> History<G> {
    /// An empty history of clients of `service`.
    pub(super) fn new(service: &G::Service) -> Self {
        Self {
            service: service.clone(),
            processes: 0,
            clients: BTreeMap::new(),
            operations: Vec::new(),
            seen: Vec::new(),
        }
    }

    fn line(&self, entry: &Entry<G>) -> Map<String, Value> {
        let answer = entry.answer.as_ref();
        let mut line = Map::new();
        line.insert("process".to_owned(), entry.process.into());
        line.insert("call".to_owned(), entry.call.as_ns().into());
        if let Some((at, _)) = answer {
            line.insert("return".to_owned(), at.as_ns().into());
        }
        let answer = answer.map(|(_, answer)| answer);
        line.extend(G::history_fields(&self.service, &entry.operation, answer));
        line
    }

    fn next_process(&mut self, node: NodeIndex) {
        self.processes += 1;
        self.clients.insert(node, Client { process: self.processes, open: None });
    }

    /// A client was booted.
    pub(super) fn node_booted(&mut self, node: NodeIndex) {
        // Servers get a process too, and never use it.
        self.next_process(node);
    }

    /// A client reported an event.
    pub(super) fn event(
        &mut self,
        now: Time,
        node: NodeIndex,
        event: &<G::Node as Process>::Event,
    ) {
        let Some(event) = G::client_event(event) else { return };
        let Some(Client { process, open }) = self.clients.get_mut(&node) else { return };

        self.seen.push(Seen { process: *process, at: now, event: event.clone() });
        match event {
            ClientEvent::Invoked(operation) => {
                *open = Some(self.operations.len());
                let process = *process;
                self.operations.push(Entry { node, process, call: now, operation, answer: None });
            }
            ClientEvent::Returned(answer) => {
                if let Some(open) = open.take() {
                    self.operations[open].answer = Some((now, answer));
                }
            }
            ClientEvent::Restarted => self.next_process(node),
        }
    }
}

impl<G: Operations> ClientHistory for History<G> {
    fn lines(&self) -> String {
        let mut text = String::new();
        for entry in &self.operations {
            text.push_str(&Value::Object(self.line(entry)).to_string());
            text.push('\n');
        }
        text
    }

    fn operations(&self) -> Vec<Described> {
        let described = |entry: &Entry<G>| {
            let answer = entry.answer.as_ref();
            let text = answer.map(|(_, answer)| G::answer_text(&self.service, answer));
            Described {
                node: entry.node,
                call: entry.call,
                returned: answer.map(|(at, _)| *at),
                operation: G::operation_text(&self.service, &entry.operation),
                answer: text.unwrap_or_default(),
            }
        };
        self.operations.iter().map(described).collect()
    }

    fn judge(&self, steps: u64) -> HistoryVerdict {
        G::judge(&self.service, &self.seen, steps)
    }
}
