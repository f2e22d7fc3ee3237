//! Records the trace of a run: each input of a node with all that it did, and the earlier step
//! that caused the input.
//!
//! An explanation replays the failing scenario with a [`CausalTrace`] as its listener, and then
//! selects a few entries. A *step* of a node is its handling of one input. Entries refer to each
//! other by their indexes in [`CausalTrace::entries`].

use std::collections::BTreeMap;

use protosim_engine::engine::disk::{DiskIncident, Resolution, Write};
use protosim_engine::engine::{Dropped, NodeIndex, NodeSet, PacketName, Span, Time, Token};
use protosim_engine::faults::Fault;
use protosim_engine::fields::Fields;
use protosim_engine::format;
use protosim_engine::names::NodeNames;
use protosim_engine::run::{
    ClientEvent, EventView, Listener, NodeView, Notice, PacketView, Relevance, Stimulus,
};
use protosim_engine::scenario::Scenario;
use protosim_engine::sut::ExplanationStyle;
use protosim_engine::system::System;

/// The most events that are recorded. Of a longer run, the end is.
const EVENTS_MAX: u64 = 1 << 17;

/// When a packet counts as late, in hundredths of the time until a node is suspected.
const LATE_PERCENT: u64 = 10;

/// Changes of longer values are not listed, because they would hide the others.
const VALUE_MAX: usize = 12;

/// Something that happened in a run.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) at: Time,
    pub(super) node: Option<NodeIndex>,
    pub(super) kind: EntryKind,
    /// The entry that sent the packet or began the write.
    pub(super) trigger: Option<usize>,
    /// Describes the fault, the request or the input, such as `r1 ← r0 Prepare op3`.
    pub(super) what: String,
    /// The input or request without the node's name, for comparing the steps of different nodes.
    pub(super) input: String,
    /// The statement or command in the packet that a program received.
    pub(super) statement: Option<String>,
    pub(super) events: Vec<NodeEvent>,
    /// The fields of a server that changed, such as `term 3→4`.
    pub(super) changes: Vec<String>,
    /// The zones of the writes that began.
    pub(super) writes: Vec<&'static str>,
    pub(super) sent: Vec<Sent>,
    /// The part of the scenario that the entry stands for.
    pub(super) part: Option<Part>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EntryKind {
    /// A node takes a packet of this kind, after `nth` equal ones were sent. `is_stray` says that
    /// it is late or a duplicate.
    Packet { kind: &'static str, nth: u32, is_stray: bool },
    /// A node takes a packet that only opens, confirms or closes a connection.
    Transport,
    /// A node takes any other input.
    Input,
    /// A client begins a request.
    Request,
    /// A request of a client ends.
    Answer,
    /// A fault begins or ends, a node restarts, or the run enters its next phase.
    Fault,
    /// A packet is lost, late or duplicated, or a disk makes a mistake.
    Incident,
}

/// An event that a node reported during a step.
#[derive(Clone, Debug)]
pub(super) struct NodeEvent {
    pub(super) text: String,
    pub(super) relevance: Relevance,
}

/// A fault that stopped servers or their programs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stop {
    pub(super) at: Time,
    pub(super) nodes: NodeSet,
}

/// Locates a packet in the trace: `entries[entry].sent[index]`.
#[derive(Clone, Copy, Debug)]
struct SentIndex {
    entry: usize,
    index: usize,
}

/// A part of a scenario that can be left out: a step, by its index, or the fault of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    Step(usize),
    Packet(PacketName),
}

/// A packet that a step sent.
#[derive(Clone, Debug)]
pub(super) struct Sent {
    pub(super) to: NodeIndex,
    pub(super) kind: &'static str,
    pub(super) text: String,
    pub(super) relevance: Relevance,
    /// Why the packet did not arrive.
    pub(super) dropped: Option<Dropped>,
    /// The entry in which the packet arrived first.
    pub(super) arrival: Option<usize>,
    is_late: bool,
}

