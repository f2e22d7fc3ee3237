//! The binary interface of Linux: constants, error numbers and the layouts of structures.
//!
//! The constants of `linux-raw-sys` are those of the host's CPU. [`crate::arch`] overrides the ones
//! that differ between CPUs.
//!
//! Handlers import all of it from here. `bytes` converts values to and from a program's memory,
//! `layouts` declares the C structures, `constants` and `process` add further definitions, and
//! `vdso` builds the library through which programs read clocks without a system call.

mod bytes;
mod constants;
mod layouts;
mod process;
mod vdso;

pub(crate) use linux_raw_sys::{auxvec::*, general::*, ioctl::*, net::*, prctl::*};
pub(crate) use syscalls::Errno;

pub(crate) use self::bytes::*;
pub(crate) use self::constants::*;
pub(crate) use self::layouts::*;
pub(crate) use self::process::*;
pub use self::vdso::vdso_image;
pub(crate) use crate::arch::*;
pub(crate) use crate::arch::{
    MAP_32BIT, MINSIGSTKSZ, O_DIRECT, O_DIRECTORY, O_LARGEFILE, O_NOFOLLOW,
};

/// The default user and group ID of processes. It is not 0, since many servers refuse to run as
/// root.
pub(crate) const USER: u32 = 1000;

/// Gives constants the type of the argument or the field that holds them.
macro_rules! retype {
    ($($module:ident as $type:ty: $($name:ident)*;)*) => {
        $($(pub(crate) const $name: $type = linux_raw_sys::$module::$name as $type;)*)*
    };
}

retype! {
    general as u64: CLONE_PARENT CLONE_PIDFD CSIGNAL __WALL __WCLONE __WNOTHREAD;
    general as usize: NAME_MAX PATH_MAX;
    general as u64: AT_EMPTY_PATH AT_SYMLINK_FOLLOW AT_SYMLINK_NOFOLLOW CLONE_CHILD_CLEARTID
        CLONE_CHILD_SETTID CLONE_DETACHED CLONE_FILES CLONE_FS CLONE_PARENT_SETTID CLONE_SETTLS
        CLONE_SIGHAND CLONE_SYSVSEM CLONE_THREAD CLONE_VFORK CLONE_VM MAP_ANONYMOUS MAP_FIXED
        MAP_FIXED_NOREPLACE MAP_HUGETLB MAP_SHARED MREMAP_FIXED MREMAP_MAYMOVE MS_SYNC
        SA_NOCLDSTOP SA_NOCLDWAIT SA_NODEFER SA_ONSTACK SA_RESETHAND SA_RESTART SA_RESTORER
        TIMER_ABSTIME UTIME_NOW UTIME_OMIT WCONTINUED WEXITED WNOHANG WNOWAIT WSTOPPED;
    general as u16: F_RDLCK F_UNLCK F_WRLCK;
}
