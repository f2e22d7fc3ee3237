//! How changes reach the disk while the power is on: by a sync, or by their age.
//!
//! A sync takes simulated time, and makes its changes durable only at its end. Until then it is a
//! [`Flush`], and a power loss can still undo them. All changes have *sequence numbers*, and a sync
//! covers those that were made before it began.
//!
//! Without a sync, [`expire`] writes back what has been dirty for 30 seconds, as Linux does.

use std::collections::BTreeMap;

use super::disk::DiskFault;
use super::file::{File, SIZE_MAX};
use super::tree::{Ino, ROOT};
use super::{Node, Vfs, disk, handle, is_assertions, node_of, usable};
use crate::abi::*;
use crate::call::{Call, OnSignal, Outcome, Stop};
use crate::clock::{Nanos, SECOND};
use crate::descriptors::FileId;
use crate::event::{Event, FileChange};
use crate::kernel::Kernel;
use crate::platform::Activation;
use crate::platform::Platform;
use crate::process::Pid;

/// The defaults of `vm.dirty_expire_centisecs` and `vm.dirty_writeback_centisecs`.
const DIRTY_EXPIRE: Nanos = 30 * SECOND;
const WRITE_BACK_PERIOD: Nanos = 5 * SECOND;

/// Beyond this many unsynced bytes in a file, or operations in the journal, changes are written
/// back early, unless the disk hangs. Linux does so too when its memory or its journal fills.
const WEIGHT_MAX: u64 = 1 << 26;
const JOURNAL_MAX: usize = 4096;

/// What a sync makes durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    /// `fdatasync`.
    Data(FileId),
    /// `fsync`.
    Node(FileId),
    /// `syncfs` with its descriptor, which reports a failure, or `sync`, which cannot.
    Everything(Option<FileId>),
}

impl Scope {
    /// The sync that follows a write of `count` bytes with these flags, if any.
    pub(super) fn of_write(id: FileId, flags: u32, count: u64) -> Option<Self> {
        // `O_SYNC` consists of both of these bits.
        if flags & O_DSYNC == 0 || count == 0 {
            return None;
        }
        Some(if flags & __O_SYNC == 0 { Self::Data(id) } else { Self::Node(id) })
    }
}

/// A sync in progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct Flush {
    syscall: Sysno,
    scope: Scope,
    ino: Ino,
    /// When the disk finishes, on the monotonic clock.
    until: Nanos,
    /// The last change that the sync covers. What others write in the meantime stays at risk.
    sequence: u64,
    /// Whether the sync has reached its last moment.
    is_ending: bool,
}

impl Flush {
    /// Starts a sync, unless its file is not on the disk.
    pub(super) fn begin(call: &mut Call<'_>, scope: Scope) -> Option<Self> {
        // Writes through mappings are logged first, so that the sequence number below covers them.
        let (ino, path) = match scope {
            Scope::Everything(_) => {
                Vfs::of(call).dirty_files(Nanos::MAX);
                (ROOT, "/".to_owned())
            }
            Scope::Data(id) | Scope::Node(id) => match node_of(call.kernel, id) {
                Node::Own(ino) if call.kernel.fs.tree[ino].is_on_disk() => {
                    (ino, super::path_of(call.kernel, id))
                }
                Node::Own(_) | Node::Host(_) | Node::Proc(_) | Node::Unnamed(_) => return None,
            },
        };
        if call.kernel.fs.tree[ino].file().is_some() {
            Vfs::of(call).absorb_stores(ino, &(0..SIZE_MAX));
        }

        call.kernel.events.push(Event::Syncing(path));
        let until = call.kernel.now() + disk::latency(call.kernel, ino);
        let syscall = call.number;
        let sequence = call.kernel.fs.tree.sequence;
        Some(Self { syscall, scope, ino, until, sequence, is_ending: false })
    }

    /// When [`Self::advance`] has work. `None` while the disk hangs.
    pub(super) fn deadline(&self, kernel: &Kernel) -> Option<Nanos> {
        if kernel.fs.disk.has(DiskFault::Hang) { None } else { Some(self.until) }
    }

