//! The memory syscalls: `mmap`, `munmap`, `mprotect`, `mremap`, `brk` and their relatives.
//!
//! Each change is made twice: in the kernel's table of [`Area`]s, and in the real process, through
//! the platform. Memory that processes share lives in a *region*, a fixed-size slice of the
//! machine's shared memory. An anonymous region is freed with its last mapping.

use std::ops::Range;

use super::address_space::{ADDRESS_START, Area, MappedFile, is_available};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::descriptors::{FileId, Object, release};
use crate::fs;
use crate::kernel::Kernel;
use crate::platform::{ADDRESS_END, Backing, Change, Platform, Space};
use crate::regions::REGION_SIZE;

const PROT_ALL: u32 = PROT_READ | PROT_WRITE | PROT_EXEC;

/// `MAP_32BIT` puts mappings into the second gigabyte. Free space is searched in steps.
const LOW_ADDRESSES: Range<u64> = 1 << 30..1 << 31;
const LOW_ADDRESS_STEP: usize = 1 << 16;

/// The range of `length` bytes at a page-aligned address, rounded up to whole pages.
fn pages(address: u64, length: u64) -> Result<Range<u64>, Errno> {
    if !address.is_multiple_of(PAGE) {
        return Err(Errno::EINVAL);
    }
    let end = length.checked_next_multiple_of(PAGE).and_then(|length| length.checked_add(address));
    end.map(|end| address..end).filter(is_available).ok_or(Errno::ENOMEM)
}

/// Takes the areas of a range out of the kernel's table, with their references.
fn take_areas(call: &mut Call<'_>, range: &Range<u64>) -> Vec<Area> {
    let Kernel { tasks, files, .. } = &mut *call.kernel;
    tasks.memory(call.space).remove(range, |file| files.retain(file))
}

/// Drops the references of areas that no longer exist.
fn release_areas(kernel: &mut Kernel, platform: &mut dyn Platform, areas: Vec<Area>) {
    for area in areas {
        match (area.file, area.backing) {
            (Some(file), _) => release(kernel, platform, file.id),
            (None, Backing::Shared(offset)) => free_region(kernel, platform, offset),
            (None, Backing::Anonymous | Backing::Host(..)) => {}
        }
    }
}

/// The number of address spaces that map a part of the region with this offset.
pub(super) fn users_of_region(kernel: &Kernel, offset: u64) -> usize {
    let is_inside = |area: &Area| {
        area.shared_offset(area.range.start)
            .is_some_and(|at| at / REGION_SIZE == offset / REGION_SIZE)
    };
    kernel.tasks.spaces.values().filter(|space| space.areas().any(is_inside)).count()
}

/// The open files behind all shared mappings.
pub(crate) fn shared_files(kernel: &Kernel) -> impl Iterator<Item = FileId> {
    let areas = kernel.tasks.spaces.values().flat_map(super::AddressSpace::areas);
    areas.filter(|area| area.is_shared).filter_map(|area| Some(area.file?.id))
}

/// Frees the anonymous shared memory around an offset, unless it is still in use.
pub(super) fn free_region(kernel: &mut Kernel, platform: &mut dyn Platform, offset: u64) {
    let start = offset - offset % REGION_SIZE;
    if users_of_region(kernel, start) == 0 && !kernel.tasks.segments.has_region(start) {
        kernel.regions.free(platform, start);
    }
}

/// Frees an address space, unless a process still uses it.
pub(super) fn release_space(kernel: &mut Kernel, platform: &mut dyn Platform, space: Space) {
    if kernel.tasks.processes.values().all(|process| process.space != space) {
        let areas = kernel.tasks.spaces.remove(&space).expect("the address space exists");
        platform.destroy(space);
        fs::aio::release_space(kernel, platform, space);
        release_areas(kernel, platform, areas.areas().cloned().collect());
    }
}

/// Replaces a range of the caller's address space.
pub(super) fn map(call: &mut Call<'_>, area: Area) {
    if let Some(file) = area.file {
        call.kernel.files.retain(file.id);
    }

    let replaced = take_areas(call, &area.range);
    let Area { protection, is_shared, .. } = area;
    let file = area.file.and_then(|file| fs::mirror_of(call.kernel, file.id));
    let change = Change::Map { protection, backing: area.backing.clone(), is_shared, file };
    call.platform.change(call.space, area.range.clone(), change);
    call.kernel.tasks.memory(call.space).insert(area);

    // This comes last, so that a region which the new area maps again is not freed.
    release_areas(call.kernel, call.platform, replaced);
}

