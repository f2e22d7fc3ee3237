//! Volumes that several machines share.
//!
//! Each machine has a replica, and publishes its changes. The simulator runs one machine at a time,
//! and gives it the changes of all others first. So programs see one consistent file system.
//!
//! Inode numbers differ between replicas, so changes name files by their paths in the shared file
//! system. A machine may mount several subtrees of it. If these overlap, each is a replica too, and
//! gets the changes of the others at the end of each syscall.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use super::file::{Edit, File};
use super::journal::Link;
use super::locks::Lock;
use super::tree::{Ino, Inode, Kind, Volume};
use super::{FileSystem, Node, Vfs, data};
use crate::abi::*;
use crate::config::Owner;
use crate::kernel::Kernel;
use crate::platform::Platform;
use crate::wait_queues::Channel;

/// A path in the shared file system.
type Path = Vec<u8>;

/// A change of a shared volume, which the other machines must apply.
#[derive(Clone, Debug)]
pub struct SharedChange {
    path: Path,
    action: Action,
}

#[derive(Clone, Debug)]
enum Action {
    Create(Box<Inode>),
    Link {
        from: Path,
    },
    Remove,
    Rename {
        from: Path,
        is_exchange: bool,
    },
    Edit(Edit),
    /// All locks that a machine has now, each with its own path.
    Locks(Ipv4Addr, Vec<(Path, Lock)>),
    Attributes {
        owner: Owner,
        permissions: u32,
        modified: Timespec,
    },
}

#[derive(Clone, Debug)]
struct SharedMount {
    /// The path of the subtree that the mount shows.
    prefix: Path,
    /// The local inode at the mount point.
    top: Ino,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Shares {
    /// The shared mounts by their mount numbers.
    mounts: BTreeMap<u8, SharedMount>,
    /// The changes that the simulator has not taken yet.
    published: Vec<SharedChange>,
    /// Whether two mounts show the same files.
    has_overlap: bool,
    /// The changes of the current syscall, each with the volume that has it already.
    unmirrored: Vec<(Volume, SharedChange)>,
    /// The locks that the other machines know of.
    locks: Vec<(Path, Lock)>,
}

impl Shares {
    pub(super) fn add(&mut self, number: u8, path: &str, top: Ino) {
        let new = path.as_bytes();
        self.has_overlap |= self
            .mounts
            .values()
            .any(|old| old.prefix.starts_with(new) || new.starts_with(&old.prefix));
        self.mounts.insert(number, SharedMount { prefix: path.into(), top });
    }
}

impl FileSystem {
    /// The path under which other machines know a node, if it is shared and has a name.
    pub(crate) fn shared_path(&self, ino: Ino) -> Option<Path> {
        let Volume::Shared { number, .. } = self.tree.get(ino)?.volume else { return None };
        if self.tree[ino].links == 0 {
            return None;
        }
        let mount = &self.shares.mounts[&number];
        let local_path = self.tree.path(ino);
        let below_mount = local_path.strip_prefix(&*self.tree.path(mount.top))?;
        Some([&mount.prefix, below_mount].concat())
    }

    fn publish(&mut self, subject: Ino, change: SharedChange) {
        if self.shares.has_overlap {
            self.shares.unmirrored.push((self.tree[subject].volume, change.clone()));
        }
        self.shares.published.push(change);
    }

    pub(super) fn publish_edit(&mut self, ino: Ino, edit: &Edit) {
        let Some(path) = self.shared_path(ino) else { return };
        self.publish(ino, SharedChange { path, action: Action::Edit(edit.clone()) });
    }

    pub(super) fn publish_attributes(&mut self, ino: Ino) {
        let Some(path) = self.shared_path(ino) else { return };
        let Inode { owner, permissions, modified, .. } = self.tree[ino];
        let action = Action::Attributes { owner, permissions, modified };
        self.publish(ino, SharedChange { path, action });
    }

