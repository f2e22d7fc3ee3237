//! Decides whether the times of a file or its lines are the order of time. If it has times, they
//! count.

use super::call::{Calls, NEVER};
use crate::hash::Map;
use crate::read::error::{ReadError, ReadErrorKind};
use crate::read::records::record::{Outcome, Record};
use crate::read::values::tape::{Scalar, Tape};
use crate::read::values::time::{self, Billionths};

fn clients<'a>(tape: &Tape, events: &'a [Record]) -> impl Iterator<Item = &'a Record> + Clone {
    events.iter().filter(|event| !event.is_nemesis(tape))
}

/// Whether the calls and returns have times.
///
/// # Errors
///
/// If only some of them do.
pub(crate) fn has_times(tape: &Tape, events: &[Record]) -> Result<bool, ReadError> {
    let mut needed =
        clients(tape, events).filter(|it| matches!(it.outcome, None | Some(Outcome::Ok)));
    let Some(with) = needed.clone().find(|event| event.time.is_some()) else { return Ok(false) };
    let Some(without) = needed.find(|event| event.time.is_none()) else { return Ok(true) };
    let kind = ReadErrorKind::invalid(
        format!("the event has no time, but that in line {} has one", with.line),
        "Add it, or use --order lines if the lines are in the order of time.",
    );
    Err(ReadError { line: without.line, kind })
}

/// Checks that the times of each client agree with the order of its lines in each file.
pub(crate) fn check_clients(tape: &Tape, events: &[Record]) -> Result<(), ReadError> {
    // The requests of a client that numbers them may be concurrent.
    let mut last: Map<(usize, Option<Scalar>, Option<Scalar>), &Record> = Map::default();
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
pub(crate) fn contradiction(earlier: u64, line: u64) -> ReadError {
    let kind = ReadErrorKind::invalid(
        format!("its time is before that of line {earlier}, which is of the same client"),
        "Use --order lines if the clock went backwards, or --order times if the lines are out of \
         order.",
    );
    ReadError { line, kind }
}

/// Replaces the numbers of events in calls by their times.
pub(crate) fn apply(tape: &Tape, events: &[Record], calls: &mut Calls) {
    let first = events.iter().find_map(|event| event.time).unwrap_or(0);
    let last = |last: &mut Billionths, event: &Record| {
        *last = event.time.unwrap_or(*last);
        Some(*last)
    };
    let (clock, scale) = time::scale(&events.iter().scan(first, last).collect::<Vec<_>>());
    (calls.has_times, calls.scale) = (true, scale);
    let real = |place: i64| usize::try_from(place - 1).ok().and_then(|it| clock.get(it).copied());
    for call in &mut calls.calls {
        call.call = real(call.call).unwrap_or(i64::MIN + 1);
        if call.returned < NEVER {
            call.returned = real(call.returned).unwrap_or(NEVER).max(call.call);
        }
    }
    for fault in &mut calls.faults {
        fault.at = real(fault.at).unwrap_or(fault.at);
    }
    let timed = clients(tape, events).filter(|event| event.time.is_some());
    let mut pairs = timed.clone().zip(timed.skip(1));
    let is_tie = |(a, b): (&Record, &Record)| {
        a.time == b.time
            && (a.outcome, b.outcome) == (Some(Outcome::Ok), None)
            && a.process != b.process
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
