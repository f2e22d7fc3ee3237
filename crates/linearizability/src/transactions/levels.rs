//! Isolation levels.

use super::graph::Moments;
use super::proof::Scope;
use std::fmt;

/// A guarantee of a database. No level comes after one that implies it.
///
/// The levels of Adya say nothing about the order of time or of processes, unless their names do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Level {
    /// PL-1: all keys agree on the order of their writers. A transaction that reads a key and
    /// writes it comes after the writer of what it read.
    ReadUncommitted,
    /// PL-2: transactions read only what others committed, and their order has no cycle.
    ReadCommitted,
    /// A transaction that sees a write of another one sees all its writes (Bailis et al., 2014). It
    /// says nothing about processes.
    ReadAtomic,
    /// A transaction that sees an effect of another one also sees all that the other one saw or
    /// did. Transactions of a process see their predecessors.
    Causal,
    /// PL-SI: a transaction reads from a snapshot. Of two concurrent ones that write the same key,
    /// one aborts.
    SnapshotIsolation,
    /// Each snapshot has the earlier transactions of its process (Daudjee and Salem, 2006). This is
    /// what dbcop and `PolySI` call snapshot isolation.
    StrongSessionSnapshotIsolation,
    /// Each snapshot has all transactions that returned before the call.
    StrongSnapshotIsolation,
    /// PL-2.99. It differs from serializable only in reads by predicate, which histories don't
    /// have.
    RepeatableRead,
    /// PL-3: transactions take effect one after the other.
    Serializable,
    /// Serializable, in an order that keeps the transactions of each process in order. This is what
    /// dbcop and `VeriStrong` call serializable.
    Sequential,
    /// Serializable, in an order that agrees with time. With one access in each transaction, this
    /// is linearizability.
    StrictSerializable,
}

impl Level {
    /// All levels, from the weakest one.
    pub const ALL: [Self; 11] = [
        Self::ReadUncommitted,
        Self::ReadCommitted,
        Self::ReadAtomic,
        Self::Causal,
        Self::SnapshotIsolation,
        Self::StrongSessionSnapshotIsolation,
        Self::StrongSnapshotIsolation,
        Self::RepeatableRead,
        Self::Serializable,
        Self::Sequential,
        Self::StrictSerializable,
    ];

    /// The usual name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ReadUncommitted => "read uncommitted",
            Self::ReadCommitted => "read committed",
            Self::ReadAtomic => "read atomic",
            Self::Causal => "causally consistent",
            Self::SnapshotIsolation => "snapshot isolation",
            Self::StrongSessionSnapshotIsolation => "strong session snapshot isolation",
            Self::StrongSnapshotIsolation => "strong snapshot isolation",
            Self::RepeatableRead => "repeatable read",
            Self::Serializable => "serializable",
            Self::Sequential => "sequentially consistent",
            Self::StrictSerializable => "strict serializable",
        }
    }

    /// Whether each history with this level also has the other one.
    pub fn implies(self, other: Self) -> bool {
        let is_same = (self, other) == (Self::RepeatableRead, Self::Serializable);
        is_same || other <= self && other.scope() <= self.scope()
    }

    /// Whether only a history with times can show it.
    pub fn needs_times(self) -> bool {
        self.scope() == Scope::Time
    }

    /// The orders that it keeps.
    pub(super) const fn scope(self) -> Scope {
        match self {
            Self::ReadUncommitted
            | Self::ReadCommitted
            | Self::ReadAtomic
            | Self::SnapshotIsolation
            | Self::RepeatableRead
            | Self::Serializable => Scope::Data,
            Self::Causal | Self::StrongSessionSnapshotIsolation | Self::Sequential => {
                Scope::Sessions
            }
            Self::StrongSnapshotIsolation | Self::StrictSerializable => Scope::Time,
        }
    }

    /// The moments of a transaction. `None` if its reads may see different states.
    pub(super) fn moments(self) -> Option<Moments> {
        let moments = if self >= Self::RepeatableRead { Moments::One } else { Moments::Two };
        (self >= Self::SnapshotIsolation).then_some(moments)
    }

    /// The next level that implies it. It leaves less open, so that a search is shorter.
    pub(super) const fn stronger(self) -> Option<Self> {
        match self {
            Self::ReadUncommitted | Self::ReadCommitted | Self::ReadAtomic => {
                Some(Self::SnapshotIsolation)
            }
            Self::Causal | Self::SnapshotIsolation => Some(Self::StrongSessionSnapshotIsolation),
            Self::StrongSessionSnapshotIsolation => Some(Self::StrongSnapshotIsolation),
            Self::RepeatableRead | Self::Serializable => Some(Self::Sequential),
            Self::Sequential => Some(Self::StrictSerializable),
            Self::StrongSnapshotIsolation | Self::StrictSerializable => None,
        }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}
