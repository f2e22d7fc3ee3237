//! Sets of pages, stored as ranges.

use std::ops::Range;

/// The ranges are in order, and do not touch each other.
#[derive(Clone, Debug, Default)]
pub(super) struct Extents(Vec<Range<u64>>);

impl Extents {
    pub(super) fn count(&self) -> u64 {
        self.0.iter().map(|extent| extent.end - extent.start).sum()
    }

    pub(super) fn contains(&self, page: u64) -> bool {
        let index = self.0.partition_point(|extent| extent.end <= page);
        self.0.get(index).is_some_and(|extent| extent.contains(&page))
    }

    pub(super) fn insert(&mut self, pages: Range<u64>) {
        let touching = self.0.extract_if(.., |it| it.start <= pages.end && pages.start <= it.end);
        let joined = touching.fold(pages.clone(), |a, b| a.start.min(b.start)..a.end.max(b.end));
        self.0.insert(self.0.partition_point(|extent| extent.end < joined.start), joined);
    }

    pub(super) fn remove(&mut self, pages: Range<u64>) {
        let rests =
            |it: &Range<u64>| [it.start..it.end.min(pages.start), it.start.max(pages.end)..it.end];
        if !pages.is_empty() {
            self.0 = self.0.iter().flat_map(rests).filter(|rest| !rest.is_empty()).collect();
        }
    }
}
