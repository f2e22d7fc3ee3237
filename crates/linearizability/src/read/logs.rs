//! Logs with offsets, and watches.
//!
//! A send has a `key` and a `value`, and returns the offset. A poll has a `key`, may have the first
//! offset as its `value`, and returns pairs of an offset and a value. Jepsen writes them as
//! `[[:send key [offset value]]]` and `[[:poll {key [[offset value]]}]]`.

use super::calls::{Call, End};
use super::events::{field, scalar};
use super::objects::{Reader, foreign};
use super::tape::{Node, Tape, Value};
use super::transactions::revision;
use super::verb::Verb;
use super::workloads::{output, span};
use super::{ReadError, ReadErrorKind, Text};
use crate::workloads::Part;
use crate::workloads::log::{Log, Poll, Start};
use std::collections::BTreeMap;

type Logs = BTreeMap<Text, Log>;

fn parts(tape: &Tape, list: Option<Node>) -> Vec<Node> {
    list.and_then(|list| tape.list(list)).map_or_else(Vec::new, |it| tape.parts(it).collect())
}

/// The sends and polls in a value of Jepsen, each with its parts. `None` for other values.
fn actions(tape: &Tape, value: Option<Node>) -> Option<Vec<Vec<Node>>> {
    let actions: Vec<_> = parts(tape, value).into_iter().map(|it| parts(tape, Some(it))).collect();
    let is_action = |action: &Vec<Node>| {
        let name = scalar(tape, action.first().copied());
        name.is_some_and(|name| tape.is(name, "send") || tape.is(name, "poll"))
    };
    (!actions.is_empty() && actions.iter().all(is_action)).then_some(actions)
}

/// Whether a send or a poll is that of a log, and not of a queue.
pub(super) fn has_offsets(tape: &Tape, call: &Call, verb: Verb) -> bool {
    let first = parts(tape, output(call).flatten()).first().copied();
    actions(tape, call.input).is_some()
        || verb == Verb::Poll && first.is_some_and(|it| parts(tape, Some(it)).len() == 2)
        || verb == Verb::Poll && field(tape, first, &["offset"]).is_some()
}

