//! Sets of page numbers, stored as ranges. Files track with them what `fallocate` has reserved,
//! which may be gigabytes.

use std::ops::Range;

/// The ranges are in order, and do not touch each other.
#[derive(Clone, Debug, Default)]
pub(super) struct Extents {
    ranges: Vec<Range<u64>>,
}

impl Extents {
    /// The number of pages.
    pub(super) fn count(&self) -> u64 {
        self.ranges.iter().map(|extent| extent.end - extent.start).sum()
    }

    pub(super) fn contains(&self, page: u64) -> bool {
        let index = self.ranges.partition_point(|extent| extent.end <= page);
        self.ranges.get(index).is_some_and(|extent| extent.contains(&page))
    }

    pub(super) fn insert(&mut self, pages: Range<u64>) {
        let touches =
            |extent: &mut Range<u64>| extent.start <= pages.end && pages.start <= extent.end;
        let mut merged = pages.clone();
        for extent in self.ranges.extract_if(.., touches) {
            merged = merged.start.min(extent.start)..merged.end.max(extent.end);
        }
        let index = self.ranges.partition_point(|extent| extent.end < merged.start);
        self.ranges.insert(index, merged);
    }

    pub(super) fn remove(&mut self, pages: Range<u64>) {
        if pages.is_empty() {
            return;
        }
        for extent in std::mem::take(&mut self.ranges) {
            let before = extent.start..extent.end.min(pages.start);
            let after = extent.start.max(pages.end)..extent.end;
            self.ranges.extend([before, after].into_iter().filter(|rest| !rest.is_empty()));
        }
    }
}
