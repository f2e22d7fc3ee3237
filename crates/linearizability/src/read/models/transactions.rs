//! Transactions: lists of reads and writes.

use super::context::{Context, first_values_note};
use super::first_values::{Sightings, is_absent_at_first};
use crate::Symbol;
use crate::hash::Map;
use crate::read::calls::call::{Call, NEVER};
use crate::read::content::{Content, FileNames};
use crate::read::error::{ReadError, ReadErrorKind, shorten};
use crate::read::options::{Assumption, Initial, Stop};
use crate::read::questions::Topic;
use crate::read::records::record::Outcome as Ending;
use crate::read::records::shapes::{APPENDS, READS, WRITES, access};
use crate::read::values::spelling::short;
use crate::read::values::tape::{Node, Tape, Value};
use crate::transactions::{Access, History, Names as _, Outcome, Transaction, TransactionError};

/// Whether each key that anything shows to be a list or a register is a list.
type Lists = Map<Symbol, bool>;

pub(crate) fn read(context: &mut Context<'_>, stop: Stop<'_>) -> Result<Content, ReadError> {
    let (tape, file) = (context.tape, context.file);
    let mut order: Vec<&Call> = file.calls.iter().collect();
    // Of two with the same call, the one that took no time is first. Otherwise the lines decide.
    order.sort_by_key(|call| (call.call, call.returned > call.call && call.returned < NEVER));
    let lists = lists(context);
    let mut history = if file.gap.is_some() { History::without_times() } else { History::new() };
    let mut has_versions = false;
    for call in order {
        let fail = |kind: ReadErrorKind| kind.at(call.line);
        if history.len() % 256 == 255 && stop() {
            return Err(fail(ReadErrorKind::Stopped));
        }
        let outcome = match call.outcome {
            Ending::Ok => Outcome::Committed(call.returned),
            Ending::Failed => Outcome::Aborted,
            Ending::Unknown | Ending::Open(_) => Outcome::Unknown,
        };
        let accesses = accesses(context, call, &lists).map_err(fail)?;
        let is_read = |it: &(u64, Access)| matches!(it.1, Access::Read(_) | Access::List(_));
        let lacks_results = call.is_ok() && tape.is_nil(call.output);
        if file.has_events && lacks_results && accesses.iter().any(is_read) {
            let remedy = "Add its accesses with what they read.";
            let kind = ReadErrorKind::invalid("the return of the transaction has no value", remedy);
            return Err(kind.at(call.end_line));
        }
        let version = context.place_of_write(call).map_err(fail)?;
        has_versions |= version.is_some();
        let transaction = Transaction {
            id: call.line,
            process: call.session,
            call: call.call,
            outcome,
            accesses,
        };
        let added = history.add_with_version(transaction, version);
        added.map_err(|error| fail(refusal(context, &error)))?;
    }
    if has_versions {
        context.note("of two writes to a key, the one with the lower version is first");
    }
    Ok(finish(context, history))
}

fn refusal(context: &Context<'_>, error: &TransactionError) -> ReadErrorKind {
    match *error {
        TransactionError::MixedKey { key, .. } => {
            let key = Symbol(u32::try_from(key).expect("it is the number of a symbol"));
            let problem = format!("{} is a list and a register", context.names.symbols.text(key));
            ReadErrorKind::invalid(problem, "A key has either appends or writes.")
        }
        TransactionError::ReturnBeforeCall { .. } | TransactionError::TooLong => {
            ReadErrorKind::invalid(error.to_string(), "")
        }
    }
}

/// Sets the first values.
fn finish(context: &mut Context<'_>, mut history: History) -> Content {
    let file = context.file;
    if !history.has_times() {
        context.note("the file has no times, so only the order of each session counts");
    }
    if let Some(value) = context.initial {
        history.set_initial(context.names.given(value).0.into());
    }
    let is_open = context.options.initial == Initial::Unknown;
    let found = if is_open { leave_first_values_open(context, &mut history) } else { Vec::new() };
    let names = FileNames {
        symbols: std::mem::take(&mut context.names.symbols),
        processes: file.processes.names.clone(),
        scale: file.has_times.then_some(file.scale),
    };
    let note = first_values_note(found.into_iter().map(|(key, values)| {
        let values: Vec<String> = values.into_iter().map(|it| names.value(it)).collect();
        format!("{} = {}", names.key(key), shorten(&values.join(" ")))
    }));
    context.notes.extend(note.map(|note| note + ". To state the first values, use --initial"));
    Content::Transactions(history, names)
}

/// Lets the check search for the first values, and returns those that the reads show.
///
/// If each write to a key has its own value, a read of a value before its write is either an
/// anomaly or a leftover of an earlier run. A pass must then also hold for keys without a first
/// value.
fn leave_first_values_open(
    context: &mut Context<'_>,
    history: &mut History,
) -> Vec<(u64, Vec<u64>)> {
    let is_absent = context.reading.has_chosen(Topic::FirstValue);
    let found = if is_absent { Vec::new() } else { history.set_initial_unknown() };
    let is_assumed = context.options.assumptions.contains(&Assumption::AnyFirstValue);
    if is_assumed || !is_absent && found.is_empty() {
        return found;
    }
    if let Some(line) = late_read(context).filter(|_| history.has_times()) {
        is_absent_at_first(context, line);
    } else if is_absent || has_unique_write(context, &found) {
        let subject = || "whether a key had a value before the only write of that value".to_owned();
        let answers = ["--assume any-first-value", "--initial absent"];
        context.reading.is_strict(Topic::FirstValue, subject, answers);
    }
    found
}

