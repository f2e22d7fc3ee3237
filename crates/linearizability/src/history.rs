//! Histories: the operations of clients, each with its interval, input and output.

use std::collections::BTreeMap;

/// The output of an operation and its time.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Completion<O> {
    /// The time of the output, in any unit. It is never before the call.
    pub at: i64,
    /// What the system answered.
    pub output: O,
}

/// An operation of a process. Its interval is closed at both ends.
///
/// A *pending* operation has no completion: its process crashed or gave up. It may have taken
/// effect at any time after its call, or never.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Operation<I, O> {
    /// The name of the operation in its history. Recorders count from zero, and readers of files
    /// use line numbers.
    pub id: u64,
    /// The process (client or thread). It has at most one open operation.
    pub process: u64,
    /// The time of the call, in any unit.
    pub call: i64,
    /// What the process requested.
    pub input: I,
    /// The output and its time. `None` for a pending operation.
    pub completion: Option<Completion<O>>,
}

impl<I, O> Operation<I, O> {
    /// The time of the return. `i64::MAX` for a pending operation.
    pub fn returned(&self) -> i64 {
        self.completion.as_ref().map_or(i64::MAX, |completion| completion.at)
    }

    /// The output, if there is one.
    pub fn output(&self) -> Option<&O> {
        self.completion.as_ref().map(|completion| &completion.output)
    }

    /// Whether the operation is pending.
    pub fn is_pending(&self) -> bool {
        self.completion.is_none()
    }

    /// Whether this operation returned before `other` was called, so that every order must preserve
    /// this.
    ///
    /// Intervals are closed: an operation that returns at 20 is concurrent with one that is called
    /// at 20. A coarse clock must not cause a false violation. Only the operations of one process
    /// are in order even then. A check may miss this order if several operations of a key are
    /// called at that time.
    pub fn precedes(&self, other: &Self) -> bool {
        let touches = self.returned() == other.call && self.process == other.process;
        self.completion.is_some()
            && (self.returned() < other.call || touches && self.call < other.returned())
    }
}

/// The reason why operations are not a valid history.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HistoryError {
    /// An operation returned before its call.
    #[error("operation {id} returns at {returned}, before its call at {call}")]
    ReturnBeforeCall {
        /// The operation.
        id: u64,
        /// The time of the call.
        call: i64,
        /// The time of the return.
        returned: i64,
    },
    /// Two operations have one id.
    #[error("two operations have the id {id}")]
    DuplicateId {
        /// The one that is not unique.
        id: u64,
    },
    /// A process has two open operations.
    #[error(
        "process {process} calls operation {second} at {call} while its operation {first} is still open"
    )]
    StillOpen {
        /// The client whose calls and returns do not alternate.
        process: u64,
        /// The first operation.
        first: u64,
        /// The second operation.
        second: u64,
        /// The time of the second call.
        call: i64,
    },
    /// A process without an open operation received an output.
    #[error("process {process} returns at {at} without an open operation")]
    NothingOpen {
        /// The client whose calls and returns do not alternate.
        process: u64,
        /// The time of the output.
        at: i64,
    },
    /// The history has too many operations.
    #[error("a history holds at most {} operations", History::<(), ()>::LENGTH_MAX)]
    TooLong,
}

impl HistoryError {
    /// The operation to report, if there is one. Of two, the later one.
    pub fn operation(&self) -> Option<u64> {
        match self {
            Self::ReturnBeforeCall { id, .. } | Self::DuplicateId { id } => Some(*id),
            Self::StillOpen { second, .. } => Some(*second),
            Self::NothingOpen { .. } | Self::TooLong => None,
        }
    }
}

/// A valid set of operations.
///
/// No operation returns before its call, ids are unique, and no process has two open operations. A
/// call may have the time of the previous return.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct History<I, O> {
    operations: Vec<Operation<I, O>>,
}

impl<I, O> History<I, O> {
    /// The largest number of operations, so that an event fits into 32 bits.
    pub const LENGTH_MAX: usize = (1 << 31) - 1;

    /// Validates operations in any order.
    ///
    /// # Errors
    ///
    /// The first violated rule.
    pub fn from_operations(operations: Vec<Operation<I, O>>) -> Result<Self, HistoryError> {
        if operations.len() > Self::LENGTH_MAX {
            return Err(HistoryError::TooLong);
        }
        for operation in &operations {
            if operation.returned() < operation.call {
                return Err(HistoryError::ReturnBeforeCall {
                    id: operation.id,
                    call: operation.call,
                    returned: operation.returned(),
                });
            }
        }
        refuse_duplicate_ids(&operations)?;
        refuse_overlap(operations.iter().map(Occupation::of).collect())?;
        Ok(Self { operations })
    }

