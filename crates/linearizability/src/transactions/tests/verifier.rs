//! Checks the evidence of an anomaly against the transactions as they were recorded. It shares no
//! logic with the checker: it only compares accesses.

use crate::transactions::anomaly::Cause;
use crate::transactions::facts::NONE;
use crate::transactions::proof::{Basis, Case, Link, Proof, Reason, Wrong};
use crate::transactions::{Access, Anomaly, Level, Outcome, Transaction};

/// Transactions, each with the version that the store reported. Keys have no value at first, or
/// registers have `initial`.
#[derive(Debug, Clone, Default)]
pub(super) struct Record {
    pub(super) transactions: Vec<Transaction>,
    pub(super) versions: Vec<Option<i64>>,
    pub(super) initial: Option<u64>,
}

/// An access with its place.
#[derive(Debug, Clone, Copy)]
struct At<'a> {
    step: u32,
    transaction: u32,
    key: u64,
    access: &'a Access,
}

impl At<'_> {
    fn written(&self) -> Option<u64> {
        let (Access::Append(value) | Access::Write(value)) = self.access else { return None };
        Some(*value)
    }

    fn result(&self) -> &[u64] {
        match self.access {
            Access::List(list) => list,
            Access::Read(value) => value.as_slice(),
            Access::Append(_) | Access::Write(_) => panic!("{self:?} is no read"),
        }
    }

    fn is_list(&self) -> bool {
        matches!(self.access, Access::Append(_) | Access::List(_))
    }
}

/// The levels that forbid an anomaly with this name.
pub(super) fn forbidding(name: &str) -> Level {
    let (class, suffix) = match name.strip_suffix("-process") {
        Some(class) => (class, 1),
        None => name.strip_suffix("-realtime").map_or((name, 0), |class| (class, 2)),
    };
    let snapshots = [
        Level::SnapshotIsolation,
        Level::StrongSessionSnapshotIsolation,
        Level::StrongSnapshotIsolation,
    ];
    match (class, suffix) {
        ("G0" | "internal" | "unwritten-read" | "duplicate-elements", 0) => Level::ReadUncommitted,
        ("G1a" | "G1b" | "G1c" | "incompatible-order" | "future-read", 0) => Level::ReadCommitted,
        ("G0" | "G1c", 1) => Level::Causal,
        ("G0" | "G1c" | "G-single" | "G-nonadjacent", _) => snapshots[suffix],
        ("G2-item", _) => {
            [Level::Serializable, Level::Sequential, Level::StrictSerializable][suffix]
        }
        _ => panic!("{name} has no proof"),
    }
}

/// Panics unless the anomaly proves that the record violates the level, and the level of its name.
pub(super) fn verify(record: &Record, anomaly: &Anomaly, level: Level) {
    let accesses = (0..).zip(&record.transactions).flat_map(|(transaction, it)| {
        it.accesses.iter().map(move |(key, access)| (transaction, *key, access))
    });
    let steps = (0..).zip(accesses);
    let steps =
        steps.map(|(step, (transaction, key, access))| At { step, transaction, key, access });
    let steps: Vec<At<'_>> = steps.collect();
    for level in [level, forbidding(&anomaly.name())] {
        let verifier = Verifier { record, steps: &steps, level };
        let is_valid = match &anomaly.cause {
            Cause::Read(read, wrong) => verifier.is_wrong(verifier.at(*read), *wrong),
            Cause::Order(proof) => verifier.proves(proof, &[]),
            Cause::Search(_) | Cause::Replay(_) => false,
        };
        assert!(is_valid, "not {level}? {}: {anomaly:?} {record:?}", anomaly.name());
    }
}

struct Verifier<'a> {
    record: &'a Record,
    steps: &'a [At<'a>],
    level: Level,
}

