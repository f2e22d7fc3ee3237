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
use std::collections::BTreeMap;

pub(crate) fn read(context: &mut Context<'_>) -> Result<Content, ReadError> {
    let file = context.file;
    let has_names = file.calls.iter().any(|call| !context.tape.is_nil(call.input));
    let has_holders = match context.options.model {
        Some(model) => model == ModelName::Lock,
        None if has_names || !file.has_events => true,
        // The mutex of Knossos has no holder, and its histories look like any others.
        None => {
            let subject = || "whether only the holder may release the lock".to_owned();
            context.reading.is_strict(Topic::Holders, subject, ["--model mutex", "--model lock"])
        }
    };
    let restarted = if has_holders && !has_names { restarted(file) } else { Vec::new() };
    if !restarted.is_empty() {
        context.note(
            "a client gets a new process number after an unknown outcome, so processes that end \
             with one, and those that begin later, count as the one holder `restarted`",
        );
    }
    let history = convert(context, &|context, call| {
        let holder = match context.tape.present(call.input) {
            Some(name) => context.names.value_text(name),
            None if restarted.binary_search(&call.session).is_ok() => Text::from("restarted"),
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