    /// Returns the result once the disk has finished. Just before that comes a *crash point*, at
    /// which the machine returns to the simulator.
    pub(super) fn advance(&mut self, vfs: &mut Vfs<'_>) -> Option<Result<(), Errno>> {
        if vfs.kernel.now() < self.deadline(vfs.kernel)? {
            return None;
        }
        if self.is_ending {
            return Some(self.finish(vfs));
        }

        // Wait one more nanosecond, so that the simulator can cut the power while nothing is
        // durable yet.
        self.is_ending = true;
        self.until = vfs.kernel.now() + 1;
        disk::crash_point(vfs, self.syscall, FileChange::Sync, self.ino);
        None
    }

    /// Makes the changes durable, unless a disk fault prevents it.
    pub(super) fn finish(self, vfs: &mut Vfs<'_>) -> Result<(), Errno> {
        let Self { syscall, scope, ino, sequence, .. } = self;
        let is_file = vfs.kernel.fs.tree[ino].file().is_some();
        let ignoring =
            if is_file { DiskFault::IgnoresFiles } else { DiskFault::IgnoresDirectories };
        if vfs.kernel.fs.disk.has(ignoring) {
            return Ok(());
        }

        let is_good = match scope {
            Scope::Data(id) => vfs.flush_node(id, ino, sequence, false),
            Scope::Node(id) => vfs.flush_node(id, ino, sequence, true),
            Scope::Everything(id) => vfs.flush_all(sequence) || id.is_none(),
        };
        if is_good { Ok(()) } else { Err(disk::fail(vfs.kernel, syscall, ino, Errno::EIO)) }
    }
}

/// A call that waits for a sync.
#[derive(Clone, Copy, Debug)]
struct Wait {
    /// When the call was made.
    started: Nanos,
    flush: Flush,
    /// The call's result if the sync succeeds, such as the count of a synchronous write.
    result: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Syncs {
    /// By the waiting thread.
    waits: BTreeMap<Pid, Wait>,
    /// The files whose disk may differ from their cache, each with the time since when.
    pub(super) dirty: BTreeMap<Ino, Nanos>,
    next_write_back: Option<Nanos>,
}

/// Makes sure that a write-back follows a change.
pub(super) fn schedule(kernel: &mut Kernel) {
    let now = kernel.now();
    let fs = &mut kernel.fs;
    fs.syncs.next_write_back.get_or_insert(now + DIRTY_EXPIRE);
    if fs.tree.journal.len() > JOURNAL_MAX && !fs.disk.has(DiskFault::Hang) {
        fs.tree.commit(|index, _| index < JOURNAL_MAX / 2);
    }
}

/// Registers a file for the periodic write-back.
pub(super) fn mark_dirty(kernel: &mut Kernel, ino: Ino) {
    let now = kernel.now();
    kernel.fs.syncs.dirty.entry(ino).or_insert(now);
    schedule(kernel);
    if kernel.fs.tree.file(ino).weight > WEIGHT_MAX && !kernel.fs.disk.has(DiskFault::Hang) {
        disk::write_back(kernel, ino, u64::MAX);
    }
}

/// The sequence number and the path of the latest unsynced change, if it is later than `seen`.
pub(crate) fn unsynced_since(kernel: &Kernel, seen: u64) -> Option<(u64, String)> {
    let tree = &kernel.fs.tree;
    if tree.sequence <= seen {
        return None;
    }

    let contents = kernel.fs.syncs.dirty.keys().filter_map(|ino| {
        let inode = tree.get(*ino).filter(|inode| inode.links > 0)?;
        Some((inode.file()?.changes.last()?.sequence, *ino))
    });
    let names = tree
        .journal
        .iter()
        .rfind(|operation| !operation.is_implied && tree.get(operation.subject).is_some());
    let (sequence, ino) =
        contents.chain(names.map(|operation| (operation.sequence, operation.subject))).max()?;
    (sequence > seen).then(|| (sequence, tree.display(ino)))
}

impl Vfs<'_> {
    /// The files that have been dirty since `since` or longer. This also logs the writes to their
    /// mappings.
    pub(super) fn dirty_files(&mut self, since: Nanos) -> Vec<Ino> {
        let fs = &mut self.kernel.fs;
        fs.syncs.dirty.retain(|ino, _| fs.tree.get(*ino).is_some());
        let old = fs.syncs.dirty.iter().filter(|(_, time)| **time <= since);
        let files: Vec<_> = old.map(|(ino, _)| *ino).collect();
        for ino in &files {
            self.absorb_stores(*ino, &(0..SIZE_MAX));
        }
        files
    }

