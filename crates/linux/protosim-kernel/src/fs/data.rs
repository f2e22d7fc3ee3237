//! The syscalls that read and change file contents: `read`, `write`, `lseek`, `truncate`,
//! `fallocate` and the in-kernel copies.
//!
//! They work on the page cache. Each modification is an [`Edit`] that passes through [`change`],
//! which logs it as unsynced, so that a power loss can undo it.
//!
//! A change on the disk is also a *crash point*: the machine returns to the simulator, which may
//! cut the power there. A `Node` is one of the machine's own inodes, a file of the host, a file of
//! `/proc`, or an open file without a name, such as a pipe.

use super::file::{Change, Edit, SIZE_MAX};
use super::image::{SECTOR, pages};
use super::path::{At, WRITE};
use super::sync::{self, Scope};
use super::tree::{Device, Ino, Kind};
use super::{Node, Vfs};
use super::{disk, handle, host, is_assertions, mapping, node_of, usable};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::descriptors::FileId;
use crate::event::{FileChange, Written};
use crate::io;
use crate::kernel::Kernel;
use crate::process::Signal;

/// The entropy of the kernel, which is constant since Linux 5.18.
pub(super) const ENTROPY_BITS: u32 = 256;

// The most bytes that one in-kernel copy moves. Both calls may copy less than was requested.
const COPY_MAX: u64 = 1 << 26;
const COPY_TO_STREAM_MAX: u64 = 1 << 20;

/// Changes the cache of a file, without logging the edit.
pub(super) fn edit_cache(kernel: &mut Kernel, ino: Ino, edit: &Edit) {
    if let Edit::Write(_, bytes) = edit {
        // The cache and the log each get the bytes, and even a single byte may need a new page.
        kernel.host_memory.add(2 * bytes.len() as u64 + PAGE);
    }
    let now = kernel.file_clocks().realtime;
    let tree = &mut kernel.fs.tree;
    tree[ino].touch(now);
    tree[ino].is_written = true;
    tree.update(ino, |file| file.apply(edit));
}

/// Changes the cache of a file, and notes that the disk or other machines lack the change.
pub(super) fn record(kernel: &mut Kernel, ino: Ino, call: Sysno, edit: Edit) {
    edit_cache(kernel, ino, &edit);
    kernel.fs.publish_edit(ino, &edit);
    kernel.fs.footprint.note_edit(ino, &edit);
    let tree = &mut kernel.fs.tree;
    if tree[ino].is_on_disk() {
        tree.sequence += 1;
        let sequence = tree.sequence;
        tree.update(ino, |file| file.log(Change { sequence, call, edit }));
        sync::mark_dirty(kernel, ino);
    }
}

/// Applies a program's edit with all its effects: seals, inotify, mappings, the log and a crash
/// point.
fn change(call: &mut Call<'_>, ino: Ino, edit: Edit) -> Result<(), Errno> {
    change_with_flags(call, ino, edit, 0)
}

/// As [`change`], for a write with these `O_` flags.
fn change_with_flags(call: &mut Call<'_>, ino: Ino, edit: Edit, flags: u32) -> Result<(), Errno> {
    call.kernel.fs.tree.file(ino).check_edit(&edit)?;
    call.kernel.fs.notify(ino, IN_MODIFY);
    Vfs::of(call).mirror(ino, &edit);
    let syscall = call.number;
    if call.kernel.fs.tree[ino].is_on_disk() {
        let file = call.kernel.fs.tree.file(ino);
        let range = edit.range();
        let old_size = file.cache.size;
        let change = match edit {
            Edit::Write(..) => {
                let needs_space = file.holes(&range).next().is_some();
                let is_append = flags & O_APPEND != 0;
                FileChange::Write(Written { range, old_size, is_append, needs_space })
            }
            Edit::Zero(_) => FileChange::Write(Written { range, old_size, ..Written::default() }),
            Edit::Shrink(size) | Edit::Grow(size) => FileChange::Resize(size),
        };
        disk::crash_point(&mut Vfs::of(call), syscall, change, ino);
    }
    record(call.kernel, ino, syscall, edit);
    Ok(())
}

