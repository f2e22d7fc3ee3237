//! Lets the commonest system calls jump to the stub, which is much cheaper than a signal.
//!
//! Most of them are `mov eax, NUMBER; syscall`. A jump replaces the first of these instructions, so
//! no other jump can lead into its middle. Its trampoline lies in the rest of the last page of
//! code, and so no address of the program changes. A call that finds no room there gets its signal.

use memchr::memmem;
use nix::libc;

use crate::native::elf::Elf;
use crate::native::mailbox::{DIRECT_CALL, PAGE};
use crate::native::module::Detours;

/// The commonest first. `futex` comes late, because libc has it in a hundred places.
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
const TRAMPOLINE_SIZE: u64 = 17;

/// Decoding finds the boundaries of the real instructions within these bytes.
const LEAD_IN: usize = 48;

fn begins_instruction(text: &[u8], at: usize) -> bool {
    let last = super::sensitive::decode(text, at.saturating_sub(LEAD_IN), at).last();
    last.is_some_and(|it| it.ip() == at as u64)
}

/// The distance from the end of an instruction to its target.
fn relative(end: u64, target: u64) -> [u8; 4] {
    (target.wrapping_sub(end) as u32).to_le_bytes()
}

fn jump(from: u64, to: u64) -> [u8; 5] {
    let [a, b, c, d] = relative(from + 5, to);
    [0xe9, a, b, c, d]
}

pub(in crate::native) fn detours(elf: &Elf<'_>) -> Option<Detours> {
    let (bytes, segment) = (elf.0.data(), elf.lone_code_segment()?);
    let room = segment.end.next_multiple_of(PAGE).min(bytes.len() as u64) - segment.end;
    let mut sites = Vec::new();
    for code in elf.code().into_iter().filter(|code| segment.contains(&code.start)) {
        let text = &bytes[code.start as usize..code.end as usize];
        for at in memmem::find_iter(text, &SYSCALL) {
            if let [.., MOV_EAX, low, high, 0, 0] = text[..at]
                && begins_instruction(text, at - 5)
                && let Some(rank) =
                    CALLS.iter().position(|it| *it == u16::from_le_bytes([low, high]).into())
            {
                sites.push((rank, code.start + at as u64 - 5));
            }
        }
    }
    sites.retain(|(_, site)| {
        site % PAGE <= PAGE - Detours::SITE_SIZE && segment.end - site < 1 << 30
    });
    sites.sort_unstable();
    // `movabs r11, DIRECT_CALL; jmp r11`. A real call overwrites `r11` and `rcx` too.
    let mut trampolines =
        [&[0x49, 0xbb][..], &DIRECT_CALL.to_le_bytes(), &[0x41, 0xff, 0xe3]].concat();
    sites.truncate((room.checked_sub(trampolines.len() as u64)? / TRAMPOLINE_SIZE) as usize);
    let mut jumps = Vec::new();
    for (_, site) in sites {
        // The `mov`, `lea rcx, [after the call]`, and a jump to the common part.
        let at = segment.end + trampolines.len() as u64;
        trampolines.extend(&bytes[site as usize..][..5]);
        trampolines.extend(
            [0x48, 0x8d, 0x0d].into_iter().chain(relative(at + 12, site + Detours::SITE_SIZE)),
        );
        trampolines.extend(jump(at + 12, segment.end));
        jumps.push((site, jump(site, at)));
    }
    jumps.sort_unstable();
    (!jumps.is_empty()).then_some(Detours { jumps, start: segment.end, trampolines })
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
