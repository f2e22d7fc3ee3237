//! Writable copies of the host's directories: container images and bind mounts.
//!
//! A name becomes one of the machine's own when it is first looked up. The bytes of a file stay on
//! the host until it is opened for writing. So a large image costs only what programs use.
//!
//! Taking over a name is called *adopting* it. As in overlayfs, copying the bytes is a *copy-up*.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::file::File;
use super::layout::SYSTEM;
use super::source::{Attributes, Metadata, Permissions, Source, unescape};
use super::tree::{Entries, Ino, Inode, Kind, Volume};
use super::{Node, Vfs, host};
use crate::abi::*;
use crate::clock::SECOND;
use crate::config::Owner;
use crate::platform::HostFile;

impl Vfs<'_> {
    /// Makes the node for a source, without entering its name in `parent`.
    pub(super) fn import(&mut self, parent: Ino, name: &[u8], source: &Source) -> Option<Ino> {
        let mode = self.mode(&Node::Host(Arc::clone(&source.path))).ok()?;
        let file = self.platform.host_file(&source.path)?;
        let kind = match file {
            HostFile::Regular { size, .. } => Kind::File(File::on_host(&source.path, size)),
            HostFile::Forbidden { is_directory: false } => {
                Kind::File(File::on_host(&source.path, PAGE))
            }
            HostFile::Directory | HostFile::Forbidden { is_directory: true } => {
                Kind::Directory(Entries { source: Some(source.clone()), ..Entries::default() })
            }
            HostFile::Link(ref target) => Kind::Link(unescape(target.clone()).into()),
        };

        if let Metadata::Image(table) = &source.metadata {
            let ino = self.tree().create(parent, name, kind, mode, host::EPOCH);
            restore_attributes(&mut self.tree()[ino], &source.path, &file, table);
            return Some(ino);
        }

        let mut permissions = Permissions { owner: Owner::default(), mode };
        if let Metadata::Host = source.metadata {
            permissions = self.platform.host_permissions(&source.path)?;
            if let HostFile::Forbidden { .. } = file {
                self.kernel.unsupported("bound files that your own user cannot read".into());
            }
        }
        let modified = host::modified(self.platform, &source.path);
        let ino = self.tree().create(parent, name, kind, permissions.mode, modified);
        self.tree()[ino].owner = permissions.owner;
        Some(ino)
    }

    /// Takes a name from the source of a directory, as if it had always been on the disk. `None` if
    /// the source lacks it, or if the directory has or once had it.
    pub(super) fn adopt(&mut self, directory: Ino, name: &[u8]) -> Option<Ino> {
        let entries = self.kernel.fs.tree[directory].entries()?;
        // A name is adopted only once. Otherwise a deleted file would come back.
        if entries.adopted.contains(name) || entries.cache.contains_key(name) {
            return None;
        }

        let source = entries.source.as_ref()?.child(name)?;
        let ino = self.import(directory, name, &source)?;
        let inode = &mut self.tree()[ino];
        inode.links = 1;
        inode.durable_links = 1;
        let name = Arc::clone(&inode.name);
        let entries = self.tree().entries(directory);
        entries.cache.insert(Arc::clone(&name), ino);
        entries.disk.insert(Arc::clone(&name), ino);
        entries.adopted.insert(name);
        Some(ino)
    }

    /// Completes the entries of a node, if it is a directory with a source.
    pub(super) fn adopt_all(&mut self, ino: Ino) {
        let source = self.kernel.fs.tree[ino].entries().and_then(|entries| entries.source.as_ref());
        let Some(source) = source else { return };
        for name in self.platform.host_directory(&source.path) {
            self.adopt(ino, &unescape(name));
        }
    }

    /// The file of the host's system that a debugger's shell finds in place of a missing one.
    pub(super) fn host_tool(&self, directory: Ino, name: &[u8]) -> Option<Node> {
        let fs = &self.kernel.fs;
        if !fs.has_host_tools {
            return None;
        }
        let path = host::join(fs.tree.display(directory).trim_end_matches('/'), name)?;
        SYSTEM.iter().any(|system| path.starts_with(system)).then_some(Node::Host(path))
    }

    /// Copies the bytes of a file from the host, so that they can change.
    pub(super) fn copy_up(&mut self, node: &Node) -> Result<(), Errno> {
        let tree = &mut self.kernel.fs.tree;
        if let Some(ino) = tree.regular(node)
            && let Some(path) = &tree.file(ino).host_path
        {
            if !self.kernel.host_memory.admits(path, tree.file(ino).cache.size) {
                // The run ends before the program can see this error.
                return Err(Errno::ENOMEM);
            }
            let contents = host::read(self.platform, path, 0, usize::MAX)?;
            tree.update(ino, |file| *file = File::with(&contents));
            if tree[ino].image_links.take().is_some() && tree[ino].volume != Volume::Root {
                self.kernel
                    .unsupported("hard links that a volume has copied from its image".into());
            }
        }
        Ok(())
    }
}

/// Gives a new inode the metadata that its image has for `path`.
fn restore_attributes(
    inode: &mut Inode,
    path: &str,
    file: &HostFile,
    table: &BTreeMap<String, Attributes>,
) {
    let mut ancestors = std::iter::successors(Some(path), |path| Some(path.rsplit_once('/')?.0));
    let nearest = ancestors.find_map(|path| table.get(path));
    inode.owner = nearest.map_or(Owner::ROOT, |nearest| nearest.permissions.owner);
    let seconds = if let HostFile::Regular { modified, .. } = file {
        *modified
    } else {
        nearest.map_or(0, |nearest| nearest.modified)
    };
    inode.modified = Timespec::new(seconds.saturating_mul(SECOND));
    inode.accessed = inode.modified;

    let Some(own) = table.get(path) else { return };
    inode.permissions = own.permissions.mode;
    inode.image_links = own.hard_links;
    for (name, value) in &own.extended {
        inode.attributes.insert(name.clone().into_bytes(), value.clone());
    }
    if own.is_fifo {
        inode.kind = Kind::Fifo;
    }
}
