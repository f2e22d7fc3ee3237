//! Proofs that a history violates a level. They refer to the steps of the history, so that each
//! sentence can be compared with the record.

use super::facts::NONE;

/// What is wrong with a read, whatever the order of the transactions is. The fields are steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wrong {
    /// G1a: the transaction of the write aborted.
    Aborted { write: u32 },
    /// G1b: the transaction of the write went on to write the key again.
    Intermediate { write: u32, next: u32 },
    /// A list has an append without the one that its transaction made before.
    Reordered { write: u32, before: u32 },
    /// No transaction wrote the value. `None` means that the read lacks the initial value.
    Unwritten { value: Option<u64> },
    /// A list has an append twice.
    Duplicate { write: u32 },
    /// The reader itself made the write, but later.
    Future { write: u32 },
    /// The reader does not see its own write.
    Internal { write: u32 },
    /// Where this read has the first append, the other one has the second append.
    Incompatible { other: u32, writes: [u32; 2] },
}

/// Why the transactions have no order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Proof {
    /// Each transaction must come before the next one, and the last one before the first one.
    Cycle(Vec<Link>),
    /// One of these cases is true, and each has a proof.
    Cases(Vec<(Case, Self)>),
}

/// Something that the history leaves open. The fields are steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Case {
    /// The order of two writes to a key.
    Order { first: u32, second: u32 },
    /// Which write of a value was read. [`NONE`] is the initial version.
    Source { read: u32, write: u32 },
}

/// A transaction that must come before another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Link {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) reason: Reason,
}

/// The fields are steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    WriteWrite {
        first: u32,
        second: u32,
        basis: Basis,
    },
    WriteRead {
        write: u32,
        read: u32,
    },
    /// The read saw `source`, and `write` came later. Lists and initial versions have no source.
    ReadWrite {
        read: u32,
        source: u32,
        write: u32,
        basis: Basis,
    },
    Session,
    RealTime,
}

/// How the order of two writes is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Basis {
    /// This read has the first one. It is a list that does not have the second one before, or the
    /// writer of the second one made it.
    Read(u32),
    /// The store reported the versions of the two writes.
    Versions,
    /// The order of the two writes is one of the cases.
    Case,
}

/// The kinds of cycles. A level that forbids one also forbids those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    G0,
    G1c,
    Single,
    Nonadjacent,
    Item,
}

/// The orders that a cycle needs besides those of the data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    Data,
    Sessions,
    Time,
}

impl Link {
    pub(super) const fn is_anti_dependency(&self) -> bool {
        matches!(self.reason, Reason::ReadWrite { .. })
    }

    /// The steps that it quotes.
    pub(super) fn steps(&self) -> impl Iterator<Item = u32> + use<> {
        let steps = match self.reason {
            Reason::WriteWrite { first, second, basis: Basis::Read(read) } => [first, second, read],
            Reason::WriteWrite { first, second, .. } => [first, second, NONE],
            Reason::WriteRead { write, read } => [write, read, NONE],
            Reason::ReadWrite { read, write, basis: Basis::Read(other), .. } => {
                [read, write, other]
            }
            Reason::ReadWrite { read, source, write, .. } => [read, write, source],
            Reason::Session | Reason::RealTime => [NONE; 3],
        };
        steps.into_iter().filter(|step| *step != NONE)
    }
}

impl Case {
    pub(super) fn steps(self) -> impl Iterator<Item = u32> {
        let (Self::Order { first, second } | Self::Source { read: first, write: second }) = self;
        [first, second].into_iter().filter(|step| *step != NONE)
    }
}

impl Proof {
    /// Cases, with the one that says most as the last one.
    pub(super) fn of_cases(mut cases: Vec<(Case, Self)>) -> Self {
        cases.sort_by_cached_key(|(_, proof)| (matches!(proof, Self::Cases(_)), proof.class()));
        Self::Cases(cases)
    }

    /// All cycles, from the last one.
    pub(super) fn cycles(&self) -> Vec<&[Link]> {
        match self {
            Self::Cycle(cycle) => vec![cycle],
            Self::Cases(cases) => cases.iter().rev().flat_map(|it| it.1.cycles()).collect(),
        }
    }

    /// The steps that its cases quote.
    pub(super) fn assumed(&self) -> Vec<u32> {
        let Self::Cases(cases) = self else { return Vec::new() };
        cases.iter().flat_map(|(case, proof)| case.steps().chain(proof.assumed())).collect()
    }

    /// The cycle that names the anomaly: one that the fewest levels forbid.
    pub(super) fn main_cycle(&self) -> &[Link] {
        let cycles = self.cycles().into_iter().rev();
        cycles.max_by_key(|cycle| class(cycle)).expect("a proof has a cycle")
    }

    /// All cycles of the class of the main one.
    pub(super) fn main_cycles(&self) -> impl Iterator<Item = &[Link]> {
        let main = class(self.main_cycle());
        self.cycles().into_iter().filter(move |cycle| class(cycle) == main)
    }

    /// Each level that forbids this class, with these orders, forbids all cycles of the proof.
    pub(super) fn class(&self) -> (Class, Scope) {
        let scope = |link: &Link| match link.reason {
            Reason::RealTime => Scope::Time,
            Reason::Session => Scope::Sessions,
            Reason::WriteWrite { .. } | Reason::WriteRead { .. } | Reason::ReadWrite { .. } => {
                Scope::Data
            }
        };
        let scope = self.cycles().into_iter().flatten().map(scope).max();
        (class(self.main_cycle()), scope.unwrap_or(Scope::Data))
    }
}

fn class(cycle: &[Link]) -> Class {
    let mut pairs = cycle.iter().zip(cycle.iter().cycle().skip(1));
    match cycle.iter().filter(|link| link.is_anti_dependency()).count() {
        0 if cycle.iter().any(|link| matches!(link.reason, Reason::WriteRead { .. })) => Class::G1c,
        0 => Class::G0,
        1 => Class::Single,
        _ if pairs.any(|(a, b)| a.is_anti_dependency() && b.is_anti_dependency()) => Class::Item,
        _ => Class::Nonadjacent,
    }
}
