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
//! Objects may be one on a line, in one list, or in a field of one object. Values are compared by
//! their structure and their types, so `3` is `3.0`, but not `"3"`. The id of an operation is the
//! number of its first line.
//!
//! A file may leave something open, such as the meaning of nil. After you have checked the content
//! of a [`Recording`], ask [`Readings::doubt`] whether the other readings have the same verdict.
//!
//! ```
//! use linearizability::read::{Content, ReadOptions, read};
//!
//! let file = "0\t:invoke\t:write\t7\n0\t:ok\t:write\t7\n";
//! let recording = read(file.as_bytes(), &ReadOptions::default())?;
//! assert!(matches!(recording.content, Content::Store(..)));
//! # Ok::<(), linearizability::read::ReadError>(())
//! ```
//!
//! # Implementation
//!
//! Reading has four steps, and no step uses a later one: `values`, `records`, `calls` and `models`.
//! Only the last step depends on the reading, so `readings` repeats only that one.

mod calls;
mod content;
mod error;
mod file_model;
mod models;
mod object;
mod options;
mod questions;
mod readings;
mod records;
mod values;

pub use crate::workloads::Text;
pub use calls::call::Fault;
pub use calls::load::lines;
pub use content::{Content, FailedWrite, FileNames, Objects, Versions};
pub use error::{ReadError, ReadErrorKind};
pub use file_model::FileModel;
pub use models::context::first_values_note;
pub use object::{Action, Object, ObjectKey, ObjectOperation, ObjectOutput, ObjectState};
pub use options::{Assumption, Compare, Ending, Initial, ModelName, Nil, Order, ReadOptions, Stop};
pub use readings::{Doubt, Readings};

use crate::{History, KeyValue, KeyValueInput, KeyValueOutput};
use calls::call::Call;
use models::interpret::{Interpretation, Source, interpret};
use questions::Reading;
use serde::de::DeserializeOwned;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{self, Read};
use values::spelling::short;

/// A history from a file, and what was assumed about it.
#[derive(Debug)]
pub struct Recording {
    /// The operations, in the reading that allows the most.
    pub content: Content,
    /// The other readings, if the file leaves something open.
    pub readings: Readings,
    /// The format and the model, such as `events in EDN, a register`.
    pub format: String,
    /// What was assumed, in sentences.
    pub notes: Vec<String>,
    /// The number of operations that completed. If there are none, a check says nothing.
    pub completed: usize,
    /// Writes that had no effect, as the file says. A read of their value contradicts that.
    pub failed: Vec<FailedWrite>,
    /// Where the file has faults.
    pub faults: Vec<Fault>,
    /// The names of processes that are no numbers in the file.
    pub processes: BTreeMap<u64, String>,
    /// The servers that replied, by the line of the call.
    pub servers: BTreeMap<u64, String>,
    /// Whether the file has times. Otherwise, the times of the history count events.
    pub has_times: bool,
    /// The versions that a key-value store reported for its writes.
    pub versions: Versions,
    /// How many time units of the history are one unit of the file.
    pub scale: i64,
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
        values::time::show(time, self.scale)
    }

    /// The name of a process.
    pub fn process(&self, process: u64) -> String {
        self.processes.get(&process).cloned().unwrap_or_else(|| process.to_string())
    }
}

/// Reads a history.
///
/// # Errors
///
/// The first invalid line, with a remedy.
pub fn read(reader: impl Read, options: &ReadOptions) -> Result<Recording, ReadError> {
    let bytes = read_bytes(reader, options.bytes_max)?;
    read_texts(&[&decode(&bytes).map_err(|kind| kind.at(1))?], options, &|| false)
}

/// Reads operations or events of a model of your own.
///
/// The function and the value of a call are the input: `{"f": "enqueue", "value": 7}`. For an enum,
/// serde reads them with `#[serde(tag = "f", content = "value", rename_all = "lowercase")]`. A
/// `key` is a field of the input, too. The output is that of the operation, or the value of the
/// return if it does not repeat the call. A missing output is null.
///
/// # Errors
///
/// The first invalid line.
pub fn read_as<I, O>(reader: impl Read, options: &ReadOptions) -> Result<History<I, O>, ReadError>
where
    I: DeserializeOwned,
    O: DeserializeOwned,
{
    let bytes = read_bytes(reader, options.bytes_max)?;
    let text = decode(&bytes).map_err(|kind| kind.at(1))?;
    let (tape, calls) = calls::load::load(&[&text], options, &|| false)?;
    models::custom::convert(&tape, calls)
}

fn read_bytes(reader: impl Read, limit: usize) -> Result<Vec<u8>, ReadError> {
    let mut bytes = Vec::new();
    match reader.take((limit as u64).saturating_add(1)).read_to_end(&mut bytes) {
        Ok(length) if length <= limit => Ok(bytes),
        Ok(_) => Err(ReadErrorKind::TooLarge { limit }.at(1)),
        Err(error) => Err(ReadErrorKind::from(error).at(1)),
    }
}

/// The text of a file in UTF-8, or in UTF-16 with a byte order mark.
///
/// # Errors
///
/// When the file is not such a text.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, ReadErrorKind> {
    if bytes.starts_with(b"JEPSEN") {
        let remedy = "Use history.edn or history.txt from the same directory.";
        return Err(ReadErrorKind::invalid("this is Jepsen's binary format", remedy));
    }
    Ok(protosim_files::decode(bytes).map_err(io::Error::from)?)
}

/// Reads one history from the texts of files, such as one for each client. Their times merge them.
/// Line numbers count through all of them.
///
/// # Errors
///
/// As for [`read`], or [`ReadErrorKind::Stopped`].
pub fn read_texts(
    texts: &[&str],
    options: &ReadOptions,
    stop: Stop<'_>,
) -> Result<Recording, ReadError> {
    let (tape, mut file) = calls::load::load(texts, options, stop)?;
    models::prepare::complete_verbs(&tape, &mut file.calls, options.model)?;
    let server = |call: &Call| call.server.map(|server| (call.line, short(&tape, server)));
    let servers = file.calls.iter().filter_map(server).collect();
    let faults = std::mem::take(&mut file.faults);
    let completed = file.calls.iter().filter(|call| call.may_be_ok()).count();
    let unsettled = (!file.is_settled()).then(|| file.clone());

    let (source, mut reading) = (Source::new(tape, options)?, Reading::default());
    let Interpretation { content, model, notes, failed, versions, processes } =
        interpret(&source, &mut file, &mut reading, stop)?;
    Ok(Recording {
        content,
        format: format!("{}, {model}", file.format),
        notes,
        completed,
        failed,
        faults,
        processes,
        servers,
        has_times: file.has_times,
        versions,
        scale: file.scale,
        readings: Readings::new(source, unsettled.unwrap_or(file), reading),
    })
}
