//! `epoll(7)`: `epoll_create`, `epoll_ctl` and `epoll_wait`.
//!
//! As on Linux, each interest is in the wait queue of its file. A wakeup makes it *active*, and a
//! wait asks only the active files for their readiness. A file also counts its *edges*, the
//! occasions on which Linux would wake its waiters. An edge-triggered interest fires if that count
//! has changed since its last report.

use std::collections::{BTreeMap, BTreeSet};

use super::{ERR, HUP, IN, Notifier, OUT, Readiness, notifier, wait, when};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::clock::Nanos;
use crate::descriptors::{FileId, Object};
use crate::io;
use crate::kernel::Kernel;
use crate::process::{INIT, Pid, lateness};
use crate::wait_queues::{Channel, Waiter, depends_on_signals};

/// The longest chain of instances that watch each other.
const NESTING_MAX: u32 = 4;

/// All that an exclusive interest may ask for.
const EXCLUSIVE_EVENTS: u32 =
    EPOLLEXCLUSIVE | EPOLLIN | EPOLLOUT | ERR | HUP | EPOLLET | EPOLLWAKEUP;

/// An entry of the interest list.
#[derive(Clone, Copy, Debug)]
struct Interest {
    /// Zero after a one-shot event.
    events: u32,
    /// The program's own value, which is returned with each event.
    data: u64,
    /// The file's state at the last report.
    reported: Option<Readiness>,
    /// Lower turns are reported first, so that a short array of events starves no file.
    turn: u64,
}

impl Interest {
    /// The events to report for a file in this state.
    fn pending(&self, file: Readiness) -> u32 {
        let events = file.events & self.events;
        if self.events & EPOLLET == 0 {
            return events;
        }

        let Some(reported) = self.reported else { return events };

        // Errors and hangups count as read edges, even for an interest without `EPOLLIN`.
        let wakes_readers = self.events & IN != 0 || events & !OUT != 0;
        let has_read_edge = wakes_readers && reported.read_edges != file.read_edges;
        let has_write_edge = self.events & OUT != 0 && reported.write_edges != file.write_edges;
        when(has_read_edge || has_write_edge, events)
    }
}

/// An interest belongs to a descriptor and its open file, and lasts as long as that file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    descriptor: u32,
    file: FileId,
}

/// An interest that has events to report.
#[derive(Debug)]
struct Ready {
    key: Key,
    interest: Interest,
    readiness: Readiness,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Epoll {
    interests: BTreeMap<Key, Interest>,
    /// The latest [`Interest::turn`].
    turns: u64,
    /// Counts additions and modifications, which are edges for an instance that watches this one.
    controls: u64,
    /// The interests that may have events. All others have none.
    active: BTreeSet<Key>,
}

impl Epoll {
    /// The files of the interest list.
    pub(crate) fn files(&self) -> impl Iterator<Item = FileId> {
        self.interests.keys().map(|key| key.file)
    }

    fn ready(&self, kernel: &Kernel, tid: Pid) -> Vec<Ready> {
        let mut ready = Vec::new();
        for &key in &self.active {
            let interest = &self.interests[&key];
            let readiness = io::readiness(kernel, tid, key.file);
            if interest.pending(readiness) != 0 {
                ready.push(Ready { key, interest: *interest, readiness });
            }
        }
        ready
    }

