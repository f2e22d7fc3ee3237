//! Watches a run: records the history, checks the invariants and counts coverage marks.
//!
//! The engine calls the monitor for everything that happens. Its first finding stops the run. The
//! history is checked only at the end, when the runner calls [`Monitor::judge`].
//!
//! The *memory* of an invariant is what it keeps between its checks.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

use linearizability::Recorder;
use protosim_engine::engine::{Dropped, Incarnation, NodeIndex, Nodes, Observer, Packet, Time};
use protosim_engine::format;
use protosim_engine::model::{HistoryVerdict, process_of};
use protosim_engine::run::{Coverage, Finding, FindingKind, Totals, panics};

use crate::node::{self, Event};
use crate::step_kind::{AnswerStep, AnswerSteps, StepKind};
use crate::{Node, Protocol, Servers, Simple, Spec, leads};

/// The state of a client.
#[derive(Clone, Debug)]
struct ClientRecord<A> {
    /// The client's process in the history. A restarted client is a new process.
    process: u64,
    /// The number of the client's next operation.
    next: u32,
    answered: u64,
    answer: Option<A>,
    /// Whether the client gave up its last request.
    gave_up: bool,
    /// The step behind the answer that arrived last.
    step: Option<AnswerStep>,
}

/// Coverage marks that every protocol has.
const MARKS: [&str; 7] = [
    "server-crash",
    "leader-crash",
    "server-restart",
    "client-crash",
    "leader-change",
    "message-lost",
    "message-duplicated",
];

/// Watches a run.
#[derive(Debug)]
pub struct Monitor<P: Protocol> {
    spec: Spec<P>,
    servers: u8,
    clients: Vec<ClientRecord<P::Answer>>,
    processes: u64,
    recorder: Recorder<P::Operation, P::Answer>,
    /// Which kind of server step gave each answer. Failures with a wrong answer are grouped by it.
    steps: AnswerSteps,
    /// The memory of each invariant.
    memories: Vec<Box<dyn Any>>,
    marks: [u64; MARKS.len()],
    /// How often each mark of the test was reached.
    sometimes: Vec<u64>,
    /// A bit for each mark of the test that holds now.
    holding: u64,
    leader_changes: u64,
    requests: u64,
    /// When a leader changed, or a request was sent or answered.
    changed: Time,
    /// The violations of the first step that has any.
    pub(crate) findings: Vec<Finding>,
    /// The server that took the last step.
    latest: NodeIndex,
    /// When the faults stopped.
    pub(crate) healed: Option<Time>,
}

impl<P: Protocol> Monitor<P> {
    pub(crate) fn new(spec: &Spec<P>, servers: u8, clients: u8) -> Self {
        let rules = spec.rules();
        let client = ClientRecord {
            process: 0,
            next: 0,
            answered: 0,
            answer: None,
            gave_up: false,
            step: None,
        };
        Self {
            spec: spec.clone(),
            servers,
            clients: vec![client; clients.into()],
            processes: 0,
            recorder: Recorder::new(),
            steps: AnswerSteps::default(),
            memories: rules.always.iter().map(|invariant| (invariant.memory)()).collect(),
            marks: [0; MARKS.len()],
            sometimes: vec![0; rules.sometimes.len()],
            holding: 0,
            leader_changes: 0,
            requests: 0,
            changed: Time::ZERO,
            findings: Vec::new(),
            latest: NodeIndex::new(0),
            healed: None,
        }
    }

    /// The servers as properties see them.
    pub(crate) const fn servers<'a>(&self, now: Time, nodes: Nodes<'a, Node<P>>) -> Servers<'a, P> {
        let Self { servers: count, latest, healed, .. } = *self;
        Servers { nodes, count, latest, now, healed }
    }

    /// How many answers a client has received, and the last one.
    pub(crate) fn answers(&self, client: u8) -> (u64, Option<&P::Answer>) {
        let client = &self.clients[usize::from(client)];
        (client.answered, client.answer.as_ref())
    }

    /// The clients that gave up their last request.
    pub(crate) fn gave_up(&self) -> impl Iterator<Item = u8> + '_ {
        (0..).zip(&self.clients).filter(|(_, client)| client.gave_up).map(|(number, _)| number)
    }

    /// Judges the history.
    pub(crate) fn judge(&mut self, steps: u64) -> HistoryVerdict {
        let history = std::mem::take(&mut self.recorder).finish();
        let mut verdict = (self.spec.rules().judge)(&history, steps);
        if let HistoryVerdict::NotLinearizable(evidence, finding) = &mut verdict {
            finding.place = self.steps.place_of(evidence);
        }
        verdict
    }

    fn mark(&mut self, name: &str) {
        let index = MARKS.iter().position(|mark| *mark == name).expect("one of the marks");
        self.marks[index] += 1;
    }

    fn client(&mut self, node: NodeIndex) -> &mut ClientRecord<P::Answer> {
        &mut self.clients[usize::from(node.number() - self.servers)]
    }

    /// Continues a client as a new process. Its open request stays open in the history.
    fn next_process(&mut self, node: NodeIndex) {
        self.processes += 1;
        self.client(node).process = process_of(node.number() - self.servers, self.processes);
    }

    fn check_invariants(&mut self, servers: &Servers<'_, P>, step: StepKind) {
        if !self.findings.is_empty() {
            return;
        }
        for (invariant, memory) in self.spec.rules().always.iter().zip(&mut self.memories) {
            let check = || (invariant.check)(&mut **memory, servers);
            let (kind, message) = match catch_unwind(AssertUnwindSafe(check)) {
                Ok(Ok(())) => continue,
                Ok(Err(message)) => (FindingKind::Safety, message),
                Err(_) => {
                    let location = panics::take().unwrap_or_else(|| "an unknown place".to_owned());
                    (FindingKind::Panic, format!("the invariant itself panicked at {location}"))
                }
            };

            let name = format::node(self.latest, self.servers);
            self.findings.push(Finding {
                kind,
                property: invariant.name,
                test: None,
                place: step.to_string(),
                message: format!("after a step of {name}: {message}").into(),
                at: servers.now,
            });
        }
    }
}

