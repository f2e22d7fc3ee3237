//! The syscalls that create, remove and list directory entries: `mkdir`, `link`, `unlink`,
//! `rename`, `getdents64` and their relatives.
//!
//! Most of the code is checks, whose order decides which error a program sees. Each change then
//! goes through [`relink`] as a list of [`Link`]s, each of which sets or removes one name.

use super::file::File;
use super::journal::Link;
use super::path::{self, At, LastLink, Lookup, Target, WRITE};
use super::tree::{Entries, Ino, Kind, Volume};
use super::{Node, Vfs, disk, handle, lookups, permissions, proc, sharing, status, usable};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::descriptors::Object;
use crate::event::FileChange;

/// Changes the names of the inode `subject`. Programs see that at once, but it reaches the disk
/// later, so the simulator gets a chance to cut the power first.
fn relink(call: &mut Call<'_>, subject: Ino, links: Vec<Link>) {
    // The observers come first, because they need the old names.
    if call.kernel.fs.tree[links[0].directory].is_on_disk() {
        let tree = &call.kernel.fs.tree;
        let change = match &links[..] {
            [_, new] => FileChange::Rename(new.path(tree)),
            [old] if old.node.is_none() => FileChange::Remove(old.path(tree)),
            [new] if matches!(call.number, Sysno::link | Sysno::linkat) => {
                FileChange::Link(new.path(tree))
            }
            _ => FileChange::Create,
        };
        let syscall = call.number;
        disk::crash_point(&mut Vfs::of(call), syscall, change, subject);
    }
    call.kernel.fs.publish_links(subject, &links);
    call.kernel.fs.notify_links(subject, &links);
    let clocks = call.kernel.file_clocks();
    call.kernel.fs.tree.relink(call.number, subject, links, clocks);
    super::sync::schedule(call.kernel);
}

/// The directory in which a new name can be made.
fn parent_for_new_name(
    call: &mut Call<'_>,
    lookup: &Lookup,
    is_directory: bool,
) -> Result<Ino, Errno> {
    match lookup.node {
        Some(_) => Err(Errno::EEXIST),
        None if lookup.has_trailing_slash && !is_directory => Err(Errno::ENOENT),
        None => Vfs::of(call).writable_directory(&lookup.directory),
    }
}

/// Creates a node under a name that must not exist yet.
pub(super) fn create(
    call: &mut Call<'_>,
    at: &Lookup,
    kind: Kind,
    mode: u32,
) -> Result<Ino, Errno> {
    let parent = parent_for_new_name(call, at, matches!(kind, Kind::Directory(_)))?;
    if matches!(kind, Kind::Fifo) {
        // On a shared volume, tell the user that this works only within one machine.
        sharing::report_local(call.kernel, &at.directory, "FIFOs");
    }

    let ino = permissions::create(call, parent, &at.name, kind, mode);
    // The names in a `tmpfs` take none of its space.
    if call.kernel.fs.room(parent) == 0 && !call.kernel.fs.tree[parent].is_in_memory() {
        let error = disk::fail(call.kernel, call.number, ino, Errno::ENOSPC);
        call.kernel.fs.tree.free_if_unused(ino);
        return Err(error);
    }
    relink(call, ino, vec![Link::new(parent, &at.name, Some(ino))]);
    Ok(ino)
}

fn make(call: &mut Call<'_>, at: At, kind: Kind, mode: u32) -> Outcome {
    let lookup = at.lookup(call, LastLink::Name)?;
    create(call, &lookup, kind, mode)?;
    Ok(0)
}

pub(crate) fn mkdir(call: &mut Call<'_>, at: At, mode: u32) -> Outcome {
    let mode = mode & 0o1777 & !call.process().umask;
    make(call, at, Kind::Directory(Entries::default()), mode)
}

pub(crate) fn mknod(call: &mut Call<'_>, at: At, mode: u32) -> Outcome {
    let kind = match mode & S_IFMT {
        0 | S_IFREG => Kind::File(File::default()),
        S_IFIFO => Kind::Fifo,
        S_IFSOCK => Kind::Socket,
        S_IFCHR | S_IFBLK | S_IFDIR => return Err(Errno::EPERM.into()),
        _ => return Err(Errno::EINVAL.into()),
    };
    let mode = mode & !call.process().umask;
    make(call, at, kind, mode)
}

