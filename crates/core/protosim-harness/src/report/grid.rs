//! The trace of a run: a line for each event, and a column for each server.
//!
//! This is the output of `--trace`, and the file `trace.txt` of a failure. Lines are buffered until
//! the end of a node's step, because the columns show the state after that step.

use std::fmt;
use std::io::Write;

use protosim_engine::engine::{Dropped, Incarnation, NodeIndex, Time};
use protosim_engine::format;
use protosim_engine::names::NodeNames;
use protosim_engine::run::{Listener, Notice, PacketView};

use crate::report::color::{Palette, Tone};

/// How much a trace shows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Detail {
    /// The events of nodes.
    #[default]
    Grid,
    /// Every packet and write too.
    Full,
}

/// The widths of the event and of each column, in characters.
const EVENT_WIDTH: usize = 48;
const COLUMN_WIDTH: usize = 22;

/// Writes the trace while the scenario runs.
///
/// The system decides what a column shows. A dash marks a server that is down.
pub struct Grid {
    out: Box<dyn Write + Send>,
    detail: Detail,
    columns: Vec<String>,
    /// Events of the current step. The columns show the state after it.
    pending: Vec<PendingLine>,
    palette: Palette,
    names: NodeNames,
}

/// An event whose line is not written yet.
#[derive(Debug)]
pub(super) struct PendingLine {
    pub(super) at: Time,
    pub(super) tone: Tone,
    pub(super) text: String,
}

impl fmt::Debug for Grid {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Grid").field("detail", &self.detail).finish_non_exhaustive()
    }
}

impl Grid {
    /// A trace of a cluster with these nodes.
    #[must_use]
    pub fn new(out: Box<dyn Write + Send>, detail: Detail, names: NodeNames) -> Self {
        let mut grid = Self {
            out,
            detail,
            columns: vec!["-".to_owned(); names.servers.into()],
            pending: Vec::new(),
            palette: Palette::Plain,
            names,
        };
        let labels = NodeIndex::first(names.servers).map(|node| names.label(node));
        let header = line("time", "event", labels);
        grid.write(&header);
        grid
    }

    /// Turns on colors in the trace.
    #[must_use]
    pub fn colored(self) -> Self {
        Self { palette: Palette::Ansi, ..self }
    }

    /// Writes the buffered lines at the end of the run.
    pub fn finish(&mut self) {
        self.flush();
        self.out.flush().ok();
    }

    fn write(&mut self, text: &str) {
        // The reader may have closed the other end.
        writeln!(self.out, "{text}").ok();
    }

    fn note(&mut self, now: Time, node: NodeIndex, tone: Tone, what: &str) {
        let name = self.names.label(node);
        self.pending.push(PendingLine { at: now, tone, text: format!("{name} {what}") });
    }

    fn note_packet(&mut self, now: Time, packet: PacketView<'_>, tone: Tone, how: &str) {
        let name = &packet.name;
        let from = self.names.label(name.from);
        let to = self.names.label(name.to);
        let copy = if packet.copy > 0 { " (copy)" } else { "" };
        let words = packet.message.text();
        self.pending.push(PendingLine {
            at: now,
            tone,
            text: format!("{from} → {to} {how}{words}{copy}"),
        });
    }

    /// Writes a line that belongs to no step of a node.
    fn announce(&mut self, now: Time, tone: Tone, what: String) {
        self.pending.push(PendingLine { at: now, tone, text: what });
        self.flush();
    }

    /// Writes the pending lines. Only the last one gets the columns.
    fn flush(&mut self) {
        let pending = std::mem::take(&mut self.pending);
        let last = pending.len().saturating_sub(1);
        for (index, PendingLine { at, tone, text }) in pending.iter().enumerate() {
            let event = self.palette.column(*tone, text, EVENT_WIDTH);
            let time = format::time(*at);
            let text = if index == last {
                line(&time, &event, self.columns.iter().cloned())
            } else {
                line(&time, &event, [])
            };
            self.write(&text);
        }
    }
}

fn line(time: &str, what: &str, columns: impl IntoIterator<Item = String>) -> String {
    let mut text = format!("{time:>12}  {what:<EVENT_WIDTH$}");
    for column in columns {
        text.push_str(&format!("  {column:<COLUMN_WIDTH$}"));
    }
    text.truncate(text.trim_end().len());
    text
}

impl Listener for Grid {
    #[expect(clippy::wildcard_enum_match_arm, reason = "a trace shows only a part")]
    fn notify(&mut self, now: Time, notice: Notice<'_>) {
        let is_full = self.detail == Detail::Full;
        match notice {
            Notice::EventBegins(..) if is_full => self.flush(),
            Notice::PacketSent(packet) if is_full => {
                self.note_packet(now, packet, Tone::Normal, "");
            }
            Notice::PacketDropped(packet, reason) if is_full => {
                let how = match reason {
                    Dropped::Lost => "lost: ",
                    Dropped::Listed => "lost as listed: ",
                    Dropped::Cut => "cut: ",
                    Dropped::NodeDown => "node down: ",
                };
                self.note_packet(now, packet, Tone::Alarm, how);
            }
            Notice::PacketDelivered(packet) if is_full => {
                self.note_packet(now, packet, Tone::Normal, "arrives: ");
            }
            Notice::WriteCompleted(write, zone) if is_full => {
                let what = format!("has {} bytes durable in {zone}", write.bytes.len());
                self.note(now, write.node, Tone::Normal, &what);
            }
            Notice::WriteResolved(write, zone, how) => {
                self.note(now, write.node, Tone::Warning, &format::resolution(how, zone));
            }
            Notice::NodeCrashed(node, _) => {
                self.note(now, node, Tone::Alarm, "crashes");
                if let Some(column) = self.columns.get_mut(node.index()) {
                    "-".clone_into(column);
                }
            }
            Notice::NodeBooted(node, incarnation) if incarnation != Incarnation::FIRST => {
                self.note(now, node, Tone::Milestone, "restarts");
            }
            Notice::Event(node, event) if is_full || !event.is_minor() => {
                self.note(now, node, Tone::of_event(event), &event.text());
            }
            // A node has handled one event. This is not a step of the scenario.
            Notice::AfterStep(node, process) => {
                if let Some(column) = self.columns.get_mut(node.index())
                    && let Some(state) = process.state_text()
                {
                    *column = state;
                }
                self.flush();
            }
            Notice::Panicked(node, message) => {
                self.note(now, node, Tone::Alarm, &format!("PANICS: {message}"));
                self.flush();
            }
            Notice::FaultBegins(fault, nodes) => {
                self.announce(now, Tone::Warning, format::fault(fault, nodes, self.names));
            }
            Notice::FaultEnds(fault) => {
                self.announce(now, Tone::Warning, format!("{} ends", fault.name()));
            }
            Notice::StepDone(text) | Notice::PhaseBegins(text) => {
                self.announce(now, Tone::Normal, text.to_owned());
            }
            _ => {}
        }
    }
}
