//! Copies files from one machine to another, whose programs are already running.
//!
//! If those programs have not used the paths yet, which `lookups` can tell, they go on as if they
//! had started with the new files. Only inode numbers, and the times and link counts of directories,
//! can differ.

use super::Vfs;
use super::comparison::Side;
use super::file::File;
use super::journal::Link;
use super::tree::{Entries, Ino, Inode, Kind, ROOT};
use crate::abi::*;

/// Gives `target` what `source` has at each of the sorted `paths`. Returns false if a file has
/// several names, whose connection a copy would lose. The target is then unusable.
pub(crate) fn graft(source: Side<'_>, target: Side<'_>, paths: &[&str]) -> bool {
    let mut source = Vfs::new(source.0, source.1);
    let mut target = Vfs::new(target.0, target.1);
    let has_hard_links = |inode: &Inode| inode.links > 1;

    // A directory precedes its contents, so it is removed after them, and created before them.
    for path in paths.iter().rev() {
        let Some(ino) = target.find(path) else { continue };
        if target.tree()[ino].entries().is_some() && source.has_directory(path) {
            continue;
        }
        if has_hard_links(&target.tree()[ino]) || !target.set_name(path, ino, false) {
            return false;
        }
    }
    for path in paths {
        let Some(ino) = source.find(path) else { continue };
        let original = &source.kernel.fs.tree[ino];
        if has_hard_links(original) || !target.add_copy(path, original) {
            return false;
        }
    }
    target.tree().commit(|_, _| true);
    true
}

fn split(path: &str) -> (&str, &[u8]) {
    let (directory, name) = path.rsplit_once('/').unwrap_or(("", path));
    (directory, name.as_bytes())
}

impl Vfs<'_> {
    /// Resolves an absolute path without symbolic links. This does not count as a lookup.
    fn find(&mut self, path: &str) -> Option<Ino> {
        let mut names = path.split('/').skip(1);
        names.try_fold(ROOT, |directory, name| self.entry(Some(directory), name.as_bytes()))
    }

    fn has_directory(&mut self, path: &str) -> bool {
        self.find(path).is_some_and(|ino| self.tree()[ino].entries().is_some())
    }

    /// A directory that is still there only gets the metadata.
    fn add_copy(&mut self, path: &str, original: &Inode) -> bool {
        let Some(ino) = self.find(path).or_else(|| self.create_like(path, original)) else {
            return false;
        };
        let copy = &mut self.tree()[ino];
        copy.permissions = original.permissions;
        copy.owner = original.owner;
        copy.attributes = original.attributes.clone();
        copy.accessed = original.accessed;
        copy.modified = original.modified;
        copy.changed = original.changed;
        if copy.file().is_some_and(|file| file.host_path.is_none()) {
            self.kernel.fs.footprint.add(path, ino);
        }
        true
    }

    fn create_like(&mut self, path: &str, original: &Inode) -> Option<Ino> {
        let kind = match &original.kind {
            Kind::File(file) if file.host_path.is_none() => {
                Kind::File(File::recovered(file.cache.clone()))
            }
            // Its entries differ too, so each has its own path.
            Kind::Directory(_) => Kind::Directory(Entries::default()),
            Kind::File(_)
            | Kind::Link(_)
            | Kind::Fifo
            | Kind::Socket
            | Kind::Device(_)
            | Kind::Mount(_) => original.kind.clone(),
        };
        let (directory, name) = split(path);
        let parent = self.find(directory)?;
        let ino = self.tree().create(parent, name, kind, original.permissions, original.born);
        self.set_name(path, ino, true).then_some(ino)
    }

    /// Adds or removes a name. Its directory keeps its times, which programs may have seen.
    fn set_name(&mut self, path: &str, ino: Ino, exists: bool) -> bool {
        let (directory, name) = split(path);
        let Some(parent) = self.find(directory) else { return false };
        let clocks = self.kernel.clocks;
        let fs = &mut self.kernel.fs;
        let Inode { modified, changed, .. } = fs.tree[parent];
        let link = Link::new(parent, name, exists.then_some(ino));
        fs.tree.relink(Sysno::linkat, ino, vec![link], clocks);
        fs.tree[parent].modified = modified;
        fs.tree[parent].changed = changed;
        fs.footprint.remove(path);
        true
    }
}
