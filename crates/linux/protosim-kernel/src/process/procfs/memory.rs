//! `/proc/PID/maps`, `smaps`, `smaps_rollup` and `statm`, in the formats of `proc(5)`.
//!
//! Addresses and sizes come from the kernel's table of mappings. Resident sizes are made up.
//!
//! Each file has one function, which runs when a program reads it. A `Task` is the process or
//! thread of the directory, and an `Area` is one of its mappings. A zombie has none.

use super::Task;
use crate::abi::*;
use crate::fs;
use crate::process::AddressSpace;
use crate::process::address_space::{ADDRESS_START, Area, STACK_TOP};

/// The resident memory of every process, in bytes. The real one would depend on the host.
const RESIDENT: u64 = 16 << 20;

const fn size(area: &Area) -> u64 {
    area.range.end - area.range.start
}

fn areas<'a>(task: &'a Task<'_>) -> impl Iterator<Item = &'a Area> {
    task.space().into_iter().flat_map(AddressSpace::areas)
}

/// Amounts of memory, in bytes.
#[derive(Debug)]
pub(super) struct Usage {
    pub(super) total: u64,
    pub(super) resident: u64,
    pub(super) code: u64,
    pub(super) data: u64,
    pub(super) stack: u64,
}

impl Usage {
    pub(super) fn of(task: &Task<'_>) -> Self {
        let mut usage = Self { total: 0, resident: 0, code: 0, data: 0, stack: 0 };
        for area in areas(task) {
            let size = size(area);
            usage.total += size;
            if area.protection & PROT_EXEC != 0 {
                usage.code += size;
            }
            if area.range.end == STACK_TOP {
                usage.stack += size;
            } else if area.protection & PROT_WRITE != 0 && !area.is_shared {
                usage.data += size;
            }
        }
        usage.resident = RESIDENT.min(usage.total);
        usage
    }
}

pub(super) fn statm(task: &Task<'_>) -> String {
    let Usage { total, resident, code, data, stack } = Usage::of(task);
    let [total, resident, code, data] =
        [total, resident, code, data + stack].map(|bytes| bytes / PAGE);
    format!("{total} {resident} 0 {code} 0 {data} 0\n")
}

/// An area's line in `maps`, which also heads its entry in `smaps`.
fn heading(task: &Task<'_>, area: &Area) -> String {
    let allowed = |(letter, bit)| if area.protection & bit == 0 { '-' } else { letter };
    let rights = [('r', PROT_READ), ('w', PROT_WRITE), ('x', PROT_EXEC)].map(allowed);
    let rights = String::from_iter(rights);
    let sharing = if area.is_shared { 's' } else { 'p' };
    let is_heap = task.space().is_some_and(|space| area.range.contains(&space.heap.start));
    let (path, offset) = match area.file {
        Some(file) => (fs::path_of(task.kernel, file.id), file.offset),
        None if area.range.end == STACK_TOP => ("[stack]".to_owned(), 0),
        None if is_heap => ("[heap]".to_owned(), 0),
        None => (String::new(), 0),
    };

    let start = area.range.start;
    let end = area.range.end;
    let inode = u8::from(area.file.is_some());
    format!("{start:08x}-{end:08x} {rights}{sharing} {offset:08x} 00:00 {inode} {path}\n")
}

pub(super) fn maps(task: &Task<'_>) -> String {
    areas(task).map(|area| heading(task, area)).collect()
}

/// One line of `smaps` for each name, all with the same amount.
fn lines(names: &[&str], bytes: u64) -> String {
    names.iter().map(|name| format!("{name:<16}{:>8} kB\n", bytes >> 10)).collect()
}

/// The child of a fork shares one page of each writable area with its parent. Without that, Redis
/// on ARM64 takes the kernel for a broken one, and exits.
fn shared(task: &Task<'_>, area: &Area) -> u64 {
    let is_fork = task.process.is_some_and(|process| !process.has_executed);
    if is_fork && area.protection & PROT_WRITE != 0 { PAGE } else { 0 }
}

/// The lines that break down `bytes` of resident memory, of which `shared` bytes are shared.
fn residence(bytes: u64, shared: u64) -> String {
    let bytes = bytes.max(shared);
    lines(&["Rss:", "Pss:"], bytes)
        + &lines(&["Shared_Clean:"], 0)
        + &lines(&["Shared_Dirty:"], shared)
        + &lines(&["Private_Clean:"], 0)
        + &lines(&["Private_Dirty:"], bytes - shared)
        + &lines(&["Referenced:", "Anonymous:"], bytes)
        + &lines(&["AnonHugePages:", "Swap:", "SwapPss:", "Locked:"], 0)
}

/// The resident memory is attributed to the first areas.
pub(super) fn smaps(task: &Task<'_>) -> String {
    let mut left = RESIDENT;
    let describe = |area| {
        let resident = left.min(size(area));
        left -= resident;
        heading(task, area)
            + &lines(&["Size:"], size(area))
            + &lines(&["KernelPageSize:", "MMUPageSize:"], PAGE)
            + &residence(resident, shared(task, area))
    };
    areas(task).map(describe).collect()
}

pub(super) fn rollup(task: &Task<'_>) -> String {
    let shared = areas(task).map(|area| shared(task, area)).sum();
    let resident = residence(Usage::of(task).resident, shared);
    format!("{ADDRESS_START:08x}-{STACK_TOP:08x} ---p 00000000 00:00 0 [rollup]\n{resident}")
}
