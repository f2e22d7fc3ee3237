//! The resolution of paths, as `path_resolution(7)` describes it, and working directories.
//!
//! The syscall table describes a path argument as an [`At`]. Handlers resolve that to a [`Node`] if
//! the file must exist, or to a [`Lookup`] if they create or remove its name. A walk crosses freely
//! between the machine's own inodes, the host's files and `/proc`.

use super::proc::{Entry, missing};
use super::tree::{Ino, Kind, ROOT};
use super::{Node, Vfs, host, lookups, node_of, usable};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::descriptors::{FileId, Object};
use crate::kernel::Kernel;
use crate::platform::{HostFile, Platform};
use crate::poll::Notifier;

/// The most symbolic links that Linux follows in one resolution.
const LINKS_MAX: u32 = 40;

/// The restrictions that keep a path below its start.
const SCOPED: u32 = RESOLVE_BENEATH | RESOLVE_IN_ROOT;

// The permission bits of one class of users, which are also the modes of `access(2)`.
pub(super) const READ: u32 = 4;
pub(super) const WRITE: u32 = 2;
pub(super) const EXECUTE: u32 = 1;

/// A working directory. It does not keep a removed directory alive.
#[derive(Clone, Debug)]
pub(crate) struct Directory {
    node: Node,
}

/// The arguments with which a call names a file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct At {
    descriptor: u64,
    /// The address of the path. Without one, the descriptor itself is meant.
    path: Option<u64>,
    flags: u64,
    /// Whether a descriptor with `O_PATH` is refused.
    needs_access: bool,
    /// The `RESOLVE_` flags.
    restrictions: u32,
}

impl At {
    /// A path relative to a directory descriptor, as `openat` takes it.
    pub(crate) const fn new(descriptor: u64, path: u64) -> Self {
        Self { descriptor, path: Some(path), flags: 0, restrictions: 0, needs_access: false }
    }

    /// A path relative to the working directory.
    pub(crate) const fn path(path: u64) -> Self {
        Self::new(AT_FDCWD as u64, path)
    }

    pub(crate) const fn descriptor(descriptor: u64) -> Self {
        Self { descriptor, path: None, flags: 0, restrictions: 0, needs_access: false }
    }

    /// A descriptor that must not have `O_PATH`.
    pub(crate) const fn file(descriptor: u64) -> Self {
        Self { needs_access: true, ..Self::descriptor(descriptor) }
    }

    /// A path whose last symbolic link is not followed.
    pub(crate) const fn link(path: u64) -> Self {
        Self::path(path).no_follow()
    }

    /// A null path means the descriptor.
    pub(crate) const fn optional(descriptor: u64, path: u64) -> Self {
        if path == 0 { Self::file(descriptor) } else { Self::new(descriptor, path) }
    }

    /// Adds `AT_` flags.
    pub(crate) const fn with(self, flags: u64) -> Self {
        Self { flags: self.flags | flags, ..self }
    }

    pub(super) const fn has(self, flag: u32) -> bool {
        self.flags as u32 & flag != 0
    }

    /// Adds the `AT_` flags of a call, which may have the two common ones and `others`.
    pub(crate) const fn checked(self, flags: u64, others: u32) -> Result<Self, Errno> {
        let unknown = (flags & !(AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH)) as u32 & !others;
        if unknown == 0 { Ok(self.with(flags)) } else { Err(Errno::EINVAL) }
    }

    /// Sets the `RESOLVE_` flags of `openat2`.
    pub(super) fn restricted(self, flags: u64) -> Result<Self, Errno> {
        // `RESOLVE_CACHED` is the highest flag, and the two scopes exclude each other.
        let is_valid = flags < (2 * RESOLVE_CACHED).into() && flags as u32 & SCOPED != SCOPED;
        if is_valid { Ok(Self { restrictions: flags as u32, ..self }) } else { Err(Errno::EINVAL) }
    }

    /// Means a symbolic link itself.
    pub(crate) const fn no_follow(self) -> Self {
        self.with(AT_SYMLINK_NOFOLLOW)
    }

    /// Lets an empty path mean the descriptor.
    pub(super) const fn or_empty(self) -> Self {
        self.with(AT_EMPTY_PATH)
    }

    /// The node of the descriptor, at which a relative path starts.
    fn start(self, call: &mut Call<'_>) -> Result<Node, Errno> {
        if self.descriptor as i32 == AT_FDCWD && self.path.is_some() {
            return Ok(call.process().directory.node.clone());
        }
        let id = if self.needs_access {
            usable(call, self.descriptor)
        } else {
            call.file_id(self.descriptor)
        }?;
        Ok(node_of(call.kernel, id))
    }

