//! Transactions as they are recorded. Reads are reduced to the version that they saw, so that long
//! lists take no memory.

use crate::hash::Map;

/// An access to one key. Keys and values are numbers that the caller chooses.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Access {
    /// Appends the value to a list. No other append to this list may have the same value.
    Append(u64),
    /// Reads a list.
    List(Vec<u64>),
    /// Writes a register. No other write to this register may have the same value.
    Write(u64),
    /// Reads a register. `None` means that it was never written.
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
    /// It committed, and the client learned this at this time.
    Committed(i64),
    /// It had no effect.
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
        /// The key.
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
    /// `i64::MAX` if the end is unknown.
    pub(super) returned: i64,
    pub(super) status: Status,
    /// The end of its accesses. They begin at the end of its predecessor.
    end: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    Committed,
    Aborted,
    Unknown,
}

/// What a read of another transaction's data saw.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Seen {
    /// The first elements of the list: this many.
    Prefix(u32),
    /// The value of the register.
    Value(u64),
    /// A register that was never written.
    Nothing,
}

/// An access without what the transaction can know from its own writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// A read of a committed transaction.
    Read { key: u32, seen: Seen },
    /// A write or an append.
    Write { key: u32, value: u64 },
}

/// A key.
#[derive(Debug, Clone, Default)]
pub(super) struct Key {
    /// The name that the caller uses.
    pub(super) name: u64,
    pub(super) is_list: bool,
    /// The longest list that was read, and the transaction that read it.
    pub(super) longest: Vec<u64>,
    pub(super) longest_reader: u32,
}

/// A read that is wrong whatever other transactions did, or that contradicts another read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum BadRead {
    /// The transaction does not see its own writes.
    Internal { transaction: u32, key: u32, found: Vec<u64>, own: Vec<u64> },
    /// Two reads of a list differ at a position that both have.
    IncompatibleOrder { transactions: [u32; 2], key: u32, lists: [Vec<u64>; 2] },
}

/// Recorded transactions.
///
/// ```
/// use linearizability::transactions::{Access, History, Level, Outcome, Transaction, check};
///
/// let mut history = History::new();
/// let accesses = vec![(0, Access::Append(1))];
/// history.add(Transaction { id: 0, process: 0, call: 0, outcome: Outcome::Committed(1), accesses })?;
/// let accesses = vec![(0, Access::List(vec![]))];
/// history.add(Transaction { id: 1, process: 1, call: 2, outcome: Outcome::Committed(3), accesses })?;
/// assert!(check(&history, Level::Serializable).holds());
/// assert!(!check(&history, Level::StrictSerializable).holds());
/// # Ok::<(), linearizability::transactions::TransactionError>(())
/// ```
#[derive(Debug, Clone, Default)]
pub struct History {
    pub(super) transactions: Vec<Recorded>,
    steps: Vec<Step>,
    pub(super) keys: Vec<Key>,
    pub(super) bad_reads: Vec<BadRead>,
    numbers: Map<u64, u32>,
}

/// An index in a history.
pub(super) fn number(index: usize) -> u32 {
    u32::try_from(index).expect("a history is indexed in 28 bits")
}

impl History {
    /// A history without transactions.
    pub fn new() -> Self {
        Self::default()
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
        let mut fresh: Map<u64, bool> = Map::default();
        for (key, access) in &accesses {
            let is_list = access.is_list();
            let known = match self.numbers.get(key) {
                Some(&number) => self.keys[number as usize].is_list,
                None => *fresh.entry(*key).or_insert(is_list),
            };
            if known != is_list {
                return Err(TransactionError::MixedKey { id, key: *key });
            }
        }
        let mut own: Map<u32, Vec<u64>> = Map::default();
        for (name, access) in accesses {
            let key = self.key(name, access.is_list());
            match access {
                Access::Append(value) | Access::Write(value) => {
                    self.steps.push(Step::Write { key, value });
                    own.entry(key).or_default().push(value);
                }
                Access::List(list) if status == Status::Committed => {
                    self.read_list(key, &list, own.get(&key).map_or(&[], |own| own));
                }
                Access::Read(value) if status == Status::Committed => {
                    self.read_register(key, value, own.get(&key).and_then(|own| own.last()));
                }
                Access::List(_) | Access::Read(_) => {}
            }
        }
        let end = number(self.steps.len());
        self.transactions.push(Recorded { id, process, call, returned, status, end });
        Ok(())
    }

