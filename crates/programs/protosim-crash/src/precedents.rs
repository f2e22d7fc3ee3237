//! Reuses the result of a program for a disk that it could not tell from an earlier one.
//!
//! Most torn states differ only in blocks that nothing reads: those of a temporary file, of a
//! journal without a valid header, or of a database page that recovery overwrites.

use std::collections::VecDeque;
use std::sync::Arc;

use protosim_kernel::{Contents, Difference, Footprint, Lookups};

use crate::disk::Disk;
use crate::fingerprint::Inputs;

/// Similar disks come from nearby crash points, so old precedents would only cost memory.
const CAPACITY: usize = 48;

/// A run, with the disk that it began with.
#[derive(Debug)]
pub(crate) struct Precedent<T> {
    disk: Disk,
    footprint: Footprint,
    pub(crate) inputs: Inputs,
    pub(crate) result: T,
}

/// Runs of one program, the most recently used one first.
#[derive(Debug, Default)]
pub(crate) struct Precedents<T> {
    runs: VecDeque<Precedent<T>>,
}

impl<T> Precedents<T> {
    /// `lookups` are those of the runs of `--state` behind the result.
    pub(crate) fn add(
        &mut self,
        disk: &Disk,
        footprint: Footprint,
        lookups: Vec<Arc<Lookups>>,
        result: T,
    ) {
        let inputs = Inputs { others: Arc::clone(&disk.others), lookups };
        self.runs.truncate(CAPACITY - 1);
        self.runs.push_front(Precedent { disk: disk.clone(), footprint, inputs, result });
    }

    /// A run that would be the same on `disk`, and would leave the same contents at each path that
    /// `is_result`.
    pub(crate) fn find(
        &mut self,
        disk: &Disk,
        is_result: &dyn Fn(&str) -> bool,
    ) -> Option<&Precedent<T>> {
        let index = self.runs.iter().position(
            |Precedent { disk: earlier, footprint, inputs, .. }| {
                let is_harmless = |change: &Difference| match (earlier.at(change), disk.at(change))
                {
                    (own, other) if own == other => true,
                    (Some(Contents::File(own)), Some(Contents::File(other))) => {
                        footprint.is_indifferent(&change.path, [own, other], is_result)
                    }
                    _ => false,
                };
                earlier.scratch_hash == disk.scratch_hash
                    && earlier.created == disk.created
                    && earlier.changes.values().chain(disk.changes.values()).all(is_harmless)
                    && inputs.are_equal_in(&disk.others)
            },
        )?;
        self.runs.make_contiguous()[..=index].rotate_right(1);
        self.runs.front()
    }
}