pub(super) fn unmap(call: &mut Call<'_>, range: Range<u64>) {
    let areas = take_areas(call, &range);
    call.platform.change(call.space, range, Change::Unmap);
    release_areas(call.kernel, call.platform, areas);
}

/// Chooses the addresses of a new mapping.
fn choose_range(
    call: &mut Call<'_>,
    hint: u64,
    length: u64,
    flags: u64,
) -> Result<Range<u64>, Errno> {
    let memory = call.kernel.tasks.memory(call.space);
    if flags & (MAP_FIXED | MAP_FIXED_NOREPLACE) != 0 {
        let range = pages(hint, length)?;
        if range.start < ADDRESS_START {
            return Err(Errno::EPERM);
        }
        if flags & MAP_FIXED_NOREPLACE != 0 && !memory.is_free(&range) {
            return Err(Errno::EEXIST);
        }
        return Ok(range);
    }

    let length = pages(0, length)?.end;
    let free_range_at = |start| pages(start, length).ok().filter(|range| memory.is_free(range));
    #[cfg_attr(target_arch = "aarch64", expect(clippy::bad_bit_mask, reason = "it lacks the flag"))]
    if flags & MAP_32BIT != 0 {
        let starts = LOW_ADDRESSES.start..LOW_ADDRESSES.end.saturating_sub(length);
        return starts.step_by(LOW_ADDRESS_STEP).find_map(free_range_at).ok_or(Errno::ENOMEM);
    }

    match free_range_at(hint - hint % PAGE) {
        Some(range) => Ok(range),
        None => memory.find_free(length),
    }
}

fn check_flags(call: &mut Call<'_>, flags: u64) -> Result<(), Errno> {
    const HINTS: u32 = MAP_DENYWRITE
        | MAP_EXECUTABLE
        | MAP_LOCKED
        | MAP_NONBLOCK
        | MAP_NORESERVE
        | MAP_POPULATE
        | MAP_STACK;
    const VALIDATED: u64 = (MAP_TYPE | HINTS) as u64 | MAP_FIXED | MAP_32BIT;

    if flags as u32 & MAP_GROWSDOWN != 0 {
        call.kernel.unsupported("growth of a mapping with MAP_GROWSDOWN".to_owned());
    }

    // The machine has no huge pages reserved.
    if flags & MAP_HUGETLB != 0 {
        return Err(Errno::ENOMEM);
    }

    // `mmap(2)` ignores unknown flags, except with `MAP_SHARED_VALIDATE`.
    match flags as u32 & MAP_TYPE {
        MAP_SHARED_VALIDATE if flags & MAP_ANONYMOUS != 0 => Err(Errno::EINVAL),
        MAP_SHARED_VALIDATE if flags & !VALIDATED != 0 => Err(Errno::EOPNOTSUPP),
        // `MAP_SHARED` is 1, and `MAP_PRIVATE` is 2.
        1..=MAP_SHARED_VALIDATE => Ok(()),
        _ => Err(Errno::EINVAL),
    }
}

pub(crate) fn mmap(
    call: &mut Call<'_>,
    (hint, length): (u64, u64),
    protection: u32,
    flags: u64,
    (descriptor, offset): (u64, u64),
) -> Outcome {
    let protection = protection & PROT_ALL;
    let is_shared = flags & MAP_SHARED != 0;
    let file = if flags & MAP_ANONYMOUS == 0 { Some(fs::usable(call, descriptor)?) } else { None };
    if length == 0 || !offset.is_multiple_of(PAGE) {
        return Err(Errno::EINVAL.into());
    }

    check_flags(call, flags)?;
    let mut area = Area::anonymous(choose_range(call, hint, length, flags)?, protection);
    if let Some(id) = file {
        let file = &call.kernel.files[id];
        let may_write = is_shared && protection & PROT_WRITE != 0;
        if !file.is_readable() || may_write && !file.is_writable() {
            return Err(Errno::EACCES.into());
        }
        if !matches!(file.object, Object::Node(_)) {
            return Err(Errno::ENODEV.into());
        }
        if protection & PROT_EXEC != 0 && fs::is_noexec(call.kernel, id) {
            return Err(Errno::EPERM.into());
        }

        area.backing = fs::map(call, id, offset, may_write)?;
        // A mapping of `/dev/zero` is anonymous.
        if area.backing != Backing::Anonymous {
            area.file = Some(MappedFile { id, offset });
        }
    }

    // A region ends where the next one begins.
    let needs_region = is_shared && area.backing == Backing::Anonymous;
    let end = if area.file.is_some() { offset.saturating_add(length) } else { length };
    if end > REGION_SIZE && (needs_region || matches!(area.backing, Backing::Shared(_))) {
        return Err(call.unsupported("of more than 16 TiB of shared memory", Errno::ENOMEM));
    }
    if needs_region {
        area.backing = Backing::Shared(call.kernel.regions.allocate()?);
    }

    let address = area.range.start;
    map(call, Area { is_shared, ..area });
    Ok(address)
}