/// The result of [`Sightings::late_read`] for the registers of the file.
fn late_read(context: &mut Context<'_>) -> Option<u64> {
    let (tape, mut sightings) = (context.tape, Sightings::default());
    let lists = lists(context);
    for call in &context.file.calls {
        for [name, key, value] in all_accesses(tape, std::slice::from_ref(call)) {
            let Some((name, value)) = tape.scalar(name).zip(tape.present(value)) else { continue };
            let key = context.names.key(key);
            let is_register =
                lists.get(&key) == Some(&false) && tape.value(value) != Value::Missing;
            if tape.is_any(name, &WRITES) {
                let returned = call.is_ok().then_some(call.returned);
                sightings.write(key, context.names.value(value), returned);
            } else if call.is_ok() && tape.is_any(name, &READS) && is_register {
                sightings.read(key, context.names.value(value), call.call, call.line);
            }
        }
    }
    sightings.late_read()
}

/// Whether one of these first values is written to its key, whose writes all have different values.
fn has_unique_write(context: &mut Context<'_>, first: &[(u64, Vec<u64>)]) -> bool {
    let tape = context.tape;
    let (mut writes, mut repeating) = (Map::<(u64, u64), ()>::default(), Map::default());
    for [name, key, value] in all_accesses(tape, &context.file.calls) {
        if let Some(value) = value
            && tape.scalar(name).is_some_and(|name| tape.is_any(name, &WRITES))
        {
            let key = u64::from(context.names.key(key).0);
            if writes.insert((key, context.names.value(value).0.into()), ()).is_some() {
                repeating.insert(key, ());
            }
        }
    }
    first.iter().any(|(key, values)| {
        !repeating.contains_key(key) && values.iter().any(|it| writes.contains_key(&(*key, *it)))
    })
}

/// The name, the key and the value of each access.
fn all_accesses(tape: &Tape, calls: &[Call]) -> impl Iterator<Item = [Option<Node>; 3]> {
    let lists = calls.iter().filter_map(|call| tape.list(value(tape, call)?));
    lists.flat_map(|list| tape.parts(list)).map(|node| access(tape, node))
}

/// The accesses of a call, with the results if it has them.
fn value(tape: &Tape, call: &Call) -> Option<Node> {
    tape.present(call.result().flatten()).or(call.input)
}

/// Finds the keys that are lists. A register that is written may have a list as its value.
fn lists(context: &mut Context<'_>) -> Lists {
    let (tape, mut lists) = (context.tape, Lists::default());
    for [name, key, value] in all_accesses(tape, &context.file.calls) {
        let Some(name) = tape.scalar(name) else { continue };
        if tape.is_any(name, &WRITES) {
            lists.insert(context.names.key(key), false);
        } else if value.is_some_and(|it| tape.list(it).is_some()) || tape.is_any(name, &APPENDS) {
            lists.entry(context.names.key(key)).or_insert(true);
        }
    }
    lists
}

fn accesses(
    context: &mut Context<'_>,
    call: &Call,
    lists: &Lists,
) -> Result<Vec<(u64, Access)>, ReadErrorKind> {
    let tape = context.tape;
    let value = value(tape, call);
    let Some(list) = value.and_then(|value| tape.list(value)) else {
        let found = value.map_or_else(|| "nothing".to_owned(), |value| short(tape, value));
        let remedy = "A transaction is a list such as [[:r key value], [:w key value]].";
        return Err(ReadErrorKind::invalid(format!("{found} is no list of accesses"), remedy));
    };
    let mut found = Vec::new();
    for node in tape.parts(list) {
        let wrong = || {
            let remedy = "It is [:r key value], [:w key value] or [:append key value].";
            ReadErrorKind::invalid(format!("{} is no access", short(tape, node)), remedy)
        };
        let [name, key, value] = access(tape, node);
        let (name, key) = tape.scalar(name).zip(key).ok_or_else(wrong)?;
        let key = context.names.key(Some(key));
        // Elle's `:r` finds no value if it has nil. The `:read` of Knossos may not know the value.
        let is_open = context.file.has_events && tape.is_nil(value) && tape.is_any(name, &["read"]);
        if is_open && !tape.is_nil(call.result().flatten()) && !context.is_nil_absent(call) {
            continue;
        }
        let value = value.filter(|it| !matches!(tape.value(*it), Value::Nil | Value::Missing));
        let mut number = |value: Node| u64::from(context.names.value(value).0);
        let access = if tape.is_any(name, &READS) {
            match (lists.get(&key) == Some(&true), value.map(|value| tape.list(value))) {
                (true, None) => Access::List(Vec::new()),
                (true, Some(Some(list))) => Access::List(tape.parts(list).map(number).collect()),
                (true, Some(None)) | (false, _) => Access::Read(value.map(number)),
            }
        } else if tape.is_any(name, &WRITES) {
            Access::Write(number(value.ok_or_else(wrong)?))
        } else if tape.is_any(name, &APPENDS) {
            Access::Append(number(value.ok_or_else(wrong)?))
        } else {
            return Err(wrong());
        };
        found.push((key.0.into(), access));
    }
    Ok(found)
}
