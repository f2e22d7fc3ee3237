//! Opening and closing files: `open(2)`, `openat2(2)` and `memfd_create(2)`.
//!
//! Most nodes get a [`Handle`], which keeps the inode alive. FIFOs, terminals and `/dev/assertions`
//! only have their names here, and opening one yields an object of another subsystem.

use std::rc::Rc;

use super::file::File;
use super::path::{self, At, EXECUTE, LastLink, READ, WRITE};
use super::tree::{Device, Kind, ROOT, Volume};
use super::{Handle, Node};
use super::{Vfs, ca_bundle, data, names, permissions};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::console::Console;
use crate::descriptors::{FileId, Object, OpenFile};
use crate::event::Stream;
use crate::kernel::Kernel;
use crate::platform::Platform;
use crate::{net, terminal};

/// The flags that have a meaning with `O_PATH`.
const PATH_FLAGS: u32 = O_PATH | O_CLOEXEC | O_DIRECTORY | O_NOFOLLOW;
/// All known flags: the access mode, and every bit from `O_CREAT` to `__O_TMPFILE`.
const OPEN_FLAGS: u32 = O_ACCMODE | (2 * __O_TMPFILE - O_CREAT);
/// The flags that affect only the `open` call itself, and that `F_GETFL` does not return.
const CREATION_FLAGS: u32 = O_CREAT | O_EXCL | O_NOCTTY | O_TRUNC;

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

        // As on Linux, a new descriptor still learns of a failed write-back that no call has
        // reported.
        seen_errors = inode.file().map_or(0, |file| file.reported_errors);
        if flags & O_PATH == 0 {
            kernel.fs.notify(ino, IN_OPEN);
        }
    }

    Object::Node(Handle {
        node,
        position: 0,
        text: Rc::default(),
        listing: Rc::default(),
        seen_errors,
        is_linkable,
        is_executed: false,
        close_event,
    })
}

/// Closes a file after its last reference, from a descriptor or a mapping, is gone.
pub(crate) fn close(kernel: &mut Kernel, platform: &mut dyn Platform, id: FileId, handle: &Handle) {
    kernel.fs.locks.file_closed(id);
    let Node::Own(ino) = handle.node else { return };
    kernel.fs.tree[ino].opens -= 1;
    if kernel.fs.tree[ino].opens == 0 && kernel.fs.tree[ino].file().is_some() {
        Vfs::new(kernel, platform).drop_mirror(ino);
    }
    kernel.fs.notify(ino, handle.close_event);
    kernel.fs.notify_release(ino, 0);
    kernel.fs.tree.free_if_unused(ino);
}

/// Fails with `ETXTBSY` if an open file of the node conflicts. A file cannot be executed and open
/// for writing at the same time.
fn check_busy(
    kernel: &Kernel,
    node: &Node,
    conflicts: fn(&OpenFile, &Handle) -> bool,
) -> Result<(), Errno> {
    let Some(ino) = kernel.fs.tree.regular(node) else { return Ok(()) };
    let inode = &kernel.fs.tree[ino];

    // The descriptor of `memfd_create` does not count as a writer.
    let is_memfd = inode.links == 0 && !inode.is_on_disk();
    if inode.opens == 0 || is_memfd {
        return Ok(());
    }

    for file in kernel.files.iter() {
        if let Object::Node(handle) = &file.object
            && handle.node == *node
            && conflicts(file, handle)
        {
            return Err(Errno::ETXTBSY);
        }
    }
    Ok(())
}

pub(super) fn check_not_executed(kernel: &Kernel, node: &Node) -> Result<(), Errno> {
    check_busy(kernel, node, |_, handle| handle.is_executed)
}

