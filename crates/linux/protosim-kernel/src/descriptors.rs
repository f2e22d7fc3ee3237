//! File descriptors, and the syscalls that work on any of them: `dup`, `fcntl` and `ioctl`.
//!
//! As in `open(2)`, there are three levels. A [`Descriptor`] belongs to a process, and refers to an
//! [`OpenFile`], which gives access to an [`Object`] such as a socket. Open files are reference
//! counted by hand, because closing one needs the whole kernel, and a snapshot must be a deep copy.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::{Index, IndexMut};

use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::console::{self, Console};
use crate::kernel::Kernel;
use crate::platform::Platform;
use crate::process::{Pid, SignalSet};
use crate::tracked::Tracked;
use crate::wait_queues::Channel;
use crate::{fs, net, poll, terminal};

/// Identifies an open file. The numbers of closed files are not used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileId(pub(crate) u64);

impl FileId {
    /// The inode number that programs see for a file without a name, such as a socket.
    pub(crate) const fn inode_number(self) -> u64 {
        self.0
    }
}

/// What an open file gives access to.
#[derive(Clone, Debug)]
pub(crate) enum Object {
    /// A regular file, a directory or a device.
    Node(fs::Handle),
    Socket(net::SocketId),
    Pipe(net::PipeEnd),
    /// An instance of epoll, an eventfd, a timerfd or a pidfd.
    Notifier(poll::Notifier),
    /// A signalfd for these signals.
    Signals(SignalSet),
    Inotify,
    Console(Console),
    Terminal(terminal::End),
}

/// An open file description, which `dup` and `fork` share.
#[derive(Clone, Debug)]
pub(crate) struct OpenFile {
    pub(crate) object: Object,
    /// The access mode and the status flags, as `F_GETFL` returns them.
    pub(crate) flags: u32,
    /// Counts its users, such as descriptors, mappings and blocked calls. It is a cell so that
    /// counting wakes nobody.
    references: Cell<u32>,
}

impl OpenFile {
    pub(crate) const fn is_nonblocking(&self) -> bool {
        self.flags & O_NONBLOCK != 0
    }

    pub(crate) const fn is_readable(&self) -> bool {
        matches!(self.flags & O_ACCMODE, O_RDONLY | O_RDWR)
    }

    pub(crate) const fn is_writable(&self) -> bool {
        matches!(self.flags & O_ACCMODE, O_WRONLY | O_RDWR)
    }
}

/// The open files of a machine.
#[derive(Clone, Debug, Default)]
pub(crate) struct OpenFiles {
    files: Tracked<FileId, OpenFile>,
    /// The number of files ever opened, which is also the latest ID.
    pub(crate) opened: u64,
}

impl OpenFiles {
    /// Adds a file with one reference, which belongs to the caller.
    pub(crate) fn insert(&mut self, object: Object, flags: u32) -> FileId {
        self.opened += 1;
        let file = OpenFile { object, flags: flags & !O_CLOEXEC, references: Cell::new(1) };
        self.files.insert(FileId(self.opened), file);
        FileId(self.opened)
    }

    /// The file, unless it has been closed.
    pub(crate) fn get(&self, id: FileId) -> Option<&OpenFile> {
        self.files.get(&id)
    }

