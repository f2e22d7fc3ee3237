//! Records a run for the space-time diagram of its report.

use std::collections::BTreeMap;

use serde::Serialize;

use super::states::{Role, States};
use super::texts::Texts;
use crate::engine::disk::{DiskIncident, Resolution, Write};
use crate::engine::{Dropped, Incarnation, NodeIndex, NodeSet, PacketName, Time, Trace, Zone};
use crate::faults::Fault;
use crate::fields::Fields;
use crate::format;
use crate::names::NodeNames;
use crate::run::{EventView, Listener, NodeView, PacketView, Relevance};

/// The most events that a diagram shows. Of a longer run, it shows the end.
const EVENTS_MAX: u64 = 1 << 17;

/// The recorded run. The page reads each list as rows of a fixed width, which `run.js` names.
#[derive(Debug, Default, Serialize)]
pub(super) struct Rows {
    /// When the recording begins. Zero unless the run was too long.
    begins: u64,
    /// Time of sending, time under way, sender, receiver, kind, text, [`Outcome`].
    messages: Vec<u64>,
    /// Start, duration, node, zone, size in bytes, [`Outcome`].
    writes: Vec<u64>,
    /// Time, node, text, [`Sort`].
    events: Vec<u64>,
    /// The lines in the logs of services: time, node, text.
    logs: Vec<u64>,
    states: States,
    bands: Vec<Band>,
    /// The phases of the run: time and text.
    phases: Vec<(u64, String)>,
}

/// What became of a message or a write.
#[derive(Clone, Copy, Debug)]
enum Outcome {
    UnderWay,
    Done,
    Lost,
    CutOff,
    NodeDown,
    Torn,
    Late,
    Kept,
}

/// A duplicate has this added to its outcome.
const COPY: u64 = 16;

/// How much an event matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sort {
    Minor,
    Ordinary,
    Turn,
    Crash,
    Restart,
    Disk,
}

/// A fault with the nodes that it affects.
#[derive(Debug, Serialize)]
struct Band {
    #[serde(skip)]
    step: usize,
    begin: u64,
    end: Option<u64>,
    nodes: Vec<u8>,
    text: String,
}

/// The place of a row that waits for its end, and the time when it began.
type Open = (usize, Time);

/// Records a run.
#[derive(Debug, Default)]
pub struct Diagram {
    names: NodeNames,
    /// The number of the first recorded event.
    first: u64,
    is_on: bool,
    /// The step that has begun.
    step: usize,
    rows: Rows,
    messages: BTreeMap<(PacketName, u8), Open>,
    writes: BTreeMap<(NodeIndex, Zone, u64, u32), Open>,
    texts: Texts,
}

const MESSAGE_WIDTH: usize = 7;
const WRITE_WIDTH: usize = 6;

impl Diagram {
    /// A diagram of a run with these nodes and this many events.
    #[must_use]
    pub fn new(names: NodeNames, events: u64) -> Self {
        let first = events.saturating_sub(EVENTS_MAX);
        Self { names, first, ..Self::default() }
    }

    pub(super) const fn rows(&self) -> &Rows {
        &self.rows
    }

    pub(super) const fn texts(&self) -> &Texts {
        &self.texts
    }

    pub(super) const fn texts_mut(&mut self) -> &mut Texts {
        &mut self.texts
    }

    pub(super) const fn names(&self) -> NodeNames {
        self.names
    }

    fn push_event(&mut self, now: Time, node: NodeIndex, text: &str, sort: Sort) {
        if self.is_on {
            let text = self.texts.place(text);
            let row = [now.as_ns(), node.number().into(), text, sort as u64];
            self.rows.events.extend(row);
        }
    }

    fn begin_message(&mut self, now: Time, packet: PacketView<'_>) {
        if !self.is_on {
            return;
        }
        let name = packet.name;
        let text = packet.message.evidence(self.names.servers);
        let text = self.texts.place(&text);
        self.messages.insert((name, packet.copy), (self.rows.messages.len(), now));
        let copy = if packet.copy > 0 { COPY } else { 0 };
        let [from, to, kind] = [name.from.number(), name.to.number(), name.kind].map(u64::from);
        let outcome = Outcome::UnderWay as u64 + copy;
        self.rows.messages.extend([now.as_ns(), 0, from, to, kind, text, outcome]);
    }

    fn end_message(&mut self, now: Time, packet: PacketView<'_>, outcome: Outcome) {
        if let Some(open) = self.messages.remove(&(packet.name, packet.copy)) {
            end_row(&mut self.rows.messages, MESSAGE_WIDTH, open, now, outcome);
        }
    }

    fn end_write(&mut self, now: Time, write: &Write, outcome: Outcome) {
        let key = (write.node, write.zone, write.offset, write.nth);
        if let Some(open) = self.writes.remove(&key) {
            end_row(&mut self.rows.writes, WRITE_WIDTH, open, now, outcome);
        }
    }

    fn push_state(&mut self, now: Time, node: NodeIndex, role: Role, fields: &Fields) {
        if self.is_on && node.number() < self.names.servers {
            self.rows.states.push(now, node, role, fields, &mut self.texts);
        }
    }
}

