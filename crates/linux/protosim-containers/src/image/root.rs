//! Stacks layers into the root directory of an image.
//!
//! The layers are merged in memory, where a symbolic link has no children. So nothing is ever
//! written through a link, and no layer can reach a file outside the cache.
//!
//! When the cache imports an image, it adds each unpacked layer to a `Tree`, lowest first, and then
//! writes that. Files become hard links into the layers, so images share their space.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::layer::{self, Entry, Kind};
use super::limits;
use super::unpacked::{Attributes, HardLinks, follow_links};
use crate::{Diagnostic, Result};

/// An entry `.wh.NAME` in a layer deletes `NAME` from the layers below.
const WHITEOUT: &str = ".wh.";

/// An entry with this name deletes everything that the layers below have in its directory.
const OPAQUE: &str = ".wh..wh..opq";

#[derive(Clone)]
enum Contents {
    File(PathBuf),
    Directory,
    Symlink(String),
}

#[derive(Clone)]
struct Node {
    contents: Contents,
    attributes: Attributes,
}

/// The merged layers.
#[derive(Default)]
pub(super) struct Tree {
    /// By absolute path. Each parent is a directory. The root has the empty path, and no entry.
    nodes: BTreeMap<String, Node>,
}

impl Tree {
    /// Puts an unpacked layer on top.
    pub(super) fn add(&mut self, layer: &Path) -> Result<()> {
        let entries = layer::entries(layer)?;
        // A whiteout must not follow a link that this layer replaces with a directory.
        for entry in entries.iter().filter(|entry| matches!(entry.kind, Kind::Directory)) {
            let (parent, name) = self.split(&entry.path)?;
            let path = format!("{parent}/{name}");
            if let Some(Node { contents: Contents::Symlink(_), .. }) = self.nodes.get(&path) {
                self.nodes.remove(&path);
            }
        }

        // Whiteouts hide only what lower layers have.
        for Entry { path, .. } in entries.iter().filter(|entry| entry.path.contains(WHITEOUT)) {
            let (parent, name) = self.split(path)?;
            if name == OPAQUE {
                self.clear(&parent);
            } else if let Some(name) = name.strip_prefix(WHITEOUT) {
                self.remove(&format!("{parent}/{name}"));
            }
        }

        for (index, Entry { path, kind, attributes }) in entries.into_iter().enumerate() {
            let (parent, name) = self.split(&path)?;
            if name.is_empty() || name.starts_with(WHITEOUT) {
                continue;
            }
            let new_node = |contents| Node { contents, attributes };
            let node = match kind {
                Kind::Device => {
                    tracing::debug!(path, "leaving a device out of the image");
                    self.remove(&format!("{parent}/{name}"));
                    continue;
                }
                // An unpacked layer names each file by the index of its entry.
                Kind::File => new_node(Contents::File(layer.join(index.to_string()))),
                Kind::Directory => new_node(Contents::Directory),
                Kind::Symlink(target) => new_node(Contents::Symlink(target)),
                Kind::HardLink(target) => {
                    let (parent, name) = self.split(&target)?;
                    let node = self.nodes.get(&format!("{parent}/{name}")).cloned();
                    node.ok_or_else(|| {
                        Diagnostic::new(format!("/{path} links to the missing /{target}"))
                    })?
                }
            };

            self.create_directories(&parent);
            let path = format!("{parent}/{name}");
            // Two directories merge. Anything else replaces a directory with all its children.
            if !matches!(node.contents, Contents::Directory) {
                self.clear(&path);
            }
            self.nodes.insert(path, node);
            limits::FILES.check(self.nodes.len())?;
        }
        Ok(())
    }

    /// The directory of a path, without symbolic links, and its last name.
    fn split<'a>(&self, path: &'a str) -> Result<(String, &'a str)> {
        let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
        let target = |path: &str| match self.nodes.get(path) {
            Some(Node { contents: Contents::Symlink(target), .. }) => Some(target.clone()),
            _ => None,
        };
        let parent = follow_links(parent, &target);
        Ok((parent.ok_or_else(|| Diagnostic::new(format!("/{path} has too many links")))?, name))
    }

    /// Like `mkdir -p`. A layer does not have to list the parents of its entries.
    fn create_directories(&mut self, mut directory: &str) {
        while let Some((parent, _)) = directory.rsplit_once('/')
            && !matches!(
                self.nodes.get(directory),
                Some(Node { contents: Contents::Directory, .. })
            )
        {
            let node = Node { contents: Contents::Directory, attributes: Attributes::ROOT };
            self.nodes.insert(directory.to_owned(), node);
            directory = parent;
        }
    }

    /// Removes everything below `directory`.
    fn clear(&mut self, directory: &str) {
        // `0` follows `/` in ASCII, so these are exactly the paths that start with `DIRECTORY/`.
        let descendants = format!("{directory}/")..format!("{directory}0");
        self.nodes.extract_if(descendants, |_, _| true).for_each(drop);
    }

    fn remove(&mut self, path: &str) {
        self.clear(path);
        self.nodes.remove(path);
    }

    /// The files with several names, by the paths of their contents.
    fn hard_links(&self) -> BTreeMap<&OsStr, HardLinks> {
        let mut files = BTreeMap::new();
        for (id, node) in (0..).zip(self.nodes.values()) {
            if let Contents::File(file) = &node.contents {
                files.entry(file.as_os_str()).or_insert(HardLinks { id, count: 0 }).count += 1;
            }
        }
        files.retain(|_, links| links.count > 1);
        files
    }

    /// Creates the directory `root`. Returns the attributes that its files do not show.
    pub(super) fn write(&self, root: &Path) -> Result<BTreeMap<&str, Attributes>> {
        let mut unusual = BTreeMap::new();
        let hard_links = self.hard_links();
        create(root, &Contents::Directory, Attributes::ROOT.mode)?;
        for (path, Node { contents, attributes }) in &self.nodes {
            // On the host, everything must be readable, and nothing may be set-user-ID.
            let mode = match contents {
                Contents::File(_) if attributes.mode & 0o111 == 0 => 0o644,
                Contents::File(_) | Contents::Directory => 0o755,
                Contents::Symlink(_) => attributes.mode,
            };
            create(&root.join(&path[1..]), contents, mode)
                .map_err(|error| Diagnostic::new(error).within(path))?;

            let parent = path.rsplit_once('/').and_then(|(parent, _)| self.nodes.get(parent));
            let root = Attributes::ROOT;
            let Attributes { user, group, modified, .. } =
                *parent.map_or(&root, |parent| &parent.attributes);
            let mut implied = Attributes { user, group, mode, modified, ..root };
            let mut attributes = attributes.clone();
            if let Contents::File(file) = contents {
                // Only a regular file has its own time in the cache.
                implied.modified = attributes.modified;
                attributes.hard_links = hard_links.get(file.as_os_str()).copied();
            }
            if attributes != implied {
                unusual.insert(&**path, attributes);
            }
        }
        Ok(unusual)
    }
}

/// Fails if the path exists.
#[cfg(unix)]
fn create(path: &Path, node: &Contents, mode: u32) -> io::Result<()> {
    use std::os::unix::fs::{PermissionsExt as _, symlink};
    match node {
        Contents::File(contents) => fs::hard_link(contents, path)?,
        Contents::Directory => fs::create_dir(path)?,
        Contents::Symlink(target) => return symlink(target, path),
    }
    fs::set_permissions(path, fs::Permissions::from_mode(mode))
}

#[cfg(not(unix))]
fn create(_: &Path, _: &Contents, _: u32) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