/// Unlike `openat`, this refuses flags and modes that have no meaning.
pub(crate) fn openat2(call: &mut Call<'_>, at: At, address: u64, size: u64) -> Outcome {
    if size < OpenHow::SIZE as u64 {
        return Err(Errno::EINVAL.into());
    }

    // A larger structure from a newer libc is fine, as long as the unknown fields are zero.
    if size > PAGE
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
        // Linux sets `O_LARGEFILE` for all 64-bit programs.
        flags |= O_LARGEFILE;
        if flags & __O_SYNC != 0 {
            flags |= O_DSYNC;
        }
    } else {
        flags &= PATH_FLAGS;
    }

    let has = |wanted: u32| flags & wanted == wanted;
    if has(O_CREAT | O_DIRECTORY) || (has(__O_TMPFILE) && flags & O_ACCMODE == O_RDONLY) {
        return Err(Errno::EINVAL.into());
    }

    // Fail with `EMFILE` before a file is created or truncated.
    call.free_descriptor(0)?;
    if has(O_CREAT) && at.lookup(call, LastLink::Name)?.has_trailing_slash {
        return Err(Errno::EISDIR.into());
    }

    // `open(2)`: with `O_EXCL`, a symbolic link counts as existing, wherever it points.
    let is_exclusive = has(O_CREAT | O_EXCL);
    let last = if has(O_NOFOLLOW) || is_exclusive { LastLink::Keep } else { LastLink::Follow };
    let lookup = at.lookup(call, last)?;
    let permissions = mode & !call.process().umask;
    let node = match lookup.node.clone() {
        None if has(O_CREAT) => {
            Node::Own(names::create(call, &lookup, Kind::File(File::default()), permissions)?)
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
        Some(node) => {
            let format = prepare_existing(call, &node, flags)?;
            if let Some(descriptor) = open_special(call, &node, format, flags)? {
                return Ok(descriptor);
            }
            ca_bundle::extended(call, &lookup.name, &node, flags).unwrap_or(node)
        }
    };

    // Check the seals first, because a failure after `attach` would leave the inode open.
    let truncates = has(O_TRUNC) && lookup.node.is_some();
    let truncated = if truncates { call.kernel.fs.tree.regular(&node) } else { None };
    if let Some(file) = truncated.map(|ino| call.kernel.fs.tree.file(ino))
        && file.cache.size > 0
    {
        file.check_seals(F_SEAL_SHRINK)?;
    }

    let object = attach(call.kernel, node, flags);
    if let Some(ino) = truncated {
        data::resize(call, ino, 0).expect("no seal forbids it");
    }
    call.open(object, flags & !CREATION_FLAGS)
}

/// Checks that an existing node may be opened, and copies it from the host if it may be written.
/// Returns its `S_IFMT` bits.
fn prepare_existing(call: &mut Call<'_>, node: &Node, flags: u32) -> Outcome<u32> {
    let mut wanted = match flags & O_ACCMODE {
        O_RDONLY => READ,
        O_WRONLY => WRITE,
        _ => READ | WRITE,
    };
    if flags & O_TRUNC != 0 {
        wanted |= WRITE;
    }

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
    Ok(format)
}

/// Opens a node that stands for another kind of object, and returns the descriptor. Returns `None`
/// for an ordinary node.
fn open_special(call: &mut Call<'_>, node: &Node, format: u32, flags: u32) -> Outcome<Option<u64>> {
    if let Some(device) = Vfs::of(call).terminal(node) {
        return terminal::open(call, device, flags).map(Some);
    }

    let Node::Own(ino) = *node else { return Ok(None) };
    let kept = flags & !CREATION_FLAGS;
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
    let node = path::lookup(call, path, LastLink::Follow)?.node.ok_or(Errno::ENOENT)?;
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
    const EXEC_FLAGS: u32 = MFD_NOEXEC_SEAL | MFD_EXEC;

    if flags & MFD_HUGETLB != 0 {
        return Err(call.unsupported("with huge pages", Errno::EINVAL));
    }
    if flags & !(MFD_CLOEXEC | MFD_ALLOW_SEALING | EXEC_FLAGS) != 0
        || flags & EXEC_FLAGS == EXEC_FLAGS
    {
        return Err(Errno::EINVAL.into());
    }

    let name = match call.read_string(name, MFD_NAME_MAX + 1) {
        Err(Errno::ENAMETOOLONG) => return Err(Errno::EINVAL.into()),
        name => [b"memfd:", &name?[..]].concat(),
    };

    // `MFD_NOEXEC_SEAL` implies that the file can be sealed.
    let is_executable = flags & MFD_NOEXEC_SEAL == 0;
    let mode = if is_executable { 0o777 } else { 0o666 };
    let seals = if !is_executable {
        Some(F_SEAL_EXEC)
    } else if flags & MFD_ALLOW_SEALING != 0 {
        Some(0)
    } else {
        None
    };

    let kind = Kind::File(File { seals, ..File::default() });
    let ino = permissions::create(call, ROOT, &name, kind, mode);
    call.kernel.fs.tree[ino].volume = Volume::Memory(None);
    let object = attach(call.kernel, Node::Own(ino), O_RDWR);
    call.open(object, O_RDWR | O_LARGEFILE | if flags & MFD_CLOEXEC == 0 { 0 } else { O_CLOEXEC })
}

/// Gives the caller a descriptor for `/dev/null`, even if a mount or a program has removed that.
pub(crate) fn open_null(call: &mut Call<'_>) -> Outcome {
    let found =
        path::lookup(call, b"/dev/null", LastLink::Follow).ok().and_then(|found| found.node);
    let node = found.unwrap_or_else(|| {
        Node::Own(call.kernel.fs.tree.create(ROOT, b"null", Kind::Device(Device::Null), 0o666, 0))
    });
    let object = attach(call.kernel, node, O_RDWR);
    call.open(object, O_RDWR)
}