    /// Writes back a file's changes up to `sequence`. Returns whether that has succeeded.
    fn flush(&mut self, ino: Ino, sequence: u64) -> bool {
        let errors = self.tree().file(ino).errors;
        disk::write_back(self.kernel, ino, sequence);
        let now = self.kernel.now();
        let fs = &mut self.kernel.fs;
        let file = fs.tree.file(ino);

        // A file with a writable mapping can change unnoticed, so it always counts as dirty.
        let is_mapped = file.mirror.is_some_and(|mirror| mirror.is_writable);
        if file.changes.is_empty() && file.stale.is_empty() && !is_mapped {
            fs.syncs.dirty.remove(&ino);
        } else if let Some(time) = fs.syncs.dirty.get_mut(&ino) {
            *time = now;
        }
        file.errors == errors
    }

    /// Writes back all files and names, even after a failure. Returns whether all have succeeded.
    fn flush_all(&mut self, sequence: u64) -> bool {
        let mut succeeded = true;
        for ino in self.dirty_files(Nanos::MAX) {
            succeeded &= self.flush(ino, sequence);
        }
        self.tree().commit(|_, operation| operation.sequence <= sequence);
        succeeded
    }

    /// Finishes `fsync` if `is_full`, and otherwise `fdatasync`. Returns whether the open file has
    /// no failure to report.
    ///
    /// Real file systems also save the node's name, although POSIX does not promise that. The
    /// `imply` methods record this.
    fn flush_node(&mut self, id: FileId, ino: Ino, sequence: u64, is_full: bool) -> bool {
        let Some(size) = self.tree()[ino].file().map(|file| file.disk.size) else {
            self.tree().sync_directory(ino, sequence);
            self.tree().imply(ino, sequence, true);
            return true;
        };
        let is_dirty = !self.tree().file(ino).changes.is_empty();
        self.flush(ino, sequence);

        // A new size needs a commit of the journal, even for `fdatasync`.
        let is_resized = self.tree().file(ino).disk.size != size;
        if is_resized {
            self.tree().commit_ext4(sequence);
        }

        self.tree().imply(ino, sequence, is_full || is_resized);
        if is_dirty {
            self.tree().imply_except_on_ext4(ino, sequence);
        }

        // Each open file reports a failed write-back once. A second `fsync` succeeds, although the
        // data is lost.
        let errors = self.tree().update(ino, |file| {
            file.reported_errors = file.errors;
            file.errors
        });
        let seen = &mut handle(self.kernel, id).expect("the file is a node").seen_errors;
        std::mem::replace(seen, errors) == errors
    }
}

/// The result of a write that has been made, and now waits for its sync.
pub(super) fn written(call: &Call<'_>) -> Option<u64> {
    let wait = call.kernel.fs.syncs.waits.get(&call.tid)?;
    // The entry may be left over from an earlier call under this thread ID.
    let is_same_call = call.attempt.is_retry && wait.started == call.attempt.started;
    is_same_call.then_some(wait.result)
}

/// Blocks for the latency of the disk, then makes `scope` durable and returns `result`.
pub(super) fn wait(call: &mut Call<'_>, scope: Scope, result: u64) -> Outcome {
    let is_waiting = written(call).is_some();
    let earlier = if is_waiting { call.kernel.fs.syncs.waits.remove(&call.tid) } else { None };

    // Another thread may have replaced the descriptor or the mapping since the last attempt.
    let earlier = earlier.map(|wait| wait.flush).filter(|flush| flush.scope == scope);
    let Some(mut flush) = earlier.or_else(|| Flush::begin(call, scope)) else { return Ok(result) };
    if let Some(outcome) = flush.advance(&mut Vfs::of(call)) {
        call.kernel.scheduler.totals.sync_ns +=
            call.kernel.now().saturating_sub(call.attempt.started);
        call.kernel.scheduler.totals.syncs += 1;
        call.thread().last_act = Some(Activation::Sync);
        outcome?;
        return Ok(result);
    }

    let wait = Wait { started: call.attempt.started, flush, result };
    call.kernel.fs.syncs.waits.insert(call.tid, wait);
    Err(Stop::Blocked { until: flush.deadline(call.kernel), on_signal: OnSignal::Wait })
}

