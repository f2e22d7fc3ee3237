//! Records the trace of a run: each input of a node with all that it did, and the earlier step
//! that caused the input.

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

/// A longer value is no part of a change. It would hide the others.
const VALUE_MAX: usize = 12;

/// Something that happened in a run.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) at: Time,
    pub(super) node: Option<NodeIndex>,
    pub(super) sort: Sort,
    /// The entry that sent the packet or began the write.
    pub(super) trigger: Option<usize>,
    /// The fault, the request, or the input.
    pub(super) what: String,
    pub(super) events: Vec<(String, Relevance)>,
    /// The fields of a server that changed, such as `term 3→4`.
    pub(super) changes: Vec<String>,
    /// The zones of the writes that began.
    pub(super) writes: Vec<&'static str>,
    pub(super) sent: Vec<Sent>,
    /// The part of the scenario that it stands for.
    pub(super) part: Option<Part>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sort {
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
    /// Why it did not arrive.
    pub(super) dropped: Option<Dropped>,
    /// The entry in which it arrived first.
    pub(super) arrival: Option<usize>,
    is_late: bool,
}

#[derive(Clone, Debug, Default)]
struct Node {
    /// The state after the last step.
    fields: Fields,
    is_leader: bool,
    is_down: bool,
    /// The entry that gets its effects: the step of a server, or the request of a client.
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
    /// The step that began it.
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
    /// The last fault that stopped servers: its time, and these servers.
    pub(super) last_stop: Option<(Time, NodeSet)>,
    kinds: &'static [&'static str],
    /// The number of events that are not recorded.
    skipped: u64,
    /// The end of the recording.
    pub(super) until: Time,
    is_on: bool,
    nodes: Vec<Node>,
    /// For each packet: its entry, and its place among the packets of that entry.
    packets: BTreeMap<PacketName, (usize, usize)>,
    last_sent: Option<PacketName>,
    /// A packet that is longer on its way is late, whatever held it back.
    pub(super) late: Span,
    /// The step of the scenario that has just begun.
    step: Option<usize>,
}

impl Entry {
    /// Whether it is a step of a node.
    pub(super) const fn is_step(&self) -> bool {
        matches!(self.sort, Sort::Packet { .. } | Sort::Transport | Sort::Input)
    }

