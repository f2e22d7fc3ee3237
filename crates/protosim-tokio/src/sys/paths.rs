//! Names of files, their attributes, and folders.
//!
//! A machine can read the real files below a few system folders, such as certificates. All other
//! paths are its own.

use std::ffi::{CStr, CString, OsStr, c_char, c_int, c_uint};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::ptr;

use libc::{DIR, dirent64, mode_t, off64_t, ssize_t, stat64 as Stat, statx as Statx};

use super::{Errno, answer, buffer, call_real, done, is_simulated, on_machine, size};
use crate::kernel::files::Attributes;
use crate::kernel::volume::Entry;
use crate::kernel::{is_inside, with};

/// Below these folders, a machine reads the real files.
const REAL: [&str; 9] = ["/dev", "/etc", "/lib", "/lib64", "/proc", "/sys", "/usr", "/nix", "/opt"];

/// The path of a simulated file, without `.` and `..`. `None` if the file is real.
///
/// # Safety
///
/// `path` must be a text.
pub(super) unsafe fn simulated(folder: c_int, path: *const c_char) -> Option<String> {
    if !is_inside() {
        return None;
    }
    // SAFETY: by contract.
    let path = unsafe { CStr::from_ptr(path) };
    let path = OsStr::from_bytes(path.to_bytes()).to_string_lossy();
    let base = match with(|kernel| kernel.folder(folder)) {
        Some(Ok(base)) if !path.starts_with('/') => base,
        _ => String::new(),
    };
    let mut parts: Vec<&str> = Vec::new();
    for part in base.split('/').chain(path.split('/')) {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    let path = format!("/{}", parts.join("/"));
    let is_below = |folder: &str| {
        path.strip_prefix(folder).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    // Backtraces read the program.
    let is_program = || {
        let program = std::env::args_os().next().unwrap_or_default();
        Path::new(&program).file_name() == Path::new(&path).file_name()
    };
    (!REAL.iter().any(|folder| is_below(folder)) && !is_program()).then_some(path)
}

/// Defines a function that changes a name.
macro_rules! change_name {
    ($name:ident($($more:ident: $type:ty),*) $change:expr) => {
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name(path: *const c_char $(, $more: $type)*) -> c_int {
            // SAFETY: the caller passes a text.
            match unsafe { simulated(libc::AT_FDCWD, path) } {
                Some(path) => answer(on_machine(|kernel| {
                    done(kernel.change_names(|volume| $change(volume, &path)))
                })),
                None => call_real!($name: fn(
                    path => *const c_char $(, $more => $type)*
                ) -> c_int),
            }
        }
    };
}

type Volume = crate::kernel::volume::Volume;

change_name!(mkdir(mode: mode_t) |volume: &mut Volume, path: &str| {
    volume.add(path, Entry::Directory)
});
change_name!(rmdir() |volume: &mut Volume, path: &str| volume.remove(path, true));
change_name!(unlink() |volume: &mut Volume, path: &str| volume.remove(path, false));
change_name!(chmod(mode: mode_t) |volume: &mut Volume, path: &str| {
    volume.find(path).map(drop).ok_or(Errno(libc::ENOENT))
});

#[unsafe(no_mangle)]
unsafe extern "C" fn unlinkat(folder: c_int, path: *const c_char, flags: c_int) -> c_int {
    // SAFETY: the caller passes a text.
    let Some(path) = (unsafe { simulated(folder, path) }) else {
        return call_real!(unlinkat: fn(
            folder => c_int, path => *const c_char, flags => c_int
        ) -> c_int);
    };
    let is_folder = flags & libc::AT_REMOVEDIR != 0;
    answer(on_machine(|kernel| done(kernel.change_names(|volume| volume.remove(&path, is_folder)))))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn rename(from: *const c_char, to: *const c_char) -> c_int {
    // SAFETY: the caller passes texts.
    let paths = unsafe { (simulated(libc::AT_FDCWD, from), simulated(libc::AT_FDCWD, to)) };
    let (Some(from), Some(to)) = paths else {
        return call_real!(rename: fn(from => *const c_char, to => *const c_char) -> c_int);
    };
    answer(on_machine(|kernel| done(kernel.change_names(|volume| volume.rename(&from, &to)))))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn linkat(
    from_folder: c_int,
    from: *const c_char,
    to_folder: c_int,
    to: *const c_char,
    flags: c_int,
) -> c_int {
    // SAFETY: the caller passes texts.
    let paths = unsafe { (simulated(from_folder, from), simulated(to_folder, to)) };
    let (Some(from), Some(to)) = paths else {
        return call_real!(linkat: fn(
            from_folder => c_int, from => *const c_char, to_folder => c_int,
            to => *const c_char, flags => c_int
        ) -> c_int);
    };
    answer(on_machine(|kernel| {
        done(kernel.change_names(|volume| {
            let entry = volume.find(&from).ok_or(Errno(libc::ENOENT))?.1.clone();
            if entry == Entry::Directory {
                return Err(Errno(libc::EPERM));
            }
            volume.add(&to, entry)
        }))
    }))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn symlink(to: *const c_char, path: *const c_char) -> c_int {
    // SAFETY: the caller passes texts.
    let paths = unsafe { (simulated(libc::AT_FDCWD, to), simulated(libc::AT_FDCWD, path)) };
    let (Some(to), Some(path)) = paths else {
        return call_real!(symlink: fn(to => *const c_char, path => *const c_char) -> c_int);
    };
    answer(on_machine(|kernel| {
        done(kernel.change_names(|volume| volume.add(&path, Entry::Link(to))))
    }))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn readlink(path: *const c_char, out: *mut c_char, count: usize) -> ssize_t {
    // SAFETY: the caller passes a text.
    let Some(simulated) = (unsafe { simulated(libc::AT_FDCWD, path) }) else {
        return call_real!(readlink: fn(
            path => *const c_char, out => *mut c_char, count => usize
        ) -> ssize_t);
    };
    // SAFETY: the caller passes a buffer of this size.
    let out = unsafe { buffer(out.cast(), count) };
    answer(size(on_machine(|kernel| match kernel.volume.borrow().entry(&simulated) {
        Some(Entry::Link(to)) => {
            let count = to.len().min(out.len());
            out[..count].copy_from_slice(&to.as_bytes()[..count]);
            Ok(count)
        }
        Some(_) => Err(Errno(libc::EINVAL)),
        None => Err(Errno(libc::ENOENT)),
    })))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn realpath(path: *const c_char, out: *mut c_char) -> *mut c_char {
    // SAFETY: the caller passes a text.
    let Some(simulated) = (unsafe { simulated(libc::AT_FDCWD, path) }) else {
        return call_real!(realpath: fn(path => *const c_char, out => *mut c_char) -> *mut c_char);
    };
    let found = on_machine(|kernel| {
        let volume = kernel.volume.borrow();
        let (path, _) = volume.find(&simulated).ok_or(Errno(libc::ENOENT))?;
        CString::new(path).map_err(|_| Errno(libc::EINVAL))
    });
    match found {
        // SAFETY: without a buffer, the caller frees the text.
        Ok(found) if out.is_null() => unsafe { libc::strdup(found.as_ptr()) },
        // SAFETY: the caller passes a buffer for the longest path.
        Ok(found) => unsafe { libc::strcpy(out, found.as_ptr()) },
        Err(error) => {
            answer::<c_int>(Err(error));
            ptr::null_mut()
        }
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getcwd(out: *mut c_char, count: usize) -> *mut c_char {
    if !is_inside() || out.is_null() || count < 2 {
        return call_real!(getcwd: fn(out => *mut c_char, count => usize) -> *mut c_char);
    }
    // SAFETY: the buffer has room for two letters.
    unsafe { libc::strcpy(out, c"/".as_ptr()) }
}

/// The attributes of a path, or of an open file if the path is empty.
fn attributes(fd: c_int, path: &str, flags: c_int) -> Result<Attributes, Errno> {
    on_machine(|kernel| {
        if path.is_empty() {
            kernel.attributes_of(fd)
        } else {
            kernel.attributes_at(path, flags & libc::AT_SYMLINK_NOFOLLOW == 0)
        }
    })
}

#[unsafe(no_mangle)]
unsafe extern "C" fn statx(
    folder: c_int,
    path: *const c_char,
    flags: c_int,
    mask: c_uint,
    out: *mut Statx,
) -> c_int {
    // std asks whether `statx` exists, without a path.
    // SAFETY: otherwise, the caller passes a text.
    let is_of_file = !path.is_null() && unsafe { *path } == 0;
    let found = if path.is_null() || is_of_file && !is_simulated(folder) {
        None
    } else if is_of_file {
        Some(attributes(folder, "", flags))
    } else {
        // SAFETY: the caller passes a text.
        unsafe { simulated(folder, path) }.map(|path| attributes(folder, &path, flags))
    };
    let Some(found) = found else {
        return call_real!(statx: fn(
            folder => c_int, path => *const c_char, flags => c_int, mask => c_uint,
            out => *mut Statx
        ) -> c_int);
    };
    answer(found.map(|Attributes { device, mode, size, inode }| {
        // SAFETY: zero is a valid value of every field, and the caller passes a place.
        unsafe {
            let mut found: Statx = std::mem::zeroed();
            found.stx_mask = libc::STATX_BASIC_STATS | libc::STATX_BTIME;
            found.stx_mode = u16::try_from(mode).unwrap_or_default();
            (found.stx_dev_major, found.stx_dev_minor) = ((device >> 32) as u32, device as u32);
            (found.stx_size, found.stx_ino, found.stx_nlink) = (size, inode, 1);
            (found.stx_blksize, found.stx_blocks) = (4096, size.div_ceil(512));
            out.write(found);
        }
        0
    }))
}

/// Defines a function that returns the attributes of a path.
macro_rules! stat {
    ($name:ident, $flags:expr) => {
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name(path: *const c_char, out: *mut Stat) -> c_int {
            // SAFETY: the caller passes a text.
            match unsafe { simulated(libc::AT_FDCWD, path) } {
                // SAFETY: the caller passes a place.
                Some(path) => unsafe { write_attributes(attributes(-1, &path, $flags), out) },
                None => call_real!($name: fn(path => *const c_char, out => *mut Stat) -> c_int),
            }
        }
    };
}

stat!(stat64, 0);
stat!(lstat64, libc::AT_SYMLINK_NOFOLLOW);

#[unsafe(no_mangle)]
unsafe extern "C" fn fstat64(fd: c_int, out: *mut Stat) -> c_int {
    if !is_simulated(fd) {
        return call_real!(fstat64: fn(fd => c_int, out => *mut Stat) -> c_int);
    }
    // SAFETY: the caller passes a place.
    unsafe { write_attributes(attributes(fd, "", 0), out) }
}

/// # Safety
///
/// There must be a place for the attributes.
unsafe fn write_attributes(found: Result<Attributes, Errno>, out: *mut Stat) -> c_int {
    answer(found.map(|Attributes { device, mode, size, inode }| {
        // SAFETY: zero is a valid value of every field, and by contract.
        unsafe {
            let mut found: Stat = std::mem::zeroed();
            found.st_dev = device;
            (found.st_mode, found.st_ino, found.st_nlink) = (mode, inode, 1);
            found.st_size = off64_t::try_from(size).unwrap_or(off64_t::MAX);
            out.write(found);
        }
        0
    }))
}

/// A list of names that a program reads. Its pointer is odd, and those of libc are even.
struct Folder {
    fd: c_int,
    names: std::vec::IntoIter<(String, Entry)>,
    entry: dirent64,
}

fn is_own(folder: *mut DIR) -> bool {
    folder.addr() % 2 == 1
}

/// # Safety
///
/// The pointer must be one that [`is_own`] accepts.
unsafe fn own<'a>(folder: *mut DIR) -> &'a mut Folder {
    // SAFETY: by contract, `list_folder` has made it.
    unsafe { &mut *folder.cast::<u8>().wrapping_sub(1).cast::<Folder>() }
}

fn list_folder(fd: c_int) -> *mut DIR {
    let names = on_machine(|kernel| {
        let path = kernel.folder(fd)?;
        Ok(kernel.volume.borrow().list(&path))
    });
    match names {
        Ok(names) => {
            // SAFETY: zero is a valid value of every field.
            let entry = unsafe { std::mem::zeroed() };
            let folder = Box::new(Folder { fd, names: names.into_iter(), entry });
            Box::into_raw(folder).cast::<u8>().wrapping_add(1).cast()
        }
        Err(error) => {
            answer::<c_int>(Err(error));
            ptr::null_mut()
        }
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn opendir(path: *const c_char) -> *mut DIR {
    // SAFETY: the caller passes a text.
    let Some(path) = (unsafe { simulated(libc::AT_FDCWD, path) }) else {
        return call_real!(opendir: fn(path => *const c_char) -> *mut DIR);
    };
    match answer(on_machine(|kernel| kernel.open_file(&path, libc::O_DIRECTORY))) {
        -1 => ptr::null_mut(),
        fd => list_folder(fd),
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn fdopendir(fd: c_int) -> *mut DIR {
    if is_simulated(fd) {
        list_folder(fd)
    } else {
        call_real!(fdopendir: fn(fd => c_int) -> *mut DIR)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn readdir64(folder: *mut DIR) -> *mut dirent64 {
    if !is_own(folder) {
        return call_real!(readdir64: fn(folder => *mut DIR) -> *mut dirent64);
    }
    // SAFETY: it is an own one.
    let folder = unsafe { own(folder) };
    let Some((name, entry)) = folder.names.next() else { return ptr::null_mut() };
    folder.entry.d_type = match entry {
        Entry::Directory => libc::DT_DIR,
        Entry::File(_) => libc::DT_REG,
        Entry::Link(_) => libc::DT_LNK,
    };
    folder.entry.d_ino = 1;
    let place = &mut folder.entry.d_name;
    place.fill(0);
    for (letter, byte) in place.iter_mut().zip(name.bytes().take(255)) {
        *letter = c_char::from_ne_bytes([byte]);
    }
    &raw mut folder.entry
}

#[unsafe(no_mangle)]
unsafe extern "C" fn dirfd(folder: *mut DIR) -> c_int {
    if is_own(folder) {
        // SAFETY: it is an own one.
        unsafe { own(folder) }.fd
    } else {
        call_real!(dirfd: fn(folder => *mut DIR) -> c_int)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn closedir(folder: *mut DIR) -> c_int {
    if !is_own(folder) {
        return call_real!(closedir: fn(folder => *mut DIR) -> c_int);
    }
    // SAFETY: it is an own one, and this is its last use.
    let folder = unsafe { Box::from_raw(ptr::from_mut(own(folder))) };
    on_machine(|kernel| kernel.close(folder.fd)).ok();
    0
}
