//! The start of the first stub. All others are forks of it.

use core::arch::asm;
use core::sync::atomic::{AtomicI64, Ordering};

use crate::mailbox::{MAILBOX, MAILBOX_SIZE, STUB};
use crate::{AUDIT_ARCH_X86_64, CLONE_FLAGS, SIGALRM, SIGSEGV, SIGSYS, SIGTRAP};
use crate::{
    after_gate, call, clock, end_turn, exit, letter, map_mailbox, on_signal, restore, sys,
};

#[repr(align(64))]
pub struct Stack<const SIZE: usize>([u8; SIZE]);

pub const FIRST_STACK_SIZE: usize = 1 << 13;
pub static mut FIRST_STACK: Stack<FIRST_STACK_SIZE> = Stack([0; _]);

const SIGNAL_STACK_SIZE: usize = 1 << 16;
static mut SIGNAL_STACK: Stack<SIGNAL_STACK_SIZE> = Stack([0; _]);

pub fn is_on_signal_stack(pointer: u64) -> bool {
    pointer.wrapping_sub(&raw const SIGNAL_STACK as u64) < SIGNAL_STACK_SIZE as u64
}

static SIMULATOR: AtomicI64 = AtomicI64::new(0);

const PR_SET_PDEATHSIG: u64 = 1;

/// Linux kills this process when the simulator's thread ends, even by `kill -9`.
pub fn die_with_simulator() {
    call(sys::PRCTL, [PR_SET_PDEATHSIG, 9]);
    if call(sys::GETPPID, []) != SIMULATOR.load(Ordering::Relaxed) {
        exit(1);
    }
}

/// Tells the simulator about a refused call, and ends.
fn require(result: i64) {
    if result < 0 {
        letter().result = result;
        end_turn();
        exit(1);
    }
}

pub extern "C" fn start() -> ! {
    map_mailbox(0);
    SIMULATOR.store(letter().result, Ordering::Relaxed);
    die_with_simulator();
    call(sys::PRCTL, [15 /* name */, c"protosim-guest".as_ptr() as u64]);
    call(sys::CLOSE_RANGE, [2, u32::MAX.into()]);
    call(sys::SETRLIMIT, [4 /* size of core dumps */, [0u64; 2].as_ptr() as u64]);
    // The first stack and the vDSO of Linux have random addresses, and the latter the real time.
    let end = MAILBOX + MAILBOX_SIZE as u64;
    call(sys::MUNMAP, [0, STUB]);
    call(sys::MUNMAP, [end, (1 << 47) - 4096 - end]);
    catch_signals();
    require(call(sys::PRCTL, [26 /* rdtsc */, 2 /* raises SIGSEGV */]));
    letter().greeting.traps_cpuid = (call(sys::ARCH_PRCTL, [0x1012 /* cpuid */, 0]) == 0).into();
    letter().greeting.vdso = clock::functions();
    install_filter();
    // The stub lives in its handler. This call never returns, because a program takes its place.
    unsafe { asm!("syscall", "ud2", in("rax") u64::MAX, options(noreturn)) }
}

fn catch_signals() {
    let stack = [&raw const SIGNAL_STACK as u64, 0, SIGNAL_STACK_SIZE as u64];
    require(call(sys::SIGALTSTACK, [stack.as_ptr() as u64]));
    // SA_SIGINFO, SA_RESTORER, SA_ONSTACK and SA_NODEFER. No signal is ever blocked.
    let (flags, mask) = (0x4c00_0004, 0);
    let action = [on_signal as *const () as u64, flags, restore as *const () as u64, mask];
    for signal in
        [4 /* ILL */, SIGTRAP, 7 /* BUS */, 8 /* FPE */, SIGSEGV, SIGALRM, SIGSYS]
    {
        require(call(sys::SIGACTION, [signal as u64, action.as_ptr() as u64, 0, 8]));
    }
    require(call(sys::SIGPROCMASK, [2 /* set */, [0u64].as_ptr() as u64, 0, 8]));
}

/// Only the gate reaches Linux, and only with calls that cannot change anything outside the stubs.
fn install_filter() {
    const fn load(offset: u64) -> u64 {
        0x20 | offset << 32
    }
    const fn skip(value: u64, if_equal: u64, otherwise: u64) -> u64 {
        0x15 | if_equal << 16 | otherwise << 24 | value << 32
    }
    const ALLOW: u64 = 6 | 0x7fff_0000 << 32;
    const TRAP: u64 = 6 | 0x0003_0000 << 32;
    let gate = after_gate as *const () as u64;
    let demand = |offset, value| [load(offset), skip(value, 1, 0), TRAP];
    let allow = |number| [load(0), skip(number, 0, 1), ALLOW];
    let allow_with = |number, argument: u64, value| {
        [[load(0), skip(number, 0, 4), load(16 + 8 * argument)], [skip(value, 0, 1), ALLOW, TRAP]]
    };
    let [open, clone, prctl] = [
        allow_with(sys::OPEN, 1, 0 /* O_RDONLY */),
        allow_with(sys::CLONE, 0, CLONE_FLAGS),
        allow_with(sys::PRCTL, 0, PR_SET_PDEATHSIG),
    ];
    let filter = [
        demand(8, gate & 0xffff_ffff),
        demand(12, gate >> 32),
        demand(4, AUDIT_ARCH_X86_64.into()),
        allow(sys::FUTEX),
        allow(sys::SIGRETURN),
        allow(sys::MMAP),
        allow(sys::MUNMAP),
        allow(sys::MPROTECT),
        allow(sys::MADVISE),
        allow(sys::MREMAP),
        allow(sys::CLOSE),
        allow(sys::GETPPID),
        allow(sys::EXIT_GROUP),
        open[0],
        open[1],
        clone[0],
        clone[1],
        prctl[0],
        prctl[1],
        [TRAP; 3],
    ];
    let program = [filter.as_flattened().len() as u64, filter.as_ptr() as u64];
    require(call(sys::PRCTL, [38 /* no new privileges */, 1]));
    // The flag keeps Linux from slowing the process down with mitigations meant for sandboxes.
    require(call(sys::SECCOMP, [1 /* filter */, 4 /* SPEC_ALLOW */, program.as_ptr() as u64]));
}
