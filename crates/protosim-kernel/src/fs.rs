//! CONTRACT, to be replaced: the file system. The rest of the kernel uses exactly these items.

use syscalls::Errno;

use crate::call::{Call, Outcome};
use crate::clock::Nanos;
use crate::config::Config;
use crate::descriptors::FileId;
use crate::kernel::Kernel;
use crate::platform::{Backing, Platform};
use crate::process::Pid;

/// Must be cheap to clone: a snapshot clones it for each run.
#[derive(Clone, Debug)]
pub(crate) struct FileSystem;

impl FileSystem {
    pub(crate) fn new(_config: &Config) -> Self {
        Self
    }
}

/// The state of an open regular file, directory or device: node, position, ...
#[derive(Clone, Debug)]
pub(crate) struct Handle;

/// A working directory. `Process::directory` holds one; `fork` clones it. It holds no reference.
#[derive(Clone, Debug)]
pub(crate) struct Directory;

/// The directory at an absolute path, for a new job.
pub(crate) fn directory(
    _: &mut Kernel,
    _: &mut dyn Platform,
    _path: &[u8],
) -> Result<Directory, Errno> {
    Err(Errno::ENOSYS)
}

/// Opens an executable regular file for `execve`, relative to the caller's directory. Returns a
/// reference to a read-only open file, which the caller releases.
pub(crate) fn open_executable(_: &mut Call<'_>, _path: &[u8]) -> Result<FileId, Errno> {
    Err(Errno::ENOSYS)
}

/// The absolute path of an open node, without symbolic links.
pub(crate) fn path_of(_: &Kernel, _: FileId) -> String {
    String::new()
}

pub(crate) fn read(
    _: &mut Call<'_>,
    _: FileId,
    _size: usize,
    _offset: Option<u64>,
) -> Outcome<Vec<u8>> {
    Err(Errno::ENOSYS.into())
}
pub(crate) fn write(_: &mut Call<'_>, _: FileId, _: &[u8], _offset: Option<u64>) -> Outcome {
    Err(Errno::ENOSYS.into())
}
pub(crate) fn ioctl(_: &mut Call<'_>, _: FileId, _request: u32, _argument: u64) -> Outcome {
    Err(Errno::ENOSYS.into())
}

/// `F_GETLK`, `F_SETLK`, `F_SETLKW` and their `F_OFD_` forms.
pub(crate) fn lock_range(_: &mut Call<'_>, _: FileId, _command: u32, _argument: u64) -> Outcome {
    Err(Errno::ENOSYS.into())
}

/// A process closes one descriptor of any kind of file, which drops its POSIX locks on the node.
pub(crate) fn descriptor_closed(_: &mut Kernel, _: Pid, _: FileId) {}

/// The last reference is gone. Each mapping holds a reference too.
pub(crate) fn close(_: &mut Kernel, _: &mut dyn Platform, _: FileId, _: &Handle) {}

/// The bytes of an open node from `offset` on, for `mmap`. The caller has checked the access mode,
/// and keeps a reference while the mapping exists. `may_write` is true for a shared mapping of a
/// file that is open for writing and has `PROT_WRITE`; `mprotect` calls this again if it adds that.
/// `/dev/zero` gives `Backing::Anonymous`.
pub(crate) fn map(
    _: &mut Call<'_>,
    _: FileId,
    _offset: u64,
    _may_write: bool,
) -> Result<Backing, Errno> {
    Err(Errno::ENOSYS)
}

/// `msync(MS_SYNC)` of a shared mapping of this range of the file. It may block, like `fdatasync`.
pub(crate) fn sync_mapping(_: &mut Call<'_>, _: FileId, _range: std::ops::Range<u64>) -> Outcome {
    Err(Errno::ENOSYS.into())
}

/// Makes the node of a Unix socket for `bind`, and returns a number that identifies it.
pub(crate) fn bind_socket(_: &mut Call<'_>, _path: &[u8]) -> Result<u64, Errno> {
    Err(Errno::ENOSYS)
}

/// The number of the socket's node at a path, for `connect`.
pub(crate) fn find_socket(_: &mut Call<'_>, _path: &[u8]) -> Result<u64, Errno> {
    Err(Errno::ENOSYS)
}

/// When `expire` has work, such as a write-back.
pub(crate) fn deadline(_: &Kernel) -> Option<Nanos> {
    None
}
pub(crate) fn expire(_: &mut Kernel, _: &mut dyn Platform) {}

/// All address spaces have just been destroyed, and no file was closed. Afterwards the caller
/// forgets all open files and processes, and clears all shared memory. Returns what was lost, in
/// phrases for a report.
pub(crate) fn lose_power(
    _: &mut Kernel,
    _: &mut dyn Platform,
    _seed: crate::random::Seed,
) -> Vec<String> {
    Vec::new()
}

/// Makes everything durable, as `sync` does.
pub(crate) fn sync_all(_: &mut Kernel, _: &mut dyn Platform) {}

/// Creates a durable file and its parents. Without contents, it is a directory.
pub(crate) fn install(
    _: &mut Kernel,
    _: &mut dyn Platform,
    _path: &str,
    _contents: Option<&[u8]>,
    _mode: u32,
) -> Result<(), Errno> {
    Err(Errno::ENOSYS)
}

/// The paths and the contents of all regular files that programs or `install` have made.
pub(crate) fn export(_: &mut Kernel, _: &mut dyn Platform) -> Vec<(String, Vec<u8>)> {
    Vec::new()
}
