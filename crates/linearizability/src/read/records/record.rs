//! What one record of a file says, in any format.

use crate::read::values::tape::{Node, Scalar, Tape};
use crate::read::values::time::Billionths;

/// How an operation ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Outcome {
    Ok,
    /// The operation had no effect.
    Failed,
    /// The operation may have had an effect, or have one later.
    Unknown,
    /// The outcome depends on the meaning of the open field with this index.
    Open(u32),
}

/// A call, a return, a whole operation, or something that the nemesis did.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Record {
    pub(crate) line: u64,
    /// The number of the record's file.
    pub(crate) file: usize,
    pub(crate) process: Option<Scalar>,
    /// `None` for a call.
    pub(crate) outcome: Option<Outcome>,
    /// Whether a field such as `type` or `status` states the outcome.
    pub(crate) is_stated: bool,
    pub(crate) function: Option<Scalar>,
    pub(crate) key: Option<Node>,
    pub(crate) value: Option<Node>,
    pub(crate) output: Option<Node>,
    /// Whether the field of the output has another name than `output`, such as `response`.
    pub(crate) is_output_guessed: bool,
    pub(crate) error: Option<Node>,
    pub(crate) server: Option<Node>,
    pub(crate) id: Option<Scalar>,
    /// The time of an event, or of the call of a whole operation.
    pub(crate) time: Option<Billionths>,
    /// The version of an absence.
    pub(crate) version: Option<Node>,
    /// The place of a write in the order of the store.
    pub(crate) revision: Option<Node>,
    /// Whether the system has had time to converge.
    pub(crate) is_final: bool,
}

impl Record {
    /// A call without any fields.
    pub(crate) const fn new(line: u64, file: usize) -> Self {
        Self {
            line,
            file,
            process: None,
            outcome: None,
            is_stated: false,
            function: None,
            key: None,
            value: None,
            output: None,
            is_output_guessed: false,
            error: None,
            server: None,
            id: None,
            time: None,
            version: None,
            revision: None,
            is_final: false,
        }
    }

    /// Whether the record is a fault, and no operation of a client.
    pub(crate) fn is_nemesis(&self, tape: &Tape) -> bool {
        self.process.is_some_and(|process| tape.is_any(process, &["nemesis"]))
    }
}
