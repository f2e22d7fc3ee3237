//! Sends memory that the simulator is likely to ask for, which saves a round trip.
//!
//! This only affects speed. The simulator requests whatever is missing.

use crate::linux::SIGSYS;
use crate::mailbox::{CODE_SIZE, DATA_HALF};
use crate::{arch, mailbox, read_guest};

/// Linux maps nothing below this address, and a failed copy costs a signal.
const LOWEST_ADDRESS: u64 = 1 << 16;

fn add(address: u64, length: u64) -> Option<()> {
    let mailbox = mailbox();
    let count = mailbox.prefetch_count.get() as usize;
    let last = count.checked_sub(1).and_then(|last| mailbox.prefetched.get(last));
    let at = last.map_or(0, |[at, _, length]| at.get() + length.get());
    let slot = mailbox.prefetched.get(count)?;
    if address < LOWEST_ADDRESS || length > DATA_HALF as u64 - at {
        return None;
    }
    // SAFETY: the target is within the mailbox's data, to which no reference points.
    unsafe { arch::copy(mailbox.data(at, length)? as u64, address, length) }.then(|| {
        mailbox::store(slot, &[at, address, length]);
        mailbox.prefetch_count.set(count as u64 + 1);
    })
}

fn words<const N: usize>(address: u64) -> [u64; N] {
    core::array::from_fn(|index| u64::from_ne_bytes(read_guest(address + 8 * index as u64)))
}

/// An array of `iovec`, and the bytes that it points to.
fn add_buffers(address: u64, count: u64) -> Option<()> {
    add(address, count.checked_mul(16)?)?;
    (0..count).map(|index| words(address + 16 * index)).try_for_each(|[at, size]| add(at, size))
}

pub(crate) fn collect(signal: i32, registers: &[u64; 18]) {
    mailbox().prefetch_count.set(0);
    if signal != SIGSYS {
        add(registers[arch::RIP], CODE_SIZE as u64);
        return;
    }
    let [a, b, c, d, e, f] = arch::ARGUMENTS.map(|index| registers[index]);
    let path = |address: u64| add(address, (4096 - address % 4096).min(256));
    match registers[arch::RAX] {
        // write, pwrite64, connect
        1 | 18 | 42 => add(b, c),
        // open, stat, lstat, access, mkdir, unlink, readlink
        2 | 4 | 6 | 21 | 83 | 87 | 89 => path(a),
        // openat, newfstatat, unlinkat, readlinkat, statx
        257 | 262 | 263 | 267 | 332 => path(b),
        7 /* poll */ => add(a, b.saturating_mul(8)),
        271 /* ppoll */ => add(a, b.saturating_mul(8)).and(add(c, 16)).and(add(d, 8)),
        13 /* rt_sigaction */ | 38 /* setitimer */ => add(b, 32),
        14 /* rt_sigprocmask */ => add(b, 8),
        15 /* rt_sigreturn */ => add(registers[arch::RSP], 304),
        19 /* readv */ => add(b, c.saturating_mul(16)),
        20 /* writev */ | 296 /* pwritev */ => add_buffers(b, c),
        35 /* nanosleep */ => add(a, 16),
        230 /* clock_nanosleep */ => add(c, 16),
        // ioctl, accept, getsockname, getpeername, accept4
        16 | 43 | 51 | 52 | 288 => add(c, 4),
        44 /* sendto */ => add(b, c).and(add(e, f)),
        45 /* recvfrom */ => add(f, 4),
        46 /* sendmsg */ => add(b, 56).map(|_| words(b)).and_then(|[_, _, at, n]| add_buffers(at, n)),
        47 /* recvmsg */ => add(b, 56).map(|_| words(b)).and_then(|[_, _, at, n]| add(at, n << 4)),
        54 /* setsockopt */ => add(d, e & 0xffff_ffff),
        55 /* getsockopt */ => add(e, 4),
        72 /* fcntl */ if matches!(b, 5..=7) => add(c, 32),
        131 /* sigaltstack */ => add(a, 24),
        202 /* futex */ if matches!(b & 127, 0 | 9) => add(a, 4).and(add(d, 16)),
        233 /* epoll_ctl */ => add(d, 12),
        281 /* epoll_pwait */ => add(e, 8),
        _ => None,
    };
}
