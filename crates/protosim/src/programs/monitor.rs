//! Watches a run: records the history, the first violation and the coverage marks.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "all threads share the names of marks, and real time only ends a run without a verdict"
)]

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use protosim_engine::engine::{
    Incarnation, Input, Intervention, NodeIndex, NodeSet, Nodes, Observer, Packet, Time,
};
use protosim_engine::faults::Fault;
use protosim_engine::model::{HistoryVerdict, process_of};
use protosim_engine::run::{self, Coverage, Finding, FindingKind, Totals};
use protosim_engine::sut::{Seen, SystemUnderTest as _};

use super::capture::Tap;
use super::draw::kind_of;
use super::event::{Event, Violation};
use super::history::{self, Outages};
use super::node::{Blueprint, Message, Node, Order};
use super::operation::{Answer, Request};
use super::oracle::{Facts, Memory, Servers};
use super::project::{FaultKind, Project};
use super::system::Programs;
use super::transcript::{Sort, Transcript};

const LEADER_CHANGE: &str = "leader-change";

/// What the boot of a cluster passes on to each run.
#[derive(Clone, Debug, Default)]
pub(super) struct Notes {
    /// The server that has last logged that it leads, or else has last answered a request.
    pub(super) leader: Option<NodeIndex>,
    /// Whether any server has logged that it leads.
    is_elected: bool,
    marks: BTreeMap<&'static str, u64>,
    /// What each server shows.
    facts: Vec<Facts>,
    /// What they have shown before, for the memories of invariants.
    earlier: Vec<Vec<Facts>>,
    pub(super) transcript: Transcript,
}

#[derive(Clone, Debug, Default)]
pub(super) struct ClientRecord {
    /// Its process in the history. After an unknown outcome, a client is a new process.
    process: u64,
    next: u32,
    /// The server that has last sent it data.
    heard: Option<NodeIndex>,
    pub(super) answered: u64,
    pub(super) answer: Option<Answer>,
    /// The reason of its last outcome that was not `ok`.
    pub(super) error: String,
}

#[derive(Debug)]
pub(crate) struct Monitor {
    pub(super) notes: Notes,
    pub(super) history: Vec<Seen<Request, Answer>>,
    pub(super) clients: Vec<ClientRecord>,
    pub(super) finding: Option<Finding>,
    /// Why the simulation could not go on.
    pub(super) aborted: Option<String>,
    pub(super) tap: Option<Tap>,
    outages: Outages,
    /// The servers that have started, and are not ready yet.
    starting: NodeSet,
    /// Those of the invariants.
    memories: Vec<Memory>,
    off: Rc<Cell<NodeSet>>,
    processes: u64,
    changed: Time,
    began: Instant,
}

impl Monitor {
    pub(super) fn new(blueprint: &Blueprint, mut notes: Notes, tap: Option<Tap>) -> Self {
        // The first election belongs to the boot.
        notes.marks.entry(LEADER_CHANGE).and_modify(|count| *count = 0);
        let Project { oracle, servers, .. } = Project::get();
        notes.facts.resize((*servers).into(), Facts::new());
        let mut monitor = Self {
            memories: oracle.always.iter().map(|_| None).collect(),
            notes,
            history: Vec::new(),
            clients: vec![ClientRecord::default(); Project::get().clients().into()],
            finding: None,
            aborted: None,
            tap,
            outages: Outages::default(),
            starting: NodeSet::default(),
            off: Rc::clone(&blueprint.off),
            processes: 0,
            changed: Time::ZERO,
            began: Instant::now(),
        };
        let now = monitor.notes.facts.clone();
        for facts in std::mem::take(&mut monitor.notes.earlier).into_iter().chain([now]) {
            monitor.notes.facts = facts;
            monitor.check_facts(Time::ZERO);
        }
        monitor
    }

