//! Advisory locks: of whole files with `flock`, and of ranges with `fcntl`.
//!
//! `flock(2)` locks, POSIX record locks and open file description (OFD) locks share one list, and
//! differ in their [`Owner`]. The list also has the locks that other machines hold on shared
//! volumes. Waiters are not queued: a blocked call simply tries again.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::ops::Range;

use super::{Node, handle, host, node_of, usable};
use crate::abi::*;
use crate::call::{BLOCKED, Call, OnSignal, Outcome, Stop};
use crate::clock::{MILLISECOND, Nanos};
use crate::descriptors::{FileId, Object};
use crate::kernel::Kernel;
use crate::process::Pid;
use crate::wait_queues::Channel;

/// The end of a lock that covers a file however it grows.
const END: u64 = 1 << 63;

/// How often a call tries again for a lock of another machine, which cannot wake it.
const REMOTE_RETRY: Nanos = 5 * MILLISECOND;

/// The longest chain of waiting processes in which Linux finds a deadlock. See `fcntl(2)`.
const DEADLOCK_DEPTH_MAX: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Owner {
    /// The owner of a POSIX record lock.
    Process(Pid),
    /// The owner of an `F_OFD_` lock.
    File(FileId),
    /// The owner of a `flock` lock. Such locks conflict only with each other.
    Flock(FileId),
    /// Another machine that shares the file.
    Remote { machine: Ipv4Addr, is_flock: bool },
}

impl Owner {
    const fn is_flock(self) -> bool {
        matches!(self, Self::Flock(_) | Self::Remote { is_flock: true, .. })
    }

