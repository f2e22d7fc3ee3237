//! The guarantees that need no search: queues without an order, sets and counters that converge,
//! ids, logs and watches.

#![expect(clippy::wildcard_enum_match_arm, reason = "each object has only a few of all functions")]

use super::context::{Context, foreign};
use super::counter::{amount, stated_total, total};
use super::logs::{self, span};
use super::objects::{empty_marker, refuse_gaps, removed};
use crate::delivery::{Promise, Request};
use crate::read::calls::call::{Call, NEVER};
use crate::read::content::Content;
use crate::read::error::{ReadError, ReadErrorKind};
use crate::read::options::Assumption;
use crate::read::questions::Topic;
use crate::read::records::functions::Verb;
use crate::read::records::record::Outcome;
use crate::read::values::tape::Node;
use crate::workloads::eventual::Converging;
use crate::workloads::{Part, Text, Workload};
use crate::{Completion, Operation};
use std::collections::BTreeMap;

const EVENTUAL: &str = "eventually consistent";
const ORDERED: &str = "ordered and complete";

fn content(
    context: &Context<'_>,
    guarantee: &'static str,
    parts: impl IntoIterator<Item = (Text, Part)>,
) -> Content {
    let (parts, operations) = (parts.into_iter().collect(), context.file.calls.len());
    Content::Workload(Workload { parts, guarantee, operations })
}

pub(crate) fn bag(context: &mut Context<'_>) -> Result<Content, ReadError> {
    let mut queues: BTreeMap<Text, Vec<_>> = BTreeMap::new();
    let marker = empty_marker(context);
    for call in context.file.calls.iter().filter(|call| call.outcome != Outcome::Failed) {
        let (input, output) = request(context, call, marker).map_err(|kind| kind.at(call.line))?;
        let completion = output.map(|output| Completion { at: call.returned, output });
        let queue = queues.entry(context.names.key_text(call.key)).or_default();
        let (id, process, call) = (call.line, call.process, call.call);
        queue.push(Operation { id, process, call, input, completion });
    }
    let promise = context.options.delivery;
    let (guarantee, note) = match promise {
        Promise::ExactlyOnce => (
            "linearizable",
            "the queue must deliver each element exactly once, in any order. If it may deliver an \
             element again, as in Jepsen's total-queue, use --delivery at-least-once",
        ),
        Promise::AtLeastOnce => (
            "delivered at least once",
            "the queue must deliver each element at least once, in any order",
        ),
    };
    context.note(note);
    let parts = queues.into_iter().map(|(name, queue)| (name, Part::Queue(queue, promise)));
    Ok(content(context, guarantee, parts))
}

/// An operation on a queue, and the elements that it returned.
fn request(
    context: &mut Context<'_>,
    call: &Call,
    marker: Option<Node>,
) -> Result<(Request<Text>, Option<Vec<Text>>), ReadErrorKind> {
    Ok(match call.verb {
        Verb::Enqueue | Verb::Push | Verb::Send => {
            (Request::Enqueue(context.element(call.input)?), call.result().map(|_| Vec::new()))
        }
        Verb::Dequeue | Verb::Pop | Verb::Poll => {
            (Request::Dequeue, removed(context, call, marker).map(Vec::from_iter))
        }
        Verb::Drain => {
            let output = context.seen(call);
            (Request::Drain, output.map(|output| context.elements(output)).transpose()?)
        }
        verb => return Err(foreign(verb, "a queue has enqueue, dequeue and drain")),
    })
}

pub(crate) fn set(context: &mut Context<'_>) -> Result<Content, ReadError> {
    refuse_gaps(context)?;
    let add = |context: &mut Context<'_>, call: &Call| match call.verb {
        Verb::Add | Verb::Write | Verb::Broadcast => context.value(call.input),
        verb => Err(foreign(verb, "a set has add or broadcast, and read")),
    };
    let sets = converging(context, add, |context, output| context.elements(output))?;
    Ok(content(context, EVENTUAL, sets.into_iter().map(|(name, set)| (name, Part::Set(set)))))
}

pub(crate) fn counter(context: &mut Context<'_>) -> Result<Content, ReadError> {
    let stated = stated_total(context)?;
    let counters = converging(context, amount, total)?;
    let is_shown = stated.is_none() && starts_as_read(context, &counters);
    if is_shown {
        context.note("a read before the first add shows what the counter was before");
    } else if stated.is_none() {
        context.note("the counter is 0 at first. If it is not, use --initial");
    }
    let parts = counters.into_iter().map(|(name, counter)| {
        let first = if is_shown { early_total(&counter) } else { stated };
        (name, Part::Counter(counter, first.unwrap_or(0)))
    });
    Ok(content(context, EVENTUAL, parts))
}