    pub(super) fn servers(&self, now: Time) -> Servers<'_> {
        Servers { facts: &self.notes.facts, now }
    }

    fn show(&mut self, now: Time, node: NodeIndex, facts: &Facts) {
        if self.notes.facts.get(node.index()).is_some_and(|shown| shown != facts) {
            self.notes.earlier.push(self.notes.facts.clone());
            self.notes.facts[node.index()].clone_from(facts);
            self.check_facts(now);
        }
    }

    fn check_facts(&mut self, now: Time) {
        let (oracle, servers) = (&Project::get().oracle, Servers { facts: &self.notes.facts, now });
        for ((property, check), memory) in oracle.always.iter().zip(&mut self.memories) {
            if let Err(message) = check(memory, &servers) {
                let (kind, place) = (FindingKind::Safety, String::new());
                self.finding.get_or_insert(Finding { kind, property, place, message, at: now });
            }
        }
        for (name, mark) in &oracle.sometimes {
            *self.notes.marks.entry(name).or_default() += u64::from(mark(&servers));
        }
    }

    /// Judges what clients have seen so far, with at most `steps` steps for each key.
    pub(super) fn judge(&self, steps: u64) -> HistoryVerdict {
        match Project::get().mix().and_then(|mix| mix.durability.as_ref()) {
            Some(promise) => history::judge_durability(promise, &self.outages, &self.history),
            None => Programs::judge(&(), &self.history, steps),
        }
    }

    fn client(&mut self, node: NodeIndex) -> Option<&mut ClientRecord> {
        self.clients.get_mut(usize::from(node.number().checked_sub(Project::get().servers)?))
    }

    fn next_process(&mut self, node: NodeIndex) {
        self.processes += 1;
        let process =
            process_of(node.number().wrapping_sub(Project::get().servers), self.processes);
        self.client(node).into_iter().for_each(|client| client.process = process);
    }

    fn on_client_event(&mut self, now: Time, node: NodeIndex, event: &Event) {
        let (Some(seen), Some(client)) = (Programs::client_event(event), self.client(node)) else {
            return;
        };
        let (process, heard) = (client.process, client.heard);
        if let Event::Invoked(Some(number), _) = event {
            client.next = number + 1;
        } else if let Event::GaveUp(error) | Event::Returned(Answer::Failed(error)) = event {
            client.error.clone_from(error);
        } else if let Event::Returned(answer) = event {
            (client.answered, client.answer) = (client.answered + 1, Some(answer.clone()));
            if !self.notes.is_elected {
                self.notes.leader = heard;
            }
        }
        self.history.push(Seen { process, at: now, event: seen });
    }

    fn tap_calls(&mut self, now: Time, node: &Node) {
        if let Some(tap) = &mut self.tap {
            tap.calls(now, &node.computer.supervisor.plan.name, node.calls.take());
        }
    }
}

/// Programs name their marks at run time. Each name stays in memory once.
fn intern(name: &str) -> &'static str {
    static NAMES: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    if !names.contains(name) {
        names.insert(name.to_owned().leak());
    }
    names.get(name).expect("it was just added")
}

impl run::Monitor<Programs> for Monitor {
    fn report(&mut self, finding: Finding) {
        self.finding.get_or_insert(finding);
    }

    fn next_operation(&self, client: u8) -> u32 {
        self.clients[usize::from(client)].next
    }

    fn changed(&self) -> Time {
        self.changed
    }

    fn fault_begins(&mut self, now: Time, fault: &Fault) {
        use FaultKind::{Clock, Decay, Disk, Kill, Packets, Partition, Pause, PowerLoss};
        use FaultKind::{Stall, Terminate, Upgrade};
        match kind_of(fault) {
            Some(Kill | Terminate | PowerLoss | Upgrade) => self.outages.stops.push(now),
            Some(Pause | Stall | Clock | Disk) => drop(self.outages.delayed.get_or_insert(now)),
            Some(Partition | Packets | Decay) | None => {}
        }
    }

    fn totals(&self) -> Totals {
        Totals {
            requests: self.clients.iter().map(|client| client.answered).sum(),
            view_changes: 0,
            coverage: Coverage::new(self.notes.marks.clone()),
        }
    }
}

impl Observer<Node> for Monitor {
    fn packet_sent(&mut self, now: Time, packet: &Packet<Message>) {
        if let Some(tap) = &mut self.tap {
            tap.packet(now, &packet.message.packet);
        }
    }

