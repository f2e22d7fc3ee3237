//! Turns the operations of a file into the history of their model.

use super::calls::{self, Calls, End, Gap};
use super::outcome::{Kind, Outcomes};
use super::tape::Tape;
use super::verb::Verb;
use super::{
    Content, Initial, ModelName, Nil, ReadError, ReadErrorKind, ReadOptions, Recording, Stop,
    functions, initial, objects, recognize, source, store, transactions, types,
};
use crate::KeyValue;
use std::collections::BTreeMap;

pub(super) fn of_calls(
    mut tape: Tape,
    mut calls: Calls,
    format: &str,
    options: &ReadOptions,
    stop: Stop<'_>,
) -> Result<Recording, ReadError> {
    if calls.calls.is_empty() {
        return Err(source::no_operations());
    }
    let verbs = functions::verbs(&tape, &calls.calls, &options.functions)?;
    end_by_results(&tape, &mut calls, &verbs, options)?;
    let mut notes = std::mem::take(&mut calls.notes);
    let recognized = || recognize::model(&tape, &calls, &verbs, &mut notes);
    let model = options.model.map_or_else(recognized, Ok)?;
    notes.extend(types::distinguish(&mut tape, (&calls, &verbs), model, options.compare)?);
    let has_sessions = model == ModelName::Transactions && calls.gap.is_some();
    if let (Some(Gap::Files(line)), false) =
        (calls.gap, has_sessions || model == ModelName::UniqueIds)
    {
        let problem = "the files have no times, so nothing shows how they overlap";
        let remedy = "Add times, or use --order lines if each file continues the one before.";
        return Err(ReadError { line, kind: ReadErrorKind::invalid(problem, remedy) });
    }
    if !calls.has_times && !has_sessions && options.order.is_none() {
        notes.push("the file has no times, so its lines are in the order of time".to_owned());
    }
    let completed = calls.calls.iter().filter(|call| matches!(call.end, End::Ok(_))).count();
    let server = |call: &calls::Call| call.server.map(|server| (call.line, tape.short(server)));
    let servers = calls.calls.iter().filter_map(server).collect();
    let reader = || objects::Reader::new(&tape, &calls, &verbs);
    let of =
        |words: &str, content| Recording::new(content, format!("{format}, {words}"), completed);
    let recording = if model == ModelName::Transactions {
        of(
            "transactions",
            transactions::of_calls(tape, &calls, &options.initial, &mut notes, stop)?,
        )
    } else if let Some((words, model, history)) =
        reader().object(model, &options.initial, &mut notes)?
    {
        of(words, Content::Object(model, history))
    } else if let Some((words, workload)) =
        reader().workload(model, &options.initial, &mut notes)?
    {
        of(words, Content::Workload(workload))
    } else {
        let found = store::convert(&tape, &calls, &verbs, options.nil)?;
        let mut if_nil_is_absent = None;
        if found.nil_reads > 0 && options.nil == Nil::Unknown {
            let count = found.nil_reads;
            let reads = if count == 1 { "one read" } else { &*format!("{count} reads") };
            notes.push(format!(
                "{reads} returned nil or found no key, which counts as an unknown value. If it \
                 means a missing value, use --nil absent"
            ));
            let other = store::convert(&tape, &calls, &verbs, Nil::Absent)?;
            if_nil_is_absent = Some(Box::new(content_of(other, options, &mut Vec::new(), stop)));
        }
        let (failed, versions) = (found.failed.clone(), versions(&tape, &calls, &verbs)?);
        let content = content_of(found, options, &mut notes, stop);
        Recording { failed, if_nil_is_absent, versions, ..of("registers", content) }
    };
    let Calls { faults, processes, has_times, scale, .. } = calls;
    Ok(Recording { notes, faults, processes, servers, has_times, scale, ..recording })
}

/// Lets a write fail if its result says so, such as `"result": "timeout"`.
fn end_by_results(
    tape: &Tape,
    calls: &mut Calls,
    verbs: &[Verb],
    options: &ReadOptions,
) -> Result<(), ReadError> {
    let mut outcomes = Outcomes::new(tape, &options.outcomes);
    let is_write =
        |verb: &Verb| matches!(verb, Verb::Write | Verb::Append | Verb::Enqueue | Verb::Push);
    for (call, _) in calls.calls.iter_mut().zip(verbs).filter(|it| is_write(it.1)) {
        let End::Ok(Some(output)) = call.end else { continue };
        if call.input.is_some_and(|input| tape.value(input) == tape.value(output)) {
            continue;
        }
        match outcomes.of_result(output).map_err(|kind| ReadError { line: call.end_line, kind })? {
            Kind::Fail => call.end = End::Failed,
            Kind::Info => {
                // Its process goes on, so it needs another one.
                let process = (1 << 41) + call.line;
                let name = calls.processes.get(&call.process).cloned();
                calls.processes.insert(process, name.unwrap_or_else(|| call.process.to_string()));
                (call.end, call.returned, call.process) = (End::Unknown, i64::MAX, process);
            }
            Kind::Ok | Kind::Invoke => {}
        }
    }
    Ok(())
}

/// The versions of the writes of a key-value store.
fn versions(tape: &Tape, calls: &Calls, verbs: &[Verb]) -> Result<BTreeMap<u64, i64>, ReadError> {
    let mut versions = BTreeMap::new();
    for (call, verb) in calls.calls.iter().zip(verbs) {
        if matches!(verb, Verb::Write | Verb::Cas | Verb::Append) {
            let line = call.line;
            let version =
                transactions::revision(tape, call).map_err(|kind| ReadError { line, kind })?;
            versions.extend(version.map(|version| (line, version)));
        }
    }
    Ok(versions)
}

/// Finds the first values of a store.
fn content_of(
    found: store::Store,
    options: &ReadOptions,
    notes: &mut Vec<String>,
    stop: Stop<'_>,
) -> Content {
    let store::Store { symbols, history, failed, empty_is_absent, .. } = found;
    if empty_is_absent {
        notes
            .push("an empty value counts as a missing one, because values are appended".to_owned());
    }
    let mut model = KeyValue::new(symbols);
    match &options.initial {
        Initial::Absent => {}
        Initial::Value(value) => {
            let mut symbols = model.into_symbols();
            let value = symbols.intern(value.as_bytes());
            model = KeyValue::with_initial(symbols, value);
        }
        Initial::Unknown => {
            let found = initial::assume(&mut model, &history, &failed, stop);
            let symbols = model.symbols();
            notes.extend(initial::note(found.iter().map(
                |(key, value)| match symbols.bytes(*key) {
                    b"" => symbols.text(*value),
                    _ => format!("{} = {}", symbols.text(*key), symbols.text(*value)),
                },
            )));
        }
    }
    Content::Store(model, history)
}
