//! Isolation levels, and whether a history satisfies them.

use super::anomaly::Anomaly;
use super::causal;
use super::constraints::{self, Constraints};
use super::graph::{Edge, Graph, Kind, Moments};
use super::history::{History, number};
use super::order::{Found, Orders};
use super::replay::{Replay, replay};
use super::versions::{Ambiguous, Facts, Next, analyze};
use std::cell::OnceCell;
use std::fmt;

/// A guarantee of a database, from the weakest one to the strongest one.
///
/// The definitions are those of Adya. Serializable, repeatable read and snapshot isolation say
/// nothing about the order of time or of processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Level {
    /// PL-2: transactions read only what others committed, and their order has no cycle.
    ReadCommitted,
    /// A transaction that sees an effect of another one also sees all that the other one saw or
    /// did. Transactions of a process see their predecessors.
    Causal,
    /// PL-SI: a transaction reads from a snapshot. Of two concurrent ones that write the same key,
    /// one aborts.
    SnapshotIsolation,
    /// PL-2.99. It differs from serializable only in reads by predicate, which histories don't
    /// have.
    RepeatableRead,
    /// PL-3: transactions take effect one after the other.
    Serializable,
    /// Serializable, in an order that keeps the transactions of each process in order.
    Sequential,
    /// Serializable, in an order that agrees with time. With one access in each transaction, this
    /// is linearizability.
    StrictSerializable,
}

impl Level {
    /// All levels, from the weakest one.
    pub const ALL: [Self; 7] = [
        Self::ReadCommitted,
        Self::Causal,
        Self::SnapshotIsolation,
        Self::RepeatableRead,
        Self::Serializable,
        Self::Sequential,
        Self::StrictSerializable,
    ];

    /// The usual name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ReadCommitted => "read committed",
            Self::Causal => "causally consistent",
            Self::SnapshotIsolation => "snapshot isolation",
            Self::RepeatableRead => "repeatable read",
            Self::Serializable => "serializable",
            Self::Sequential => "sequentially consistent",
            Self::StrictSerializable => "strict serializable",
        }
    }

    /// Whether each history with this level also has the other one.
    pub fn implies(self, other: Self) -> bool {
        match self {
            Self::ReadCommitted | Self::Causal | Self::SnapshotIsolation => {
                other == self || other == Self::ReadCommitted
            }
            Self::RepeatableRead | Self::Serializable => {
                other <= Self::Serializable && other != Self::Causal
            }
            Self::Sequential | Self::StrictSerializable => other <= self,
        }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// Whether a history satisfies a level.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub enum Verdict {
    /// It does.
    Holds,
    /// It does not, because of this anomaly.
    Violated(Box<Anomaly>),
    /// It is not known, for this reason. This is not a pass.
    Unknown(String),
}

impl Verdict {
    /// Whether the history satisfies the level.
    pub const fn holds(&self) -> bool {
        matches!(self, Self::Holds)
    }
}

/// Checks one level. See [`Checker`] for several.
pub fn check(history: &History, level: Level) -> Verdict {
    Checker::new(history).check(level)
}

/// Checks levels of one history.
#[derive(Debug)]
pub struct Checker<'a> {
    history: &'a History,
    facts: Facts,
    data: Constraints,
    /// The result of the search for histories with repeated values.
    replay: OnceCell<Replay>,
}

impl<'a> Checker<'a> {
    /// Finds the dependencies between the transactions.
    pub fn new(history: &'a History) -> Self {
        let facts = analyze(history);
        let data = constraints::of_data(history, &facts);
        Self { history, facts, data, replay: OnceCell::new() }
    }