    /// The operations in their original order.
    pub fn operations(&self) -> &[Operation<I, O>] {
        &self.operations
    }

    /// The number of operations.
    pub fn len(&self) -> usize {
        self.operations.len()
    }

    /// Whether the history is empty.
    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    /// Takes the operations out without copying them.
    pub fn into_operations(self) -> Vec<Operation<I, O>> {
        self.operations
    }
}

fn refuse_duplicate_ids<I, O>(operations: &[Operation<I, O>]) -> Result<(), HistoryError> {
    if operations.windows(2).all(|pair| pair[0].id < pair[1].id) {
        return Ok(());
    }
    let mut ids: Vec<u64> = operations.iter().map(|operation| operation.id).collect();
    ids.sort_unstable();
    match ids.windows(2).find(|pair| pair[0] == pair[1]) {
        Some(pair) => Err(HistoryError::DuplicateId { id: pair[0] }),
        None => Ok(()),
    }
}

/// When an operation occupied its process. The fields are in the order of sorting.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Occupation {
    process: u64,
    call: i64,
    returned: i64,
    id: u64,
    is_pending: bool,
}

impl Occupation {
    fn of<I, O>(operation: &Operation<I, O>) -> Self {
        let &Operation { process, call, id, .. } = operation;
        let (returned, is_pending) = (operation.returned(), operation.is_pending());
        Self { process, call, returned, id, is_pending }
    }
}

fn refuse_overlap(mut occupations: Vec<Occupation>) -> Result<(), HistoryError> {
    // This takes almost linear time, and usually leaves nothing to do for the second sort.
    occupations.sort_by_key(|occupation| occupation.process);
    occupations.sort_unstable();
    for &[first, second] in occupations.array_windows() {
        if first.process == second.process && (first.is_pending || second.call < first.returned) {
            return Err(HistoryError::StillOpen {
                process: first.process,
                first: first.id,
                second: second.id,
                call: second.call,
            });
        }
    }
    Ok(())
}

/// The last operation of a process.
#[derive(Debug, Clone, Copy)]
enum Last {
    /// The operation is open, and has this index.
    Open(usize),
    /// The operation with this id returned at this time.
    Closed { id: u64, at: i64 },
}

/// Records a history while it happens.
///
/// Operations that are open at [`Recorder::finish`] become pending. A client that restarts needs a
/// new process number, because its last operation stays open.
///
/// ```
/// use linearizability::Recorder;
///
/// let mut recorder = Recorder::new();
/// recorder.invoke(0, 10, "write 1").unwrap();
/// recorder.invoke(1, 12, "read").unwrap();
/// recorder.complete(1, 20, "1").unwrap();
/// let history = recorder.finish();
/// assert!(history.operations()[0].is_pending());
/// assert_eq!(history.operations()[1].returned(), 20);
/// ```
#[derive(Debug, Clone)]
pub struct Recorder<I, O> {
    operations: Vec<Operation<I, O>>,
    processes: BTreeMap<u64, Last>,
}

impl<I, O> Default for Recorder<I, O> {
    fn default() -> Self {
        Self::new()
    }
}

impl<I, O> Recorder<I, O> {
    /// An empty recording.
    pub fn new() -> Self {
        Self { operations: Vec::new(), processes: BTreeMap::new() }
    }

    /// The number of operations.
    pub fn len(&self) -> usize {
        self.operations.len()
    }

    /// Whether there are no operations.
    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    /// Records a call. Returns the operation's index, which is also its id.
    ///
    /// # Errors
    ///
    /// [`HistoryError::StillOpen`] when the process has an open operation, and
    /// [`HistoryError::TooLong`].
    pub fn invoke(&mut self, process: u64, call: i64, input: I) -> Result<usize, HistoryError> {
        let index = self.operations.len();
        if index == History::<I, O>::LENGTH_MAX {
            return Err(HistoryError::TooLong);
        }
        let id = index as u64;
        let refused = match self.processes.get(&process) {
            Some(&Last::Open(open)) => Some(self.operations[open].id),
            Some(&Last::Closed { id: first, at }) => (call < at).then_some(first),
            None => None,
        };
        if let Some(first) = refused {
            return Err(HistoryError::StillOpen { process, first, second: id, call });
        }
        self.processes.insert(process, Last::Open(index));
        self.operations.push(Operation { id, process, call, input, completion: None });
        Ok(index)
    }