/// Checks that the caller may give a file this size, and returns the largest size that it may.
fn check_size(call: &mut Call<'_>, size: u64) -> Result<u64, Errno> {
    let limit = call.process().limits.file_size();
    // `getrlimit(2)`: exceeding `RLIMIT_FSIZE` also sends a signal.
    if size > limit {
        call.raise(Signal::XFSZ);
    }
    let limit = limit.min(SIZE_MAX);
    if size > limit { Err(Errno::EFBIG) } else { Ok(limit) }
}

fn position(kernel: &mut Kernel, id: FileId) -> &mut u64 {
    &mut handle(kernel, id).expect("the file is a node").position
}

/// ext4 and xfs refuse direct I/O unless its offset, its length and its buffer are aligned.
fn check_direct(call: &Call<'_>, id: FileId, ino: Ino, at: u64, size: usize) -> Result<(), Errno> {
    // The buffer's address is at hand only for the calls that have a single buffer.
    let plain = [Sysno::read, Sysno::write, Sysno::pread64, Sysno::pwrite64];
    let address = if plain.contains(&call.number) { call.args[1] } else { 0 };
    let is_direct =
        call.kernel.files[id].flags & O_DIRECT != 0 && call.kernel.fs.tree[ino].is_on_disk();
    let is_aligned = (at | size as u64 | address).is_multiple_of(SECTOR);
    if is_direct && !is_aligned { Err(Errno::EINVAL) } else { Ok(()) }
}

/// Reads at `offset`, or else at the file position, which then advances.
pub(crate) fn read(
    call: &mut Call<'_>,
    id: FileId,
    size: usize,
    offset: Option<u64>,
) -> Outcome<Vec<u8>> {
    let node = node_of(call.kernel, id);
    let current = *position(call.kernel, id);
    let start = offset.unwrap_or(current);
    if call.kernel.files[id].flags & O_PATH != 0 {
        return Err(Errno::EBADF.into());
    }
    if Vfs::of(call).is_directory(&node) {
        return Err(Errno::EISDIR.into());
    }

    let bytes = match node {
        Node::Own(ino) => match &call.kernel.fs.tree[ino].kind {
            Kind::File(file) if let Some(path) = &file.host_path => {
                host::read(call.platform, path, start, size)?
            }
            Kind::File(file) => {
                let range = file.cache.clip(start, size as u64);
                if !range.is_empty() {
                    check_direct(call, id, ino, start, size)?;
                    disk::check_read(call, ino, &range)?;
                    call.kernel.fs.notify(ino, IN_ACCESS);
                    call.kernel.fs.footprint.note_read(ino, &range);
                }
                mapping::read(call.platform, call.kernel.fs.tree.file(ino), range)
            }
            Kind::Device(Device::Zero | Device::Full) => return Ok(vec![0; size]),
            Kind::Device(Device::Random | Device::Urandom) => {
                call.kernel.scheduler.totals.entropy_reads += 1;
                return Ok(call.entropy(size));
            }
            Kind::Device(Device::Null | Device::Assertions | Device::Tty) => Vec::new(),
            Kind::Directory(_) | Kind::Link(_) | Kind::Fifo | Kind::Socket | Kind::Mount(_) => {
                return Err(Errno::EBADF.into());
            }
        },
        Node::Host(path) => host::read(call.platform, &path, start, size)?,
        Node::Proc(path) => {
            // Keep the text between reads, so that its pieces are consistent.
            let mut text = handle(call.kernel, id).expect("the file is a node").text.clone();
            if start == 0 || text.is_empty() {
                text = Vfs::of(call).proc_text(&path).ok_or(Errno::ESRCH)?.into();
            }
            let bytes = text.iter().skip(start as usize).take(size).copied().collect();
            handle(call.kernel, id).expect("the file is a node").text = text;
            bytes
        }
        Node::Unnamed(_) => unreachable!("the file is a node"),
    };
    if offset.is_none() {
        *position(call.kernel, id) += bytes.len() as u64;
    }
    Ok(bytes)
}

