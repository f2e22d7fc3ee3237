//! The constants of Linux that the stub needs. It has no libc to take them from.
//!
//! These values are for the stub's real system calls, and are the same on x86-64 and ARM64. A name
//! such as `MAP_SHARED_FIXED` is the union of the flags that it lists.

pub(crate) const SIGILL: i32 = 4;
pub(crate) const SIGTRAP: i32 = 5;
pub(crate) const SIGBUS: i32 = 7;
pub(crate) const SIGFPE: i32 = 8;
pub(crate) const SIGKILL: i32 = 9;
pub(crate) const SIGSEGV: i32 = 11;
pub(crate) const SIGALRM: i32 = 14;
pub(crate) const SIGSYS: i32 = 31;
pub(crate) const SI_KERNEL: i32 = 0x80;
const TRAP_TRACE: i32 = 2;
pub(crate) const SIG_SETMASK: u64 = 2;
pub(crate) const SA_SIGINFO_RESTORER_ONSTACK_NODEFER: u64 = 0x4c00_0004;
pub(crate) const CLONE_PARENT_SIGCHLD: u64 = 0x8011;
pub(crate) const EFAULT: i64 = 14;
pub(crate) const FUTEX_WAIT: u64 = 0;
pub(crate) const FUTEX_WAKE: u64 = 1;
pub(crate) const MAP_SHARED_FIXED: u64 = 0x11;
pub(crate) const PROT_READ_WRITE: u64 = 3;
pub(crate) const AT_FDCWD: u64 = -100_i64 as u64;
pub(crate) const SEEK_CUR: u64 = 1;
pub(crate) const O_RDONLY: u64 = 0;
pub(crate) const RLIMIT_CORE: u64 = 4;
pub(crate) const PR_SET_PDEATHSIG: u64 = 1;
pub(crate) const PR_SET_NAME: u64 = 15;
pub(crate) const PR_SET_TSC: u64 = 26;
pub(crate) const PR_TSC_SIGSEGV: u64 = 2;
pub(crate) const PR_SET_NO_NEW_PRIVS: u64 = 38;
pub(crate) const SECCOMP_SET_MODE_FILTER: u64 = 1;
pub(crate) const SECCOMP_FILTER_FLAG_SPEC_ALLOW: u64 = 4;

/// Bit sets of clock IDs: `CLOCK_REALTIME` and its coarse variant; `CLOCK_MONOTONIC`, its coarse
/// and raw variants, and `CLOCK_BOOTTIME`.
pub(crate) const REALTIME_CLOCKS: u32 = 1 << 0 | 1 << 5;
pub(crate) const MONOTONIC_CLOCKS: u32 = 1 << 1 | 1 << 6 | 1 << 4 | 1 << 7;

/// The start of `siginfo_t`.
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct SigInfo {
    pub(crate) signal: i32,
    pub(crate) errno: i32,
    pub(crate) code: i32,
    pub(crate) address: u64,
    pub(crate) syscall: u32,
    pub(crate) architecture: u32,
}

impl SigInfo {
    /// What Linux reports after a single step.
    pub(crate) const STEP: Self = Self {
        signal: SIGTRAP,
        errno: 0,
        code: TRAP_TRACE,
        address: 0,
        syscall: 0,
        architecture: 0,
    };
}