/// Sets the duration, which is the second number of a row, and the outcome, which is the last one.
fn end_row(rows: &mut [u64], width: usize, (place, began): Open, now: Time, outcome: Outcome) {
    rows[place + 1] = now.since(began).as_ns();
    rows[place + width - 1] += outcome as u64;
}

impl Listener for Diagram {
    fn event_begins(&mut self, now: Time, number: u64, _: &Trace) {
        if !self.is_on && number > self.first {
            self.is_on = true;
            self.rows.begins = if self.first == 0 { 0 } else { now.as_ns() };
        }
    }

    fn packet_sent(&mut self, now: Time, packet: PacketView<'_>) {
        self.begin_message(now, packet);
    }

    fn packet_duplicated(&mut self, now: Time, packet: PacketView<'_>, _: Time) {
        self.begin_message(now, packet);
    }

    fn packet_dropped(&mut self, now: Time, packet: PacketView<'_>, reason: Dropped) {
        let outcome = match reason {
            Dropped::Lost | Dropped::Listed => Outcome::Lost,
            Dropped::Cut => Outcome::CutOff,
            Dropped::NodeDown => Outcome::NodeDown,
        };
        self.end_message(now, packet, outcome);
    }

    fn packet_delivered(&mut self, now: Time, packet: PacketView<'_>) {
        self.end_message(now, packet, Outcome::Done);
    }

    fn write_started(&mut self, now: Time, write: &Write, _: &'static str) {
        if self.is_on {
            let key = (write.node, write.zone, write.offset, write.nth);
            self.writes.insert(key, (self.rows.writes.len(), now));
            let (node, size) = (write.node.number().into(), write.bytes.len() as u64);
            let outcome = Outcome::UnderWay as u64;
            self.rows.writes.extend([now.as_ns(), 0, node, write.zone.0.into(), size, outcome]);
        }
    }

    fn write_completed(&mut self, now: Time, write: &Write, _: &'static str) {
        self.end_write(now, write, Outcome::Done);
    }

    fn write_resolved(&mut self, now: Time, write: &Write, _: &'static str, how: Resolution) {
        let outcome = match how {
            Resolution::Kept => Outcome::Kept,
            Resolution::Lost => Outcome::Lost,
            Resolution::Torn { .. } => Outcome::Torn,
            Resolution::Late => Outcome::Late,
        };
        self.end_write(now, write, outcome);
    }

    fn disk_incident(&mut self, now: Time, incident: &DiskIncident, zone: &'static str) {
        let text = format!("{} in {zone}", format::incident(incident.kind));
        self.push_event(now, incident.node, &text, Sort::Disk);
    }

    fn node_crashed(&mut self, now: Time, node: NodeIndex, process: &dyn NodeView) {
        let text = format!("crashes{}", process.role_text());
        self.push_event(now, node, &text, Sort::Crash);
        self.push_state(now, node, Role::Down, &Fields::default());
    }

    fn node_booted(&mut self, now: Time, node: NodeIndex, incarnation: Incarnation) {
        if incarnation != Incarnation::FIRST {
            self.push_event(now, node, "restarts", Sort::Restart);
        }
    }

    fn event(&mut self, now: Time, node: NodeIndex, event: &dyn EventView) {
        let sort = match event.relevance() {
            _ if event.is_minor() => Sort::Minor,
            Relevance::Turn => Sort::Turn,
            Relevance::Side { .. }
            | Relevance::Step { .. }
            | Relevance::Hint
            | Relevance::Routine
            | Relevance::Transport => Sort::Ordinary,
        };
        self.push_event(now, node, &event.text(), sort);
        if let Some(line) = event.log_line().filter(|_| self.is_on) {
            self.rows.logs.extend([now.as_ns(), node.number().into(), self.texts.place(line)]);
        }
    }

    fn after_step(&mut self, now: Time, node: NodeIndex, process: &dyn NodeView) {
        if self.is_on && node.number() < self.names.servers {
            let mut fields = Fields::default();
            process.inspect(&mut fields);
            let role = if process.is_leader() { Role::Leader } else { Role::Follower };
            self.push_state(now, node, role, &fields);
        }
    }

    fn panicked(&mut self, now: Time, node: NodeIndex, message: &str) {
        self.push_event(now, node, &format!("panics: {message}"), Sort::Crash);
    }

    fn step_begins(&mut self, _: Time, step: usize, _: NodeSet) {
        self.step = step;
    }

    fn step_ends(&mut self, now: Time, step: usize) {
        let mut bands = self.rows.bands.iter_mut().rev();
        if let Some(band) = bands.find(|band| band.step == step && band.end.is_none()) {
            band.end = Some(now.as_ns());
        }
    }

    fn fault_begins(&mut self, now: Time, fault: &Fault, nodes: NodeSet) {
        let text = format::fault(fault, nodes, self.names);
        let nodes = nodes.iter().map(NodeIndex::number).collect();
        let begin = now.as_ns();
        self.rows.bands.push(Band { step: self.step, begin, end: None, nodes, text });
    }

    /// The faults that last longer end here, too, at least on the nodes that must make progress.
    fn phase_begins(&mut self, now: Time, text: &str) {
        for band in self.rows.bands.iter_mut().filter(|band| band.end.is_none()) {
            band.end = Some(now.as_ns());
        }
        self.rows.phases.push((now.as_ns(), text.to_owned()));
    }
}
