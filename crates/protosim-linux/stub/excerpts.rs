//! Sends memory that the simulator is likely to ask for, which saves a round trip.
//!
//! This only affects speed. The simulator requests whatever is missing.

use crate::mailbox::{CODE_SIZE, Excerpt, REQUEST_DATA};
use crate::{Context, RAX, RIP, RSP, SIGSYS, copy, data_address, letter};

/// Returns the address of the copy.
fn add(address: u64, length: u64) -> Option<u64> {
    let letter = letter();
    let count = letter.excerpt_count as usize;
    let last = count.checked_sub(1).and_then(|last| letter.excerpts.get(last));
    let at = last.map_or(0, |last| (last.at + last.length).next_multiple_of(8));
    let slot = letter.excerpts.get_mut(count)?;
    let is_plausible = address >= 1 << 16 && length <= REQUEST_DATA as u64 - at;
    if !is_plausible || unsafe { copy(data_address(at), address, length) } > 0 {
        return None;
    }
    *slot = Excerpt { address, length, at };
    letter.excerpt_count += 1;
    Some(data_address(at))
}

fn words<const N: usize>(copy: u64) -> [u64; N] {
    unsafe { *(copy as *const [u64; N]) }
}

/// An array of `iovec`, and the bytes that it points to.
fn add_buffers(address: u64, count: u64) -> Option<u64> {
    let array = add(address, count.checked_mul(16)?)?;
    (0..count).map(|index| words(array + 16 * index)).try_fold(0, |_, [at, size]| add(at, size))
}

pub fn collect(signal: i32, registers: &[u64; 18]) {
    letter().excerpt_count = 0;
    if signal != SIGSYS {
        add(registers[RIP], CODE_SIZE);
        return;
    }
    let [a, b, c, d, e, f] = [8, 9, 12, 2, 0, 1].map(|index| registers[index]);
    let path = |address: u64| add(address, (4096 - address % 4096).min(256));
    match registers[RAX] {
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
        15 /* rt_sigreturn */ => add(registers[RSP], 304),
        19 /* readv */ => add(b, c.saturating_mul(16)),
        20 /* writev */ | 296 /* pwritev */ => add_buffers(b, c),
        35 /* nanosleep */ => add(a, 16),
        230 /* clock_nanosleep */ => add(c, 16),
        // ioctl, accept, getsockname, getpeername, accept4
        16 | 43 | 51 | 52 | 288 => add(c, 4),
        44 /* sendto */ => add(b, c).and(add(e, f)),
        45 /* recvfrom */ => add(f, 4),
        46 /* sendmsg */ => add(b, 56).map(words).and_then(|[_, _, at, n]| add_buffers(at, n)),
        47 /* recvmsg */ => add(b, 56).map(words).and_then(|[_, _, at, n]| add(at, n << 4)),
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

/// A hash of the places, other than the general registers, where a loop usually keeps its progress.
pub fn hash_state(context: &Context) -> u64 {
    let mut stack = [0u64; 32];
    unsafe { copy(stack.as_mut_ptr() as u64, context.registers[RSP], 256) };
    let sse: [u64; 32] = words(context.vectors + 160);
    let mix =
        |hash: u64, word: &u64| (hash ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
    stack.iter().chain(&sse).fold(0, mix)
}
