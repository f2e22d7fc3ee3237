//! The machine's own inodes, and their lifetimes.
//!
//! Directories have two sets of entries: those in the *cache*, which programs see, and those on the
//! *disk*, which a power loss restores. So a deleted file stays here until it is closed and its
//! deletion is durable. Snapshots share inodes, and a mutable access copies one.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Index, IndexMut};
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Node;
use super::file::File;
use super::journal::Operation;
use super::source::{HardLinks, Source};
use crate::abi::*;
use crate::clock::Nanos;
use crate::config::Owner;

/// An inode number. None is used twice.
pub(super) type Ino = u64;
pub(super) type Name = Arc<[u8]>;

/// The root directory has the same number as on ext4.
pub(super) const ROOT: Ino = 2;

/// What Linux calls a mount. Links and renames stay within one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Volume {
    Root,
    /// `/data`. It shares the space and the faults of the disk with the root.
    Data,
    /// The mount with this number, which is on the disk too.
    Mounted(u8),
    /// A mount that other machines have too. It is not on the disk, and survives a power loss.
    Shared {
        number: u8,
        is_read_only: bool,
    },
    /// A `tmpfs`, which a power loss empties. It has a number if it was added as a mount.
    Memory(Option<u8>),
    /// Programs cannot change the volume.
    ReadOnly,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Device {
    Null,
    Zero,
    Full,
    Random,
    Urandom,
    /// `/dev/assertions`, through which programs report to the simulator.
    Assertions,
    /// The controlling terminal of the process that opens it.
    Tty,
}

/// The contents of a directory.
#[derive(Clone, Debug, Default)]
pub(super) struct Entries {
    pub(super) cache: BTreeMap<Name, Ino>,
    pub(super) disk: BTreeMap<Name, Ino>,
    /// A directory of the host that supplies all other names.
    pub(super) lower: Option<Arc<str>>,
    /// A directory of the host of which this is a copy, and the names that were taken from it.
    pub(super) source: Option<Source>,
    pub(super) adopted: BTreeSet<Name>,
}

#[derive(Clone, Debug)]
pub(super) enum Kind {
    File(File),
    Directory(Entries),
    /// A symbolic link, with its target.
    Link(Name),
    Fifo,
    Socket,
    Device(Device),
    /// Leads to a tree without inodes: a directory of the host, or a generated one such as `/proc`.
    Mount(Node),
}

#[derive(Clone, Debug)]
pub(super) struct Inode {
    pub(super) kind: Kind,
    pub(super) volume: Volume,
    pub(super) permissions: u32,
    pub(super) owner: Owner,
    /// The extended attributes, by their names.
    pub(super) attributes: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The access time. Programs can set it and the modification time, also to one before 1970.
    pub(super) accessed: Timespec,
    pub(super) modified: Timespec,
    /// The times of the last status change and of the creation, since 1970.
    pub(super) changed: Nanos,
    pub(super) born: Nanos,
    /// The directory of the latest name.
    pub(super) parent: Ino,
    pub(super) name: Name,
    /// The key of random decisions about the inode: a hash of its first path. Unlike the inode
    /// number, that does not depend on other files.
    pub(super) key: u64,
    /// Counts syncs and failures, so that each has its own draw.
    pub(super) draws: u64,
    /// Whether a program has changed the inode's contents.
    pub(super) is_written: bool,
    /// The number of names in the cache.
    pub(super) links: u32,
    /// The number of names on the disk and in the journal. A power loss can bring these back.
    pub(super) durable_links: u32,
    /// The file's other names in the image, which are separate inodes here, until the file changes.
    pub(super) image_links: Option<HardLinks>,
    /// The number of the inode's open files.
    pub(super) opens: u32,
}

impl Inode {
    pub(super) const fn is_on_disk(&self) -> bool {
        matches!(self.volume, Volume::Root | Volume::Data | Volume::Mounted(_))
    }

    pub(super) const fn is_in_memory(&self) -> bool {
        matches!(self.volume, Volume::Memory(_))
    }

    pub(super) const fn is_shared(&self) -> bool {
        matches!(self.volume, Volume::Shared { .. })
    }