pub(crate) fn munmap(call: &mut Call<'_>, address: u64, length: u64) -> Outcome {
    let range = pages(address, length).ok().filter(|range| !range.is_empty());
    unmap(call, range.ok_or(Errno::EINVAL)?);
    Ok(0)
}

/// The pages of a range, and the areas that overlap it. Fails with `ENOMEM` if any page is
/// unmapped.
fn mapped(
    call: &mut Call<'_>,
    address: u64,
    length: u64,
) -> Result<(Range<u64>, Vec<Area>), Errno> {
    let range = pages(address, length)?;
    let memory = call.kernel.tasks.memory(call.space);
    let areas = memory.overlapping(&range).cloned().collect();
    if memory.covers(&range, |_| true) { Ok((range, areas)) } else { Err(Errno::ENOMEM) }
}

pub(crate) fn mprotect(call: &mut Call<'_>, address: u64, length: u64, bits: u32) -> Outcome {
    if bits & !(PROT_READ | PROT_WRITE | PROT_EXEC | PROT_SEM | PROT_GROWSDOWN) != 0 {
        return Err(Errno::EINVAL.into());
    }

    let (range, areas) = mapped(call, address, length)?;
    let protection = bits & PROT_ALL;

    // A shared mapping becomes writable only if its file could have been mapped that way.
    let writes = |area: &&Area| area.is_shared && protection & PROT_WRITE != 0;
    for MappedFile { id: file, offset } in areas.iter().filter(writes).filter_map(|area| area.file)
    {
        if !call.kernel.files[file].is_writable() {
            return Err(Errno::EACCES.into());
        }
        fs::map(call, file, offset, true).map_err(|_| Errno::EACCES)?;
    }

    if !range.is_empty() {
        for area in take_areas(call, &range) {
            call.kernel.tasks.memory(call.space).insert(Area { protection, ..area });
        }
        call.platform.change(call.space, range, Change::Protect(protection));
    }
    Ok(0)
}

pub(crate) fn madvise(call: &mut Call<'_>, address: u64, length: u64, advice: u32) -> Outcome {
    let (range, areas) = mapped(call, address, length)?;
    match advice {
        // `madvise(2)`: `MADV_FREE` needs private anonymous memory, and `MADV_REMOVE` shared
        // memory.
        MADV_FREE if areas.iter().any(|area| area.backing != Backing::Anonymous) => {
            Err(Errno::EINVAL.into())
        }
        MADV_REMOVE if areas.iter().any(|area| !area.is_shared) => Err(Errno::EINVAL.into()),
        MADV_REMOVE if areas.iter().all(|area| area.file.is_none()) => {
            for area in areas {
                let ends = [range.start.max(area.range.start), range.end.min(area.range.end)];
                let [start, end] = ends.map(|address| area.shared_offset(address).unwrap_or(0));
                call.platform.clear_shared(start..end);
            }
            Ok(0)
        }
        // `MADV_FREE` would leave it to the host whether a page keeps its contents.
        MADV_DONTNEED | MADV_FREE if !range.is_empty() => {
            call.platform.change(call.space, range, Change::Discard);
            Ok(0)
        }
        // Hints that change no bytes. A child of `fork` gets pages that it was not meant to have.
        MADV_NORMAL..=MADV_DONTNEED
        | MADV_FREE
        | MADV_DONTFORK..=MADV_DODUMP
        | MADV_COLD..=MADV_POPULATE_WRITE
        | MADV_COLLAPSE => Ok(0),
        // Libraries probe for `MADV_WIPEONFORK` and guard regions, and for the refusal of nonsense.
        MADV_WIPEONFORK | MADV_KEEPONFORK | MADV_GUARD_INSTALL | MADV_GUARD_REMOVE | u32::MAX => {
            Err(Errno::EINVAL.into())
        }
        _ => Err(call.unsupported(advice, Errno::EINVAL)),
    }
}

