//! Timelines: which primary wrote which part of the committed log.
//!
//! A timeline is the run of entries that one primary has prepared in its view. Its first entry is
//! marked in the log, and names it. A view would not do as a name: replicas whose disks went back
//! in time can lead a view for the second time. Two logs that have the same timeline at an
//! operation are equal up to there. So two replicas can tell whether their logs have forked, long
//! after checkpoints have replaced the entries.
//!
//! The idea is that of Kafka's leader epochs (KIP-101) and of the timelines of Postgres.

use alloc::vec::Vec;

use crate::header::Header;
use crate::number::OpNumber;

/// The entries of one primary. They end where the next timeline begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeline {
    /// The operation of the first entry.
    pub first: OpNumber,
    /// The upper half of the checksum of that entry.
    pub id: u64,
}

/// The timelines of a committed log, or the last ones of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timelines {
    /// Oldest first.
    pub list: Vec<Timeline>,
    /// The last operation that the timelines describe.
    pub end: OpNumber,
}

impl Timelines {
    /// Adds the next committed entry.
    pub(crate) fn push(&mut self, header: &Header) {
        assert_eq!(header.op, self.end.next());
        self.end = header.op;
        if header.begins_timeline {
            let id = u64::try_from(header.checksum.get() >> 64).expect("the upper half");
            self.list.push(Timeline { first: header.op, id });
        }
    }

    /// The timelines that have begun at `op` or before.
    pub(crate) fn up_to(&self, op: OpNumber) -> &[Timeline] {
        &self.list[..self.list.partition_point(|timeline| timeline.first <= op)]
    }

    /// The last `count` timelines.
    pub(crate) fn last(&self, count: usize) -> Self {
        Self { list: self.list[self.list.len().saturating_sub(count)..].to_vec(), end: self.end }
    }

    /// Whether each log is known to have a committed entry that the other one lacks.
    pub(crate) fn contradicts(&self, other: &Self) -> bool {
        let op = self.end.min(other.end);
        self.up_to(op).last().zip(other.up_to(op).last()).is_some_and(|(own, other)| own != other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(list: &[(u64, u64)], end: u64) -> Timelines {
        let list =
            list.iter().map(|(first, id)| Timeline { first: OpNumber::new(*first), id: *id });
        Timelines { list: list.collect(), end: OpNumber::new(end) }
    }

    #[test]
    fn logs_fork_if_neither_is_a_prefix_of_the_other() {
        let long = of(&[(1, 7), (10, 8), (20, 9)], 1_000);
        for (short, has_forked) in [
            (of(&[], 0), false),
            (of(&[(1, 7)], 9), false),
            (of(&[(1, 7)], 10), true),
            (of(&[(1, 7), (10, 8)], 19), false),
            (of(&[(1, 7), (10, 5)], 10), true),
            (of(&[(1, 7), (9, 5)], 9), true),
        ] {
            assert_eq!(short.contradicts(&long), has_forked, "{short:?}");
            assert_eq!(long.contradicts(&short), has_forked, "{short:?}");
            assert!(!short.contradicts(&long.last(1)), "it says nothing about {}", short.end);
        }
    }
}
