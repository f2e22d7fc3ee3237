//! Records a hash for each event, so that a replay on another build finds the first event that
//! differs.
//!
//! A failure keeps its [`Recording`] in `events.hash`. Sweeps also compare two recordings to locate
//! nondeterminism.

use std::fmt::Write as _;

use protosim_engine::engine::Time;
use protosim_engine::run::{Listener, Notice};

use crate::scenario::file::Invalid;

/// The version of the format.
const FORMAT: u32 = 1;

/// The start of the first line.
const HEADER_PREFIX: &str = "events.hash, format ";

/// A recorded event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventHash {
    /// The time of the event.
    pub at: Time,
    /// The hash of the run up to the next event.
    pub hash: u64,
}

/// A recorded run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recording {
    /// The events in order.
    pub events: Vec<EventHash>,
    /// The hash of the whole run.
    pub trace_hash: u128,
}

/// Where a run differs from its recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Divergence {
    /// At this event, starting at 1.
    Event(u64),
    /// After the last event.
    End,
}

impl Recording {
    /// The text of the file: a header, and a line for each event with its time in nanoseconds and
    /// its hash.
    #[must_use]
    pub fn text(&self) -> String {
        let count = self.events.len();
        let mut text =
            format!("{HEADER_PREFIX}{FORMAT}, {count} events, trace {:032x}\n", self.trace_hash);
        for EventHash { at, hash } in &self.events {
            // Writing to a string never fails.
            writeln!(text, "{} {hash:016x}", at.as_ns()).ok();
        }
        text
    }

    /// Parses the text of a file.
    ///
    /// # Errors
    ///
    /// The first error, with its line and column.
    pub fn parse(text: &str) -> Result<Self, Invalid> {
        let refuse = |line, column, message: String| Err(Invalid { line, column, message });
        if text.trim().is_empty() {
            return refuse(1, 1, "the file is empty".to_owned());
        }

        let mut lines = text.split_inclusive('\n');
        let head = lines.next().unwrap_or_default();
        let Some(rest) = head.strip_prefix(HEADER_PREFIX) else {
            let message =
                "not a recording: the first line must start with `events.hash`".to_owned();
            return refuse(1, 1, message);
        };
        let version = rest.split(',').next().unwrap_or_default();
        if version != FORMAT.to_string() {
            let message = format!("format {version} is not supported: use format {FORMAT}");
            return refuse(1, HEADER_PREFIX.len() + 1, message);
        }
        let Some((count, trace_hash)) = parse_header(rest) else {
            let message = "the first line needs the number of events and the trace hash";
            return refuse(1, HEADER_PREFIX.len() + 1, message.to_owned());
        };

        let mut events = Vec::new();
        // The header is line 1.
        for (number, line) in (2..).zip(lines) {
            let end_column = line.len().min(u16::MAX.into()) + 1;
            let Some(whole) = line.strip_suffix('\n') else {
                return refuse(
                    number,
                    end_column,
                    "the file ends in the middle of a line".to_owned(),
                );
            };
            if events.len() == count {
                return refuse(number, 1, format!("more than {count} events"));
            }
            match parse_event(whole) {
                Some(event) => events.push(event),
                None => {
                    let message = "expected a time in nanoseconds and 16 hexadecimal digits";
                    return refuse(number, 1, message.to_owned());
                }
            }
        }
        if events.len() < count {
            let message = format!("the file ends too early: {} of {count} events", events.len());
            return refuse(events.len() + 2, 1, message);
        }
        Ok(Self { events, trace_hash })
    }

    /// Where this run differs from `recorded`, if anywhere.
    #[must_use]
    pub fn divergence_from(&self, recorded: &Self) -> Option<Divergence> {
        let differs = |(mine, theirs): (&EventHash, &EventHash)| mine != theirs;
        if let Some(index) = self.events.iter().zip(&recorded.events).position(differs) {
            return Some(Divergence::Event(index as u64 + 1));
        }
        if self.events.len() != recorded.events.len() {
            let common = self.events.len().min(recorded.events.len());
            return Some(Divergence::Event(common as u64 + 1));
        }
        if self.trace_hash != recorded.trace_hash {
            return Some(Divergence::End);
        }
        None
    }
}

/// Parses the number of events and the trace hash from `1, 9 events, trace 0af3…`.
fn parse_header(rest: &str) -> Option<(usize, u128)> {
    let mut parts = rest.strip_suffix('\n')?.split(", ").skip(1);
    let count = parts.next()?.strip_suffix(" events")?.parse().ok()?;
    let hash = parts.next()?.strip_prefix("trace ").filter(|digits| digits.len() == 32)?;
    let hash = u128::from_str_radix(hash, 16).ok()?;
    parts.next().is_none().then_some((count, hash))
}

fn parse_event(line: &str) -> Option<EventHash> {
    let (at, hash) = line.split_once(' ')?;
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if hash.len() != 16 || !is_digits(hash) || !is_digits(at) {
        return None;
    }
    Some(EventHash {
        at: Time::from_ns(at.parse().ok()?),
        hash: u64::from_str_radix(hash, 16).ok()?,
    })
}

/// Records a run while it happens.
#[derive(Debug, Default)]
pub struct Recorder {
    events: Vec<EventHash>,
    /// The time of the current event.
    current: Option<Time>,
}

impl Recorder {
    /// Completes the recording of a run with this trace hash.
    #[must_use]
    pub fn finish(mut self, trace_hash: u128) -> Recording {
        self.close(trace_hash);
        Recording { events: self.events, trace_hash }
    }

    #[expect(clippy::cast_possible_truncation, reason = "half of a hash is a hash")]
    fn close(&mut self, hash: u128) {
        if let Some(at) = self.current.take() {
            self.events.push(EventHash { at, hash: hash as u64 });
        }
    }
}

impl Listener for Recorder {
    fn notify(&mut self, now: Time, notice: Notice<'_>) {
        let Notice::EventBegins(_, trace) = notice else { return };
        // The effects of the previous event are complete only now.
        self.close(trace.hash());
        self.current = Some(now);
    }
}
