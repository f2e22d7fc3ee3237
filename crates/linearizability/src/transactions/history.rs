//! Transactions as they are recorded. Reads of a list share its elements, so that long lists take
//! no memory.

use crate::hash::Map;
use std::ops::Range;

/// An access to one key. Keys and values are numbers that the caller chooses.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Access {
    /// Appends the value to a list. No other append to this list may have the same value.
    Append(u64),
    /// Reads a list.
    List(Vec<u64>),
    /// Writes a register. Checks are faster and proofs shorter if each write has its own value.
    Write(u64),
    /// Reads a register. `None` means that it has no value.
    Read(Option<u64>),
}

impl Access {
    const fn is_list(&self) -> bool {
        matches!(self, Self::Append(_) | Self::List(_))
    }
}

/// The end of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// The transaction committed, and the client learned this at this time.
    Committed(i64),
    /// The transaction had no effect.
    Aborted,
    /// The client does not know. Reads of such a transaction are ignored.
    Unknown,
}

/// A transaction of a client.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Transaction {
    /// The name of the transaction, such as its line in a file.
    pub id: u64,
    /// The process (client or session). Its transactions are in order.
    pub process: u64,
    /// The time of the call, in any unit.
    pub call: i64,
    /// The end.
    pub outcome: Outcome,
    /// The keys and accesses in their order.
    pub accesses: Vec<(u64, Access)>,
}

/// The reason why a transaction cannot be part of a history.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TransactionError {
    /// The transaction returned before its call.
    #[error("transaction {id} returns at {returned}, before its call at {call}")]
    ReturnBeforeCall {
        /// The transaction.
        id: u64,
        /// The time of the call.
        call: i64,
        /// The time of the return.
        returned: i64,
    },
    /// A key is a list and a register.
    #[error("transaction {id} uses key {key} as a list and as a register")]
    MixedKey {
        /// The transaction.
        id: u64,
        /// The key's number in the history.
        key: u64,
    },
    /// The history is too long.
    #[error("a history holds at most {} accesses", TransactionError::ACCESSES_MAX)]
    TooLong,
}

impl TransactionError {
    /// The largest number of accesses, so that a node of a graph fits into 31 bits.
    pub const ACCESSES_MAX: usize = 1 << 28;
}

/// A recorded transaction without its accesses.
#[derive(Debug, Clone, Copy)]
pub(super) struct Recorded {
    pub(super) id: u64,
    pub(super) process: u64,
    pub(super) call: i64,
    /// `i64::MAX` unless the transaction committed.
    pub(super) returned: i64,
    pub(super) status: Status,
    pub(super) version: Option<i64>,
    /// The end of the transaction's steps. They begin at the end of its predecessor.
    end: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    Committed,
    Aborted,
    Unknown,
}

/// An access. All steps of a history are numbered, and so are its keys and transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) transaction: u32,
    pub(super) key: u32,
    pub(super) action: Action,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    /// A write or an append.
    Write(u64),
    /// A read of a register.
    Read(Option<u64>),
    /// A read of the first elements of one of [`History::lists`], followed by all that the
    /// transaction has appended so far.
    List { list: u32, length: u32 },
    /// A read of one of [`History::lists`], which does not end with what the transaction appended.
    Stray { list: u32 },
    /// A read of a transaction that did not commit. Its result does not count.
    Ignored,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Key {
    /// The name that the caller uses.
    pub(super) name: u64,
    pub(super) is_list: bool,
    /// The elements or the value before the history.
    pub(super) initial: Vec<u64>,
    /// The possible first values of a register that has several, the most likely one first.
    pub(super) open: Vec<u64>,
    /// The same values in ascending order.
    pub(super) open_sorted: Vec<u64>,
    /// The lists that all reads are prefixes of. A correct store needs only one.
    pub(super) lists: Vec<u32>,
}

impl Key {
    /// Whether a read of this register can have returned its first value.
    pub(super) fn may_start_with(&self, value: Option<u64>) -> bool {
        self.initial == value.as_slice()
            || value.is_some_and(|value| self.open_sorted.binary_search(&value).is_ok())
    }

    /// States the first value of this register.
    pub(super) fn start_with(&mut self, value: u64) {
        (self.initial, self.open, self.open_sorted) = (vec![value], Vec::new(), Vec::new());
    }
}

/// The number of lists of a key that a read is compared with.
const LISTS_COMPARED: usize = 4;

/// Recorded transactions.
///
/// ```
/// use linearizability::transactions::{Access, History, Level, Outcome, Transaction, check};
///
/// let mut history = History::new();
/// let (outcome, accesses) = (Outcome::Committed(1), vec![(0, Access::Append(1))]);
/// history.add(Transaction { id: 0, process: 0, call: 0, outcome, accesses })?;
/// let (outcome, accesses) = (Outcome::Committed(3), vec![(0, Access::List(vec![]))]);
/// history.add(Transaction { id: 1, process: 1, call: 2, outcome, accesses })?;
/// assert!(check(&history, Level::Serializable).holds());
/// assert!(!check(&history, Level::StrictSerializable).holds());
/// # Ok::<(), linearizability::transactions::TransactionError>(())
/// ```
#[derive(Debug, Clone, Default)]
pub struct History {
    pub(super) transactions: Vec<Recorded>,
    pub(super) steps: Vec<Step>,
    pub(super) keys: Vec<Key>,
    pub(super) lists: Vec<Vec<u64>>,
    numbers: Map<u64, u32>,
    lacks_times: bool,
}