#[derive(Clone, Debug, Default)]
struct Node {
    /// The state after the last step.
    fields: Fields,
    is_leader: bool,
    is_down: bool,
    /// The entry that gets the node's effects: the step of a server, or the request of a client.
    current: Option<usize>,
    /// The last request of a client.
    request: Option<usize>,
    /// The state before the crash, until the server has read its disk and sends a packet.
    before_crash: Option<Fields>,
    /// The entry of that restart.
    restart: Option<usize>,
    /// The words of the crash point at which its last step has ended.
    crash_point: Option<String>,
    /// The writes under way, oldest first.
    writes: Vec<OpenWrite>,
}

#[derive(Clone, Copy, Debug)]
struct OpenWrite {
    token: Token,
    started: Time,
    zone: &'static str,
    /// The step that began the write.
    entry: Option<usize>,
}

/// The trace of a run.
#[derive(Debug)]
pub(super) struct CausalTrace {
    pub(super) names: NodeNames,
    pub(super) style: ExplanationStyle,
    pub(super) entries: Vec<Entry>,
    /// The entry at which the faults stop.
    pub(super) healed: Option<usize>,
    pub(super) last_stop: Option<Stop>,
    /// The names of the message kinds.
    kinds: &'static [&'static str],
    /// The number of events that are not recorded.
    skipped_events: u64,
    /// The end of the recording.
    pub(super) until: Time,
    is_recording: bool,
    nodes: Vec<Node>,
    packets: BTreeMap<PacketName, SentIndex>,
    last_sent: Option<PacketName>,
    /// A packet that is longer on its way is late, whatever held it back.
    pub(super) late: Span,
    /// The step of the scenario that has just begun.
    step: Option<usize>,
}

impl Entry {
    /// Whether the entry is a step of a node.
    pub(super) const fn is_step(&self) -> bool {
        matches!(self.kind, EntryKind::Packet { .. } | EntryKind::Transport | EntryKind::Input)
    }

    /// Whether the node reported, changed or sent anything.
    pub(super) fn has_effect(&self) -> bool {
        !self.events.is_empty() || !self.changes.is_empty() || self.messages().next().is_some()
    }

    /// The packets that it sent, except those that only serve a connection.
    pub(super) fn messages(&self) -> impl Iterator<Item = &Sent> {
        self.sent.iter().filter(|sent| sent.relevance != Relevance::Transport)
    }
}

impl CausalTrace {
    /// Records a run of `scenario` with this many events, up to a time.
    pub(super) fn new(system: &System, scenario: &Scenario, events: u64, until: Time) -> Self {
        let servers = scenario.cluster.servers();
        let clients = scenario.cluster.clients();
        Self {
            names: scenario.names(),
            style: system.explanation_style,
            entries: Vec::new(),
            healed: None,
            last_stop: None,
            kinds: system.names().kinds.messages,
            skipped_events: events.saturating_sub(EVENTS_MAX),
            until,
            is_recording: false,
            nodes: vec![Node::default(); usize::from(servers) + usize::from(clients)],
            packets: BTreeMap::new(),
            last_sent: None,
            late: system.suspicion(scenario).percent(LATE_PERCENT),
            step: None,
        }
    }

    pub(super) fn name(&self, node: NodeIndex) -> String {
        self.names.label(node)
    }

    pub(super) const fn is_server(&self, node: NodeIndex) -> bool {
        node.number() < self.names.servers
    }

    /// The last state of a server, if it runs and shows one.
    pub(super) fn state_of(&self, node: NodeIndex) -> Option<String> {
        let Node { fields, is_leader, is_down, .. } = &self.nodes[node.index()];
        let role = if *is_leader { "leads with" } else { "has" };
        let is_shown = !is_down && fields.iter().next().is_some();
        is_shown.then(|| format!("{} {role} {fields}", self.name(node)))
    }

