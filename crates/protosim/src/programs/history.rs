//! Judges what clients have seen against the model of the workload.

use linearizability::transactions::Access;
use linearizability::{Counter, CounterInput, History, Recorder, Set, SetInput, SetOutput};
use linearizability::{KeyValue, KeyValueCall, KeyValueInput, KeyValueOutput, Symbols};
use protosim_engine::model::{self, HistoryVerdict};
use protosim_engine::protocol::transactions;
use protosim_engine::sut::{ClientEvent, Seen};

use super::operation::{Answer, Operation, Output, Request};
use super::project::Model;

type Entry = linearizability::Operation<Operation, Answer>;

/// Judges the history with at most `steps` steps for each key.
pub(super) fn judge(model: Model, seen: &[Seen<Request, Answer>], steps: u64) -> HistoryVerdict {
    let mut recorder = Recorder::new();
    for Seen { process, at, event } in seen {
        let at = at.as_ns().cast_signed();
        let recorded = match event {
            ClientEvent::Invoked(request) => {
                recorder.invoke(*process, at, request.operation.clone())
            }
            ClientEvent::Returned(answer) => recorder.complete(*process, at, answer.clone()),
            ClientEvent::Restarted => continue,
        };
        recorded.expect("a client has one open request at a time");
    }
    let entries = recorder.finish().into_operations();
    match model {
        Model::Register => {
            let mut symbols = Symbols::new();
            let history = convert(&entries, |input, output| register(&mut symbols, input, output));
            model::judge(&KeyValue::new(symbols), &history, steps)
        }
        Model::Set => model::judge(&Set::new(), &convert(&entries, set), steps),
        Model::Counter => {
            model::judge(&Counter { initial: Some(0) }, &convert(&entries, counter), steps)
        }
        Model::ListAppend(level) => transactions::judge(&entries, level, accesses),
    }
}

/// The history in the types of a model.
///
/// The evidence refers to operations by their position. So one that failed keeps its position, as
/// a read that never returns.
fn convert<I, O>(
    entries: &[Entry],
    mut convert: impl FnMut(&Operation, Option<&Output>) -> (I, Option<O>),
) -> History<I, O> {
    let operation = |entry: &Entry| {
        let (process, (input, output)) = match entry.output() {
            Some(Answer::Ok(output)) => (entry.process, convert(&entry.input, Some(output))),
            Some(Answer::Failed(_)) => (!entry.id, convert(&Operation::ReadAll, None)),
            None => (entry.process, convert(&entry.input, None)),
        };
        let completion =
            output.map(|output| linearizability::Completion { at: entry.returned(), output });
        linearizability::Operation { id: entry.id, process, call: entry.call, input, completion }
    };
    History::from_operations(entries.iter().map(operation).collect()).expect("it was recorded")
}

fn register(
    symbols: &mut Symbols,
    operation: &Operation,
    output: Option<&Output>,
) -> (KeyValueInput, Option<KeyValueOutput>) {
    let mut symbol = |text: &dyn ToString| symbols.intern(text.to_string().as_bytes());
    let (key, call) = match operation {
        Operation::Read(key) => (symbol(key), KeyValueCall::Get),
        Operation::Write(key, value) => (symbol(key), KeyValueCall::Put(symbol(value))),
        Operation::Cas { key, from, to } => {
            (symbol(key), KeyValueCall::Cas { expected: Some(symbol(from)), new: symbol(to) })
        }
        Operation::ReadAll | Operation::Add(_) | Operation::Transaction(_) | Operation::Call(_) => {
            (symbol(&""), KeyValueCall::Get)
        }
    };
    let output = output.map(|output| match output {
        Output::Register(Some(text)) => KeyValueOutput::Value(symbol(text)),
        Output::Register(None) => KeyValueOutput::Absent,
        Output::Swapped(true) => KeyValueOutput::Swapped,
        Output::Swapped(false) => KeyValueOutput::NotSwapped,
        Output::Done
        | Output::Total(_)
        | Output::Elements(_)
        | Output::Lists(_)
        | Output::Reply(_) => KeyValueOutput::Done,
    });
    (KeyValueInput { key, call }, output)
}

