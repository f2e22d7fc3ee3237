//! The explanation of a wrong read, and the values that operations of a store read and write.

use linearizability::{KeyValueCall, KeyValueInput, KeyValueOutput, Operation, Symbol};

pub(super) type Access = Operation<KeyValueInput, KeyValueOutput>;

/// Why a read is impossible, and the operations that show it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Story {
    pub(super) reason: String,
    /// Indices in the history, by time of call.
    pub(super) operations: Vec<usize>,
}

/// A value. `None` is a missing one.
pub(super) type Value = Option<Symbol>;

/// The value that an operation read.
pub(super) fn read(operation: &Access) -> Option<Value> {
    match (operation.input.call, operation.output()?) {
        (_, KeyValueOutput::Value(value)) => Some(Some(*value)),
        (_, KeyValueOutput::Absent | KeyValueOutput::AbsentSince(_)) => Some(None),
        (_, KeyValueOutput::Was(value)) => Some(*value),
        (KeyValueCall::Cas { expected, .. }, KeyValueOutput::Swapped) => Some(expected),
        _ => None,
    }
}

/// The value that an operation may have written.
pub(super) fn written(operation: &Access) -> Option<Value> {
    match (operation.input.call, operation.output()) {
        (_, Some(KeyValueOutput::NotSwapped | KeyValueOutput::Was(_)))
        | (KeyValueCall::Append(_) | KeyValueCall::Get, _) => None,
        (KeyValueCall::Put(value) | KeyValueCall::Cas { new: value, .. }, _) => Some(Some(value)),
        (KeyValueCall::Delete, _) => Some(None),
    }
}
