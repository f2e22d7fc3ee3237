//! The history of a model, as a file has it.

use super::object::{Action, Object, ObjectOutput};
use super::values::time;
use crate::symbols::printable;
use crate::transactions::{History as Transactions, Names};
use crate::workloads::{Text, Workload};
use crate::{History, KeyValue, KeyValueInput, KeyValueOutput, Symbol, Symbols};
use std::collections::BTreeMap;

/// The history of objects with names.
pub type Objects = History<(Text, Action), ObjectOutput>;

/// The versions that a key-value store reported for its writes, by the line of the call.
pub type Versions = BTreeMap<u64, i64>;

/// The operations of a file with their model.
#[derive(Debug)]
pub enum Content {
    /// Registers, or a key-value store.
    Store(KeyValue, History<KeyValueInput, KeyValueOutput>),
    /// Queues, stacks, locks, sets, counters or bank accounts.
    Object(Object, Objects),
    /// Transactions, and the names of their keys and values.
    Transactions(Transactions, FileNames),
    /// Operations whose guarantee needs no search, such as an eventually consistent set.
    Workload(Workload),
}

/// A write that had no effect, as the file says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedWrite {
    /// The line of the return.
    pub line: u64,
    /// The operation.
    pub input: KeyValueInput,
    /// The error in the file.
    pub error: Option<String>,
    /// The time of the call.
    pub call: i64,
}

/// The names of the keys, values and processes of transactions.
#[derive(Debug, Default)]
pub struct FileNames {
    pub(crate) symbols: Symbols,
    pub(crate) processes: BTreeMap<u64, String>,
    /// How many time units are one unit of the file. `None` if times count events.
    pub(crate) scale: Option<i64>,
}

impl Names for FileNames {
    fn key(&self, key: u64) -> String {
        self.value(key)
    }

    fn value(&self, value: u64) -> String {
        let symbol = Symbol(u32::try_from(value).expect("it is the number of a symbol"));
        printable(&String::from_utf8_lossy(self.symbols.bytes(symbol))).into_owned()
    }

    fn process(&self, process: u64) -> String {
        self.processes.get(&process).cloned().unwrap_or_else(|| process.to_string())
    }

    fn time(&self, time: i64) -> Option<String> {
        self.scale.map(|scale| time::show(time, scale))
    }
}