    /// Adds an entry and returns its index, unless it is outside the recorded part of the run.
    fn push(
        &mut self,
        at: Time,
        node: Option<NodeIndex>,
        kind: EntryKind,
        what: String,
    ) -> Option<usize> {
        if !self.is_recording || at > self.until {
            return None;
        }
        self.entries.push(Entry {
            at,
            node,
            kind,
            trigger: None,
            what,
            input: String::new(),
            statement: None,
            events: Vec::new(),
            changes: Vec::new(),
            writes: Vec::new(),
            sent: Vec::new(),
            part: None,
        });
        Some(self.entries.len() - 1)
    }

    /// Adds an entry that gets the further effects of `node`.
    fn begin(
        &mut self,
        at: Time,
        node: NodeIndex,
        kind: EntryKind,
        what: &str,
        trigger: Option<usize>,
    ) {
        let index = self.push(at, Some(node), kind, format!("{} {what}", self.name(node)));
        self.nodes[node.index()].current = index;
        self.nodes[node.index()].crash_point = None;
        if let Some(index) = index {
            self.entries[index].trigger = trigger;
            what.clone_into(&mut self.entries[index].input);
        }
    }

    fn current(&mut self, node: NodeIndex) -> Option<&mut Entry> {
        self.entries.get_mut(self.nodes[node.index()].current?)
    }

    fn sent(&mut self, name: PacketName) -> Option<&mut Sent> {
        let SentIndex { entry, index } = *self.packets.get(&name)?;
        self.entries[entry].sent.get_mut(index)
    }

    /// Adds the fault of a packet.
    fn packet_fault(
        &mut self,
        now: Time,
        name: PacketName,
        kind: EntryKind,
        how: &str,
        part: Part,
    ) {
        let Some(text) = self.sent(name).map(|sent| sent.text.clone()) else { return };
        let what = format!("{} → {} {how}: {text}", self.name(name.from), self.name(name.to));
        if let Some(index) = self.push(now, Some(name.from), kind, what) {
            self.entries[index].part = Some(part);
        }
    }

    /// A fault, without a list of its nodes if it names them all.
    fn fault_text(&self, fault: &Fault, nodes: NodeSet) -> String {
        let text = format::fault(fault, nodes, self.names);
        if let Some((short, _)) = text.rsplit_once(", {")
            && nodes.iter().all(|node| short.contains(&self.name(node)))
        {
            return short.to_owned();
        }
        text
    }

    /// A server reads its disk in many steps. The last one stands for the whole restart.
    fn restart(&mut self, now: Time, node: NodeIndex) {
        let mut events = Vec::new();
        if let Some(index) = self.nodes[node.index()].restart {
            let earlier = &mut self.entries[index];
            earlier.kind = EntryKind::Input;
            earlier.changes.clear();
            events = std::mem::take(&mut earlier.events);
        }

        self.begin(now, node, EntryKind::Fault, "restarts", None);
        self.nodes[node.index()].restart = self.nodes[node.index()].current;
        if let Some(entry) = self.current(node) {
            entry.events = events;
        }
    }

    /// Adds the changes of a server's state to its current entry.
    fn note_state(&mut self, node: NodeIndex, process: &dyn NodeView) {
        if !self.is_server(node) || self.nodes[node.index()].current.is_none() {
            return;
        }

        let fields = process.fields();
        let known = &mut self.nodes[node.index()];
        // A restart is compared with the state before the crash, which shows what was lost.
        let is_restart = known.restart == known.current;
        let before_crash = if is_restart { known.before_crash.as_ref() } else { None };
        let mut changes = changes(before_crash.unwrap_or(&known.fields), &fields);
        if known.is_leader && !process.is_leader() && before_crash.is_none() {
            changes.push("no longer leads".to_owned());
        }
        known.fields = fields;
        known.is_leader = process.is_leader();

        let Some(entry) = self.current(node) else { return };
        // A step that only serves a connection changes nothing that matters.
        let matters = entry.kind != EntryKind::Transport || entry.has_effect();
        if matters && !changes.is_empty() {
            entry.changes = changes;
        }
        if !entry.sent.is_empty() {
            self.nodes[node.index()].before_crash = None;
        }
    }
}

