//! epoll. Files don't notify it: it asks them, and finds edges by comparing their counters.

use std::collections::BTreeMap;

use super::{ERR, HUP, IN, Notifier, OUT, Readiness, notifier, wait, when};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::clock::Nanos;
use crate::descriptors::{FileId, Object};
use crate::io;
use crate::kernel::Kernel;
use crate::process::Pid;

/// The longest chain of instances that watch each other.
const NESTING_MAX: u32 = 4;

/// All that an exclusive interest may ask for.
const EXCLUSIVE_EVENTS: u32 =
    EPOLLEXCLUSIVE | EPOLLIN | EPOLLOUT | ERR | HUP | EPOLLET | EPOLLWAKEUP;

#[derive(Clone, Copy, Debug)]
struct Interest {
    /// Zero after a one-shot event.
    events: u32,
    data: u64,
    /// The edges of readers and writers at the last report.
    reported: Option<(u64, u64)>,
    /// Lower turns are reported first, so that a short array of events starves no file.
    turn: u64,
    /// Whether the file is a socket or a pipe, whose changes the network counts.
    is_network: bool,
}

impl Interest {
    fn pending(&self, file: Readiness) -> u32 {
        let events = file.events & self.events;
        match self.reported {
            Some((reads, writes)) if self.events & EPOLLET != 0 => {
                let wakes_readers = self.events & IN != 0 || events & !OUT != 0;
                let has_edge = wakes_readers && reads != file.read_edges
                    || self.events & OUT != 0 && writes != file.write_edges;
                when(has_edge, events)
            }
            _ => events,
        }
    }
}

/// An interest belongs to a descriptor and its open file, and lasts as long as that file.
type Key = (u32, FileId);

#[derive(Clone, Debug, Default)]
pub(crate) struct Epoll {
    interests: BTreeMap<Key, Interest>,
    turns: u64,
    controls: u64,
    /// The version of the network at which no socket and no pipe had an event.
    quiet_at: Option<u64>,
}

impl Epoll {
    fn ready(&self, kernel: &Kernel, tid: Pid) -> Vec<(Key, Interest, Readiness)> {
        let is_quiet = self.quiet_at == Some(kernel.net.version());
        let candidates = self.interests.iter().filter(|((_, file), interest)| {
            !(is_quiet && interest.is_network) && kernel.files.get(*file).is_some()
        });
        candidates
            .map(|(key, interest)| (*key, *interest, io::readiness(kernel, tid, key.1)))
            .filter(|(_, interest, file)| interest.pending(*file) != 0)
            .collect()
    }

    pub(super) fn readiness(&self, kernel: &Kernel, tid: Pid) -> Readiness {
        let ready = self.ready(kernel, tid);
        // Only a change of this number matters, so a hash serves as the counter.
        let read_edges = ready.iter().fold(self.controls, |hash, (key, _, file)| {
            let words = [key.1.0, file.read_edges, file.write_edges];
            words.iter().fold(hash, |hash, word| hash.wrapping_mul(0x100_0000_01b3) ^ word)
        });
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
    instance(kernel, file).is_some_and(|epoll| {
        file == outer
            || depth == NESTING_MAX
            || epoll.interests.keys().any(|key| nests_badly(kernel, outer, key.1, depth + 1))
    })
}

pub(crate) fn create(call: &mut Call<'_>, flags: u32) -> Outcome {
    if flags & !O_CLOEXEC != 0 {
        return Err(Errno::EINVAL.into());
    }
    call.open(Object::Notifier(Notifier::Epoll(Epoll::default())), flags | O_RDWR)
}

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
    let object = &call.kernel.files[file].object;
    if matches!(object, Object::Node(_)) {
        return Err(Errno::EPERM.into());
    }
    let is_network = matches!(object, Object::Socket(_) | Object::Pipe(_));
    let may_be_exclusive = operation == EPOLL_CTL_ADD
        && event.events & !EXCLUSIVE_EVENTS == 0
        && instance(call.kernel, file).is_none();
    if id == file || event.events & EPOLLEXCLUSIVE != 0 && !may_be_exclusive {
        return Err(Errno::EINVAL.into());
    }
    if operation == EPOLL_CTL_ADD && nests_badly(call.kernel, id, file, 0) {
        return Err(Errno::ELOOP.into());
    }
    let epoll = instance_mut(call.kernel, id)?;
    let key = (descriptor as u32, file);
    match (operation, epoll.interests.contains_key(&key)) {
        (EPOLL_CTL_ADD, true) => return Err(Errno::EEXIST.into()),
        (EPOLL_CTL_DEL | EPOLL_CTL_MOD, false) => return Err(Errno::ENOENT.into()),
        (EPOLL_CTL_DEL, true) => drop(epoll.interests.remove(&key)),
        (EPOLL_CTL_ADD | EPOLL_CTL_MOD, _) => {
            epoll.turns += 1;
            epoll.controls += 1;
            epoll.quiet_at = None;
            let events = event.events | ERR | HUP;
            let data = event.data;
            let turn = epoll.turns;
            let interest = Interest { events, data, reported: None, turn, is_network };
            epoll.interests.insert(key, interest);
        }
        _ => return Err(Errno::EINVAL.into()),
    }
    if operation == EPOLL_CTL_ADD {
        forget_closed_files(call.kernel, id, key)?;
    }
    Ok(0)
}

/// Removes what earlier files have left under the descriptor of `key`. As programs reuse the
/// numbers of descriptors, this bounds the interests in closed files.
fn forget_closed_files(kernel: &mut Kernel, id: FileId, key: Key) -> Result<(), Errno> {
    let interests = &instance(kernel, id).ok_or(Errno::EINVAL)?.interests;
    let keys = interests.range((key.0, FileId(0))..=(key.0, FileId(u64::MAX))).map(|(key, _)| *key);
    let closed: Vec<Key> = keys.filter(|key| kernel.files.get(key.1).is_none()).collect();
    for key in closed {
        instance_mut(kernel, id)?.interests.remove(&key);
    }
    Ok(())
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
    let mut ready = instance(call.kernel, id).ok_or(Errno::EINVAL)?.ready(call.kernel, call.tid);
    if ready.is_empty() {
        instance_mut(call.kernel, id)?.quiet_at = Some(call.kernel.net.version());
        return wait(call, timeout).map(|()| 0);
    }
    ready.sort_by_key(|(_, interest, _)| interest.turn);
    ready.truncate(count as usize);
    let events = ready.iter().flat_map(|(_, interest, file)| {
        EpollEvent { events: interest.pending(*file), data: interest.data, ..EpollEvent::ZERO }
            .to_bytes()
    });
    call.write(address, &Vec::from_iter(events))?;
    let epoll = instance_mut(call.kernel, id)?;
    for (key, interest, file) in &ready {
        epoll.turns += 1;
        let events = when(interest.events & EPOLLONESHOT == 0, interest.events);
        let reported = Some((file.read_edges, file.write_edges));
        epoll.interests.insert(*key, Interest { events, reported, turn: epoll.turns, ..*interest });
    }
    Ok(ready.len() as u64)
}
