//! Lets the most common system calls jump to the stub, which is much cheaper than a signal.
//!
//! The stub normally learns of a system call through the `SIGSYS` of a seccomp filter. This file
//! computes the patches when an executable is first mapped, and the caller applies them to its copy
//! of the code.
//!
//! Most of them are `mov eax, NUMBER; syscall`. A jump replaces the first of these instructions, so
//! no other jump can lead into its middle. Its trampoline lies in the rest of the last page of
//! code, and so no address of the program changes. A call that finds no room there gets its signal.

use std::ops::Range;

use memchr::memmem;
use nix::libc;
use tracing::debug;

use crate::native::elf::Elf;
use crate::native::mailbox::{DIRECT_CALL, PAGE};
use crate::native::module::{Detours, Jump};

/// The most common first. `futex` comes late, because libc has it at a hundred call sites.
#[rustfmt::skip]
const CALLS: [i64; 30] = {
    use libc::*;
    [
        SYS_epoll_pwait, SYS_epoll_wait, SYS_read, SYS_write, SYS_close, SYS_openat, SYS_nanosleep,
        SYS_recvfrom, SYS_sendto, SYS_newfstatat, SYS_fstat, SYS_poll, SYS_pselect6, SYS_lseek,
        SYS_mmap, SYS_mprotect, SYS_getpid, SYS_epoll_ctl, SYS_pread64, SYS_pwrite64, SYS_fsync,
        SYS_sync_file_range, SYS_dup, SYS_writev, SYS_clock_nanosleep, SYS_sched_yield,
        SYS_setsockopt, SYS_fcntl, SYS_rt_sigprocmask, SYS_futex,
    ]
};

const MOV_EAX: u8 = 0xb8;
const SYSCALL: [u8; 2] = [0x0f, 0x05];
const JMP: u8 = 0xe9;
const LEA_RCX: [u8; 3] = [0x48, 0x8d, 0x0d];
const MOVABS_R11: [u8; 2] = [0x49, 0xbb];
const JMP_R11: [u8; 3] = [0x41, 0xff, 0xe3];

const MOV_SIZE: usize = 5;
const LEA_SIZE: usize = 7;
const TRAMPOLINE_SIZE: usize = MOV_SIZE + LEA_SIZE + Jump::SIZE;

/// Well within the reach of a 32-bit displacement.
const DISTANCE_MAX: u64 = 1 << 30;

/// Decoding finds the boundaries of the real instructions within these bytes.
const LEAD_IN: usize = 48;

fn begins_instruction(text: &[u8], at: usize) -> bool {
    let last = super::sensitive::decode(text, at.saturating_sub(LEAD_IN), at).last();
    last.is_some_and(|instruction| instruction.ip() == at as u64)
}

/// The distance from the end of an instruction to its target.
fn relative(end: u64, target: u64) -> [u8; 4] {
    (target.wrapping_sub(end) as u32).to_le_bytes()
}

fn jump(from: u64, to: u64) -> [u8; Jump::SIZE] {
    let [a, b, c, d] = relative(from + Jump::SIZE as u64, to);
    [JMP, a, b, c, d]
}

/// A `mov eax, NUMBER` that is followed by `syscall`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct CallSite {
    /// The index of the call site's number in [`CALLS`].
    rank: usize,
    /// The offset of the `mov` in the file.
    offset: u64,
}

/// The sites in a segment that can be patched, the most valuable ones first.
fn call_sites(elf: &Elf<'_>, segment: &Range<u64>) -> Vec<CallSite> {
    let mut sites = Vec::new();
    for code in elf.code().into_iter().filter(|code| segment.contains(&code.start)) {
        let text = &elf.bytes()[code.start as usize..code.end as usize];
        for at in memmem::find_iter(text, &SYSCALL) {
            let [.., MOV_EAX, low, high, 0, 0] = text[..at] else { continue };
            let number = i64::from(u16::from_le_bytes([low, high]));
            let Some(rank) = CALLS.iter().position(|call| *call == number) else { continue };

            let offset = code.start + (at - MOV_SIZE) as u64;
            let is_in_one_page = offset % PAGE <= PAGE - Detours::SITE_SIZE;
            if is_in_one_page
                && begins_instruction(text, at - MOV_SIZE)
                && segment.end - offset < DISTANCE_MAX
            {
                sites.push(CallSite { rank, offset });
            }
        }
    }

    sites.sort_unstable();
    sites
}

/// The patches for a program, if it can have any. Its name is only for the log.
pub(in crate::native) fn detours(elf: &Elf<'_>, program: &str) -> Option<Detours> {
    let Some(segment) = elf.lone_code_segment() else {
        debug!(program, "no segment can hold trampolines: each system call costs a signal");
        return None;
    };

    let bytes = elf.bytes();
    let room = (segment.end.next_multiple_of(PAGE).min(bytes.len() as u64) - segment.end) as usize;

    // All trampolines end in this common part. A real call overwrites `r11` and `rcx` too.
    let mut trampolines = [&MOVABS_R11[..], &DIRECT_CALL.to_le_bytes(), &JMP_R11].concat();
    let capacity = room.saturating_sub(trampolines.len()) / TRAMPOLINE_SIZE;
    let mut sites = call_sites(elf, &segment);
    if sites.len() > capacity {
        let unpatched = sites.len() - capacity;
        debug!(
            program,
            patched = capacity,
            unpatched,
            "no room for more trampolines: unpatched call sites cost a signal"
        );
        sites.truncate(capacity);
    }

    if sites.is_empty() {
        return None;
    }

    let mut jumps = Vec::new();
    for CallSite { offset, .. } in sites {
        // The original `mov`, `lea rcx, [after the call]`, and a jump to the common part.
        let start = segment.end + trampolines.len() as u64;
        let after_lea = start + (MOV_SIZE + LEA_SIZE) as u64;
        trampolines.extend(&bytes[offset as usize..][..MOV_SIZE]);
        trampolines.extend(LEA_RCX);
        trampolines.extend(relative(after_lea, offset + Detours::SITE_SIZE));
        trampolines.extend(jump(after_lea, segment.end));
        jumps.push(Jump { offset, code: jump(offset, start) });
    }

    jumps.sort_unstable_by_key(|jump| jump.offset);
    Some(Detours { jumps, start: segment.end, trampolines })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operand_that_looks_like_a_call_is_left_alone() {
        // `mov rdi, [r8 + 0xe8]`, and then `xor edi, edi; mov eax, 0xe8`.
        assert!(!begins_instruction(&[0x49, 0x8b, MOV_EAX, 0xe8, 0, 0, 0, 0x0f, 0x05], 2));
        assert!(begins_instruction(&[0x31, 0xff, MOV_EAX, 0xe8, 0, 0, 0, 0x0f, 0x05], 2));
    }
}