fn changes(before: &Fields, after: &Fields) -> Vec<String> {
    let change = |(name, new)| {
        let old = before.get(name).filter(|old| *old != new)?;
        let values = [old, new].map(ToString::to_string);
        let is_short = values.iter().all(|value| (1..=VALUE_MAX).contains(&value.len()));
        is_short.then(|| format!("{name} {old}→{new}"))
    };
    after.iter().filter_map(change).collect()
}

impl Listener for CausalTrace {
    fn notify(&mut self, now: Time, notice: Notice<'_>) {
        match notice {
            Notice::EventBegins(number, _) => self.is_recording = number > self.skipped_events,
            Notice::PacketSent(packet) => self.packet_sent(packet),
            Notice::PacketDropped(PacketView { name, .. }, reason) => {
                if let Some(sent) = self.sent(name).filter(|sent| sent.arrival.is_none()) {
                    sent.dropped = Some(reason);
                }
                if matches!(reason, Dropped::Lost | Dropped::Listed) {
                    self.packet_fault(now, name, EntryKind::Incident, "lost", Part::Packet(name));
                }
            }
            Notice::PacketLate(PacketView { name, .. }, arrives) => {
                if let Some(sent) = self.sent(name) {
                    sent.is_late = true;
                }
                let how = format!("delayed to {}", format::time(arrives));
                self.packet_fault(now, name, EntryKind::Incident, &how, Part::Packet(name));
            }
            Notice::PacketDuplicated(PacketView { name, .. }, arrives) => {
                let how = format!("duplicated, again at {}", format::time(arrives));
                self.packet_fault(now, name, EntryKind::Incident, &how, Part::Packet(name));
            }
            Notice::PacketDelivered(packet) => self.packet_delivered(now, packet),
            Notice::Stimulus(node, stimulus) => self.stimulus(now, node, stimulus),
            Notice::WriteStarted(write, zone) => self.write_started(write, zone),
            Notice::WriteResolved(write, zone, how) => self.write_resolved(write, zone, how),
            Notice::DiskIncident(incident, zone) => self.disk_incident(now, incident, zone),
            Notice::NodeCrashed(node, process) => self.node_crashed(now, node, process),
            Notice::NodeBooted(node, _) => {
                self.nodes[node.index()].is_down = false;
                self.nodes[node.index()].writes.clear();
            }
            Notice::Event(node, event) => self.event(now, node, event),
            // A node has handled one event. This is not a step of the scenario.
            Notice::AfterStep(node, process) => self.note_state(node, process),
            Notice::Panicked(node, _) => {
                if let Some(entry) = self.current(node) {
                    entry
                        .events
                        .push(NodeEvent { text: "panics".to_owned(), relevance: Relevance::Turn });
                }
            }
            Notice::StepBegins(step, _) => self.step = Some(step),
            Notice::StepDone(_) => self.step = None,
            Notice::StepEnds(step) => self.step_ends(now, step),
            Notice::FaultBegins(fault, nodes) => self.fault_begins(now, fault, nodes),
            Notice::PhaseBegins(text) => {
                let index = self.push(now, None, EntryKind::Fault, text.to_owned());
                self.healed = self.healed.or(index);
            }
            Notice::WriteCompleted(..)
            | Notice::FaultEnds(_)
            | Notice::FaultsStop(_)
            | Notice::Marks(_) => {}
        }
    }
}

impl CausalTrace {
    fn packet_sent(&mut self, packet: PacketView<'_>) {
        let name = packet.name;
        let Some(entry) = self.nodes[name.from.index()].current else { return };
        let sent = &mut self.entries[entry].sent;
        self.packets.insert(name, SentIndex { entry, index: sent.len() });
        self.last_sent = Some(name);
        sent.push(Sent {
            to: name.to,
            kind: self.kinds[usize::from(name.kind)],
            text: packet.message.evidence(self.names.servers),
            relevance: packet.message.relevance(),
            dropped: None,
            arrival: None,
            is_late: false,
        });
    }

