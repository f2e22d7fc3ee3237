//! Where one process has code: copies of files, and code that it has generated itself.
//!
//! Generated code cannot be patched beforehand, and the JVM generates the code with which it
//! examines the CPU. A compiler must do that before anything else. So such memory is not really
//! executable until the simulator has inspected its first instructions in single steps.
//!
//! Until then it is *guarded*.

use std::ops::Range;

use nix::libc;
use rangemap::RangeMap;
use serde::{Deserialize, Serialize};

const READ: u32 = libc::PROT_READ as u32;
const EXECUTE: u32 = libc::PROT_EXEC as u32;

/// How many generated instructions of each process are inspected.
const INSPECTED_MAX: u32 = 2048;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct CodeMap {
    /// The distance from each address to its position in the host's [`Code`](super::code::Code).
    copies: RangeMap<u64, u64>,
    /// The memory that is not really executable yet, with the protection that the program wants.
    guarded: RangeMap<u64, u32>,
    /// The number of generated instructions that this process has executed in single steps.
    inspected: u32,
}

impl CodeMap {
    pub(super) fn remove(&mut self, range: &Range<u64>) {
        self.copies.remove(range.clone());
        self.guarded.remove(range.clone());
    }

    pub(super) fn add_copy(&mut self, range: &Range<u64>, position: u64) {
        self.copies.insert(range.clone(), position.wrapping_sub(range.start));
    }

    /// The parts of a range that are copies, as an address and its positions.
    pub(super) fn copies(&self, range: &Range<u64>) -> Vec<(u64, Range<u64>)> {
        let clip = |(copy, distance): (&Range<u64>, &u64)| {
            let start = copy.start.max(range.start);
            let end = copy.end.min(range.end);
            (start, start.wrapping_add(*distance)..end.wrapping_add(*distance))
        };
        self.copies.overlapping(range).map(clip).collect()
    }

    /// The position of an address, unless its code was generated.
    pub(super) fn position(&self, address: u64) -> Option<u64> {
        self.copies.get(&address).map(|distance| address.wrapping_add(*distance))
    }

    /// Notes the protection of a range. Returns its parts that must get the
    /// [guarded](Self::guarded) one instead.
    pub(super) fn protect(&mut self, range: &Range<u64>, protection: u32) -> Vec<Range<u64>> {
        self.guarded.remove(range.clone());
        if protection & EXECUTE == 0 || self.is_trusted() {
            return Vec::new();
        }
        let generated: Vec<_> = self.copies.gaps(range).collect();
        self.guarded.extend(generated.iter().map(|part| (part.clone(), protection)));
        generated
    }

    /// The real protection of guarded memory. It is readable, so that its code can be inspected.
    pub(super) const fn guarded(protection: u32) -> u32 {
        protection & !EXECUTE | READ
    }

    /// Notes that one mapping has a new range.
    pub(super) fn resize(&mut self, old: &Range<u64>, new: &Range<u64>) {
        let position = self.position(old.start);
        let guard = self.guard(old.start);
        self.remove(old);
        self.remove(new);
        if let Some(position) = position {
            self.add_copy(new, position);
        }
        if let Some((_, protection)) = guard {
            self.guarded.insert(new.clone(), protection);
        }
    }

    /// The guarded memory around an address, and the protection that the program wants.
    pub(super) fn guard(&self, address: u64) -> Option<(Range<u64>, u32)> {
        self.guarded.get_key_value(&address).map(|(range, bits)| (range.clone(), *bits))
    }

    pub(super) const fn count_inspection(&mut self) {
        self.inspected += 1;
    }

    /// Whether generated code runs freely from now on.
    pub(super) const fn is_trusted(&self) -> bool {
        self.inspected >= INSPECTED_MAX
    }
}
