//! The calls that make, remove and list names.

use super::file::File;
use super::journal::Link;
use super::path::{self, At, Last, Place, Target, WRITE};
use super::tree::{Entries, Ino, Kind};
use super::{Node, Vfs, disk, handle, permissions, proc, sharing, status, usable};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::descriptors::Object;

fn relink(call: &mut Call<'_>, subject: Ino, links: Vec<Link>) {
    if call.kernel.fs.tree[links[0].directory].is_on_disk() {
        disk::crash_point(call.kernel, call.number, crate::Phase::After, subject);
    }
    call.kernel.fs.publish_links(subject, &links);
    call.kernel.fs.notify_links(subject, &links);
    call.kernel.fs.tree.relink(call.number, subject, links, call.kernel.clocks);
    super::sync::schedule(call.kernel);
}

/// The directory in which a new name can be made.
fn vacancy(call: &mut Call<'_>, place: &Place, is_directory: bool) -> Result<Ino, Errno> {
    match place.node {
        Some(_) => Err(Errno::EEXIST),
        None if place.has_slash && !is_directory => Err(Errno::ENOENT),
        None => Vfs::of(call).writable_directory(&place.directory),
    }
}

pub(super) fn create(call: &mut Call<'_>, at: &Place, kind: Kind, mode: u32) -> Result<Ino, Errno> {
    let parent = vacancy(call, at, matches!(kind, Kind::Directory(_)))?;
    if matches!(kind, Kind::Socket | Kind::Fifo) {
        sharing::report_local(call.kernel, &at.directory, "sockets and FIFOs");
    }
    let ino = permissions::create(call, parent, &at.name, kind, mode);
    if call.kernel.fs.room(parent) == 0 {
        let error = disk::fail(call.kernel, call.number, ino, Errno::ENOSPC);
        call.kernel.fs.tree.collect(ino);
        return Err(error);
    }
    relink(call, ino, vec![Link::new(parent, &at.name, Some(ino))]);
    Ok(ino)
}

fn make(call: &mut Call<'_>, at: At, kind: Kind, mode: u32) -> Outcome {
    let place = at.place(call, Last::Name)?;
    create(call, &place, kind, mode)?;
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
    let place = path::place(call, path, Last::Name)?;
    let mode = 0o777 & !call.process().umask;
    let result = create(call, &place, Kind::Socket, mode);
    result.map_err(|error| if error == Errno::EEXIST { Errno::EADDRINUSE } else { error })
}

/// The number of the socket's node at a path, for `connect`.
pub(crate) fn find_socket(call: &mut Call<'_>, path: &[u8]) -> Result<u64, Errno> {
    let node = path::place(call, path, Last::Follow)?.node.ok_or(Errno::ENOENT)?;
    let mut vfs = Vfs::of(call);
    match node {
        Node::Own(ino) if vfs.mode(&node)? & S_IFMT == S_IFSOCK => {
            vfs.check_access(&node, WRITE).map(|()| ino)
        }
        Node::Own(_) | Node::Host(_) | Node::Proc(_) | Node::Unnamed(_) => Err(Errno::ECONNREFUSED),
    }
}

pub(crate) fn link(call: &mut Call<'_>, old: At, new: At, flags: u64) -> Outcome {
    if flags as u32 & !0x1400 != 0 {
        return Err(Errno::EINVAL.into());
    }
    let old = if flags & AT_SYMLINK_FOLLOW == 0 { old.no_follow() } else { old };
    let node = old.with(flags).node(call)?;
    let place = new.place(call, Last::Name)?;
    let parent = vacancy(call, &place, false)?;
    let ino = Vfs::of(call).changeable(&node).map_err(|_| Errno::EXDEV)?;
    let descriptors = &call.kernel.tasks.process(call.pid).descriptors.0;
    let mut objects = descriptors.values().map(|it| &call.kernel.files[it.file].object);
    let is_linkable =
        objects.any(|it| matches!(it, Object::Node(it) if it.is_linkable && it.node == node));
    let tree = &call.kernel.fs.tree;
    match &tree[ino] {
        inode if inode.volume != tree[parent].volume => return Err(Errno::EXDEV.into()),
        inode if inode.entries().is_some() => return Err(Errno::EPERM.into()),
        inode if inode.links == 0 && !is_linkable => return Err(Errno::ENOENT.into()),
        _ => relink(call, ino, vec![Link::new(parent, &place.name, Some(ino))]),
    }
    Ok(0)
}

/// The node at a place, unless it is the top of another volume.
fn movable(call: &Call<'_>, parent: Ino, place: &Place) -> Result<Option<Ino>, Errno> {
    let tree = &call.kernel.fs.tree;
    match place.node {
        None => Ok(None),
        Some(Node::Own(ino)) if tree[ino].volume == tree[parent].volume => Ok(Some(ino)),
        Some(_) => Err(Errno::EBUSY),
    }
}

/// Checks that a node can be removed by a call that expects a directory, or that expects none.
fn check_removal(call: &mut Call<'_>, ino: Ino, is_directory: bool) -> Result<(), Errno> {
    Vfs::of(call).adopt_all(ino);
    match (call.kernel.fs.tree[ino].entries(), is_directory) {
        (Some(_), false) => Err(Errno::EISDIR),
        (None, true) => Err(Errno::ENOTDIR),
        (Some(entries), true) if !entries.cache.is_empty() || entries.lower.is_some() => {
            Err(Errno::ENOTEMPTY)
        }
        _ => Ok(()),
    }
}

