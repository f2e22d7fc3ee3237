//! The mounts of a container: volumes, bind mounts and `tmpfs`.
//!
//! The simulator adds them before any program runs. A mount replaces the entry in its parent
//! directory, and its inodes are tagged with their [`Volume`].

use std::rc::Rc;

use super::journal::Link;
use super::path::LastLink;
use super::source::Source;
use super::tree::{Entries, Ino, Kind, Volume};
use super::{FileSystem, Node, Vfs, node_of};
use crate::abi::*;
use crate::descriptors::FileId;
use crate::kernel::Kernel;
use crate::platform::Platform;

/// A file system that covers a path of a machine.
#[derive(Clone, Debug)]
pub struct Mount {
    /// The absolute path on the machine.
    pub target: String,
    /// The mount's initial contents. Without a source, the mount is an empty directory.
    pub source: Option<Source>,
    /// Where the mount's changes go. They never reach the source.
    pub storage: Storage,
    /// Whether programs of this machine cannot change the mounted file system.
    pub is_read_only: bool,
}

/// Where the changes of a [`Mount`] go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Storage {
    /// To the disk of the machine.
    Disk,
    /// The changes go to the machine's memory.
    Memory {
        /// The capacity in bytes, if there is a limit.
        size: Option<u64>,
        /// Whether the mount's files can be executed.
        allows_exec: bool,
    },
    /// To this path of a file system that all machines share. It has no faults.
    Shared(String),
}

/// A mount that has been added.
#[derive(Clone, Debug)]
pub(super) struct Mounted {
    /// The inode at the mount point.
    pub(super) top: Ino,
    pub(super) storage: Storage,
}

/// The capacity of a `tmpfs` and what is left of it, in pages.
pub(super) struct Space {
    pub(super) total: u64,
    pub(super) free: u64,
}

impl FileSystem {
    /// `None` unless the node is in a `tmpfs` with a limit.
    pub(super) fn tmpfs_space(&self, ino: Ino) -> Option<Space> {
        let Volume::Memory(Some(number)) = self.tree[ino].volume else { return None };
        let Storage::Memory { size, .. } = self.mounts[usize::from(number)].storage else {
            return None;
        };
        let total = size?.div_ceil(PAGE);
        let used = self.tree.used_in_memory.get(&number).copied().unwrap_or(0);
        Some(Space { total, free: total.saturating_sub(used) })
    }

    /// Whether the mount of a node forbids executing it.
    pub(super) fn is_noexec(&self, node: &Node) -> bool {
        let Some(ino) = self.tree.regular(node) else { return false };
        let Volume::Memory(Some(number)) = self.tree[ino].volume else { return false };
        matches!(
            self.mounts[usize::from(number)].storage,
            Storage::Memory { allows_exec: false, .. }
        )
    }
}

pub(crate) fn is_noexec(kernel: &Kernel, file: FileId) -> bool {
    kernel.fs.is_noexec(&node_of(kernel, file))
}

pub(crate) fn mount(
    kernel: &mut Kernel,
    platform: &mut dyn Platform,
    mount: &Mount,
) -> Result<(), Errno> {
    let clocks = kernel.clocks;
    let number = u8::try_from(kernel.fs.mounts.len()).map_err(|_| Errno::ENOSPC)?;
    let mut vfs = Vfs::new(kernel, platform);
    let (above, name) = mount.target.rsplit_once('/').ok_or(Errno::EINVAL)?;
    let above = vfs.own_directory(above.as_bytes())?;

    // If the target is a symbolic link, mount where it leads. If that fails, replace the link.
    let lookup = vfs.resolve(Node::Own(above), name.as_bytes(), LastLink::Name)?;
    let lookup = vfs.resolve(Node::Own(above), name.as_bytes(), LastLink::Follow).unwrap_or(lookup);
    if lookup.is_root_or_dots() {
        return Err(Errno::EINVAL);
    }

    let Node::Own(parent) = lookup.directory else { return Err(Errno::EINVAL) };

    let ino = if let Some(source) = &mount.source {
        vfs.import(parent, &lookup.name, source).ok_or(Errno::ENOENT)?
    } else {
        // Container runtimes give a `tmpfs` the mode of the directory that it covers.
        let mode = match (&mount.storage, &lookup.node) {
            (Storage::Memory { .. }, Some(covered)) => vfs.mode(covered)?,
            (Storage::Memory { .. }, None) => 0o1777,
            (Storage::Disk | Storage::Shared(_), _) => 0o755,
        };
        let kind = Kind::Directory(Entries::default());
        vfs.tree().create(parent, &lookup.name, kind, mode, clocks.realtime)
    };

    kernel.fs.tree.name_durably(ino, clocks);
    kernel.fs.tree[ino].volume = match &mount.storage {
        Storage::Shared(path) => {
            kernel.fs.shares.add(number, path, ino);
            Volume::Shared { number, is_read_only: mount.is_read_only }
        }
        _ if mount.is_read_only => Volume::ReadOnly,
        Storage::Disk => Volume::Mounted(number),
        Storage::Memory { .. } => Volume::Memory(Some(number)),
    };
    Rc::make_mut(&mut kernel.fs.mounts).push(Mounted { top: ino, storage: mount.storage.clone() });
    Ok(())
}

/// Empties each `tmpfs`, after a power loss or the restart of a container. Other mounts within them
/// stay, with the directories that lead there.
pub(crate) fn clear_memory(kernel: &mut Kernel) {
    let tree = &mut kernel.fs.tree;
    let mut removals = Vec::new();
    for (directory, inode) in tree.nodes.iter().filter(|(_, inode)| inode.is_in_memory()) {
        let names = inode.entries().into_iter().flat_map(|entries| &entries.cache);
        let volatile = names.filter(|(_, ino)| tree.is_volatile(**ino));
        removals.extend(volatile.map(|(name, ino)| (*ino, Link::new(*directory, name, None))));
    }

    // The deepest names go first, while their directories still exist.
    removals.sort_by_key(|(_, link)| std::cmp::Reverse(tree.ancestry(link.directory).count()));
    for (ino, link) in removals {
        tree.relink(Sysno::unlink, ino, vec![link], kernel.clocks);
    }
}
