//! The statements of two requests side by side, in the order in which the database got them.

use protosim_engine::engine::Time;
use protosim_engine::run::{Description, Part, SideStep};
use protosim_traffic::wire::Kind;

use super::{SIDES, abridge, status};
use crate::requests::points::Footprint;
use crate::requests::proxy::{Call, Hold, Point, Query, Release, TrialProxy};

/// About one line of a side in a terminal.
const WIDTH: usize = (Description::COLUMNS - 4) / 2;
const STATEMENT_MAX: usize = 3 * WIDTH;

/// Of a longer request, only the most relevant statements are shown.
const STATEMENTS_SHOWN: usize = 8;

pub(super) fn steps(log: &TrialProxy, tables: &[&String]) -> Part {
    let is_race = log.targets.len() > 1;
    let mut entries = Vec::new();
    if let Some(hold) = &log.hold {
        entries.push((hold.began, log.calls[0].side, remark(hold)));
    }
    for (index, call) in log.calls.iter().enumerate() {
        let column = if is_race { call.side } else { index.min(1) };
        let own = entries_of(call, log, tables);
        entries.extend(own.into_iter().map(|(time, text)| (time, column, text)));
    }
    entries.sort_by_key(|(time, ..)| *time);

    let sides = match log.calls.len() {
        _ if is_race => SIDES,
        1 => ["A", ""],
        _ => ["A", "A again"],
    };
    let steps = entries.into_iter().map(|(_, side, text)| SideStep { side, text });
    Part::Steps { sides: sides.map(str::to_owned), steps: steps.collect() }
}

fn remark(hold: &Hold) -> String {
    let next = match hold.point {
        Point::Statement { .. } => "its next statement".to_owned(),
        Point::Lock { earlier, .. } => format!("its SQLite write transaction {}", earlier + 1),
        Point::Packet { earlier } => format!("its message {} to another server", earlier + 1),
    };
    match hold.ended {
        None | Some((_, Release::Continue)) => format!("-- is delayed before {next}"),
        Some((_, Release::Cut)) => format!("-- loses the connection before {next} arrives"),
        Some((_, Release::LoseReply)) => format!("-- loses the connection and the reply to {next}"),
        Some((_, Release::Kill)) => format!("-- the server is killed before {next}"),
    }
}

fn entries_of(call: &Call, log: &TrialProxy, tables: &[&String]) -> Vec<(Time, String)> {
    let released = log.hold.as_ref().and_then(|hold| hold.ended).map(|(time, _)| time);
    let all = log.calls.iter().flat_map(|call| &call.activity.queries);
    let footprint = Footprint::of(all.map(|query| &query.statement));
    let waits = |query: &Query| {
        Some(query.at) < released && query.reply.as_ref().is_none_or(|(at, _)| Some(*at) > released)
    };
    let rank = |query: &Query| {
        let has_failed = query.reply.as_ref().is_some_and(|(_, reply)| reply.result.is_err());
        let statement = &query.statement;
        let is_on_subject = statement.tables().iter().any(|table| tables.contains(&table));
        match statement.kind {
            _ if has_failed || waits(query) || Some(query.at) == released => 0,
            Kind::Write if is_on_subject => 1,
            Kind::Commit | Kind::Rollback if statement.follows_write => 2,
            _ if is_on_subject => 3,
            Kind::Write | Kind::LockingRead | Kind::Begin => 4,
            Kind::Read if Footprint::of([statement]).conflicts_with(&footprint) => 5,
            Kind::Read | Kind::Commit | Kind::Rollback | Kind::Other => 6,
        }
    };
    let queries = &call.activity.queries;
    let mut shown = Vec::from_iter(0..queries.len());
    shown.sort_by_cached_key(|index| rank(&queries[*index]));
    shown.truncate(STATEMENTS_SHOWN);

    let mut entries = Vec::new();
    for (index, query) in queries.iter().enumerate() {
        if !shown.contains(&index) {
            if index == 0 || shown.contains(&(index - 1)) {
                entries.push((query.at, "…".to_owned()));
            }
            continue;
        }
        entries.push((query.at, statement(query)));
        if waits(query) {
            entries.push((query.at, "-- waits for a lock".to_owned()));
        }
        if let Some((at, reply)) = &query.reply
            && let Err(error) = &reply.result
        {
            entries.push((*at, format!("-- ERROR: {}", abridge(&error.message, STATEMENT_MAX))));
        }
    }
    entries.extend(call.ended.map(|ended| (ended, response(call))));
    entries
}

fn statement(query: &Query) -> String {
    let mut text = query.statement.bound();
    // An ORM lists all columns, which would leave no room for the conditions.
    if text.starts_with("SELECT ")
        && let Some(from @ WIDTH..) = text.find(" FROM ")
    {
        text.replace_range("SELECT ".len()..from, "…");
    }
    let text = abridge(&text, STATEMENT_MAX);
    let done = query.reply.as_ref().and_then(|(_, reply)| reply.result.as_ref().ok());
    let is_read = matches!(query.statement.kind, Kind::Read | Kind::LockingRead);
    match done {
        Some(done) if is_read && done.text.len() <= WIDTH / 2 => format!("{text} → {}", done.text),
        Some(done) if done.rows == Some(0) && query.statement.kind == Kind::Write => {
            text + " → 0 rows"
        }
        Some(_) | None => text,
    }
}

fn response(call: &Call) -> String {
    let body = call.response.as_ref().and_then(|response| str::from_utf8(&response.body).ok());
    let body = body.unwrap_or_default().replace(char::is_control, " ");
    let length = if call.has_succeeded() { WIDTH - 10 } else { STATEMENT_MAX };
    format!("=> {} {}", status(call), abridge(&body, length))
}
