//! Short forms of the calls on files, for probes.
//!
//! A *probe* is a test function that prints what it observes, so that its output on Linux can be
//! compared with that on the simulated kernel. Probes of files import this whole module.

use std::ffi::CStr;
pub(crate) use std::fs::{self, File};
pub(crate) use std::io::{Read as _, Seek as _, Write as _};
use std::os::fd::{AsRawFd as _, FromRawFd as _};
pub(crate) use std::os::unix::fs::{FileExt as _, MetadataExt as _, symlink};

pub(crate) use libc::*;
pub(crate) use nix::errno::Errno;

pub(crate) use crate::arch::*;
pub(crate) use crate::sockets::note;

pub(crate) type Result<T = ()> = std::io::Result<T>;

/// A value that fits into a register.
pub(crate) trait Argument {
    fn register(self) -> usize;
}

macro_rules! arguments {
    ($($type:ty),*) => {
        $(impl Argument for $type {
            fn register(self) -> usize {
                self as usize
            }
        })*
    };
}
arguments!(i32, u32, i64, u64, usize);

impl Argument for &CStr {
    fn register(self) -> usize {
        self.as_ptr() as usize
    }
}

impl Argument for &File {
    fn register(self) -> usize {
        self.as_raw_fd() as usize
    }
}

impl<T> Argument for &mut T {
    fn register(self) -> usize {
        std::ptr::from_mut(self) as usize
    }
}

/// Makes a raw call, so that libc cannot hide a difference.
macro_rules! sys {
    ($number:ident $(, $argument:expr)*) => {
        $crate::files::raw($number, &[$($crate::files::Argument::register($argument)),*])
    };
}
pub(crate) use sys;

pub(crate) fn raw(number: i64, arguments: &[usize]) -> nix::Result<usize> {
    let arguments = std::array::from_fn(|index| *arguments.get(index).unwrap_or(&0));
    Errno::result(call(number, arguments)).map(|result| result as usize)
}

/// Keeps only whether there was an error, and its name.
pub(crate) fn status<T>(
    result: std::result::Result<T, impl Into<std::io::Error>>,
) -> nix::Result<()> {
    result.map(drop).map_err(|error| Errno::from_raw(error.into().raw_os_error().unwrap_or(0)))
}

pub(crate) fn adopt(descriptor: usize) -> File {
    unsafe { File::from_raw_fd(descriptor as i32) }
}

pub(crate) fn open(path: &CStr, flags: i32) -> nix::Result<File> {
    sys!(SYS_open, path, flags, 0o644).map(adopt)
}

/// Creates a file with `size` times one byte, and leaves it open for reading and writing.
pub(crate) fn create(path: &CStr, size: usize, byte: u8) -> Result<File> {
    let mut file = open(path, O_RDWR | O_CREAT)?;
    file.write_all(&vec![byte; size])?;
    Ok(file)
}

/// The runs of equal bytes, such as `100o 20z`. A `z` is a zero.
pub(crate) fn runs(bytes: &[u8]) -> String {
    let letter = |byte: u8| if byte == 0 { 'z' } else { char::from(byte) };
    let runs = bytes.chunk_by(u8::eq).map(|run| format!("{}{}", run.len(), letter(run[0])));
    runs.collect::<Vec<_>>().join(" ")
}

pub(crate) fn contents(path: &str) -> String {
    let result = fs::read(path);
    result.as_deref().map(runs).unwrap_or_else(|error| error.to_string())
}

/// The sorted names in a directory.
pub(crate) fn listing(path: &str) -> Result<Vec<String>> {
    let names = fs::read_dir(path)?.map(|entry| Ok(entry?.file_name().display().to_string()));
    let mut names = names.collect::<Result<Vec<_>>>()?;
    names.sort();
    Ok(names)
}

/// For results that depend on the file system. The simulated one is ext4. On any other, this prints
/// what ext4 gave with Linux 7.3.
pub(crate) fn on_ext4(recorded: &str, probe: fn() -> Result<String>) -> Result {
    let mut system: statfs = unsafe { std::mem::zeroed() };
    sys!(SYS_statfs, c".", &mut system)?;
    if system.f_type == EXT4_SUPER_MAGIC {
        assert_eq!(probe()?, recorded);
    }
    println!("{recorded}");
    Ok(())
}

/// Runs a function in a child process, and waits for it.
pub(crate) fn in_child(function: impl FnOnce() -> Result) -> Result {
    if sys!(SYS_fork)? == 0 {
        sys!(SYS_exit_group, i32::from(function().is_err()))?;
    }
    let mut state = 0;
    sys!(SYS_wait4, -1, &mut state)?;
    assert_eq!(state, 0);
    Ok(())
}
