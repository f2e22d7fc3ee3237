//! Settles the function, the key, the input, the output and the outcome of each call.

use crate::hash::Map;
use crate::read::calls::call::{Call, Calls, NEVER};
use crate::read::error::{ReadError, ReadErrorKind, shorten};
use crate::read::options::{Assumption, ModelName};
use crate::read::questions::{Question, Reading, Topic};
use crate::read::records::functions::Verb;
use crate::read::records::outcome::OpenField;
use crate::read::records::record::Outcome;
use crate::read::records::shapes::{is_transaction, porcupine_type};
use crate::read::records::words::Word;
use crate::read::values::spelling::are_equal;
use crate::read::values::tape::{Atom, Node, Tape, Type, Value};

/// Finds the functions that only the values show, and refuses those that no model has.
pub(crate) fn complete_verbs(
    tape: &Tape,
    calls: &mut [Call],
    model: Option<ModelName>,
) -> Result<(), ReadError> {
    // A transaction may have the name of a single access, any other name, or none.
    let has_accesses =
        |call: &Call| is_transaction(tape, call.input) || is_transaction(tape, call.answer);
    let is_empty = |call: &Call| {
        call.input.and_then(|it| tape.list(it)).is_some_and(|it| tape.parts(it).next().is_none())
    };
    let may_be_transaction = |call: &Call| {
        call.verb == Verb::Transaction
            || matches!(call.verb, Verb::Read | Verb::Write | Verb::Append | Verb::Unknown)
                && (has_accesses(call) || is_empty(call))
    };
    if model.is_none_or(|model| model == ModelName::Transactions)
        && calls.iter().all(may_be_transaction)
        && calls.iter().any(has_accesses)
    {
        calls.iter_mut().for_each(|call| call.verb = Verb::Transaction);
    }
    for call in calls.iter_mut().filter(|call| call.verb == Verb::Unknown) {
        let has_key = || tape.field(call.input, &["Key", "Txn", "Range"]).is_some();
        if porcupine_type(tape, call.input).is_some() && (call.function.is_none() || has_key()) {
            call.verb = Verb::Request;
        } else if has_accesses(call) {
            call.verb = Verb::Transaction;
        } else {
            return Err(unknown_function(tape, call).at(call.line));
        }
    }
    Ok(())
}

fn unknown_function(tape: &Tape, call: &Call) -> ReadErrorKind {
    let Some(function) = call.function else {
        let remedy = "Add the name of the function, such as read or write.";
        return ReadErrorKind::invalid("missing field `f`", remedy);
    };
    let name = shorten(&tape.text(function));
    let remedy = format!(
        "If it means a known one, such as read, write, cas, add or enqueue, say so: --function \
         {name}=write."
    );
    ReadErrorKind::UnknownFunction { name, remedy }
}

const fn is_observer(verb: Verb) -> bool {
    matches!(verb, Verb::Read | Verb::Dequeue | Verb::Pop | Verb::Poll | Verb::Drain)
}

/// The first and the second part of a list, and whether a third and last one follows.
fn pair(tape: &Tape, value: Option<Node>) -> Option<(Node, Node, bool)> {
    let mut parts = tape.parts(tape.list(value?)?);
    let pair = (parts.next()?, parts.next()?, parts.next().is_some());
    parts.next().is_none().then_some(pair)
}

/// Whether the values of events are `[key value]`, as in Jepsen's tests of independent keys.
///
/// A read that is called with `[key nil]` and returns a pair shows this. Other pairs may be values,
/// or the two halves of a cas.
pub(crate) fn are_keyed(
    tape: &Tape,
    calls: &[Call],
    assumed: &[Assumption],
    reading: &mut Reading,
) -> bool {
    let fits = |call: &Call| {
        let Some((key, value, is_triple)) = pair(tape, call.input) else { return false };
        let is_cas = call.verb == Verb::Cas;
        let has_actions = matches!(call.verb, Verb::Send | Verb::Poll) && tape.list(key).is_some();
        call.key.is_none()
            && !has_actions
            && !matches!(call.verb, Verb::Transaction | Verb::Assign | Verb::Request)
            && if is_triple { is_cas } else { !is_cas || tape.list(value).is_some() }
    };
    if assumed.contains(&Assumption::PlainPairs) || !calls.iter().all(fits) {
        return false;
    }
    let lacks_result = |read: &Call| {
        pair(tape, read.input).is_some_and(|(_, value, _)| tape.is_nil(Some(value)))
            || read.is_ok() && !are_equal(tape, read.input, read.answer)
    };
    let keeps_key = |read: &Call| tape.is_nil(read.answer) || pair(tape, read.answer).is_some();
    let mut reads = calls.iter().filter(|call| is_observer(call.verb));
    let is_shown = reads.clone().any(lacks_result) && reads.all(|it| !it.is_ok() || keeps_key(it));
    let matters = |call: &&Call| is_observer(call.verb) || call.verb == Verb::Cas;
    match calls.iter().find(matters) {
        Some(call) if !is_shown && !assumed.contains(&Assumption::KeyedPairs) => {
            let subject = format!("whether the pair in line {} is a key and its value", call.line);
            !reading.is_second(
                Topic::Pairs,
                subject,
                ["--assume keyed-pairs", "--assume plain-pairs"],
            )
        }
        Some(_) | None => true,
    }
}