    /// The readiness of the instance itself, which is readable while it has events.
    pub(super) fn readiness(&self, kernel: &Kernel, tid: Pid) -> Readiness {
        const FNV_PRIME: u64 = 0x100_0000_01b3;

        let ready = self.ready(kernel, tid);
        // Only a change of this number matters, so a hash serves as the counter.
        let mut read_edges = self.controls;
        for Ready { key, readiness, .. } in &ready {
            let FileId(file) = key.file;
            for word in [file, readiness.read_edges, readiness.write_edges] {
                read_edges = read_edges.wrapping_mul(FNV_PRIME) ^ word;
            }
        }
        Readiness { events: when(!ready.is_empty(), IN), read_edges, write_edges: 0 }
    }
}

fn instance(kernel: &Kernel, id: FileId) -> Option<&Epoll> {
    let Object::Notifier(Notifier::Epoll(epoll)) = &kernel.files.get(id)?.object else {
        return None;
    };
    Some(epoll)
}

fn instance_mut(kernel: &mut Kernel, id: FileId) -> Result<&mut Epoll, Errno> {
    let Notifier::Epoll(epoll) = notifier(kernel, id)? else { return Err(Errno::EINVAL) };
    Ok(epoll)
}

/// Whether `outer` would watch itself, or too long a chain, if it watched `file`.
fn nests_badly(kernel: &Kernel, outer: FileId, file: FileId, depth: u32) -> bool {
    let Some(inner) = instance(kernel, file) else { return false };
    if file == outer || depth == NESTING_MAX {
        return true;
    }
    inner.interests.keys().any(|key| nests_badly(kernel, outer, key.file, depth + 1))
}

pub(crate) fn create(call: &mut Call<'_>, flags: u32) -> Outcome {
    if flags & !O_CLOEXEC != 0 {
        return Err(Errno::EINVAL.into());
    }
    call.open(Object::Notifier(Notifier::Epoll(Epoll::default())), flags | O_RDWR)
}

/// `epoll_ctl(2)`.
pub(crate) fn control(
    call: &mut Call<'_>,
    epoll: u64,
    operation: u32,
    descriptor: u64,
    event: u64,
) -> Outcome {
    let event =
        if operation == EPOLL_CTL_DEL { EpollEvent::ZERO } else { call.read_struct(event)? };
    let id = call.file_id(epoll)?;
    let file = call.file_id(descriptor)?;

    // Regular files and directories are always ready, and do not support epoll.
    let object = &call.kernel.files[file].object;
    if matches!(object, Object::Node(_)) {
        return Err(Errno::EPERM.into());
    }

    let may_be_exclusive = operation == EPOLL_CTL_ADD
        && event.events & !EXCLUSIVE_EVENTS == 0
        && instance(call.kernel, file).is_none();
    if id == file || event.events & EPOLLEXCLUSIVE != 0 && !may_be_exclusive {
        return Err(Errno::EINVAL.into());
    }
    if operation == EPOLL_CTL_ADD && nests_badly(call.kernel, id, file, 0) {
        return Err(Errno::ELOOP.into());
    }

    let channel = Channel::of(call.kernel, file);
    let epoll = instance_mut(call.kernel, id)?;
    let key = Key { descriptor: descriptor as u32, file };
    match (operation, epoll.interests.contains_key(&key)) {
        (EPOLL_CTL_ADD, true) => return Err(Errno::EEXIST.into()),
        (EPOLL_CTL_DEL | EPOLL_CTL_MOD, false) => return Err(Errno::ENOENT.into()),
        (EPOLL_CTL_DEL, true) => remove(call.kernel, id, key),
        (EPOLL_CTL_ADD | EPOLL_CTL_MOD, _) => {
            epoll.turns += 1;
            epoll.controls += 1;
            epoll.active.insert(key);

            // Errors and hangups are reported whether or not the program asks for them.
            let events = event.events | ERR | HUP;
            let data = event.data;
            let turn = epoll.turns;
            let interest = Interest { events, data, reported: None, turn };
            epoll.interests.insert(key, interest);
            call.kernel.wait_queues.add(channel, Waiter::Interest { instance: id, key });
        }
        _ => return Err(Errno::EINVAL.into()),
    }
    Ok(0)
}

fn remove(kernel: &mut Kernel, instance: FileId, key: Key) {
    let channel = Channel::of(kernel, key.file);
    kernel.wait_queues.remove(channel, Waiter::Interest { instance, key });
    let epoll = instance_mut(kernel, instance).expect("an interest has an instance");
    epoll.interests.remove(&key);
    epoll.active.remove(&key);
}

/// Removes all interests in a file that is about to be closed, and its own if it is an instance.
pub(crate) fn file_closed(kernel: &mut Kernel, id: FileId) {
    for waiter in kernel.wait_queues.waiters(Channel::of(kernel, id)) {
        if let Waiter::Interest { instance, key } = waiter
            && key.file == id
        {
            remove(kernel, instance, key);
        }
    }
    while let Some(&key) = instance(kernel, id).and_then(|epoll| epoll.interests.keys().next()) {
        remove(kernel, id, key);
    }
}

/// Makes the next wait look at an interest, because its file may have changed.
pub(crate) fn activate(kernel: &mut Kernel, instance: FileId, key: Key) {
    instance_mut(kernel, instance).expect("an interest has an instance").active.insert(key);
}

/// Deactivates the interests that have no events. `ready` has the others, sorted by key.
fn deactivate_idle(kernel: &mut Kernel, id: FileId, ready: &[Ready]) -> Result<(), Errno> {
    let is_idle = |key: &Key| {
        // Another thread may find signals where this one has none.
        ready.binary_search_by_key(key, |entry| entry.key).is_err()
            && !depends_on_signals(kernel, key.file)
    };
    let active = &instance(kernel, id).ok_or(Errno::EINVAL)?.active;
    let idle: Vec<Key> = active.iter().copied().filter(is_idle).collect();
    for key in &idle {
        instance_mut(kernel, id)?.active.remove(key);
    }
    Ok(())
}

/// Panics if an inactive interest has events.
pub(crate) fn audit(kernel: &Kernel) {
    for file in kernel.files.iter() {
        let Object::Notifier(Notifier::Epoll(epoll)) = &file.object else { continue };
        for (key, interest) in &epoll.interests {
            // The readiness of an inactive file is the same for all threads.
            if !epoll.active.contains(key) {
                let events = interest.pending(io::readiness(kernel, INIT, key.file));
                assert_eq!(events, 0, "epoll has missed {:?}", kernel.files[key.file]);
            }
        }
    }
}

/// `epoll_wait` and its relatives.
pub(crate) fn collect(
    call: &mut Call<'_>,
    descriptor: u64,
    address: u64,
    count: i32,
    timeout: Option<Nanos>,
    mask: u64,
) -> Outcome {
    if count <= 0 {
        return Err(Errno::EINVAL.into());
    }

    let id = call.file_id(descriptor)?;
    call.mask_during_call(mask)?;
    lateness::note_poll(call, timeout);
    let mut ready = instance(call.kernel, id).ok_or(Errno::EINVAL)?.ready(call.kernel, call.tid);
    deactivate_idle(call.kernel, id, &ready)?;
    if ready.is_empty() {
        call.wait_on_file(id);
        wait(call, timeout)?;
        return Ok(0);
    }

    ready.sort_by_key(|entry| entry.interest.turn);
    ready.truncate(count as usize);
    let mut bytes = Vec::with_capacity(ready.len() * EpollEvent::SIZE);
    for Ready { interest, readiness, .. } in &ready {
        let events = interest.pending(*readiness);
        EpollEvent { events, data: interest.data, ..EpollEvent::ZERO }.encode(&mut bytes);
    }

    call.write(address, &bytes)?;
    // Reported interests move to the back of the queue, and one-shot ones are disabled.
    let epoll = instance_mut(call.kernel, id)?;
    for Ready { key, interest, readiness } in &ready {
        epoll.turns += 1;
        let events = when(interest.events & EPOLLONESHOT == 0, interest.events);
        let reported = Some(*readiness);
        epoll.interests.insert(*key, Interest { events, reported, turn: epoll.turns, ..*interest });
    }
    Ok(ready.len() as u64)
}