    pub(super) const fn is_read_only(&self) -> bool {
        matches!(self.volume, Volume::ReadOnly | Volume::Shared { is_read_only: true, .. })
    }

    pub(super) const fn mode(&self) -> u32 {
        self.permissions
            | match self.kind {
                Kind::File(_) => S_IFREG,
                Kind::Directory(_) | Kind::Mount(_) => S_IFDIR,
                Kind::Link(_) => S_IFLNK,
                Kind::Fifo => S_IFIFO,
                Kind::Socket => S_IFSOCK,
                Kind::Device(_) => S_IFCHR,
            }
    }

    pub(super) const fn file(&self) -> Option<&File> {
        if let Kind::File(file) = &self.kind { Some(file) } else { None }
    }

    pub(super) const fn entries(&self) -> Option<&Entries> {
        if let Kind::Directory(entries) = &self.kind { Some(entries) } else { None }
    }

    pub(super) const fn touch(&mut self, now: Nanos) {
        self.modified = Timespec::new(now);
        self.changed = now;
    }
}

#[derive(Clone, Debug)]
pub(super) struct Tree {
    pub(super) nodes: BTreeMap<Ino, Arc<Inode>>,
    /// The changes of names that are not yet known to be on the disk, oldest first.
    pub(super) journal: Vec<Operation>,
    /// Counts all changes of contents and names.
    pub(super) sequence: u64,
    /// The number of pages that all files occupy.
    pub(super) used: u64,
    /// The share of each `tmpfs` in the `used` pages, by its mount number.
    pub(super) used_in_memory: BTreeMap<u8, u64>,
    /// The latest inode number.
    last: Ino,
    /// The owner of the nodes that no program has made.
    owner: Owner,
}

impl Index<Ino> for Tree {
    type Output = Inode;

    fn index(&self, ino: Ino) -> &Inode {
        &self.nodes[&ino]
    }
}

impl IndexMut<Ino> for Tree {
    fn index_mut(&mut self, ino: Ino) -> &mut Inode {
        Arc::make_mut(self.nodes.get_mut(&ino).expect("a name or an open file keeps a node"))
    }
}

impl Tree {
    pub(super) fn new(now: Nanos, owner: Owner) -> Self {
        let mut tree = Self {
            nodes: BTreeMap::new(),
            journal: Vec::new(),
            sequence: 0,
            used: 0,
            used_in_memory: BTreeMap::new(),
            last: ROOT - 1,
            owner,
        };

        tree.create(ROOT, b"", Kind::Directory(Entries::default()), 0o755, now);
        tree[ROOT].links = 1;
        tree[ROOT].durable_links = 1;
        tree
    }

    pub(super) const fn last(&self) -> Ino {
        self.last
    }

    /// Only the working directory of a process and the parent of a removed node can be missing.
    pub(super) fn get(&self, ino: Ino) -> Option<&Inode> {
        self.nodes.get(&ino).map(Arc::as_ref)
    }

    /// Makes a node in the volume of `parent`, without entering its name there.
    pub(super) fn create(
        &mut self,
        parent: Ino,
        name: &[u8],
        kind: Kind,
        permissions: u32,
        now: Nanos,
    ) -> Ino {
        let (volume, key) =
            self.get(parent).map_or((Volume::Root, 0), |parent| (parent.volume, parent.key));
        let inode = Inode {
            kind,
            volume,
            permissions: permissions & 0o7777,
            owner: self.owner,
            attributes: BTreeMap::new(),
            accessed: Timespec::new(now),
            modified: Timespec::new(now),
            changed: now,
            born: now,
            parent,
            name: name.into(),
            key: xxh3_64_with_seed(name, key),
            draws: 0,
            is_written: false,
            links: 0,
            durable_links: 0,
            image_links: None,
            opens: 0,
        };

        self.account(volume, 0, inode.file().map_or(0, |file| file.blocks));
        self.last += 1;
        self.nodes.insert(self.last, Arc::new(inode));
        self.last
    }

