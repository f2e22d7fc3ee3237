//! Stacks layers into the root directory of an image.
//!
//! The layers are merged in memory, where a symbolic link has no children. So nothing is ever
//! written through a link, and no layer can reach a file outside the cache.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::layer::{self, Entry, Kind};
use super::unpacked::{Attributes, follow_links};
use crate::{Diagnostic, Result};

/// A layer removes a name with this prefix, and empties a directory with that name.
const WHITEOUT: &str = ".wh.";
const OPAQUE: &str = ".wh..wh..opq";

#[derive(Clone)]
enum Node {
    File(PathBuf),
    Directory,
    Symlink(String),
}

/// All nodes by their absolute paths. The parent of each is a directory, and that of `/x` is empty.
#[derive(Default)]
pub(super) struct Tree(BTreeMap<String, (Node, Attributes)>);

impl Tree {
    /// Puts an unpacked layer on top.
    pub(super) fn add(&mut self, layer: &Path) -> Result<()> {
        let entries = layer::entries(layer)?;
        // Whiteouts hide only what lower layers have.
        for Entry { path, .. } in entries.iter().filter(|entry| entry.path.contains(WHITEOUT)) {
            let (parent, name) = self.split(path)?;
            if name == OPAQUE {
                self.clear(&parent);
            } else if let Some(name) = name.strip_prefix(WHITEOUT) {
                self.remove(&format!("{parent}/{name}"));
            }
        }
        for (position, Entry { path, kind, attributes }) in entries.into_iter().enumerate() {
            let (parent, name) = self.split(&path)?;
            let node = match kind {
                _ if name.is_empty() || name.starts_with(WHITEOUT) => continue,
                Kind::Special => continue,
                Kind::File => (Node::File(layer.join(position.to_string())), attributes),
                Kind::Directory => (Node::Directory, attributes),
                Kind::Symlink(target) => (Node::Symlink(target), attributes),
                Kind::HardLink(target) => {
                    let (parent, name) = self.split(&target)?;
                    let node = self.0.get(&format!("{parent}/{name}")).cloned();
                    node.ok_or_else(|| {
                        Diagnostic::new(format!("/{path} links to the missing /{target}"))
                    })?
                }
            };
            self.provide(&parent);
            let path = format!("{parent}/{name}");
            if !matches!(node.0, Node::Directory) {
                self.clear(&path);
            }
            self.0.insert(path, node);
        }
        Ok(())
    }

    /// The directory of a path, without symbolic links, and its last name.
    fn split<'a>(&self, path: &'a str) -> Result<(String, &'a str)> {
        let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
        let target = |path: &str| match self.0.get(path) {
            Some((Node::Symlink(target), _)) => Some(target.clone()),
            _ => None,
        };
        let parent = follow_links(parent, &target);
        Ok((parent.ok_or_else(|| Diagnostic::new(format!("/{path} has too many links")))?, name))
    }

    fn provide(&mut self, mut directory: &str) {
        while let Some((parent, _)) = directory.rsplit_once('/')
            && !matches!(self.0.get(directory), Some((Node::Directory, _)))
        {
            self.0.insert(directory.to_owned(), (Node::Directory, Attributes::ROOT));
            directory = parent;
        }
    }

    fn clear(&mut self, directory: &str) {
        // `0` follows `/`.
        self.0
            .extract_if(format!("{directory}/")..format!("{directory}0"), |_, _| true)
            .for_each(drop);
    }

    fn remove(&mut self, path: &str) {
        self.clear(path);
        self.0.remove(path);
    }

    /// Creates the directory `root`. Returns the attributes that its files do not show.
    pub(super) fn write(&self, root: &Path) -> Result<BTreeMap<&str, Attributes>> {
        let mut unusual = BTreeMap::new();
        create(root, &Node::Directory, Attributes::ROOT.mode)?;
        for (path, (node, attributes)) in &self.0 {
            let mode = match node {
                Node::File(_) if attributes.mode & 0o111 == 0 => 0o644,
                Node::File(_) | Node::Directory => 0o755,
                Node::Symlink(_) => attributes.mode,
            };
            create(&root.join(&path[1..]), node, mode)
                .map_err(|error| Diagnostic::new(error).within(path))?;
            let parent = path.rsplit_once('/').and_then(|(parent, _)| self.0.get(parent));
            if *attributes != (Attributes { mode, ..parent.map_or(Attributes::ROOT, |it| it.1) }) {
                unusual.insert(&**path, *attributes);
            }
        }
        Ok(unusual)
    }
}

/// Fails if the path exists.
#[cfg(unix)]
fn create(path: &Path, node: &Node, mode: u32) -> io::Result<()> {
    use std::os::unix::fs::{PermissionsExt as _, symlink};
    match node {
        Node::File(contents) => fs::hard_link(contents, path)?,
        Node::Directory => fs::create_dir(path)?,
        Node::Symlink(target) => return symlink(target, path),
    }
    fs::set_permissions(path, fs::Permissions::from_mode(mode))
}

#[cfg(not(unix))]
fn create(_: &Path, _: &Node, _: u32) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
