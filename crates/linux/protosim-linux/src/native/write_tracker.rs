//! Finds the shared memory that a process writes to, by write-protecting its shared mappings.
//!
//! The first write to a *chunk* faults. The simulator then *unprotects* that chunk, notes it as
//! dirty, and repeats the instruction. The program notices nothing. Soft-dirty bits and
//! `userfaultfd` would avoid the signal, but many hosts and containers lack them.
//!
//! An *offset* is a position in the machine's shared memory.

use std::ops::Range;

use nix::libc::{PROT_EXEC, PROT_READ, PROT_WRITE};
use protosim_kernel::platform::Failure;
use rangemap::RangeMap;
use serde::{Deserialize, Serialize};

use super::mapping::mprotect;
use super::shared_memory::{SharedMemory, chunks_around, intersection};
use super::stub::Stub;

/// Each unprotected range splits a mapping, and Linux allows a process about 65,000 mappings.
const UNPROTECTED_MAX: usize = 8192;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SharedMapping {
    /// An offset minus its address, with wrapping. It stays the same when the mapping is split.
    displacement: u64,
    /// The protection that the program has asked for.
    pub(super) protection: u32,
}

impl SharedMapping {
    pub(super) const fn new(address: u64, offset: u64, protection: u32) -> Self {
        Self { displacement: offset.wrapping_sub(address), protection }
    }

    pub(super) const fn offsets(self, addresses: &Range<u64>) -> Range<u64> {
        addresses.start.wrapping_add(self.displacement)
            ..addresses.end.wrapping_add(self.displacement)
    }

    const fn is_writable(self) -> bool {
        self.protection & PROT_WRITE as u32 != 0
    }

    /// The inspection of generated code controls the protection of such a mapping. So it is never
    /// write-protected, and is always dirty if it is writable.
    pub(super) const fn is_code(self) -> bool {
        self.protection & PROT_EXEC as u32 != 0
    }
}

/// The state of one process. A fork inherits it, along with the real protections.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct WriteTracker {
    pub(super) mappings: RangeMap<u64, SharedMapping>,
    /// The parts of the `mappings` to which the process can really write.
    unprotected: RangeMap<u64, SharedMapping>,
    /// The offsets that have become writable since the last [`report`].
    unreported: Vec<Range<u64>>,
    /// The offsets to which queued requests may write.
    queued: Vec<Range<u64>>,
    /// The last [`SharedMemory::epoch`] in which all unprotected memory was dirty.
    #[serde(skip)]
    epoch: Option<u64>,
}

impl WriteTracker {
    /// Takes note that a range is no longer mapped.
    pub(super) fn remove(&mut self, range: &Range<u64>) {
        if !range.is_empty() {
            self.mappings.remove(range.clone());
            self.unprotected.remove(range.clone());
        }
    }

    fn add_unprotected(&mut self, range: Range<u64>, mapping: SharedMapping) {
        self.unreported.push(mapping.offsets(&range));
        self.unprotected.insert(range, mapping);
    }

    /// The parts of a range that are shared.
    fn within(&self, range: &Range<u64>) -> Vec<(Range<u64>, SharedMapping)> {
        let mappings = self.mappings.overlapping(range);
        mappings.map(|(whole, mapping)| (intersection(whole, range), *mapping)).collect()
    }
}

/// Starts to track a range that has just been mapped with the program's protection.
pub(super) fn track(
    stub: &mut Stub,
    range: Range<u64>,
    mapping: SharedMapping,
) -> Result<(), Failure> {
    stub.writes.unprotected.remove(range.clone());
    stub.writes.mappings.insert(range.clone(), mapping);
    if !mapping.is_writable() {
        return Ok(());
    }
    if mapping.is_code() {
        stub.writes.add_unprotected(range, mapping);
        return Ok(());
    }
    mprotect(stub, &range, PROT_READ as u32)
}

/// Follows the program's own `mprotect`.
pub(super) fn change_protection(
    stub: &mut Stub,
    range: &Range<u64>,
    protection: u32,
) -> Result<(), Failure> {
    for (part, mapping) in stub.writes.within(range) {
        track(stub, part, SharedMapping { protection, ..mapping })?;
    }
    Ok(())
}

/// Allows the writes to a range that the program itself allows. Returns whether any were prevented.
pub(super) fn unprotect(stub: &mut Stub, address: u64, length: u64) -> Result<bool, Failure> {
    let range = address..address.saturating_add(length);
    if range.is_empty() || !stub.writes.mappings.overlaps(&range) {
        return Ok(false);
    }

    let mut has_changed = false;
    for (part, mapping) in stub.writes.within(&range) {
        if !mapping.is_writable() {
            continue;
        }
        stub.writes.queued.push(mapping.offsets(&part));
        let writes = &stub.writes;
        let (whole, _) = writes.mappings.get_key_value(&part.start).expect("it is mapped");
        let wanted = if writes.unprotected.len() < UNPROTECTED_MAX {
            // Chunks are aligned in the shared memory, and not in the address space.
            let mapped = mapping.offsets(whole);
            let chunks = intersection(&chunks_around(&mapping.offsets(&part)), &mapped);
            whole.start + (chunks.start - mapped.start)..whole.start + (chunks.end - mapped.start)
        } else {
            whole.clone()
        };

        // Only the gaps change, because a debugger may be watching an unprotected page.
        let gaps: Vec<_> = writes.unprotected.gaps(&wanted).collect();
        for gap in gaps {
            mprotect(stub, &gap, mapping.protection)?;
            stub.writes.add_unprotected(gap, mapping);
            has_changed = true;
        }
    }
    Ok(has_changed)
}

/// Protects the memory that has become clean since the process was last used.
pub(super) fn protect_clean(stub: &mut Stub, memory: &SharedMemory) -> Result<(), Failure> {
    if stub.writes.epoch.replace(memory.epoch()) == Some(memory.epoch()) {
        return Ok(());
    }

    // Another fork of the machine may have run while these requests were waiting.
    stub.writes.unreported.extend_from_slice(&stub.writes.queued);
    for (range, mapping) in stub.writes.unprotected.clone() {
        if !memory.is_marked_written(&mapping.offsets(&range)) {
            track(stub, range, mapping)?;
        }
    }
    Ok(())
}

/// Marks the memory as dirty that has become writable while the process was used.
pub(super) fn report(stub: &mut Stub, memory: &mut SharedMemory) {
    while let Some(offsets) = stub.writes.unreported.pop() {
        memory.mark_written(&offsets);
    }
    if !stub.has_requests() {
        stub.writes.queued.clear();
    }
}
