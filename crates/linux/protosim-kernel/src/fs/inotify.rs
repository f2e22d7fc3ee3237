//! Events about files, as `inotify(7)` describes them. The host's files never have any.
//!
//! The rest of the file system calls the `notify` methods as it changes files. They queue an event
//! in each instance that watches the file or its directory.

use std::collections::{BTreeMap, VecDeque};

use super::journal::Link;
use super::path::{At, READ};
use super::tree::{Ino, Name};
use super::{FileSystem, Node, Vfs};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::descriptors::{FileId, Object};
use crate::kernel::Kernel;
use crate::poll::{self, Readiness};

/// The default of `fs.inotify.max_queued_events`.
pub(super) const QUEUE_MAX: usize = 16_384;

/// The size of `struct inotify_event`. The name after it is padded to a multiple of this.
const HEADER_SIZE: usize = 16;

#[derive(Clone, Debug)]
struct Watch {
    node: Node,
    mask: u32,
}

/// The state behind one inotify descriptor.
#[derive(Clone, Debug, Default)]
struct Instance {
    /// The watches by their watch descriptors.
    watches: BTreeMap<u32, Watch>,
    last_watch: u32,
    /// Each is a `struct inotify_event` with its name.
    queue: VecDeque<Vec<u8>>,
    /// Counts the queued events, for edge-triggered epoll.
    arrivals: u64,
}

impl Instance {
    /// Like Linux, this drops an event that repeats the last unread one.
    fn push(&mut self, watch: u32, mask: u32, cookie: u32, name: &[u8]) {
        let length =
            if name.is_empty() { 0 } else { (name.len() + 1).next_multiple_of(HEADER_SIZE) };
        let event = match self.queue.len() {
            ..QUEUE_MAX => {
                let header = Record::default().u32(watch).u32(mask).u32(cookie).u32(length as u32);
                header.bytes(name).padded(HEADER_SIZE + length).into_bytes()
            }
            // A full queue gets one overflow event, with the watch descriptor -1.
            QUEUE_MAX => {
                Record::default().u32(u32::MAX).u32(IN_Q_OVERFLOW).padded(HEADER_SIZE).into_bytes()
            }
            _ => return,
        };
        if self.queue.back() != Some(&event) {
            self.queue.push_back(event);
            self.arrivals += 1;
        }
    }

    /// The descriptor and the mask of the watch on a node.
    fn find(&self, node: &Node) -> Option<(u32, u32)> {
        let (descriptor, watch) = self.watches.iter().find(|(_, watch)| watch.node == *node)?;
        Some((*descriptor, watch.mask))
    }