    /// Records the return of the open operation. Returns its index.
    ///
    /// # Errors
    ///
    /// [`HistoryError::NothingOpen`] when there is none, such as after a duplicate reply, and
    /// [`HistoryError::ReturnBeforeCall`].
    pub fn complete(&mut self, process: u64, at: i64, output: O) -> Result<usize, HistoryError> {
        let Some(&Last::Open(index)) = self.processes.get(&process) else {
            return Err(HistoryError::NothingOpen { process, at });
        };
        let operation = &mut self.operations[index];
        if at < operation.call {
            let (id, call) = (operation.id, operation.call);
            return Err(HistoryError::ReturnBeforeCall { id, call, returned: at });
        }
        operation.completion = Some(Completion { at, output });
        self.processes.insert(process, Last::Closed { id: operation.id, at });
        Ok(index)
    }

    /// The open operation of `process`, with its index.
    pub fn open(&self, process: u64) -> Option<(usize, &Operation<I, O>)> {
        match self.processes.get(&process) {
            Some(&Last::Open(index)) => Some((index, &self.operations[index])),
            Some(Last::Closed { .. }) | None => None,
        }
    }

    /// Completes the recording.
    pub fn finish(self) -> History<I, O> {
        History { operations: self.operations }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operation(id: u64, process: u64, call: i64, at: Option<i64>) -> Operation<(), ()> {
        let completion = at.map(|at| Completion { at, output: () });
        Operation { id, process, call, input: (), completion }
    }

    #[test]
    fn rejects_return_before_its_call() {
        let refused = History::from_operations(vec![operation(3, 0, 10, Some(9))]);
        assert_eq!(refused, Err(HistoryError::ReturnBeforeCall { id: 3, call: 10, returned: 9 }));
    }

    #[test]
    fn rejects_duplicate_ids() {
        let refused = History::from_operations(vec![
            operation(1, 0, 0, Some(1)),
            operation(0, 1, 0, Some(1)),
            operation(1, 2, 0, Some(1)),
        ]);
        assert_eq!(refused, Err(HistoryError::DuplicateId { id: 1 }));
    }

    #[test]
    fn rejects_overlapping_operations_of_one_process() {
        let overlap = vec![operation(0, 7, 0, Some(5)), operation(1, 7, 4, Some(6))];
        let refused = HistoryError::StillOpen { process: 7, first: 0, second: 1, call: 4 };
        assert_eq!(History::from_operations(overlap), Err(refused.clone()));
        assert_eq!(refused.operation(), Some(1));

        let after_a_crash = vec![operation(0, 7, 0, None), operation(1, 7, 4, Some(6))];
        assert_eq!(History::from_operations(after_a_crash), Err(refused));

        let back_to_back = vec![operation(1, 7, 5, Some(6)), operation(0, 7, 0, Some(5))];
        assert!(History::from_operations(back_to_back).is_ok());
    }

    #[test]
    fn closed_intervals_that_touch_are_concurrent() {
        let (first, second) = (operation(0, 0, 0, Some(20)), operation(1, 1, 20, Some(30)));
        assert!(!first.precedes(&second));
        assert!(first.precedes(&operation(2, 1, 21, None)));
        assert!(!operation(3, 2, 0, None).precedes(&second));
    }

    #[test]
    fn touching_operations_of_one_process_are_in_order() {
        let (first, second) = (operation(0, 0, 0, Some(20)), operation(1, 0, 20, Some(30)));
        assert!(first.precedes(&second) && !second.precedes(&first));
        let moment = operation(2, 0, 20, Some(20));
        assert!(first.precedes(&moment) && moment.precedes(&second) && !moment.precedes(&moment));
    }

    #[test]
    fn recorder_rejects_impossible_event_orders() {
        let mut recorder = Recorder::new();
        assert_eq!(recorder.invoke(4, 10, 'a'), Ok(0));
        let open = HistoryError::StillOpen { process: 4, first: 0, second: 1, call: 11 };
        assert_eq!(recorder.invoke(4, 11, 'b'), Err(open));
        let early = HistoryError::ReturnBeforeCall { id: 0, call: 10, returned: 9 };
        assert_eq!(recorder.complete(4, 9, ()), Err(early));
        assert_eq!(recorder.complete(4, 12, ()), Ok(0));
        let twice = HistoryError::NothingOpen { process: 4, at: 13 };
        assert_eq!(recorder.complete(4, 13, ()), Err(twice));
        let past = HistoryError::StillOpen { process: 4, first: 0, second: 1, call: 11 };
        assert_eq!(recorder.invoke(4, 11, 'b'), Err(past));
        assert_eq!(recorder.finish().len(), 1);
    }
}
