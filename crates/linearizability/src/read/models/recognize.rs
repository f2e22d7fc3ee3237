//! Finds the model of a file from its functions, what they return, and its final reads.

#![expect(clippy::wildcard_enum_match_arm, reason = "few functions decide")]

use super::logs;
use crate::hash::Map;
use crate::read::calls::call::Call;
use crate::read::error::{ReadError, ReadErrorKind};
use crate::read::options::ModelName;
use crate::read::records::functions::Verb;
use crate::read::values::spelling::show;
use crate::read::values::tape::{Node, Tape};

/// The model of a file. A note names the other one if a set or a counter may only have to converge.
pub(crate) fn model(
    tape: &Tape,
    calls: &[Call],
    notes: &mut Vec<String>,
) -> Result<ModelName, ReadError> {
    let model = by_functions(tape, calls)?;
    let (eventual, name, adds) = match model {
        ModelName::Set => (ModelName::EventualSet, "set", &[Verb::Add, Verb::Write][..]),
        ModelName::Counter => (
            ModelName::EventualCounter,
            "counter",
            &[Verb::Add, Verb::Increase, Verb::Decrease][..],
        ),
        _ => return Ok(model),
    };
    let other = calls.iter().find(|call| call.verb != Verb::Read && !adds.contains(&call.verb));
    match (calls.iter().find(|call| call.is_final), other) {
        (Some(_), None) => {
            notes.push(format!(
                "the file has final reads, so the {name} only has to converge. If it must be \
                 linearizable, use --model {name}"
            ));
            Ok(eventual)
        }
        (Some(last), Some(other)) => {
            let problem = format!(
                "a final read suggests a {name} that only converges, but that has no function such \
                 as the one in line {}",
                other.line
            );
            let remedy = format!("If it must be linearizable, use --model {name}.");
            Err(ReadErrorKind::invalid(problem, remedy).at(last.line))
        }
        (None, None) => {
            notes.push(format!(
                "no read is marked as `final`, so the {name} must be linearizable. If it only has \
                 to converge, use --model eventual-{name}"
            ));
            Ok(model)
        }
        (None, Some(_)) => Ok(model),
    }
}

/// The model that has all these functions.
fn by_functions(tape: &Tape, calls: &[Call]) -> Result<ModelName, ReadError> {
    let verbs = calls.iter().fold(0_u32, |verbs, call| verbs | 1 << call.verb as u32);
    let has = |any: &[Verb]| any.iter().any(|verb| verbs & 1 << *verb as u32 != 0);
    let is_queue = has(&[Verb::Enqueue, Verb::Dequeue, Verb::Drain]);
    if !is_queue
        && let Some(call) = calls.iter().find(|it| matches!(it.verb, Verb::Push | Verb::Pop))
    {
        let problem = "both a stack and a queue may have push and pop";
        let remedy = "Say which one it is: --model stack or --model queue.";
        return Err(ReadErrorKind::invalid(problem, remedy).at(call.line));
    }
    Ok(if has(&[Verb::Request]) {
        ModelName::Store
    } else if has(&[Verb::Broadcast]) {
        ModelName::EventualSet
    } else if has(&[Verb::Generate]) {
        ModelName::UniqueIds
    } else if has(&[Verb::Watch]) {
        ModelName::Watches
    } else if has(&[Verb::Assign])
        || !is_queue && has(&[Verb::Send, Verb::Poll]) && is_log(tape, calls)
    {
        ModelName::Log
    } else if has(&[Verb::Transaction]) {
        ModelName::Transactions
    } else if has(&[Verb::Drain]) {
        ModelName::Bag
    } else if is_queue || has(&[Verb::Send, Verb::Poll]) {
        ModelName::Queue
    } else if has(&[Verb::Acquire, Verb::Release]) {
        ModelName::Lock
    } else if has(&[Verb::Transfer]) {
        ModelName::Bank
    } else if has(&[Verb::Increase, Verb::Decrease]) {
        ModelName::Counter
    } else if has(&[Verb::Contains, Verb::Remove]) {
        ModelName::Set
    } else if has(&[Verb::Add]) {
        if is_counter(tape, calls) { ModelName::Counter } else { ModelName::Set }
    } else if !has(&[Verb::Cas, Verb::Append]) && collects_writes(tape, calls) {
        ModelName::Set
    } else {
        refuse_merges(tape, calls)?;
        ModelName::Store
    })
}

/// The results of the operations with a function, except for nil.
fn results(tape: &Tape, calls: &[Call], verb: Verb) -> impl Iterator<Item = Node> {
    let calls = calls.iter().filter(move |call| call.verb == verb && call.may_be_ok());
    calls.filter_map(|call| tape.present(call.output))
}