    /// Returns whether the watch existed.
    fn remove(&mut self, watch: u32) -> bool {
        let existed = self.watches.remove(&watch).is_some();
        if existed {
            self.push(watch, IN_IGNORED, 0, b"");
        }
        existed
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Watchers {
    instances: BTreeMap<FileId, Instance>,
    /// A cookie pairs the two events of a rename.
    last_cookie: u32,
}

impl Watchers {
    /// Queues an event for all that watch one node.
    fn send(&mut self, ino: Ino, event: u32, cookie: u32, name: &[u8]) {
        self.send_unless(0, ino, event, cookie, name);
    }

    /// Queues an event for all watches on one node, except for watches that have the flag
    /// `excluding`.
    fn send_unless(&mut self, excluding: u32, ino: Ino, event: u32, cookie: u32, name: &[u8]) {
        for instance in self.instances.values_mut() {
            let Some((watch, mask)) = instance.find(&Node::Own(ino)) else { continue };
            let is_wanted = mask & event & IN_ALL_EVENTS != 0 && mask & excluding == 0;
            if is_wanted {
                instance.push(watch, event, cookie, name);
            }
            if event == IN_DELETE_SELF || (is_wanted && mask & IN_ONESHOT != 0) {
                instance.remove(watch);
            }
        }
    }
}

impl FileSystem {
    fn kind_flag(&self, ino: Ino) -> u32 {
        if self.tree[ino].entries().is_some() { IN_ISDIR } else { 0 }
    }

    /// Reports an event of a node to the watches of its directory, and to its own.
    pub(super) fn notify(&mut self, ino: Ino, event: u32) {
        if self.watchers.instances.is_empty() {
            return;
        }

        let inode = &self.tree[ino];
        let event = event | self.kind_flag(ino);
        let excluding = if inode.links == 0 && event & IN_ATTRIB == 0 { IN_EXCL_UNLINK } else { 0 };

        // The root is its own parent.
        if inode.parent != ino {
            self.watchers.send_unless(excluding, inode.parent, event, 0, &inode.name);
        }
        self.watchers.send_unless(excluding, ino, event, 0, b"");
    }

    /// Ends the watches of a node that has lost its last name or its last open file, if it has no
    /// other. `leaving` is the number of names that it is about to lose.
    pub(super) fn notify_release(&mut self, ino: Ino, leaving: u32) {
        if self.tree[ino].links == leaving && self.tree[ino].opens == 0 {
            self.watchers.send(ino, IN_DELETE_SELF, 0, b"");
        }
    }

    fn notify_move(&mut self, ino: Ino, from: &Link, to: &Link, replaced: Option<Ino>) {
        self.watchers.last_cookie += 1;
        let cookie = self.watchers.last_cookie;
        let kind = self.kind_flag(ino);
        self.watchers.send(from.directory, IN_MOVED_FROM | kind, cookie, &from.name);
        self.watchers.send(to.directory, IN_MOVED_TO | kind, cookie, &to.name);
        if let Some(old) = replaced {
            self.watchers.send(old, IN_ATTRIB | kind, 0, b"");
        }

        self.watchers.send(ino, IN_MOVE_SELF, 0, b"");
        if let Some(old) = replaced {
            self.notify_release(old, 1);
        }
    }

    /// Reports a change of names, just before it is made. Each link points a name to a node, or
    /// removes it. A rename has two, with the old name first.
    pub(super) fn notify_links(&mut self, ino: Ino, links: &[Link]) {
        let kind = self.kind_flag(ino);
        let named =
            |directory: Ino, name: &Name| self.tree[directory].entries()?.cache.get(name).copied();
        match links {
            // A new name. The link count is an attribute, so the node's own watchers hear of it
            // too.
            [Link { directory, name, node: Some(_) }] => {
                self.watchers.send(ino, IN_ATTRIB, 0, b"");
                self.watchers.send(*directory, IN_CREATE | kind, 0, name);
            }
            // A removal.
            [Link { directory, name, node: None }] => {
                if kind != IN_ISDIR {
                    self.watchers.send(ino, IN_ATTRIB, 0, b"");
                }
                self.notify_release(ino, 1);
                self.watchers.send(*directory, IN_DELETE | kind, 0, name);
            }
            // `RENAME_EXCHANGE`, which counts as two moves.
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
    if mask == 0 || mask & (IN_MASK_ADD | IN_MASK_CREATE) == IN_MASK_ADD | IN_MASK_CREATE {
        return Err(Errno::EINVAL.into());
    }

    let at = if mask & IN_DONT_FOLLOW == 0 { at } else { at.no_follow() };
    let node = at.node(call)?;
    if mask & IN_ONLYDIR != 0 && !Vfs::of(call).is_directory(&node) {
        return Err(Errno::ENOTDIR.into());
    }

    Vfs::of(call).check_access(&node, READ)?;
    // On a shared volume, tell the user that this works only within one machine.
    super::sharing::report_local(call.kernel, &node, "inotify");

    // An instance has at most one watch for each node, so a second call modifies it.
    let instance = instance(call, id)?;
    let (watch, old) = match instance.find(&node) {
        Some(_) if mask & IN_MASK_CREATE != 0 => return Err(Errno::EEXIST.into()),
        Some(found) => found,
        None => (instance.last_watch + 1, 0),
    };

    instance.last_watch = instance.last_watch.max(watch);
    let mask = if mask & IN_MASK_ADD == 0 { mask } else { mask | old };
    instance.watches.insert(watch, Watch { node, mask });
    Ok(watch.into())
}

pub(crate) fn remove_watch(call: &mut Call<'_>, descriptor: u64, watch: u32) -> Outcome {
    let id = call.file_id(descriptor)?;
    if !instance(call, id)?.remove(watch) {
        return Err(Errno::EINVAL.into());
    }
    Ok(0)
}

pub(crate) fn read(call: &mut Call<'_>, id: FileId, size: usize) -> Outcome<Vec<u8>> {
    let queue = &mut instance(call, id)?.queue;
    if queue.is_empty() {
        return Err(poll::would_block(call, id));
    }
    let mut bytes = Vec::new();
    while let Some(event) = queue.pop_front_if(|event| bytes.len() + event.len() <= size) {
        bytes.extend(event);
    }

    // Events are never split, so the buffer must hold at least the first one.
    if bytes.is_empty() { Err(Errno::EINVAL.into()) } else { Ok(bytes) }
}

pub(crate) fn ioctl(call: &mut Call<'_>, id: FileId, request: u32, address: u64) -> Outcome {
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
