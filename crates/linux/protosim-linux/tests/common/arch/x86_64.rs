//! The x86-64 code of the test programs: raw system calls, faulting instructions and spin loops.
//!
//! Most are in assembly, because the tests depend on the exact instructions and registers.

use std::arch::asm;

use libc::*;

/// The calls of the simulator that only this CPU makes.
pub(crate) const OWN_CALLS: &[c_long] = &[SYS_arch_prctl, SYS_dup2, SYS_lstat, SYS_readlink];

pub(crate) fn call(number: c_long, [a, b, c, d, e, f]: [usize; 6]) -> c_long {
    unsafe { syscall(number, a, b, c, d, e, f) }
}

/// Makes a call while `value` is in a vector register, and returns that register.
pub(crate) fn keep_across_call(mut value: f64, number: c_long, [first, second]: [i32; 2]) -> f64 {
    unsafe {
        asm!("syscall", inout("rax") number => _, in("rdi") first, in("rsi") second,
            inout("xmm9") value, out("rcx") _, out("r11") _);
    }
    value
}

pub(crate) fn clobber_vector() {
    unsafe { asm!("pcmpeqd xmm9, xmm9", out("xmm9") _) };
}

pub(crate) fn undefined_instruction() {
    unsafe { asm!("ud2") };
}

pub(crate) fn breakpoint() {
    unsafe { asm!("int3") };
}

pub(crate) fn cycles() -> u64 {
    unsafe { std::arch::x86_64::_rdtsc() }
}

/// The kind of a fault.
pub(crate) fn exception(context: *const ucontext_t) -> i64 {
    unsafe { (*context).uc_mcontext.gregs[REG_TRAPNO as usize] }
}

/// The counter never passes through a register, so the loop looks the same in each round.
pub(crate) fn count_until(rounds: *mut u64, is_done: *mut bool) {
    unsafe {
        asm!("2: lock inc qword ptr [{}]", "cmp byte ptr [{}], 0", "je 2b",
            in(reg) rounds, in(reg) is_done);
    }
}

/// Waits in a loop with a computed jump.
pub(crate) fn interpret_until(is_done: *mut bool) {
    unsafe {
        asm!("lea {0}, [rip + 3f]", "2: jmp {0}", "3: cmp byte ptr [{1}], 0", "je 2b",
            out(reg) _, in(reg) is_done);
    }
}