impl<P: Protocol> protosim_engine::run::Monitor<Simple<P>> for Monitor<P> {
    fn report(&mut self, finding: Finding) {
        if self.findings.is_empty() {
            self.findings.push(finding);
        }
    }

    fn next_operation(&self, client: u8) -> u32 {
        self.clients[usize::from(client)].next
    }

    fn changed(&self) -> Time {
        self.changed
    }

    fn marks(&self) -> u64 {
        self.holding
    }

    fn totals(&self) -> Totals {
        let names = self.spec.rules().sometimes.iter().map(|(name, _)| *name);
        let sometimes = names.zip(self.sometimes.iter().copied());
        let coverage = Coverage::new(MARKS.into_iter().zip(self.marks).chain(sometimes));
        Totals { requests: self.requests, view_changes: self.leader_changes, coverage }
    }
}

impl<P: Protocol> Observer<Node<P>> for Monitor<P> {
    fn packet_dropped(&mut self, _: Time, _: &Packet<node::Packet<P>>, reason: Dropped) {
        if matches!(reason, Dropped::Lost | Dropped::Listed) {
            self.mark("message-lost");
        }
    }

    fn packet_duplicated(&mut self, _: Time, _: &Packet<node::Packet<P>>, _: Time) {
        self.mark("message-duplicated");
    }

    fn packet_delivered(&mut self, _: Time, packet: &Packet<node::Packet<P>>) {
        if let node::Packet::Answer { step, .. } = &packet.message
            && packet.name.to.number() >= self.servers
        {
            let step = AnswerStep { server: packet.name.from, at: packet.sent, kind: *step };
            self.client(packet.name.to).step = Some(step);
        }
    }

    fn node_crashed(&mut self, _: Time, _: NodeIndex, process: &Node<P>) {
        match process.server() {
            Some(server) => {
                self.mark("server-crash");
                if leads(server) {
                    self.mark("leader-crash");
                }
            }
            None => self.mark("client-crash"),
        }
    }

    fn node_booted(&mut self, _: Time, node: NodeIndex, incarnation: Incarnation) {
        if node.number() >= self.servers {
            self.next_process(node);
        } else if incarnation != Incarnation::FIRST {
            self.mark("server-restart");
        }
    }

    fn event(&mut self, now: Time, node: NodeIndex, event: &Event<P>) {
        self.changed = now;
        let at = i64::try_from(now.as_ns()).unwrap_or(i64::MAX);
        let recorded = match event {
            Event::Invoked { number, drawn } => {
                let client = self.client(node);
                client.next = number + 1;
                let process = client.process;
                self.recorder.invoke(process, at, drawn.operation.clone()).map(drop)
            }
            Event::Returned(answer) => {
                let client = self.client(node);
                client.answered += 1;
                client.answer = Some(answer.clone());
                client.gave_up = false;
                let process = client.process;
                let step = client.step;
                self.requests += 1;
                self.recorder.complete(process, at, answer.clone()).map(|operation| {
                    if let Some(step) = step {
                        self.steps.record(operation, step);
                    }
                })
            }
            Event::GaveUp => {
                self.client(node).gave_up = true;
                self.next_process(node);
                Ok(())
            }
            Event::Reported(_) | Event::Logged(_) => Ok(()),
            Event::Leads => {
                self.leader_changes += 1;
                self.steps.leaders.push((now, node));
                return self.mark("leader-change");
            }
        };
        recorded.expect("a client has one open request at a time");
    }

    fn after_step(&mut self, now: Time, node: NodeIndex, nodes: Nodes<'_, Node<P>>) {
        // Steps of clients cannot change the state of a server.
        let Some(step) = nodes.latest(node).last_step() else { return };
        self.latest = node;
        let servers = self.servers(now, nodes);
        self.check_invariants(&servers, step);
        self.holding = 0;
        for (index, (_, mark)) in self.spec.rules().sometimes.iter().enumerate() {
            if mark(&servers) {
                self.sometimes[index] += 1;
                self.holding |= 1 << (index % 64);
            }
        }
    }

    fn stops(&self) -> bool {
        !self.findings.is_empty()
    }
}