/// The flags of an open file, with the `RWF_` flags of one write.
pub(super) fn write_flags(kernel: &Kernel, id: FileId, extra: u32) -> u32 {
    let mut flags = kernel.files[id].flags;
    if extra & RWF_DSYNC != 0 {
        flags |= O_DSYNC;
    }
    if extra & RWF_SYNC != 0 {
        flags |= __O_SYNC | O_DSYNC;
    }
    if extra & RWF_APPEND != 0 {
        flags |= O_APPEND;
    }
    flags
}

/// Writes to the cache, and then waits for the disk if the write is synchronous.
pub(crate) fn write(call: &mut Call<'_>, id: FileId, bytes: &[u8], offset: Option<u64>) -> Outcome {
    let extra = if call.number == Sysno::pwritev2 { call.args[5] as u32 } else { 0 };
    let flags = write_flags(call.kernel, id, extra);

    // The handler runs again after it has waited for the disk, and must not write twice.
    let count = match sync::written(call) {
        Some(count) => count,
        None => store(call, id, bytes, offset, flags)?,
    };
    match Scope::of_write(id, flags, count) {
        Some(scope) => sync::wait(call, scope, count),
        None => Ok(count),
    }
}

/// Writes to the cache. It never blocks.
pub(super) fn store(
    call: &mut Call<'_>,
    id: FileId,
    bytes: &[u8],
    offset: Option<u64>,
    flags: u32,
) -> Outcome {
    if let Node::Proc(path) = node_of(call.kernel, id) {
        return Ok(Vfs::of(call).proc_write(&path, bytes)?);
    }

    let Node::Own(ino) = node_of(call.kernel, id) else { return Err(Errno::EBADF.into()) };
    let current = *position(call.kernel, id);
    let inode = &call.kernel.fs.tree[ino];
    if matches!(inode.kind, Kind::Device(Device::Full)) {
        return Err(Errno::ENOSPC.into());
    }

    // The other devices discard what they get.
    let Some(file) = inode.file() else { return Ok(bytes.len() as u64) };
    if bytes.is_empty() {
        return Ok(0);
    }

    // On Linux, `O_APPEND` overrides even the offset of `pwrite(2)`.
    let start = if flags & O_APPEND == 0 { offset.unwrap_or(current) } else { file.cache.size };
    check_direct(call, id, ino, start, bytes.len())?;
    disk::check_write(call, ino)?;

    // A write is cut short at the size limit, and at the first new page that the disk has no room
    // for. It fails only if not even one byte fits.
    let end = check_size(call, start + 1)?.min(start + bytes.len() as u64);
    let file = call.kernel.fs.tree.file(ino);
    let first_without_room = file.holes(&(start..end)).nth(call.kernel.fs.room(ino) as usize);
    let count = first_without_room.map_or(end, |page| page * PAGE).saturating_sub(start);
    if count == 0 {
        return Err(disk::fail(call.kernel, call.number, ino, Errno::ENOSPC).into());
    }
    if start + count < end {
        // The call succeeds, but the report must mention the full disk.
        disk::fail(call.kernel, call.number, ino, Errno::ENOSPC);
    }

    change_with_flags(call, ino, Edit::Write(start, bytes[..count as usize].into()), flags)?;
    if offset.is_none() {
        *position(call.kernel, id) = start + count;
    }
    Ok(count)
}