    /// The number of a node, if it is one of the machine's own regular files.
    pub(super) fn regular(&self, node: &Node) -> Option<Ino> {
        let Node::Own(ino) = node else { return None };
        self.get(*ino)?.file().map(|_| *ino)
    }

    pub(super) fn file(&self, ino: Ino) -> &File {
        self[ino].file().expect("the caller has checked the kind")
    }

    /// Changes a regular file, and accounts for its space.
    pub(super) fn update<T>(&mut self, ino: Ino, change: impl FnOnce(&mut File) -> T) -> T {
        let Kind::File(file) = &mut self[ino].kind else { unreachable!("the caller has checked") };
        let before = file.blocks;
        let result = change(file);
        let after = file.blocks;
        if after != before {
            self.account(self[ino].volume, before, after);
        }
        result
    }

    /// Notes that the number of a file's pages has changed.
    pub(super) fn account(&mut self, volume: Volume, before: u64, after: u64) {
        self.used = self.used + after - before;
        if let Volume::Memory(Some(number)) = volume {
            let used = self.used_in_memory.entry(number).or_default();
            *used = *used + after - before;
        }
    }

    pub(super) fn entries(&mut self, ino: Ino) -> &mut Entries {
        let Kind::Directory(entries) = &mut self[ino].kind else {
            unreachable!("the caller has checked")
        };
        entries
    }

    /// Frees the disk space of a node that programs can no longer reach. The node itself is removed
    /// once a power loss cannot bring it back either.
    pub(super) fn free_if_unused(&mut self, ino: Ino) {
        let mut candidates = vec![ino];
        while let Some(ino) = candidates.pop() {
            if self.get(ino).is_none_or(|inode| inode.links > 0 || inode.opens > 0) {
                continue;
            }
            if self[ino].file().is_some() {
                self.update(ino, |file| file.blocks = 0);
            }
            if self[ino].durable_links == 0 {
                let inode = self.nodes.remove(&ino).expect("the node was just used");
                for child in inode.entries().into_iter().flat_map(|entries| entries.disk.values()) {
                    self[*child].durable_links -= 1;
                    candidates.push(*child);
                }
            }
        }
    }

    /// Whether a node is in memory, and leads to no other mount.
    pub(super) fn is_volatile(&self, ino: Ino) -> bool {
        let mut children =
            self[ino].entries().into_iter().flat_map(|entries| entries.cache.values());
        let is_mount_point =
            self.get(self[ino].parent).is_some_and(|parent| parent.volume != self[ino].volume);
        self[ino].is_in_memory()
            && !is_mount_point
            && children.all(|child| self.is_volatile(*child))
    }

    /// A node and the directories above it, without the root.
    pub(super) fn ancestry(&self, ino: Ino) -> impl Iterator<Item = Ino> {
        std::iter::successors(Some(ino), |ino| Some(self.get(*ino)?.parent))
            .take_while(|ino| *ino != ROOT && self.nodes.contains_key(ino))
    }

    /// If the latest name of a node has been removed, one of its other hard links takes over.
    pub(super) fn refresh_name(&mut self, ino: Ino) {
        let siblings = self.get(self[ino].parent).and_then(Inode::entries);
        if siblings.is_some_and(|entries| entries.cache.get(&self[ino].name) == Some(&ino)) {
            return;
        }
        let other = self.nodes.iter().find_map(|(directory, inode)| {
            let (name, _) = inode.entries()?.cache.iter().find(|(_, child)| **child == ino)?;
            Some((*directory, Arc::clone(name)))
        });
        if let Some((directory, name)) = other {
            self[ino].parent = directory;
            self[ino].name = name;
        }
    }

    /// The absolute path of the latest name of a node.
    pub(super) fn path(&self, ino: Ino) -> Vec<u8> {
        let names: Vec<_> = self.ancestry(ino).map(|ino| &*self[ino].name).collect();
        let parts = names.iter().rev().flat_map(|name| [b"/", *name]);
        if ino == ROOT { b"/".to_vec() } else { parts.flatten().copied().collect() }
    }

    pub(super) fn display(&self, ino: Ino) -> String {
        String::from_utf8_lossy(&self.path(ino)).into_owned()
    }
}