    fn packet_delivered(&mut self, _: Time, packet: &Packet<Message>) {
        let from = packet.name.from;
        if from.number() < Project::get().servers && !packet.message.packet.data().is_empty() {
            self.client(packet.name.to).into_iter().for_each(|client| client.heard = Some(from));
        }
    }

    fn node_crashed(&mut self, now: Time, node: NodeIndex, process: &Node) {
        self.off.update(|off| off.union(NodeSet::only(node)));
        self.tap_calls(now, process);
        self.notes.transcript.push(now, node, "loses its power", Sort::Remark);
        self.show(now, node, &Facts::new());
    }

    fn node_booted(&mut self, _: Time, node: NodeIndex, _: Incarnation) {
        self.off.update(|off| off.difference(NodeSet::only(node)));
        self.next_process(node);
    }

    fn event(&mut self, now: Time, node: NodeIndex, event: &Event) {
        match event {
            Event::Logged(line) => {
                self.tap.iter_mut().for_each(|tap| tap.line(now, node, line));
                let sort = if self.starting.contains(node) { Sort::Startup } else { Sort::Log };
                return self.notes.transcript.push(now, node, line, sort);
            }
            Event::Sent(commands) => {
                for (micros, text) in commands {
                    let at = now.as_ns().saturating_sub(u64::from(*micros) * 1_000);
                    self.notes.transcript.push(Time::from_ns(at), node, text, Sort::Command);
                }
            }
            // An idle server may sync for ever.
            Event::Syncing(_) | Event::CrashPoint(_) | Event::Renamed => return,
            Event::Invoked(..) | Event::Returned(_) => self.on_client_event(now, node, event),
            Event::GaveUp(_) => {
                self.on_client_event(now, node, event);
                self.next_process(node);
            }
            Event::Leads => {
                self.notes.is_elected = true;
                let has_changed = self.notes.leader.replace(node) != Some(node);
                *self.notes.marks.entry(LEADER_CHANGE).or_default() += u64::from(has_changed);
            }
            Event::Mark { name, is_reached } => {
                *self.notes.marks.entry(intern(name)).or_default() += u64::from(*is_reached);
            }
            Event::Violated(violation) => {
                let Violation { kind, property, place, message } = *violation.clone();
                self.finding.get_or_insert(Finding { kind, property, place, message, at: now });
            }
            Event::Shown(_, facts) => self.show(now, node, facts),
            Event::Aborted(reason) => drop(self.aborted.get_or_insert_with(|| reason.clone())),
            Event::Started(_) if node.number() < Project::get().servers => {
                self.outages.stops.push(now);
                self.starting.insert(node);
                self.notes.transcript.push(now, node, &event.text(), Sort::Remark);
            }
            Event::Ready => self.starting = self.starting.difference(NodeSet::only(node)),
            Event::Started(_) | Event::Commanded | Event::Noted(_) => {}
        }
        self.changed = now;
    }

    fn before_step(&mut self, now: Time, node: NodeIndex, _: &Node, input: &Input<'_, Node>) {
        let Input::Command(Order::Intervene(what)) = input else { return };
        if matches!(what, Intervention::Kill) {
            self.notes.transcript.push(now, node, "gets SIGKILL", Sort::Remark);
        } else if matches!(what, Intervention::Terminate | Intervention::Upgrade) {
            self.notes.transcript.push(now, node, "gets SIGTERM", Sort::Remark);
        }
    }

    fn after_step(&mut self, now: Time, node: NodeIndex, nodes: Nodes<'_, Node>) {
        self.tap_calls(now, nodes.latest(node));
        let Project { flags, machines, .. } = Project::get();
        if self.began.elapsed().as_nanos() > flags.run_limit.as_ns().into() {
            let (limit, name) = (flags.run_limit, &machines[node.index()].name);
            self.aborted.get_or_insert_with(|| {
                format!("{limit} of real time have passed, and {name} is busy: see --run-limit")
            });
        }
    }

    fn stops(&self) -> bool {
        self.finding.is_some() || self.aborted.is_some()
    }
}
