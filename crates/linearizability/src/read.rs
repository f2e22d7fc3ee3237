//! Reads histories from files, and recognizes their format and model.
//!
//! | format | example |
//! |---|---|
//! | operations | `{"process":0,"f":"write","value":3,"call":10,"return":12}` |
//! | events in JSON | `{"process":0,"type":"invoke","f":"write","value":3,"time":10}` |
//! | events in EDN (Jepsen) | `{:process 0, :type :invoke, :f :write, :value 3, :time 10}` |
//! | `history.txt`, `jepsen.log` | `0 :invoke :write 3` |
//! | Porcupine's operations | `{"ClientId":0,"Input":{..},"Call":10,"Output":{..},"Return":12}` |
//! | transactions without times | `{"process":0,"value":[["r","x",1],["w","x",2]]}` |
//!
//! Objects may be one on a line, in one list, or in a field of one object. Values of different types
//! differ, so `3` is not `"3"`. The id of an operation is the number of its first line.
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
mod content;
mod custom;
mod events;
mod fields;
mod file_model;
mod functions;
mod initial;
mod logs;
mod object;
mod objects;
mod outcome;
mod parser;
mod porcupine;
mod recognize;
mod records;
mod source;
mod store;
mod store_reader;
mod tape;
mod text;
mod time;
mod timing;
mod transactions;
mod types;
mod verb;
mod workloads;

pub use custom::read_as;
pub use file_model::FileModel;
pub use object::{Action, Object, ObjectKey, ObjectOperation, ObjectOutput, ObjectState};
pub use objects::Objects;
pub use source::lines;
pub use store_reader::FailedWrite;
pub use text::Text;
pub use transactions::FileNames;

use crate::transactions::History as Transactions;
use crate::workloads::Workload;
use crate::{History, HistoryError, KeyValue, KeyValueInput, KeyValueOutput};
use std::collections::BTreeMap;
use std::io::{self, Read};

/// The operations of a file with their model.
#[derive(Debug)]
pub enum Content {
    /// Registers, or a key-value store.
    Store(KeyValue, History<KeyValueInput, KeyValueOutput>),
    /// Queues, stacks, locks, sets, counters or bank accounts.
    Object(Object, Objects),
    /// Transactions, and the names of their keys and values.
    Transactions(Transactions, FileNames),
    /// Operations with a guarantee of their own, such as an eventually consistent set.
    Workload(Workload),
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
    /// The history with nil read as a missing value instead of an unknown one. Set only if this may
    /// make a difference.
    pub if_nil_is_absent: Option<Box<Content>>,
    /// Where the file has faults.
    pub faults: Vec<Fault>,
    /// The names of processes that are no numbers in the file.
    pub processes: BTreeMap<u64, String>,
    /// The servers that replied, by the line of the call.
    pub servers: BTreeMap<u64, String>,
    /// Whether the file has times. Otherwise, the times of the history count events.
    pub has_times: bool,
    /// The versions that a key-value store reported for its writes, by the line of the call.
    pub versions: BTreeMap<u64, i64>,
    /// How many time units of the history are one unit of the file.
    pub scale: i64,
}

/// Something that happened to the system, such as a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// Where the file has the fault, counted from 1.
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
            Content::Object(..) | Content::Transactions(..) | Content::Workload(_) => None,
        }
    }

    /// A time of the history as the file has it. Dates are in seconds.
    pub fn time(&self, time: i64) -> String {
        time::show(time, self.scale)
    }

    /// The name of a process.
    pub fn process(&self, process: u64) -> String {
        self.processes.get(&process).cloned().unwrap_or_else(|| process.to_string())
    }
}

/// The model of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ModelName {
    /// Registers, or a key-value store.
    Store,
    /// A first-in-first-out queue.
    Queue,
    /// A last-in-first-out stack.
    Stack,
    /// A queue without an order.
    Bag,
    /// A lock that one process holds at a time.
    Lock,
    /// A set whose reads see every earlier change.
    Set,
    /// A sum whose reads see every earlier change.
    Counter,
    /// Accounts with transfers.
    Bank,
    /// Transactions on lists or registers, judged by an isolation level.
    Transactions,
    /// A set that only grows and converges in the end, or a broadcast.
    EventualSet,
    /// A counter that converges in the end.
    EventualCounter,
    /// A generator of ids.
    UniqueIds,
    /// Logs with offsets, as in Kafka.
    Log,
    /// Watches of a store with revisions, as in etcd.
    Watches,
}

/// What shows the order of time in a file with events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// The times of the events show their order.
    Times,
    /// The lines of the events show their order.
    Lines,
}

/// What a field or a value in a file says about an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// The operation took effect.
    Ok,
    /// The operation had no effect.
    Failed,
    /// The operation may have had an effect, or have one later.
    Unknown,
    /// Nothing.
    Ignored,
}

/// A function that is called regularly. Reading ends when it returns true.
pub type Stop<'a> = &'a (dyn Fn() -> bool + Sync);

/// The meaning of nil in the return of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Nil {
    /// The client does not know the value.
    #[default]
    Unknown,
    /// There is no value.
    Absent,
}

/// When two values are equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Compare {
    /// Values are equal if they have the same type and the same text.
    #[default]
    Typed,
    /// Values are equal if they have the same text, as in a store that returns `"3"` for `3`.
    Text,
}

/// The first value of each key.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Initial {
    /// The first value of each key is unknown. The store may hold data of an earlier run.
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
    /// When two values are equal.
    pub compare: Compare,
    /// Names of functions in the file, each with the usual name.
    pub functions: Vec<(String, String)>,
    /// Fields such as `error`, or fields with a value such as `status:500`, and what they mean.
    pub outcomes: Vec<(String, Ending)>,
    /// By default, times count if there are any, and must agree with the lines of each client.
    pub order: Option<Order>,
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
            compare: Compare::default(),
            functions: Vec::new(),
            outcomes: Vec::new(),
            order: None,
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
    /// The caller stopped the reader.
    #[error("reading was stopped")]
    Stopped,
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
        /// The function's name, as it is written in the file.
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
    read_texts(&[&read_bytes(reader, options)?], options, &|| false)
}

fn read_bytes(reader: impl Read, options: &ReadOptions) -> Result<Vec<u8>, ReadError> {
    let (limit, mut text) = (options.bytes_max, Vec::new());
    let kind = match reader.take((limit as u64).saturating_add(1)).read_to_end(&mut text) {
        Ok(length) if length <= limit => return Ok(text),
        Ok(_) => ReadErrorKind::TooLarge { limit },
        Err(error) => error.into(),
    };
    Err(ReadError { line: 1, kind })
}

/// Reads one history from the contents of files, such as one for each client. Their times merge
/// them. Line numbers count through all of them.
///
/// # Errors
///
/// As for [`read`], or [`ReadErrorKind::Stopped`].
pub fn read_texts(
    texts: &[&[u8]],
    options: &ReadOptions,
    stop: Stop<'_>,
) -> Result<Recording, ReadError> {
    let (tape, calls, format) = source::load(texts, options, stop)?;
    content::of_calls(tape, calls, format, options, stop)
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
            versions: BTreeMap::new(),
            scale: 1,
        }
    }
}
