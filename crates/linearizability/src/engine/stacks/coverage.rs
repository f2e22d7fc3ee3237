//! How many intervals cover each point, as a segment tree.

use std::ops::Range;

/// Node 1 is the root, and the children of node `n` are `2n` and `2n + 1`. The smallest count below
/// a node is the sum of the entries from the root to that node, so one of two siblings is zero.
#[derive(Debug)]
pub(super) struct Coverage {
    entries: Vec<i32>,
}

impl Coverage {
    /// No interval may cover the last of the points.
    pub(super) fn new(points: usize, intervals: impl Iterator<Item = Range<usize>>) -> Self {
        let leaves = (points + 1).next_power_of_two();
        let mut coverage = Self { entries: vec![0; 2 * leaves] };
        for interval in intervals {
            coverage.entries[leaves + interval.start] += 1;
            coverage.entries[leaves + interval.end] -= 1;
        }
        for leaf in leaves + 1..2 * leaves {
            coverage.entries[leaf] += coverage.entries[leaf - 1];
        }
        for node in (1..leaves).rev() {
            coverage.lift(node);
        }
        coverage
    }

    /// Removes one of the intervals.
    pub(super) fn remove(&mut self, interval: Range<usize>) {
        let leaves = self.entries.len() / 2;
        let (mut low, mut high) = (leaves + interval.start, leaves + interval.end);
        let (mut first, mut last) = (low, high - 1);
        while low < high {
            self.entries[low] -= i32::from(low % 2 == 1);
            self.entries[high - 1] -= i32::from(high % 2 == 1);
            (low, high) = (low.div_ceil(2), high / 2);
        }
        while first > 1 {
            (first, last) = (first / 2, last / 2);
            self.lift(first);
            self.lift(last);
        }
    }

    /// Moves what both children have in common to `node`.
    fn lift(&mut self, node: usize) {
        let common = self.entries[2 * node].min(self.entries[2 * node + 1]);
        self.entries[2 * node] -= common;
        self.entries[2 * node + 1] -= common;
        self.entries[node] += common;
    }

    /// The first point from `point` on that no interval covers.
    pub(super) fn next_hole(&self, point: usize) -> usize {
        let leaves = self.entries.len() / 2;
        // No entry is negative, so a hole has only zeros on its path.
        let (mut node, mut found) = (leaves + point, Some(leaves + point));
        while node > 1 {
            if self.entries[node] > 0 {
                found = None;
            }
            if found.is_none() && node % 2 == 0 && self.entries[node + 1] == 0 {
                found = Some(node + 1);
            }
            node /= 2;
        }
        let mut node = found.expect("the last point is a hole");
        while node < leaves {
            node = 2 * node + usize::from(self.entries[2 * node] > 0);
        }
        node - leaves
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::histories::Draw;

    #[test]
    fn holes_agree_with_a_scan() {
        let mut draw = Draw::new("coverage");
        for points in 2..40 {
            let mut interval = |_| {
                let start = draw.index(points - 1);
                start..start + 1 + draw.index(points - 1 - start)
            };
            let mut intervals: Vec<Range<usize>> = (0..6).map(&mut interval).collect();
            let mut coverage = Coverage::new(points, intervals.iter().cloned());
            while let Some(interval) = intervals.pop() {
                coverage.remove(interval);
                for from in 0..points {
                    let is_hole = |point: &usize| intervals.iter().all(|it| !it.contains(point));
                    assert_eq!(Some(coverage.next_hole(from)), (from..points).find(is_hole));
                }
            }
        }
    }
}