/// An index in a history.
pub(super) fn number(index: usize) -> u32 {
    u32::try_from(index).expect("a history is indexed in 28 bits")
}

impl History {
    /// A history without transactions. At first, registers have no value and lists are empty.
    pub fn new() -> Self {
        Self::default()
    }

    /// Like [`History::new`], if only the order within each process is known. The times of its
    /// transactions don't count, so it can't show the levels that are about time.
    pub fn without_times() -> Self {
        Self { lacks_times: true, ..Self::default() }
    }

    /// Whether the times of the transactions count.
    pub const fn has_times(&self) -> bool {
        !self.lacks_times
    }

    /// The number of transactions.
    pub fn len(&self) -> usize {
        self.transactions.len()
    }

    /// Whether there are no transactions.
    pub fn is_empty(&self) -> bool {
        self.transactions.is_empty()
    }

    /// The number of committed transactions.
    pub fn committed(&self) -> usize {
        let is_committed = |it: &&Recorded| it.status == Status::Committed;
        self.transactions.iter().filter(is_committed).count()
    }

    /// The name of a transaction, as in [`Transaction::id`].
    pub fn id(&self, transaction: usize) -> u64 {
        self.transactions[transaction].id
    }

    /// The process of a transaction.
    pub fn process(&self, transaction: usize) -> u64 {
        self.transactions[transaction].process
    }

    /// The times of the call and of the return of a transaction. The latter is `None` if it did not
    /// commit, or if the client does not know.
    pub fn times(&self, transaction: usize) -> (i64, Option<i64>) {
        let Recorded { call, returned, .. } = self.transactions[transaction];
        (call, Some(returned).filter(|returned| *returned < i64::MAX))
    }

    /// Adds a transaction. They may come in any order, but those of one process in theirs.
    ///
    /// # Errors
    ///
    /// [`TransactionError`]. The history is unchanged then.
    pub fn add(&mut self, transaction: Transaction) -> Result<(), TransactionError> {
        self.add_with_version(transaction, None)
    }

    /// Adds a transaction with the version that the store reported for its commit, such as a
    /// revision or a timestamp. Of two writes to a key, the one with the lower version is first.
    ///
    /// # Errors
    ///
    /// As for [`History::add`].
    pub fn add_with_version(
        &mut self,
        transaction: Transaction,
        version: Option<i64>,
    ) -> Result<(), TransactionError> {
        let Transaction { id, process, call, outcome, accesses } = transaction;
        let (status, returned) = match outcome {
            Outcome::Committed(at) if at < call => {
                return Err(TransactionError::ReturnBeforeCall { id, call, returned: at });
            }
            Outcome::Committed(at) => (Status::Committed, at),
            Outcome::Aborted => (Status::Aborted, i64::MAX),
            Outcome::Unknown => (Status::Unknown, i64::MAX),
        };
        if self.steps.len() + self.len() + accesses.len() >= TransactionError::ACCESSES_MAX {
            return Err(TransactionError::TooLong);
        }
        let keys = self.number_keys(id, &accesses)?;
        let (transaction, mut own) = (number(self.len()), Map::<u32, Vec<u64>>::default());
        for (key, (_, access)) in keys.into_iter().zip(accesses) {
            let action = match access {
                Access::Write(value) => Action::Write(value),
                Access::Append(value) => {
                    own.entry(key).or_default().push(value);
                    Action::Write(value)
                }
                Access::Read(_) | Access::List(_) if status != Status::Committed => Action::Ignored,
                Access::Read(value) => Action::Read(value),
                Access::List(list) => self.share(key, list, own.get(&key).map_or(&[], |own| own)),
            };
            self.steps.push(Step { transaction, key, action });
        }
        let (end, version) =
            (number(self.steps.len()), version.filter(|_| status == Status::Committed));
        self.transactions.push(Recorded { id, process, call, returned, status, version, end });
        Ok(())
    }

    /// States the value that all registers so far had before the history.
    pub fn set_initial(&mut self, value: u64) {
        self.keys.iter_mut().filter(|key| !key.is_list).for_each(|key| key.start_with(value));
    }

    /// States the value that one register had before the history.
    #[cfg(feature = "models")]
    pub(crate) fn set_initial_of(&mut self, key: u64, value: u64) {
        if let Some(&key) = self.numbers.get(&key) {
            self.keys[key as usize].start_with(value);
        }
    }