impl Reader<'_> {
    /// The calls in the order of time.
    fn in_order(&self) -> Vec<(Call, Verb)> {
        let mut all: Vec<_> =
            self.calls.calls.iter().copied().zip(self.verbs.iter().copied()).collect();
        all.sort_by_key(|it| it.0.call);
        all
    }

    fn key(&mut self, key: Option<Node>) -> Text {
        key.filter(|it| !self.tape.is_nil(Some(*it))).map_or_else(Text::default, |it| self.text(it))
    }

    /// A value, or `nil` for a deletion.
    fn entry_value(&mut self, value: Option<Node>) -> Text {
        value.map_or_else(|| "nil".into(), |value| self.text(value))
    }

    /// The offset, the key and the value of each entry that a poll or a watch returned.
    fn entries(&mut self, list: Option<Node>) -> Result<Vec<(i64, Text, Text)>, ReadErrorKind> {
        let tape = self.tape;
        let wrong = |node: Node| {
            let remedy = "The result is a list of [offset, value], or of [revision, key, value].";
            ReadErrorKind::invalid(format!("{} is no entry", tape.short(node)), remedy)
        };
        if let Some(list) =
            list.filter(|it| !matches!(tape.value(*it), Value::List(_) | Value::Nil))
        {
            return Err(wrong(list));
        }
        let entry = |node: Node| {
            let (offset, key, value) = match parts(tape, Some(node))[..] {
                [offset, value] => (offset, None, Some(value)),
                [offset, key, value] => (offset, Some(key), Some(value)),
                _ => {
                    let field = |names: &[&str]| field(tape, Some(node), names);
                    let offset =
                        field(&["offset", "revision", "version"]).ok_or_else(|| wrong(node))?;
                    (offset, field(&["key"]), field(&["value"]))
                }
            };
            Ok((self.number(Some(offset))?, self.key(key), self.entry_value(value)))
        };
        parts(tape, list).into_iter().map(entry).collect()
    }

    /// The first offset that a call asks for.
    fn start(&mut self, call: &Call, otherwise: Start) -> Result<Start, ReadErrorKind> {
        let first = call.input.filter(|it| scalar(self.tape, Some(*it)).is_some());
        first.map_or(Ok(otherwise), |first| self.number(Some(first)).map(Start::At))
    }

    pub(super) fn logs(&mut self) -> Result<Vec<(Text, Part)>, ReadError> {
        let mut logs = Logs::new();
        // How often each process may have lost its place.
        let mut assignments: BTreeMap<u64, u64> = BTreeMap::new();
        for (call, verb) in self.in_order() {
            let number = assignments.entry(call.session).or_default();
            let start = Start::Continuing(*number);
            let is_lost = verb != Verb::Send && !matches!(call.end, End::Ok(_));
            *number += u64::from(verb == Verb::Assign || is_lost);
            let done = match actions(self.tape, output(&call).flatten().or(call.input)) {
                Some(actions) => {
                    actions.iter().try_for_each(|it| self.action(&call, it, start, &mut logs))
                }
                None => self.log_call(&call, verb, start, &mut logs),
            };
            done.map_err(|kind| ReadError { line: call.line, kind })?;
        }
        let consumed = |log| Part::Log(Log { is_consumed: true, ..log });
        Ok(logs.into_iter().map(|(name, log)| (name, consumed(log))).collect())
    }

    fn log_call(
        &mut self,
        call: &Call,
        verb: Verb,
        start: Start,
        logs: &mut Logs,
    ) -> Result<(), ReadErrorKind> {
        let log = logs.entry(self.key(call.key)).or_default();
        match (verb, output(call)) {
            (Verb::Send | Verb::Append, output) => {
                // The value of an event may only repeat the call.
                let is_new = |it: &Node| {
                    let value = |node: Node| self.tape.value(node);
                    !self.calls.has_events || call.input.map(value) != Some(value(*it))
                };
                let output =
                    output.flatten().filter(is_new).filter(|it| !self.tape.is_nil(Some(*it)));
                let offset = match revision(self.tape, call)? {
                    None => output.map(|it| self.number(Some(it))).transpose()?,
                    known => known,
                };
                log.sends.push((span(call), self.value(call.input)?, offset));
            }
            (Verb::Poll | Verb::Read, Some(output)) => {
                let entries = self.entries(output)?.into_iter().map(|it| (it.0, it.2)).collect();
                log.polls.push(Poll { span: span(call), start: self.start(call, start)?, entries });
            }
            (Verb::Poll | Verb::Read | Verb::Assign, _) => {}
            (verb, _) => return Err(foreign(verb, "a log has send, poll and assign")),
        }
        Ok(())
    }

    fn action(
        &mut self,
        call: &Call,
        action: &[Node],
        start: Start,
        logs: &mut Logs,
    ) -> Result<(), ReadErrorKind> {
        if let [_, key, value] = *action {
            let (offset, value) = match parts(self.tape, Some(value))[..] {
                [offset, value] if self.tape.is_nil(Some(offset)) => (None, value),
                [offset, value] => (Some(self.number(Some(offset))?), value),
                _ => (None, value),
            };
            let send = (span(call), self.text(value), offset);
            logs.entry(self.text(key)).or_default().sends.push(send);
        } else if let Some(polled) = action.get(1).and_then(|it| self.tape.map(*it)) {
            for pair in self.tape.parts(polled).collect::<Vec<_>>().chunks_exact(2) {
                let entries = self.entries(Some(pair[1]))?.into_iter().map(|it| (it.0, it.2));
                let poll = Poll { span: span(call), start, entries: entries.collect() };
                logs.entry(self.text(pair[0])).or_default().polls.push(poll);
            }
        }
        Ok(())
    }

    /// A watch without a key follows the log of all keys, whose name is empty.
    pub(super) fn watches(&mut self) -> Result<Vec<(Text, Part)>, ReadError> {
        let mut logs = Logs::new();
        for (call, verb) in self.in_order() {
            let done = self.watch_call(&call, verb, &mut logs);
            done.map_err(|kind| ReadError { line: call.line, kind })?;
        }
        logs.retain(|_, log| !log.polls.is_empty());
        Ok(logs.into_iter().map(|(name, log)| (name, Part::Log(log))).collect())
    }

    fn watch_call(
        &mut self,
        call: &Call,
        verb: Verb,
        logs: &mut Logs,
    ) -> Result<(), ReadErrorKind> {
        let key = self.key(call.key);
        let with_key = |key: &Text, value: Text| match key.is_empty() {
            true => value,
            false => Text::from(&*format!("{key:?} = {value:?}")),
        };
        let is_refused =
            output(call).flatten().map(|it| self.tape.value(it)) == Some(Value::Bool(false));
        let value = match (verb, output(call)) {
            (Verb::Watch, Some(output)) => {
                let entry = |(revision, own, value)| match key.is_empty() {
                    true => (revision, with_key(&own, value)),
                    false => (revision, value),
                };
                let entries = self.entries(output)?.into_iter().map(entry).collect();
                let start = self.start(call, Start::Anywhere)?;
                logs.entry(key).or_default().polls.push(Poll { span: span(call), start, entries });
                return Ok(());
            }
            (Verb::Watch | Verb::Read, _) => return Ok(()),
            (Verb::Cas | Verb::Delete, _) if is_refused => return Ok(()),
            (Verb::Write, _) => self.value(call.input)?,
            (Verb::Cas, _) => self.value(parts(self.tape, call.input).last().copied())?,
            (Verb::Delete, _) => self.entry_value(None),
            (verb, _) => return Err(foreign(verb, "a watched store has write, cas and delete")),
        };
        let (span, revision) = (span(call), revision(self.tape, call)?);
        if !key.is_empty() {
            let send = (span, with_key(&key, value.clone()), revision);
            logs.entry(Text::default()).or_default().sends.push(send);
        }
        logs.entry(key).or_default().sends.push((span, value, revision));
        Ok(())
    }
}