    pub(crate) fn find(&self, is_match: impl Fn(&Object) -> bool) -> Option<FileId> {
        self.files.iter().find(|(_, file)| is_match(&file.object)).map(|(id, _)| *id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &OpenFile> {
        self.files.values()
    }

    /// Adds a reference, which [`release`] must remove.
    pub(crate) fn retain(&self, id: FileId) {
        self[id].references.update(|count| count + 1);
    }

    /// Takes one of the files that may have changed.
    pub(crate) fn pop_dirty(&mut self) -> Option<FileId> {
        self.files.pop_dirty()
    }
}

impl Index<FileId> for OpenFiles {
    type Output = OpenFile;

    fn index(&self, id: FileId) -> &OpenFile {
        &self.files[&id]
    }
}

impl IndexMut<FileId> for OpenFiles {
    fn index_mut(&mut self, id: FileId) -> &mut OpenFile {
        self.files.get_mut(&id).expect("a reference keeps a file open")
    }
}

/// Removes a reference. The last one closes the file.
pub(crate) fn release(kernel: &mut Kernel, platform: &mut dyn Platform, id: FileId) {
    let references = &kernel.files[id].references;
    references.update(|count| count - 1);
    if references.get() > 0 {
        return;
    }

    poll::epoll::file_closed(kernel, id);
    // The close may unblock other threads, such as one that waits for a lock.
    kernel.wait_queues.notify(Channel::Anything);
    match kernel.files.files.remove(&id).expect("the file was just used").object {
        Object::Node(handle) => fs::close(kernel, platform, id, &handle),
        Object::Socket(socket) => net::close(kernel, platform, socket),
        Object::Inotify => fs::inotify::close(kernel, id),
        Object::Terminal(end) => terminal::close(kernel, end),
        Object::Pipe(end) => net::close_pipe(kernel, end),
        Object::Notifier(_) | Object::Signals(_) | Object::Console(_) => {}
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Descriptor {
    pub(crate) file: FileId,
    pub(crate) closes_on_exec: bool,
}

/// The descriptors of a process. Each holds a reference to its file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Descriptors {
    pub(crate) by_number: BTreeMap<u32, Descriptor>,
}

impl Descriptors {
    pub(crate) fn get(&self, number: u64) -> Result<FileId, Errno> {
        self.by_number.get(&(number as u32)).map(|descriptor| descriptor.file).ok_or(Errno::EBADF)
    }
}

/// Removes a descriptor of a process.
pub(crate) fn close(
    kernel: &mut Kernel,
    platform: &mut dyn Platform,
    pid: Pid,
    number: u32,
) -> Result<(), Errno> {
    let descriptors = &mut kernel.tasks.process(pid).descriptors;
    let file = descriptors.by_number.remove(&number).ok_or(Errno::EBADF)?.file;
    fs::descriptor_closed(kernel, pid, file);
    release(kernel, platform, file);
    Ok(())
}

impl Call<'_> {
    /// The lowest unused descriptor from `least` on.
    pub(crate) fn free_descriptor(&mut self, least: u32) -> Result<u32, Errno> {
        let process = self.process();
        let all = &process.descriptors.by_number;

        // A search through a table without gaps would make opening many files quadratic.
        let has_gaps = all.last_key_value().is_some_and(|(last, _)| *last as usize >= all.len());
        let least = if has_gaps { least } else { least.max(all.len() as u32) };

        let mut free = least;
        for (&used, _) in all.range(least..) {
            if used != free {
                break;
            }
            free += 1;
        }
        if u64::from(free) < process.limits.open_files() { Ok(free) } else { Err(Errno::EMFILE) }
    }

    /// Opens a file and returns its descriptor. `flags` may contain `O_CLOEXEC`.
    pub(crate) fn open(&mut self, object: Object, flags: u32) -> Outcome {
        let file = self.kernel.files.insert(object, flags);
        self.adopt(file, 0, flags & O_CLOEXEC != 0)
    }

    /// Moves a reference into a new descriptor. If none is free, the reference is released.
    pub(crate) fn adopt(&mut self, file: FileId, least: u32, closes_on_exec: bool) -> Outcome {
        let number = self
            .free_descriptor(least)
            .inspect_err(|_| release(self.kernel, self.platform, file))?;
        self.process().descriptors.by_number.insert(number, Descriptor { file, closes_on_exec });
        Ok(number.into())
    }
}

pub(crate) fn close_range(call: &mut Call<'_>, first: u32, last: u32, flags: u32) -> Outcome {
    if first > last || flags & !(CLOSE_RANGE_UNSHARE | CLOSE_RANGE_CLOEXEC) != 0 {
        return Err(Errno::EINVAL.into());
    }

    let descriptors = call.process().descriptors.by_number.range_mut(first..=last);
    if flags & CLOSE_RANGE_CLOEXEC != 0 {
        for (_, descriptor) in descriptors {
            descriptor.closes_on_exec = true;
        }
    } else {
        for number in descriptors.map(|(number, _)| *number).collect::<Vec<_>>() {
            close(call.kernel, call.platform, call.pid, number)?;
        }
    }
    Ok(0)
}

/// Duplicates `old` to the lowest free descriptor that is at least `least`.
pub(crate) fn dup(call: &mut Call<'_>, old: u64, least: u32, closes_on_exec: bool) -> Outcome {
    let file = call.file_id(old)?;
    if u64::from(least) >= call.process().limits.open_files() {
        return Err(Errno::EINVAL.into());
    }
    call.kernel.files.retain(file);
    call.adopt(file, least, closes_on_exec)
}

pub(crate) fn dup2(call: &mut Call<'_>, old: u64, new: u32) -> Outcome {
    // `dup2(2)` does nothing if both are the same valid descriptor, whereas `dup3` fails.
    if old as u32 == new {
        call.file_id(old)?;
        return Ok(old);
    }
    dup3(call, old, new, 0)
}

pub(crate) fn dup3(call: &mut Call<'_>, old: u64, new: u32, flags: u32) -> Outcome {
    if old as u32 == new || flags & !O_CLOEXEC != 0 {
        return Err(Errno::EINVAL.into());
    }

    // If `old` is invalid, `new` must stay open.
    call.file_id(old)?;
    if u64::from(new) >= call.process().limits.open_files() {
        return Err(Errno::EBADF.into());
    }
    if call.file_id(new.into()).is_ok() {
        close(call.kernel, call.platform, call.pid, new)?;
    }
    dup(call, old, new, flags != 0)
}

fn set_closes_on_exec(call: &mut Call<'_>, number: u64, value: bool) -> Outcome {
    let descriptor = call.process().descriptors.by_number.get_mut(&(number as u32));
    descriptor.ok_or(Errno::EBADF)?.closes_on_exec = value;
    Ok(0)
}

pub(crate) fn fcntl(call: &mut Call<'_>, number: u64, command: u32, argument: u64) -> Outcome {
    const SETTABLE: u32 = O_APPEND | O_NONBLOCK | O_DIRECT | O_NOATIME;

    let id = call.file_id(number)?;
    match command {
        F_DUPFD => dup(call, number, argument as u32, false),
        F_DUPFD_CLOEXEC => dup(call, number, argument as u32, true),
        F_GETFD => Ok(call.process().descriptors.by_number[&(number as u32)].closes_on_exec.into()),
        F_SETFD => set_closes_on_exec(call, number, argument as u32 & FD_CLOEXEC != 0),
        F_GETFL => Ok(call.kernel.files[id].flags.into()),
        // `open(2)` allows only the commands above on an `O_PATH` descriptor.
        _ if call.kernel.files[id].flags & O_PATH != 0 => Err(Errno::EBADF.into()),
        F_SETFL => {
            if argument as u32 & FASYNC != 0 {
                call.kernel.unsupported("SIGIO".to_owned());
            }
            let flags = &mut call.kernel.files[id].flags;
            *flags = *flags & !SETTABLE | argument as u32 & SETTABLE;
            Ok(0)
        }
        F_GETLK..=F_SETLKW | F_OFD_GETLK..=F_OFD_SETLKW => {
            fs::lock_range(call, id, command, argument)
        }
        // It only matters for `SIGIO` and `SIGURG`, which files never raise here.
        F_SETOWN => Ok(0),
        F_GET_SEALS => fs::seals::get(call.kernel, id),
        F_ADD_SEALS => fs::seals::add(call.kernel, id, argument as u32),
        F_SETPIPE_SZ | F_GETPIPE_SZ => net::pipe_size(call, id, command, argument),
        _ => Err(call.unsupported(command, Errno::EINVAL)),
    }
}

pub(crate) fn ioctl(call: &mut Call<'_>, number: u64, request: u32, argument: u64) -> Outcome {
    let id = fs::usable(call, number)?;
    let outcome = serve_ioctl(call, number, id, request, argument);

    // `ENOTTY` usually means a request that is not simulated, which the user should learn about.
    // But `isatty` expects that error, and terminals report their unsupported requests themselves.
    let is_probe = request.to_le_bytes()[1] == TERMINAL_IOCTL_TYPE;
    let is_terminal = matches!(call.kernel.files[id].object, Object::Terminal(_));
    if outcome == Err(Errno::ENOTTY.into()) && !is_probe && !is_terminal {
        return Err(call.unsupported(format_args!("{request:#x}"), Errno::ENOTTY));
    }
    outcome
}

fn serve_ioctl(
    call: &mut Call<'_>,
    number: u64,
    id: FileId,
    request: u32,
    argument: u64,
) -> Outcome {
    match request {
        FIONBIO => {
            let flag = if call.read_struct::<u32>(argument)? == 0 { 0 } else { O_NONBLOCK };
            let flags = &mut call.kernel.files[id].flags;
            *flags = *flags & !O_NONBLOCK | flag;
            Ok(0)
        }
        FIONCLEX => set_closes_on_exec(call, number, false),
        FIOCLEX => set_closes_on_exec(call, number, true),
        _ => match call.kernel.files[id].object {
            Object::Node(_) => fs::ioctl(call, id, request, argument),
            Object::Terminal(end) => terminal::ioctl(call, end, request, argument),
            Object::Inotify => fs::inotify::ioctl(call, id, request, argument),
            Object::Socket(_) | Object::Pipe(_) => net::ioctl(call, id, request, argument),
            Object::Console(console) if request == FIONREAD => {
                call.write(argument, &console::available(call.kernel, console).to_le_bytes())?;
                Ok(0)
            }
            Object::Notifier(_) | Object::Signals(_) | Object::Console(_) => {
                Err(Errno::ENOTTY.into())
            }
        },
    }
}
