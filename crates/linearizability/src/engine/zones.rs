//! Decides a register with unique values by sorting (Gibbons and Korach 1997).
//!
//! The writer of a value and its readers must be adjacent in any order: they are a *cluster*. A
//! swap connects the cluster of the old value with the cluster of the new one, and a *chain* of
//! clusters is a block. Block A must come before block B if any operation of A returned before any
//! of B was called. Every contradiction involves only two blocks, so the earliest return and the
//! latest call of each block suffice.
//!
//! Extensions: pending operations matter only if their value was read. With several writers of one
//! value, the writer is a guess, which can prove an order but not a contradiction. Results that
//! only exclude a value can usually refute an order, but not confirm one.

mod assign;
mod conflict;
pub(crate) mod initial;
mod order;

use super::Outcome;
use super::problem::Problem;
use crate::{RegisterStep, RegisterView};
use assign::{Assignment, NONE};

/// Operations that are part of a contradiction. The one that returns last is usually the first that
/// has no valid place.
pub(crate) type Core = Vec<u32>;

/// The result of the zones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Zones {
    /// An order that still needs verification.
    Order(Vec<u32>),
    /// No order exists.
    Impossible(Core),
    /// The sorting gives no verdict.
    Undecided,
}

impl Zones {
    /// The verdict, if there is one.
    pub(crate) fn outcome(self) -> Option<Outcome> {
        match self {
            Self::Order(order) => Some(Outcome::Order(order)),
            Self::Impossible(core) => Some(Outcome::Impossible { core: Some(core), level: None }),
            Self::Undecided => None,
        }
    }
}

/// Decides `problem`, whose operations have the register steps of `view`, for one initial value.
fn decide(problem: &Problem, view: &RegisterView) -> Zones {
    let assignment = match Assignment::new(problem, view) {
        Ok(assignment) => assignment,
        Err(Some(conflict)) => return Zones::Impossible(conflict),
        Err(None) => return Zones::Undecided,
    };
    let judged = Clusters::new(problem, view, &assignment).and_then(|clusters| {
        let blocks = clusters.blocks()?;
        let sorted = conflict::sort_blocks(blocks)?;
        conflict::refute_not_seen(problem, view, &assignment, &clusters)?;
        Ok(order::arrange(problem, view, &clusters, &sorted))
    });
    match judged {
        Ok(Some(order)) => Zones::Order(order),
        Err(conflict) if assignment.exact => Zones::Impossible(conflict),
        Ok(None) | Err(_) => Zones::Undecided,
    }
}

/// A value from one writer: the writer, the readers, and the swap that replaced it.
#[derive(Debug, Clone, Copy)]
struct Cluster {
    /// `None` for the initial value.
    writer: Option<u32>,
    /// The swap that expected this value.
    successor: Option<u32>,
    /// The earliest return and its operation. The initial value counts as written before
    /// everything.
    returned: (i64, u32),
    /// The latest call and its operation.
    called: (i64, u32),
}

/// All clusters and their readers.
#[derive(Debug)]
struct Clusters {
    clusters: Vec<Cluster>,
    /// Readers, sorted by cluster and then by call.
    readers: Vec<u32>,
    /// The start of each cluster's readers, with one entry more than clusters.
    starts: Vec<u32>,
    /// The cluster that each operation wrote, or `NONE`.
    written: Vec<u32>,
}

/// A maximal chain of clusters.
#[derive(Debug, Clone, Copy)]
struct Block {
    /// The block's first cluster.
    first: u32,
    /// The earliest return and its operation.
    returned: (i64, u32),
    /// The latest call and its operation.
    called: (i64, u32),
}

impl Block {
    fn is_forward(&self) -> bool {
        self.returned.0 < self.called.0
    }

    fn start(&self) -> i64 {
        self.returned.0.min(self.called.0)
    }
}