pub(crate) fn mremap(
    call: &mut Call<'_>,
    address: u64,
    old_length: u64,
    length: u64,
    flags: u64,
    target: u64,
) -> Outcome {
    const MOVE_TO_TARGET: u64 = MREMAP_MAYMOVE | MREMAP_FIXED;

    if flags as u32 & MREMAP_DONTUNMAP != 0 || old_length == 0 {
        return Err(call.unsupported("that keeps the old mapping", Errno::EINVAL));
    }
    if !matches!(flags, 0 | MREMAP_MAYMOVE | MOVE_TO_TARGET) || length == 0 {
        return Err(Errno::EINVAL.into());
    }

    let old = pages(address, old_length)?;
    let length = pages(0, length)?.end;
    let memory = call.kernel.tasks.memory(call.space);
    let area = memory.area_at(address).filter(|area| old.end <= area.range.end);
    let shared_offset = area.ok_or(Errno::EFAULT)?.shared_offset(address);

    // A shared mapping must not grow into the next region.
    if shared_offset.is_some_and(|offset| offset % REGION_SIZE + length > REGION_SIZE) {
        return Err(Errno::ENOMEM.into());
    }

    let new = if flags & MREMAP_FIXED != 0 {
        let new = pages(target, length).or(Err(Errno::EINVAL))?;
        let overlaps = new.start < old.end && old.start < new.end;
        if new.start < ADDRESS_START || overlaps {
            return Err(Errno::EINVAL.into());
        }
        new
    } else if address + length <= old.end || memory.is_free(&(old.end..address + length)) {
        address..address + length
    } else if flags & MREMAP_MAYMOVE != 0 {
        memory.find_free(length)?
    } else {
        return Err(Errno::ENOMEM.into());
    };

    let area = take_areas(call, &old).pop().expect("the range is one area");
    let replaced = take_areas(call, &new);
    call.platform.change(call.space, old, Change::Resize(new.clone()));
    call.kernel.tasks.memory(call.space).insert(Area { range: new.clone(), ..area });
    release_areas(call.kernel, call.platform, replaced);
    Ok(new.start)
}

/// `msync(2)`. Each sync blocks, so `attempt.progress` counts the areas that are done.
pub(crate) fn msync(call: &mut Call<'_>, address: u64, length: u64, flags: u64) -> Outcome {
    const BOTH_MODES: u64 = MS_SYNC | MS_ASYNC as u64;
    const KNOWN_FLAGS: u64 = BOTH_MODES | MS_INVALIDATE as u64;

    if flags & !KNOWN_FLAGS != 0 || flags & BOTH_MODES == BOTH_MODES {
        return Err(Errno::EINVAL.into());
    }

    let (_, areas) = mapped(call, address, length)?;
    if flags & MS_SYNC == 0 {
        return Ok(0);
    }

    let files = areas.iter().filter(|area| area.is_shared).filter_map(|area| area.file);
    for file in files.skip(call.attempt.progress as usize) {
        fs::sync_mapping(call, file.id)?;
        call.attempt.progress += 1;
    }
    Ok(0)
}

/// All pages count as resident, because the truth would depend on the host.
pub(crate) fn mincore(call: &mut Call<'_>, address: u64, length: u64, result: u64) -> Outcome {
    let (range, _) = mapped(call, address, length)?;
    let count = (range.end - range.start) / PAGE;
    // Check the buffer before allocating one of the same size.
    call.kernel.tasks.memory(call.space).check_writable(result, count)?;
    call.write(result, &vec![1; count as usize])?;
    Ok(0)
}

/// Nothing is ever swapped out, so a lock only checks its arguments.
pub(crate) fn mlock(call: &mut Call<'_>, address: u64, length: u64, flags: u32) -> Outcome {
    if flags & !MLOCK_ONFAULT != 0 {
        return Err(Errno::EINVAL.into());
    }
    mapped(call, address - address % PAGE, length.saturating_add(address % PAGE))?;
    Ok(0)
}

pub(crate) fn mlockall(flags: u32) -> Outcome {
    let is_valid = (1..=MCL_CURRENT | MCL_FUTURE).contains(&(flags & !MCL_ONFAULT));
    if is_valid { Ok(0) } else { Err(Errno::EINVAL.into()) }
}

/// Moves the end of the heap. The raw `brk(2)` has no errors: on failure, it returns the old end.
pub(crate) fn brk(call: &mut Call<'_>, end: u64) -> Outcome {
    let memory = call.kernel.tasks.memory(call.space);
    let heap = memory.heap.clone();
    if !(heap.start..ADDRESS_END).contains(&end) {
        return Ok(heap.end);
    }

    let old = heap.end.next_multiple_of(PAGE);
    let new = end.next_multiple_of(PAGE);
    if new > old && !memory.is_free(&(old..new)) {
        return Ok(heap.end);
    }

    memory.heap.end = end;
    if new > old {
        map(call, Area::anonymous(old..new, PROT_READ | PROT_WRITE));
    } else if new < old {
        unmap(call, new..old);
    }
    Ok(end)
}
