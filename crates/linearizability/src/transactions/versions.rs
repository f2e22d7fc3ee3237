//! Finds the writer of each version that was read, and what follows from it: dependencies between
//! transactions, and reads that no order of the transactions explains.

use super::history::{BadRead, History, Seen, Status};
use crate::hash::Map;

/// No transaction: the initial version, or no guess.
pub(super) const NONE: u32 = u32::MAX;

/// One of two transactions.
const AMBIGUOUS: u32 = u32::MAX - 1;

/// A read that is wrong in every order of the transactions. Transactions are indices.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Phenomenon {
    /// G1a: the writer of the value aborted.
    AbortedRead { reader: u32, writer: u32, key: u32, value: u64 },
    /// G1b: the writer wrote to the key again later.
    IntermediateRead { reader: u32, writer: u32, key: u32, value: u64 },
    /// A transaction appended the first value and then the second one, but a list has the second
    /// one without the first one before it.
    ReorderedAppend { reader: u32, writer: u32, key: u32, values: [u64; 2] },
    /// No transaction wrote the value. `None` is a missing value, although there was one at first.
    UnwrittenRead { reader: u32, key: u32, value: Option<u64> },
    /// A list has the element twice.
    DuplicateElement { reader: u32, key: u32, value: u64 },
    /// The transaction saw a value that it wrote later.
    FutureRead { reader: u32, key: u32, value: u64 },
    /// See [`BadRead`].
    BadRead(BadRead),
}

/// A value with two writers. Reads of it say nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Ambiguous {
    pub(super) writers: [u32; 2],
    pub(super) key: u32,
    pub(super) value: u64,
}

/// What a transaction read, and what came next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Dependency {
    pub(super) reader: u32,
    pub(super) key: u32,
    /// The writer of the version, or [`NONE`] for the initial one.
    pub(super) writer: u32,
    pub(super) next: Next,
}

/// The writer of the next version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    /// This transaction.
    Is(u32),
    /// All [`Versions::unordered`] writers follow, in an unknown order.
    Unordered,
    /// The version is one of an unordered writer. Others may come before it or after it.
    Unknown,
}

/// The versions of a key.
#[derive(Debug, Clone, Default)]
pub(super) struct Versions {
    /// The writers of the elements that were read, in the order of the list. A transaction that
    /// appended several elements is here once for each place.
    pub(super) ordered: Vec<u32>,
    /// The other writers. They follow all ordered ones.
    pub(super) unordered: Vec<u32>,
}

/// What follows from the reads of a history.
#[derive(Debug, Clone, Default)]
pub(super) struct Facts {
    /// Whether each transaction certainly committed.
    pub(super) is_member: Vec<bool>,
    pub(super) versions: Vec<Versions>,
    pub(super) dependencies: Vec<Dependency>,
    pub(super) phenomena: Vec<Phenomenon>,
    pub(super) ambiguous: Vec<Ambiguous>,
}

/// The transaction that wrote a value.
#[derive(Debug, Clone, Copy)]
struct Writer {
    transaction: u32,
    /// Whether another transaction wrote the value, too.
    is_ambiguous: bool,
    is_seen: bool,
    /// The value that the transaction wrote to the key before this one.
    before: Option<u64>,
}

struct Analysis<'a> {
    history: &'a History,
    writers: Map<(u32, u64), Writer>,
    facts: Facts,
}

pub(super) fn analyze(history: &History) -> Facts {
    let mut analysis = Analysis { history, writers: Map::default(), facts: Facts::default() };
    analysis.facts.phenomena = history.bad_reads.iter().cloned().map(Phenomenon::BadRead).collect();
    analysis.find_writers();
    let orders = analysis.order_lists();
    analysis.find_members();
    analysis.find_unordered();
    analysis.depend(&orders);
    analysis.facts
}

