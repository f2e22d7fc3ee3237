//! Pairs the copies of a value with its deliveries.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// A closed interval of time, and the index of its operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Interval {
    pub(super) start: i64,
    pub(super) end: i64,
    pub(super) index: usize,
}

/// Forms as many pairs of overlapping intervals as possible, with one interval from each list.
/// Both lists are sorted by start. Returns what is left of each list, sorted by end.
///
/// The interval that ends first takes the partner that ends first. Any other partner overlaps all
/// remaining intervals that this partner overlaps, so no other choice is better.
pub(super) fn pair(first: &[Interval], second: &[Interval]) -> [Vec<Interval>; 2] {
    let mut waiting = [first, second];
    let mut open = [BinaryHeap::new(), BinaryHeap::new()];
    let mut left = [Vec::new(), Vec::new()];
    loop {
        let starts = (0..2).filter_map(|side| Some((waiting[side].first()?.start, side)));
        let ends =
            (0..2).filter_map(|side| open[side].peek().map(|&Reverse((end, _))| (end, side)));
        match (starts.min(), ends.min()) {
            (Some((start, side)), end) if end.is_none_or(|(end, _)| start <= end) => {
                let interval = waiting[side][0];
                waiting[side] = &waiting[side][1..];
                open[side].push(Reverse((interval.end, interval)));
            }
            (_, Some((_, side))) => {
                let ended = open[side].pop().map(|Reverse((_, interval))| interval);
                if open[1 - side].pop().is_none() {
                    left[side].extend(ended);
                }
            }
            (_, None) => return left,
        }
    }
}
