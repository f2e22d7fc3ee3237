//! A copy of the read-only parts of the simulator's executable, for stubs.

use std::alloc::Layout;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use protosim_kernel::platform::{ADDRESS_END, VECTOR_AREAS};

use super::arena::{self, Region};
use super::context;
use crate::native::huge_pages::HUGE_PAGE;
use crate::native::mailbox::ARENA;

pub(super) struct Text {
    /// All addresses of the simulator that a guest could want too, with room for `brk`.
    pub(super) extent: Range<u64>,
    /// The addresses of the original, and the place of the copy in the arena.
    pub(super) range: Range<u64>,
    pub(super) offset: u64,
}

/// How far libc's heap may grow. Only the main thread uses it.
const HEAP_MAX: u64 = 8 << 30;

impl Text {
    /// `None` if a worker could take the memory of a guest for its own.
    pub(super) fn copy() -> Option<Self> {
        let maps = std::fs::read_to_string("/proc/self/maps").ok()?;
        let parse = |line| {
            let [range, mode, offset, _, inode, ..] = Vec::from_iter(str::split(line, ' '))[..]
            else {
                return None;
            };
            let (start, end) = range.split_once('-')?;
            Some((
                u64::from_str_radix(start, 16).ok()?..u64::from_str_radix(end, 16).ok()?,
                mode,
                inode,
                u64::from_str_radix(offset, 16).ok()?,
            ))
        };
        let all: Vec<_> = maps.lines().map(parse).collect::<Option<_>>()?;
        // The executable and its heap come before the arena, and all else after it.
        let low = &all[..all.partition_point(|(range, ..)| range.start < ARENA)];
        let own = low.iter().find(|it| it.0.contains(&(Self::copy as *const () as u64)))?.2;
        let extent = low.first()?.0.start..low.last()?.0.end + HEAP_MAX;
        let meets_stub = extent.start < VECTOR_AREAS.end && ADDRESS_END < extent.end;
        if meets_stub || low.iter().any(|it| ![own, "0"].contains(&it.2)) {
            return None;
        }
        let constant = low.iter().take_while(|it| it.2 == own && it.1.starts_with("r-"));
        let constant: Vec<_> = constant.map(|(range, .., offset)| (range, *offset)).collect();
        // The loader changes only the last part.
        let ((last, _), unchanged) = constant.split_last()?;
        let start = unchanged.first()?.0.start;
        // The copy is aligned like the original, so that stubs can map its huge pages.
        let base = start - start % HUGE_PAGE;
        let layout =
            Layout::from_size_align((last.end - base) as usize, HUGE_PAGE as usize).ok()?;
        let copy = Region::get(0).heap.allocate(layout) as u64;
        let offset = arena::offset(copy)? + (start - base);
        let target = |range: &Range<u64>| (copy + (range.start - base), range.end - range.start);
        // Reading the mappings would keep all their pages resident, although few are ever used.
        let file = File::open("/proc/self/exe").ok()?;
        for (range, offset) in unchanged {
            let (to, size) = target(range);
            // SAFETY: the memory is a part of a file, and nobody else has the copy yet.
            let bytes = unsafe { std::slice::from_raw_parts_mut(to as *mut u8, size as usize) };
            file.read_exact_at(bytes, *offset).ok()?;
        }
        let (to, size) = target(last);
        // SAFETY: as above, and the executable stays mapped.
        let words = unsafe {
            context::copy(to, last.start, size);
            std::slice::from_raw_parts_mut(to as *mut u64, size as usize / 8)
        };
        patch(words).then_some(Self { extent, range: start..last.end, offset })
    }
}

/// Replaces those functions of libc that the compiler calls everywhere. Returns whether the words
/// include the global offset table.
fn patch(words: &mut [u64]) -> bool {
    let pairs = context::replacements();
    let is_table = pairs.iter().all(|(old, _)| words.contains(old));
    for (old, new) in pairs {
        words.iter_mut().filter(|word| **word == old).for_each(|word| *word = new);
    }
    is_table
}