impl Analysis<'_> {
    fn status(&self, transaction: u32) -> Status {
        self.history.transactions[transaction as usize].status
    }

    fn find_writers(&mut self) {
        self.writers.reserve(self.history.len());
        let mut last: Map<u32, u64> = Map::default();
        for transaction in self.history.indices() {
            last.clear();
            for (key, value) in self.history.writes(transaction) {
                let before = last.insert(key, value);
                let fresh = Writer { transaction, is_ambiguous: false, is_seen: false, before };
                let known = self.writers.entry((key, value)).or_insert(fresh);
                let other = known.transaction;
                let is_list = self.history.keys[key as usize].is_list;
                if other == transaction && !is_list {
                    continue;
                }
                // A client may retry an aborted transaction with the same values.
                let status = |it: u32| self.history.transactions[it as usize].status;
                match (status(other), status(transaction)) {
                    (Status::Aborted, _) => *known = fresh,
                    (_, Status::Aborted) => {}
                    _ if other == transaction => {}
                    _ => {
                        known.is_ambiguous = true;
                        let writers = [other, transaction];
                        self.facts.ambiguous.push(Ambiguous { writers, key, value });
                    }
                }
            }
        }
    }

    /// The writer of each element of the longest lists. [`NONE`] stands for an element that the
    /// list had at first.
    fn order_lists(&mut self) -> Vec<Vec<u32>> {
        let shortest = self.shortest_reads();
        let mut orders = Vec::with_capacity(self.history.keys.len());
        for (index, key) in (0_u32..).zip(&self.history.keys) {
            let reader = key.longest_reader;
            let mut order = Vec::with_capacity(key.longest.len());
            for (place, &value) in (0_u32..).zip(&key.longest) {
                let Some(writer) = self.writers.get_mut(&(index, value)) else {
                    // All reads may begin with elements that were there before the history.
                    let is_initial = order.iter().all(|it| *it == NONE);
                    if !is_initial || shortest[index as usize] <= place {
                        let value = Some(value);
                        let phenomenon = Phenomenon::UnwrittenRead { reader, key: index, value };
                        self.facts.phenomena.push(phenomenon);
                    }
                    order.push(NONE);
                    continue;
                };
                if std::mem::replace(&mut writer.is_seen, true) && !writer.is_ambiguous {
                    let phenomenon = Phenomenon::DuplicateElement { reader, key: index, value };
                    self.facts.phenomena.push(phenomenon);
                }
                let Writer { transaction: writer, is_ambiguous, before, .. } = *writer;
                order.push(if is_ambiguous { AMBIGUOUS } else { writer });
                if let Some(before) = before
                    && !self.writers[&(index, before)].is_seen
                {
                    let values = [before, value];
                    let phenomenon =
                        Phenomenon::ReorderedAppend { reader, writer, key: index, values };
                    self.facts.phenomena.push(phenomenon);
                }
            }
            orders.push(order);
        }
        orders
    }

    /// The length of the shortest list that was read, for each key.
    fn shortest_reads(&self) -> Vec<u32> {
        let mut shortest = vec![u32::MAX; self.history.keys.len()];
        for (key, seen) in self.history.indices().flat_map(|it| self.history.reads(it)) {
            if let Seen::Prefix(length) = seen {
                let known = &mut shortest[key as usize];
                *known = length.min(*known);
            }
        }
        shortest
    }

    /// Finds the transactions that committed. If the client does not know, a read of its data
    /// proves it.
    fn find_members(&mut self) {
        for (key, seen) in self.history.indices().flat_map(|it| self.history.reads(it)) {
            if let Seen::Value(value) = seen
                && let Some(writer) = self.writers.get_mut(&(key, value))
            {
                writer.is_seen = true;
            }
        }
        let is_seen = |transaction: u32| {
            self.history.writes(transaction).any(|written| {
                let writer = self.writers[&written];
                writer.is_seen && !writer.is_ambiguous && writer.transaction == transaction
            })
        };
        let is_member = |transaction| match self.status(transaction) {
            Status::Committed => true,
            Status::Aborted => false,
            Status::Unknown => is_seen(transaction),
        };
        self.facts.is_member = self.history.indices().map(is_member).collect();
    }

    /// Finds the writers of versions whose order no list shows.
    fn find_unordered(&mut self) {
        let mut versions = vec![Versions::default(); self.history.keys.len()];
        for transaction in self.history.indices() {
            if !self.facts.is_member[transaction as usize] {
                continue;
            }
            for (key, value) in self.history.writes(transaction) {
                let is_list = self.history.keys[key as usize].is_list;
                let unordered = &mut versions[key as usize].unordered;
                let is_ordered = is_list && self.writers[&(key, value)].is_seen;
                if !is_ordered && unordered.last() != Some(&transaction) {
                    unordered.push(transaction);
                }
            }
        }
        self.facts.versions = versions;
    }

    fn depend(&mut self, orders: &[Vec<u32>]) {
        for (index, order) in (0_u32..).zip(orders) {
            self.judge_order(index, order);
        }
        let mut initial: Vec<Option<Seen>> = vec![None; self.history.keys.len()];
        for reader in self.history.indices() {
            for (key, seen) in self.history.reads(reader) {
                match seen {
                    Seen::Prefix(length) => {
                        self.depend_on_list(reader, key, &orders[key as usize], length);
                    }
                    Seen::Value(_) | Seen::Nothing => {
                        self.depend_on_register(reader, key, seen, &mut initial[key as usize]);
                    }
                }
            }
        }
    }

    /// Keeps the committed writers of a list, and reports the others.
    fn judge_order(&mut self, key: u32, order: &[u32]) {
        let list = &self.history.keys[key as usize];
        let mut ordered: Vec<u32> = Vec::with_capacity(order.len());
        for (&writer, &value) in order.iter().zip(&list.longest) {
            if writer >= AMBIGUOUS {
                continue;
            }
            if self.status(writer) == Status::Aborted {
                let reader = list.longest_reader;
                let phenomenon = Phenomenon::AbortedRead { reader, writer, key, value };
                self.facts.phenomena.push(phenomenon);
            } else if ordered.last() != Some(&writer) {
                ordered.push(writer);
            }
        }
        self.facts.versions[key as usize].ordered = ordered;
    }

    fn depend_on_list(&mut self, reader: u32, key: u32, order: &[u32], length: u32) {
        let length = length as usize;
        let is_member =
            |writer: &u32| *writer < AMBIGUOUS && self.facts.is_member[*writer as usize];
        let writer = order[..length].iter().copied().rfind(is_member).unwrap_or(NONE);
        let value = |place: usize| self.history.keys[key as usize].longest[place];
        if writer == reader {
            let phenomenon = Phenomenon::FutureRead { reader, key, value: value(length - 1) };
            self.facts.phenomena.push(phenomenon);
            return;
        }
        let next = order[length..].iter().copied().find(is_member);
        // The last writer of the longest list may have appended more than anyone saw.
        let unordered = &self.facts.versions[key as usize].unordered;
        let is_cut = next.is_none() && writer != NONE && unordered.binary_search(&writer).is_ok();
        if writer != NONE && (next == Some(writer) || is_cut) {
            let value = value(length - 1);
            let phenomenon = Phenomenon::IntermediateRead { reader, writer, key, value };
            self.facts.phenomena.push(phenomenon);
        }
        let next = next.map_or(Next::Unordered, Next::Is);
        self.facts.dependencies.push(Dependency { reader, key, writer, next });
    }

    fn depend_on_register(
        &mut self,
        reader: u32,
        key: u32,
        seen: Seen,
        initial: &mut Option<Seen>,
    ) {
        let value = match seen {
            Seen::Value(value) => Some(value),
            Seen::Prefix(_) | Seen::Nothing => None,
        };
        let writer = value.and_then(|value| Some((value, *self.writers.get(&(key, value))?)));
        let Some((value, Writer { transaction: writer, is_ambiguous, .. })) = writer else {
            // One value may have been there before the history.
            if *initial.get_or_insert(seen) == seen {
                let (writer, next) = (NONE, Next::Unordered);
                self.facts.dependencies.push(Dependency { reader, key, writer, next });
            } else {
                self.facts.phenomena.push(Phenomenon::UnwrittenRead { reader, key, value });
            }
            return;
        };
        if is_ambiguous {
            return;
        }
        if writer == reader {
            self.facts.phenomena.push(Phenomenon::FutureRead { reader, key, value });
            return;
        }
        if self.status(writer) == Status::Aborted {
            self.facts.phenomena.push(Phenomenon::AbortedRead { reader, writer, key, value });
            return;
        }
        let last = self.history.writes(writer).rfind(|written| written.0 == key);
        if last.is_some_and(|last| last.1 != value) {
            self.facts.phenomena.push(Phenomenon::IntermediateRead { reader, writer, key, value });
        }
        let next = Next::Unknown;
        self.facts.dependencies.push(Dependency { reader, key, writer, next });
    }
}