    /// Reads the path from the caller's memory. Returns `None` if the descriptor itself is meant.
    fn read(self, call: &mut Call<'_>) -> Result<Option<Vec<u8>>, Errno> {
        let may_be_empty = self.flags & AT_EMPTY_PATH != 0;
        let Some(address) = self.path else { return Ok(None) };
        if address == 0 && may_be_empty {
            return Ok(None);
        }
        let path = call.read_path(address)?;
        if path.is_empty() && may_be_empty { Ok(None) } else { Ok(Some(path)) }
    }

    fn resolve(self, call: &mut Call<'_>, path: &[u8], last: LastLink) -> Result<Lookup, Errno> {
        let is_relative = path.first().is_some_and(|first| *first != b'/');
        let root =
            if self.restrictions & SCOPED == 0 { Node::Own(ROOT) } else { self.start(call)? };
        let start = if is_relative { self.start(call)? } else { root.clone() };
        let mut walk = Walk { root, restrictions: self.restrictions, links: 0 };
        Vfs::of(call).walk(start, path, last, &mut walk)
    }

    /// Resolves a path whose last component need not exist.
    pub(super) fn lookup(self, call: &mut Call<'_>, last: LastLink) -> Result<Lookup, Errno> {
        let path = self.read(call)?.unwrap_or_default();
        self.resolve(call, &path, last)
    }

    pub(crate) fn is_link(self, call: &mut Call<'_>) -> Result<bool, Errno> {
        let node = self.node(call)?;
        Ok(Vfs::of(call).target(&node).is_some())
    }

    /// The node, which must exist.
    pub(super) fn node(self, call: &mut Call<'_>) -> Result<Node, Errno> {
        let Some(path) = self.read(call)? else { return self.start(call) };
        let last =
            if self.flags & AT_SYMLINK_NOFOLLOW == 0 { LastLink::Follow } else { LastLink::Keep };
        self.resolve(call, &path, last)?.node.ok_or(Errno::ENOENT)
    }
}

/// Resolves a path from the caller's working directory.
pub(super) fn lookup(call: &mut Call<'_>, path: &[u8], last: LastLink) -> Result<Lookup, Errno> {
    At::path(0).resolve(call, path, last)
}

/// What happens to a symbolic link at the end of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LastLink {
    Follow,
    /// The link is followed only if a slash comes after it.
    Keep,
    /// The link is never followed. The call is about the name, and checks a trailing slash itself.
    Name,
}

/// The result of resolving a path: its last component, and the directory that contains it.
#[derive(Debug)]
pub(super) struct Lookup {
    pub(super) directory: Node,
    /// The path's last component. It may be `.` or `..`, and is empty for the root.
    pub(super) name: Vec<u8>,
    /// `None` if the name does not exist.
    pub(super) node: Option<Node>,
    /// Whether the path has a trailing slash, which only a directory may have.
    pub(super) has_trailing_slash: bool,
}

impl Lookup {
    /// Whether the name is not a real directory entry, which could be replaced or moved.
    pub(super) fn is_root_or_dots(&self) -> bool {
        matches!(&self.name[..], b"" | b"." | b"..")
    }
}

/// Where a symbolic link leads.
#[derive(Debug)]
pub(super) enum Target {
    Path(Vec<u8>),
    /// An entry of `/proc/PID/fd` leads to its file, whatever names that has.
    Open(FileId),
}

/// The state of one resolution, across its symbolic links.
#[derive(Debug)]
struct Walk {
    root: Node,
    /// The `RESOLVE_` flags of `openat2(2)`.
    restrictions: u32,
    /// The number of symbolic links followed so far.
    links: u32,
}

impl Walk {
    /// Fails if any of these restrictions applies.
    const fn forbid(&self, restrictions: u32, error: Errno) -> Result<(), Errno> {
        if self.restrictions & restrictions == 0 { Ok(()) } else { Err(error) }
    }

    /// The directory that a leading slash leads to, and `..` never leaves.
    fn top(&self) -> Result<Node, Errno> {
        self.forbid(RESOLVE_BENEATH, Errno::EXDEV)?;
        Ok(self.root.clone())
    }

