//! What depends on the CPU, which is x86-64: instructions, flags and stack frames.

pub(super) mod cpuid;
pub(super) mod unwind;

use nix::libc::{self, SI_KERNEL, SIGSEGV, SIGSYS};
use protosim_kernel::platform::{Registers, Trap};

use super::execute::Stop;
use super::mailbox::PREEMPT;

/// `int3`. The CPU stops after it.
pub(super) const BREAKPOINT: u8 = 0xcc;

/// The size of the vector registers with AVX-512, rounded up. Smaller ones are padded, so that
/// signal frames have the same addresses on all hosts.
pub(super) const VECTOR_SIZE: u64 = 3072;

/// With this flag, the CPU raises `SIGTRAP` after each instruction.
const TRAP_FLAG: u64 = 0x100;
/// The CPU sets this flag in the registers of a fault. It is no state of the guest.
const RESUME_FLAG: u64 = 0x1_0000;

/// Whether the stub can read and write the bases of the segments.
pub(super) fn is_supported() -> bool {
    const HWCAP2_FSGSBASE: u64 = 2;
    // SAFETY: the function only reads the auxiliary vector.
    unsafe { libc::getauxval(libc::AT_HWCAP2) & HWCAP2_FSGSBASE != 0 }
}

pub(super) const fn start_step(registers: &mut Registers) {
    registers.0[Registers::FLAGS] |= TRAP_FLAG;
}

pub(super) const fn end_step(registers: &mut Registers) {
    registers.0[Registers::FLAGS] &= !(TRAP_FLAG | RESUME_FLAG);
}

/// `pushf` would show the trap flag to the guest, and `popf` would clear it. The JVM uses both.
pub(super) const fn can_step(stop: &Stop) -> bool {
    !matches!(stop.instruction, [0x9c | 0x9d, ..] | [0x66 | 0x48, 0x9c | 0x9d, ..])
}

/// The trap for a stop that the guest has caused, unless this can emulate its instruction.
pub(super) fn trap(stop: &Stop, registers: &mut Registers) -> Option<Trap> {
    let Stop { signal, code, address, exception, .. } = *stop;
    match (signal, code, stop.instruction) {
        (SIGSYS, ..) => {
            // `syscall` copies the flags to this register.
            registers.0[Registers::R11] &= !TRAP_FLAG;
            Some(if registers.0[Registers::RAX] == PREEMPT { Trap::Preempted } else { Trap::Call })
        }
        (SIGSEGV, SI_KERNEL, [0x0f, 0xa2, ..]) => {
            cpuid::emulate(registers);
            None
        }
        // The stub passes `rdtsc` on only when the clock reads are used up.
        (SIGSEGV, SI_KERNEL, [0x0f, 0x31, ..] | [0x0f, 0x01, 0xf9, _]) => Some(Trap::Preempted),
        _ => Some(Trap::Fault { signal: signal as u8, code, address, exception }),
    }
}