pub(crate) fn lseek(call: &mut Call<'_>, descriptor: u64, offset: i64, whence: u32) -> Outcome {
    let id = usable(call, descriptor)?;
    let node = node_of(call.kernel, id);

    // Only the cache knows holes, and a writable mapping may have filled them.
    if matches!(whence, SEEK_DATA | SEEK_HOLE)
        && let Some(ino) = call.kernel.fs.tree.regular(&node)
    {
        Vfs::of(call).absorb_stores(ino, &(offset as u64..SIZE_MAX));
        call.kernel.fs.footprint.expose(ino);
    }

    let tree = &call.kernel.fs.tree;
    let file = tree.regular(&node).map(|ino| tree.file(ino));
    let size = match &node {
        Node::Own(ino) if matches!(tree[*ino].kind, Kind::Device(_)) => return Ok(0),
        Node::Own(_) | Node::Proc(_) => file.map_or(0, |file| file.cache.size),
        Node::Host(path) => host::size(call.platform, path),
        Node::Unnamed(_) if is_assertions(call.kernel, id) => return Ok(0),
        Node::Unnamed(_) => return Err(Errno::ESPIPE.into()),
    };

    let start = offset as u64;
    // A file on the host has no pages here, and counts as data from start to end.
    let pages = file.filter(|file| file.host_path.is_none()).map(|file| &file.cache.pages);
    let target = match whence {
        SEEK_CUR => position(call.kernel, id).checked_add_signed(offset),
        SEEK_END => size.checked_add_signed(offset),
        SEEK_DATA | SEEK_HOLE if start >= size => return Err(Errno::ENXIO.into()),
        SEEK_DATA if let Some(pages) = pages => {
            let (page, _) = pages.range(start / PAGE..).next().ok_or(Errno::ENXIO)?;
            Some(start.max(page * PAGE))
        }
        SEEK_SET | SEEK_DATA => Some(start),
        // `lseek(2)`: the end of the file counts as a hole.
        SEEK_HOLE if let Some(pages) = pages => {
            let hole = (start / PAGE..).find(|page| !pages.contains_key(page));
            hole.map(|page| (page * PAGE).clamp(start, size))
        }
        SEEK_HOLE => Some(size),
        _ => None,
    };

    let target = target.filter(|target| *target as i64 >= 0).ok_or(Errno::EINVAL)?;
    *position(call.kernel, id) = target;
    Ok(target)
}

pub(super) fn resize(call: &mut Call<'_>, ino: Ino, size: u64) -> Outcome {
    if (size as i64) < 0 {
        return Err(Errno::EINVAL.into());
    }

    match size.cmp(&call.kernel.fs.tree.file(ino).cache.size) {
        std::cmp::Ordering::Less => change(call, ino, Edit::Shrink(size))?,
        std::cmp::Ordering::Equal => {
            let now = call.kernel.file_clocks().realtime;
            call.kernel.fs.tree[ino].touch(now);
            call.kernel.fs.notify(ino, IN_MODIFY);
        }
        std::cmp::Ordering::Greater => {
            check_size(call, size)?;
            change(call, ino, Edit::Grow(size))?;
        }
    }
    Ok(0)
}

pub(crate) fn truncate(call: &mut Call<'_>, at: At, size: u64) -> Outcome {
    let node = at.node(call)?;
    let mut vfs = Vfs::of(call);
    match vfs.mode(&node)? & S_IFMT {
        S_IFREG => vfs.check_access(&node, WRITE)?,
        S_IFDIR => return Err(Errno::EISDIR.into()),
        _ => return Err(Errno::EINVAL.into()),
    }

    let ino = vfs.changeable(&node)?;
    vfs.copy_up(&node)?;
    super::open::check_not_executed(call.kernel, &node)?;
    resize(call, ino, size)
}

pub(crate) fn ftruncate(call: &mut Call<'_>, descriptor: u64, size: u64) -> Outcome {
    let id = usable(call, descriptor)?;
    match call.kernel.fs.tree.regular(&node_of(call.kernel, id)) {
        Some(ino) if call.kernel.files[id].is_writable() => resize(call, ino, size),
        None if is_assertions(call.kernel, id) => Ok(0),
        _ => Err(Errno::EINVAL.into()),
    }
}

