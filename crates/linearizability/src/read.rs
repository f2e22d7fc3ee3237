//! Reads histories from files, and recognizes their format and model.
//!
//! | format | example |
//! |---|---|
//! | operations | `{"process":0,"f":"write","value":3,"call":10,"return":12}` |
//! | events in JSON | `{"process":0,"type":"invoke","f":"write","value":3,"time":10}` |
//! | events in EDN (Jepsen) | `{:process 0, :type :invoke, :f :write, :value 3, :time 10}` |
//! | `history.txt`, `jepsen.log` | `0 :invoke :write 3` |
//! | Porcupine's operations | `{"ClientId":0,"Input":{..},"Call":10,"Output":{..},"Return":12}` |
//! | sessions of dbcop, Plume and AWDIT | `w(1,2,0,5)` |
//!
//! Objects may be one on a line, in one list, or in a field of one object. Equal texts and numbers
//! are equal, so `3` is `"3"`. The id of an operation is the number of its first line.
//!
//! ```
//! use linearizability::read::{Content, ReadOptions, read};
//!
//! let file = "0\t:invoke\t:write\t7\n0\t:ok\t:write\t7\n";
//! let recording = read(file.as_bytes(), &ReadOptions::default())?;
//! assert!(matches!(recording.content, Content::Store(..)));
//! # Ok::<(), linearizability::read::ReadError>(())
//! ```

mod calls;
mod custom;
mod events;
mod fields;
mod functions;
mod initial;
mod object;
mod objects;
mod parser;
mod porcupine;
mod records;
mod sessions;
mod store;
mod store_reader;
mod tape;
mod text;
mod time;
mod transactions;
mod verb;

pub use custom::read_as;
pub use object::{Action, Object, ObjectKey, ObjectOperation, ObjectOutput, ObjectState};
pub use objects::Objects;
pub use store_reader::FailedWrite;
pub use text::Text;
pub use transactions::FileNames;

use self::calls::{Calls, End};
use self::records::Format;
use self::tape::{Node, Tape, Value};
use self::verb::Verb;
use crate::transactions::History as Transactions;
use crate::{History, HistoryError, KeyValue, KeyValueInput, KeyValueOutput};
use std::collections::BTreeMap;
use std::io::{self, Read};

/// The operations of a file with their model.
#[derive(Debug)]
#[non_exhaustive]
pub enum Content {
    /// Registers, or a key-value store.
    Store(KeyValue, History<KeyValueInput, KeyValueOutput>),
    /// Queues, locks, sets, counters or bank accounts.
    Object(Object, Objects),
    /// Transactions, and the names of their keys and values.
    Transactions(Transactions, FileNames),
}

/// A history from a file, and what was assumed about it.
#[derive(Debug)]
pub struct Recording {
    /// The operations.
    pub content: Content,
    /// The format and the model, such as `events in EDN, a register`.
    pub format: String,
    /// What was assumed, in sentences.
    pub notes: Vec<String>,
    /// The number of operations that completed. If there are none, a check says nothing.
    pub completed: usize,
    /// Writes that had no effect, as the file says. A read of their value contradicts that.
    pub failed: Vec<FailedWrite>,
    /// The same history, if nil means a missing value. It is there if this may make a difference.
    pub if_nil_is_absent: Option<Box<Content>>,
    /// Where the file has faults.
    pub faults: Vec<Fault>,
    /// The names of processes that are no numbers in the file.
    pub processes: BTreeMap<u64, String>,
    /// The servers that replied, by the line of the call.
    pub servers: BTreeMap<u64, String>,
    /// Whether the file has times. Otherwise, the times of the history count events.
    pub has_times: bool,
    /// The time of each event, if operations count events instead.
    clock: Vec<i64>,
    /// How many time units of the history are one unit of the file.
    pub scale: i64,
}

/// Something that happened to the system, such as a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// The line.
    pub line: u64,
    /// The time in the history.
    pub at: i64,
    /// The function and its value.
    pub words: String,
}

impl Recording {
    /// The model and the history of registers or of a key-value store. `None` for other files.
    pub fn into_store(self) -> Option<(KeyValue, History<KeyValueInput, KeyValueOutput>)> {
        match self.content {
            Content::Store(model, history) => Some((model, history)),
            Content::Object(..) | Content::Transactions(..) => None,
        }
    }

    /// The time in the file of a time in the history. Histories count events if the lines of their
    /// file are in order.
    pub fn time(&self, time: i64) -> i64 {
        real_time(&self.clock, time)
    }

