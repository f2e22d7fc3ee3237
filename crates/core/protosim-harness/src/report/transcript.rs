//! The trace of a hand-written scenario: short enough to read, and kept beside the scenario as a
//! snapshot.
//!
//! A line has a time, an event, and a *column* for each server, which shows its state if that has
//! changed. Repeated events, such as lost heartbeats, appear once. The trace begins with the
//! scenario's first *step* (such as a fault or a request), and ends when the faults stop.
//!
//! The `note` methods turn the notices of a run into pending lines, and merge similar ones. The
//! lines wait for `flush`, because a node's new state is known only after its events.

use std::collections::BTreeSet;

use protosim_engine::engine::{Dropped, Incarnation, NodeIndex, Time};
use protosim_engine::format;
use protosim_engine::names::NodeNames;
use protosim_engine::run::{EventView, Listener, Notice, PacketView};
use protosim_engine::scenario::Scenario;

use super::grid::PendingLine;
use crate::report::color::{Palette, Tone};

/// The widths of the event and of each column, in characters.
const EVENT_WIDTH: usize = 60;
const COLUMN_WIDTH: usize = 12;

/// Writes the trace of a scenario. The system decides what a column shows. A dash marks a server
/// that is down.
#[derive(Debug, Default)]
pub struct Transcript {
    names: NodeNames,
    /// For each step: why it is there.
    reasons: Vec<String>,
    lines: Vec<String>,
    /// The columns as they are, and as they were last written.
    columns: Vec<String>,
    written: Vec<String>,
    /// Events of the current engine event. The columns show the state after it.
    pending: Vec<PendingLine>,
    palette: Palette,
    /// The last text that was noted.
    last: String,
    /// Why the current step is there.
    reason: String,
    /// The last pending line, if the next event can extend it.
    series: Option<Series>,
    /// The last pending line, if the same packet to another receiver can join it.
    joined: Option<Broadcast>,
    /// The dropped packets that have a line already.
    packets: BTreeSet<DroppedPacket>,
    /// The repeating events that have a line already, by their node and their repeat key.
    repeated: BTreeSet<(NodeIndex, u64)>,
    phase: Phase,
}

/// Events of one node with consecutive numbers, which are shown as `PREFIX3..7`.
#[derive(Debug)]
struct Series {
    node: NodeIndex,
    prefix: String,
    first: u64,
    last: u64,
}

/// A message that was dropped in the same way for several receivers.
#[derive(Debug)]
struct Broadcast {
    sender: NodeIndex,
    receivers: Vec<String>,
    text: String,
}

/// What the retransmissions of a dropped packet have in common.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct DroppedPacket {
    how: &'static str,
    sender: NodeIndex,
    kind: u8,
    identity: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    /// No step has begun.
    #[default]
    SetUp,
    /// Steps happen.
    Steps,
    /// The faults have stopped.
    Over,
}

impl Transcript {
    /// A trace of `scenario`, which has not begun.
    #[must_use]
    pub fn of(scenario: &Scenario) -> Self {
        let names = scenario.names();
        let labels = NodeIndex::first(names.servers).map(|node| names.label(node));
        Self {
            names,
            reasons: scenario.steps.iter().map(|step| step.why.clone()).collect(),
            lines: vec![line("time", "event", labels)],
            columns: vec!["-".to_owned(); names.servers.into()],
            ..Self::default()
        }
    }

    /// Turns on colors in the trace.
    #[must_use]
    pub fn colored(self) -> Self {
        Self { palette: Palette::Ansi, ..self }
    }

    /// The lines, without line ends.
    #[must_use]
    pub fn lines(&self) -> &[String] {
        &self.lines
    }

    fn note(&mut self, now: Time, tone: Tone, text: String) {
        self.joined = None;
        self.series = None;
        // The event of a step may repeat the text of the step.
        if self.last != text {
            self.last.clone_from(&text);
            self.pending.push(PendingLine { at: now, tone, text });
        }
    }

    fn note_node(&mut self, now: Time, node: NodeIndex, tone: Tone, text: &str) {
        let name = self.names.label(node);
        self.note(now, tone, format!("{name} {text}"));
    }

    /// Notes an event that ends with a number. Consecutive numbers share a line.
    fn note_series(&mut self, now: Time, node: NodeIndex, text: &str) {
        let prefix = text.trim_end_matches(|character: char| character.is_ascii_digit()).to_owned();
        let Ok(number) = text[prefix.len()..].parse::<u64>() else {
            return self.note_node(now, node, Tone::Normal, text);
        };

        let mut first = number;
        if let Some(series) = &self.series
            && series.node == node
            && series.prefix == prefix
            && series.last + 1 == number
            && !self.pending.is_empty()
        {
            first = series.first;
            self.pending.pop();
            self.note_node(now, node, Tone::Normal, &format!("{prefix}{first}..{number}"));
        } else {
            self.note_node(now, node, Tone::Normal, text);
        }
        self.series = Some(Series { node, prefix, first, last: number });
    }

    fn note_event(&mut self, now: Time, node: NodeIndex, event: &dyn EventView) {
        // The system gives a repeat key to a minor event that is worth showing once.
        let is_shown = match event.repeat_key() {
            Some(key) => self.repeated.insert((node, key)),
            None => !event.is_minor(),
        };
        if !is_shown {
            return;
        }
        if event.is_series() {
            self.note_series(now, node, &event.text());
        } else {
            self.note_node(now, node, Tone::of_event(event), &event.text());
        }
    }