    fn key(&mut self, name: u64, is_list: bool) -> u32 {
        let fresh = number(self.keys.len());
        let key = *self.numbers.entry(name).or_insert(fresh);
        if key == fresh {
            self.keys.push(Key { name, is_list, ..Key::default() });
        }
        key
    }

    /// Adds a read of the next transaction, which has written `own` to the key before.
    fn read_list(&mut self, key: u32, list: &[u64], own: &[u64]) {
        let transaction = number(self.len());
        let Some(list) = list.strip_suffix(own) else {
            let (found, own) = (list.to_vec(), own.to_vec());
            self.bad_reads.push(BadRead::Internal { transaction, key, found, own });
            return;
        };
        let known = &mut self.keys[key as usize];
        let shared = list.len().min(known.longest.len());
        if list[..shared] != known.longest[..shared] {
            self.bad_reads.push(BadRead::IncompatibleOrder {
                transactions: [known.longest_reader, transaction],
                key,
                lists: [known.longest.clone(), list.to_vec()],
            });
            return;
        }
        if list.len() > shared {
            known.longest.extend_from_slice(&list[shared..]);
            known.longest_reader = transaction;
        }
        self.steps.push(Step::Read { key, seen: Seen::Prefix(number(list.len())) });
    }

    fn read_register(&mut self, key: u32, value: Option<u64>, own: Option<&u64>) {
        match own {
            Some(own) if value == Some(*own) => {}
            Some(&own) => {
                let (own, found) = (vec![own], value.into_iter().collect());
                let transaction = number(self.len());
                self.bad_reads.push(BadRead::Internal { transaction, key, found, own });
            }
            None => {
                let seen = value.map_or(Seen::Nothing, Seen::Value);
                self.steps.push(Step::Read { key, seen });
            }
        }
    }

    /// The steps of a transaction.
    pub(super) fn steps(&self, transaction: u32) -> &[Step] {
        let end = |index: usize| self.transactions[index].end as usize;
        let index = transaction as usize;
        &self.steps[index.checked_sub(1).map_or(0, end)..end(index)]
    }

    /// The reads of a transaction: keys, and what was seen.
    pub(super) fn reads(
        &self,
        transaction: u32,
    ) -> impl DoubleEndedIterator<Item = (u32, Seen)> + Clone {
        self.steps(transaction).iter().filter_map(|step| match *step {
            Step::Read { key, seen } => Some((key, seen)),
            Step::Write { .. } => None,
        })
    }

    /// The writes of a transaction: keys and values.
    pub(super) fn writes(
        &self,
        transaction: u32,
    ) -> impl DoubleEndedIterator<Item = (u32, u64)> + Clone {
        self.steps(transaction).iter().filter_map(|step| match *step {
            Step::Write { key, value } => Some((key, value)),
            Step::Read { .. } => None,
        })
    }

    /// The indices of all transactions.
    pub(super) fn indices(&self) -> std::ops::Range<u32> {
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
    fn own_writes_are_not_reads_of_others() {
        let mut history = History::new();
        let list = |list: &[u64]| (7, Access::List(list.to_vec()));
        add(&mut history, vec![list(&[1]), (7, Access::Append(2)), list(&[1, 2])]).unwrap();
        let seen: Vec<Seen> = history.reads(0).map(|(_, seen)| seen).collect();
        assert_eq!(seen, [Seen::Prefix(1), Seen::Prefix(1)]);
        assert_eq!(history.bad_reads, []);
        add(&mut history, vec![(7, Access::Append(3)), list(&[1, 2])]).unwrap();
        assert!(matches!(history.bad_reads[..], [BadRead::Internal { transaction: 1, .. }]));
        add(&mut history, vec![list(&[2])]).unwrap();
        let BadRead::IncompatibleOrder { transactions, .. } = &history.bad_reads[1] else {
            panic!("the lists begin with 1 and 2");
        };
        assert_eq!(*transactions, [0, 2]);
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
