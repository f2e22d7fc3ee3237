//! Anomalies with the names of Adya and Elle.

use super::facts::NONE;
use super::history::{History, Step};
use super::levels::Level;
use super::proof::{Class, Link, Proof, Reason, Scope, Wrong};
use crate::hash::Map;

/// Why a history violates a level: a wrong read, or transactions that have no order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Anomaly {
    /// The level in whose check the anomaly was found.
    level: Level,
    pub(super) cause: Cause,
    /// The steps that the anomaly quotes, and the transactions that it names.
    pub(super) steps: Vec<u32>,
    pub(super) transactions: Vec<u32>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Cause {
    Read(u32, Wrong),
    Order(Proof),
    /// A search found no order of these transactions, but the proof is too long.
    Search(Vec<u32>),
    /// The transaction fits nowhere in any order that agrees with time.
    Replay(u32),
}

impl Anomaly {
    pub(super) fn new(history: &History, level: Level, cause: Cause) -> Self {
        let (mut steps, mut transactions) = (Vec::new(), Vec::new());
        match &cause {
            Cause::Read(read, wrong) => steps.extend([*read].into_iter().chain(wrong.steps())),
            Cause::Order(proof) => {
                let links = proof.cycles().into_iter().flatten();
                transactions
                    .extend(proof.main_cycle().iter().chain(links.clone()).map(|it| it.from));
                steps.extend(links.flat_map(Link::steps).chain(proof.assumed()));
            }
            Cause::Search(all) => transactions.clone_from(all),
            Cause::Replay(transaction) => transactions.push(*transaction),
        }
        transactions.extend(steps.iter().map(|&step| history.step(step).transaction));
        let mut known: Map<u32, ()> = Map::default();
        transactions.retain(|it| known.insert(*it, ()).is_none());
        Self { level, cause, steps, transactions }
    }

    /// The name in the papers and in Elle, such as `G-single` or `G2-item-realtime`. The history
    /// violates every level that forbids it. If there are several cases, it names the mildest
    /// cycle.
    pub fn name(&self) -> String {
        let (class, scope) = match &self.cause {
            Cause::Read(_, wrong) => return wrong.names().0.to_owned(),
            Cause::Search(_) | Cause::Replay(_) => return "no-order".to_owned(),
            Cause::Order(proof) => proof.class(),
        };
        let class = match class {
            Class::G0 => "G0",
            Class::G1c => "G1c",
            Class::Single => "G-single",
            Class::Nonadjacent => "G-nonadjacent",
            Class::Item => "G2-item",
        };
        let scope = match scope {
            Scope::Data => "",
            Scope::Sessions => "-process",
            Scope::Time => "-realtime",
        };
        format!("{class}{scope}")
    }

    /// What happened, in a few words, such as `read skew`.
    pub fn meaning(&self, history: &History) -> &'static str {
        let proof = match &self.cause {
            Cause::Read(_, wrong) => return wrong.names().1,
            Cause::Order(proof) => proof,
            Cause::Search(_) | Cause::Replay(_) => {
                return "no order of the transactions explains what they read";
            }
        };
        let (cycle, (class, scope)) = (proof.main_cycle(), proof.class());
        let keys = |link: &Link| link.steps().next().map(|step| history.step(step).key);
        let is_pair = matches!(cycle, [a, b] if keys(a) == keys(b));
        let has_read = cycle.iter().any(|link| matches!(link.reason, Reason::WriteRead { .. }));
        let is_ordered = |link: &Link| matches!(link.reason, Reason::Session | Reason::RealTime);
        match class {
            _ if is_pair && is_lost_update(history, cycle) => "lost update",
            Class::G0 if scope > Scope::Data => "a later write took effect first",
            Class::G1c if scope > Scope::Data => "a transaction saw the future",
            Class::G0 => "dirty write",
            Class::G1c => "circular information flow",
            Class::Single if is_pair && has_read => "non-repeatable read",
            Class::Single if cycle.iter().any(is_ordered) => "stale read",
            Class::Single if has_read => "read skew",
            Class::Single => "a transaction overwrote another one that it had not seen",
            Class::Nonadjacent => "long fork",
            Class::Item if cycle.len() == 2 => "write skew",
            Class::Item => "a cycle of transactions that missed each other's writes",
        }
    }

    /// The transactions that the anomaly's explanation names, as indices in the order of
    /// [`History::add`]. The transactions of the cycle come first.
    pub fn transactions(&self) -> Vec<usize> {
        self.transactions.iter().map(|&it| it as usize).collect()
    }

    /// The transactions that did something wrong, and don't only show it.
    pub(super) fn culprits(&self) -> Vec<u32> {
        match &self.cause {
            Cause::Order(proof) => proof.main_cycles().flatten().map(|link| link.from).collect(),
            Cause::Read(..) | Cause::Search(_) | Cause::Replay(_) => self.transactions.clone(),
        }
    }

    /// The smaller it is, the more levels the anomaly violates, and the shorter is its proof.
    pub(super) fn severity(&self) -> impl Ord + use<> {
        let size = self.transactions.len();
        match &self.cause {
            Cause::Read(_, wrong) => {
                (0, None, !matches!(wrong, Wrong::Aborted { .. }), self.level, size, 0)
            }
            Cause::Order(proof) => {
                let (class, scope) = proof.class();
                (1, Some((scope, class)), false, self.level, size, proof.cycles().len())
            }
            Cause::Search(_) | Cause::Replay(_) => (2, None, false, self.level, size, 0),
        }
    }
}

/// Whether two transactions read one version of the key of their cycle, and both wrote the key.
fn is_lost_update(history: &History, cycle: &[Link]) -> bool {
    let read = |link: &Link| match link.reason {
        Reason::ReadWrite { read, .. } => Some(read),
        Reason::WriteWrite { .. }
        | Reason::WriteRead { .. }
        | Reason::Session
        | Reason::RealTime => None,
    };
    let Some(read) = cycle.iter().find_map(read) else { return false };
    let Step { key, action, .. } = history.step(read);
    cycle.iter().all(|link| {
        let mut steps = history.steps_of(link.from).map(|step| history.step(step));
        steps.any(|step| (step.key, step.action) == (key, action))
            && history.writes(link.from, key).next().is_some()
    })
}

impl Wrong {
    /// The name, and what it means.
    const fn names(&self) -> (&'static str, &'static str) {
        match self {
            Self::Aborted { .. } => ("G1a", "aborted read"),
            Self::Intermediate { .. } => ("G1b", "intermediate read"),
            Self::Unwritten { .. } => ("unwritten-read", "a value that no transaction wrote"),
            Self::Duplicate { .. } => ("duplicate-elements", "an element is twice in a list"),
            Self::Future { .. } => ("future-read", "a transaction read what it wrote later"),
            Self::Internal { .. } => ("internal", "a transaction missed its own write"),
            Self::Incompatible { .. } => ("incompatible-order", "a list has two orders"),
            Self::Reordered { .. } => {
                ("incompatible-order", "a list contradicts the order of a transaction")
            }
        }
    }

    fn steps(self) -> impl Iterator<Item = u32> {
        let steps = match self {
            Self::Aborted { write }
            | Self::Duplicate { write }
            | Self::Future { write }
            | Self::Internal { write } => [write, NONE],
            Self::Intermediate { write, next: other }
            | Self::Reordered { write, before: other } => [write, other],
            Self::Incompatible { other, .. } => [other, NONE],
            Self::Unwritten { .. } => [NONE; 2],
        };
        steps.into_iter().filter(|step| *step != NONE)
    }
}
