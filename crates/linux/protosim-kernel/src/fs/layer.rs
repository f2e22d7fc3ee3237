//! The writable layer of a container: all files outside its mounts. A deploy discards it.
//!
//! Inodes are copied on write, and their numbers are never reused. So it is enough to keep the
//! layer's first inodes. Their directories still lead to the same mounts when they are put back.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::sync_all;
use super::tree::{Ino, Inode, Kind, Volume};
use crate::kernel::Kernel;
use crate::platform::Platform;

/// The inodes of the layer before any program has run.
pub(super) type Pristine = Arc<BTreeMap<Ino, Arc<Inode>>>;

const fn is_in_layer(inode: &Inode) -> bool {
    matches!(inode.volume, Volume::Root | Volume::Data)
}

pub(crate) fn save(kernel: &mut Kernel) {
    let mut nodes = kernel.fs.tree.nodes.clone();
    nodes.retain(|_, inode| is_in_layer(inode));
    kernel.fs.pristine = Arc::new(nodes);
}

pub(crate) fn discard(kernel: &mut Kernel, platform: &mut dyn Platform) {
    // Unmounting an overlay syncs the file system below it. That also empties the journal.
    sync_all(kernel, platform);
    let fs = &mut kernel.fs;
    let nodes = &mut fs.tree.nodes;
    let old = Vec::from_iter(nodes.extract_if(.., |_, inode| is_in_layer(inode)));
    nodes.extend(BTreeMap::clone(&fs.pristine));

    // A debugging shell may still have files open. It keeps them as deleted ones.
    for (ino, inode) in old.into_iter().filter(|(_, inode)| inode.opens > 0) {
        let opens = inode.opens;
        Arc::make_mut(nodes.entry(ino).or_insert_with(|| unlinked(inode))).opens = opens;
    }
    fs.tree.used = nodes.values().filter_map(|inode| inode.file()).map(|file| file.blocks).sum();
}

fn unlinked(inode: Arc<Inode>) -> Arc<Inode> {
    let mut inode = Inode { links: 0, durable_links: 0, ..Arc::unwrap_or_clone(inode) };
    if let Kind::Directory(entries) = &mut inode.kind {
        entries.cache.clear();
        entries.disk.clear();
    }
    Arc::new(inode)
}