fn set(operation: &Operation, output: Option<&Output>) -> (SetInput<i64>, Option<SetOutput<i64>>) {
    let input =
        if let Operation::Add(value) = operation { SetInput::Add(*value) } else { SetInput::Read };
    let output = output.map(|output| {
        let Output::Elements(elements) = output else { return SetOutput::Done(()) };
        SetOutput::Elements(elements.clone())
    });
    (input, output)
}

fn counter(operation: &Operation, output: Option<&Output>) -> (CounterInput, Option<Option<i64>>) {
    let input = if let Operation::Add(value) = operation {
        CounterInput::Add(*value)
    } else {
        CounterInput::Read
    };
    (
        input,
        output.map(|output| if let Output::Total(total) = output { Some(*total) } else { None }),
    )
}

fn accesses(operation: &Operation, answer: Option<&Answer>) -> transactions::Accesses {
    let Operation::Transaction(accesses) = operation else { return Ok(Vec::new()) };
    let lists = if let Some(Answer::Ok(Output::Lists(lists))) = answer { &lists[..] } else { &[] };
    let mut lists = lists.iter();
    let accesses = accesses.iter().filter_map(|(key, value)| {
        let access = match value {
            Some(value) => Access::Append(value.cast_unsigned()),
            None => Access::List(lists.next()?.iter().map(|it| it.cast_unsigned()).collect()),
        };
        Some((key.0.into(), access))
    });
    let accesses = accesses.collect();
    if let Some(Answer::Failed(_)) = answer { Err(accesses) } else { Ok(accesses) }
}

#[cfg(test)]
mod tests {
    use linearizability::transactions::Level;
    use protosim_engine::engine::Time;

    use super::super::operation::Key;
    use super::*;

    /// Judges operations that follow each other. `None` is an unknown outcome.
    fn holds(model: Model, operations: [(Operation, Option<Answer>); 2]) -> bool {
        let mut seen = Vec::new();
        for (process, (operation, answer)) in (0..).zip(operations) {
            let invoked = ClientEvent::Invoked(Request { operation, server: None });
            for event in [invoked, answer.map_or(ClientEvent::Restarted, ClientEvent::Returned)] {
                seen.push(Seen { process, at: Time::from_ns(seen.len() as u64), event });
            }
        }
        !matches!(judge(model, &seen, 1_000), HistoryVerdict::NotLinearizable(..))
    }

    #[test]
    fn effect_is_required_if_ok_forbidden_if_failed_and_optional_if_unknown() {
        let (key, lists) = (Key(0), Model::ListAppend(Level::StrictSerializable));
        let transaction = |value| Operation::Transaction(vec![(key, value)]);
        let seven = Output::Register(Some("7".to_owned()));
        let list = |list| Output::Lists(vec![list]);
        for (model, change, read, before, after) in [
            (
                Model::Register,
                Operation::Write(key, 7),
                Operation::Read(key),
                Output::Register(None),
                seven,
            ),
            (
                Model::Set,
                Operation::Add(7),
                Operation::ReadAll,
                Output::Elements(vec![]),
                Output::Elements(vec![7]),
            ),
            (
                Model::Counter,
                Operation::Add(7),
                Operation::ReadAll,
                Output::Total(0),
                Output::Total(7),
            ),
            (lists, transaction(Some(7)), transaction(None), list(vec![]), list(vec![7])),
        ] {
            let (ok, failed) = (Answer::Ok(Output::Done), Answer::Failed(String::new()));
            for (answer, expected) in
                [(Some(ok), [false, true]), (Some(failed), [true, false]), (None, [true, true])]
            {
                let verdicts = [&before, &after].map(|output| {
                    let read = (read.clone(), Some(Answer::Ok(output.clone())));
                    holds(model, [(change.clone(), answer.clone()), read])
                });
                assert_eq!(verdicts, expected, "{change} -> {answer:?}");
            }
        }
    }
}
