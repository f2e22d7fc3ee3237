//! Records a run for the space-time diagram of its report.
//!
//! A [`Diagram`] listens to a replay. To keep the page small, it stores flat lists of numbers: times
//! in nanoseconds, strings as indexes into [`Texts`], and enums as their discriminants. So the order
//! of the columns and of the variants must match `page/run.js`.

use std::collections::BTreeMap;

use protosim_engine::engine::disk::{Resolution, Write};
use protosim_engine::engine::{Dropped, Incarnation, NodeIndex, PacketName, Time, Zone};
use protosim_engine::fields::Fields;
use protosim_engine::format;
use protosim_engine::names::NodeNames;
use protosim_engine::run::{
    ClientEvent, EventView, Listener, NodeView, Notice, PacketView, Relevance,
};
use serde::Serialize;

use super::programs::Programs;
use super::states::{Role, States};
use super::texts::Texts;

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
    /// Time, node, text, [`EventKind`].
    events: Vec<u64>,
    /// The lines in the logs of services: time, node, text.
    logs: Vec<u64>,
    /// The moments at which clients have given up a request: time, node, text.
    abandoned: Vec<u64>,
    programs: Programs,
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
enum EventKind {
    Minor,
    Ordinary,
    Turn,
    Crash,
    Restart,
    Disk,
}

/// A fault with the nodes that it affects, drawn as a band over its duration. `step` is its index
/// in the scenario.
#[derive(Debug, Serialize)]
struct Band {
    #[serde(skip)]
    step: usize,
    begin: u64,
    end: Option<u64>,
    nodes: Vec<u8>,
    text: String,
}

/// The row of a message or a write that has not ended yet.
#[derive(Clone, Copy, Debug)]
struct OpenRow {
    /// The index of the row's first number.
    offset: usize,
    began: Time,
}

/// Records a run.
#[derive(Debug, Default)]
pub struct Diagram {
    pub(super) names: NodeNames,
    /// The number of the first recorded event.
    first: u64,
    is_recording: bool,
    /// The step that has begun.
    step: usize,
    pub(super) rows: Rows,
    /// The packets in flight, by name and number of the copy.
    messages: BTreeMap<(PacketName, u8), OpenRow>,
    /// The writes in flight, by node, zone, offset and occurrence.
    writes: BTreeMap<(NodeIndex, Zone, u64, u32), OpenRow>,
    pub(super) texts: Texts,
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

    fn push_event(&mut self, now: Time, node: NodeIndex, text: &str, kind: EventKind) {
        if self.is_recording {
            let text = self.texts.intern(text);
            let row = [now.as_ns(), node.number().into(), text, kind as u64];
            self.rows.events.extend(row);
        }
    }