pub(crate) fn symlink(call: &mut Call<'_>, target: u64, at: At) -> Outcome {
    let target = call.read_path(target)?;
    if target.is_empty() {
        return Err(Errno::ENOENT.into());
    }
    make(call, at, Kind::Link(target.into()), 0o777)
}

/// Makes the node of a Unix socket for `bind`, and returns a number that identifies it.
pub(crate) fn bind_socket(call: &mut Call<'_>, path: &[u8]) -> Result<u64, Errno> {
    let lookup = path::lookup(call, path, LastLink::Name)?;
    let mode = 0o777 & !call.process().umask;
    let result = create(call, &lookup, Kind::Socket, mode);
    result.map_err(|error| if error == Errno::EEXIST { Errno::EADDRINUSE } else { error })
}

/// The number of the socket's node at a path, for `connect`.
pub(crate) fn find_socket(call: &mut Call<'_>, path: &[u8]) -> Result<u64, Errno> {
    let node = path::lookup(call, path, LastLink::Follow)?.node.ok_or(Errno::ENOENT)?;
    let mut vfs = Vfs::of(call);
    match node {
        Node::Own(ino) if vfs.mode(&node)? & S_IFMT == S_IFSOCK => {
            vfs.check_access(&node, WRITE).map(|()| ino)
        }
        Node::Own(_) | Node::Host(_) | Node::Proc(_) | Node::Unnamed(_) => Err(Errno::ECONNREFUSED),
    }
}

pub(crate) fn link(call: &mut Call<'_>, old: At, new: At, flags: u64) -> Outcome {
    if flags as u32 & !(AT_SYMLINK_FOLLOW | AT_EMPTY_PATH) as u32 != 0 {
        return Err(Errno::EINVAL.into());
    }

    let old = if flags & AT_SYMLINK_FOLLOW == 0 { old.no_follow() } else { old };
    let node = old.with(flags).node(call)?;
    let lookup = new.lookup(call, LastLink::Name)?;
    let parent = parent_for_new_name(call, &lookup, false)?;
    let ino = Vfs::of(call).changeable(&node).map_err(|_| Errno::EXDEV)?;

    // `open(2)`: a file without a name can get one only if it was made with `O_TMPFILE`.
    let descriptors = &call.kernel.tasks.process(call.pid).descriptors.by_number;
    let mut objects =
        descriptors.values().map(|descriptor| &call.kernel.files[descriptor.file].object);
    let is_linkable = objects.any(|object| {
        let Object::Node(handle) = object else { return false };
        handle.is_linkable && handle.node == node
    });
    let tree = &call.kernel.fs.tree;
    if tree[ino].volume != tree[parent].volume {
        return Err(Errno::EXDEV.into());
    }
    // Directories cannot have hard links.
    if tree[ino].entries().is_some() {
        return Err(Errno::EPERM.into());
    }
    if tree[ino].links == 0 && !is_linkable {
        return Err(Errno::ENOENT.into());
    }
    relink(call, ino, vec![Link::new(parent, &lookup.name, Some(ino))]);
    Ok(0)
}

/// The node that a name refers to, if any. A mount point cannot be moved or removed.
fn movable(call: &Call<'_>, parent: Ino, lookup: &Lookup) -> Result<Option<Ino>, Errno> {
    let tree = &call.kernel.fs.tree;
    match lookup.node {
        None => Ok(None),
        Some(Node::Own(ino)) if tree[ino].volume == tree[parent].volume => Ok(Some(ino)),
        Some(_) => Err(Errno::EBUSY),
    }
}

/// Checks that a node can be removed by a call that expects a directory, or that expects none.
fn check_removal(call: &mut Call<'_>, ino: Ino, is_directory: bool) -> Result<(), Errno> {
    // A directory from an image may have entries that have not been looked up yet.
    Vfs::of(call).adopt_all(ino);
    lookups::note_listing(call.kernel, ino);
    match (call.kernel.fs.tree[ino].entries(), is_directory) {
        (Some(_), false) => Err(Errno::EISDIR),
        (None, true) => Err(Errno::ENOTDIR),
        (Some(entries), true) if !entries.cache.is_empty() || entries.lower.is_some() => {
            Err(Errno::ENOTEMPTY)
        }
        _ => Ok(()),
    }
}

