//! Queues, stacks, sets and banks.

#![expect(clippy::wildcard_enum_match_arm, reason = "each object has only a few of all functions")]

use super::context::{Context, foreign};
use crate::hash::Map;
use crate::read::calls::call::Call;
use crate::read::content::{Content, Objects};
use crate::read::error::{ReadError, ReadErrorKind};
use crate::read::object::{Action, Object, ObjectOperation, ObjectOutput};
use crate::read::options::Assumption;
use crate::read::questions::Topic;
use crate::read::records::functions::Verb;
use crate::read::records::record::Outcome;
use crate::read::values::spelling::{are_equal, short};
use crate::read::values::tape::{Node, Parts, Tape};
use crate::workloads::Text;
use crate::{
    Bank, BankInput, Completion, History, Operation, Queue, QueueInput, Set, SetInput, SetOutput,
    Stack, StackInput,
};
use std::collections::BTreeMap;

/// An operation with its output, if it has one. `None` if it says nothing.
pub(crate) type Converted = Result<Option<(Action, Option<ObjectOutput>)>, ReadErrorKind>;

/// Converts all operations. Those that failed had no effect.
pub(crate) fn convert(
    context: &mut Context<'_>,
    convert: &dyn Fn(&mut Context<'_>, &Call) -> Converted,
) -> Result<Objects, ReadError> {
    let calls = &context.file.calls;
    let mut operations = Vec::with_capacity(calls.len());
    for call in calls.iter().filter(|call| call.outcome != Outcome::Failed) {
        let converted = convert(context, call).map_err(|kind| kind.at(call.line))?;
        let Some((action, output)) = converted else { continue };
        let input = (context.names.key_text(call.key), action);
        let completion = output.map(|output| Completion { at: call.returned, output });
        let (id, process, call) = (call.line, call.process, call.call);
        operations.push(Operation { id, process, call, input, completion });
    }
    History::from_operations(operations).map_err(ReadError::of_history)
}

/// The result that stands for no element, such as `:empty`, if this reading has one.
///
/// It is the only result that nothing adds. It may be a marker if it has another type than all
/// elements, or if it comes again. Otherwise it is an invented element, unless the caller objects.
pub(crate) fn empty_marker(context: &mut Context<'_>) -> Option<Node> {
    let (tape, calls) = (context.tape, &context.file.calls);
    let assumed = &context.options.assumptions;
    if assumed.contains(&Assumption::NoEmptyMarker) {
        return None;
    }
    let adds = |call: &&Call| matches!(call.verb, Verb::Enqueue | Verb::Push | Verb::Send);
    let added = || calls.iter().filter(adds).filter_map(|call| tape.present(call.input));
    let kind =
        |node| (std::mem::discriminant(&tape.value(node)), tape.atom(node).map(|it| it.type_of()));
    let (mut kinds, mut scalars) = (Vec::new(), Map::default());
    for element in added() {
        scalars.extend(tape.scalar(Some(element)).map(|scalar| (scalar, ())));
        if !kinds.contains(&kind(element)) {
            kinds.push(kind(element));
        }
    }
    let is_foreign = |node| !kinds.contains(&kind(node));
    let removes = |call: &&Call| matches!(call.verb, Verb::Dequeue | Verb::Pop | Verb::Poll);
    let unadded = |call: &Call| {
        let result = tape.present(call.result()?)?;
        let scalar = tape.scalar(Some(result));
        let is_new = scalar.map_or_else(|| is_foreign(result), |it| !scalars.contains_key(&it));
        is_new.then_some((result, call.end_line))
    };
    let found: Vec<_> = calls.iter().filter(removes).filter_map(unadded).collect();
    let &(marker, line) = found.first()?;
    let name = context.names.value(marker);
    if !found.iter().all(|(result, _)| are_equal(tape, Some(*result), Some(marker)))
        || added().any(|element| context.names.value(element) == name)
    {
        return None;
    }
    let subject =
        || format!("whether {} in line {line} stands for no element", short(tape, marker));
    let answers = ["--assume empty-marker", "--assume no-empty-marker"];
    let is_marker = assumed.contains(&Assumption::EmptyMarker)
        || (is_foreign(marker) || found.len() > 1)
            && !context.reading.is_strict(Topic::EmptyMarker, subject, answers);
    if is_marker {
        context.notes.push(format!("the result {} stands for no element", short(tape, marker)));
    }
    is_marker.then_some(marker)
}

/// The element that an operation removed, if it returned. The inner `None` means that there was
/// none. `marker` is the result of [`empty_marker`].
pub(crate) fn removed(
    context: &mut Context<'_>,
    call: &Call,
    marker: Option<Node>,
) -> Option<Option<Text>> {
    let is_element = |it: &Node| marker.is_none() || !are_equal(context.tape, Some(*it), marker);
    let output = context.tape.present(call.result()?).filter(is_element);
    Some(output.map(|output| context.names.value_text(output)))
}

pub(crate) fn queue(context: &mut Context<'_>) -> Result<Content, ReadError> {
    context.note(
        "the queue must deliver each element once, first in, first out. For any order, use --model \
         bag. If it may deliver an element again, use --delivery at-least-once",
    );
    let marker = empty_marker(context);
    let history = convert(context, &|context, call| {
        let (input, output) = match call.verb {
            Verb::Enqueue | Verb::Push | Verb::Send => {
                (QueueInput::Enqueue(context.element(call.input)?), call.result().map(|_| None))
            }
            Verb::Dequeue | Verb::Pop | Verb::Poll => {
                (QueueInput::Dequeue, removed(context, call, marker))
            }
            verb => {
                return Err(foreign(
                    verb,
                    "a queue has enqueue and dequeue, and a bag has drain too",
                ));
            }
        };
        Ok(Some((Action::Queue(input), output.map(ObjectOutput::Queue))))
    })?;
    Ok(Content::Object(Object::Queue(Queue::default()), history))
}

pub(crate) fn stack(context: &mut Context<'_>) -> Result<Content, ReadError> {
    let marker = empty_marker(context);
    let history = convert(context, &|context, call| {
        let (input, output) = match call.verb {
            Verb::Push => {
                (StackInput::Push(context.element(call.input)?), call.result().map(|_| None))
            }
            Verb::Pop => (StackInput::Pop, removed(context, call, marker)),
            verb => return Err(foreign(verb, "a stack has push and pop")),
        };
        Ok(Some((Action::Stack(input), output.map(ObjectOutput::Stack))))
    })?;
    Ok(Content::Object(Object::Stack(Stack::default()), history))
}

/// Refuses reads that have a place for each key, with nil for those that were not found. Jepsen's
/// test of sequential consistency looks like a set except for that.
pub(crate) fn refuse_gaps(context: &Context<'_>) -> Result<(), ReadError> {
    if context.options.model.is_some() {
        return Ok(());
    }
    let (tape, calls) = (context.tape, &context.file.calls);
    let adds_nil =
        |call: &Call| call.verb != Verb::Read && call.input.is_some() && tape.is_nil(call.input);
    let has_gap = |call: &&Call| {
        let list = call.result().flatten().and_then(|output| tape.list(output));
        call.verb == Verb::Read
            && list.is_some_and(|list| tape.parts(list).any(|part| tape.is_nil(Some(part))))
    };
    match calls.iter().find(has_gap) {
        Some(read) if !calls.iter().any(adds_nil) => Err(ReadErrorKind::invalid(
            "the read has nil among its elements, as in Jepsen's `sequential` workload, which is \
             not supported",
            "If the history is that of a set, use --model set.",
        )
        .at(read.end_line)),
        Some(_) | None => Ok(()),
    }
}

pub(crate) fn set(context: &mut Context<'_>) -> Result<Content, ReadError> {
    refuse_gaps(context)?;
    let history = convert(context, &|context, call| {
        let (input, answer) = match call.verb {
            Verb::Add | Verb::Write | Verb::Broadcast => {
                (SetInput::Add(context.value(call.input)?), context.news(call))
            }
            Verb::Remove | Verb::Delete => {
                (SetInput::Remove(context.value(call.input)?), context.news(call))
            }
            Verb::Contains => (SetInput::Contains(context.value(call.input)?), call.output),
            Verb::Read => {
                let Some(output) = context.seen(call) else { return Ok(None) };
                let mut elements = context.elements(output)?;
                elements.sort_unstable();
                let output = ObjectOutput::Set(SetOutput::Elements(elements));
                return Ok(Some((Action::Set(SetInput::Read), Some(output))));
            }
            verb => return Err(foreign(verb, "a set has add, remove, contains and read")),
        };
        let output = context.tape.bool(answer).map_or(SetOutput::Done(()), SetOutput::Is);
        Ok(Some((Action::Set(input), call.result().map(|_| ObjectOutput::Set(output)))))
    })?;
    let is_read = |it: &ObjectOperation| it.input.1 == Action::Set(SetInput::Read);
    let has_reads = history.operations().iter().any(is_read);
    let model = if has_reads { Set::new() } else { Set::without_reads() };
    Ok(Content::Object(Object::Set(model), history))
}

pub(crate) fn bank(context: &mut Context<'_>) -> Result<Content, ReadError> {
    context.note("the first read shows what was in the accounts");
    let history = convert(context, &|context, call| {
        let tape = context.tape;
        match call.verb {
            Verb::Read => {
                let Some(output) = context.seen(call) else { return Ok(None) };
                let mut balances = BTreeMap::new();
                let accounts = tape.present(output).map(|it| accounts(tape, it)).transpose()?;
                for (account, balance) in accounts.into_iter().flat_map(|it| tape.pairs(it)) {
                    let balance = context.number(Some(balance))?;
                    balances.insert(context.names.key_text(Some(account)), balance);
                }
                Ok(Some((Action::Bank(BankInput::Read), Some(ObjectOutput::Bank(Some(balances))))))
            }
            Verb::Transfer => {
                let parts = ["from", "to", "amount"].map(|name| tape.field(call.input, &[name]));
                let [from @ Some(_), to @ Some(_), amount @ Some(_)] = parts else {
                    let remedy = "Its value has the fields from, to and amount.";
                    return Err(ReadErrorKind::invalid("the transfer is incomplete", remedy));
                };
                let (from, to) = (context.names.key_text(from), context.names.key_text(to));
                let input = BankInput::Transfer { from, to, amount: context.number(amount)? };
                Ok(Some((Action::Bank(input), call.result().map(|_| ObjectOutput::Bank(None)))))
            }
            verb => Err(foreign(verb, "a bank has transfer and read")),
        }
    })?;
    let assumed = &context.options.assumptions;
    let subject = || "whether a transfer may leave a negative balance".to_owned();
    let answers = ["--assume overdrafts", "--assume no-overdrafts"];
    let is_strict = assumed.contains(&Assumption::NoOverdrafts)
        || !assumed.contains(&Assumption::Overdrafts)
            && context.reading.is_strict(Topic::Overdrafts, subject, answers);
    let model = if is_strict { Bank::default() } else { Bank::with_overdrafts() };
    Ok(Content::Object(Object::Bank(model), history))
}

fn accounts(tape: &Tape, node: Node) -> Result<Parts, ReadErrorKind> {
    tape.map(node).ok_or_else(|| {
        let remedy = "A read returns the balance of each account.";
        ReadErrorKind::invalid(format!("{} is no map", short(tape, node)), remedy)
    })
}
