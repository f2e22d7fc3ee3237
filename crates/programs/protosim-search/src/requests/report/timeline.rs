//! The statements of two requests side by side, in the order in which the database got them.

use std::collections::BTreeSet;

use protosim_engine::engine::Time;
use protosim_engine::run::{Description, Part, SideStep, StepRole};
use protosim_kernel::LockKind;
use protosim_traffic::in_process::Origin;
use protosim_traffic::wire::Kind;

use super::{SIDES, abridge, status};
use crate::requests::bookkeeping::unqualified;
use crate::requests::compare::Difference;
use crate::requests::points::Footprint;
use crate::requests::proxy::{Call, Hold, Point, Query, Release, TrialProxy};

/// About one line of a side in a terminal.
const WIDTH: usize = (Description::COLUMNS - 4) / 2;
const STATEMENT_MAX: usize = 2 * WIDTH - 12;

/// Of a longer request, only the most relevant statements are shown. An innocent one gets fewer.
const STATEMENTS_SHOWN: usize = 3;

type Entry = (Time, StepRole, String);

pub(super) fn steps(log: &TrialProxy, difference: &Difference) -> Part {
    let is_race = log.targets.len() > 1;
    let mut entries = Vec::new();
    for (index, call) in log.calls.iter().enumerate() {
        let side = if is_race { call.side } else { index.min(1) };
        let mut own = entries_of(call, log, difference);
        if index == 0 {
            own.extend(log.hold.as_ref().map(|hold| (hold.began, StepRole::Wait, remark(hold))));
        }
        entries.extend(own.into_iter().map(|(at, role, text)| (at, SideStep { side, text, role })));
    }
    entries.sort_by_key(|(time, _)| *time);

    let name = |side: usize| {
        abridge(&format!("{}: {}", SIDES[side], log.targets[side].request.route()), WIDTH - 1)
    };
    let second = match log.calls.len() {
        _ if is_race => name(1),
        1 => String::new(),
        _ => "A again".to_owned(),
    };
    Part::Steps {
        sides: [name(0), second],
        steps: entries.into_iter().map(|(_, step)| step).collect(),
    }
}

/// The line of the application that acts on a stale read, or else that fails.
pub(super) fn source_line(log: &TrialProxy, difference: &Difference) -> Part {
    let Some((call, verb, Origin { location, code, .. })) = origin(log, difference) else {
        return Part::preformatted("");
    };
    // A terminal wraps a long line, which reads better than a gap in the code.
    let code = abridge(code, 2 * Description::COLUMNS);
    Part::preformatted(format!("{} {verb} at {location}\n    {code}", SIDES[call.side]).trim_end())
}

/// The line of the application that acts on a stale read or fails, with the call that runs the line
/// and a verb for what the call does there.
pub(super) fn origin<'a>(
    log: &'a TrialProxy,
    difference: &Difference,
) -> Option<(&'a Call, &'static str, &'a Origin)> {
    let held = log.calls.first()?;
    let culprit = log.culprit();
    let subject = super::rows::main_table(difference).unwrap_or_default();
    let writes_subject = |query: &Query| {
        query.statement.kind == Kind::Write && query.statement.tables().contains(subject)
    };
    let line = |call: &'a Call, verb: &'static str, wanted: &dyn Fn(&Query) -> bool| {
        let query = call.activity.queries.iter().find(|query| wanted(query))?;
        Some((call, verb, query.origin.as_ref()?))
    };
    let of_error =
        log.calls.iter().find_map(|call| line(call, "fails", &|query| query.error().is_some()));
    let of_write = line(culprit, "writes", &|query| !query.is_held && writes_subject(query));
    let of_hold = line(held, "pauses", &|query| query.is_held);
    let is_held_at_fault = std::ptr::eq(held, culprit);
    if is_held_at_fault { of_hold.or(of_error) } else { of_error.or(of_write).or(of_hold) }
}

fn remark(hold: &Hold) -> String {
    let next = match hold.point {
        Point::Statement { .. } => "its next statement".to_owned(),
        Point::Lock { kind: LockKind::Read, earlier, .. } => format!("SQLite read {}", earlier + 1),
        Point::Lock { earlier, .. } => format!("SQLite write {}", earlier + 1),
        Point::Packet { earlier } => format!("its message {} to another server", earlier + 1),
    };
    match hold.ended {
        None | Some((_, Release::Continue)) => format!("pauses before {next}"),
        Some((_, Release::Cut)) => format!("loses the connection before {next} arrives"),
        Some((_, Release::LoseReply)) => format!("loses the connection and the reply to {next}"),
        Some((_, Release::Kill)) => format!("the server is killed before {next}"),
    }
}