    fn packet_delivered(&mut self, now: Time, packet: PacketView<'_>) {
        let PacketName { from, to, kind, nth, .. } = packet.name;
        let next = self.entries.len();
        let Some(sent) = self.sent(packet.name) else {
            // The sending was not recorded, so the receiver's step is not recorded either.
            self.nodes[to.index()].current = None;
            return;
        };

        let is_marked = sent.is_late || sent.arrival.is_some();
        sent.arrival.get_or_insert(next);
        sent.dropped = None;
        let text = sent.text.clone();
        let is_transport = sent.relevance == Relevance::Transport;

        let sender = self.packets[&packet.name].entry;
        let is_stray = is_marked || now.since(self.entries[sender].at) > self.late;
        // All that a client sends belongs to its request.
        let is_of_client = !self.is_server(from) && self.entries[sender].kind != EntryKind::Request;
        let trigger = if is_of_client { self.nodes[from.index()].request } else { Some(sender) };

        let kind = self.kinds[usize::from(kind)];
        let entry_kind = if is_transport {
            EntryKind::Transport
        } else {
            EntryKind::Packet { kind, nth, is_stray }
        };
        self.begin(now, to, entry_kind, &format!("← {} {text}", self.name(from)), trigger);
        if let Some(entry) = self.current(to) {
            entry.statement = packet.message.statement();
        }
    }

    fn stimulus(&mut self, now: Time, node: NodeIndex, stimulus: Stimulus) {
        let is_restarting = self.nodes[node.index()].before_crash.is_some();
        let (what, trigger) = match stimulus {
            Stimulus::Start | Stimulus::Read if is_restarting => return self.restart(now, node),
            Stimulus::Start => ("starts".to_owned(), None),
            Stimulus::Read => ("completes a read".to_owned(), None),
            Stimulus::Written { token, is_durable } => {
                let writes = &mut self.nodes[node.index()].writes;
                let index = writes.iter().position(|write| write.token == token);
                let write = index.map(|index| writes.remove(index));
                let (began, zone) = write.map_or((None, "disk"), |write| (write.entry, write.zone));
                let how = if is_durable { "completes" } else { "fails" };
                (format!("{how} a write to {zone}"), began)
            }
            Stimulus::Deadline => (self.style.deadline.to_owned(), None),
            Stimulus::Command => (self.style.command.to_owned(), None),
            Stimulus::Drain => ("is told to stop".to_owned(), None),
        };
        self.begin(now, node, EntryKind::Input, &what, trigger);
    }

    fn write_started(&mut self, write: &Write, zone: &'static str) {
        let Node { writes, current, .. } = &mut self.nodes[write.node.index()];
        writes.push(OpenWrite {
            token: write.token,
            started: write.started,
            zone,
            entry: *current,
        });
        if let Some(entry) = self.current(write.node)
            && !entry.writes.contains(&zone)
        {
            entry.writes.push(zone);
        }
    }

    /// Appends a lost or torn write to the crash. The step that began the write is its trigger.
    fn write_resolved(&mut self, write: &Write, zone: &'static str, how: Resolution) {
        let what = match how {
            Resolution::Lost => format!(" and loses a write to {zone}"),
            Resolution::Torn { .. } => format!(" and tears a write to {zone}"),
            Resolution::Kept | Resolution::Late => return,
        };
        let Node { ref writes, is_down, .. } = self.nodes[write.node.index()];
        let open =
            writes.iter().find(|open| open.token == write.token && open.started == write.started);
        let began = open.and_then(|open| open.entry);
        if let Some(crash) = self.current(write.node)
            && is_down
            && !crash.what.contains(&what)
        {
            crash.what += &what;
            crash.trigger = crash.trigger.or(began);
        }
    }

