//! The journal: changes of directory entries, on their way from the cache to the disk.
//!
//! Each create, link, unlink or rename is an [`Operation`], which a power loss may undo until it is
//! *committed*. POSIX promises a commit only for a sync of the directory. Real file systems also
//! save a name when its file is synced. Such an operation is *implied*: it stays in the journal,
//! but only the strict setting can lose it.
//!
//! The *strict* setting lets a power loss do all that POSIX allows, and not only what ext4, xfs or
//! btrfs do. Syscalls append through `relink`. Syncs and the periodic write-back commit or imply
//! operations, and a power loss decides about the rest.

use std::collections::BTreeSet;

use super::tree::{Ino, Name, Tree};
use crate::abi::*;
use crate::clock::{Clocks, Nanos};

/// Sets or removes one name.
#[derive(Clone, Debug)]
pub(super) struct Link {
    pub(super) directory: Ino,
    pub(super) name: Name,
    /// The new target of the name, or `None` to remove it.
    pub(super) node: Option<Ino>,
}

impl Link {
    pub(super) fn new(directory: Ino, name: &[u8], node: Option<Ino>) -> Self {
        Self { directory, name: name.into(), node }
    }

    pub(super) fn path(&self, tree: &Tree) -> String {
        let directory = tree.display(self.directory);
        format!("{}/{}", directory.trim_end_matches('/'), String::from_utf8_lossy(&self.name))
    }
}

/// What one call has done to names. It reaches the disk as a whole, or not at all.
#[derive(Clone, Debug)]
pub(super) struct Operation {
    /// The operation's position among all changes of the machine's contents and names.
    pub(super) sequence: u64,
    /// On the monotonic clock.
    pub(super) time: Nanos,
    pub(super) call: Sysno,
    /// The node that gets or loses a name.
    pub(super) subject: Ino,
    /// One name, or the old and the new name of a rename.
    pub(super) links: Vec<Link>,
    /// Whether the subject gets its first name.
    pub(super) is_creation: bool,
    /// A directory that the operation removes.
    removed: Option<Ino>,
    /// Whether ext4, xfs and btrfs all have the operation on the disk by now, although POSIX does
    /// not say so.
    pub(super) is_implied: bool,
    /// Whether xfs and btrfs have the operation on the disk, and ext4 will with the next commit of
    /// its journal.
    awaits_ext4: bool,
}

impl Operation {
    pub(super) fn touches(&self, directory: Ino) -> bool {
        self.links.iter().any(|link| link.directory == directory)
    }
}

impl Tree {
    /// Changes names in the cache, and logs that as one operation.
    pub(super) fn relink(&mut self, call: Sysno, subject: Ino, links: Vec<Link>, clocks: Clocks) {
        let is_creation = self[subject].durable_links == 0;
        let mut replaced = Vec::new();
        for Link { directory, name, node } in links.iter().cloned() {
            self[directory].touch(clocks.realtime);
            let Some(ino) = node else {
                replaced.extend(self.entries(directory).cache.remove(&name));
                continue;
            };
            replaced.extend(self.entries(directory).cache.insert(name.clone(), ino));
            let inode = &mut self[ino];
            inode.parent = directory;
            inode.name = name;
            inode.changed = clocks.realtime;
            inode.links += 1;
            inode.durable_links += 1;
        }

        let mut removed = None;
        for ino in replaced {
            self[ino].links -= 1;
            self[ino].changed = clocks.realtime;
            if self[ino].links == 0 && self[ino].entries().is_some() {
                removed = Some(ino);
            }
            // Other machines learn of its changes under its path, so that must stay valid.
            if self[ino].links > 0 && self[ino].is_shared() {
                self.refresh_name(ino);
            }
            self.free_if_unused(ino);
        }

        // Other volumes cannot lose single operations, so they need no journal.
        if !self[links[0].directory].is_on_disk() {
            for link in links {
                self.store(link);
            }
            return;
        }

        self.sequence += 1;
        let sequence = self.sequence;
        let time = clocks.monotonic;
        self.journal.push(Operation {
            sequence,
            time,
            call,
            subject,
            links,
            is_creation,
            removed,
            is_implied: false,
            awaits_ext4: false,
        });
    }

    /// Changes a name on the disk.
    fn store(&mut self, Link { directory, name, node }: Link) {
        let released = if self.get(directory).is_none() {
            // The directory is gone, so the new name is dropped at once.
            node
        } else if let Some(ino) = node {
            self.entries(directory).disk.insert(name, ino)
        } else {
            self.entries(directory).disk.remove(&name)
        };
        if let Some(ino) = released {
            self[ino].durable_links -= 1;
            self.free_if_unused(ino);
        }
    }

