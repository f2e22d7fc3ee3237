//! Decides whether the times of a file or its lines are the order of time. If it has times, they
//! count.

use super::calls::Calls;
use super::events::{Event, is_nemesis};
use super::outcome::Kind;
use super::tape::{Scalar, Tape};
use super::time::{self, Billionths};
use super::{ReadError, ReadErrorKind};
use crate::hash::Map;

fn clients<'a>(tape: &Tape, events: &'a [Event]) -> impl Iterator<Item = &'a Event> + Clone {
    events.iter().filter(|event| !is_nemesis(tape, event.process))
}

/// Whether the calls and returns have times.
///
/// # Errors
///
/// If only some of them do.
pub(super) fn has_times(tape: &Tape, events: &[Event]) -> Result<bool, ReadError> {
    let mut needed = clients(tape, events).filter(|it| matches!(it.kind, Kind::Invoke | Kind::Ok));
    let Some(with) = needed.clone().find(|event| event.time.is_some()) else { return Ok(false) };
    let Some(without) = needed.find(|event| event.time.is_none()) else { return Ok(true) };
    let kind = ReadErrorKind::invalid(
        format!("the event has no time, but that in line {} has one", with.line),
        "Add it, or use --order lines if the lines are in the order of time.",
    );
    Err(ReadError { line: without.line, kind })
}

/// Checks that the times of each client agree with the order of its lines in each file.
pub(super) fn check_clients(tape: &Tape, events: &[Event]) -> Result<(), ReadError> {
    // The requests of a client that numbers them may be concurrent.
    let mut last: Map<(usize, Option<Scalar>, Option<Scalar>), &Event> = Map::default();
    for event in clients(tape, events).filter(|it| it.time.is_some()) {
        if event.process.is_some() || event.id.is_some() {
            let before = last.insert((event.file, event.process, event.id), event);
            if let Some(before) = before.filter(|before| before.time > event.time) {
                return Err(contradiction(before.line, event.line));
            }
        }
    }
    Ok(())
}

/// The error for a line whose time is before that of an earlier line of its client.
pub(super) fn contradiction(earlier: u64, line: u64) -> ReadError {
    let kind = ReadErrorKind::invalid(
        format!("its time is before that of line {earlier}, which is of the same client"),
        "Use --order lines if the clock went backwards, or --order times if the lines are out of \
         order.",
    );
    ReadError { line, kind }
}

/// Replaces the numbers of events in calls by their times.
pub(super) fn apply(tape: &Tape, events: &[Event], calls: &mut Calls) {
    let first = events.iter().find_map(|event| event.time).unwrap_or(0);
    let last = |last: &mut Billionths, event: &Event| {
        *last = event.time.unwrap_or(*last);
        Some(*last)
    };
    let (clock, scale) = time::scale(&events.iter().scan(first, last).collect::<Vec<_>>());
    (calls.has_times, calls.scale) = (true, scale);
    let real = |place: i64| usize::try_from(place - 1).ok().and_then(|it| clock.get(it).copied());
    for call in &mut calls.calls {
        call.call = real(call.call).unwrap_or(i64::MIN + 1);
        if call.returned < i64::MAX {
            call.returned = real(call.returned).unwrap_or(i64::MAX).max(call.call);
        }
    }
    for fault in &mut calls.faults {
        fault.at = real(fault.at).unwrap_or(fault.at);
    }
    let timed = clients(tape, events).filter(|event| event.time.is_some());
    let mut pairs = timed.clone().zip(timed.skip(1));
    let is_tie = |(a, b): (&Event, &Event)| {
        a.time == b.time && (a.kind, b.kind) == (Kind::Ok, Kind::Invoke) && a.process != b.process
    };
    let note = if pairs.clone().any(|(a, b)| a.time > b.time) {
        "the lines are not in the order of time, so the times of the events count"
    } else if pairs.any(is_tie) {
        "a return and a call with the same time count as concurrent. If the lines show their \
         order, use --order lines"
    } else {
        return;
    };
    calls.notes.push(note.to_owned());
}