/// Whether sends and polls are those of a log. A poll of a queue may look like a list of entries
/// too, but it returns a value that was sent.
fn is_log(tape: &Tape, calls: &[Call]) -> bool {
    let with_offsets = || calls.iter().filter(|call| logs::has_offsets(tape, call));
    if with_offsets().next().is_none() {
        return false;
    }
    let sent = calls.iter().filter(|call| call.verb == Verb::Send).filter_map(|call| call.input);
    let lists = sent.filter(|value| tape.list(*value).is_some());
    let lists: Map<String, ()> = lists.map(|list| (show(tape, list), ())).collect();
    let mut polled =
        with_offsets().filter(|call| call.verb == Verb::Poll).filter_map(|it| it.output);
    lists.is_empty() || !polled.any(|result| lists.contains_key(&show(tape, result)))
}

/// Refuses a store whose writes of maps seem to change only their own entries. A read shows that if
/// nothing wrote its map as a whole, but an earlier write of a smaller map has one of its entries.
fn refuse_merges(tape: &Tape, calls: &[Call]) -> Result<(), ReadError> {
    if !results(tape, calls, Verb::Read).any(|result| tape.map(result).is_some()) {
        return Ok(());
    }
    let text = |call: &Call, node| (call.key.map(|key| show(tape, key)), show(tape, node));
    // For each entry, the first call and the least size of the writes that have it.
    let (mut wholes, mut entries) = (Map::default(), Map::<_, (i64, usize)>::default());
    for call in calls.iter().filter(|call| matches!(call.verb, Verb::Write | Verb::Cas)) {
        let Some(value) = tape.present(call.input).or(call.answer) else { continue };
        let swapped = tape.list(value).filter(|_| call.verb == Verb::Cas);
        let value = swapped.and_then(|pair| tape.parts(pair).last()).unwrap_or(value);
        let Some(map) = tape.map(value) else { continue };
        wholes.insert(text(call, value), ());
        let size = tape.pairs(map).count();
        for (name, value) in tape.pairs(map) {
            let entry = (text(call, name), show(tape, value));
            let known = entries.entry(entry).or_insert((call.call, size));
            *known = (call.call.min(known.0), size.min(known.1));
        }
    }
    let is_merged = |read: &&Call| {
        let Some((result, map)) = read.output.and_then(|it| Some((it, tape.map(it)?))) else {
            return false;
        };
        let size = tape.pairs(map).count();
        let is_merged_entry = |(name, value)| {
            let write = entries.get(&(text(read, name), show(tape, value)));
            write.is_some_and(|&(call, least)| call <= read.returned && least < size)
        };
        !wholes.contains_key(&text(read, result)) && tape.pairs(map).any(is_merged_entry)
    };
    let mut reads = calls.iter().filter(|call| call.verb == Verb::Read && call.may_be_ok());
    let Some(read) = reads.find(is_merged) else { return Ok(()) };
    Err(ReadErrorKind::invalid(
        "the read returns more entries than a write has, as if writes merged their maps, which is \
         not supported",
        "Record them as transactions, such as [[:w key value]]. For a register, use --model kv.",
    )
    .at(read.end_line))
}

/// Whether `add` changes a counter, and not a set. The reads show it. Without any, a counter is the
/// one whose adds have and return nothing but numbers.
fn is_counter(tape: &Tape, calls: &[Call]) -> bool {
    if results(tape, calls, Verb::Read).next().is_some() {
        return results(tape, calls, Verb::Read).all(|it| tape.elements(it).is_none());
    }
    let is_number = |node| tape.scalar(Some(node)).is_some_and(|it| tape.integer(it).is_some());
    let mut inputs = calls.iter().filter_map(|call| tape.present(call.input));
    inputs.all(is_number) && results(tape, calls, Verb::Add).all(is_number)
}

/// Whether reads return collections of earlier writes, and never a written value itself. Each write
/// then adds to a set.
fn collects_writes(tape: &Tape, calls: &[Call]) -> bool {
    let reads = || results(tape, calls, Verb::Read);
    if reads().next().is_none() || !reads().all(|read| tape.elements(read).is_some()) {
        return false;
    }
    // The first call that writes each value.
    let mut written: Map<String, i64> = Map::default();
    for call in calls.iter().filter(|call| call.verb == Verb::Write) {
        let Some(value) = tape.present(call.input).or(call.answer) else { continue };
        let first = written.entry(show(tape, value)).or_insert(call.call);
        *first = call.call.min(*first);
    }
    let collects = |read: &Call| {
        let elements = read.output.and_then(|output| tape.elements(output));
        let is_earlier =
            |it| written.get(&show(tape, it)).is_some_and(|call| *call <= read.returned);
        read.verb == Verb::Read && elements.is_some_and(|it| tape.parts(it).any(is_earlier))
    };
    !reads().any(|read| written.contains_key(&show(tape, read))) && calls.iter().any(collects)
}
