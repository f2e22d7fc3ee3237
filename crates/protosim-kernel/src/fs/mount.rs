//! The mounts of a container: volumes, bind mounts and `tmpfs`.
//!
//! The simulator adds them before any program runs. There is no mount table: a mount replaces the
//! entry in its parent directory, and its inodes are tagged with their [`Volume`].

use super::journal::Link;
use super::overlay::Source;
use super::path::LastLink;
use super::tree::{Entries, Kind, Volume};
use super::{Node, Vfs};
use crate::abi::*;
use crate::kernel::Kernel;
use crate::platform::Platform;

/// A file system that covers a path of a machine.
#[derive(Clone, Debug)]
pub struct Mount {
    /// The absolute path on the machine.
    pub target: String,
    /// Its initial contents. Without a source, it is an empty directory.
    pub source: Option<Source>,
    /// Where its changes go. They never reach the source.
    pub storage: Storage,
    /// Whether programs of this machine cannot change it.
    pub is_read_only: bool,
}

/// Where the changes of a [`Mount`] go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Storage {
    /// To the disk of the machine.
    Disk,
    /// To its memory.
    Memory,
    /// To this path of a file system that all machines share. It has no faults.
    Shared(String),
}

pub(crate) fn mount(
    kernel: &mut Kernel,
    platform: &mut dyn Platform,
    mount: &Mount,
) -> Result<(), Errno> {
    let clocks = kernel.clocks;
    let number = kernel.fs.mounts;
    kernel.fs.mounts = number.checked_add(1).ok_or(Errno::ENOSPC)?;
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
        let mode = if mount.storage == Storage::Memory { 0o1777 } else { 0o755 };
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
        Storage::Memory => Volume::Memory,
    };
    Ok(())
}

/// Empties each `tmpfs`, after a power loss or the restart of a container. Other mounts within them
/// stay, with the directories that lead there.
pub(crate) fn clear_memory(kernel: &mut Kernel) {
    let tree = &mut kernel.fs.tree;
    let mut removals = Vec::new();
    for (directory, inode) in tree.nodes.iter().filter(|(_, inode)| inode.volume == Volume::Memory)
    {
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