    /// Whether the node reported, changed or sent anything.
    pub(super) fn acts(&self) -> bool {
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
        let (servers, clients) = (scenario.cluster.servers(), scenario.cluster.clients());
        Self {
            names: scenario.names(),
            style: system.explanation_style,
            entries: Vec::new(),
            healed: None,
            last_stop: None,
            kinds: system.names().kinds.messages,
            skipped: events.saturating_sub(EVENTS_MAX),
            until,
            is_on: false,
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

    fn push(
        &mut self,
        at: Time,
        node: Option<NodeIndex>,
        sort: Sort,
        what: String,
    ) -> Option<usize> {
        if !self.is_on || at > self.until {
            return None;
        }
        self.entries.push(Entry {
            at,
            node,
            sort,
            trigger: None,
            what,
            events: Vec::new(),
            changes: Vec::new(),
            writes: Vec::new(),
            sent: Vec::new(),
            part: None,
        });
        Some(self.entries.len() - 1)
    }

    /// Adds an entry that gets the further effects of `node`.
    fn begin(&mut self, at: Time, node: NodeIndex, sort: Sort, what: &str, trigger: Option<usize>) {
        let place = self.push(at, Some(node), sort, format!("{} {what}", self.name(node)));
        self.nodes[node.index()].current = place;
        self.nodes[node.index()].crash_point = None;
        if let Some(place) = place {
            self.entries[place].trigger = trigger;
        }
    }

    fn current(&mut self, node: NodeIndex) -> Option<&mut Entry> {
        self.entries.get_mut(self.nodes[node.index()].current?)
    }

    fn sent(&mut self, name: PacketName) -> Option<&mut Sent> {
        let (entry, place) = *self.packets.get(&name)?;
        self.entries[entry].sent.get_mut(place)
    }

    /// Adds the fault of a packet.
    fn packet_fault(&mut self, now: Time, name: PacketName, sort: Sort, how: &str, part: Part) {
        let Some(text) = self.sent(name).map(|sent| sent.text.clone()) else { return };
        let what = format!("{} → {} {how}: {text}", self.name(name.from), self.name(name.to));
        if let Some(place) = self.push(now, Some(name.from), sort, what) {
            self.entries[place].part = Some(part);
        }
    }

    /// A fault, without a list of its nodes if it names them all.
    fn fault_text(&self, fault: &Fault, nodes: NodeSet) -> String {
        let text = format::fault(fault, nodes, self.names);
        let names = |it: &&str| nodes.iter().all(|node| it.contains(&self.name(node)));
        let short = text.rsplit_once(", {").map(|(short, _)| short).filter(names);
        short.unwrap_or(&text).to_owned()
    }

    /// A server reads its disk in many steps. The last one stands for the whole restart.
    fn restart(&mut self, now: Time, node: NodeIndex) {
        let earlier = self.nodes[node.index()].restart.map(|place| &mut self.entries[place]);
        let events = earlier.map(|earlier| {
            (earlier.sort, earlier.changes) = (Sort::Input, Vec::new());
            std::mem::take(&mut earlier.events)
        });
        self.begin(now, node, Sort::Fault, "restarts", None);
        self.nodes[node.index()].restart = self.nodes[node.index()].current;
        if let (Some(entry), Some(events)) = (self.current(node), events) {
            entry.events = events;
        }
    }

    fn note_state(&mut self, node: NodeIndex, process: &dyn NodeView) {
        if !self.is_server(node) || self.nodes[node.index()].current.is_none() {
            return;
        }
        let fields = process.fields();
        let known = &mut self.nodes[node.index()];
        let before_crash = known.before_crash.as_ref().filter(|_| known.restart == known.current);
        let mut changes = changes(before_crash.unwrap_or(&known.fields), &fields);
        if known.is_leader && !process.is_leader() && before_crash.is_none() {
            changes.push("no longer leads".to_owned());
        }
        (known.fields, known.is_leader) = (fields, process.is_leader());
        // A step that only serves a connection changes nothing that matters.
        let matters = |entry: &&mut Entry| entry.sort != Sort::Transport || entry.acts();
        if let Some(entry) = self.current(node).filter(matters).filter(|_| !changes.is_empty()) {
            entry.changes = changes;
        }
        if self.current(node).is_some_and(|entry| !entry.sent.is_empty()) {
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
            Notice::EventBegins(number, _) => self.is_on = number > self.skipped,
            Notice::PacketSent(packet) => self.packet_sent(packet),
            Notice::PacketDropped(PacketView { name, .. }, reason) => {
                if let Some(sent) = self.sent(name).filter(|sent| sent.arrival.is_none()) {
                    sent.dropped = Some(reason);
                }
                if matches!(reason, Dropped::Lost | Dropped::Listed) {
                    self.packet_fault(now, name, Sort::Incident, "lost", Part::Packet(name));
                }
            }
            Notice::PacketLate(PacketView { name, .. }, arrives) => {
                self.sent(name).into_iter().for_each(|sent| sent.is_late = true);
                let how = format!("delayed to {}", format::time(arrives));
                self.packet_fault(now, name, Sort::Incident, &how, Part::Packet(name));
            }
            Notice::PacketDuplicated(PacketView { name, .. }, arrives) => {
                let how = format!("duplicated, again at {}", format::time(arrives));
                self.packet_fault(now, name, Sort::Incident, &how, Part::Packet(name));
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
            Notice::AfterStep(node, process) => self.note_state(node, process),
            Notice::Panicked(node, _) => {
                if let Some(entry) = self.current(node) {
                    entry.events.push(("panics".to_owned(), Relevance::Turn));
                }
            }
            Notice::StepBegins(step, _) => self.step = Some(step),
            Notice::StepDone(_) => self.step = None,
            Notice::StepEnds(step) => self.step_ends(now, step),
            Notice::FaultBegins(fault, nodes) => self.fault_begins(now, fault, nodes),
            Notice::PhaseBegins(text) => {
                let place = self.push(now, None, Sort::Fault, text.to_owned());
                self.healed = self.healed.or(place);
            }
            Notice::WriteCompleted(..) | Notice::FaultEnds(_) | Notice::FaultsStop(_) => {}
        }
    }
}

impl CausalTrace {
    fn packet_sent(&mut self, packet: PacketView<'_>) {
        let name = packet.name;
        let Some(entry) = self.nodes[name.from.index()].current else { return };
        let sent = &mut self.entries[entry].sent;
        self.packets.insert(name, (entry, sent.len()));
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
            self.nodes[to.index()].current = None;
            return;
        };
        let is_marked = sent.is_late || sent.arrival.is_some();
        sent.arrival.get_or_insert(next);
        sent.dropped = None;
        let (text, is_transport) = (sent.text.clone(), sent.relevance == Relevance::Transport);
        let sender = self.packets[&packet.name].0;
        let is_stray = is_marked || now.since(self.entries[sender].at) > self.late;
        // All that a client sends belongs to its request.
        let is_of_client = !self.is_server(from) && self.entries[sender].sort != Sort::Request;
        let trigger = if is_of_client { self.nodes[from.index()].request } else { Some(sender) };
        let kind = self.kinds[usize::from(kind)];
        let sort =
            if is_transport { Sort::Transport } else { Sort::Packet { kind, nth, is_stray } };
        self.begin(now, to, sort, &format!("← {} {text}", self.name(from)), trigger);
    }

    fn stimulus(&mut self, now: Time, node: NodeIndex, stimulus: Stimulus) {
        let is_restarting = self.nodes[node.index()].before_crash.is_some();
        let (what, trigger) = match stimulus {
            Stimulus::Start | Stimulus::Read if is_restarting => return self.restart(now, node),
            Stimulus::Start => ("starts".to_owned(), None),
            Stimulus::Read => ("completes a read".to_owned(), None),
            Stimulus::Written { token, is_durable } => {
                let writes = &mut self.nodes[node.index()].writes;
                let write =
                    writes.iter().position(|it| it.token == token).map(|it| writes.remove(it));
                let (began, zone) = write.map_or((None, "disk"), |write| (write.entry, write.zone));
                let how = if is_durable { "completes" } else { "fails" };
                (format!("{how} a write to {zone}"), began)
            }
            Stimulus::Deadline => (self.style.deadline.to_owned(), None),
            Stimulus::Command => (self.style.command.to_owned(), None),
            Stimulus::Drain => ("is told to stop".to_owned(), None),
        };
        self.begin(now, node, Sort::Input, &what, trigger);
    }

    fn write_started(&mut self, write: &Write, zone: &'static str) {
        let Node { writes, current, .. } = &mut self.nodes[write.node.index()];
        writes.push(OpenWrite {
            token: write.token,
            started: write.started,
            zone,
            entry: *current,
        });
        if let Some(entry) = self.current(write.node).filter(|it| !it.writes.contains(&zone)) {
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
        let open = writes.iter().find(|it| (it.token, it.started) == (write.token, write.started));
        let began = open.and_then(|open| open.entry);
        if let Some(crash) =
            self.current(write.node).filter(|it| is_down && !it.what.contains(&what))
        {
            crash.what += &what;
            crash.trigger = crash.trigger.or(began);
        }
    }

    fn disk_incident(&mut self, now: Time, incident: &DiskIncident, zone: &'static str) {
        let (name, what) = (self.name(incident.node), format::incident(incident.kind));
        let what = format!("{name}: {what} in ");
        match self.entries.last_mut().filter(|last| last.at == now && last.what.starts_with(&what))
        {
            Some(last) if last.what.contains(zone) => {}
            Some(last) => last.what += &format!(", {zone}"),
            None => _ = self.push(now, Some(incident.node), Sort::Incident, what + zone),
        }
    }

    fn node_crashed(&mut self, now: Time, node: NodeIndex, process: &dyn NodeView) {
        // A crash may interrupt a step.
        self.note_state(node, process);
        self.begin(now, node, Sort::Fault, &format!("crashes{}", process.role_text()), None);
        let known = &mut self.nodes[node.index()];
        if known.current.is_some() {
            (known.is_down, known.restart) = (true, None);
            known.before_crash = Some(known.fields.clone());
        }
    }

    fn event(&mut self, now: Time, node: NodeIndex, event: &dyn EventView) {
        let Some(trigger) = self.current(node).map(|entry| entry.trigger) else { return };
        match event.client_event() {
            Some(ClientEvent::Invoked(())) => {
                self.begin(now, node, Sort::Request, &event.text(), None);
                self.nodes[node.index()].request = self.nodes[node.index()].current;
            }
            Some(ClientEvent::Returned(()) | ClientEvent::Restarted) => {
                self.begin(now, node, Sort::Answer, &event.text(), trigger);
            }
            // A stop names its own crash point, and the others explain nothing.
            None if let Some(words) = event.crash_point() => {
                self.nodes[node.index()].crash_point = Some(words.to_owned());
            }
            None => {
                let entry = self.current(node).expect("the node has an entry");
                entry.events.push((event.text(), event.relevance()));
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
            self.last_stop = Some((now, nodes));
        }
        if matches!(fault, Fault::Crash { .. } | Fault::PowerLoss { .. } | Fault::Restart { .. }) {
            // Each crash has an entry already.
            let crashes = self.entries.iter_mut().rev().take_while(|entry| entry.at == now);
            let is_struck = |entry: &&mut Entry| {
                entry.sort == Sort::Fault && entry.node.is_some_and(|node| nodes.contains(node))
            };
            crashes.filter(is_struck).for_each(|crash| crash.part = crash.part.or(part));
        } else if let (Fault::DelayPacket {}, Some(name), Some(part)) =
            (fault, self.last_sent, part)
        {
            self.sent(name).into_iter().for_each(|sent| sent.is_late = true);
            self.packet_fault(now, name, Sort::Fault, "held back", part);
        } else if let Some(place) = self.push(now, None, Sort::Fault, self.fault_text(fault, nodes))
        {
            self.entries[place].part = part;
            if matches!(fault, Fault::Kill { .. } | Fault::Terminate { .. } | Fault::Upgrade { .. })
            {
                let words = nodes.iter().filter_map(|it| self.nodes[it.index()].crash_point.take());
                self.entries[place].events = words.map(|it| (it, Relevance::Routine)).collect();
            }
        }
    }

    /// Adds the end to the entry of a fault. The end of a crash is a restart.
    fn step_ends(&mut self, now: Time, step: usize) {
        let part = Some(Part::Step(step));
        let began = self.entries.iter_mut().rfind(|it| it.part == part && it.node.is_none());
        if let Some(began) = began.filter(|_| now <= self.until) {
            began.changes = vec![format!("until {}", format::time(now))];
        }
    }
}
