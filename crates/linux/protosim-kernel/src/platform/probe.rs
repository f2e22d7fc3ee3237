//! Breakpoints, watchpoints and single steps: the arguments of
//! [`Platform::probe`](super::Platform::probe), which the debugger uses.
//!
//! The kernel fills in a `Probe`, and the platform, which executes programs, runs one thread with
//! it. The thread gets at most to the end of its turn. Watchpoints work by protecting pages, so the
//! request includes the protections to restore.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// A use of memory, or a watchpoint for such uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Access {
    /// The addresses.
    pub range: Range<u64>,
    /// Whether the addresses are read.
    pub reads: bool,
    /// Whether the addresses are written.
    pub writes: bool,
}

impl Access {
    fn hits(&self, watchpoint: &Self) -> bool {
        let is_watched_kind =
            (self.reads && watchpoint.reads) || (self.writes && watchpoint.writes);
        let overlaps =
            self.range.start < watchpoint.range.end && watchpoint.range.start < self.range.end;
        is_watched_kind && overlaps
    }
}

/// A thread hits one of these before it executes the instruction in question.
#[derive(Clone, Debug, Default)]
pub struct Breakpoints {
    /// Addresses of instructions. Those outside the code of files have no effect.
    pub code: BTreeSet<u64>,
    /// Watchpoints. The kernel's own accesses do not hit them.
    pub data: Vec<Access>,
}

impl Breakpoints {
    /// The first watchpoint that one of `accesses` hits.
    #[must_use]
    pub fn watchpoint(&self, accesses: &[Access]) -> Option<&Access> {
        self.data.iter().find(|watchpoint| accesses.iter().any(|access| access.hits(watchpoint)))
    }
}

/// How far a thread runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// One instruction.
    Step,
    /// To the first hit.
    UntilHit,
    /// To the end of its turn, exactly as it would without breakpoints.
    WholeTurn,
}

/// A request to run a thread with breakpoints.
#[derive(Clone, Debug)]
pub struct Probe<'a> {
    /// What to look for.
    pub breakpoints: &'a Breakpoints,
    /// The address of each mapped page with a watchpoint, and its `PROT_` bits.
    pub pages: BTreeMap<u64, u32>,
    /// How far the thread runs.
    pub pace: Pace,
    /// The platform sets this after a hit.
    pub is_hit: bool,
}
