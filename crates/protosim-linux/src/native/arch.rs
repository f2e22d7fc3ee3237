//! What depends on the CPU, which is x86-64: instructions, flags and stack frames.

mod accesses;
pub(super) mod cpuid;
pub(super) mod sensitive;
pub(super) mod sites;
pub(super) mod unwind;

use iced_x86::{Decoder, DecoderOptions, Register};
use nix::libc::{self, SI_KERNEL, SIGSEGV, SIGSYS};
use protosim_kernel::platform::{Failure, Registers, Trap};

pub(super) use self::accesses::accesses;
use super::execute::Stop;
use super::mailbox::PREEMPT;
use super::stub::Stub;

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

/// The index of a general register in [`Registers`].
fn index(register: Register) -> usize {
    use Registers as R;
    let first = [R::RAX, R::RCX, R::RDX, R::RBX, R::RSP, R::RBP, R::RSI, R::RDI];
    let number = register.full_register().number();
    first.get(number).copied().unwrap_or_else(|| R::R8 + number - first.len())
}

pub(super) const fn start_step(registers: &mut Registers) {
    registers.0[Registers::FLAGS] |= TRAP_FLAG;
}

pub(super) const fn end_step(registers: &mut Registers) {
    registers.0[Registers::FLAGS] &= !(TRAP_FLAG | RESUME_FLAG);
}

pub(super) const fn is_stepping(registers: &Registers) -> bool {
    registers.0[Registers::FLAGS] & TRAP_FLAG != 0
}

/// Whether a single step has no visible effect. `pushf` shows the trap flag to the guest.
pub(super) const fn can_step(instruction: &[u8]) -> bool {
    !matches!(instruction, [0x9c, ..] | [0x66 | 0x48, 0x9c, ..])
}

/// Takes the trap flag out of what `pushf` has stored in a single step.
pub(super) fn hide_step(stub: &mut Stub, registers: &Registers) -> Result<(), Failure> {
    let (address, mut flags) = (registers.0[Registers::RSP], [0; 2]);
    stub.read(address, &mut flags)?;
    stub.write(address, &(u16::from_le_bytes(flags) & !TRAP_FLAG as u16).to_le_bytes())
}

/// Whether this jumps to a computed address, as an interpreter does for each of its instructions.
pub(super) fn is_dispatch(code: &[u8]) -> bool {
    let instruction = Decoder::new(64, code, DecoderOptions::NONE).decode();
    instruction.is_jmp_near_indirect() && !instruction.is_ip_rel_memory_operand()
}

/// Whether the guest has jumped to memory that is not executable.
pub(super) const fn is_fetch_fault(stop: &Stop) -> bool {
    const INSTRUCTION_FETCH: u64 = 0x10;
    const PAGE_FAULT: u64 = 14;
    let [error, exception] = stop.exception;
    stop.signal == SIGSEGV && exception == PAGE_FAULT && error & INSTRUCTION_FETCH != 0
}

/// Whether the guest has met an instruction that it may not execute.
pub(super) const fn is_protection_fault(stop: &Stop) -> bool {
    stop.signal == SIGSEGV && stop.code == SI_KERNEL
}

pub(super) const fn is_unpatched_cpuid(stop: &Stop) -> bool {
    matches!(stop.instruction, [0x0f, 0xa2, ..])
}

/// The trap for a stop that the guest has caused.
pub(super) const fn trap(stop: &Stop, registers: &mut Registers) -> Trap {
    let Stop { signal, code, address, exception, .. } = *stop;
    match (signal, code, stop.instruction) {
        (SIGSYS, ..) => {
            // `syscall` copies the flags to this register.
            registers.0[Registers::R11] &= !TRAP_FLAG;
            if registers.0[Registers::RAX] == PREEMPT { Trap::Preempted } else { Trap::Call }
        }
        // The stub passes `rdtsc` on only when the clock reads are used up.
        (SIGSEGV, SI_KERNEL, [0x0f, 0x31, ..] | [0x0f, 0x01, 0xf9, ..]) => Trap::Preempted,
        _ => Trap::Fault { signal: signal as u8, code, address, exception },
    }
}