/// `unlink(2)`, or `rmdir(2)` with `AT_REMOVEDIR`.
pub(crate) fn unlink(call: &mut Call<'_>, at: At, flags: u32) -> Outcome {
    if flags & !AT_REMOVEDIR != 0 {
        return Err(Errno::EINVAL.into());
    }

    let lookup = at.lookup(call, LastLink::Name)?;
    let is_directory = flags != 0;
    match (&lookup.name[..], is_directory) {
        (b"" | b"." | b"..", false) => return Err(Errno::EISDIR.into()),
        (b"", true) => return Err(Errno::EBUSY.into()),
        (b".", true) => return Err(Errno::EINVAL.into()),
        (b"..", true) => return Err(Errno::ENOTEMPTY.into()),
        _ => {}
    }

    let parent = Vfs::of(call).changeable(&lookup.directory)?;
    let ino = movable(call, parent, &lookup)?.ok_or(Errno::ENOENT)?;
    Vfs::of(call).writable_directory(&lookup.directory)?;
    permissions::check_sticky(call, parent, ino)?;
    check_removal(call, ino, is_directory)?;
    if lookup.has_trailing_slash && !is_directory {
        return Err(Errno::ENOTDIR.into());
    }
    relink(call, ino, vec![Link::new(parent, &lookup.name, None)]);
    Ok(0)
}

pub(crate) fn rename(call: &mut Call<'_>, old: At, new: At, flags: u32) -> Outcome {
    if !matches!(flags, 0 | RENAME_NOREPLACE | RENAME_EXCHANGE) {
        return Err(Errno::EINVAL.into());
    }

    let old = old.lookup(call, LastLink::Name)?;
    let new = new.lookup(call, LastLink::Name)?;
    let mut vfs = Vfs::of(call);
    let (from, to) = match (vfs.changeable(&old.directory), vfs.changeable(&new.directory)) {
        (Ok(from), Ok(to)) if vfs.kernel.fs.tree[from].volume == vfs.kernel.fs.tree[to].volume => {
            (from, to)
        }
        (Err(error), Err(_)) => return Err(error.into()),
        _ => return Err(Errno::EXDEV.into()),
    };
    if old.is_root_or_dots() || new.is_root_or_dots() {
        return Err(Errno::EBUSY.into());
    }

    let ino = movable(call, from, &old)?.ok_or(Errno::ENOENT)?;
    let other = movable(call, to, &new)?;
    let tree = &call.kernel.fs.tree;
    let is_directory = tree[ino].entries().is_some();
    let contains = |outer: Ino, inner: Ino| tree.ancestry(inner).any(|above| above == outer);
    let is_exchange = flags == RENAME_EXCHANGE;
    if flags == RENAME_NOREPLACE && other.is_some() {
        return Err(Errno::EEXIST.into());
    }
    if is_exchange && other.is_none() {
        return Err(Errno::ENOENT.into());
    }
    if !is_directory && (old.has_trailing_slash || new.has_trailing_slash) {
        return Err(Errno::ENOTDIR.into());
    }

    // A directory cannot become its own descendant.
    if contains(ino, to) {
        return Err(Errno::EINVAL.into());
    }
    if let Some(other) = other {
        if contains(other, from) {
            return Err(if is_exchange { Errno::EINVAL } else { Errno::ENOTEMPTY }.into());
        }

        // `rename(2)` does nothing if both names are links to the same file.
        if other == ino {
            return Ok(0);
        }
        if !is_exchange {
            check_removal(call, other, is_directory)?;
        }
    }

    Vfs::of(call).writable_directory(&old.directory)?;
    Vfs::of(call).writable_directory(&new.directory)?;
    permissions::check_sticky(call, from, ino)?;
    if let Some(other) = other {
        permissions::check_sticky(call, to, other)?;
    }

    let left = if is_exchange { other } else { None };
    if is_image_directory(call, ino) || left.is_some_and(|left| is_image_directory(call, left)) {
        return Err(Errno::EXDEV.into());
    }
    if is_directory || is_exchange {
        lookups::note_moved_directory(call.kernel);
    }
    relink(call, ino, vec![Link::new(from, &old.name, left), Link::new(to, &new.name, Some(ino))]);
    Ok(0)
}

/// Overlayfs cannot move a directory of a lower layer. `mv` then copies it.
fn is_image_directory(call: &Call<'_>, ino: Ino) -> bool {
    let inode = &call.kernel.fs.tree[ino];
    inode.volume == Volume::Root && inode.entries().is_some_and(|entries| entries.source.is_some())
}

