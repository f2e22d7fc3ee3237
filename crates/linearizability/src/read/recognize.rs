//! Finds the model of a file from its functions, what they return, and its final reads.

#![expect(clippy::wildcard_enum_match_arm, reason = "few functions decide")]

use super::calls::{Call, Calls, End};
use super::tape::{Node, Tape, Value};
use super::verb::Verb;
use super::{ModelName, ReadError, ReadErrorKind, logs, porcupine, store};

/// The model of a file. A note names the other one if a set or a counter may only have to converge.
pub(super) fn model(
    tape: &Tape,
    calls: &Calls,
    verbs: &[Verb],
    notes: &mut Vec<String>,
) -> Result<ModelName, ReadError> {
    let model = by_functions(tape, calls, verbs)?;
    let (eventual, name, adds) = match model {
        ModelName::Set => (ModelName::EventualSet, "set", &[Verb::Add, Verb::Write][..]),
        ModelName::Counter => (
            ModelName::EventualCounter,
            "counter",
            &[Verb::Add, Verb::Increase, Verb::Decrease][..],
        ),
        _ => return Ok(model),
    };
    let other = verbs.iter().position(|verb| *verb != Verb::Read && !adds.contains(verb));
    match (calls.calls.iter().find(|call| call.is_final), other) {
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
                calls.calls[other].line
            );
            let remedy = format!("If it must be linearizable, use --model {name}.");
            Err(ReadError { line: last.line, kind: ReadErrorKind::invalid(problem, remedy) })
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
fn by_functions(tape: &Tape, calls: &Calls, verbs: &[Verb]) -> Result<ModelName, ReadError> {
    let has_keys = calls.has_events && store::are_keyed(tape, &calls.calls, verbs);
    let calls = &calls.calls;
    if calls.iter().any(|call| porcupine::verb(tape, call.input).is_some()) {
        return Ok(ModelName::Store);
    }
    let has = |verb| verbs.contains(&verb);
    let value = |node: Node| {
        let pair = tape.list(node).filter(|_| has_keys);
        tape.value(pair.and_then(|pair| tape.parts(pair).nth(1)).unwrap_or(node))
    };
    // What reads return tells a set from a counter, and a bank from a register.
    let outputs = || {
        let reads = calls.iter().zip(verbs).filter(|(_, verb)| **verb == Verb::Read);
        reads.filter_map(|(call, _)| match call.end {
            End::Ok(output) => output.map(value),
            End::Failed | End::Unknown => None,
        })
    };
    let returns = |is: &dyn Fn(Value) -> bool| outputs().any(is);
    let is_number = |value: Value| matches!(value, Value::Scalar(_));
    let is_list = |value: Value| matches!(value, Value::List(_) | Value::Set(_));
    let writes_lists = calls.iter().zip(verbs).any(|(call, verb)| {
        *verb == Verb::Write && call.input.is_some_and(|it| is_list(value(it)))
    });
    if let Some(model) = workload(tape, calls, verbs)? {
        return Ok(model);
    }
    Ok(if has(Verb::Transaction) {
        ModelName::Transactions
    } else if has(Verb::Drain) {
        ModelName::Bag
    } else if [Verb::Enqueue, Verb::Dequeue, Verb::Send, Verb::Poll].into_iter().any(has) {
        ModelName::Queue
    } else if has(Verb::Acquire) || has(Verb::Release) {
        ModelName::Lock
    } else if has(Verb::Transfer) || returns(&|value| matches!(value, Value::Map(_))) {
        ModelName::Bank
    } else if has(Verb::Increase) || has(Verb::Decrease) {
        ModelName::Counter
    } else if has(Verb::Contains) || has(Verb::Remove) {
        ModelName::Set
    } else if has(Verb::Add) {
        let adds: Vec<Option<Value>> = calls
            .iter()
            .zip(verbs)
            .filter(|(_, verb)| **verb == Verb::Add)
            .map(|(call, _)| call.input.map(value))
            .collect();
        // Nothing adds an element over and over.
        let is_same = adds.len() > 2 && adds.iter().all(|add| *add == adds[0]);
        let is_counter = (returns(&is_number) || is_same) && !returns(&is_list);
        if is_counter { ModelName::Counter } else { ModelName::Set }
    } else if returns(&is_list) && !has(Verb::Cas) && !has(Verb::Append) && !writes_lists {
        // Each write adds to what a read returns.
        ModelName::Set
    } else {
        ModelName::Store
    })
}

/// The models that have a function of their own.
fn workload(tape: &Tape, calls: &[Call], verbs: &[Verb]) -> Result<Option<ModelName>, ReadError> {
    let is_ordered = |verb: &Verb| matches!(verb, Verb::Enqueue | Verb::Dequeue | Verb::Drain);
    for (call, verb) in calls.iter().zip(verbs) {
        return Ok(Some(match verb {
            Verb::Broadcast => ModelName::EventualSet,
            Verb::Generate => ModelName::UniqueIds,
            Verb::Watch => ModelName::Watches,
            Verb::Assign => ModelName::Log,
            Verb::Send | Verb::Poll if logs::has_offsets(tape, call, *verb) => ModelName::Log,
            Verb::Push | Verb::Pop if verbs.iter().any(is_ordered) => break,
            Verb::Push | Verb::Pop => {
                let problem = "both a stack and a queue may have push and pop";
                let remedy = "Say which one it is: --model stack or --model queue.";
                let kind = ReadErrorKind::invalid(problem, remedy);
                return Err(ReadError { line: call.line, kind });
            }
            _ => continue,
        }));
    }
    Ok(None)
}