impl Clusters {
    fn new(problem: &Problem, view: &RegisterView, assignment: &Assignment) -> Result<Self, Core> {
        let virtual_writer = Cluster {
            writer: None,
            successor: None,
            returned: (i64::MIN, NONE),
            called: (i64::MIN, NONE),
        };
        let mut clusters = vec![virtual_writer];
        let mut written = vec![NONE; problem.len()];
        for (operation, cluster) in (0_u32..).zip(&mut written) {
            let index = operation as usize;
            if assignment.kept[index] && writes(view.steps[index]).is_some() {
                *cluster = u32::try_from(clusters.len()).expect("clusters are operations, and one");
                clusters.push(Cluster {
                    writer: Some(operation),
                    successor: None,
                    returned: (problem.returned[index], operation),
                    called: (problem.call[index], operation),
                });
            }
        }
        let mut counts = vec![0_u32; clusters.len() + 1];
        let mut seen: Vec<(u32, u32)> = Vec::new();
        for (operation, &source) in (0_u32..).zip(&assignment.sources) {
            let Some(cluster) = source.cluster(&written) else {
                continue;
            };
            let index = operation as usize;
            let target = &mut clusters[cluster as usize];
            if written[index] == NONE {
                target.returned = target.returned.min((problem.returned[index], operation));
                target.called = target.called.max((problem.call[index], operation));
                counts[cluster as usize + 1] += 1;
                seen.push((cluster, operation));
            } else if let Some(other) = target.successor.replace(operation) {
                return Err(vec![other, operation]);
            }
        }
        for index in 1..counts.len() {
            counts[index] += counts[index - 1];
        }
        let mut places = counts.clone();
        let mut readers = vec![0; seen.len()];
        // Operations are sorted by call, and so are the readers of each cluster.
        for (cluster, operation) in seen {
            readers[places[cluster as usize] as usize] = operation;
            places[cluster as usize] += 1;
        }
        Ok(Self { clusters, readers, starts: counts, written })
    }

    fn readers(&self, cluster: u32) -> &[u32] {
        let cluster = cluster as usize;
        &self.readers[self.starts[cluster] as usize..self.starts[cluster + 1] as usize]
    }

    /// The cluster that the swap from `cluster` wrote.
    fn next(&self, cluster: u32) -> Option<u32> {
        self.clusters[cluster as usize].successor.map(|swap| self.written[swap as usize])
    }

    /// Connects clusters to chains. Their internal order is fixed, so real time may contradict it
    /// already.
    fn blocks(&self) -> Result<Vec<Block>, Core> {
        let mut chained = vec![true; self.clusters.len()];
        for cluster in &self.clusters {
            if let Some(swap) = cluster.successor {
                chained[self.written[swap as usize] as usize] = false;
            }
        }
        let mut blocks = Vec::new();
        let mut reached = 0;
        for (first, _) in (0_u32..).zip(&chained).filter(|(_, first)| **first) {
            let head = &self.clusters[first as usize];
            let mut block = Block { first, returned: head.returned, called: head.called };
            reached += 1;
            let mut cluster = first;
            while let Some(next) = self.next(cluster) {
                let later = &self.clusters[next as usize];
                if later.returned.0 < block.called.0 {
                    return Err(vec![later.returned.1, block.called.1]);
                }
                block.returned = block.returned.min(later.returned);
                block.called = block.called.max(later.called);
                reached += 1;
                cluster = next;
            }
            // No operation read the initial value.
            if block.called.0 > i64::MIN {
                blocks.push(block);
            }
        }
        if reached < self.clusters.len() {
            // The other clusters form cycles.
            return Err(Core::new());
        }
        Ok(blocks)
    }
}

/// The value that a step writes, if any.
pub(crate) fn writes(step: RegisterStep) -> Option<u32> {
    match step {
        RegisterStep::Write(value) => Some(value),
        RegisterStep::Swap { from, to } if from != to => Some(to),
        RegisterStep::Swap { .. }
        | RegisterStep::Nothing
        | RegisterStep::Read(_)
        | RegisterStep::ReadNot(_) => None,
    }
}

/// The value that a step requires, if any.
pub(crate) fn sees(step: RegisterStep) -> Option<u32> {
    match step {
        RegisterStep::Read(value) => Some(value),
        RegisterStep::Swap { from, .. } => Some(from),
        RegisterStep::Nothing | RegisterStep::Write(_) | RegisterStep::ReadNot(_) => None,
    }
}
