//! Verdicts and budgets.

use std::fmt;

/// The result of a check. It may be unknown, because a search can exceed its budget.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub enum Verdict {
    /// This order explains every output.
    Linearizable(Witness),
    /// No order does.
    NotLinearizable(Box<Violation>),
    /// A budget ran out first. This is not a pass.
    Unknown(Exhausted),
}

/// An order of a history's operations that explains every output and preserves real time.
///
/// Only [`verify`](crate::verify) creates one, after it has replayed the order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Witness {
    pub(crate) order: Vec<u32>,
}

impl Witness {
    /// Indices of operations in the history, in the order of their effects. It has all completed
    /// operations, and the pending ones that took effect.
    pub fn order(&self) -> impl ExactSizeIterator<Item = usize> + '_ {
        self.order.iter().map(|&index| index as usize)
    }
}

/// A key whose operations have no order.
///
/// [`explain`](crate::explain()) shows why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The position of the key in the order of the model's keys.
    pub partition: usize,
    /// The number of earlier keys that the budget did not decide.
    pub undecided: usize,
    /// The operation that fits nowhere, as an index in the history: before its return, the history
    /// has an order.
    ///
    /// If the budget ran out, these are all candidates, by time of return.
    pub culprits: Vec<usize>,
    /// The longest known order before the first candidate returns. It has all completed operations
    /// and some open ones.
    pub longest: Vec<usize>,
    /// Contradictory operations that the engine found.
    pub(crate) core: Vec<usize>,
}

/// Why no order explains a history. Operations are indices in the history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Evidence {
    /// The operation that fits nowhere.
    pub unplaced: usize,
    /// Why the operation fits nowhere, such as `can't read 1 from register 2`. This is one attempt,
    /// if there are several.
    pub reason: String,
    /// This operation and others that explain it, at most 15, by time of call.
    pub operations: Vec<usize>,
    /// Whether these operations contradict each other: they have no order, even if each other
    /// operation may be left out.
    pub is_sufficient: bool,
    /// The possible orders, and why each of them fails. Empty if no earlier operation leads to a
    /// state that allows the unplaced one.
    pub attempts: Vec<Attempt>,
    /// Whether there are no other attempts.
    pub is_complete: bool,
    /// All operations concurrent with the unplaced one that may have changed the state.
    pub concurrent: Vec<usize>,
    /// The longest known order before the unplaced operation returns.
    pub longest: Vec<usize>,
}

/// An order that fails.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    /// The operations concurrent with the unplaced one that come first in this order.
    pub before: Vec<usize>,
    /// The operation that is impossible next: the unplaced one, or one that is concurrent with it.
    pub failed: usize,
    /// The reason, such as `can't read 1 from register 2`.
    pub reason: String,
}

/// A budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    /// Steps of the search.
    Steps,
    /// Memory.
    Bytes,
    /// The caller stopped the check.
    Time,
}

impl fmt::Display for Resource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Steps => "steps",
            Self::Bytes => "memory",
            Self::Time => "time",
        })
    }
}

/// The progress of a check that exceeded its budget.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exhausted {
    /// The budget of the first undecided part.
    pub resource: Resource,
    /// The steps in all parts.
    pub steps: u64,
    /// The number of parts that are linearizable.
    pub partitions_decided: usize,
    /// The number of parts.
    pub partitions: usize,
    /// The largest number of operations that an order explained in the first undecided part, and
    /// the number of its operations.
    pub placed: (usize, usize),
    /// The largest number of states that one step of the model led to in that part.
    pub fan_out: usize,
}

/// From this number of next states on, the model is the likely reason for an unknown verdict.
const WIDE: usize = 8;

impl fmt::Display for Exhausted {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "the budget of {} ran out after {} steps; {} of {} parts are linearizable, and the first open one has an \
             order for {} of its {} operations",
            self.resource,
            self.steps,
            self.partitions_decided,
            self.partitions,
            self.placed.0,
            self.placed.1,
        )?;
        match self.fan_out {
            _ if self.resource == Resource::Time => Ok(()),
            0..WIDE => formatter.write_str(
                ". Fewer concurrent clients, fewer unknown outcomes and unique values all make the \
                 search shorter",
            ),
            states => write!(
                formatter,
                ". One step of the model led to {states} states. Let `Model::step` return fewer, \
                 for example by ending a lease only when an answer shows that it has ended"
            ),
        }
    }
}

/// The budget of a check.
///
/// Steps and bytes are counted, not measured. So the verdict is the same on every machine and with
/// any number of threads. Stopping by time gives up this guarantee.
#[derive(Clone, Copy)]
pub struct Budget<'a> {
    /// Attempts to place an operation, for each part of the object. An attempt that leads to
    /// large or several states counts more.
    pub steps: u64,
    /// Memory of all searches together in bytes, without the parts that are linear in the history.
    pub bytes: usize,
    /// A function that is called regularly. The check stops when it returns true.
    pub stop: Option<&'a (dyn Fn() -> bool + Sync)>,
}

impl Default for Budget<'_> {
    /// A hundred million steps, one GiB, and no time limit.
    fn default() -> Self {
        Self { steps: 100_000_000, bytes: 1 << 30, stop: None }
    }
}

impl fmt::Debug for Budget<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Budget")
            .field("steps", &self.steps)
            .field("bytes", &self.bytes)
            .field("stop", &self.stop.is_some())
            .finish()
    }
}