pub(crate) fn unlink(call: &mut Call<'_>, at: At, flags: u32) -> Outcome {
    if flags & !AT_REMOVEDIR != 0 {
        return Err(Errno::EINVAL.into());
    }
    let place = at.place(call, Last::Name)?;
    let is_directory = flags != 0;
    match (&place.name[..], is_directory) {
        (b"" | b"." | b"..", false) => return Err(Errno::EISDIR.into()),
        (b"", true) => return Err(Errno::EBUSY.into()),
        (b".", true) => return Err(Errno::EINVAL.into()),
        (b"..", true) => return Err(Errno::ENOTEMPTY.into()),
        _ => {}
    }
    let parent = Vfs::of(call).changeable(&place.directory)?;
    let ino = movable(call, parent, &place)?.ok_or(Errno::ENOENT)?;
    Vfs::of(call).writable_directory(&place.directory)?;
    permissions::check_sticky(call, parent, ino)?;
    check_removal(call, ino, is_directory)?;
    if place.has_slash && !is_directory {
        return Err(Errno::ENOTDIR.into());
    }
    relink(call, ino, vec![Link::new(parent, &place.name, None)]);
    Ok(0)
}

pub(crate) fn rename(call: &mut Call<'_>, old: At, new: At, flags: u32) -> Outcome {
    if flags > RENAME_EXCHANGE {
        return Err(Errno::EINVAL.into());
    }
    let old = old.place(call, Last::Name)?;
    let new = new.place(call, Last::Name)?;
    let mut vfs = Vfs::of(call);
    let (from, to) = match (vfs.changeable(&old.directory), vfs.changeable(&new.directory)) {
        (Ok(from), Ok(to)) if vfs.kernel.fs.tree[from].volume == vfs.kernel.fs.tree[to].volume => {
            (from, to)
        }
        (Err(error), Err(_)) => return Err(error.into()),
        _ => return Err(Errno::EXDEV.into()),
    };
    if [&old, &new].iter().any(|place| matches!(&place.name[..], b"" | b"." | b"..")) {
        return Err(Errno::EBUSY.into());
    }
    let ino = movable(call, from, &old)?.ok_or(Errno::ENOENT)?;
    let other = movable(call, to, &new)?;
    let tree = &call.kernel.fs.tree;
    let is_directory = tree[ino].entries().is_some();
    let contains = |outer: Ino, inner: Ino| tree.ancestry(inner).any(|above| above == outer);
    match other {
        Some(_) if flags == RENAME_NOREPLACE => Err(Errno::EEXIST),
        None if flags == RENAME_EXCHANGE => Err(Errno::ENOENT),
        _ if !is_directory && (old.has_slash || new.has_slash) => Err(Errno::ENOTDIR),
        _ if contains(ino, to) => Err(Errno::EINVAL),
        Some(other) if contains(other, from) => {
            Err(if flags == RENAME_EXCHANGE { Errno::EINVAL } else { Errno::ENOTEMPTY })
        }
        Some(other) if other == ino => return Ok(0),
        Some(other) if flags != RENAME_EXCHANGE => check_removal(call, other, is_directory),
        _ => Ok(()),
    }?;
    Vfs::of(call).writable_directory(&old.directory)?;
    Vfs::of(call).writable_directory(&new.directory)?;
    permissions::check_sticky(call, from, ino)?;
    other.map_or(Ok(()), |other| permissions::check_sticky(call, to, other))?;
    let left = other.filter(|_| flags == RENAME_EXCHANGE);
    relink(call, ino, vec![Link::new(from, &old.name, left), Link::new(to, &new.name, Some(ino))]);
    Ok(0)
}

pub(crate) fn readlink(call: &mut Call<'_>, at: At, address: u64, size: u64) -> Outcome {
    if size as i32 <= 0 {
        return Err(Errno::EINVAL.into());
    }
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
    number: u64,
    mode: u32,
}

impl Vfs<'_> {
    /// The machine's own directories have the order of a hash, as on ext4. The seed is its key.
    fn list(&mut self, directory: &Node) -> Vec<Entry> {
        let bytes = |names: Vec<String>| names.into_iter().map(String::into_bytes).collect();
        let names: Vec<Vec<u8>> = match directory {
            Node::Own(ino) => {
                self.adopt_all(*ino);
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

pub(crate) fn getdents(call: &mut Call<'_>, descriptor: u64, address: u64, size: u32) -> Outcome {
    let id = usable(call, descriptor)?;
    let mut state = handle(call.kernel, id).ok_or(Errno::ENOTDIR)?.clone();
    if Vfs::of(call).mode(&state.node)? & S_IFMT != S_IFDIR {
        return Err(Errno::ENOTDIR.into());
    }
    if matches!(state.node, Node::Own(ino) if call.kernel.fs.tree[ino].links == 0) {
        return Err(Errno::ENOENT.into());
    }
    if state.position == 0 || state.listing.is_empty() {
        state.listing = Vfs::of(call).list(&state.node).into();
    }
    let mut bytes = Vec::new();
    for Entry { name, number, mode } in state.listing.iter().skip(state.position as usize) {
        let length = (20 + name.len()).next_multiple_of(8);
        if bytes.len() + length > size as usize {
            if bytes.is_empty() {
                return Err(Errno::EINVAL.into());
            }
            break;
        }
        state.position += 1;
        let record = Record::default().u64(*number).u64(state.position).u16(length as u16);
        bytes.append(&mut record.bytes(&[(mode >> 12) as u8]).bytes(name).padded(length).0);
    }
    call.write(address, &bytes)?;
    call.kernel.files[id].object = Object::Node(state);
    Ok(bytes.len() as u64)
}