    /// Publishes a change of names that is about to happen.
    pub(super) fn publish_links(&mut self, subject: Ino, links: &[Link]) {
        let path = |link: &Link| {
            Some([&self.shared_path(link.directory)?, &b"/"[..], &link.name].concat())
        };

        // A rename has two links. For any other change, both paths are the same.
        let Some(from) = path(&links[0]) else { return };
        let Some(to) = links.last().and_then(path) else { return };
        let action = match (links, self.shared_path(subject)) {
            ([old, _], _) => Action::Rename { from, is_exchange: old.node.is_some() },
            ([Link { node: None, .. }], _) => Action::Remove,
            (_, Some(from)) => Action::Link { from },
            (_, None) => Action::Create(Box::new(self.tree[subject].clone())),
        };
        self.publish(subject, SharedChange { path: to, action });
    }
}

/// Tells the user if a program uses a feature on a shared volume that works only within a machine.
pub(super) fn report_local(kernel: &mut Kernel, node: &Node, feature: &str) {
    if matches!(node, Node::Own(ino) if kernel.fs.tree.get(*ino).is_some_and(Inode::is_shared)) {
        kernel.unsupported(format!("{feature} between the machines that share a volume"));
    }
}

/// The changes since the last call.
pub(crate) fn take(kernel: &mut Kernel) -> Vec<SharedChange> {
    let fs = &mut kernel.fs;
    if fs.shares.mounts.is_empty() {
        return Vec::new();
    }
    // Locks are released in many ways, so the whole set is compared with the last published one.
    let locks = fs.locks.local().filter_map(|lock| {
        let Node::Own(ino) = lock.node else { return None };
        Some((fs.shared_path(ino)?, lock.clone()))
    });
    let locks: Vec<_> = locks.collect();
    if locks != fs.shares.locks {
        fs.shares.locks.clone_from(&locks);
        let action = Action::Locks(kernel.config.address, locks);
        fs.shares.published.push(SharedChange { path: Path::new(), action });
        if fs.shares.has_overlap {
            kernel.unsupported("locks between two mounts of one volume in a container".into());
        }
    }
    std::mem::take(&mut kernel.fs.shares.published)
}

/// Applies the change of another machine to each mount that shows its path.
pub(crate) fn apply(kernel: &mut Kernel, platform: &mut dyn Platform, change: &SharedChange) {
    kernel.wait_queues.notify(Channel::Anything);
    if let Action::Locks(machine, _) = change.action {
        kernel.fs.locks.clear(Some(machine));
    }
    for SharedMount { prefix, top } in kernel.fs.shares.mounts.clone().into_values() {
        Replica { vfs: Vfs::new(kernel, platform), prefix, top }.apply(change);
    }
}

/// Applies the machine's own changes to its other mounts of the same files.
#[inline]
pub(crate) fn update_overlapping_mounts(kernel: &mut Kernel, platform: &mut dyn Platform) {
    if !kernel.fs.shares.has_overlap {
        return;
    }
    for (origin, change) in std::mem::take(&mut kernel.fs.shares.unmirrored) {
        for SharedMount { prefix, top } in kernel.fs.shares.mounts.clone().into_values() {
            if kernel.fs.tree.get(top).is_some_and(|top| top.volume != origin) {
                Replica { vfs: Vfs::new(kernel, platform), prefix, top }.apply(&change);
            }
        }
    }
}

/// The inode of a shared path in each mount that shows it.
pub(crate) fn shared_nodes(
    kernel: &mut Kernel,
    platform: &mut dyn Platform,
    path: &[u8],
) -> Vec<Ino> {
    let mut nodes = Vec::new();
    for SharedMount { prefix, top } in kernel.fs.shares.mounts.clone().into_values() {
        nodes.extend(Replica { vfs: Vfs::new(kernel, platform), prefix, top }.find(path));
    }
    nodes
}

/// One [`SharedMount`], with the context to apply changes to it.
struct Replica<'a> {
    vfs: Vfs<'a>,
    prefix: Path,
    top: Ino,
}

