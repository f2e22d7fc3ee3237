//! Compares the files of a machine with those of an earlier fork, and reads whole directories.
//!
//! An overlay *adopts* a name from the host only when it is first looked up. A name that neither
//! machine has adopted is equal on both, so a comparison costs only what programs have touched.

use std::collections::BTreeSet;
use std::hash::Hash as _;
use std::sync::Arc;

use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use super::file::File;
use super::path::LastLink;
use super::tree::{Ino, Inode, Kind, Name, ROOT};
use super::{Image, Node, Vfs, host, mapping};
use crate::abi::*;
use crate::kernel::Kernel;
use crate::platform::Platform;

/// What a path leads to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Contents {
    /// A regular file.
    File(Image),
    /// A directory, whatever its entries are.
    Directory,
    /// A symbolic link, with its target.
    Link(String),
    /// A socket, a FIFO or a device.
    Special,
}

/// A path with different contents or metadata on two machines. `None` means that it does not exist.
#[derive(Clone, Debug)]
pub struct Difference {
    /// The absolute path.
    pub path: String,
    /// On the earlier machine.
    pub before: Option<Contents>,
    /// On the later one.
    pub after: Option<Contents>,
    /// A hash of the path's later mode, owner and extended attributes, unless those are as before.
    pub attributes: Option<u64>,
    /// A hash of the later modification time of a regular file, unless that is as before.
    pub modified: Option<u64>,
}

impl Difference {
    /// A hash of the path and its later contents. It ignores times, modes and inode numbers.
    #[must_use]
    pub fn digest(&self) -> u128 {
        let mut hasher = Xxh3::new();
        hasher.update(self.path.as_bytes());
        match &self.after {
            None => {}
            Some(Contents::Directory) => hasher.update(b"\0directory"),
            Some(Contents::Special) => hasher.update(b"\0special"),
            Some(Contents::Link(target)) => hasher.update(format!("\0link {target}").as_bytes()),
            Some(Contents::File(image)) => {
                hasher.update(format!("\0file {}\0", image.size).as_bytes());
                for (number, page) in image.nonzero_pages() {
                    hasher.update(&number.to_le_bytes());
                    hasher.update(page);
                }
            }
        }
        hasher.digest128()
    }
}

/// A kernel with its platform.
pub(crate) type Side<'a> = (&'a mut Kernel, &'a mut dyn Platform);

/// The differences between two machines.
pub(crate) fn compare(earlier: Side<'_>, later: Side<'_>) -> Vec<Difference> {
    let mut earlier = Vfs::new(earlier.0, earlier.1);
    let mut later = Vfs::new(later.0, later.1);
    let mut differences = Vec::new();
    let mut pending = vec![(String::new(), Some(ROOT), Some(ROOT))];
    while let Some((path, old, new)) = pending.pop() {
        // A directory that was moved, removed or replaced takes its unadopted names along.
        let has_same_origin = earlier.origin(old) == later.origin(new);
        let mut names = earlier.names(old, !has_same_origin);
        names.extend(later.names(new, !has_same_origin));
        for name in names {
            if has_same_origin && earlier.is_pristine(old, &name) && later.is_pristine(new, &name) {
                continue;
            }
            let child = format!("{path}/{}", String::from_utf8_lossy(&name));
            pending.push((child, earlier.entry(old, &name), later.entry(new, &name)));
        }

        let before = old.map(|ino| earlier.contents(ino));
        let after = new.map(|ino| later.contents(ino));
        let old = old.map(|ino| &earlier.kernel.fs.tree[ino]);
        let new = new.map(|ino| &later.kernel.fs.tree[ino]);
        let changed = |hash: fn(&Inode) -> Option<u64>| {
            new.and_then(hash).filter(|new| old.and_then(hash) != Some(*new))
        };
        let attributes = changed(|inode| Some(hash_attributes(inode)));
        let modified = changed(hash_modified);
        if before != after || attributes.is_some() || modified.is_some() {
            differences.push(Difference { path, before, after, attributes, modified });
        }
    }
    differences
}

