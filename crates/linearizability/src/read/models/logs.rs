//! Logs with offsets, and watches.
//!
//! A send has a `key` and a `value`, and returns the offset. A poll has a `key`, may have the first
//! offset as its `value`, and returns pairs of an offset and a value. Jepsen writes them as
//! `[[:send key [offset value]]]` and `[[:poll {key [[offset value]]}]]`.

use super::context::{Context, foreign};
use crate::read::calls::call::{Call, NEVER};
use crate::read::error::{ReadError, ReadErrorKind};
use crate::read::records::functions::Verb;
use crate::read::records::record::Outcome;
use crate::read::values::spelling::short;
use crate::read::values::tape::{Node, Tape};
use crate::workloads::log::{Log, Poll, Start};
use crate::workloads::{Span, Text};
use std::collections::BTreeMap;

type Logs = BTreeMap<Text, Log>;

pub(crate) fn span(call: &Call) -> Span {
    let returned = if call.is_ok() { call.returned } else { NEVER };
    let has_failed = call.outcome == Outcome::Failed;
    Span { line: call.line, process: call.session, call: call.call, returned, has_failed }
}

fn parts(tape: &Tape, list: Option<Node>) -> Vec<Node> {
    list.and_then(|list| tape.list(list)).map_or_else(Vec::new, |it| tape.parts(it).collect())
}

/// The sends and polls in a value of Jepsen, each with its parts. `None` for other values.
fn actions(tape: &Tape, value: Option<Node>) -> Option<Vec<Vec<Node>>> {
    let actions: Vec<_> = parts(tape, value).into_iter().map(|it| parts(tape, Some(it))).collect();
    let is_action = |action: &Vec<Node>| {
        tape.scalar(action.first().copied())
            .is_some_and(|name| tape.is_any(name, &["send", "poll"]))
    };
    (!actions.is_empty() && actions.iter().all(is_action)).then_some(actions)
}

/// Whether a call is the send or the poll of a log, and not of a queue.
pub(crate) fn has_offsets(tape: &Tape, call: &Call) -> bool {
    let first = parts(tape, call.output).first().copied().filter(|_| call.verb == Verb::Poll);
    actions(tape, call.input).is_some()
        || parts(tape, first).len() == 2
        || tape.field(first, &["offset"]).is_some()
}

/// The calls in the order of time.
fn in_order(calls: &[Call]) -> Vec<&Call> {
    let mut calls: Vec<&Call> = calls.iter().collect();
    calls.sort_by_key(|call| call.call);
    calls
}

/// A value, or `nil` for a deletion.
fn entry_value(context: &mut Context<'_>, value: Option<Node>) -> Text {
    value.map_or_else(|| "nil".into(), |value| context.names.value_text(value))
}

/// The offset, the key and the value of each entry that a poll or a watch returned.
fn entries(
    context: &mut Context<'_>,
    list: Option<Node>,
) -> Result<Vec<(i64, Text, Text)>, ReadErrorKind> {
    let tape = context.tape;
    let wrong = |node: Node| {
        let remedy = "The result is a list of [offset, value], or of [revision, key, value].";
        ReadErrorKind::invalid(format!("{} is no entry", short(tape, node)), remedy)
    };
    if let Some(list) = tape.present(list).filter(|list| tape.list(*list).is_none()) {
        return Err(wrong(list));
    }
    let entry = |node: Node| {
        let (offset, key, value) = match parts(tape, Some(node))[..] {
            [offset, value] => (offset, None, Some(value)),
            [offset, key, value] => (offset, Some(key), Some(value)),
            _ => {
                let field = |names: &[&str]| tape.field(Some(node), names);
                let offset =
                    field(&["offset", "revision", "version"]).ok_or_else(|| wrong(node))?;
                (offset, field(&["key"]), field(&["value"]))
            }
        };
        Ok((
            context.number(Some(offset))?,
            context.names.key_text(key),
            entry_value(context, value),
        ))
    };
    parts(tape, list).into_iter().map(entry).collect()
}

/// The first offset that a call asks for.
fn start(context: &mut Context<'_>, call: &Call, otherwise: Start) -> Result<Start, ReadErrorKind> {
    let has_first = context.tape.scalar(call.input).is_some();
    if has_first { context.number(call.input).map(Start::At) } else { Ok(otherwise) }
}

