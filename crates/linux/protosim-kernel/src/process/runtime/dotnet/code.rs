//! Notices when a thread enters JIT-compiled code, by making that code non-executable.
//!
//! Such memory is *guarded*. Only the platform's protection changes, and not the kernel's table of
//! mappings, so the program cannot see it.

use std::ops::Range;

use crate::abi::*;
use crate::call::Call;
use crate::platform::{Change, Trap};
use crate::process::address_space::{AddressSpace, Area};

/// The runtime maps its call stubs in blocks of up to this size.
const STUB_BLOCK_MAX: u64 = 64 << 10;

/// Adjacent areas of generated code with the same protection. A code heap grows page by page.
#[derive(Clone, Debug)]
pub(super) struct Block {
    pub(super) range: Range<u64>,
    protection: u32,
    is_shared: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Guards {
    /// The program may have changed these mappings since, which ends the guard of that part.
    ranges: Vec<Range<u64>>,
}

impl Guards {
    pub(super) fn add(&mut self, call: &mut Call<'_>, blocks: &[Block]) {
        for Block { range, protection, .. } in blocks {
            if !self.ranges.contains(range) {
                self.ranges.push(range.clone());
                let change = Change::Protect(protection & !PROT_EXEC);
                call.platform.change(call.space, range.clone(), change);
            }
        }
    }

    pub(super) fn remove_all(&mut self, call: &mut Call<'_>) {
        for range in std::mem::take(&mut self.ranges) {
            restore(call, &range);
        }
    }

    /// Returns whether a guard may have caused the trap, and removes that guard. If the program is
    /// to blame after all, the instruction faults again.
    pub(super) fn remove_after(&mut self, call: &mut Call<'_>, trap: &Trap) -> bool {
        let Trap::Fault { signal, address, .. } = trap else { return false };
        if u32::from(*signal) != SIGSEGV {
            return false;
        }
        let hit = Vec::from_iter(self.ranges.extract_if(.., |range| range.contains(address)));
        for range in &hit {
            restore(call, range);
        }
        !hit.is_empty()
    }
}

fn restore(call: &mut Call<'_>, range: &Range<u64>) {
    for block in generated_blocks(call.kernel.tasks.memory(call.space).overlapping(range)) {
        call.platform.change(call.space, block.range, Change::Protect(block.protection));
    }
}

/// The blocks that have compiled methods.
///
/// The others have call stubs and the garbage collector's write barrier. Precompiled code passes
/// through those all the time, so a guard there would slow down the whole class library.
pub(super) fn code_heaps(memory: &AddressSpace) -> Vec<Block> {
    let mut blocks = generated_blocks(memory.areas());
    blocks.retain(|Block { range, is_shared, .. }| {
        // Unless a heap is full, the rest of its reservation follows it.
        let next = memory.area_at(range.end);
        let can_grow =
            next.is_some_and(|next| next.protection == 0 && next.is_shared == *is_shared);
        can_grow || range.end - range.start > STUB_BLOCK_MAX
    });
    blocks
}

fn generated_blocks<'a>(areas: impl Iterator<Item = &'a Area>) -> Vec<Block> {
    let mut blocks = Vec::<Block>::new();
    for Area { range, protection, is_shared, file, .. } in areas {
        // The runtime writes its code through a second mapping of shared memory, unless the user
        // has turned that off. Libraries are private mappings of files.
        let is_library = file.is_some() && !is_shared;
        if protection & PROT_EXEC == 0 || is_library {
            continue;
        }
        match blocks.last_mut() {
            Some(last) if last.range.end == range.start && last.protection == *protection => {
                last.range.end = range.end;
            }
            Some(_) | None => blocks.push(Block {
                range: range.clone(),
                protection: *protection,
                is_shared: *is_shared,
            }),
        }
    }
    blocks
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::platform::Backing;

    #[test]
    fn code_heaps_are_large_or_followed_by_their_reservation() {
        const CODE: u32 = PROT_READ | PROT_EXEC;
        let shared = |range: Range<u64>, protection| Area {
            is_shared: true,
            backing: Backing::Shared(range.start),
            ..Area::anonymous(range, protection)
        };
        let mut memory = AddressSpace::default();
        for area in [
            // The write barrier.
            shared(0x10_0000..0x10_1000, CODE),
            Area::anonymous(0x10_1000..0x11_0000, 0),
            // Stubs, and their targets.
            shared(0x11_0000..0x11_4000, CODE),
            shared(0x11_4000..0x11_8000, PROT_READ | PROT_WRITE),
            // A heap that has grown once, and a full one.
            shared(0x12_0000..0x12_1000, CODE),
            shared(0x12_1000..0x12_2000, CODE),
            shared(0x12_2000..0x20_0000, 0),
            shared(0x20_0000..0x28_0000, CODE),
        ] {
            memory.insert(area);
        }
        let heaps = Vec::from_iter(code_heaps(&memory).into_iter().map(|heap| heap.range));
        assert_eq!(heaps, [0x12_0000..0x12_2000, 0x20_0000..0x28_0000]);
    }
}