    /// Equal incidents in several zones at the same time share one entry.
    fn disk_incident(&mut self, now: Time, incident: &DiskIncident, zone: &'static str) {
        let name = self.name(incident.node);
        let what = format::incident(incident.kind);
        let what = format!("{name}: {what} in ");
        match self.entries.last_mut().filter(|last| last.at == now && last.what.starts_with(&what))
        {
            Some(last) if last.what.contains(zone) => {}
            Some(last) => last.what += &format!(", {zone}"),
            None => _ = self.push(now, Some(incident.node), EntryKind::Incident, what + zone),
        }
    }

    fn node_crashed(&mut self, now: Time, node: NodeIndex, process: &dyn NodeView) {
        // A crash may interrupt a step.
        self.note_state(node, process);
        self.begin(now, node, EntryKind::Fault, &format!("crashes{}", process.role_text()), None);
        let known = &mut self.nodes[node.index()];
        if known.current.is_some() {
            known.is_down = true;
            known.restart = None;
            known.before_crash = Some(known.fields.clone());
        }
    }

    fn event(&mut self, now: Time, node: NodeIndex, event: &dyn EventView) {
        let Some(trigger) = self.current(node).map(|entry| entry.trigger) else { return };
        match event.client_event() {
            Some(ClientEvent::Invoked(())) => {
                self.begin(now, node, EntryKind::Request, &event.text(), None);
                self.nodes[node.index()].request = self.nodes[node.index()].current;
            }
            Some(ClientEvent::Returned(()) | ClientEvent::Restarted) => {
                self.begin(now, node, EntryKind::Answer, &event.text(), trigger);
            }
            // A stop names its own crash point, and the others explain nothing.
            None if let Some(words) = event.crash_point() => {
                self.nodes[node.index()].crash_point = Some(words.to_owned());
            }
            None => {
                let entry = self.current(node).expect("the node has an entry");
                entry.events.push(NodeEvent { text: event.text(), relevance: event.relevance() });
            }
        }
    }

    fn fault_begins(&mut self, now: Time, fault: &Fault, nodes: NodeSet) {
        let part = self.step.take().map(Part::Step);
        if let Fault::Crash { .. }
        | Fault::PowerLoss { .. }
        | Fault::Kill { .. }
        | Fault::Terminate { .. }
        | Fault::Upgrade { .. } = fault
            && now <= self.until
        {
            self.last_stop = Some(Stop { at: now, nodes });
        }
        if matches!(fault, Fault::Crash { .. } | Fault::PowerLoss { .. } | Fault::Restart { .. }) {
            // Each crash has an entry already.
            let crashes = self.entries.iter_mut().rev().take_while(|entry| entry.at == now);
            let is_struck = |entry: &&mut Entry| {
                entry.kind == EntryKind::Fault
                    && entry.node.is_some_and(|node| nodes.contains(node))
            };
            for crash in crashes.filter(is_struck) {
                crash.part = crash.part.or(part);
            }
        } else if let (Fault::DelayPacket {}, Some(name), Some(part)) =
            (fault, self.last_sent, part)
        {
            if let Some(sent) = self.sent(name) {
                sent.is_late = true;
            }
            self.packet_fault(now, name, EntryKind::Fault, "held back", part);
        } else if let Some(index) =
            self.push(now, None, EntryKind::Fault, self.fault_text(fault, nodes))
        {
            self.entries[index].part = part;
            if matches!(fault, Fault::Kill { .. } | Fault::Terminate { .. } | Fault::Upgrade { .. })
            {
                for node in nodes.iter() {
                    if let Some(text) = self.nodes[node.index()].crash_point.take() {
                        self.entries[index]
                            .events
                            .push(NodeEvent { text, relevance: Relevance::Routine });
                    }
                }
            }
        }
    }

    /// Adds the end to the entry of a fault. The end of a crash is a restart.
    fn step_ends(&mut self, now: Time, step: usize) {
        if now > self.until {
            return;
        }
        let is_start =
            |entry: &&mut Entry| entry.part == Some(Part::Step(step)) && entry.node.is_none();
        if let Some(began) = self.entries.iter_mut().rfind(is_start) {
            began.changes = vec![format!("until {}", format::time(now))];
        }
    }
}
