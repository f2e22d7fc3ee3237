//! Makes dynamic linking the same in every process of a program, so that the platform can skip it.
//!
//! Loading and relocating libraries is most of the work of a command such as `curl`. It depends on
//! files and on the environment, but not on the arguments, the process ID, the time or random
//! bytes. So glibc's linker gets placeholders for these, and the real values follow when it is done.
//!
//! The linker relocates the executable after all libraries, and then write-protects its RELRO
//! segment. No constructor has run before that call, so programs never see a placeholder. Only the
//! stack canary and the pointer guard, which the linker derives from `AT_RANDOM`, are constant.

use std::ops::Range;

use super::Pid;
use super::elf::Elf;
use crate::abi::*;
use crate::call::Call;
use crate::fs;
use crate::platform::{Trap, Turn};

/// The result of the linker's `set_tid_address`. glibc stores it at the address that it passes.
pub(super) const PLACEHOLDER_TID: Pid = 2;

/// Stands in for the bytes of `AT_RANDOM`.
pub(super) const PLACEHOLDER_RANDOM: [u8; 16] =
    0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c834_u128.to_le_bytes();

/// The values that a process gets when its linker is done.
#[derive(Clone, Debug)]
pub(super) struct Linking {
    /// The addresses of the executable.
    pub(super) program: Range<u64>,
    /// The strings of the arguments. Other processes can read them in `/proc` at any time.
    pub(super) command_line: Vec<u8>,
    /// The rest of the first stack, with its addresses.
    pub(super) writes: [(u64, Vec<u8>); 2],
}

/// Whether a program's linker is known to behave as described above.
pub(super) fn accepts_placeholders(
    call: &mut Call<'_>,
    program: &Elf,
    linker: &Elf,
    environment: &[Vec<u8>],
) -> bool {
    // A file name would not do, because musl's compatibility layer has that of glibc's linker.
    const SYMBOL_VERSION: &[u8] = b"GLIBC_PRIVATE";

    // Audit libraries run before the relocation.
    if !program.has_relro || environment.iter().any(|entry| entry.starts_with(b"LD_AUDIT=")) {
        return false;
    }
    let start = fs::read(call, linker.file, 2 * PAGE as usize, Some(0)).unwrap_or_default();
    start.split(|byte| *byte == 0).any(|name| name == SYMBOL_VERSION)
}

/// Runs a turn of the linker. The program's own code has not begun, so the turn needs no breakpoints.
/// They would make it differ between schedules.
pub(super) fn run(call: &mut Call<'_>, turn: &mut Turn) -> Trap {
    let tripwires = std::mem::take(&mut turn.tripwires);
    turn.surveyed = None;
    let registers = &mut call.kernel.tasks.thread(call.tid).registers;
    let trap = call.platform.run(call.space, registers, turn);
    turn.tripwires = tripwires;
    trap
}

/// Supplies the real values before the linker's last call, or before one that it would not make.
pub(super) fn before_call(call: &mut Call<'_>) {
    let number = call.number;
    let [address, ..] = call.args;
    let is_over = |linking: &mut Box<Linking>| {
        !is_call_of_linker(number)
            || number == Sysno::mprotect && linking.program.contains(&address)
    };
    if let Some(linking) = call.process().linking.take_if(is_over) {
        linking.finish(call);
    }
}

impl Linking {
    /// Replaces the placeholders.
    pub(super) fn finish(&self, call: &mut Call<'_>) {
        call.platform.end_start(call.space);

        // These writes fail only if a damaged library has been mapped over their targets.
        let arguments = call.process().arguments.start;
        call.write(arguments, &self.command_line).ok();
        for (address, bytes) in &self.writes {
            call.write(*address, bytes).ok();
        }
        let tid_address = call.thread().clear_tid;
        call.write_optional(tid_address, &call.tid.to_le_bytes()).ok();
    }
}

const fn is_call_of_linker(number: Sysno) -> bool {
    matches!(
        number,
        Sysno::access
            | Sysno::arch_prctl
            | Sysno::brk
            | Sysno::close
            | Sysno::faccessat
            | Sysno::fstat
            | Sysno::getcwd
            | Sysno::lseek
            | Sysno::mmap
            | Sysno::mprotect
            | Sysno::munmap
            | Sysno::newfstatat
            | Sysno::open
            | Sysno::openat
            | Sysno::pread64
            | Sysno::read
            | Sysno::readlink
            | Sysno::readlinkat
            | Sysno::rseq
            | Sysno::set_robust_list
            | Sysno::set_tid_address
            | Sysno::stat
            | Sysno::uname
    )
}
