//! Opening and closing.

use super::file::File;
use super::path::{self, At, EXECUTE, Last, READ, WRITE};
use super::tree::{Device, Kind, ROOT, Volume};
use super::{Handle, Node};
use super::{Vfs, data, names, permissions};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::console::Console;
use crate::descriptors::{FileId, Object, OpenFile};
use crate::event::Stream;
use crate::kernel::Kernel;
use crate::platform::Platform;
use crate::{net, terminal};

/// The flags that have a meaning with `O_PATH`, and without it.
const PATH_FLAGS: u32 = O_PATH | O_CLOEXEC | O_DIRECTORY | O_NOFOLLOW;
const OPEN_FLAGS: u32 = O_ACCMODE | (2 * __O_TMPFILE - O_CREAT);

/// Makes the state of an open file, which [`close`] must get back.
fn attach(kernel: &mut Kernel, node: Node, flags: u32) -> Object {
    let is_linkable = flags & (__O_TMPFILE | O_EXCL) == __O_TMPFILE;
    let close_event = match flags & (O_PATH | O_ACCMODE) {
        O_PATH => 0,
        O_RDONLY => IN_CLOSE_NOWRITE,
        _ => IN_CLOSE_WRITE,
    };
    let mut seen_errors = 0;
    if let Node::Own(ino) = node {
        let inode = &mut kernel.fs.tree[ino];
        inode.opens += 1;
        seen_errors = inode.file().map_or(0, |file| file.reported_errors);
        if flags & O_PATH == 0 {
            kernel.fs.notify(ino, IN_OPEN);
        }
    }
    let (text, listing) = Default::default();
    Object::Node(Handle {
        node,
        position: 0,
        text,
        listing,
        seen_errors,
        is_linkable,
        is_executed: false,
        close_event,
    })
}

/// The last reference is gone. Each mapping holds a reference too.
pub(crate) fn close(kernel: &mut Kernel, platform: &mut dyn Platform, id: FileId, handle: &Handle) {
    kernel.fs.locks.file_closed(id);
    let Node::Own(ino) = handle.node else { return };
    kernel.fs.tree[ino].opens -= 1;
    if kernel.fs.tree[ino].opens == 0 && kernel.fs.tree[ino].file().is_some() {
        Vfs::new(kernel, platform).drop_mirror(ino);
    }
    kernel.fs.notify(ino, handle.close_event);
    kernel.fs.notify_release(ino, 0);
    kernel.fs.tree.collect(ino);
}

/// Fails if one of the open files of a node conflicts with a new one.
fn check_busy(
    kernel: &Kernel,
    node: &Node,
    conflicts: fn(&OpenFile, &Handle) -> bool,
) -> Result<(), Errno> {
    let inode = kernel.fs.tree.regular(node).map(|ino| &kernel.fs.tree[ino]);
    // The descriptor of `memfd_create` does not count as a writer.
    let is_open = inode.is_some_and(|it| it.opens > 0 && (it.links > 0 || it.is_on_disk()));
    let is_obstacle = |file: &OpenFile| matches!(&file.object, Object::Node(it) if it.node == *node && conflicts(file, it));
    if is_open && kernel.files.iter().any(is_obstacle) { Err(Errno::ETXTBSY) } else { Ok(()) }
}

pub(super) fn check_not_executed(kernel: &Kernel, node: &Node) -> Result<(), Errno> {
    check_busy(kernel, node, |_, handle| handle.is_executed)
}

/// Unlike `openat`, this refuses flags and modes that have no meaning.
pub(crate) fn openat2(call: &mut Call<'_>, at: At, address: u64, size: u64) -> Outcome {
    if size < OpenHow::SIZE as u64 {
        return Err(Errno::EINVAL.into());
    } else if size > PAGE
        || call.read(address, size as usize)?[OpenHow::SIZE..].iter().any(|byte| *byte != 0)
    {
        return Err(Errno::E2BIG.into());
    }
    let OpenHow { flags, mode, resolve } = call.read_struct(address)?;
    let known = if flags as u32 & O_PATH == 0 { OPEN_FLAGS } else { PATH_FLAGS };
    let mode_max = if flags as u32 & (O_CREAT | __O_TMPFILE) == 0 { 0 } else { 0o7777 };
    if flags & !u64::from(known) != 0 || mode > mode_max {
        return Err(Errno::EINVAL.into());
    }
    open(call, at.restricted(resolve)?, flags as u32, mode as u32)
}