impl<'a> Verifier<'a> {
    fn at(&self, step: u32) -> At<'a> {
        self.steps[step as usize]
    }

    fn outcome(&self, at: At<'_>) -> Outcome {
        self.record.transactions[at.transaction as usize].outcome
    }

    fn is_committed(&self, at: At<'_>) -> bool {
        matches!(self.outcome(at), Outcome::Committed(_))
    }

    /// The writes to the key of an access.
    fn writes(&self, at: At<'_>) -> impl Iterator<Item = At<'a>> + Clone + use<'a> {
        let key = at.key;
        self.steps.iter().copied().filter(move |it| it.key == key && it.written().is_some())
    }

    /// The values that its transaction wrote to the key before an access.
    fn own(&self, at: At<'_>) -> Vec<u64> {
        let own =
            self.writes(at).filter(|it| it.transaction == at.transaction && it.step < at.step);
        own.filter_map(|it| it.written()).collect()
    }

    fn is_last(&self, write: At<'_>) -> bool {
        !self.writes(write).any(|it| it.transaction == write.transaction && it.step > write.step)
    }

    /// What a committed read shows of other transactions.
    fn foreign(&self, read: At<'a>) -> Option<Vec<u64>> {
        let own = self.own(read);
        let is_foreign = self.is_committed(read) && (read.is_list() || own.is_empty());
        read.result().strip_suffix(&own[..]).filter(|_| is_foreign).map(<[u64]>::to_vec)
    }

    /// The transactions from which a read can have a value. [`NONE`] is the initial version.
    fn writers(&self, read: At<'a>, value: Option<u64>) -> Vec<u32> {
        let is_dirty = self.level == Level::ReadUncommitted;
        let is_visible = |it: &At<'_>| {
            is_dirty || self.outcome(*it) != Outcome::Aborted && (it.is_list() || self.is_last(*it))
        };
        let writes = self.writes(read).filter(|it| it.written() == value).filter(is_visible);
        let writers = writes.map(|it| it.transaction).filter(|it| *it != read.transaction);
        let is_initial = !read.is_list() && value == self.record.initial;
        let mut writers: Vec<u32> = writers.chain(is_initial.then_some(NONE)).collect();
        writers.dedup();
        writers
    }

    /// Whether a read has this write of another transaction, or the initial version of a register.
    fn sees(&self, read: u32, write: u32, cases: &[Case]) -> bool {
        let (read, write) = (self.at(read), self.steps.get(write as usize));
        let Some(values) = self.foreign(read) else { return false };
        let (value, writer) =
            write.map_or((self.record.initial, NONE), |it| (it.written(), it.transaction));
        let is_assumed = |case: &Case| {
            *case == Case::Source { read: read.step, write: write.map_or(NONE, |it| it.step) }
        };
        let writers = self.writers(read, value);
        write.is_none_or(|it| it.key == read.key && it.transaction != read.transaction)
            && value.map_or(values.is_empty(), |value| values.contains(&value))
            && write.is_none_or(|it| self.outcome(*it) != Outcome::Aborted)
            && (writers.iter().all(|it| *it == writer) || cases.iter().any(is_assumed))
    }

    /// Whether the transaction of the first write installed its version before that of the second.
    fn precedes(&self, [first, second]: [u32; 2], basis: Basis, cases: &[Case]) -> bool {
        let (a, b) = (self.at(first), self.at(second));
        let is_pair = |first: u32, second: u32| {
            let ends = [first, second].map(|it| (self.at(it).transaction, self.at(it).key));
            ends == [(a.transaction, a.key), (b.transaction, b.key)]
        };
        let counts = |it: At<'_>| match self.level == Level::ReadUncommitted {
            true => self.is_committed(it),
            false => self.outcome(it) != Outcome::Aborted,
        };
        let version = |it: At<'_>| {
            self.record.versions[it.transaction as usize].filter(|_| self.is_committed(it))
        };
        let is_known = match basis {
            Basis::Case => cases
                .iter()
                .any(|it| matches!(*it, Case::Order { first, second } if is_pair(first, second))),
            Basis::Versions => version(a).is_some() && version(a) < version(b),
            Basis::Read(read) if a.is_list() => {
                let list = self.foreign(self.at(read)).unwrap_or_default();
                let mut before = list.iter().take_while(|it| Some(**it) != a.written());
                self.at(read).key == a.key
                    && list.iter().any(|it| Some(*it) == a.written())
                    && !before.any(|it| Some(*it) == b.written())
            }
            Basis::Read(read) => {
                self.at(read).transaction == b.transaction && self.sees(read, first, cases)
            }
        };
        is_known
            && a.key == b.key
            && [a, b].into_iter().all(|it| it.written().is_some() && counts(it))
    }

    fn holds(&self, link: &Link, cases: &[Case]) -> bool {
        let [from, to] = [link.from, link.to].map(|it| &self.record.transactions[it as usize]);
        let joins = |a, b| (self.at(a).transaction, self.at(b).transaction) == (link.from, link.to);
        let returned = if let Outcome::Committed(at) = from.outcome { Some(at) } else { None };
        match link.reason {
            Reason::Session => {
                returned.is_some() && from.process == to.process && link.from < link.to
            }
            Reason::RealTime => returned.is_some_and(|returned| returned < to.call),
            Reason::WriteRead { write, read } => {
                joins(write, read) && self.sees(read, write, cases)
            }
            Reason::WriteWrite { first, second, basis } => {
                joins(first, second) && self.precedes([first, second], basis, cases)
            }
            Reason::ReadWrite { read, source, write, basis } => {
                let (reader, later) = (self.at(read), self.at(write));
                let Some(value) = later.written().filter(|_| later.key == reader.key) else {
                    return false;
                };
                joins(read, write)
                    && self.outcome(later) != Outcome::Aborted
                    && match reader.is_list() {
                        true => self.foreign(reader).is_some_and(|list| !list.contains(&value)),
                        false => {
                            self.sees(read, source, cases)
                                && (source == NONE || self.precedes([source, write], basis, cases))
                        }
                    }
            }
        }
    }

    fn is_forbidden(&self, cycle: &[Link]) -> bool {
        let count = |is: fn(&Reason) -> bool| cycle.iter().filter(|it| is(&it.reason)).count();
        let writes = count(|it| matches!(it, Reason::WriteWrite { .. }));
        let misses = count(|it| matches!(it, Reason::ReadWrite { .. }));
        let (sessions, times) =
            (count(|it| *it == Reason::Session), count(|it| *it == Reason::RealTime));
        let is_miss =
            |place: usize| matches!(cycle[place % cycle.len()].reason, Reason::ReadWrite { .. });
        let has_skew = (0..cycle.len()).any(|place| is_miss(place) && is_miss(place + 1));
        match self.level {
            Level::ReadUncommitted => writes == cycle.len(),
            Level::ReadCommitted => misses + sessions + times == 0,
            Level::ReadAtomic => {
                sessions + times == 0 && (misses == 0 || (misses, writes, cycle.len()) == (1, 0, 2))
            }
            Level::Causal => times == 0 && (misses == 0 || (misses, writes) == (1, 0)),
            Level::SnapshotIsolation => !has_skew && sessions + times == 0,
            Level::StrongSessionSnapshotIsolation => !has_skew && times == 0,
            Level::StrongSnapshotIsolation => !has_skew,
            Level::RepeatableRead | Level::Serializable => sessions + times == 0,
            Level::Sequential => times == 0,
            Level::StrictSerializable => true,
        }
    }

    fn proves(&self, proof: &Proof, assumed: &[Case]) -> bool {
        match proof {
            Proof::Cycle(cycle) => {
                let mut pairs = cycle.iter().zip(cycle.iter().cycle().skip(1));
                pairs.all(|(link, next)| link.to == next.from && link.from != link.to)
                    && cycle.iter().all(|link| self.holds(link, assumed))
                    && !cycle.is_empty()
                    && self.is_forbidden(cycle)
            }
            Proof::Cases(cases) => {
                self.are_all(&cases.iter().map(|it| it.0).collect::<Vec<_>>())
                    && cases
                        .iter()
                        .all(|(case, proof)| self.proves(proof, &[assumed, &[*case]].concat()))
            }
        }
    }

    /// Whether one of the cases must be true.
    fn are_all(&self, cases: &[Case]) -> bool {
        match *cases {
            [Case::Order { first, second }, other] => {
                let (a, b) = (self.at(first), self.at(second));
                other == Case::Order { first: second, second: first }
                    && a.transaction != b.transaction
            }
            [Case::Source { read, .. }, ..] => {
                let is_case = |writer: u32| {
                    let of = |write: u32| {
                        self.steps.get(write as usize).map_or(NONE, |it| it.transaction)
                    };
                    cases.iter().any(|case| match *case {
                        Case::Source { read: own, write } => (own, of(write)) == (read, writer),
                        Case::Order { .. } => false,
                    })
                };
                let read = self.at(read);
                self.writers(read, read.result().first().copied()).into_iter().all(is_case)
            }
            _ => false,
        }
    }

    fn is_wrong(&self, read: At<'a>, wrong: Wrong) -> bool {
        let Some(list) = self.foreign(read) else {
            let (own, result) = (self.own(read), read.result());
            let is_missed =
                if read.is_list() { !result.ends_with(&own) } else { result.last() != own.last() };
            return matches!(wrong, Wrong::Internal { .. }) && self.is_committed(read) && is_missed;
        };
        let place = |write: u32| {
            let write = self.at(write);
            list.iter().position(|it| write.key == read.key && Some(*it) == write.written())
        };
        let has_no_writer = |write| {
            place(write).is_some() && self.writers(read, self.at(write).written()).is_empty()
        };
        let is_own = |a: u32, b: u32| self.at(a).transaction == self.at(b).transaction && a < b;
        let is_clean = self.level > Level::ReadUncommitted;
        match wrong {
            Wrong::Internal { .. } => false,
            Wrong::Aborted { write } => {
                has_no_writer(write) && self.outcome(self.at(write)) == Outcome::Aborted
            }
            Wrong::Future { write } => has_no_writer(write) && is_own(read.step, write),
            Wrong::Intermediate { write, next } => {
                let is_cut = if read.is_list() {
                    place(write).is_some() && place(next).is_none()
                } else {
                    has_no_writer(write)
                };
                is_clean && is_cut && is_own(write, next) && self.at(next).key == read.key
            }
            Wrong::Reordered { write, before } => {
                is_own(before, write)
                    && (is_clean || self.is_committed(self.at(write)))
                    && place(write).is_some_and(|it| place(before).is_none_or(|before| before > it))
            }
            Wrong::Unwritten { value } => {
                value.map_or(list.is_empty(), |value| list.contains(&value))
                    && value != self.record.initial
                    && self.writes(read).all(|it| it.written() != value)
            }
            Wrong::Duplicate { write } => {
                let value = self.at(write).written();
                read.result().iter().filter(|it| Some(**it) == value).count() > 1
            }
            Wrong::Incompatible { other, .. } => {
                let counts = |value: &u64| {
                    is_clean
                        || self
                            .writes(read)
                            .any(|it| it.written() == Some(*value) && self.is_committed(it))
                };
                let other = self.foreign(self.at(other)).filter(|_| self.at(other).key == read.key);
                let other = other.unwrap_or_default().into_iter().filter(counts);
                list.iter().copied().filter(counts).zip(other).any(|(a, b)| a != b)
            }
        }
    }
}