    /// Accounts for a symbolic link in a directory. Those of a process in `/proc` are *magic*.
    fn follow(&mut self, directory: &Node) -> Result<(), Errno> {
        self.forbid(RESOLVE_NO_SYMLINKS, Errno::ELOOP)?;
        if matches!(directory, Node::Proc(path) if path.starts_with("/proc/")) {
            self.forbid(RESOLVE_NO_MAGICLINKS, Errno::ELOOP)?;
            self.forbid(SCOPED | RESOLVE_NO_XDEV, Errno::EXDEV)?;
        }
        self.links += 1;
        if self.links > LINKS_MAX { Err(Errno::ELOOP) } else { Ok(()) }
    }
}

impl Vfs<'_> {
    /// Checks that a walk may go from one node to another.
    fn check_step(&mut self, walk: &Walk, from: &Node, to: &Node) -> Result<(), Errno> {
        let is_allowed =
            walk.restrictions & RESOLVE_NO_XDEV == 0 || self.device(from)? == self.device(to)?;
        if is_allowed { Ok(()) } else { Err(Errno::EXDEV) }
    }

    pub(super) fn resolve(
        &mut self,
        start: Node,
        path: &[u8],
        last: LastLink,
    ) -> Result<Lookup, Errno> {
        self.walk(start, path, last, &mut Walk { root: Node::Own(ROOT), restrictions: 0, links: 0 })
    }

    /// Resolves a path component by component, and recurses for each symbolic link.
    fn walk(
        &mut self,
        start: Node,
        path: &[u8],
        last: LastLink,
        walk: &mut Walk,
    ) -> Result<Lookup, Errno> {
        let start = if *path.first().ok_or(Errno::ENOENT)? == b'/' {
            self.check_step(walk, &start, &walk.root)?;
            walk.top()?
        } else {
            start
        };
        let has_trailing_slash = path.ends_with(b"/");
        let follows_last =
            last == LastLink::Follow || (last == LastLink::Keep && has_trailing_slash);
        let mut lookup = Lookup {
            directory: start.clone(),
            name: Vec::new(),
            node: Some(start),
            has_trailing_slash,
        };

        let mut names = path.split(|byte| *byte == b'/').filter(|name| !name.is_empty()).peekable();
        while let Some(name) = names.next() {
            let directory = lookup.node.ok_or(Errno::ENOENT)?;
            self.check_directory(&directory)?;
            if name.len() > NAME_MAX {
                return Err(Errno::ENAMETOOLONG);
            }

            if let Node::Own(ino) = directory {
                lookups::note_name(self.kernel, ino, name);
            }
            let is_at_top = name == b".." && directory == walk.root;
            let node = if is_at_top { Some(walk.top()?) } else { self.child(&directory, name) };
            if let Some(node) = &node {
                self.check_step(walk, &directory, node)?;
            } else if let Node::Proc(directory) = &directory {
                missing::report(self.kernel, directory, name, names.clone());
            } else if let Node::Own(ino) = directory {
                super::misses::note(self.kernel, ino, std::iter::once(name).chain(names.clone()));
            }

            let is_last = names.peek().is_none();
            let target = match &node {
                Some(node) if follows_last || !is_last => self.target(node),
                Some(_) | None => None,
            };

            // Only the last name is returned, so the others need no copy.
            let name = if is_last { name.to_vec() } else { Vec::new() };
            lookup = Lookup { directory, name, node, has_trailing_slash: false };
            if target.is_some() {
                walk.follow(&lookup.directory)?;
            }

            match target {
                Some(Target::Path(path)) => {
                    lookup = self.walk(lookup.directory, &path, LastLink::Follow, walk)?;
                }
                Some(Target::Open(id)) => lookup.node = Some(node_of(self.kernel, id)),
                None => {}
            }
        }

        lookup.has_trailing_slash |= has_trailing_slash;
        if has_trailing_slash
            && last != LastLink::Name
            && let Some(node) = &lookup.node
            && !self.is_directory(node)
        {
            return Err(Errno::ENOTDIR);
        }
        Ok(lookup)
    }

    /// Looks up one name, without checking permissions or following a symbolic link.
    pub(super) fn child(&mut self, directory: &Node, name: &[u8]) -> Option<Node> {
        let node = match (directory, name) {
            (_, b".") => directory.clone(),
            (Node::Own(ino), b"..") => Node::Own(self.tree().get(*ino)?.parent),
            (Node::Host(path) | Node::Proc(path), b"..") => {
                // The parent may be one of the machine's own directories, so walk down from the
                // root.
                let (parent, _) = path.rsplit_once('/')?;
                let mut names = parent.split('/').skip(1);
                names.try_fold(Node::Own(ROOT), |up, name| self.child(&up, name.as_bytes()))?
            }
            (Node::Own(ino), _) => {
                let tree = &self.kernel.fs.tree;
                let entries = tree.get(*ino)?.entries()?;
                match entries.cache.get(name).map(|child| (*child, &tree[*child].kind)) {
                    Some((_, Kind::Mount(node))) => node.clone(),
                    Some((child, _)) => return Some(Node::Own(child)),
                    None if entries.source.is_some() => match self.adopt(*ino, name) {
                        Some(child) => return Some(Node::Own(child)),
                        None => self.host_tool(*ino, name)?,
                    },
                    None => Node::Host(host::join(entries.lower.as_ref()?, name)?),
                }
            }
            (Node::Host(path), _) => Node::Host(host::join(path, name)?),
            (Node::Proc(path), _) => Node::Proc(host::join(path, name)?),
            (Node::Unnamed(_), _) => return None,
        };

        // Host and `/proc` nodes are mere paths, whose existence is still to be checked.
        self.mode(&node).is_ok().then_some(node)
    }

    /// Where a node leads, if it is a symbolic link.
    pub(super) fn target(&mut self, node: &Node) -> Option<Target> {
        match node {
            Node::Own(ino) => {
                let Kind::Link(path) = &self.tree().get(*ino)?.kind else { return None };
                Some(Target::Path(path.to_vec()))
            }
            Node::Host(path) => {
                let HostFile::Link(path) = self.platform.host_file(path)? else { return None };
                Some(Target::Path(path.into()))
            }
            Node::Proc(path) => {
                let Entry::Link(target) = self.proc_entry(path)? else { return None };
                Some(target)
            }
            Node::Unnamed(_) => None,
        }
    }

    /// The type and the permissions, as in `st_mode`.
    pub(super) fn mode(&mut self, node: &Node) -> Result<u32, Errno> {
        Ok(match node {
            Node::Own(ino) => self.tree().get(*ino).ok_or(Errno::ENOENT)?.mode(),
            Node::Host(path) => match self.platform.host_file(path).ok_or(Errno::ENOENT)? {
                HostFile::Regular { is_executable: true, .. } => S_IFREG | 0o755,
                HostFile::Regular { is_executable: false, .. } => S_IFREG | 0o644,
                HostFile::Directory => S_IFDIR | 0o755,
                HostFile::Link(_) => S_IFLNK | 0o777,
                HostFile::Forbidden { is_directory: true } => S_IFDIR,
                HostFile::Forbidden { is_directory: false } => S_IFREG,
            },
            Node::Proc(path) => match self.proc_entry(path).ok_or(Errno::ENOENT)? {
                Entry::File => S_IFREG | 0o444,
                Entry::Setting => S_IFREG | 0o644,
                Entry::Terminal(device) => device.mode(),
                Entry::Directory => S_IFDIR | 0o555,
                Entry::Link(_) => S_IFLNK | 0o777,
            },
            Node::Unnamed(id) => match self.kernel.files[*id].object {
                Object::Terminal(end) => end.device().mode(),
                Object::Socket(_) => S_IFSOCK | 0o777,
                Object::Pipe(_) | Object::Console(_) => S_IFIFO | 0o600,
                Object::Node(_) | Object::Notifier(_) | Object::Signals(_) | Object::Inotify => {
                    0o600
                }
            },
        })
    }

    pub(super) fn is_directory(&mut self, node: &Node) -> bool {
        self.mode(node).is_ok_and(|mode| mode & S_IFMT == S_IFDIR)
    }

    /// Checks that the user may look up names in a node.
    fn check_directory(&mut self, node: &Node) -> Result<(), Errno> {
        let mode = self.mode(node)?;
        if mode & S_IFMT != S_IFDIR {
            return Err(Errno::ENOTDIR);
        }
        self.check_mode(node, mode, EXECUTE)
    }

    /// The inode number of a node that programs may change.
    pub(super) fn changeable(&mut self, node: &Node) -> Result<Ino, Errno> {
        let Node::Own(ino) = node else { return Err(Errno::EROFS) };
        let inode = self.tree().get(*ino).ok_or(Errno::ENOENT)?;
        if inode.is_read_only() { Err(Errno::EROFS) } else { Ok(*ino) }
    }

    /// Checks a sum of [`READ`], [`WRITE`] and [`EXECUTE`].
    pub(super) fn check_access(&mut self, node: &Node, wanted: u32) -> Result<(), Errno> {
        let mode = self.mode(node)?;
        // Devices, FIFOs and sockets stay writable on a read-only file system.
        let is_stored = !matches!(node, Node::Proc(_));
        if wanted & WRITE != 0 && is_stored && matches!(mode & S_IFMT, S_IFREG | S_IFDIR | S_IFLNK)
        {
            self.changeable(node)?;
        }
        if wanted & EXECUTE != 0 && self.kernel.fs.is_noexec(node) {
            return Err(Errno::EACCES);
        }
        self.check_mode(node, mode, wanted)
    }

    /// The inode number of a directory in which the user may add and remove names.
    pub(super) fn writable_directory(&mut self, node: &Node) -> Result<Ino, Errno> {
        self.check_access(node, WRITE)?;
        let ino = self.changeable(node)?;
        if self.tree()[ino].links == 0 { Err(Errno::ENOENT) } else { Ok(ino) }
    }
}