/// Moves the key out of the values of an event. A flat cas, `[key old new]`, keeps its list.
pub(crate) fn split_key(tape: &Tape, call: &mut Call) {
    let Some((key, input, is_triple)) = pair(tape, call.input) else { return };
    call.key = Some(key);
    if is_triple {
        return;
    }
    call.input = Some(input);
    for result in [&mut call.answer, &mut call.output] {
        if let Some((repeated, value, false)) = pair(tape, *result)
            && (tape.list(key).is_none() && tape.scalar(Some(key)) == tape.scalar(Some(repeated))
                || are_equal(tape, Some(key), Some(repeated)))
        {
            *result = Some(value);
        }
    }
}

/// Whether a value is a word such as `OK`, which says how an operation went.
fn is_status(tape: &Tape, value: Node) -> bool {
    let is_word = tape.atom(value).is_some_and(|atom| atom.type_of() != Type::Number);
    is_word && tape.scalar(Some(value)).is_some_and(|it| Word::of(&tape.text(it)) != Word::Other)
}

/// Finds the result of each return event. That is its `value`, unless the value only repeats the
/// call and another field, such as `output`, has more to say than how the operation went.
///
/// If some read has its result in `value`, then all reads do. A value that repeats the call may
/// also be all that a read found, or that a counter returned. The meaning of a field such as
/// `response` is then open, unless another read has its result only there.
pub(crate) fn settle_outputs(
    tape: &Tape,
    calls: &mut [Call],
    assumed: &[Assumption],
    reading: &mut Reading,
) {
    // A word such as `done` is data if an operation writes it.
    let has_both = calls.iter().any(|call| call.output.is_some() && call.answer.is_some());
    let inputs = calls.iter().filter(|_| has_both).filter_map(|call| tape.atom(call.input?));
    let inputs: Map<Atom, ()> = inputs.map(|atom| (atom, ())).collect();
    let is_news =
        |call: &Call| !tape.is_nil(call.answer) && !are_equal(tape, call.input, call.answer);
    let reads_have_values = has_both
        && calls.iter().any(|call| is_observer(call.verb) && call.is_ok() && is_news(call));
    let has_only_output = |call: &Call| {
        is_observer(call.verb)
            && call.is_ok()
            && tape.is_nil(call.answer)
            && !tape.is_nil(call.output)
    };
    let reads_have_outputs = has_both && !reads_have_values && calls.iter().any(has_only_output);
    let is_open = |call: &Call| {
        let is_number = || tape.scalar(call.output).is_some_and(|it| tape.integer(it).is_some());
        let is_change = matches!(call.verb, Verb::Add | Verb::Increase | Verb::Decrease);
        call.is_output_guessed
            && call.is_ok()
            && !reads_have_outputs
            && (call.verb == Verb::Read || is_change && is_number())
    };
    let mut prefers_value = |call: &Call| {
        let subject = || format!("which field of line {} has the result", call.end_line);
        let answers = ["--assume result-in-value", "--assume result-beside-value"];
        assumed.contains(&Assumption::ResultInValue)
            || !assumed.contains(&Assumption::ResultBesideValue)
                && is_open(call)
                && !reading.is_second(Topic::Results, subject(), answers)
    };
    for call in calls {
        let is_remark = |output: Node| {
            let is_written = tape.atom(output).is_some_and(|atom| inputs.contains_key(&atom));
            !is_written && is_status(tape, output)
                || call.verb == Verb::Transaction && tape.list(output).is_none()
        };
        let is_in_value = || reads_have_values && is_observer(call.verb) || is_news(call);
        if call.output.is_none_or(|it| {
            call.answer.is_some() && (is_in_value() || is_remark(it) || prefers_value(call))
        }) {
            call.output = call.answer;
        }
    }
}

