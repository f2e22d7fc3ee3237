//! The disk: its size, its speed and its failures.
//!
//! The bytes are stored with each file. This module decides how long a sync takes, and whether a
//! read or a *write-back*, the transfer of dirty pages to the disk, fails. Its random decisions are
//! keyed by the file, so activity on one file does not change what happens to another.

use std::collections::BTreeSet;
use std::ops::Range;

use super::file::File;
use super::image::{SECTOR, pieces};
use super::power::Persistence;
use super::tree::Ino;
use super::{FileSystem, Vfs};
use crate::abi::*;
use crate::call::Call;
use crate::clock::{MICROSECOND, MILLISECOND, Nanos};
use crate::event::{CrashPoint, Event, FileChange};
use crate::kernel::Kernel;
use crate::process::Pid;
use crate::random::Seed;
use crate::wait_queues::Channel;

/// The size of the disk, in pages.
pub(super) const CAPACITY: u64 = (16 << 30) / PAGE;

/// A condition of a machine's disk. It survives a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskFault {
    /// Reads fail with `EIO`, unless their pages are dirty or mapped, and so must be in the cache.
    ReadError,
    /// Write-backs fail, wholly or for some pages. As on Linux, `write` still succeeds, the next
    /// sync of each open file reports `EIO` once, and the pages count as clean. Their bytes stay
    /// readable until they leave the cache.
    WriteError,
    /// The next write-back fails as under [`WriteError`](Self::WriteError). That ends this fault.
    OneWriteError,
    /// The next write-back fails without writing any page. That ends this fault.
    OneTotalWriteError,
    /// The next `write` itself fails with `EIO`, and changes nothing. Linux does so if it cannot
    /// read the rest of a partly written page, or the metadata of the file.
    OneFailedWrite,
    /// No sync and no write-back finishes.
    Hang,
    /// A sync of a file succeeds and does nothing. No program survives that, so it shows whether a
    /// test can detect lost data at all.
    IgnoresFiles,
    /// A sync of a directory succeeds and does nothing. A name in the directory becomes durable
    /// only when its own file is synced.
    IgnoresDirectories,
}

#[derive(Clone, Debug)]
pub(crate) struct Disk {
    /// Whether a power loss may do all that POSIX allows.
    pub(crate) is_strict: bool,
    /// Which unsynced changes survive a power loss.
    pub(crate) persistence: Persistence,
    /// The paths whose changes survive every power loss.
    pub(crate) spared: BTreeSet<String>,
    /// The time that a sync takes, in percent of the usual one.
    pub(crate) latency: u32,
    faults: BTreeSet<DiskFault>,
    /// The number of used pages at which the disk is full, while a fault limits it.
    limit: Option<u64>,
    /// If that limit is brief, the number of calls that it has yet to fail or to cut short.
    pub(crate) failures_left: Option<u32>,
    /// The calls that the disk has failed, in phrases for a report.
    pub(crate) errors: BTreeSet<String>,
    /// Counts the power losses.
    pub(super) boots: u64,
    /// Whether a call has just reached a crash point, which ends the machine's step.
    pub(crate) is_at_crash_point: bool,
    /// Whether output and writes through mappings are crash points too.
    pub(crate) has_extra_crash_points: bool,
}

impl Default for Disk {
    fn default() -> Self {
        Self {
            is_strict: false,
            persistence: Persistence::Random,
            spared: BTreeSet::new(),
            latency: 100,
            faults: BTreeSet::new(),
            limit: None,
            failures_left: None,
            errors: BTreeSet::new(),
            boots: 0,
            is_at_crash_point: false,
            has_extra_crash_points: false,
        }
    }
}

impl Disk {
    pub(super) fn has(&self, fault: DiskFault) -> bool {
        self.faults.contains(&fault)
    }
}

impl FileSystem {
    /// The number of free pages in the volume of a node.
    pub(super) fn room(&self, ino: Ino) -> u64 {
        if let Some(space) = self.tmpfs_space(ino) {
            return space.free;
        }
        let capacity = match self.disk.limit {
            Some(limit) if self.tree[ino].is_on_disk() => limit,
            Some(_) | None => CAPACITY,
        };
        capacity.saturating_sub(self.tree.used)
    }
}

