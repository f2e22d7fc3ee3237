//! Reuses the result of a program for a disk that it could not tell from an earlier one.
//!
//! Most torn states differ only in blocks that nothing reads: those of a temporary file, of a
//! journal without a valid header, or of a database page that recovery overwrites.

use std::collections::VecDeque;

use protosim_kernel::{Contents, Difference, Footprint};

use crate::disk::Disk;

/// Similar disks come from nearby crash points, so old precedents would only cost memory.
const CAPACITY: usize = 48;

/// Recent runs of one program, each with the disk that it began with, and its result.
#[derive(Debug, Default)]
pub(crate) struct Precedents<T> {
    runs: VecDeque<(Disk, Footprint, T)>,
}

impl<T> Precedents<T> {
    pub(crate) fn add(&mut self, disk: &Disk, footprint: Footprint, result: T) {
        self.runs.truncate(CAPACITY - 1);
        self.runs.push_front((disk.clone(), footprint, result));
    }

    /// The result of a run that would be the same on `disk`, and would leave the same contents at
    /// each path that `is_result`.
    pub(crate) fn find(&self, disk: &Disk, is_result: &dyn Fn(&str) -> bool) -> Option<&T> {
        let (.., result) = self.runs.iter().find(|(earlier, footprint, _)| {
            let is_harmless = |change: &Difference| match (earlier.at(change), disk.at(change)) {
                (own, other) if own == other => true,
                (Some(Contents::File(own)), Some(Contents::File(other))) => {
                    footprint.is_indifferent(&change.path, [own, other], is_result)
                }
                _ => false,
            };
            earlier.scratch_hash == disk.scratch_hash
                && earlier.created == disk.created
                && earlier.changes.values().chain(disk.changes.values()).all(is_harmless)
        })?;
        Some(result)
    }
}
