//! Records which of the existing pages of each file the programs have read or overwritten.
//!
//! Programs are deterministic. So if another disk has the same names and sizes, and differs only in
//! pages that they have not read, they would do exactly the same there. A search of crash states
//! can then skip that disk.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::extents::Extents;
use super::file::Edit;
use super::image::{Image, pages};
use super::tree::{Ino, ROOT, Tree};
use crate::abi::*;
use crate::clock::Nanos;

/// The use of the files that a machine had when the recording began.
#[derive(Clone, Debug, Default)]
pub struct Footprint {
    /// The inodes by their paths when the recording began. Files that were still on the host are
    /// absent.
    inodes: BTreeMap<String, Ino>,
    files: BTreeMap<Ino, Usage>,
}

#[derive(Clone, Debug, Default)]
struct Usage {
    /// The wall-clock time of the file's last change before the recording.
    changed: Nanos,
    /// The pages that were read while they still had some of their first bytes.
    read: BTreeSet<u64>,
    /// Whether programs may have seen any page, as through a mapping.
    is_exposed: bool,
    /// The pages that have lost all of their first bytes.
    overwritten: Extents,
    /// The file's paths when the recording ended.
    final_paths: Vec<String>,
}

/// The regular files whose bytes the machine has itself, under each of their paths.
fn own_files(tree: &Tree) -> BTreeMap<String, Ino> {
    let mut files = BTreeMap::new();
    let mut directories = vec![(String::new(), ROOT)];
    while let Some((above, ino)) = directories.pop() {
        for (name, child) in tree[ino].entries().into_iter().flat_map(|entries| &entries.cache) {
            let path = || format!("{above}/{}", String::from_utf8_lossy(name));
            if tree[*child].entries().is_some() {
                directories.push((path(), *child));
            } else if tree[*child].file().is_some_and(|file| file.host_path.is_none()) {
                files.insert(path(), *child);
            }
        }
    }
    files
}

impl super::FileSystem {
    pub(crate) fn begin_footprint(&mut self) {
        let inodes = own_files(&self.tree);
        let usage = |ino: Ino| Usage { changed: self.tree[ino].changed, ..Usage::default() };
        let files = inodes.values().map(|ino| (*ino, usage(*ino))).collect();
        self.footprint = Footprint { inodes, files };
    }

    pub(crate) fn end_footprint(&mut self) -> Footprint {
        let mut footprint = std::mem::take(&mut self.footprint);
        for (path, ino) in own_files(&self.tree) {
            if let Some(usage) = footprint.files.get_mut(&ino) {
                usage.final_paths.push(path);
            }
        }
        footprint
    }
}

impl Footprint {
    /// Treats a file as if the machine had had it when the recording began.
    pub(super) fn add(&mut self, path: &str, ino: Ino) {
        self.inodes.insert(path.to_owned(), ino);
        self.files.insert(ino, Usage::default());
    }

    pub(super) fn remove(&mut self, path: &str) {
        self.inodes.remove(path);
    }

    pub(super) fn note_read(&mut self, ino: Ino, range: &Range<u64>) {
        if let Some(Usage { read, overwritten, .. }) = self.files.get_mut(&ino) {
            read.extend(pages(range).filter(|page| !overwritten.contains(*page)));
        }
    }

    pub(super) fn expose(&mut self, ino: Ino) {
        if let Some(usage) = self.files.get_mut(&ino) {
            usage.is_exposed = true;
        }
    }

    pub(super) fn note_edit(&mut self, ino: Ino, edit: &Edit) {
        let Some(usage) = self.files.get_mut(&ino) else { return };
        let whole_pages = edit.range().start.div_ceil(PAGE)..edit.range().end / PAGE;
        if !whole_pages.is_empty() {
            usage.overwritten.insert(whole_pages);
        }
    }

    /// Whether programs have read a file that was changed between this wall-clock time and the
    /// start of the recording.
    #[must_use]
    pub fn has_read_file_changed_since(&self, time: Nanos) -> bool {
        let mut changed = self.files.values().filter(|usage| usage.changed >= time);
        changed.any(|usage| usage.is_exposed || !usage.read.is_empty())
    }

    /// Whether the run would have been the same if the file at `path` had begun with the contents
    /// `other` instead of `own`. If it ends at a path that `is_result`, so must its final contents.
    #[must_use]
    pub fn is_indifferent(
        &self,
        path: &str,
        [own, other]: [&Image; 2],
        is_result: &dyn Fn(&str) -> bool,
    ) -> bool {
        let Some(usage) = self.inodes.get(path).map(|ino| &self.files[ino]) else { return false };
        let is_kept = usage.final_paths.iter().any(|path| is_result(path));
        let matters = |page: &&u64| {
            usage.is_exposed
                || usage.read.contains(page)
                || is_kept && !usage.overwritten.contains(**page)
        };
        let mut relevant = own.pages.keys().chain(other.pages.keys()).filter(matters);
        own.size == other.size && relevant.all(|page| own.page(*page) == other.page(*page))
    }
}