pub(crate) fn set_fault(kernel: &mut Kernel, fault: DiskFault, is_on: bool) {
    let fs = &mut kernel.fs;
    kernel.wait_queues.notify(Channel::Anything);
    if is_on {
        fs.disk.faults.insert(fault);
    } else {
        fs.disk.faults.remove(&fault);
    }
}

pub(crate) fn limit_space(kernel: &mut Kernel, free_bytes: Option<u64>) {
    let FileSystem { disk, tree, .. } = &mut kernel.fs;
    disk.limit = free_bytes.map(|free| disk.limit.unwrap_or(tree.used + free / PAGE));
    disk.failures_left = None;
}

/// Notes that a call about a node fails because of the disk, and returns the error.
pub(super) fn fail(kernel: &mut Kernel, syscall: Sysno, ino: Ino, error: Errno) -> Errno {
    let FileSystem { disk, tree, .. } = &mut kernel.fs;
    // A full `tmpfs` is no fault, so it excuses no exit of a program.
    if tree[ino].is_in_memory() {
        return error;
    }
    let name = syscall.name();
    let path = tree.display(ino);
    disk.errors.insert(format!("`{name}` of {path} fails with {}", error.name().unwrap_or("")));
    if error == Errno::ENOSPC
        && let Some(left) = disk.failures_left.take()
    {
        if left > 1 {
            disk.failures_left = Some(left - 1);
        } else {
            disk.limit = None;
        }
    }
    error
}

/// Marks a moment at which a power loss has new possible outcomes. The machine then returns to the
/// simulator, which may cut the power.
pub(super) fn crash_point(vfs: &mut Vfs<'_>, syscall: Sysno, change: FileChange, inode: Ino) {
    let fs = &mut vfs.kernel.fs;
    fs.disk.is_at_crash_point = true;
    // A change is announced just before it is logged, while the file still has its old name.
    let sequence = fs.tree.sequence + u64::from(change != FileChange::Sync);
    let thread = vfs.caller.map(|caller| caller.tid);
    let path = fs.tree.display(inode);
    let point = CrashPoint { change, syscall, path, inode, sequence, thread };
    vfs.kernel.events.push(Event::CrashPoint(Box::new(point)));
}

/// Marks the moment after a thread has printed a line, which may acknowledge a write.
pub(crate) fn mark_output(kernel: &mut Kernel, thread: Pid) {
    if !kernel.fs.disk.has_extra_crash_points {
        return;
    }
    kernel.fs.disk.is_at_crash_point = true;
    kernel.events.push(Event::CrashPoint(Box::new(CrashPoint {
        change: FileChange::Output,
        syscall: Sysno::write,
        path: String::new(),
        inode: 0,
        sequence: kernel.fs.tree.sequence,
        thread: Some(thread),
    })));
}

/// The key of the next random decision about a node: the hash of its first path, and a counter.
fn next_draw(kernel: &mut Kernel, ino: Ino) -> [u64; 2] {
    let inode = &mut kernel.fs.tree[ino];
    inode.draws += 1;
    [inode.key, inode.draws]
}

/// How long a sync of a node takes: what a solid-state disk needs for a flush, with a long tail.
pub(super) fn latency(kernel: &mut Kernel, ino: Ino) -> Nanos {
    let subject = next_draw(kernel, ino);
    let is_slow = kernel.seed.below(32, "sync is slow", &subject) == 0;
    let spread = if is_slow { 20 * MILLISECOND } else { MILLISECOND };
    let usual = 100 * MICROSECOND + kernel.seed.below(spread, "sync latency", &subject);
    usual * u64::from(kernel.fs.disk.latency) / 100
}

/// Fails a read that would have to go to a disk with [`DiskFault::ReadError`].
pub(super) fn check_read(call: &mut Call<'_>, ino: Ino, range: &Range<u64>) -> Result<(), Errno> {
    let fs = &call.kernel.fs;
    let inode = &fs.tree[ino];
    let file = fs.tree.file(ino);
    if !fs.disk.has(DiskFault::ReadError) || !inode.is_on_disk() {
        return Ok(());
    }
    let is_cached =
        file.mirror.is_some() || pieces(range.clone(), PAGE).all(|page| file.is_dirty(&page));
    if is_cached { Ok(()) } else { Err(fail(call.kernel, call.number, ino, Errno::EIO)) }
}