pub(crate) fn fallocate(call: &mut Call<'_>, fd: u64, mode: u32, start: u64, size: u64) -> Outcome {
    let id = usable(call, fd)?;
    let node = node_of(call.kernel, id);
    let action = mode & !FALLOC_FL_KEEP_SIZE;
    if (start as i64) < 0 || size as i64 <= 0 {
        return Err(Errno::EINVAL.into());
    }

    // `fallocate(2)`: punching a hole requires `FALLOC_FL_KEEP_SIZE`.
    if mode == FALLOC_FL_PUNCH_HOLE {
        return Err(Errno::EOPNOTSUPP.into());
    }
    if ![0, FALLOC_FL_PUNCH_HOLE, FALLOC_FL_ZERO_RANGE].contains(&action) {
        return Err(call.unsupported(format_args!("{mode:#x}"), Errno::EOPNOTSUPP));
    }
    if !call.kernel.files[id].is_writable() {
        return Err(Errno::EBADF.into());
    }
    if matches!(node, Node::Unnamed(_)) {
        return Err(Errno::ESPIPE.into());
    }

    let ino = call.kernel.fs.tree.regular(&node).ok_or(Errno::ENODEV)?;
    let end = start + size;
    if end > SIZE_MAX {
        return Err(Errno::EFBIG.into());
    }

    let grows = mode & FALLOC_FL_KEEP_SIZE == 0 && end > call.kernel.fs.tree.file(ino).cache.size;
    if grows {
        check_size(call, end)?;
    }

    // Work on a copy of the reservations, so that a full disk leaves the file unchanged.
    let fs = &mut call.kernel.fs;
    let file = fs.tree.file(ino);
    let zeroed = file.cache.clip(start, size);
    let mut reserved = file.reserved.clone();
    if action == FALLOC_FL_PUNCH_HOLE {
        // Only pages that lie entirely within the hole are freed.
        reserved.remove(start.div_ceil(PAGE)..end / PAGE);
    } else {
        reserved.insert(pages(&(start..end)));
    }

    let blocks = file.blocks_with(&reserved);
    if blocks > file.blocks + fs.room(ino) {
        return Err(disk::fail(call.kernel, call.number, ino, Errno::ENOSPC).into());
    }

    fs.tree.update(ino, |file| {
        file.reserved = reserved;
        file.blocks = blocks;
    });

    if action != 0 && !zeroed.is_empty() {
        change(call, ino, Edit::Zero(zeroed))?;
    }
    if grows {
        change(call, ino, Edit::Grow(end))?;
    }
    Ok(0)
}

/// `posix_fadvise(2)`. Only dropping the cache has an effect that a program can see.
pub(crate) fn advise(call: &mut Call<'_>, descriptor: u64, size: u64, advice: u32) -> Outcome {
    let id = usable(call, descriptor)?;
    let node = node_of(call.kernel, id);
    if matches!(node, Node::Unnamed(_)) {
        return Err(Errno::ESPIPE.into());
    }
    if advice > POSIX_FADV_NOREUSE || (size as i64) < 0 {
        return Err(Errno::EINVAL.into());
    }
    if advice == POSIX_FADV_DONTNEED
        && let Some(ino) = call.kernel.fs.tree.regular(&node)
    {
        call.kernel.fs.tree.update(ino, super::file::File::evict);
    }
    Ok(0)
}

pub(crate) fn readahead(call: &mut Call<'_>, descriptor: u64) -> Outcome {
    let id = usable(call, descriptor)?;
    if !call.kernel.files[id].is_readable() {
        return Err(Errno::EBADF.into());
    }
    if is_regular(call, id) { Ok(0) } else { Err(Errno::EINVAL.into()) }
}

pub(crate) fn ioctl(call: &mut Call<'_>, id: FileId, request: u32, argument: u64) -> Outcome {
    let node = node_of(call.kernel, id);
    let size = match (request, &node, call.kernel.fs.tree.regular(&node)) {
        (FIONREAD, _, Some(ino)) => call.kernel.fs.tree.file(ino).cache.size,
        (FIONREAD, Node::Host(path), _) => host::size(call.platform, path),
        (RNDGETENTCNT, Node::Own(ino), _)
            if matches!(
                call.kernel.fs.tree[*ino].kind,
                Kind::Device(Device::Random | Device::Urandom)
            ) =>
        {
            call.write(argument, &ENTROPY_BITS.to_bytes())?;
            return Ok(0);
        }
        // Like ext4, this file system has no reflinks. `cp` then falls back to copying.
        (FICLONE, ..) => return Err(Errno::EOPNOTSUPP.into()),
        _ => return Err(Errno::ENOTTY.into()),
    };

    let left = size.wrapping_sub(*position(call.kernel, id)) as u32;
    call.write(argument, &left.to_le_bytes())?;
    Ok(0)
}

