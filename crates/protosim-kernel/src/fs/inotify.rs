//! Events about files, as `inotify(7)` describes them. The host's files never have any.

use std::collections::{BTreeMap, VecDeque};

use syscalls::Errno;

use super::journal::Link;
use super::path::{At, READ};
use super::tree::{Ino, Name};
use super::{FileSystem, Node, Vfs};
use crate::abi::{O_CLOEXEC, O_NONBLOCK, Record};
use crate::call::{BLOCKED, Call, Outcome};
use crate::descriptors::{FileId, Object};
use crate::kernel::Kernel;
use crate::poll::{self, Readiness};

pub(super) const ACCESS: u32 = 1;
pub(super) const MODIFY: u32 = 2;
pub(super) const ATTRIB: u32 = 4;
pub(super) const CLOSE_WRITE: u32 = 8;
pub(super) const CLOSE_NOWRITE: u32 = 0x10;
pub(super) const OPEN: u32 = 0x20;
const MOVED_FROM: u32 = 0x40;
const MOVED_TO: u32 = 0x80;
const CREATE: u32 = 0x100;
const DELETE: u32 = 0x200;
const DELETE_SELF: u32 = 0x400;
const MOVE_SELF: u32 = 0x800;
const ALL_EVENTS: u32 = 0xfff;
const Q_OVERFLOW: u32 = 0x4000;
const IGNORED: u32 = 0x8000;
const ONLYDIR: u32 = 1 << 24;
const DONT_FOLLOW: u32 = 1 << 25;
const MASK_CREATE: u32 = 1 << 28;
const MASK_ADD: u32 = 1 << 29;
const ISDIR: u32 = 1 << 30;
const ONESHOT: u32 = 1 << 31;

/// The default of `fs.inotify.max_queued_events`.
const QUEUE_MAX: usize = 16_384;

#[derive(Clone, Debug, Default)]
struct Instance {
    /// Nodes and masks, by their watch descriptors.
    watches: BTreeMap<u32, (Node, u32)>,
    last_watch: u32,
    /// Each is a `struct inotify_event` with its name.
    queue: VecDeque<Vec<u8>>,
    arrivals: u64,
}

impl Instance {
    /// Like Linux, this drops an event that repeats the last unread one.
    fn push(&mut self, watch: u32, mask: u32, cookie: u32, name: &[u8]) {
        let length = if name.is_empty() { 0 } else { (name.len() + 1).next_multiple_of(16) };
        let event = match self.queue.len() {
            ..QUEUE_MAX => {
                let header = Record::default().u32(watch).u32(mask).u32(cookie).u32(length as u32);
                header.bytes(name).padded(16 + length).0
            }
            QUEUE_MAX => Record::default().u32(u32::MAX).u32(Q_OVERFLOW).padded(16).0,
            _ => return,
        };
        if self.queue.back() != Some(&event) {
            self.queue.push_back(event);
            self.arrivals += 1;
        }
    }

    fn find(&self, node: &Node) -> Option<(u32, u32)> {
        self.watches.iter().find(|(_, it)| it.0 == *node).map(|(watch, it)| (*watch, it.1))
    }

