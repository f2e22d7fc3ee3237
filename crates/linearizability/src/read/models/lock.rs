//! Locks, and who holds them.

use super::context::{Context, foreign};
use super::objects::convert;
use crate::read::calls::call::{Call, Calls, NEVER};
use crate::read::content::Content;
use crate::read::error::ReadError;
use crate::read::object::{Action, Object, ObjectOutput};
use crate::read::options::ModelName;
use crate::read::questions::Topic;
use crate::read::records::functions::Verb;
use crate::read::records::record::Outcome;
use crate::workloads::Text;
use crate::{Lock, LockInput};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) fn read(context: &mut Context<'_>) -> Result<Content, ReadError> {
    let file = context.file;
    // A value that only acquires or only releases have, such as a fencing token, names no holder.
    let tape = context.tape;
    let has_value = |call: &Call| !tape.is_nil(call.input);
    let of = |verb| file.calls.iter().filter(move |call| call.verb == verb);
    let has_values = file.calls.iter().any(has_value);
    let is_named = |verb| of(verb).next().is_none() || of(verb).any(has_value);
    let has_names = has_values && is_named(Verb::Acquire) && is_named(Verb::Release);
    if has_values && !has_names {
        context.note("only acquires or only releases have values, so the values are not checked");
    }
    let has_holders = match context.options.model {
        Some(model) => model == ModelName::Lock,
        None if has_names || !file.has_events && !has_values => true,
        // The mutex of Knossos has no holder, and its histories look like any others.
        None => {
            let subject = || "whether only the holder may release the lock".to_owned();
            let answers = ["--model mutex", "--model lock"];
            // A mutex refuses a release only while it is free, so neither model is weaker then.
            if of(Verb::Release).any(|call| tape.bool(call.result().flatten()) == Some(false)) {
                context.reading.is_second(Topic::Holders, subject(), answers)
            } else {
                context.reading.is_strict(Topic::Holders, subject, answers)
            }
        }
    };
    let restarted = if has_holders && !has_names { restarted(file) } else { Vec::new() };
    let shared = handovers(context, &restarted);
    if !shared.is_empty() {
        context.note(
            "a client gets a new process number after an unknown outcome, so a process that begins \
             later may release its lock. The holder of such a lock is called `restarted`",
        );
    }
    let history = convert(context, &|context, call| {
        let holder = match tape.present(call.input).filter(|_| has_names) {
            Some(name) => context.names.value_text(name),
            None if shared.contains(&call.line) => Text::from("restarted"),
            None => Text::from(&*file.processes.name(call.session)),
        };
        let input = if call.verb == Verb::Acquire {
            LockInput::Acquire(holder)
        } else if call.verb == Verb::Release {
            LockInput::Release(holder)
        } else {
            return Err(foreign(call.verb, "a lock has acquire and release"));
        };
        let output = call.result().map(|output| ObjectOutput::Lock(context.tape.bool(output)));
        Ok(Some((Action::Lock(input), output)))
    })?;
    let model = if has_holders { Lock::default() } else { Lock::without_holders() };
    Ok(Content::Object(Object::Lock(model), history))
}

/// The lines of the operations with which a lock may pass from a process to its successor.
///
/// A process that acquires a lock and then releases it, or that ends without a crash, was the only
/// holder in that time. An operation that was refused passes nothing on.
fn handovers(context: &mut Context<'_>, restarted: &[u64]) -> BTreeSet<u64> {
    let (tape, file) = (context.tape, context.file);
    let is_restarted = |call: &&Call| restarted.binary_search(&call.session).is_ok();
    let mut calls: Vec<&Call> = file.calls.iter().filter(is_restarted).collect();
    calls.sort_by_key(|call| call.call);
    let (mut shared, mut crashed) = (BTreeSet::new(), BTreeSet::new());
    // For each session and lock, the line of its last operation if that acquired the lock.
    let mut held = BTreeMap::new();
    for call in calls {
        if call.outcome == Outcome::Unknown {
            crashed.insert(call.session);
        }
        if call.outcome == Outcome::Failed || tape.bool(call.result().flatten()) == Some(false) {
            continue;
        }
        let lock = (call.session, context.names.key(call.key));
        match held.remove(&lock) {
            Some(_) if call.verb == Verb::Release && call.is_ok() => continue,
            acquired => shared.extend(acquired),
        }
        if call.verb == Verb::Acquire && call.is_ok() {
            held.insert(lock, call.line);
        } else {
            shared.insert(call.line);
        }
    }
    let is_crashed = |((session, _), _): &(_, u64)| crashed.contains(session);
    shared.extend(held.into_iter().filter(is_crashed).map(|(_, line)| line));
    shared
}

/// The sorted sessions that may belong to one client. Jepsen retires a process whose operation has
/// an unknown outcome, and its client goes on as a new process. The file does not say as which one.
fn restarted(file: &Calls) -> Vec<u64> {
    // The first and the last call of each session.
    let mut sessions: BTreeMap<u64, [&Call; 2]> = BTreeMap::new();
    for call in &file.calls {
        let [first, last] = sessions.entry(call.session).or_insert([call; 2]);
        *first = if call.call < first.call { call } else { first };
        *last = if call.call >= last.call { call } else { last };
    }
    let crash = |[_, last]: &[&Call; 2]| (last.outcome == Outcome::Unknown).then_some(last.call);
    let first_crash = sessions.values().filter_map(crash).min().unwrap_or(NEVER);
    let is_successor = |[first, _]: &[&Call; 2]| first.call > first_crash;
    let Some(last_start) =
        sessions.values().filter(|it| is_successor(it)).map(|it| it[0].call).max()
    else {
        return Vec::new();
    };
    let is_restarted = |calls: &[&Call; 2]| {
        is_successor(calls) || crash(calls).is_some_and(|time| time < last_start)
    };
    sessions.iter().filter(|(_, calls)| is_restarted(calls)).map(|(session, _)| *session).collect()
}