    /// The name of a process.
    pub fn process(&self, process: u64) -> String {
        self.processes.get(&process).cloned().unwrap_or_else(|| process.to_string())
    }
}

fn real_time(clock: &[i64], time: i64) -> i64 {
    let place = usize::try_from(time - 1).ok();
    place.and_then(|place| clock.get(place).copied()).unwrap_or(time)
}

/// The model of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ModelName {
    /// Registers, or a key-value store.
    Store,
    /// A first-in-first-out queue.
    Queue,
    /// A queue without an order.
    Bag,
    /// A lock.
    Lock,
    /// A set.
    Set,
    /// A counter.
    Counter,
    /// Accounts with transfers.
    Bank,
    /// Transactions.
    Transactions,
}

/// The meaning of nil in the return of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Nil {
    /// The client does not know the value.
    #[default]
    Unknown,
    /// There is no value.
    Absent,
}

/// The first value of each key.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Initial {
    /// It is unknown. The store may hold data of an earlier run.
    #[default]
    Unknown,
    /// No key has a value.
    Absent,
    /// All keys have this value.
    Value(String),
}

/// The options of a reader. The defaults recognize everything.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadOptions {
    /// The model. By default, the functions of the file decide.
    pub model: Option<ModelName>,
    /// The first value of each key.
    pub initial: Initial,
    /// The meaning of nil.
    pub nil: Nil,
    /// Names of functions in the file, each with the usual name.
    pub functions: Vec<(String, String)>,
    /// The memory limit for the file and for its history, in bytes.
    pub bytes_max: usize,
}

impl Default for ReadOptions {
    /// 4 GiB, and otherwise the defaults of all fields.
    fn default() -> Self {
        Self {
            model: None,
            initial: Initial::default(),
            nil: Nil::default(),
            functions: Vec::new(),
            bytes_max: 1 << 32,
        }
    }
}

/// The reason why a file is invalid.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {kind}")]
pub struct ReadError {
    /// The line, starting at 1.
    pub line: u64,
    /// The error.
    pub kind: ReadErrorKind,
}

/// An error in a line.
#[derive(Debug, thiserror::Error)]
pub enum ReadErrorKind {
    /// The file system reported an error.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The file or its history needs too much memory.
    #[error("the history so far takes more than {limit} bytes")]
    TooLarge {
        /// The limit in bytes.
        limit: usize,
    },
    /// The file does not have the form of a history.
    #[error("{problem}. {remedy}")]
    Invalid {
        /// What is wrong.
        problem: String,
        /// What to do.
        remedy: String,
    },
    /// No model has such a function.
    #[error("unknown function {name:?}. {remedy}")]
    UnknownFunction {
        /// The name.
        name: String,
        /// What to do.
        remedy: String,
    },
    /// The operations are not a valid history.
    #[error("{0}")]
    History(HistoryError),
}

impl ReadErrorKind {
    fn invalid(problem: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::Invalid { problem: problem.into(), remedy: remedy.into() }
    }

    /// A text that is no data. `is_cut` says whether it lacks its end.
    fn malformed(problem: String, is_cut: bool) -> Self {
        Self::invalid(
            problem,
            if is_cut {
                "The file may be cut off: remove the last line, or write it again."
            } else {
                "All records of a file have one format."
            },
        )
    }
}

/// Text for a message. Long lines are shortened.
fn shorten(text: &str) -> String {
    let mut short: String = text.chars().take(60).collect();
    if short.len() < text.len() {
        short.push_str("..");
    }
    short
}

/// Reads a history.
///
/// # Errors
///
/// The first invalid line, with a remedy.
pub fn read(reader: impl Read, options: &ReadOptions) -> Result<Recording, ReadError> {
    let (tape, source) = load(reader, options)?;
    match source {
        Source::Calls(calls, format) => of_calls(tape, calls, format, options),
        Source::Sessions(history, format) => {
            let completed = history.committed();
            let content = Content::Transactions(history, FileNames { tape, clock: Vec::new() });
            let notes =
                vec!["the file has no times, so only the order of each session counts".to_owned()];
            let format = format!("{format}, transactions");
            Ok(Recording { notes, ..Recording::new(content, format, completed) })
        }
    }
}

