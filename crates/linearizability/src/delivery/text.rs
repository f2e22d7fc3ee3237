//! The texts of promises, operations and problems.

use super::{Problem, ProblemKind, Promise, Request};
use crate::Operation;
use crate::models::symptoms::names;
use std::fmt::{self, Debug};

impl fmt::Display for Promise {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::ExactlyOnce => "exactly-once delivery",
            Self::AtLeastOnce => "at-least-once delivery",
        })
    }
}

impl ProblemKind {
    /// The kind in one word, such as `lost`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Lost => "lost",
            Self::Unexpected => "unexpected",
            Self::Duplicated => "duplicated",
            Self::Missed => "missed",
        }
    }
}

impl<V: Debug> fmt::Display for Problem<V> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let title = match self.kind {
            ProblemKind::Lost => "lost",
            ProblemKind::Unexpected => "dequeued, but not enqueued before",
            ProblemKind::Duplicated => "dequeued more often than enqueued",
            ProblemKind::Missed => "missing in a drain, and dequeued later",
        };
        write!(formatter, "{title}: {}", names(self.elements.iter()))?;
        match self.excused {
            0 => Ok(()),
            excused => write!(
                formatter,
                " (dequeues with unknown outcomes may have taken only {excused} of them)"
            ),
        }
    }
}

impl<V: Debug> Problem<V> {
    /// What the history shows about the first element. `operations` are those that were checked,
    /// and `unit` is the meaning of their ids, such as `line`.
    pub fn reason(&self, operations: &[Operation<Request<V>, Vec<V>>], unit: &str) -> String {
        let name = |index: &usize| format!("{unit} {}", operations[*index].id);
        let names: Vec<String> = self.operations.iter().map(name).collect();
        let Some(element) = self.elements.first() else { return String::new() };
        match (self.kind, &names[..]) {
            (ProblemKind::Lost, [enqueue, drain]) => format!(
                "{enqueue} enqueued {element:?}, but the drain in {drain} emptied the queue \
                 without returning it"
            ),
            (ProblemKind::Missed, [enqueue, drain, delivery]) => format!(
                "{enqueue} enqueued {element:?} and the drain in {drain} emptied the queue, but \
                 {delivery} dequeued it later"
            ),
            (ProblemKind::Duplicated, [_, first, second]) => {
                format!("{first} and {second} both dequeued {element:?}")
            }
            (ProblemKind::Duplicated, [_, drain]) => format!("{drain} returned {element:?} twice"),
            (ProblemKind::Unexpected, [delivery]) => {
                format!("{delivery} dequeued {element:?}, but no enqueue of it had begun")
            }
            _ => self.to_string(),
        }
    }
}

/// The text of an operation, such as `dequeue -> 7`.
pub fn describe<V: Debug>(operation: &Operation<Request<V>, Vec<V>>) -> String {
    let verb = match &operation.input {
        Request::Enqueue(element) => return format!("enqueue {element:?}"),
        Request::Dequeue => "dequeue",
        Request::Drain => "drain",
    };
    match operation.output() {
        None => verb.to_owned(),
        Some(elements) if elements.is_empty() => format!("{verb} -> empty"),
        Some(elements) => format!("{verb} -> {}", names(elements.iter())),
    }
}