fn entries_of(call: &Call, log: &TrialProxy, difference: &Difference) -> Vec<Entry> {
    let released = log.hold.as_ref().and_then(|hold| hold.ended).map(|(time, _)| time);
    let waits = |query: &Query| {
        let answered = match &query.reply {
            Some((at, _)) => Some(*at),
            // An embedded database has no visible replies. The next step of the request follows one.
            None if log.is_in_process() && !std::ptr::eq(call, &raw const log.calls[0]) => {
                let queries = call.activity.queries.iter();
                let next = queries.skip_while(|other| !std::ptr::eq(*other, query)).nth(1);
                next.map(|next| next.at).or(call.ended)
            }
            None => None,
        };
        Some(query.at) < released && answered > released
    };
    let columns = difference.columns();
    let mut entries = Vec::new();
    for query in most_relevant(call, log, difference, &waits) {
        entries.push((query.at, StepRole::Action, statement(query, &columns)));
        if waits(query) {
            entries.push((query.at, StepRole::Wait, "waits for a lock".to_owned()));
        }
        if let Some((at, error)) = query.error() {
            entries.push((at, StepRole::Error, start_of(&error.message)));
        }
    }
    entries.extend(call.ended.map(|ended| (ended, StepRole::End, response(call))));
    entries
}

/// The few statements that explain the difference, in their order.
fn most_relevant<'a>(
    call: &'a Call,
    log: &TrialProxy,
    difference: &Difference,
    waits: &dyn Fn(&Query) -> bool,
) -> Vec<&'a Query> {
    let others = log.calls.iter().filter(|other| !std::ptr::eq(*other, call));
    let footprint = Footprint::of(
        others.flat_map(|other| &other.activity.queries).map(|query| &query.statement),
    );
    let mut subjects =
        BTreeSet::from_iter(difference.tables().map(|table| unqualified(table).to_owned()));
    let failed = log
        .calls
        .iter()
        .flat_map(|call| &call.activity.queries)
        .filter(|query| query.error().is_some());
    subjects.extend(failed.flat_map(|query| query.statement.tables()));

    let rank = |query: &Query| {
        let statement = &query.statement;
        let is_on_subject = !statement.tables().is_disjoint(&subjects);
        match statement.kind {
            _ if query.error().is_some() || query.is_held || waits(query) => Some(0),
            Kind::Write if difference.has_duplicate() && affects_no_row(query) => None,
            Kind::Write if is_on_subject => Some(1),
            _ if is_on_subject => Some(2),
            Kind::Read | Kind::LockingRead
                if Footprint::of([statement]).conflicts_with(&footprint) =>
            {
                Some(3)
            }
            Kind::Write => Some(4),
            Kind::Read
            | Kind::LockingRead
            | Kind::Begin
            | Kind::Commit
            | Kind::Rollback
            | Kind::Other => None,
        }
    };
    let mut ranked = Vec::new();
    let mut counts = [0; 5];
    let mut shapes = BTreeSet::new();
    for (index, query) in call.activity.queries.iter().enumerate() {
        let Some(rank) = rank(query) else { continue };
        if shapes.insert(query.statement.shape()) || rank == 0 {
            // A write and the read that it relies on say more than two writes.
            let turn = if rank == 0 { 0 } else { counts[rank] + usize::from(rank == 4) };
            counts[rank] += 1;
            ranked.push((turn, rank, index));
        }
    }
    ranked.sort_unstable();
    let is_culprit = std::ptr::eq(call, log.culprit());
    ranked.truncate(if is_culprit { STATEMENTS_SHOWN } else { STATEMENTS_SHOWN - 1 });
    let indexes = BTreeSet::from_iter(ranked.into_iter().map(|(.., index)| index));
    indexes.into_iter().map(|index| &call.activity.queries[index]).collect()
}

fn affects_no_row(query: &Query) -> bool {
    let done = query.reply.as_ref().and_then(|(_, reply)| reply.result.as_ref().ok());
    query.statement.kind == Kind::Write && done.is_some_and(|done| done.rows == Some(0))
}

fn statement(query: &Query, columns: &BTreeSet<String>) -> String {
    let text = start_of(&query.statement.brief(columns));
    let done = query.reply.as_ref().and_then(|(_, reply)| reply.result.as_ref().ok());
    let is_read = matches!(query.statement.kind, Kind::Read | Kind::LockingRead);
    match done {
        Some(done) if is_read && done.text.len() <= WIDTH / 2 => format!("{text} → {}", done.text),
        Some(_) if affects_no_row(query) => text + " → 0 rows",
        Some(_) | None => text,
    }
}

/// The status, and for a failure the start of the body.
pub(crate) fn response(call: &Call) -> String {
    let has_database_error = call.activity.queries.iter().any(|query| query.error().is_some());
    if call.has_succeeded() || has_database_error {
        return status(call);
    }
    let body = call.response.as_ref().and_then(|response| str::from_utf8(&response.body).ok());
    let body = body.unwrap_or_default().replace(char::is_control, " ");
    format!("{} {}", status(call), start_of(&body))
}

/// The whole words that fit into two lines of a side.
fn start_of(text: &str) -> String {
    if text.len() <= STATEMENT_MAX {
        return text.to_owned();
    }
    let start = &text[..text.floor_char_boundary(STATEMENT_MAX)];
    format!("{} …", start.rsplit_once(' ').map_or(start, |(words, _)| words))
}