/// The operations of a file before their model is known.
enum Source {
    Calls(Calls, &'static str),
    Sessions(Transactions, &'static str),
}

fn load(mut reader: impl Read, options: &ReadOptions) -> Result<(Tape, Source), ReadError> {
    let at_start = |kind| ReadError { line: 1, kind };
    let limit = options.bytes_max;
    let mut text = Vec::new();
    let mut limited = reader.by_ref().take(limit as u64 + 1);
    limited.read_to_end(&mut text).map_err(|error| at_start(error.into()))?;
    if text.len() > limit {
        return Err(at_start(ReadErrorKind::TooLarge { limit }));
    }
    if text.starts_with(b"JEPSEN") {
        let remedy = "Use history.edn or history.txt from the same folder.";
        return Err(at_start(ReadErrorKind::invalid("this is Jepsen's binary format", remedy)));
    }
    let mut tape = Tape::new(fields::NAMES.iter().map(|(name, _)| *name));
    let source = match records::recognize(&text) {
        Format::Plume => Source::Sessions(sessions::of_plume(&text, &mut tape)?, "Plume's events"),
        Format::Sessions => {
            Source::Sessions(sessions::of_lines(&text, &mut tape)?, "lines of sessions")
        }
        Format::Lines => {
            let events = events::of_lines(&text, &mut tape);
            let events = events.map_err(|(line, kind)| ReadError { line, kind })?;
            if events.is_empty() {
                return Err(at_start(no_events(&text)));
            }
            Source::Calls(calls::of_events(&tape, &events), "lines of Jepsen's events")
        }
        Format::Values(language) => {
            let check = |tape: &Tape| match tape.size() > limit {
                true => Err(ReadErrorKind::TooLarge { limit }),
                false => Ok(()),
            };
            let mut roots = records::values(&text, language, &mut tape, check)?;
            let are_numbered = records::number(&mut roots);
            let mut source = of_values(&tape, &roots, language)?;
            if let (Source::Calls(calls, _), true) = (&mut source, are_numbered) {
                calls.notes.push(
                    "several records share a line, so line numbers count records instead"
                        .to_owned(),
                );
            }
            source
        }
    };
    Ok((tape, source))
}

fn no_events(text: &[u8]) -> ReadErrorKind {
    let line = text.split(|byte| *byte == b'\n').find(|line| !line.trim_ascii().is_empty());
    let Some(line) = line else {
        return ReadErrorKind::invalid("the file has no operations", "Record at least one.");
    };
    let line = shorten(&String::from_utf8_lossy(line));
    ReadErrorKind::invalid(
        format!("unknown format: {line:?}"),
        "Known are JSON and EDN objects, and lines such as `0 :invoke :write 3`.",
    )
}

fn of_values(
    tape: &Tape,
    roots: &[records::Root],
    language: parser::Language,
) -> Result<Source, ReadError> {
    let name = match language {
        parser::Language::Json => ["events in JSON", "operations in JSON"],
        parser::Language::Edn => ["events in EDN", "operations in EDN"],
    };
    let Some(first) = roots.first() else {
        let kind = ReadErrorKind::invalid("the file has no operations", "Record at least one.");
        return Err(ReadError { line: 1, kind });
    };
    let nodes: Vec<Node> = roots.iter().map(|root| root.node).collect();
    if nodes.iter().all(|node| sessions::is_session(tape, *node)) {
        return Ok(Source::Sessions(sessions::of_dbcop(tape, &nodes)?, "sessions of dbcop"));
    }
    let map = |root: &records::Root| {
        let no_map = || {
            let found = tape.short(root.node);
            let remedy = "A history has an object for each operation, or for each call and return.";
            let kind = ReadErrorKind::invalid(format!("{found} is no operation"), remedy);
            ReadError { line: root.line, kind }
        };
        Ok((root.line, tape.map(root.node).ok_or_else(no_map)?))
    };
    let maps: Vec<(u64, tape::Parts)> = roots.iter().map(map).collect::<Result<_, _>>()?;
    let record = fields::Record::new(tape, maps[0].1);
    let record = record.map_err(|kind| ReadError { line: first.line, kind })?;
    if record.get(fields::Field::Call).is_some() {
        let calls = calls::of_operations(tape, maps.into_iter())?;
        return Ok(Source::Calls(calls, name[1]));
    }
    let event =
        |(line, map)| events::of_map(tape, line, map).map_err(|kind| ReadError { line, kind });
    let events: Vec<events::Event> = maps.into_iter().map(event).collect::<Result<_, _>>()?;
    Ok(Source::Calls(calls::of_events(tape, &events), name[0]))
}

impl Recording {
    fn new(content: Content, format: String, completed: usize) -> Self {
        Self {
            content,
            format,
            notes: Vec::new(),
            completed,
            failed: Vec::new(),
            if_nil_is_absent: None,
            faults: Vec::new(),
            processes: BTreeMap::new(),
            servers: BTreeMap::new(),
            has_times: false,
            clock: Vec::new(),
            scale: 1,
        }
    }
}

/// The model that has all these functions.
fn recognize(tape: &Tape, calls: &Calls, verbs: &[Verb]) -> ModelName {
    let has_keys = calls.has_events && store::are_keyed(tape, &calls.calls, verbs);
    let calls = &calls.calls;
    if calls.iter().any(|call| porcupine::verb(tape, call.input).is_some()) {
        return ModelName::Store;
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
    if has(Verb::Transaction) {
        ModelName::Transactions
    } else if has(Verb::Drain) {
        ModelName::Bag
    } else if has(Verb::Enqueue) || has(Verb::Dequeue) {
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
    }
}

fn of_calls(
    tape: Tape,
    mut calls: Calls,
    format: &str,
    options: &ReadOptions,
) -> Result<Recording, ReadError> {
    if calls.calls.is_empty() {
        let kind = ReadErrorKind::invalid("the file has no operations", "Record at least one.");
        return Err(ReadError { line: 1, kind });
    }
    let verbs = functions::verbs(&tape, &calls.calls, &options.functions)?;
    let model = options.model.unwrap_or_else(|| recognize(&tape, &calls, &verbs));
    let completed = calls.calls.iter().filter(|call| matches!(call.end, End::Ok(_))).count();
    let mut notes = std::mem::take(&mut calls.notes);
    let mut servers = BTreeMap::new();
    for call in &calls.calls {
        servers.extend(call.server.map(|server| (call.line, tape.short(server))));
    }
    let (clock, scale) = (std::mem::take(&mut calls.clock), calls.scale.max(1));
    let has_times = calls.has_times;
    let (faults, processes) = (std::mem::take(&mut calls.faults), calls.processes.clone());
    let (mut failed, mut if_nil_is_absent) = (Vec::new(), None);
    let object = objects::Reader::new(&tape, &calls, &verbs).object(model)?;
    let (words, content) = if let Some((words, model, history)) = object {
        (words, Content::Object(model, history))
    } else if model == ModelName::Transactions {
        let history = transactions::convert(&tape, &calls)?;
        let names = FileNames { tape, clock: clock.clone() };
        ("transactions", Content::Transactions(history, names))
    } else {
        let found = store::convert(&tape, &calls, &verbs, options.nil)?;
        if found.nil_reads > 0 && options.nil == Nil::Unknown {
            let count = found.nil_reads;
            let reads = if count == 1 { "one read" } else { &*format!("{count} reads") };
            notes.push(format!(
                "{reads} returned nil, which counts as an unknown value. If it means a missing \
                 value, use --nil absent"
            ));
            let other = store::convert(&tape, &calls, &verbs, Nil::Absent)?;
            if_nil_is_absent = Some(Box::new(content_of(other, options, &mut Vec::new())));
        }
        failed.clone_from(&found.failed);
        ("registers", content_of(found, options, &mut notes))
    };
    Ok(Recording {
        notes,
        failed,
        if_nil_is_absent,
        faults,
        processes,
        servers,
        has_times,
        clock,
        scale,
        ..Recording::new(content, format!("{format}, {words}"), completed)
    })
}

/// The number of keys that a note names.
const KEYS_NAMED: usize = 5;

/// Finds the first values of a store.
fn content_of(found: store::Store, options: &ReadOptions, notes: &mut Vec<String>) -> Content {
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
            let found = initial::assume(&mut model, &history, &failed);
            let symbols = model.symbols();
            let shown: Vec<String> = found
                .iter()
                .take(KEYS_NAMED)
                .map(|(key, value)| match symbols.bytes(*key) {
                    b"" => symbols.text(*value),
                    _ => format!("{} = {}", symbols.text(*key), symbols.text(*value)),
                })
                .collect();
            let more = match found.len() - shown.len() {
                0 => String::new(),
                more => format!(" and {more} more"),
            };
            if !shown.is_empty() {
                let shown = shown.join(", ");
                notes.push(format!("the first reads show what was there before: {shown}{more}"));
            }
        }
    }
    Content::Store(model, history)
}