    fn remove(&mut self, watch: u32) -> Option<()> {
        self.watches.remove(&watch).map(|_| self.push(watch, IGNORED, 0, b""))
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Watchers {
    instances: BTreeMap<FileId, Instance>,
    last_cookie: u32,
}

impl Watchers {
    /// Queues an event for all that watch one node.
    fn send(&mut self, ino: Ino, event: u32, cookie: u32, name: &[u8]) {
        for instance in self.instances.values_mut() {
            let Some((watch, mask)) = instance.find(&Node::Own(ino)) else { continue };
            let is_wanted = mask & event & ALL_EVENTS != 0;
            if is_wanted {
                instance.push(watch, event, cookie, name);
            }
            if event == DELETE_SELF || (is_wanted && mask & ONESHOT != 0) {
                instance.remove(watch);
            }
        }
    }
}

impl FileSystem {
    fn kind_flag(&self, ino: Ino) -> u32 {
        if self.tree[ino].entries().is_some() { ISDIR } else { 0 }
    }

    /// Reports an event of a node to the watches of its directory, and to its own.
    pub(super) fn notify(&mut self, ino: Ino, event: u32) {
        if !self.watchers.instances.is_empty() {
            let (inode, event) = (&self.tree[ino], event | self.kind_flag(ino));
            if inode.parent != ino {
                self.watchers.send(inode.parent, event, 0, &inode.name);
            }
            self.watchers.send(ino, event, 0, b"");
        }
    }

    /// Ends the watches of a node that has lost its last name or its last open file, if it has no
    /// other. `leaving` is the number of names that it is about to lose.
    pub(super) fn notify_release(&mut self, ino: Ino, leaving: u32) {
        if self.tree[ino].links == leaving && self.tree[ino].opens == 0 {
            self.watchers.send(ino, DELETE_SELF, 0, b"");
        }
    }

    fn notify_move(&mut self, ino: Ino, from: &Link, to: &Link, replaced: Option<Ino>) {
        self.watchers.last_cookie += 1;
        let (cookie, kind) = (self.watchers.last_cookie, self.kind_flag(ino));
        self.watchers.send(from.directory, MOVED_FROM | kind, cookie, &from.name);
        self.watchers.send(to.directory, MOVED_TO | kind, cookie, &to.name);
        replaced.inspect(|old| self.watchers.send(*old, ATTRIB | kind, 0, b""));
        self.watchers.send(ino, MOVE_SELF, 0, b"");
        replaced.inspect(|old| self.notify_release(*old, 1));
    }

    /// Reports a change of names, just before it is made.
    pub(super) fn notify_links(&mut self, ino: Ino, links: &[Link]) {
        let kind = self.kind_flag(ino);
        let named =
            |directory: Ino, name: &Name| self.tree[directory].entries()?.cache.get(name).copied();
        match links {
            [Link { directory, name, node: Some(_) }] => {
                self.watchers.send(ino, ATTRIB, 0, b"");
                self.watchers.send(*directory, CREATE | kind, 0, name);
            }
            [Link { directory, name, node: None }] => {
                if kind != ISDIR {
                    self.watchers.send(ino, ATTRIB, 0, b"");
                }
                self.notify_release(ino, 1);
                self.watchers.send(*directory, DELETE | kind, 0, name);
            }
            [from @ Link { node: Some(other), .. }, to] => {
                self.notify_move(ino, from, to, None);
                self.notify_move(*other, to, from, None);
            }
            [from, to] => self.notify_move(ino, from, to, named(to.directory, &to.name)),
            _ => unreachable!("a call changes one name or two"),
        }
    }
}

fn instance<'a>(call: &'a mut Call<'_>, id: FileId) -> Result<&'a mut Instance, Errno> {
    call.kernel.fs.watchers.instances.get_mut(&id).ok_or(Errno::EINVAL)
}

pub(crate) fn init(call: &mut Call<'_>, flags: u32) -> Outcome {
    if flags & !(O_NONBLOCK | O_CLOEXEC) != 0 {
        return Err(Errno::EINVAL.into());
    }
    let id = call.kernel.files.insert(Object::Inotify, flags);
    call.kernel.fs.watchers.instances.insert(id, Instance::default());
    call.adopt(id, 0, flags & O_CLOEXEC != 0)
}

pub(crate) fn close(kernel: &mut Kernel, id: FileId) {
    kernel.fs.watchers.instances.remove(&id);
}

pub(crate) fn add_watch(call: &mut Call<'_>, descriptor: u64, at: At, mask: u32) -> Outcome {
    let id = call.file_id(descriptor)?;
    if mask == 0 || mask & (MASK_ADD | MASK_CREATE) == MASK_ADD | MASK_CREATE {
        return Err(Errno::EINVAL.into());
    }
    let node = if mask & DONT_FOLLOW == 0 { at } else { at.no_follow() }.node(call)?;
    if mask & ONLYDIR != 0 && !Vfs::of(call).is_directory(&node) {
        return Err(Errno::ENOTDIR.into());
    }
    Vfs::of(call).check_access(&node, READ)?;
    let instance = instance(call, id)?;
    let (watch, old) = match instance.find(&node) {
        Some(_) if mask & MASK_CREATE != 0 => return Err(Errno::EEXIST.into()),
        Some(found) => found,
        None => (instance.last_watch + 1, 0),
    };
    instance.last_watch = instance.last_watch.max(watch);
    instance.watches.insert(watch, (node, if mask & MASK_ADD == 0 { mask } else { mask | old }));
    Ok(watch.into())
}

pub(crate) fn remove_watch(call: &mut Call<'_>, descriptor: u64, watch: u32) -> Outcome {
    let id = call.file_id(descriptor)?;
    instance(call, id)?.remove(watch).ok_or(Errno::EINVAL)?;
    Ok(0)
}

pub(crate) fn read(call: &mut Call<'_>, id: FileId, size: usize) -> Outcome<Vec<u8>> {
    let is_nonblocking = call.kernel.files[id].is_nonblocking();
    let (queue, mut bytes) = (&mut instance(call, id)?.queue, Vec::new());
    while let Some(event) = queue.pop_front_if(|event| bytes.len() + event.len() <= size) {
        bytes.extend(event);
    }
    match (bytes.is_empty(), queue.is_empty()) {
        (false, _) => Ok(bytes),
        (true, false) => Err(Errno::EINVAL.into()),
        (true, true) => Err(if is_nonblocking { Errno::EAGAIN.into() } else { BLOCKED }),
    }
}

pub(crate) fn ioctl(call: &mut Call<'_>, id: FileId, request: u32, address: u64) -> Outcome {
    const FIONREAD: u32 = 0x541b;
    if request != FIONREAD {
        return Err(Errno::ENOTTY.into());
    }
    let size: usize = instance(call, id)?.queue.iter().map(Vec::len).sum();
    call.write(address, &(size as u32).to_le_bytes())?;
    Ok(0)
}

pub(crate) fn readiness(kernel: &Kernel, id: FileId) -> Readiness {
    let instance = &kernel.fs.watchers.instances[&id];
    let events = if instance.queue.is_empty() { 0 } else { poll::IN };
    Readiness { events, read_edges: instance.arrivals, ..Readiness::default() }
}