/// The total of a read that returned before the first add began.
fn early_total(counter: &Converging<i64, i64>) -> Option<i64> {
    let first_add = counter.adds.iter().map(|(span, _)| span.call).min().unwrap_or(NEVER);
    let (span, total, _) = counter.reads.iter().min_by_key(|(span, ..)| span.returned)?;
    (span.returned <= first_add).then_some(*total)
}

/// Whether counters start with the totals of their early reads. Such a total is either an anomaly
/// or a leftover of an earlier run, unless it is 0.
fn starts_as_read(
    context: &mut Context<'_>,
    counters: &BTreeMap<Text, Converging<i64, i64>>,
) -> bool {
    if counters.values().filter_map(early_total).all(|total| total == 0) {
        return false;
    }
    let subject = "whether a read before the first add shows the counter's first total".to_owned();
    let answers = ["--initial 0", "--assume any-first-value"];
    context.options.assumptions.contains(&Assumption::AnyFirstValue)
        || context.reading.is_second(Topic::FirstValue, subject, answers)
}

fn converging<A, R>(
    context: &mut Context<'_>,
    add: impl Fn(&mut Context<'_>, &Call) -> Result<A, ReadErrorKind>,
    read: impl Fn(&mut Context<'_>, Option<Node>) -> Result<R, ReadErrorKind>,
) -> Result<BTreeMap<Text, Converging<A, R>>, ReadError> {
    let calls = &context.file.calls;
    let mut objects: BTreeMap<Text, Converging<A, R>> = BTreeMap::new();
    // For each object and process, its last call. For each object, the end of its adds.
    let (mut last, mut quiet) = (BTreeMap::new(), BTreeMap::new());
    for call in calls {
        let fail = |kind: ReadErrorKind| kind.at(call.line);
        let name = context.names.key_text(call.key);
        let known = last.entry((name.clone(), call.session)).or_insert((call.call, call.line));
        *known = (call.call, call.line).max(*known);
        let object = objects.entry(name.clone()).or_default();
        if call.verb != Verb::Read {
            object.adds.push((span(call), add(context, call).map_err(fail)?));
            let end = if call.returned < NEVER { call.returned } else { call.call };
            quiet.entry(name).and_modify(|it| *it = end.max(*it)).or_insert(end);
        } else if let Some(output) = context.seen(call) {
            object.reads.push((span(call), read(context, output).map_err(fail)?, call.is_final));
        }
    }
    if calls.iter().any(|call| call.is_final) {
        return Ok(objects);
    }
    context.note(
        "no read is marked as `final`, so the last read of each process is, if it began after all \
         adds",
    );
    for (name, object) in &mut objects {
        for (span, _, is_final) in &mut object.reads {
            *is_final = last[&(name.clone(), span.process)].1 == span.line
                && quiet.get(name).is_none_or(|end| *end <= span.call);
        }
    }
    Ok(objects)
}

pub(crate) fn ids(context: &mut Context<'_>) -> Result<Content, ReadError> {
    let mut ids = Vec::new();
    for call in &context.file.calls {
        let Some(output) = call.result() else { continue };
        if call.verb != Verb::Generate && context.options.model.is_none() {
            return Err(foreign(call.verb, "a generator of ids has only generate").at(call.line));
        }
        let id = context.value(context.tape.present(output.or(call.input)));
        ids.push((span(call), id.map_err(|kind| kind.at(call.end_line))?));
    }
    Ok(content(context, "unique", [(Text::default(), Part::Ids(ids))]))
}

pub(crate) fn logs(context: &mut Context<'_>) -> Result<Content, ReadError> {
    context.note(
        "each poll continues the last one of its process, unless it was assigned again, and \
         consumers leave out no offset on purpose",
    );
    let logs = logs::consumed(context)?;
    Ok(content(context, ORDERED, logs.into_iter().map(|(name, log)| (name, Part::Log(log)))))
}

pub(crate) fn watches(context: &mut Context<'_>) -> Result<Content, ReadError> {
    context.note("only writes and watches are checked, and no reads");
    let logs = logs::watched(context)?;
    Ok(content(context, ORDERED, logs.into_iter().map(|(name, log)| (name, Part::Log(log)))))
}