fn hash_attributes(inode: &Inode) -> u64 {
    let mut hasher = Xxh3::new();
    (inode.permissions, inode.owner.user, inode.owner.group, &inode.attributes).hash(&mut hasher);
    hasher.digest()
}

fn hash_modified(inode: &Inode) -> Option<u64> {
    inode.file().map(|_| xxh3_64(&inode.modified.to_bytes()))
}

/// Visits a directory and all below it, parents first, with their paths and permissions.
pub(crate) fn read_tree(
    (kernel, platform): Side<'_>,
    directory: &str,
    visit: &mut dyn FnMut(&str, &Contents, u32),
) {
    let mut vfs = Vfs::new(kernel, platform);
    let lookup = vfs.resolve(Node::Own(ROOT), directory.as_bytes(), LastLink::Name);
    let Ok(Some(Node::Own(top))) = lookup.map(|lookup| lookup.node) else { return };
    let mut pending = vec![(directory.to_owned(), top)];
    while let Some((path, ino)) = pending.pop() {
        visit(&path, &vfs.contents(ino), vfs.kernel.fs.tree[ino].permissions);
        for name in vfs.names(Some(ino), true) {
            if let Some(child) = vfs.entry(Some(ino), &name) {
                pending.push((format!("{path}/{}", String::from_utf8_lossy(&name)), child));
            }
        }
    }
}

impl Vfs<'_> {
    /// The path on the host that supplies a file's bytes, or a directory's further names.
    fn origin(&self, ino: Option<Ino>) -> Option<&Arc<str>> {
        let inode = &self.kernel.fs.tree[ino?];
        match inode.file() {
            Some(file) => file.host_path.as_ref(),
            None => Some(&inode.entries()?.source.as_ref()?.path),
        }
    }

    /// Whether a name of a directory is certain to be as it is on the host.
    fn is_pristine(&self, directory: Option<Ino>, name: &[u8]) -> bool {
        let tree = &self.kernel.fs.tree;
        let Some(entries) = directory.and_then(|ino| tree[ino].entries()) else { return false };
        let Some(child) = entries.cache.get(name) else { return !entries.adopted.contains(name) };
        let Some(File { host_path: Some(path), .. }) = tree[*child].file() else { return false };
        // Each change of metadata sets this time.
        tree[*child].changed == tree[*child].born
            && self.origin(directory).and_then(|above| host::join(above, name)).as_ref()
                == Some(path)
    }

    /// The names that a directory has, or has adopted and lost. Other nodes have none.
    fn names(&mut self, ino: Option<Ino>, adopts_all: bool) -> BTreeSet<Name> {
        let Some(ino) = ino else { return BTreeSet::new() };
        if adopts_all {
            self.adopt_all(ino);
        }
        let Some(entries) = self.kernel.fs.tree[ino].entries() else { return BTreeSet::new() };
        entries.cache.keys().chain(&entries.adopted).cloned().collect()
    }

    pub(super) fn entry(&mut self, directory: Option<Ino>, name: &[u8]) -> Option<Ino> {
        let directory = directory?;
        let known = self.kernel.fs.tree[directory].entries()?.cache.get(name).copied();
        known.or_else(|| self.adopt(directory, name))
    }

    fn contents(&mut self, ino: Ino) -> Contents {
        match &self.kernel.fs.tree[ino].kind {
            Kind::File(File { host_path: Some(path), .. }) => {
                // A file that programs cannot read either counts as empty.
                let bytes = host::read(self.platform, path, 0, usize::MAX).unwrap_or_default();
                Contents::File(File::with(&bytes).cache)
            }
            Kind::File(file) => Contents::File(mapping::snapshot(self.platform, file)),
            Kind::Directory(_) | Kind::Mount(_) => Contents::Directory,
            Kind::Link(target) => Contents::Link(String::from_utf8_lossy(target).into_owned()),
            Kind::Fifo | Kind::Socket | Kind::Device(_) => Contents::Special,
        }
    }
}