/// Takes the `value` of each read and dequeue as its result, if none of them has an `output`. The
/// value of a poll may be an offset instead.
pub(crate) fn take_values_as_outputs(tape: &Tape, calls: &mut [Call]) {
    let has_result = |call: &Call| is_observer(call.verb) && call.verb != Verb::Poll;
    if calls.iter().any(|call| has_result(call) && call.output.is_some()) {
        return;
    }
    // In such a file, a null is a result too, but only if some other value shows that.
    if calls.iter().any(|call| has_result(call) && !tape.is_nil(call.input)) {
        calls.iter_mut().filter(|call| has_result(call)).for_each(|call| call.output = call.input);
    }
}

/// Gives an outcome to each call that has a field with an open meaning.
pub(crate) fn settle_outcomes(file: &mut Calls, model: ModelName, reading: &mut Reading) {
    for call in &mut file.calls {
        if let Outcome::Open(index) = call.outcome {
            let field = &file.open_fields[index as usize];
            let answer = reading.answer(Topic::Field(index), || question(field, model));
            let outcome = field.meanings[answer];
            let lacks_return = outcome == Outcome::Ok && call.returned == NEVER;
            call.outcome = if lacks_return { Outcome::Unknown } else { outcome };
        }
        if call.outcome == Outcome::Unknown {
            call.returned = NEVER;
        }
    }
}

fn question(field: &OpenField, model: ModelName) -> Question {
    let meanings = field.meanings.iter().map(|outcome| match outcome {
        Outcome::Ok => "ok",
        Outcome::Failed => "fail",
        Outcome::Unknown | Outcome::Open(_) => "unknown",
    });
    let name = field.name.replace('\'', r"'\''");
    Question {
        subject: format!("what `{}` means in line {}", shorten(&field.name), field.line),
        answers: meanings.map(|meaning| format!("--outcome '{name}={meaning}'")).collect(),
        // The values of a poll with an unknown outcome count as not received.
        is_first_weakest: model != ModelName::Log,
    }
}

/// Finds the value that each write event wrote. Knossos takes it from the return, and the call may
/// have nil. But other clients return something else there, such as a revision.
pub(crate) fn settle_inputs(
    tape: &Tape,
    calls: &mut [Call],
    model: ModelName,
    assumed: &[Assumption],
    reading: &mut Reading,
) -> Result<(), ReadError> {
    // A counter may return its total, and an add without a value adds one.
    let is_counter = matches!(model, ModelName::Counter | ModelName::EventualCounter);
    let writes = |call: &Call| {
        if is_counter {
            return call.verb == Verb::Add && tape.is_nil(call.input);
        }
        let is_write = matches!(call.verb, Verb::Write | Verb::Append | Verb::Cas | Verb::Add);
        is_write || matches!(call.verb, Verb::Enqueue | Verb::Push | Verb::Broadcast)
    };
    let (mut late, mut uses_return) = (None, None);
    for call in calls.iter_mut().filter(|call| writes(call) && call.is_ok()) {
        let Some(answer) = tape.present(call.answer) else { continue };
        if are_equal(tape, call.input, Some(answer)) {
            continue;
        }
        let is_replaced = match tape.present(call.input) {
            None if tape.scalar(Some(answer)).is_some_and(|it| tape.is_any(it, &["ok"])) => false,
            None if !is_counter => {
                late = Some((call.verb, call.line));
                true
            }
            Some(input) if !is_alike(tape, input, answer) || is_status(tape, answer) => false,
            _ if assumed.contains(&Assumption::ValueOfCall) => false,
            _ if assumed.contains(&Assumption::ValueOfReturn) => true,
            Some(_) | None => *uses_return.get_or_insert_with(|| {
                let (call, end) = (call.line, call.end_line);
                let subject =
                    format!("whether line {call} wrote its own value or that of line {end}");
                let answers = ["--assume value-of-call", "--assume value-of-return"];
                reading.is_second(Topic::WrittenValue, subject, answers)
            }),
        };
        if is_replaced {
            call.input = Some(answer);
        }
    }
    let Some((verb, line)) = late else { return Ok(()) };
    let is_blind =
        |it: &&Call| it.verb == verb && it.outcome == Outcome::Unknown && tape.is_nil(it.input);
    let Some(blind) = calls.iter().find(is_blind) else { return Ok(()) };
    let problem = format!(
        "the operation may have written any value, because it has no return and line {line} gets \
         its value from its return"
    );
    Err(ReadErrorKind::invalid(problem, "Record the written value in the call.").at(blind.line))
}

/// Whether two values have the same type. A boolean in a return says whether the write succeeded.
fn is_alike(tape: &Tape, one: Node, two: Node) -> bool {
    let type_of = |node| tape.atom(node).map(|atom| atom.type_of());
    let (first, second) = (tape.value(one), tape.value(two));
    std::mem::discriminant(&first) == std::mem::discriminant(&second)
        && type_of(one) == type_of(two)
        && !matches!(first, Value::Bool(_))
}