    /// Checks one level.
    pub fn check(&self, level: Level) -> Verdict {
        if let Some(phenomenon) = self.facts.phenomena.first() {
            return violated(Anomaly::of_read(phenomenon.clone()));
        }
        let Some(known) = self.constraints(level) else {
            return Verdict::Unknown("there are too many processes for this level".to_owned());
        };
        let moments = match level {
            Level::SnapshotIsolation => Moments::Two,
            Level::ReadCommitted
            | Level::Causal
            | Level::RepeatableRead
            | Level::Serializable
            | Level::Sequential
            | Level::StrictSerializable => Moments::One,
        };
        let count = number(self.history.len());
        let graph = Graph::new(moments, count, known.sets, known.edges.iter().copied());
        let components = graph.components();
        if !components.is_empty() {
            let cycles = components.iter().map(|component| graph.shortest_cycle(component));
            let cycle = cycles.min_by_key(|cycle| (cycle.len(), reads_before_writes(cycle)));
            return violated(Anomaly::of_cycle(cycle.unwrap_or_default()));
        }
        if let Some(ambiguous) = self.facts.ambiguous.first() {
            return self.replay(level, *ambiguous);
        }
        if !self.needs_order(level) {
            return Verdict::Holds;
        }
        let (history, facts) = (self.history, &self.facts);
        let mut orders = Orders { history, facts, moments, known: &known, rounds: 0, edges: 0 };
        match orders.search(Vec::new()) {
            Found::Order => Verdict::Holds,
            Found::Cycle(cycle) => violated(Anomaly::of_cycle(cycle)),
            Found::Unknown => Verdict::Unknown("no read shows the order of many writes".to_owned()),
        }
    }

    /// Decides a history in which two transactions wrote the same value.
    fn replay(&self, level: Level, ambiguous: Ambiguous) -> Verdict {
        match *self.replay.get_or_init(|| replay(self.history)) {
            // An order that agrees with time satisfies all levels.
            Replay::Order => Verdict::Holds,
            Replay::Impossible(transaction) if level == Level::StrictSerializable => {
                violated(Anomaly::of_search(transaction))
            }
            Replay::Impossible(_) | Replay::Unknown => {
                let id = |it: u32| self.history.transactions[it as usize].id;
                let [first, second] = ambiguous.writers.map(id);
                Verdict::Unknown(format!(
                    "transactions {first} and {second} write the same value to a key, so that reads \
                     don't show which of them they saw. Give each write its own value"
                ))
            }
        }
    }

    /// The constraints of a level.
    fn constraints(&self, level: Level) -> Option<Constraints> {
        let only = |kinds: &[Kind]| Constraints {
            edges: self.data.edges.iter().filter(|it| kinds.contains(&it.kind)).copied().collect(),
            sets: self.data.sets,
        };
        let mut known = match level {
            Level::ReadCommitted => only(&[Kind::WriteWrite, Kind::WriteRead]),
            Level::Causal => only(&[Kind::WriteWrite]),
            Level::SnapshotIsolation
            | Level::RepeatableRead
            | Level::Serializable
            | Level::Sequential
            | Level::StrictSerializable => self.data.clone(),
        };
        match level {
            Level::Causal => {
                constraints::of_sessions(self.history, &self.facts, &mut known);
                return causal::constraints(self.history, &self.facts, known);
            }
            Level::Sequential => {
                constraints::of_sessions(self.history, &self.facts, &mut known);
            }
            Level::StrictSerializable => {
                constraints::of_sessions(self.history, &self.facts, &mut known);
                constraints::of_time(self.history, &self.facts, &mut known);
            }
            Level::ReadCommitted
            | Level::SnapshotIsolation
            | Level::RepeatableRead
            | Level::Serializable => {}
        }
        Some(known)
    }

    /// Whether the level depends on an order of writes that no read shows.
    ///
    /// If only lists have such writes, no later transaction reads them. So any order of one moment
    /// for each transaction can place them.
    fn needs_order(&self, level: Level) -> bool {
        let has_choice = self.facts.versions.iter().any(|versions| versions.unordered.len() > 1);
        match level {
            Level::ReadCommitted | Level::Causal => false,
            Level::SnapshotIsolation => has_choice,
            Level::RepeatableRead
            | Level::Serializable
            | Level::Sequential
            | Level::StrictSerializable => {
                has_choice && self.facts.dependencies.iter().any(|it| it.next == Next::Unknown)
            }
        }
    }
}

fn violated(anomaly: Anomaly) -> Verdict {
    Verdict::Violated(Box::new(anomaly))
}

/// The number of anti-dependencies in a cycle. Fewer are a worse anomaly.
fn reads_before_writes(cycle: &[Edge]) -> usize {
    cycle.iter().filter(|edge| edge.kind == Kind::ReadWrite).count()
}