impl Replica<'_> {
    /// The node at a path, unless that is outside the mount or covered by another one.
    fn find(&mut self, path: &[u8]) -> Option<Ino> {
        let mut names = path.strip_prefix(&*self.prefix)?.split(|byte| *byte == b'/');
        // The prefix must end at a component: `/data` does not contain `/database`.
        if !names.next()?.is_empty() {
            return None;
        }
        let volume = self.vfs.tree().get(self.top)?.volume;
        names.try_fold(self.top, |directory, name| {
            let Node::Own(ino) = self.vfs.child(&Node::Own(directory), name)? else { return None };
            (self.vfs.tree()[ino].volume == volume).then_some(ino)
        })
    }

    /// The name at a path, with the node that it has now.
    fn entry(&mut self, path: &[u8]) -> Option<Link> {
        let slash = path.iter().rposition(|byte| *byte == b'/')?;
        let link = Link::new(self.find(&path[..slash])?, &path[slash + 1..], self.find(path));
        // A name that exists, but that `find` rejects, is covered by another mount.
        let exists = self.vfs.tree()[link.directory].entries()?.cache.contains_key(&link.name);
        (exists == link.node.is_some()).then_some(link)
    }

    fn relink(&mut self, subject: Ino, links: Vec<Link>) {
        let kernel = &mut *self.vfs.kernel;
        kernel.fs.notify_links(subject, &links);
        kernel.fs.tree.relink(Sysno::rename, subject, links, kernel.clocks);
    }

    /// Returns `None` if the change does not concern this mount.
    fn apply(&mut self, SharedChange { path, action }: &SharedChange) -> Option<()> {
        match action {
            Action::Create(inode) => {
                let new = self.entry(path).filter(|link| link.node.is_none())?;
                let file = inode.file().map(|file| Kind::File(File::recovered(file.cache.clone())));
                let kind = file.unwrap_or_else(|| inode.kind.clone());
                let tree = self.vfs.tree();
                let ino =
                    tree.create(new.directory, &new.name, kind, inode.permissions, inode.born);
                tree[ino].owner = inode.owner;
                self.relink(ino, vec![Link { node: Some(ino), ..new }]);
            }
            Action::Remove => {
                let old = self.entry(path)?;
                self.relink(old.node?, vec![Link { node: None, ..old }]);
            }
            // The source is outside this mount, so this machine lacks the file's contents.
            Action::Link { from } | Action::Rename { from, .. } if self.find(from).is_none() => {
                self.entry(path)?;
                self.vfs
                    .kernel
                    .unsupported("moving a file into a volume of another machine".into());
            }
            Action::Link { from } => {
                let ino = self.find(from)?;
                let new = self.entry(path)?;
                self.relink(ino, vec![Link { node: Some(ino), ..new }]);
            }
            Action::Rename { from, is_exchange } => {
                let old = self.entry(from)?;
                // If the target is outside this mount, the file just disappears here.
                let new = self.entry(path);
                let left = match &new {
                    Some(new) if *is_exchange => new.node,
                    Some(_) | None => None,
                };

                let ino = old.node?;
                let mut links = vec![Link { node: left, ..old }];
                links.extend(new.map(|new| Link { node: Some(ino), ..new }));
                self.relink(ino, links);
            }
            Action::Locks(machine, locks) => {
                for (path, lock) in locks {
                    let Some(ino) = self.find(path) else { continue };
                    self.vfs.kernel.fs.locks.add_remote(*machine, Node::Own(ino), lock);
                }
            }
            Action::Edit(edit) => {
                let node = Node::Own(self.find(path)?);
                let ino = self.vfs.tree().regular(&node)?;
                self.vfs.copy_up(&node).ok()?;
                self.vfs.mirror(ino, edit);
                data::edit_cache(self.vfs.kernel, ino, edit);
                self.vfs.kernel.fs.notify(ino, IN_MODIFY);
            }
            Action::Attributes { owner, permissions, modified } => {
                let ino = self.find(path)?;
                let inode = &mut self.vfs.tree()[ino];
                inode.owner = *owner;
                inode.permissions = *permissions;
                inode.modified = *modified;
            }
        }
        Some(())
    }
}
