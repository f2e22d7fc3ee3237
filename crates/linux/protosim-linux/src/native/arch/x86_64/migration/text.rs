//! Copies the read-only parts of the simulator's executable into the arena. Stubs map the copy at
//! the address of the original, so a worker finds its code and constants in every process.
//!
//! The copy is made once, when the first worker starts.
//!
//! Any other address of the simulator must fault in a stub. If a guest had memory there, the worker
//! would silently use that instead. So this module also finds the *reserved range*: all of the
//! simulator's addresses that a guest could want too.

use std::alloc::Layout;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use nix::libc::{self, MAP_ANONYMOUS, MAP_FIXED_NOREPLACE, MAP_PRIVATE, PROT_NONE};
use procfs_core::FromRead as _;
use procfs_core::process::{MMPermissions, MemoryMap, MemoryMaps};
use protosim_kernel::platform::RESERVED;

use super::heap::Heap;
use super::{Unavailable, arena, builtins, fork};
use crate::native::huge_pages::HUGE_PAGE;
use crate::native::mailbox::{ARENA, PAGE};
use crate::native::mapping::addresses;

/// How far libc's heap may grow by `brk`. Beyond that, `malloc` uses `mmap`.
const BRK_MAX: u64 = 8 << 30;

/// The inode of a mapping without a file.
const ANONYMOUS: u64 = 0;

pub(super) struct Text {
    /// The executable, its variables, and room for `brk`.
    pub(super) reserved_range: Range<u64>,
    /// The addresses of the original.
    pub(super) range: Range<u64>,
    /// The offset of the copy in the arena's file.
    pub(super) offset: u64,
}

impl Text {
    /// Checks the layout of this process, prepares it for workers, and makes the copy on `heap`.
    pub(super) fn copy(heap: &Heap) -> Result<Self, Unavailable> {
        // The executable and its `brk` heap must be below the arena, and everything else above it.
        let mut maps = MemoryMaps::from_file("/proc/self/maps")?.0;
        maps.retain(|map| addresses(map).start < ARENA);
        let own_code = Self::copy as *const () as u64;
        let Some(executable) = maps.iter().find(|map| addresses(map).contains(&own_code)) else {
            return Err(Unavailable::Layout("the executable is above the arena"));
        };

        if maps.iter().any(|map| map.inode != executable.inode && map.inode != ANONYMOUS) {
            return Err(Unavailable::Layout("libraries are below the arena"));
        }

        let start = addresses(&maps[0]).start;
        let reserved_range = start..addresses(&maps[maps.len() - 1]).end + BRK_MAX;
        if reserved_range.start < RESERVED.end && RESERVED.start < reserved_range.end {
            return Err(Unavailable::Layout("the executable is at the addresses of the stub"));
        }
        limit_brk(reserved_range.end)?;

        // The last read-only mapping is RELRO, which has the global offset table. It is the only
        // one that the loader has changed.
        let is_constant = |map: &&MemoryMap| {
            map.inode == executable.inode
                && map.perms.contains(MMPermissions::READ)
                && !map.perms.contains(MMPermissions::WRITE)
        };

        let constant_count = maps.iter().take_while(is_constant).count();
        let (unchanged, relro) = match &maps[..constant_count] {
            [unchanged @ .., last] if !last.perms.contains(MMPermissions::EXECUTE) => {
                (unchanged, addresses(last))
            }
            _ => return Err(Unavailable::Layout("the executable has no RELRO segment")),
        };

        // SAFETY: this is the last read-only mapping of the executable, and holds no code.
        unsafe { fork::install_wrapper(&relro)? };

        // The copy is aligned like the original, so that stubs can map its huge pages.
        let base = start - start % HUGE_PAGE;
        let size = (relro.end - base) as usize;
        let layout = Layout::from_size_align(size, HUGE_PAGE as usize).expect("it is mapped");
        let copy = heap.allocate(layout);
        let offset = arena::offset(copy as u64).ok_or(Unavailable::Layout("the arena is full"))?;
        // SAFETY: the allocation is new, and its bytes are initialized because they are in a file.
        let copy = unsafe { std::slice::from_raw_parts_mut(copy, size) };

        read_executable(unchanged, base, copy)
            .map_err(|error| Unavailable::Refused("read the executable", error))?;
        let table = &mut copy[(relro.start - base) as usize..];
        // SAFETY: both have the same size, and the executable stays mapped.
        unsafe { builtins::memmove(table.as_mut_ptr() as u64, relro.start, table.len() as u64) };
        redirect_builtins(table.as_chunks_mut().0)?;

        Ok(Self { reserved_range, range: start..relro.end, offset: offset + (start - base) })
    }
}

/// Keeps libc's heap below `end`. Linux does not let `brk` grow across another mapping.
fn limit_brk(end: u64) -> Result<(), Unavailable> {
    let page = (end - PAGE) as *mut _;
    let flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED_NOREPLACE;
    // SAFETY: with `MAP_FIXED_NOREPLACE`, no existing memory changes.
    if unsafe { libc::mmap(page, PAGE as usize, PROT_NONE, flags, -1, 0) } != page {
        return Err(Unavailable::last_os_error("limit the heap of libc"));
    }
    Ok(())
}

/// Fills `copy`, which stands for the addresses from `base` on, from the executable's file. Reading
/// the mappings themselves would keep all their pages resident, although few are ever used.
fn read_executable(maps: &[MemoryMap], base: u64, copy: &mut [u8]) -> std::io::Result<()> {
    let file = File::open("/proc/self/exe")?;
    for map in maps {
        let Range { start, end } = addresses(map);
        file.read_exact_at(&mut copy[(start - base) as usize..(end - base) as usize], map.offset)?;
    }
    Ok(())
}

/// Points the copy's global offset table to our own `memcpy` and its relatives.
fn redirect_builtins(words: &mut [[u8; 8]]) -> Result<(), Unavailable> {
    let replacements = builtins::replacements();
    // Check all of them first, because `memcpy` and `memmove` may have the same address.
    if !replacements.iter().all(|builtin| words.contains(&builtin.libc.to_ne_bytes())) {
        return Err(Unavailable::Layout("RELRO does not contain the global offset table"));
    }
    for builtin in replacements {
        for word in words.iter_mut().filter(|word| u64::from_ne_bytes(**word) == builtin.libc) {
            *word = builtin.ours.to_ne_bytes();
        }
    }
    Ok(())
}