pub(crate) fn readlink(call: &mut Call<'_>, at: At, address: u64, size: u64) -> Outcome {
    if size as i32 <= 0 {
        return Err(Errno::EINVAL.into());
    }

    // `readlinkat(2)` takes an empty path for the descriptor itself, but only if that is a link.
    let node = at.no_follow().node(call).or_else(|error| {
        let link = at.no_follow().or_empty().node(call)?;
        Vfs::of(call).target(&link).map(|_| link).ok_or(error)
    })?;
    let mut text = match Vfs::of(call).target(&node).ok_or(Errno::EINVAL)? {
        Target::Path(path) => path,
        Target::Open(id) => path::path_of(call.kernel, id).into(),
    };

    text.truncate(size as u32 as usize);
    call.write(address, &text)?;
    Ok(text.len() as u64)
}

/// A name in the listing of a directory.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    name: Vec<u8>,
    /// The inode number.
    number: u64,
    mode: u32,
}

impl Vfs<'_> {
    /// The entries of a directory. As on ext4, the machine's own are in hash order. The hash
    /// depends on the seed, which exposes programs that rely on an order.
    fn list(&mut self, directory: &Node) -> Vec<Entry> {
        let bytes = |names: Vec<String>| names.into_iter().map(String::into_bytes).collect();
        let names: Vec<Vec<u8>> = match directory {
            Node::Own(ino) => {
                self.adopt_all(*ino);
                lookups::note_listing(self.kernel, *ino);
                let entries = self.kernel.fs.tree[*ino].entries().expect("it is a directory");
                let lower = entries.lower.as_ref().map(|path| self.platform.host_directory(path));
                let mut names: Vec<Vec<u8>> = bytes(lower.unwrap_or_default());
                names.retain(|name| !entries.cache.contains_key(&name[..]));
                names.extend(entries.cache.keys().map(|name| name.to_vec()));
                let key = self.kernel.seed.draw("order of names", &[]);
                names.sort_by_cached_key(|name| xxhash_rust::xxh3::xxh3_64_with_seed(name, key));
                names
            }
            Node::Host(path) => bytes(self.platform.host_directory(path)),
            Node::Proc(path) => match self.proc_entry(path) {
                Some(proc::Entry::Directory) => bytes(self.proc_names(path)),
                Some(_) | None => Vec::new(),
            },
            Node::Unnamed(_) => Vec::new(),
        };

        let entry = |name: Vec<u8>| {
            let node = self.child(directory, &name)?;
            Some(Entry { name, number: status::number(&node), mode: self.mode(&node).ok()? })
        };
        [b".".to_vec(), b"..".to_vec()].into_iter().chain(names).filter_map(entry).collect()
    }
}

/// The size of `struct linux_dirent64` without the name.
const DIRENT_HEADER_SIZE: usize = 19;

pub(crate) fn getdents(call: &mut Call<'_>, descriptor: u64, address: u64, size: u32) -> Outcome {
    let id = usable(call, descriptor)?;
    // Work on a copy of the handle, so that an error leaves its position unchanged.
    let mut state = handle(call.kernel, id).ok_or(Errno::ENOTDIR)?.clone();
    if Vfs::of(call).mode(&state.node)? & S_IFMT != S_IFDIR {
        return Err(Errno::ENOTDIR.into());
    }
    if matches!(state.node, Node::Own(ino) if call.kernel.fs.tree[ino].links == 0) {
        return Err(Errno::ENOENT.into());
    }

    // The listing is captured once, so that changes during a scan do not shift the positions.
    if state.position == 0 || state.listing.is_empty() {
        state.listing = Vfs::of(call).list(&state.node).into();
    }

    let mut bytes = Vec::new();
    for Entry { name, number, mode } in state.listing.iter().skip(state.position as usize) {
        let length = (DIRENT_HEADER_SIZE + name.len() + 1).next_multiple_of(8);
        if bytes.len() + length > size as usize {
            if bytes.is_empty() {
                return Err(Errno::EINVAL.into());
            }
            break;
        }

        state.position += 1;
        let record = Record::default().u64(*number).u64(state.position).u16(length as u16);

        // The `DT_` constants are the type bits of the mode.
        let file_type = (mode >> 12) as u8;
        let record = if call.number == Sysno::getdents64 {
            record.bytes(&[file_type]).bytes(name).padded(length)
        } else {
            // The older call, which the sanitizers use, has the type in the last byte.
            record.bytes(name).padded(length - 1).bytes(&[file_type])
        };
        bytes.extend(record.into_bytes());
    }

    call.write(address, &bytes)?;
    call.kernel.files[id].object = Object::Node(state);
    Ok(bytes.len() as u64)
}
