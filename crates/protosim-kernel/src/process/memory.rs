//! The calls that change mappings.

use std::ops::Range;

use super::address_space::{ADDRESS_START, Area};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::descriptors::{FileId, Object, release};
use crate::fs;
use crate::kernel::Kernel;
use crate::platform::{ADDRESS_END, Backing, Change, Platform, Space};
use crate::regions::REGION_SIZE;

/// The pages that contain `length` bytes from the start of a page on.
fn pages(address: u64, length: u64) -> Result<Range<u64>, Errno> {
    if !address.is_multiple_of(PAGE) {
        return Err(Errno::EINVAL);
    }
    let end = length.checked_next_multiple_of(PAGE).and_then(|length| length.checked_add(address));
    end.filter(|end| *end <= ADDRESS_END).map(|end| address..end).ok_or(Errno::ENOMEM)
}

/// Takes the areas of a range out of the kernel's table, with their references.
fn take(call: &mut Call<'_>, range: &Range<u64>) -> Vec<Area> {
    let Kernel { tasks, files, .. } = &mut *call.kernel;
    tasks.memory(call.space).remove(range, |file| files.retain(file))
}

/// Drops the references of areas that no longer exist.
fn discard(kernel: &mut Kernel, platform: &mut dyn Platform, areas: Vec<Area>) {
    for area in areas {
        match (area.file, area.backing) {
            (Some((file, _)), _) => release(kernel, platform, file),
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
    areas.filter(|area| area.is_shared).filter_map(|area| Some(area.file?.0))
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
        discard(kernel, platform, areas.areas().cloned().collect());
    }
}

/// Replaces a range of the caller's address space.
pub(super) fn map(call: &mut Call<'_>, area: Area) {
    area.file.inspect(|(file, _)| call.kernel.files.retain(*file));
    let replaced = take(call, &area.range);
    let Area { protection, is_shared, .. } = area;
    let file = area.file.and_then(|(file, _)| fs::mirror_of(call.kernel, file));
    let change = Change::Map { protection, backing: area.backing.clone(), is_shared, file };
    call.platform.change(call.space, area.range.clone(), change);
    call.kernel.tasks.memory(call.space).insert(area);
    discard(call.kernel, call.platform, replaced);
}

pub(super) fn unmap(call: &mut Call<'_>, range: Range<u64>) {
    let areas = take(call, &range);
    call.platform.change(call.space, range, Change::Unmap);
    discard(call.kernel, call.platform, areas);
}

/// Chooses the addresses of a new mapping.
fn place(call: &mut Call<'_>, hint: u64, length: u64, flags: u64) -> Result<Range<u64>, Errno> {
    let memory = call.kernel.tasks.memory(call.space);
    if flags & (MAP_FIXED | MAP_FIXED_NOREPLACE) != 0 {
        return match pages(hint, length)? {
            range if range.start < ADDRESS_START => Err(Errno::EPERM),
            range if flags & MAP_FIXED_NOREPLACE != 0 && !memory.is_free(&range) => {
                Err(Errno::EEXIST)
            }
            range => Ok(range),
        };
    }
    let length = pages(0, length)?.end;
    let is_free = |start| pages(start, length).ok().filter(|range| memory.is_free(range));
    #[cfg_attr(target_arch = "aarch64", expect(clippy::bad_bit_mask, reason = "it lacks the flag"))]
    if flags & MAP_32BIT != 0 {
        let starts = (1 << 30..(1u64 << 31).saturating_sub(length)).step_by(1 << 16);
        return starts.filter_map(is_free).next().ok_or(Errno::ENOMEM);
    }
    is_free(hint - hint % PAGE).map_or_else(|| memory.find_free(length), Ok)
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
    match flags as u32 & MAP_TYPE {
        _ if flags & MAP_HUGETLB != 0 => Err(Errno::ENOMEM),
        MAP_SHARED_VALIDATE if flags & MAP_ANONYMOUS != 0 => Err(Errno::EINVAL),
        MAP_SHARED_VALIDATE if flags & !VALIDATED != 0 => Err(Errno::EOPNOTSUPP),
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
    let protection = protection & 7;
    let is_shared = flags & MAP_SHARED != 0;
    let file = (flags & MAP_ANONYMOUS == 0).then(|| fs::usable(call, descriptor)).transpose()?;
    if length == 0 || !offset.is_multiple_of(PAGE) {
        return Err(Errno::EINVAL.into());
    }
    check_flags(call, flags)?;
    let mut area = Area::anonymous(place(call, hint, length, flags)?, protection);
    if let Some(id) = file {
        let file = &call.kernel.files[id];
        let may_write = is_shared && protection & PROT_WRITE != 0;
        if !file.is_readable() || may_write && !file.is_writable() {
            return Err(Errno::EACCES.into());
        }
        if !matches!(file.object, Object::Node(_)) {
            return Err(Errno::ENODEV.into());
        }
        area.backing = fs::map(call, id, offset, may_write)?;
        area.file = (area.backing != Backing::Anonymous).then_some((id, offset));
    }
    // A region ends where the next one begins.
    let needs_region = is_shared && area.backing == Backing::Anonymous;
    let end = area.file.map_or(length, |_| offset.saturating_add(length));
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

/// The areas of a range without gaps.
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
    let protection = bits & 7;
    let writes = |area: &&Area| area.is_shared && protection & PROT_WRITE != 0;
    for (file, offset) in areas.iter().filter(writes).filter_map(|area| area.file) {
        if !call.kernel.files[file].is_writable() {
            return Err(Errno::EACCES.into());
        }
        fs::map(call, file, offset, true).map_err(|_| Errno::EACCES)?;
    }
    if !range.is_empty() {
        for area in take(call, &range) {
            call.kernel.tasks.memory(call.space).insert(Area { protection, ..area });
        }
        call.platform.change(call.space, range, Change::Protect(protection));
    }
    Ok(0)
}

pub(crate) fn madvise(call: &mut Call<'_>, address: u64, length: u64, advice: u32) -> Outcome {
    let (range, areas) = mapped(call, address, length)?;
    match advice {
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
    (address, old_length): (u64, u64),
    length: u64,
    flags: u64,
    target: u64,
) -> Outcome {
    if flags as u32 & MREMAP_DONTUNMAP != 0 || old_length == 0 {
        return Err(call.unsupported("that keeps the old mapping", Errno::EINVAL));
    } else if !matches!(flags, 0 | MREMAP_MAYMOVE | 3) || length == 0 {
        return Err(Errno::EINVAL.into());
    }
    let old = pages(address, old_length)?;
    let length = pages(0, length)?.end;
    let memory = call.kernel.tasks.memory(call.space);
    let area = memory.area_at(address).filter(|area| old.end <= area.range.end);
    let shared_offset = area.ok_or(Errno::EFAULT)?.shared_offset(address);
    if shared_offset.is_some_and(|offset| offset % REGION_SIZE + length > REGION_SIZE) {
        return Err(Errno::ENOMEM.into());
    }
    let new = if flags & MREMAP_FIXED != 0 {
        let new = pages(target, length).ok().filter(|new| new.start >= ADDRESS_START);
        new.filter(|new| new.end <= old.start || old.end <= new.start).ok_or(Errno::EINVAL)?
    } else if address + length <= old.end || memory.is_free(&(old.end..address + length)) {
        address..address + length
    } else if flags & MREMAP_MAYMOVE != 0 {
        memory.find_free(length)?
    } else {
        return Err(Errno::ENOMEM.into());
    };
    let area = take(call, &old).pop().expect("the range is one area");
    let replaced = take(call, &new);
    call.platform.change(call.space, old, Change::Resize(new.clone()));
    call.kernel.tasks.memory(call.space).insert(Area { range: new.clone(), ..area });
    discard(call.kernel, call.platform, replaced);
    Ok(new.start)
}

pub(crate) fn msync(call: &mut Call<'_>, address: u64, length: u64, flags: u64) -> Outcome {
    if flags & !7 != 0 || flags & 5 == 5 {
        return Err(Errno::EINVAL.into());
    }
    let (_, areas) = mapped(call, address, length)?;
    let synced = areas.iter().filter(|area| area.is_shared && flags & MS_SYNC != 0);
    for (file, _) in synced.filter_map(|area| area.file).skip(call.attempt.progress as usize) {
        fs::sync_mapping(call, file)?;
        call.attempt.progress += 1;
    }
    Ok(0)
}

/// All pages count as resident, because the truth would depend on the host.
pub(crate) fn mincore(call: &mut Call<'_>, address: u64, length: u64, result: u64) -> Outcome {
    let (range, _) = mapped(call, address, length)?;
    let count = (range.end - range.start) / PAGE;
    call.kernel.tasks.memory(call.space).check(result, count, true)?;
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