    /// Returns a flag for each operation: whether it is wanted, or a wanted one depends on it. An
    /// operation depends on earlier ones that use one of its names, or the directory that it
    /// removes.
    pub(super) fn with_dependencies(
        &self,
        is_wanted: impl Fn(usize, &Operation) -> bool,
    ) -> Vec<bool> {
        let mut names = BTreeSet::new();
        let mut directories = BTreeSet::new();
        let mut chosen = vec![false; self.journal.len()];

        // Dependencies point to the past, so one backward pass finds them all.
        for (index, operation) in self.journal.iter().enumerate().rev() {
            let mut own = operation.links.iter().map(|link| (link.directory, &link.name));
            chosen[index] = is_wanted(index, operation)
                || own.any(|(directory, name)| {
                    names.contains(&(directory, name)) || directories.contains(&directory)
                });
            if chosen[index] {
                names.extend(operation.links.iter().map(|link| (link.directory, &link.name)));
                directories.extend(operation.removed);
            }
        }
        chosen
    }

    /// Writes the wanted operations to the disk, with those that they build on.
    pub(super) fn commit(&mut self, is_wanted: impl Fn(usize, &Operation) -> bool) {
        let chosen = self.with_dependencies(is_wanted);
        for (operation, is_chosen) in std::mem::take(&mut self.journal).into_iter().zip(chosen) {
            if is_chosen {
                for link in operation.links {
                    self.store(link);
                }
            } else {
                self.journal.push(operation);
            }
        }
    }

    /// What `fsync` of a directory promises: its names, as they were at `sequence`.
    pub(super) fn sync_directory(&mut self, directory: Ino, sequence: u64) {
        // On btrfs, a file that was moved here can keep its old name as well. So split each such
        // rename in two, of which only the arrival touches this directory.
        let mut index = 0;
        while let Some(operation) = self.journal.get(index)
            && operation.sequence <= sequence
        {
            if let [Link { directory: from, node: None, .. }, to] = &operation.links[..]
                && *from != directory
                && to.directory == directory
                && !operation.is_implied
                && self[operation.subject].entries().is_none()
            {
                let mut arrival = operation.clone();
                arrival.links.remove(0);
                self.journal[index].links.truncate(1);
                self.journal.insert(index, arrival);
            }
            index += 1;
        }

        let is_wanted =
            |operation: &Operation| operation.sequence <= sequence && operation.touches(directory);
        self.commit_ext4(self.latest(is_wanted));
        self.commit(|_, operation| is_wanted(operation));
    }

    /// What `fsync` of a node does to names on ext4, xfs and btrfs: the node can be found under its
    /// path. Without `with_renames`, that may be an earlier path.
    pub(super) fn imply(&mut self, ino: Ino, sequence: u64, with_renames: bool) {
        let ancestry: Vec<_> = self.ancestry(ino).collect();
        let is_wanted = |operation: &Operation| {
            operation.sequence <= sequence
                && (with_renames || operation.is_creation)
                && ancestry.contains(&operation.subject)
        };
        self.commit_ext4(self.latest(is_wanted));
        self.imply_all(is_wanted);
    }

    /// Notes that `fdatasync` has written to a file. On xfs and btrfs, that saves its new name too.
    pub(super) fn imply_except_on_ext4(&mut self, ino: Ino, sequence: u64) {
        for operation in &mut self.journal {
            if operation.subject == ino && operation.sequence <= sequence {
                operation.awaits_ext4 = true;
            }
        }
    }

    /// Notes that ext4 has committed its journal up to `sequence`.
    pub(super) fn commit_ext4(&mut self, sequence: u64) {
        self.imply_all(|operation| operation.awaits_ext4 && operation.sequence <= sequence);
    }

    fn imply_all(&mut self, is_wanted: impl Fn(&Operation) -> bool) {
        let chosen =
            self.with_dependencies(|_, operation| !operation.is_implied && is_wanted(operation));
        for (operation, is_chosen) in self.journal.iter_mut().zip(chosen) {
            operation.is_implied |= is_chosen;
        }
    }

    /// The sequence number of the last wanted operation, or 0.
    fn latest(&self, is_wanted: impl Fn(&Operation) -> bool) -> u64 {
        self.journal
            .iter()
            .rfind(|operation| is_wanted(operation))
            .map_or(0, |operation| operation.sequence)
    }
}