/// Fails a write under [`DiskFault::OneFailedWrite`].
pub(super) fn check_write(call: &mut Call<'_>, ino: Ino) -> Result<(), Errno> {
    let fs = &mut call.kernel.fs;
    if fs.tree[ino].is_on_disk() && fs.disk.faults.remove(&DiskFault::OneFailedWrite) {
        return Err(fail(call.kernel, call.number, ino, Errno::EIO));
    }
    Ok(())
}

/// Writes the changes of a file up to a sequence number, or fails to.
pub(super) fn write_back(kernel: &mut Kernel, ino: Ino, sequence: u64) {
    let fs = &mut kernel.fs;
    if fs.tree.file(ino).changes.first().is_none_or(|change| change.sequence > sequence) {
        return;
    }

    if fs.disk.faults.remove(&DiskFault::OneTotalWriteError) {
        return fs.tree.update(ino, |file| file.fail_write_back(sequence, |_| false));
    }
    let fails =
        fs.disk.faults.remove(&DiskFault::OneWriteError) || fs.disk.has(DiskFault::WriteError);
    if !fails {
        return fs.tree.update(ino, |file| file.write_back(sequence));
    }

    // Half of the failures write nothing, and the others a random half of the pages.
    let subject = next_draw(kernel, ino);
    let seed = Seed(kernel.seed.draw("failed write-back", &subject));
    let is_partial = seed.below(2, "is partial", &[]) == 0;
    let lands = |page: u64| is_partial && seed.below(2, "page lands", &[page]) == 0;
    kernel.fs.tree.update(ino, |file| file.fail_write_back(sequence, lands));
}

/// Bit rot: corrupts a nonzero sector of a file below `directory` that a program has written.
/// Returns a phrase for the report, or `None` if there is no such sector.
pub(crate) fn decay(kernel: &mut Kernel, directory: &str, seed: Seed) -> Option<String> {
    let tree = &mut kernel.fs.tree;
    let prefix = format!("{}/", directory.trim_end_matches('/'));
    let has_data = |bytes: &[u8]| bytes.iter().any(|byte| *byte != 0);
    let candidates = tree.nodes.iter().filter(|(ino, inode)| {
        let on_disk = |file: &File| file.disk.pages.values().any(|page| has_data(&page[..]));
        inode.is_written
            && inode.links > 0
            && inode.file().is_some_and(on_disk)
            && tree.display(**ino).starts_with(&prefix)
    });

    // The least draw wins, so the choice stays when other files and sectors come or go.
    let (&ino, inode) =
        candidates.min_by_key(|(_, inode)| seed.draw("decayed file", &[inode.key]))?;
    let disk = &inode.file()?.disk;
    let sectors = disk.pages.iter().flat_map(|(number, page)| {
        (number * PAGE..).step_by(SECTOR as usize).zip(page.chunks(SECTOR as usize))
    });

    let sectors = sectors.filter(|(_, bytes)| has_data(bytes)).map(|(start, _)| start);
    let start = sectors.min_by_key(|start| seed.draw("decayed sector", &[*start]))?;

    let mut bytes = disk.read(disk.clip(start, SECTOR));
    let how = match seed.below(3, "kind of decay", &[]) {
        0 => {
            bytes.fill(0);
            "zeros"
        }
        1 => {
            bytes = seed.bytes(bytes.len(), "garbage", &[]);
            "garbage"
        }
        _ => {
            let bit = seed.below(bytes.len() as u64 * 8, "flipped bit", &[]);
            bytes[bit as usize / 8] ^= 1 << (bit % 8);
            "a flipped bit"
        }
    };

    tree.update(ino, |file| {
        file.disk.write(start, &bytes);
        // Evict the cached page, so that the next read sees the damage.
        file.stale.insert(start / PAGE);
        file.evict();
    });
    let phrase = format!("{} has {how} in the sector at offset {start}", tree.display(ino));
    super::sync::mark_dirty(kernel, ino);
    Some(phrase)
}