    fn note_step(&mut self, now: Time, tone: Tone, text: &str) {
        let reason = std::mem::take(&mut self.reason);
        let separator = if reason.is_empty() { "" } else { ": " };
        self.note(now, tone, format!("{text}{separator}{reason}"));
        self.flush();
    }

    fn note_packet(&mut self, now: Time, packet: PacketView<'_>, how: &'static str) {
        let name = packet.name;
        let text = format!("{}: {how}", packet.message.text());
        let to = self.names.label(name.to);
        let from = self.names.label(name.from);
        if let Some(broadcast) = &mut self.joined
            && broadcast.sender == name.from
            && broadcast.text == text
            // There is none if the first packet only repeated the last line that was written.
            && let Some(line) = self.pending.last_mut()
        {
            broadcast.receivers.push(to);
            self.last = format!("{from} → {} {text}", broadcast.receivers.join(" "));
            line.text.clone_from(&self.last);
            return;
        }

        let key =
            DroppedPacket { how, sender: name.from, kind: name.kind, identity: name.identity };
        if self.packets.insert(key) {
            self.note(now, Tone::Alarm, format!("{from} → {to} {text}"));
            self.joined = Some(Broadcast { sender: name.from, receivers: vec![to], text });
        }
    }

    fn flush(&mut self) {
        let pending = std::mem::take(&mut self.pending);
        self.joined = None;
        self.series = None;
        match self.phase {
            Phase::SetUp | Phase::Over => return,
            Phase::Steps => {}
        }
        let last = pending.len().saturating_sub(1);
        for (index, PendingLine { at, tone, text }) in pending.iter().enumerate() {
            let event = self.palette.column(*tone, text, EVENT_WIDTH);
            let columns = if index == last { self.changed() } else { Vec::new() };
            self.lines.push(line(&format::time(*at), &event, columns));
        }
    }

    /// The columns that changed since they were last written. The others are empty.
    fn changed(&mut self) -> Vec<String> {
        let before = std::mem::replace(&mut self.written, self.columns.clone());
        let changed = |(index, column): (usize, &String)| {
            if before.get(index) == Some(column) { String::new() } else { column.clone() }
        };
        self.columns.iter().enumerate().map(changed).collect()
    }

    /// Begins to write lines with the first step, after a line with the current state.
    fn begin(&mut self, now: Time) {
        if self.phase == Phase::SetUp {
            self.pending.clear();
            self.phase = Phase::Steps;
            self.note(now, Tone::Normal, "⋮".to_owned());
            self.flush();
        }
    }
}

fn line(time: &str, text: &str, columns: impl IntoIterator<Item = String>) -> String {
    let mut text = format!("{time:>10}  {text:<EVENT_WIDTH$}");
    for column in columns {
        text.push_str(&format!("  {column:<COLUMN_WIDTH$}"));
    }
    text.truncate(text.trim_end().len());
    text
}

impl Listener for Transcript {
    #[expect(clippy::wildcard_enum_match_arm, reason = "a transcript shows only a part")]
    fn notify(&mut self, now: Time, notice: Notice<'_>) {
        match notice {
            // `Listed` is a packet that was chosen by name, and not at random.
            Notice::PacketDropped(packet, Dropped::Lost | Dropped::Listed) => {
                self.note_packet(now, packet, "lost");
            }
            Notice::PacketDropped(packet, Dropped::Cut) => self.note_packet(now, packet, "cut off"),
            Notice::WriteResolved(write, zone, how) => {
                self.note_node(now, write.node, Tone::Warning, &format::resolution(how, zone));
            }
            Notice::NodeCrashed(node, _) => {
                self.note_node(now, node, Tone::Alarm, "crashes");
                if let Some(column) = self.columns.get_mut(node.index()) {
                    "-".clone_into(column);
                }
            }
            Notice::NodeBooted(node, incarnation) if incarnation != Incarnation::FIRST => {
                self.note_node(now, node, Tone::Milestone, "restarts");
            }
            Notice::Event(node, event) => self.note_event(now, node, event),
            // A node has handled one event. This is not a step of the scenario.
            Notice::AfterStep(node, process) => {
                if let Some(state) = process.state_text() {
                    self.columns[node.index()] = state;
                }
                self.flush();
            }
            Notice::Panicked(node, message) => {
                self.note_node(now, node, Tone::Alarm, &format!("PANICS: {message}"));
                self.flush();
            }
            Notice::StepBegins(step, _) => {
                self.begin(now);
                self.flush();
                self.reason = self.reasons.get(step).cloned().unwrap_or_default();
            }
            Notice::FaultBegins(fault, nodes) => {
                self.note_step(now, Tone::Warning, &format::fault(fault, nodes, self.names));
            }
            Notice::FaultEnds(fault) => {
                self.note(now, Tone::Warning, format!("{} ends", fault.name()));
                self.flush();
            }
            Notice::StepDone(text) => self.note_step(now, Tone::Normal, text),
            // The first such notice says that the faults stop. A scenario without steps has not
            // called `begin` yet.
            Notice::PhaseBegins(_) => {
                self.begin(Time::ZERO);
                self.flush();
                self.phase = Phase::Over;
            }
            _ => {}
        }
    }
}