/// Whether `splice` can move bytes between a file and a pipe.
pub(crate) fn is_spliceable(call: &mut Call<'_>, id: FileId) -> bool {
    let node = node_of(call.kernel, id);
    Vfs::of(call)
        .mode(&node)
        .is_ok_and(|mode| matches!(mode & S_IFMT, S_IFREG | S_IFCHR | S_IFIFO | S_IFSOCK))
}

/// The source or the target of a copy.
#[derive(Clone, Copy, Debug)]
struct End {
    file: FileId,
    /// The address of an offset to use and update, or null for the file position.
    offset_address: u64,
}

fn copy(call: &mut Call<'_>, from: End, to: End, size: u64) -> Outcome {
    let source = io::read_offset(call, from.offset_address)?;
    let target = io::read_offset(call, to.offset_address)?;

    // Read at an explicit offset: the source must advance only by what the target accepts.
    let start = source.unwrap_or_else(|| *position(call.kernel, from.file));
    let bytes = io::read_bytes(call, from.file, size as usize, Some(start))?;
    let count = io::write_some(call, to.file, &bytes, target)?;
    call.write_optional(to.offset_address, &(target.unwrap_or(0) + count).to_le_bytes())?;
    call.write_optional(from.offset_address, &(start + count).to_le_bytes())?;
    if source.is_none() {
        *position(call.kernel, from.file) = start + count;
    }
    Ok(count)
}

fn is_regular(call: &mut Call<'_>, id: FileId) -> bool {
    let node = node_of(call.kernel, id);
    Vfs::of(call).mode(&node).is_ok_and(|mode| mode & S_IFMT == S_IFREG)
}

pub(crate) fn sendfile(call: &mut Call<'_>, to: u64, from: u64, offset: u64, size: u64) -> Outcome {
    let from = usable(call, from)?;
    let to = usable(call, to)?;
    if !is_regular(call, from) || call.kernel.files[to].flags & O_APPEND != 0 {
        return Err(Errno::EINVAL.into());
    }
    let limit = if is_regular(call, to) { COPY_MAX } else { COPY_TO_STREAM_MAX };
    let from = End { file: from, offset_address: offset };
    copy(call, from, End { file: to, offset_address: 0 }, size.min(limit))
}

/// `from` and `to` are descriptors. `source` and `target` point to their offsets, or are null.
pub(crate) fn copy_file_range(
    call: &mut Call<'_>,
    [from, source, to, target]: [u64; 4],
    size: u64,
    flags: u32,
) -> Outcome {
    let from = usable(call, from)?;
    let to = usable(call, to)?;
    let nodes = [from, to].map(|id| node_of(call.kernel, id));
    if nodes.iter().any(|node| Vfs::of(call).is_directory(node)) {
        return Err(Errno::EISDIR.into());
    }
    if flags != 0 || !is_regular(call, from) || !is_regular(call, to) {
        return Err(Errno::EINVAL.into());
    }
    if call.kernel.files[to].flags & O_APPEND != 0 {
        return Err(Errno::EBADF.into());
    }

    // `copy_file_range(2)`: ranges within one file must not overlap.
    if nodes[0] == nodes[1]
        && !call.attempt.is_retry
        && let Some(ino) = call.kernel.fs.tree.regular(&nodes[0])
    {
        let source = io::read_offset(call, source)?.unwrap_or_else(|| *position(call.kernel, from));
        let target = io::read_offset(call, target)?.unwrap_or_else(|| *position(call.kernel, to));
        let copied = call.kernel.fs.tree.file(ino).cache.clip(source, size);
        if source.abs_diff(target) < copied.end - copied.start {
            return Err(Errno::EINVAL.into());
        }
    }
    let from = End { file: from, offset_address: source };
    copy(call, from, End { file: to, offset_address: target }, size.min(COPY_MAX))
}