pub(crate) fn creat(call: &mut Call<'_>, at: At, mode: u32) -> Outcome {
    open(call, at, O_CREAT | O_WRONLY | O_TRUNC, mode)
}

pub(crate) fn open(call: &mut Call<'_>, at: At, mut flags: u32, mode: u32) -> Outcome {
    if flags & O_PATH == 0 {
        flags &= OPEN_FLAGS;
        flags |= O_LARGEFILE | if flags & __O_SYNC == 0 { 0 } else { O_DSYNC };
    } else {
        flags &= PATH_FLAGS;
    }
    let has = |wanted: u32| flags & wanted == wanted;
    if has(O_CREAT | O_DIRECTORY) || (has(__O_TMPFILE) && flags & O_ACCMODE == O_RDONLY) {
        return Err(Errno::EINVAL.into());
    }
    call.free_descriptor(0)?;
    if has(O_CREAT) && at.place(call, Last::Name)?.has_slash {
        return Err(Errno::EISDIR.into());
    }
    let is_exclusive = has(O_CREAT | O_EXCL);
    let place =
        at.place(call, if has(O_NOFOLLOW) || is_exclusive { Last::Keep } else { Last::Follow })?;
    let permissions = mode & !call.process().umask;
    let node = match place.node.clone() {
        None if has(O_CREAT) => {
            Node::Own(names::create(call, &place, Kind::File(File::default()), permissions)?)
        }
        None => return Err(Errno::ENOENT.into()),
        Some(_) if is_exclusive => return Err(Errno::EEXIST.into()),
        Some(node) if has(O_DIRECTORY) && !Vfs::of(call).is_directory(&node) => {
            return Err(Errno::ENOTDIR.into());
        }
        Some(node) if has(__O_TMPFILE) => {
            let parent = Vfs::of(call).writable_directory(&node)?;
            let kind = Kind::File(File::default());
            Node::Own(permissions::create(call, parent, b"#", kind, permissions))
        }
        Some(Node::Unnamed(id)) => return reopen(call, id, flags),
        Some(node) if has(O_PATH) => node,
        Some(node) => match prepare(call, &node, flags)? {
            Some(descriptor) => return Ok(descriptor),
            None => node,
        },
    };
    let truncated =
        call.kernel.fs.tree.regular(&node).filter(|_| has(O_TRUNC) && place.node.is_some());
    if let Some(file) = truncated.map(|ino| call.kernel.fs.tree.file(ino))
        && file.cache.size > 0
    {
        file.check_seals(F_SEAL_SHRINK)?;
    }
    let object = attach(call.kernel, node, flags);
    if let Some(ino) = truncated {
        data::resize(call, ino, 0).expect("no seal forbids it");
    }
    call.open(object, flags & !(O_CREAT | O_EXCL | O_NOCTTY | O_TRUNC))
}