/// The absolute path of a node, without symbolic links, as `/proc` shows it.
pub(super) fn path(kernel: &Kernel, node: &Node) -> Vec<u8> {
    match node {
        Node::Own(ino) => {
            let is_named = kernel.fs.tree.get(*ino).is_some_and(|inode| inode.links > 0);
            [&kernel.fs.tree.path(*ino)[..], if is_named { b"" } else { b" (deleted)" }].concat()
        }
        Node::Host(path) | Node::Proc(path) => path.as_bytes().to_vec(),
        Node::Unnamed(id) => match kernel.files[*id].object {
            Object::Socket(_) => format!("socket:[{}]", id.inode_number()).into(),
            Object::Pipe(_) | Object::Console(_) => format!("pipe:[{}]", id.inode_number()).into(),
            Object::Terminal(end) => end.device().path().into(),
            Object::Notifier(Notifier::Epoll(_)) => "anon_inode:[eventpoll]".into(),
            Object::Notifier(Notifier::Counter(_)) => "anon_inode:[eventfd]".into(),
            Object::Notifier(Notifier::Timer(_)) => "anon_inode:[timerfd]".into(),
            Object::Notifier(Notifier::Process(_)) => "anon_inode:[pidfd]".into(),
            Object::Signals(_) => "anon_inode:[signalfd]".into(),
            Object::Inotify => "anon_inode:inotify".into(),
            Object::Node(ref handle) => path(kernel, &handle.node),
        },
    }
}

