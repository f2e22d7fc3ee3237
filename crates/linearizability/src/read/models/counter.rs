//! Linearizable counters, and their first totals.

use super::context::{Context, foreign, missing_output};
use super::objects::convert;
use crate::read::calls::call::Call;
use crate::read::content::{Content, Objects};
use crate::read::error::{ReadError, ReadErrorKind};
use crate::read::object::{Action, Object, ObjectOperation, ObjectOutput};
use crate::read::options::{Assumption, Initial};
use crate::read::questions::Topic;
use crate::read::records::functions::Verb;
use crate::read::values::tape::Node;
use crate::{Counter, CounterInput};

/// The amount by which a call changes a counter. Without a value, that is one.
pub(crate) fn amount(context: &mut Context<'_>, call: &Call) -> Result<i64, ReadErrorKind> {
    if !matches!(call.verb, Verb::Add | Verb::Increase | Verb::Decrease) {
        return Err(foreign(call.verb, "a counter has increment, decrement and read"));
    }
    let amount = if context.tape.is_nil(call.input) { 1 } else { context.number(call.input)? };
    Ok(if call.verb == Verb::Decrease { amount.saturating_neg() } else { amount })
}

/// The total that a read returned. A counter without a value is 0.
pub(crate) fn total(context: &mut Context<'_>, output: Option<Node>) -> Result<i64, ReadErrorKind> {
    if output.is_none() && !context.file.has_events {
        return Err(missing_output());
    }
    if context.tape.is_nil(output) { Ok(0) } else { context.number(output) }
}

/// The first total that the caller states.
pub(crate) fn stated_total(context: &Context<'_>) -> Result<Option<i64>, ReadError> {
    let tape = context.tape;
    match context.options.initial {
        Initial::Unknown => Ok(None),
        Initial::Absent => Ok(Some(0)),
        Initial::Value(_) => {
            let total = tape.scalar(context.initial).and_then(|text| tape.integer(text));
            let remedy = "The first value of a counter is an integer.";
            total
                .map(Some)
                .ok_or_else(|| ReadErrorKind::invalid("--initial is no integer", remedy).at(1))
        }
    }
}

pub(crate) fn read(context: &mut Context<'_>) -> Result<Content, ReadError> {
    let (tape, file) = (context.tape, context.file);
    // Jepsen's events repeat the amount in the return. If any return differs, they have the total.
    let is_number = |node| tape.scalar(node).is_some_and(|text| tape.integer(text).is_some());
    let is_total =
        |call: &Call| call.verb != Verb::Read && call.is_ok() && is_number(context.news(call));
    let has_totals = file.calls.iter().any(is_total);
    let history = convert(context, &|context, call| {
        let input = if call.verb == Verb::Read {
            CounterInput::Read
        } else if call.verb == Verb::Write {
            CounterInput::Write(context.number(call.input)?)
        } else {
            CounterInput::Add(amount(context, call)?)
        };
        let Some(output) = call.result() else {
            return Ok((input != CounterInput::Read).then_some((Action::Counter(input), None)));
        };
        let total = match (input, tape.present(output)) {
            (CounterInput::Read, None) if file.has_events => {
                context.is_nil_absent(call).then_some(0)
            }
            (CounterInput::Read, _) => Some(total(context, output)?),
            _ if has_totals && is_number(output) => Some(context.number(output)?),
            _ => None,
        };
        Ok(Some((Action::Counter(input), Some(ObjectOutput::Counter(total)))))
    })?;
    let model = match stated_total(context)? {
        Some(total) => Counter { initial: Some(total), ..Counter::default() },
        None => open_counter(context, &history),
    };
    Ok(Content::Object(Object::Counter(model), history))
}

/// A counter whose first total the caller does not state. Unless the file shows that total, a pass
/// must also hold for 0, because some other total would explain an early add that counted twice.
fn open_counter(context: &mut Context<'_>, history: &Objects) -> Counter {
    let total = |it: &ObjectOperation| {
        if let Some(ObjectOutput::Counter(total)) = it.output() { *total } else { None }
    };
    let is_read = |it: &&ObjectOperation| it.input.1 == Action::Counter(CounterInput::Read);
    let (reads, changes): (Vec<_>, Vec<_>) = history.operations().iter().partition(is_read);
    let first = changes.iter().map(|it| it.call).min().unwrap_or(i64::MAX);
    let is_shown = changes.iter().any(|it| total(it).is_some())
        || reads.iter().any(|it| it.returned() <= first && total(it).is_some());
    // A counter that never decreases and is never read as negative did not start below 0.
    let is_negative = |it: &ObjectOperation| {
        matches!(it.input.1, Action::Counter(CounterInput::Add(..0) | CounterInput::Write(..0)))
            || total(it).is_some_and(i64::is_negative)
    };
    let initial_min = (!history.operations().iter().any(is_negative)).then_some(0);
    if is_shown || context.options.assumptions.contains(&Assumption::AnyFirstValue) {
        context.note("the first total that was seen shows what the counter was before");
        return Counter { initial: None, initial_min };
    }
    let subject = || "the counter's first total, which no read shows".to_owned();
    let answers = ["--assume any-first-value", "--initial 0"];
    let initial = context.reading.is_strict(Topic::FirstValue, subject, answers).then_some(0);
    Counter { initial, initial_min }
}