    fn number_keys(
        &mut self,
        id: u64,
        accesses: &[(u64, Access)],
    ) -> Result<Vec<u32>, TransactionError> {
        let (known, mut keys) = (self.keys.len(), Vec::with_capacity(accesses.len()));
        for &(name, ref access) in accesses {
            let (fresh, is_list) = (number(self.keys.len()), access.is_list());
            let key = *self.numbers.entry(name).or_insert(fresh);
            if key == fresh {
                self.keys.push(Key { name, is_list, ..Key::default() });
            } else if self.keys[key as usize].is_list != is_list {
                for key in self.keys.drain(known..) {
                    self.numbers.remove(&key.name);
                }
                return Err(TransactionError::MixedKey { id, key: name });
            }
            keys.push(key);
        }
        Ok(keys)
    }

    /// Keeps a read of a transaction that has appended `own` to the key.
    fn share(&mut self, key: u32, mut read: Vec<u64>, own: &[u64]) -> Action {
        let fresh = number(self.lists.len());
        if !read.ends_with(own) {
            self.lists.push(read);
            return Action::Stray { list: fresh };
        }
        read.truncate(read.len() - own.len());
        let (length, lists) = (number(read.len()), &mut self.keys[key as usize].lists);
        for &list in lists.iter().rev().take(LISTS_COMPARED) {
            let known = &mut self.lists[list as usize];
            let shared = read.len().min(known.len());
            if read[..shared] == known[..shared] {
                known.extend_from_slice(&read[shared..]);
                return Action::List { list, length };
            }
        }
        lists.push(fresh);
        self.lists.push(read);
        Action::List { list: fresh, length }
    }

    pub(super) fn step(&self, step: u32) -> Step {
        self.steps[step as usize]
    }

    pub(super) fn recorded(&self, transaction: u32) -> &Recorded {
        &self.transactions[transaction as usize]
    }

    /// The steps of a transaction.
    pub(super) fn steps_of(&self, transaction: u32) -> Range<u32> {
        let end = |it: u32| self.recorded(it).end;
        transaction.checked_sub(1).map_or(0, end)..end(transaction)
    }

    /// The steps in which a transaction writes a key.
    pub(super) fn writes(
        &self,
        transaction: u32,
        key: u32,
    ) -> impl DoubleEndedIterator<Item = u32> + Clone {
        self.steps_of(transaction).filter(move |&step| {
            let step = self.step(step);
            step.key == key && matches!(step.action, Action::Write(_))
        })
    }

    /// The value of a write.
    pub(super) fn written(&self, step: u32) -> u64 {
        let Action::Write(value) = self.step(step).action else { panic!("step {step} is a read") };
        value
    }

    /// The elements or the value that a read returned, as they were recorded.
    pub(super) fn result(&self, read: u32) -> Vec<u64> {
        let Step { transaction, key, action } = self.step(read);
        match action {
            Action::Read(value) => value.into_iter().collect(),
            Action::Stray { list } => self.lists[list as usize].clone(),
            Action::List { list, length } => {
                let own = self.writes(transaction, key).take_while(|&write| write < read);
                let others = self.lists[list as usize][..length as usize].iter().copied();
                others.chain(own.map(|write| self.written(write))).collect()
            }
            Action::Write(_) | Action::Ignored => Vec::new(),
        }
    }

    /// Whether the first transaction committed, and its process began the second one later.
    pub(super) fn follows(&self, first: u32, second: u32) -> bool {
        let [one, two] = [first, second].map(|it| self.recorded(it));
        one.status == Status::Committed && one.process == two.process && first < second
    }

    /// The indices of all transactions.
    pub(super) fn indices(&self) -> Range<u32> {
        0..number(self.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(history: &mut History, accesses: Vec<(u64, Access)>) -> Result<(), TransactionError> {
        let id = history.len() as u64;
        let outcome = Outcome::Committed(1);
        history.add(Transaction { id, process: id, call: 0, outcome, accesses })
    }

    #[test]
    fn reads_share_their_elements_and_stay_as_they_were() {
        let mut history = History::new();
        let list = |list: &[u64]| (7, Access::List(list.to_vec()));
        add(&mut history, vec![list(&[1]), (7, Access::Append(2)), list(&[1, 2])]).unwrap();
        add(&mut history, vec![list(&[1, 2, 4])]).unwrap();
        assert_eq!(history.lists, [[1, 2, 4]]);
        add(&mut history, vec![list(&[2]), (7, Access::Append(3)), list(&[1, 2])]).unwrap();
        let results = [0, 2, 3, 4, 6].map(|read| history.result(read));
        assert_eq!(results, [&[1][..], &[1, 2], &[1, 2, 4], &[2], &[1, 2]]);
    }

    #[test]
    fn invalid_transactions_change_nothing() {
        let mut history = History::new();
        add(&mut history, vec![(7, Access::Append(2))]).unwrap();
        let error = add(&mut history, vec![(8, Access::Write(1)), (7, Access::Read(None))]);
        assert_eq!(error, Err(TransactionError::MixedKey { id: 1, key: 7 }));
        let outcome = Outcome::Committed(3);
        let late = Transaction { id: 5, process: 0, call: 4, outcome, accesses: Vec::new() };
        assert!(history.add(late).is_err());
        assert_eq!((history.len(), history.keys.len()), (1, 1));
    }
}
