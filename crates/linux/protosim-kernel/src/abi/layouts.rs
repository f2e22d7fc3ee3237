//! The C structures whose layout is the same on x86-64 and ARM64.
//!
//! Each is named after its counterpart in Linux: `PollFd` is `struct pollfd`. Padding is explicit.
//! Fields called `pad`, `end`, `unused` or `rest` are padding, or members that are not simulated.
//!
//! `layout!` declares each structure with its `SIZE`, a `ZERO` value, and conversions to and from
//! little-endian bytes. Syscall handlers use those to read and write a program's memory.

use super::Layout as _;
use super::{Errno, layout};
use crate::clock::{MICROSECOND, Nanos, SECOND};

layout! {
    Timespec { seconds: u64, nanos: u64 }
    Timeval { seconds: u64, micros: u64 }
    Itimerspec { interval: Timespec, value: Timespec }
    Itimerval { interval: Timeval, value: Timeval }
    Iovec { base: u64, length: u64 }
    PollFd { fd: i32, events: u16, revents: u16 }
    Rlimit { soft: u64, hard: u64 }
    Rusage { user_time: Timeval, rest: [u64; 16] }
    Flock { kind: u16, whence: u16, pad: u32, start: i64, length: i64, pid: u32, end: u32 }
    CloneArgs {
        flags: u64, pidfd: u64, child_tid: u64, parent_tid: u64, exit_signal: u64, stack: u64,
        stack_size: u64, tls: u64
    }
    SigAction { handler: u64, flags: u64, restorer: u64, mask: u64 }
    SigStack { start: u64, flags: u32, pad: u32, size: u64 }
    SigInfo { signal: u32, errno: u32, code: i32, pad: u32, fields: [u64; 2], rest: [u64; 12] }
    SigEvent { value: u64, signal: u32, notify: u32, thread: u32 }
    SignalfdInfo {
        signal: u32, errno: u32, code: i32, sender: u64, unused: [u32; 5], status: u32, int: u32,
        pointer: u64, rest: [u64; 9]
    }
    Msghdr {
        name: u64, name_size: u32, pad: u32, iov: u64, iov_count: u64, control: u64,
        control_size: u64, flags: u32, end: u32
    }
    Iocb {
        data: u64, key: u32, rw_flags: u32, command: u16, priority: u16, fd: u32, buffer: u64,
        size: u64, offset: u64, reserved: u64, flags: u32, eventfd: u32
    }
    IoEvent { data: u64, iocb: u64, result: i64, unused: i64 }
    OpenHow { flags: u64, mode: u64, resolve: u64 }
    Cmsghdr { length: u64, level: u32, kind: u32 }
    Statx {
        mask: u32, block_size: u32, attributes: u64, links: u32, uid: u32, gid: u32, mode: u32,
        inode: u64, size: u64, blocks: u64, attributes_mask: u64, accessed: Timespec,
        born: Timespec, changed: Timespec, modified: Timespec, special: [u32; 2], device: [u32; 2],
        rest: [u64; 14]
    }
    Statfs {
        magic: u64, block_size: u64, blocks: u64, free: u64, available: u64, files: u64,
        free_files: u64, id: u64, name_max: u64, fragment_size: u64, flags: u64, rest: [u64; 4]
    }
    Sysinfo {
        uptime: u64, loads: [u64; 3], total: u64, free: u64, unused: [u64; 4], threads: u64,
        high: [u64; 2], unit: u64
    }
    ShmidDs {
        key: u32, owners: [u32; 4], mode: u32, unused: [u64; 3], size: u64, times: [u64; 3],
        creator: u32, last_user: u32, attached: u64, rest: [u64; 2]
    }
    ElfHeader {
        ident: [u8; 16], kind: u16, machine: u16, version: u32, entry: u64, segments: u64,
        sections: u64, flags: u32, size: u16, segment_size: u16, segment_count: u16, rest: [u16; 3]
    }
    ElfSegment {
        kind: u32, flags: u32, offset: u64, address: u64, physical: u64, file_size: u64,
        memory_size: u64, align: u64
    }
    ElfSymbol { name: u32, info: u8, other: u8, section: u16, value: u64, size: u64 }
}

/// Little-endian ELF with 64 bits, in version 1.
pub(crate) const ELF_IDENT: [u8; 16] = *b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0";
pub(crate) const ET_EXEC: u16 = 2;
pub(crate) const ET_DYN: u16 = 3;
pub(crate) const PT_LOAD: u32 = 1;
pub(crate) const PT_DYNAMIC: u32 = 2;
pub(crate) const PT_INTERP: u32 = 3;
pub(crate) const PT_GNU_RELRO: u32 = 0x6474_e552;
pub(crate) const PF_X: u32 = 1;
pub(crate) const PF_W: u32 = 2;
pub(crate) const PF_R: u32 = 4;

impl Timespec {
    pub(crate) const fn new(time: Nanos) -> Self {
        Self { seconds: time / SECOND, nanos: time % SECOND }
    }

    /// Validates the fields, and converts them to nanoseconds.
    ///
    /// Like Linux, this saturates at 292 years. So the sum of two times never overflows.
    pub(crate) fn get(self) -> Result<Nanos, Errno> {
        if (self.seconds as i64) < 0 || self.nanos >= SECOND {
            return Err(Errno::EINVAL);
        }
        Ok(self.seconds.saturating_mul(SECOND).saturating_add(self.nanos).min(i64::MAX as u64))
    }
}

impl From<Timeval> for Timespec {
    fn from(time: Timeval) -> Self {
        Self { seconds: time.seconds, nanos: time.micros.saturating_mul(MICROSECOND) }
    }
}

impl Timeval {
    pub(crate) const fn new(time: Nanos) -> Self {
        Self { seconds: time / SECOND, micros: time % SECOND / MICROSECOND }
    }

    pub(crate) fn get(self) -> Result<Nanos, Errno> {
        Timespec::from(self).get()
    }
}

impl ElfHeader {
    /// The header of a file without sections, whose program headers follow it directly.
    pub(crate) const fn new(kind: u16, segment_count: u16) -> Self {
        Self {
            ident: ELF_IDENT,
            kind,
            machine: super::ELF_MACHINE,
            version: 1,
            segments: Self::SIZE as u64,
            size: Self::SIZE as u16,
            segment_size: ElfSegment::SIZE as u16,
            segment_count,
            ..Self::ZERO
        }
    }
}
