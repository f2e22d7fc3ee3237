//! Judges what clients have seen against the model of the workload.

mod durability;
mod watch;

use linearizability::transactions::{Access, Names};
use linearizability::{Counter, CounterInput, History, Recorder, Set, SetInput, SetOutput};
use linearizability::{Evidence, Lock, LockInput};
use linearizability::{KeyValue, KeyValueCall, KeyValueInput, KeyValueOutput, Symbols};
use protosim_engine::engine::Time;
use protosim_engine::format;
use protosim_engine::model::{self, HistoryVerdict};
use protosim_engine::run::{Finding, FindingKind};
use protosim_engine::sut::{ClientEvent, Seen};
use protosim_harness::protocol::transactions;

pub(super) use self::durability::Outages;
use super::operation::{Answer, Key, Operation, Output, Request};
use super::oracle;
use super::project::{Durability, Model};

pub(super) type Entry = linearizability::Operation<Operation, Answer>;

fn entries(seen: &[Seen<Request, Answer>]) -> Vec<Entry> {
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
    recorder.finish().into_operations()
}

/// Judges the history of a set whose servers may lose their latest changes.
pub(super) fn judge_durability(
    promise: &Durability,
    outages: &Outages,
    seen: &[Seen<Request, Answer>],
) -> HistoryVerdict {
    durability::judge(promise, outages, &entries(seen))
}

/// Judges the history with at most `steps` steps for each key.
pub(super) fn judge(model: Model, seen: &[Seen<Request, Answer>], steps: u64) -> HistoryVerdict {
    let entries = entries(seen);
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
        Model::Lock => model::judge(&Lock::default(), &convert(&entries, lock), steps),
        Model::Own => oracle::judge(&entries, steps),
        Model::Watch => watch::judge(&entries),
        Model::ListAppend(level) => transactions::judge(&entries, level, &Wording, accesses),
    }
}

/// The verdict that these operations violate a property. The message counts them from 1.
fn violation(
    entries: &[Entry],
    (property, place): (&'static str, &str),
    reason: &str,
    mut operations: Vec<usize>,
) -> HistoryVerdict {
    operations.sort_unstable();
    operations.dedup();
    let time = |at: i64| Time::from_ns(at.unsigned_abs());
    let (mut message, mut at) = (format!("{reason}\n"), Time::ZERO);
    for index in &operations {
        let Entry { process, call, input, completion, .. } = &entries[*index];
        let (end, answer) = completion.as_ref().map_or_else(
            || ("never".to_owned(), "unknown".to_owned()),
            |it| (format::time(time(it.at)), it.output.to_string()),
        );
        let ([client, ..], begin, number) = (process.to_le_bytes(), time(*call), index + 1);
        at = at.max(completion.as_ref().map_or(begin, |it| time(it.at)));
        let begin = format::time(begin);
        message += &format!("\n    {begin} .. {end}  c{client}  #{number}: {input} -> {answer}");
    }
    let evidence = Evidence {
        unplaced: operations.last().copied().unwrap_or(0),
        reason: reason.to_owned(),
        operations,
        is_sufficient: true,
        attempts: Vec::new(),
        is_complete: true,
        concurrent: Vec::new(),
        longest: Vec::new(),
    };
    let (kind, place) = (FindingKind::NotLinearizable, place.to_owned());
    let finding = Finding { kind, property, place, message, at };
    HistoryVerdict::NotLinearizable(Box::new(evidence), Box::new(finding))
}

/// The history in the types of a model.
///
/// The evidence refers to operations by their position. So one that failed, or one of an operator,
/// keeps its position, as a read that never returns.
fn convert<I, O>(
    entries: &[Entry],
    mut convert: impl FnMut(&Operation, Option<&Output>) -> (I, Option<O>),
) -> History<I, O> {
    let operation = |entry: &Entry| {
        let (process, (input, output)) = match entry.output() {
            _ if entry.input.is_chore() => (!entry.id, convert(&Operation::ReadAll, None)),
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

#[expect(clippy::wildcard_enum_match_arm, reason = "the others belong to other models")]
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
        _ => (symbol(&""), KeyValueCall::Get),
    };
    let output = output.map(|output| match output {
        Output::Register(Some(text)) => KeyValueOutput::Value(symbol(text)),
        Output::Register(None) => KeyValueOutput::Absent,
        Output::Swapped(true) => KeyValueOutput::Swapped,
        Output::Swapped(false) => KeyValueOutput::NotSwapped,
        _ => KeyValueOutput::Done,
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

/// A lock has no reads. A release for a holder that does not exist has no effect either.
fn lock(operation: &Operation, output: Option<&Output>) -> (LockInput<i64>, Option<Option<bool>>) {
    let input = if let Operation::Acquire(holder) = operation {
        LockInput::Acquire(*holder)
    } else {
        LockInput::Release(if let Operation::Release(holder) = operation { *holder } else { -1 })
    };
    (input, output.map(|output| Some(*output != Output::Swapped(false))))
}

struct Wording;

impl Names for Wording {
    fn key(&self, key: u64) -> String {
        Key(key.to_le_bytes()[0]).to_string()
    }

    fn time(&self, time: i64) -> Option<String> {
        Some(format::time(Time::from_ns(time.unsigned_abs())))
    }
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

    use super::*;

    /// Operations that follow each other. `None` is an unknown outcome.
    fn events(
        operations: impl IntoIterator<Item = (Operation, Option<Answer>)>,
    ) -> Vec<Seen<Request, Answer>> {
        let mut seen = Vec::new();
        for (process, (operation, answer)) in (0..).zip(operations) {
            let invoked = ClientEvent::Invoked(Request { operation, server: None });
            for event in [invoked, answer.map_or(ClientEvent::Restarted, ClientEvent::Returned)] {
                seen.push(Seen { process, at: Time::from_ns(5 * seen.len() as u64), event });
            }
        }
        seen
    }

    pub(super) fn in_turn<const N: usize>(all: [(Operation, Option<Answer>); N]) -> Vec<Entry> {
        entries(&events(all))
    }

    /// The place of the violation, if there is one.
    pub(super) fn place(verdict: HistoryVerdict) -> Option<String> {
        match verdict {
            HistoryVerdict::NotLinearizable(evidence, finding) => {
                assert!(!evidence.operations.is_empty(), "{}", finding.message);
                Some(finding.place)
            }
            HistoryVerdict::Holds | HistoryVerdict::Linearizable(_) => None,
            HistoryVerdict::Unknown(reason) => panic!("{reason}"),
        }
    }

    fn holds(model: Model, operations: [(Operation, Option<Answer>); 2]) -> bool {
        let chore = (Operation::Command("SAVE".to_owned()), Some(Answer::Ok(Output::Done)));
        place(judge(model, &events(operations.into_iter().chain([chore])), 1_000)).is_none()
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
            (
                Model::Lock,
                Operation::Acquire(7),
                Operation::Release(7),
                Output::Swapped(false),
                Output::Swapped(true),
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