/// The logs that consumers poll.
pub(crate) fn consumed(context: &mut Context<'_>) -> Result<Logs, ReadError> {
    let mut logs = Logs::new();
    // How often each process may have lost its place.
    let mut assignments: BTreeMap<u64, u64> = BTreeMap::new();
    for call in in_order(&context.file.calls) {
        let number = assignments.entry(call.session).or_default();
        let from = Start::Continuing(*number);
        *number += u64::from(call.verb == Verb::Assign || call.verb != Verb::Send && !call.is_ok());
        let done = match actions(context.tape, call.result().flatten().or(call.input)) {
            Some(all) => all.iter().try_for_each(|it| action(context, call, it, from, &mut logs)),
            None => log_call(context, call, from, &mut logs),
        };
        done.map_err(|kind| kind.at(call.line))?;
    }
    logs.values_mut().for_each(|log| log.is_consumed = true);
    Ok(logs)
}

fn log_call(
    context: &mut Context<'_>,
    call: &Call,
    from: Start,
    logs: &mut Logs,
) -> Result<(), ReadErrorKind> {
    let log = logs.entry(context.names.key_text(call.key)).or_default();
    match (call.verb, call.result()) {
        (Verb::Send | Verb::Append, _) => {
            let output = context.news(call).filter(|_| call.is_ok());
            let offset = match context.revision(call)? {
                None => output.map(|it| context.number(Some(it))).transpose()?,
                known => known,
            };
            log.sends.push((span(call), context.value(call.input)?, offset));
        }
        (Verb::Poll | Verb::Read, Some(output)) => {
            let entries = entries(context, output)?.into_iter().map(|it| (it.0, it.2)).collect();
            log.polls.push(Poll { span: span(call), start: start(context, call, from)?, entries });
        }
        (Verb::Poll | Verb::Read | Verb::Assign, _) => {}
        (verb, _) => return Err(foreign(verb, "a log has send, poll and assign")),
    }
    Ok(())
}

fn action(
    context: &mut Context<'_>,
    call: &Call,
    action: &[Node],
    start: Start,
    logs: &mut Logs,
) -> Result<(), ReadErrorKind> {
    let tape = context.tape;
    if let [_, key, value] = *action {
        let (offset, value) = match parts(tape, Some(value))[..] {
            [offset, value] if tape.is_nil(Some(offset)) => (None, value),
            [offset, value] => (Some(context.number(Some(offset))?), value),
            _ => (None, value),
        };
        let send = (span(call), context.names.value_text(value), offset);
        logs.entry(context.names.key_text(Some(key))).or_default().sends.push(send);
    } else if let Some(polled) = action.get(1).and_then(|it| tape.map(*it)) {
        for (key, list) in tape.pairs(polled) {
            let entries = entries(context, Some(list))?.into_iter().map(|it| (it.0, it.2));
            let poll = Poll { span: span(call), start, entries: entries.collect() };
            logs.entry(context.names.key_text(Some(key))).or_default().polls.push(poll);
        }
    }
    Ok(())
}

/// The logs that watches follow. A watch without a key follows the log of all keys, whose name is
/// empty.
pub(crate) fn watched(context: &mut Context<'_>) -> Result<Logs, ReadError> {
    let mut logs = Logs::new();
    for call in in_order(&context.file.calls) {
        watch_call(context, call, &mut logs).map_err(|kind| kind.at(call.line))?;
    }
    logs.retain(|_, log| !log.polls.is_empty());
    Ok(logs)
}

fn watch_call(
    context: &mut Context<'_>,
    call: &Call,
    logs: &mut Logs,
) -> Result<(), ReadErrorKind> {
    let (tape, key) = (context.tape, context.names.key_text(call.key));
    let with_key = |key: &Text, value: Text| match key.is_empty() {
        true => value,
        false => Text::from(&*format!("{key:?} = {value:?}")),
    };
    let is_refused = tape.bool(call.result().flatten()) == Some(false);
    let value = match (call.verb, call.result()) {
        (Verb::Watch, Some(output)) => {
            let entry = |(revision, own, value)| match key.is_empty() {
                true => (revision, with_key(&own, value)),
                false => (revision, value),
            };
            let entries = entries(context, output)?.into_iter().map(entry).collect();
            let start = start(context, call, Start::Anywhere)?;
            logs.entry(key).or_default().polls.push(Poll { span: span(call), start, entries });
            return Ok(());
        }
        (Verb::Watch | Verb::Read, _) => return Ok(()),
        (Verb::Cas | Verb::Delete, _) if is_refused => return Ok(()),
        (Verb::Write, _) => context.value(call.input)?,
        (Verb::Cas, _) => context.value(parts(tape, call.input).last().copied())?,
        (Verb::Delete, _) => entry_value(context, None),
        (verb, _) => return Err(foreign(verb, "a watched store has write, cas and delete")),
    };
    let (span, revision) = (span(call), context.revision(call)?);
    if !key.is_empty() {
        let send = (span, with_key(&key, value.clone()), revision);
        logs.entry(Text::default()).or_default().sends.push(send);
    }
    logs.entry(key).or_default().sends.push((span, value, revision));
    Ok(())
}