    const fn machine(self) -> Option<Ipv4Addr> {
        if let Self::Remote { machine, .. } = self { Some(machine) } else { None }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lock {
    pub(super) node: Node,
    owner: Owner,
    range: Range<u64>,
    is_exclusive: bool,
}

impl Lock {
    fn conflicts(&self, other: &Self) -> bool {
        self.owner != other.owner
            && self.owner.is_flock() == other.owner.is_flock()
            && (self.is_exclusive || other.is_exclusive)
            && self.range.start < other.range.end
            && other.range.start < self.range.end
            && self.node == other.node
    }
}

/// A thread's request for a lock that it had to wait for.
#[derive(Clone, Debug)]
struct Wait {
    /// When the call was made, which distinguishes it from the thread's later calls.
    started: Nanos,
    lock: Lock,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Locks {
    held: Vec<Lock>,
    /// By thread, for deadlock detection. An entry can outlive its call.
    awaited: BTreeMap<Pid, Wait>,
}

impl Locks {
    /// The locks of this machine's own processes.
    pub(super) fn local(&self) -> impl Iterator<Item = &Lock> {
        self.held.iter().filter(|lock| lock.owner.machine().is_none())
    }

    /// Drops all locks of another machine, or else of this one.
    pub(super) fn clear(&mut self, machine: Option<Ipv4Addr>) {
        self.held.retain(|lock| lock.owner.machine() != machine);
        if machine.is_none() {
            self.awaited.clear();
        }
    }

    /// Adds a lock that another machine has on its replica of `node`.
    pub(super) fn add_remote(&mut self, machine: Ipv4Addr, node: Node, lock: &Lock) {
        let owner = Owner::Remote { machine, is_flock: lock.owner.is_flock() };
        self.held.push(Lock { node, owner, ..lock.clone() });
    }

    pub(super) fn file_closed(&mut self, id: FileId) {
        self.held.retain(|lock| lock.owner != Owner::File(id) && lock.owner != Owner::Flock(id));
    }

    fn first_conflict(&self, wanted: &Lock) -> Option<&Lock> {
        self.held.iter().filter(|lock| lock.conflicts(wanted)).min_by_key(|lock| lock.range.start)
    }

    /// Takes the range of `freed` out of the locks of its owner.
    fn release(&mut self, freed: &Lock) {
        let is_own = |lock: &mut Lock| lock.owner == freed.owner && lock.node == freed.node;
        for lock in self.held.extract_if(.., is_own).collect::<Vec<_>>() {
            let before = lock.range.start..lock.range.end.min(freed.range.start);
            let after = lock.range.start.max(freed.range.end)..lock.range.end;
            let rests = [before, after].into_iter().filter(|range| !range.is_empty());
            self.held.extend(rests.map(|range| Lock { range, ..lock.clone() }));
        }
    }

    /// Replaces what the owner holds in the range, and joins the lock with equal neighbors.
    fn take(&mut self, mut new: Lock) {
        self.release(&new);
        self.held.retain(|old| {
            let joins = old.owner == new.owner
                && old.is_exclusive == new.is_exclusive
                && (old.range.end == new.range.start || old.range.start == new.range.end)
                && old.node == new.node;
            if joins {
                new.range = new.range.start.min(old.range.start)..new.range.end.max(old.range.end);
            }
            !joins
        });
        self.held.push(new);
    }
}

/// `fcntl(2)`: closing any descriptor of a file drops all POSIX locks that the process has on it.
pub(crate) fn descriptor_closed(kernel: &mut Kernel, pid: Pid, id: FileId) {
    if kernel.files[id].flags & O_PATH == 0 {
        let node = node_of(kernel, id);
        kernel.fs.locks.held.retain(|lock| lock.owner != Owner::Process(pid) || lock.node != node);
    }
}

const fn wait_for_remote(kernel: &Kernel) -> Stop {
    Stop::Blocked { until: Some(kernel.now() + REMOTE_RETRY), on_signal: OnSignal::Restart }
}

pub(crate) fn flock(call: &mut Call<'_>, descriptor: u64, operation: u32) -> Outcome {
    let id = usable(call, descriptor)?;
    let kind = operation & !LOCK_NB;
    if ![LOCK_SH, LOCK_EX, LOCK_UN].contains(&kind) {
        return Err(Errno::EINVAL.into());
    }

    let Some(node) = handle(call.kernel, id).map(|handle| handle.node.clone()) else {
        return Ok(0);
    };
    let lock = Lock { node, owner: Owner::Flock(id), range: 0..END, is_exclusive: kind == LOCK_EX };

    // Linux gives up the old lock before it waits for the new one.
    let locks = &mut call.kernel.fs.locks;
    let count = locks.held.len();
    locks.release(&lock);
    if locks.held.len() < count {
        call.kernel.wait_queues.notify(Channel::Anything);
    }
    if kind == LOCK_UN {
        return Ok(0);
    }

    match locks.first_conflict(&lock) {
        Some(_) if operation & LOCK_NB != 0 => return Err(Errno::EAGAIN.into()),
        Some(held) if held.owner.machine().is_some() => return Err(wait_for_remote(call.kernel)),
        Some(_) => return Err(BLOCKED),
        None => locks.take(lock),
    }
    Ok(0)
}

/// The range of a `struct flock`.
fn range(call: &mut Call<'_>, id: FileId, request: &Flock) -> Result<Range<u64>, Errno> {
    let node = node_of(call.kernel, id);
    let tree = &call.kernel.fs.tree;
    let base = match (u32::from(request.whence), &node) {
        (SEEK_SET, _) => 0,
        (SEEK_CUR, _) => handle(call.kernel, id).map_or(0, |handle| handle.position),
        (SEEK_END, Node::Host(path)) => host::size(call.platform, path),
        (SEEK_END, _) => tree.regular(&node).map_or(0, |ino| tree.file(ino).cache.size),
        _ => return Err(Errno::EINVAL),
    };

    // A length of zero reaches to the end of the file, and a negative one extends backwards.
    let start = i128::from(base) + i128::from(request.start);
    let (start, end) = match i128::from(request.length) {
        0 => (start, END.into()),
        length => (start.min(start + length), start.max(start + length)),
    };
    if start < 0 {
        return Err(Errno::EINVAL);
    }
    if start >= end || end > END.into() {
        Err(Errno::EOVERFLOW)
    } else {
        Ok(start as u64..end as u64)
    }
}

/// Blocks, unless processes would wait for each other in a cycle. Like Linux, this detects
/// deadlocks only among POSIX record locks.
fn wait(call: &mut Call<'_>, wanted: Lock) -> Outcome {
    let tasks = &call.kernel.tasks;
    let locks = &mut call.kernel.fs.locks;
    locks.awaited.retain(|tid, wait| tasks.blocked_since(*tid) == Some(wait.started));

    // Go from the conflicting lock to the one that its owner waits for, and so on.
    let holders = std::iter::successors(locks.first_conflict(&wanted), |held| {
        let mut awaited = locks.awaited.values().map(|wait| &wait.lock);
        locks.first_conflict(awaited.find(|lock| lock.owner == held.owner)?)
    });
    let is_cycle = holders.take(DEADLOCK_DEPTH_MAX).any(|held| held.owner == wanted.owner);
    if let Owner::Process(_) = wanted.owner {
        if is_cycle {
            return Err(Errno::EDEADLK.into());
        }
        locks.awaited.insert(call.tid, Wait { started: call.attempt.started, lock: wanted });
    }
    Err(BLOCKED)
}

/// The answer of `F_GETLK` about a conflicting lock.
const fn describe(lock: &Lock, request: Flock) -> Flock {
    let Range { start, end } = lock.range;
    Flock {
        kind: if lock.is_exclusive { F_WRLCK } else { F_RDLCK },
        whence: SEEK_SET as u16,
        start: start as i64,
        length: if end == END { 0 } else { (end - start) as i64 },
        // A lock that no local process owns has the process ID -1.
        pid: if let Owner::Process(pid) = lock.owner { pid } else { u32::MAX },
        ..request
    }
}

/// `F_GETLK`, `F_SETLK`, `F_SETLKW` and their `F_OFD_` forms.
pub(crate) fn lock_range(call: &mut Call<'_>, id: FileId, command: u32, address: u64) -> Outcome {
    let request: Flock = call.read_struct(address)?;
    let kind = request.kind;
    let range = range(call, id, &request)?;
    let is_ofd = command >= F_OFD_GETLK;
    let owner = if is_ofd { Owner::File(id) } else { Owner::Process(call.pid) };
    let is_test = matches!(command, F_GETLK | F_OFD_GETLK);
    let waits = matches!(command, F_SETLKW | F_OFD_SETLKW);
    if kind > F_UNLCK || (is_test && kind == F_UNLCK) || (is_ofd && request.pid != 0) {
        return Err(Errno::EINVAL.into());
    }

    let lock = Lock { node: node_of(call.kernel, id), owner, range, is_exclusive: kind == F_WRLCK };
    if is_test {
        let answer = match call.kernel.fs.locks.first_conflict(&lock) {
            Some(held) => describe(held, request).to_bytes(),
            // Only the first field changes.
            None => F_UNLCK.to_bytes(),
        };
        call.write(address, &answer)?;
        return Ok(0);
    }

    let file = &call.kernel.files[id];
    let locks = &mut call.kernel.fs.locks;
    let is_allowed =
        (kind != F_RDLCK || file.is_readable()) && (kind != F_WRLCK || file.is_writable());
    if !is_allowed {
        return Err(Errno::EBADF.into());
    }
    if kind == F_UNLCK {
        locks.release(&lock);
        return Ok(0);
    }

    let purpose = if lock.is_exclusive { super::LockKind::Write } else { super::LockKind::Read };
    call.kernel.fs.lock_gate.admit(call.tid, purpose, &lock.range)?;
    match locks.first_conflict(&lock) {
        Some(held) if waits && held.owner.machine().is_some() => {
            return Err(wait_for_remote(call.kernel));
        }
        Some(_) if waits => return wait(call, lock),
        Some(_) => return Err(Errno::EAGAIN.into()),
        None => locks.take(lock),
    }
    Ok(0)
}

/// The processes of this machine whose locks block a thread's call on `file`. Empty if the call
/// asks for an open file description lock, because those waits are not recorded.
pub(crate) fn lock_holders(kernel: &Kernel, tid: Pid, number: Sysno, file: FileId) -> Vec<Pid> {
    let locks = &kernel.fs.locks;
    let wanted = if number == Sysno::flock {
        // A request for a shared lock blocks only if the sole holder is exclusive.
        let Object::Node(handle) = &kernel.files[file].object else { return Vec::new() };
        Lock {
            node: handle.node.clone(),
            owner: Owner::Flock(file),
            range: 0..END,
            is_exclusive: true,
        }
    } else if let Some(wait) = locks.awaited.get(&tid)
        && kernel.tasks.blocked_since(tid) == Some(wait.started)
    {
        wait.lock.clone()
    } else {
        return Vec::new();
    };
    match locks.first_conflict(&wanted).map(|lock| lock.owner) {
        Some(Owner::Process(pid)) => vec![pid],
        Some(Owner::File(held) | Owner::Flock(held)) => kernel.tasks.users(|file| file == held),
        Some(Owner::Remote { .. }) | None => Vec::new(),
    }
}