/// Checks a node that exists. If it stands for another kind of object, this opens
/// that.
fn prepare(call: &mut Call<'_>, node: &Node, flags: u32) -> Outcome<Option<u64>> {
    let mut wanted = match flags & O_ACCMODE {
        O_RDONLY => READ,
        O_WRONLY => WRITE,
        _ => READ | WRITE,
    };
    wanted |= if flags & O_TRUNC == 0 { 0 } else { WRITE };
    let format = Vfs::of(call).mode(node)? & S_IFMT;
    match format {
        S_IFLNK => return Err(Errno::ELOOP.into()),
        S_IFDIR if wanted & WRITE != 0 || flags & O_CREAT != 0 => return Err(Errno::EISDIR.into()),
        _ => Vfs::of(call).check_access(node, wanted)?,
    }
    if wanted & WRITE != 0 {
        check_not_executed(call.kernel, node)?;
        Vfs::of(call).copy_up(node)?;
    }
    if let Some(device) = Vfs::of(call).terminal(node) {
        return terminal::open(call, device, flags).map(Some);
    }
    let Node::Own(ino) = *node else { return Ok(None) };
    let kept = flags & !(O_CREAT | O_EXCL | O_NOCTTY | O_TRUNC);
    match format {
        S_IFSOCK => Err(Errno::ENXIO.into()),
        S_IFIFO => net::open_fifo(call, ino, kept).map(Some),
        _ if matches!(call.kernel.fs.tree[ino].kind, Kind::Device(Device::Tty)) => {
            terminal::open_controlling(call, flags).map(Some)
        }
        _ if matches!(call.kernel.fs.tree[ino].kind, Kind::Device(Device::Assertions)) => {
            let console = Console::Output(call.process().job, Stream::Assertions);
            call.open(Object::Console(console), kept).map(Some)
        }
        _ => Ok(None),
    }
}

/// Opens a pipe or a standard stream through `/proc/PID/fd`, as `/dev/stderr` does.
fn reopen(call: &mut Call<'_>, id: FileId, flags: u32) -> Outcome {
    match call.kernel.files[id].object {
        Object::Console(console) => call.open(Object::Console(console), flags),
        Object::Terminal(end) => terminal::open(call, end.device(), flags),
        Object::Pipe(_) => {
            call.kernel.files.retain(id);
            call.adopt(id, 0, flags & O_CLOEXEC != 0)
        }
        Object::Node(_)
        | Object::Socket(_)
        | Object::Notifier(_)
        | Object::Signals(_)
        | Object::Inotify => Err(Errno::ENXIO.into()),
    }
}

/// Opens an executable regular file for `execve`, relative to the caller's directory. Returns a
/// reference to a read-only open file, which the caller releases.
pub(crate) fn open_executable(call: &mut Call<'_>, path: &[u8]) -> Result<FileId, Errno> {
    let node = path::place(call, path, Last::Follow)?.node.ok_or(Errno::ENOENT)?;
    if Vfs::of(call).mode(&node)? & S_IFMT != S_IFREG {
        return Err(Errno::EACCES);
    }
    Vfs::of(call).check_access(&node, EXECUTE)?;
    check_busy(call.kernel, &node, |file, _| file.is_writable())?;
    let object = attach(call.kernel, node, O_RDONLY);
    let id = call.kernel.files.insert(object, O_RDONLY);
    super::handle(call.kernel, id).expect("the file is a node").is_executed = true;
    Ok(id)
}

pub(crate) fn memfd_create(call: &mut Call<'_>, name: u64, flags: u32) -> Outcome {
    const EITHER: u32 = MFD_NOEXEC_SEAL | MFD_EXEC;
    if flags & MFD_HUGETLB != 0 {
        return Err(call.unsupported("with huge pages", Errno::EINVAL));
    } else if flags & !(MFD_CLOEXEC | MFD_ALLOW_SEALING | EITHER) != 0 || flags & EITHER == EITHER {
        return Err(Errno::EINVAL.into());
    }
    let name = match call.read_string(name, MFD_NAME_MAX + 1) {
        Err(Errno::ENAMETOOLONG) => return Err(Errno::EINVAL.into()),
        name => [b"memfd:", &name?[..]].concat(),
    };
    let (seals, mode) = if flags & MFD_NOEXEC_SEAL == 0 {
        ((flags & MFD_ALLOW_SEALING != 0).then_some(0), 0o777)
    } else {
        (Some(F_SEAL_EXEC), 0o666)
    };
    let kind = Kind::File(File { seals, ..File::default() });
    let ino = permissions::create(call, ROOT, &name, kind, mode);
    call.kernel.fs.tree[ino].volume = Volume::Memory;
    let object = attach(call.kernel, Node::Own(ino), O_RDWR);
    call.open(object, O_RDWR | O_LARGEFILE | if flags & MFD_CLOEXEC == 0 { 0 } else { O_CLOEXEC })
}