/// The open file behind a descriptor, unless it is one that cannot be synced, such as a pipe.
pub(super) fn syncable(call: &mut Call<'_>, descriptor: u64) -> Result<FileId, Errno> {
    let id = usable(call, descriptor)?;
    let node = node_of(call.kernel, id);
    let is_stored = matches!(Vfs::of(call).mode(&node)? & S_IFMT, S_IFREG | S_IFDIR);
    if is_stored || is_assertions(call.kernel, id) { Ok(id) } else { Err(Errno::EINVAL) }
}

pub(crate) fn fsync(call: &mut Call<'_>, descriptor: u64) -> Outcome {
    let id = syncable(call, descriptor)?;
    wait(call, Scope::Node(id), 0)
}

pub(crate) fn fdatasync(call: &mut Call<'_>, descriptor: u64) -> Outcome {
    let id = syncable(call, descriptor)?;
    wait(call, Scope::Data(id), 0)
}

pub(crate) fn sync(call: &mut Call<'_>) -> Outcome {
    wait(call, Scope::Everything(None), 0)
}

pub(crate) fn syncfs(call: &mut Call<'_>, descriptor: u64) -> Outcome {
    let id = usable(call, descriptor)?;
    wait(call, Scope::Everything(Some(id)), 0)
}

/// `sync_file_range(2)` writes no metadata and does not flush the disk's cache. It promises
/// nothing, so only its arguments are checked.
pub(crate) fn sync_file_range(
    call: &mut Call<'_>,
    descriptor: u64,
    offset: u64,
    length: u64,
    flags: u32,
) -> Outcome {
    // `SYNC_FILE_RANGE_WAIT_BEFORE`, `_WRITE` and `_WAIT_AFTER`.
    const KNOWN_FLAGS: u32 = 0b111;

    usable(call, descriptor)?;
    if (offset as i64) < 0 || (length as i64) < 0 || flags & !KNOWN_FLAGS != 0 {
        return Err(Errno::EINVAL.into());
    }
    syncable(call, descriptor).or(Err(Errno::ESPIPE))?;
    Ok(0)
}

/// `msync(MS_SYNC)` of a shared mapping. It syncs all data of the file, and not only the range.
pub(crate) fn sync_mapping(call: &mut Call<'_>, id: FileId) -> Outcome {
    wait(call, Scope::Data(id), 0)
}

/// Makes everything durable at once, whatever is wrong with the disk.
pub(crate) fn sync_all(kernel: &mut Kernel, platform: &mut dyn Platform) {
    let disk = std::mem::take(&mut kernel.fs.disk);
    Vfs::new(kernel, platform).flush_all(u64::MAX);
    kernel.fs.disk = disk;
}

/// When [`expire`] has work.
pub(super) fn deadline(kernel: &Kernel) -> Option<Nanos> {
    if kernel.fs.disk.has(DiskFault::Hang) { None } else { kernel.fs.syncs.next_write_back }
}

/// Writes back what has been dirty for long. Pages that a failure has left behind leave the cache.
pub(super) fn expire(kernel: &mut Kernel, platform: &mut dyn Platform) {
    let now = kernel.now();
    if deadline(kernel).is_none_or(|deadline| now < deadline) {
        return;
    }

    let since = now.saturating_sub(DIRTY_EXPIRE);
    let mut vfs = Vfs::new(kernel, platform);
    for ino in vfs.dirty_files(since) {
        vfs.tree().update(ino, File::evict);
        vfs.flush(ino, u64::MAX);
    }

    let fs = &mut kernel.fs;
    fs.tree.commit(|_, operation| operation.time <= since);

    // Wake up when the oldest remaining change is due. An idle machine needs no timer.
    let times = fs.syncs.dirty.values().chain(fs.tree.journal.first().map(|first| &first.time));
    let next = times.min().map(|oldest| (oldest + DIRTY_EXPIRE).max(now + WRITE_BACK_PERIOD));
    fs.syncs.next_write_back = next;
}