/// The absolute path of an open file, without symbolic links.
pub(crate) fn path_of(kernel: &Kernel, id: FileId) -> String {
    String::from_utf8_lossy(&path(kernel, &node_of(kernel, id))).into_owned()
}

impl Directory {
    pub(crate) fn path(&self, kernel: &Kernel) -> Vec<u8> {
        path(kernel, &self.node)
    }
}

/// The directory at an absolute path, for a new job.
pub(crate) fn directory(
    kernel: &mut Kernel,
    platform: &mut dyn Platform,
    path: &[u8],
) -> Result<Directory, Errno> {
    let mut vfs = Vfs::new(kernel, platform);
    let node = vfs.resolve(Node::Own(ROOT), path, LastLink::Follow)?.node.ok_or(Errno::ENOENT)?;
    vfs.check_directory(&node)?;
    Ok(Directory { node })
}

pub(crate) fn chdir(call: &mut Call<'_>, at: At) -> Outcome {
    let node = at.node(call)?;
    Vfs::of(call).check_directory(&node)?;
    call.process().directory = Directory { node };
    Ok(0)
}

pub(crate) fn chroot(call: &mut Call<'_>, at: At) -> Outcome {
    let node = at.node(call)?;
    Vfs::of(call).check_directory(&node)?;
    crate::process::capabilities::deny(call, CAP_SYS_CHROOT)
}

pub(crate) fn getcwd(call: &mut Call<'_>, address: u64, size: u64) -> Outcome {
    let directory = call.process().directory.clone();
    // `getcwd(3)` fails if the working directory has been removed.
    if let Node::Own(ino) = directory.node
        && call.kernel.fs.tree.get(ino).is_none_or(|inode| inode.links == 0)
    {
        return Err(Errno::ENOENT.into());
    }

    let mut path = directory.path(call.kernel);
    path.push(0);
    if path.len() as u64 > size {
        return Err(Errno::ERANGE.into());
    }
    call.write(address, &path)?;
    Ok(path.len() as u64)
}