    fn begin_message(&mut self, now: Time, packet: PacketView<'_>) {
        let name = packet.name;
        let text = packet.message.evidence(self.names.servers);
        let text = self.texts.intern(&text);
        self.messages
            .insert((name, packet.copy), OpenRow { offset: self.rows.messages.len(), began: now });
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

    fn begin_write(&mut self, now: Time, write: &Write) {
        let key = (write.node, write.zone, write.offset, write.nth);
        self.writes.insert(key, OpenRow { offset: self.rows.writes.len(), began: now });
        let node = write.node.number().into();
        let size = write.bytes.len() as u64;
        let outcome = Outcome::UnderWay as u64;
        self.rows.writes.extend([now.as_ns(), 0, node, write.zone.0.into(), size, outcome]);
    }

    fn end_write(&mut self, now: Time, write: &Write, outcome: Outcome) {
        let key = (write.node, write.zone, write.offset, write.nth);
        if let Some(open) = self.writes.remove(&key) {
            end_row(&mut self.rows.writes, WRITE_WIDTH, open, now, outcome);
        }
    }

    /// Adds the state of a server. It has no process while it is down.
    fn push_state(&mut self, now: Time, node: NodeIndex, process: Option<&dyn NodeView>) {
        if self.is_recording && node.number() < self.names.servers {
            let (role, fields) = match process {
                None => (Role::Down, Fields::default()),
                Some(process) if process.is_leader() => (Role::Leader, process.fields_or_text()),
                Some(process) => (Role::Follower, process.fields_or_text()),
            };
            self.rows.states.push(now, node, role, &fields, &mut self.texts);
            let programs = process.map(NodeView::programs).unwrap_or_default();
            self.rows.programs.update(now, node, &programs);
        }
    }

    fn push_node_event(&mut self, now: Time, node: NodeIndex, event: &dyn EventView) {
        let kind = if event.is_minor() {
            EventKind::Minor
        } else if event.relevance() == Relevance::Turn {
            EventKind::Turn
        } else {
            EventKind::Ordinary
        };
        self.push_event(now, node, &event.text(), kind);
        if let Some(ClientEvent::Restarted) = event.client_event() {
            let text = self.texts.intern(&event.text());
            self.rows.abandoned.extend([now.as_ns(), node.number().into(), text]);
        }
        if self.is_recording
            && let Some(line) = event.log_line()
        {
            self.rows.logs.extend([now.as_ns(), node.number().into(), self.texts.intern(line)]);
        }
    }
}

/// Sets the duration, which is the second number of a row, and the outcome, which is the last one.
fn end_row(rows: &mut [u64], width: usize, row: OpenRow, now: Time, outcome: Outcome) {
    rows[row.offset + 1] = now.since(row.began).as_ns();
    // `UnderWay` is zero, so adding keeps the `COPY` flag.
    rows[row.offset + width - 1] += outcome as u64;
}

impl Listener for Diagram {
    #[expect(clippy::wildcard_enum_match_arm, reason = "a diagram shows only a part")]
    fn notify(&mut self, now: Time, notice: Notice<'_>) {
        match notice {
            Notice::EventBegins(number, _) if !self.is_recording && number > self.first => {
                self.is_recording = true;
                self.rows.begins = if self.first == 0 { 0 } else { now.as_ns() };
            }
            Notice::PacketSent(packet) | Notice::PacketDuplicated(packet, _)
                if self.is_recording =>
            {
                self.begin_message(now, packet);
            }
            Notice::PacketDropped(packet, reason) => {
                let outcome = match reason {
                    Dropped::Lost | Dropped::Listed => Outcome::Lost,
                    Dropped::Cut => Outcome::CutOff,
                    Dropped::NodeDown => Outcome::NodeDown,
                };
                self.end_message(now, packet, outcome);
            }
            Notice::PacketDelivered(packet) => self.end_message(now, packet, Outcome::Done),
            Notice::WriteStarted(write, _) if self.is_recording => self.begin_write(now, write),
            Notice::WriteCompleted(write, _) => self.end_write(now, write, Outcome::Done),
            Notice::WriteResolved(write, _, how) => {
                let outcome = match how {
                    Resolution::Kept => Outcome::Kept,
                    Resolution::Lost => Outcome::Lost,
                    Resolution::Torn { .. } => Outcome::Torn,
                    Resolution::Late => Outcome::Late,
                };
                self.end_write(now, write, outcome);
            }
            Notice::DiskIncident(incident, zone) => {
                let text = format!("{} in {zone}", format::incident(incident.kind));
                self.push_event(now, incident.node, &text, EventKind::Disk);
            }
            Notice::NodeCrashed(node, process) => {
                let text = format!("crashes{}", process.role_text());
                self.push_event(now, node, &text, EventKind::Crash);
                self.push_state(now, node, None);
            }
            Notice::NodeBooted(node, incarnation) if incarnation != Incarnation::FIRST => {
                self.push_event(now, node, "restarts", EventKind::Restart);
            }
            Notice::Event(node, event) => self.push_node_event(now, node, event),
            // A node has handled one event. This is not a step of the scenario.
            Notice::AfterStep(node, process) => self.push_state(now, node, Some(process)),
            Notice::Panicked(node, message) => {
                self.push_event(now, node, &format!("panics: {message}"), EventKind::Crash);
            }
            Notice::StepBegins(step, _) => self.step = step,
            Notice::StepEnds(step) => {
                let mut bands = self.rows.bands.iter_mut();
                if let Some(band) = bands.rfind(|band| band.step == step && band.end.is_none()) {
                    band.end = Some(now.as_ns());
                }
            }
            Notice::FaultBegins(fault, nodes) => {
                let text = format::fault(fault, nodes, self.names);
                let nodes = nodes.iter().map(NodeIndex::number).collect();
                let begin = now.as_ns();
                self.rows.bands.push(Band { step: self.step, begin, end: None, nodes, text });
            }
            Notice::PhaseBegins(text) => {
                // Longer faults end here, too, at least on the nodes that must make progress.
                for band in &mut self.rows.bands {
                    band.end.get_or_insert(now.as_ns());
                }
                self.rows.phases.push((now.as_ns(), text.to_owned()));
            }
            _ => {}
        }
    }
}
