//! The simulator's knowledge of x86-64: breakpoints, single steps, stack frames, and the meaning of
//! the signal that has stopped a guest. `aarch64.rs` has the same items.
//!
//! - `sensitive` patches and emulates the instructions that would reveal the host, and `cpuid`
//!   describes the CPU that guests see instead.
//! - `accesses` decodes loads and stores, and `sites` lists where a function may race with another
//!   thread.
//! - `detours` saves the signal of a system call, and `migration` its context switches.

mod accesses;
mod cpuid;
mod detours;
pub(crate) mod migration;
pub(crate) mod sensitive;
pub(crate) mod sites;

use gimli::X86_64;
use iced_x86::{Decoder, DecoderOptions, Register};
use nix::libc::{self, SI_KERNEL, SIGILL, SIGSEGV, SIGSYS};
use protosim_kernel::platform::{Failure, Registers, Trap};

pub(crate) use self::accesses::accesses;
pub(crate) use self::cpuid::features;
pub(in crate::native) use self::detours::detours;
use crate::Error;
use crate::native::execute::Stop;
use crate::native::mailbox::{PREEMPT, STEP_FLAG as TRAP_FLAG};
use crate::native::stub::Stub;

/// `int3`. The CPU stops after it.
pub(crate) const BREAKPOINT: [u8; 1] = [0xcc];
/// The bytes by which the program counter has passed a breakpoint when the thread stops.
pub(super) const BREAKPOINT_ADVANCE: u64 = 1;

/// Whether context switches are slower between a thread that may use `rdtsc` and one that may not.
pub(crate) const HAS_COSTLY_COUNTER_TRAP: bool = true;

/// Sets whether `cpuid` works in the calling thread, or raises `SIGSEGV`. On a CPU that cannot trap
/// it, it keeps working, as it does in guests.
pub(crate) fn allow_cpuid(is_allowed: bool) {
    const ARCH_SET_CPUID: libc::c_long = 0x1012;
    // SAFETY: the call has no pointers.
    unsafe { libc::syscall(libc::SYS_arch_prctl, ARCH_SET_CPUID, libc::c_long::from(is_allowed)) };
}

/// The size of the vector registers with AVX-512, rounded up. Smaller ones are padded, so that
/// signal frames have the same addresses on all hosts.
pub(crate) const VECTOR_SIZE: u64 = 3072;

/// The stack pointer, the frame pointer and the return address, as DWARF numbers them.
pub(crate) const FRAME_REGISTERS: [gimli::Register; 3] = [X86_64::RSP, X86_64::RBP, X86_64::RA];
pub(crate) const DWARF_VENDOR: gimli::Vendor = gimli::Vendor::Default;

/// The CPU sets this flag in the registers of a fault. It is not part of the guest's state.
const RESUME_FLAG: u64 = 0x1_0000;

/// The stub must be able to read and write the FS and GS base registers.
pub(crate) fn check_host() -> Result<(), Error> {
    const HWCAP2_FSGSBASE: u64 = 2;
    // SAFETY: the function only reads the auxiliary vector.
    if unsafe { libc::getauxval(libc::AT_HWCAP2) } & HWCAP2_FSGSBASE == 0 {
        return Err(Error::Unsuitable(
            "its kernel or its CPU lacks FSGSBASE. Use Linux 5.9 or later",
        ));
    }
    Ok(())
}

/// The caches of this CPU notice a change of code by themselves.
pub(crate) const fn publish(_code: &[u8]) {}

/// Return addresses are always on the stack.
pub(crate) const fn link(_: &Registers) -> u64 {
    0
}

/// Whether a function of Go may begin at an offset: after padding.
pub(crate) fn is_between_functions(bytes: &[u8], offset: u64) -> bool {
    let is_padding = |offset: u64| bytes.get(offset as usize) == BREAKPOINT.first();
    is_padding(offset.wrapping_sub(1)) && !is_padding(offset)
}

/// The index of a general register in [`Registers`].
fn index(register: Register) -> usize {
    use Registers as R;
    // Instructions number the first eight registers in another order than `mcontext_t` does.
    let first = [R::RAX, R::RCX, R::RDX, R::RBX, R::SP, R::FP, R::RSI, R::RDI];
    let number = register.full_register().number();
    first.get(number).copied().unwrap_or_else(|| R::R8 + number - first.len())
}

/// Removes the flags that single steps and faults leave behind.
pub(crate) const fn end_step(registers: &mut Registers) {
    registers.0[Registers::FLAGS] &= !(TRAP_FLAG | RESUME_FLAG);
}

/// Whether a single step has no visible effect. `pushf` shows the trap flag to the guest.
pub(crate) const fn can_step(instruction: &[u8]) -> bool {
    const PUSHF: u8 = 0x9c;
    const OPERAND_SIZE: u8 = 0x66;
    const REX_W: u8 = 0x48;
    !matches!(instruction, [PUSHF, ..] | [OPERAND_SIZE | REX_W, PUSHF, ..])
}

/// Takes the trap flag out of what `pushf` has stored in a single step.
pub(crate) fn hide_step(stub: &mut Stub, registers: &Registers) -> Result<(), Failure> {
    let address = registers.0[Registers::SP];
    let mut flags = [0; 2];
    stub.read(address, &mut flags)?;
    stub.write(address, &(u16::from_le_bytes(flags) & !TRAP_FLAG as u16).to_le_bytes())
}

/// Whether this jumps to a computed address, as an interpreter does for each of its instructions.
pub(crate) fn is_dispatch(code: &[u8]) -> bool {
    let instruction = Decoder::new(64, code, DecoderOptions::NONE).decode();
    instruction.is_jmp_near_indirect() && !instruction.is_ip_rel_memory_operand()
}

/// Where the instruction jumps to, if it [is a dispatch](is_dispatch). A table entry that is not
/// mapped counts as zero.
pub(crate) fn dispatch_target(
    stub: &mut Stub,
    code: &[u8],
    registers: &Registers,
) -> Result<Option<u64>, Failure> {
    if !is_dispatch(code) {
        return Ok(None);
    }
    let register = Decoder::new(64, code, DecoderOptions::NONE).decode().op0_register();
    if register.is_gpr64() {
        return Ok(Some(registers.0[index(register)]));
    }
    let Some(entry) = accesses(code, registers).pop() else { return Ok(None) };
    // Only a part of any other entry might be mapped.
    if !entry.range.start.is_multiple_of(8) {
        return Ok(None);
    }
    let bytes = stub.fetch(entry.range.start)?;
    Ok(bytes.first_chunk().map(|word| u64::from_le_bytes(*word)))
}

/// Whether this is `pause`, which tells the CPU that the thread waits in a loop.
pub(crate) fn is_spin_hint(code: &[u8]) -> bool {
    code.starts_with(&[0xf3, 0x90])
}

/// Whether the guest has jumped to memory that is not executable.
pub(crate) const fn is_fetch_fault(stop: &Stop) -> bool {
    const INSTRUCTION_FETCH: u64 = 0x10;
    const PAGE_FAULT: u64 = 14;
    let [error, exception] = stop.exception;
    stop.signal == SIGSEGV && exception == PAGE_FAULT && error & INSTRUCTION_FETCH != 0
}

/// Whether the guest has met an instruction that it may not execute.
pub(crate) const fn is_protection_fault(stop: &Stop) -> bool {
    stop.signal == SIGSEGV && stop.code == SI_KERNEL
}

/// The instruction of a protection fault, if only some hosts would have trapped it.
pub(crate) fn unpatched(stop: &Stop) -> Option<&'static str> {
    matches!(stop.instruction, [0x0f, 0xa2, ..]).then_some("`cpuid`")
}

/// The trap for a stop that the guest has caused.
pub(crate) const fn trap(stop: &Stop, registers: &mut Registers) -> Trap {
    const ILL_ILLOPN: i32 = 2;
    const INVALID_OPCODE: u64 = 6;
    const SEGV_MAPERR: i32 = 1;
    const SEGV_PKUERR: i32 = 4;
    const PRESENT_AND_KEYED: u64 = 0x21;
    let Stop { signal, code, address, exception, .. } = *stop;
    match (signal, code, stop.instruction) {
        (SIGSYS, ..) => {
            // `syscall` copies the flags to this register.
            registers.0[Registers::R11] &= !TRAP_FLAG;
            if registers.0[Registers::RAX] == PREEMPT { Trap::Preempted } else { Trap::Call }
        }
        // The stub passes `rdtsc` on only when the clock reads are used up.
        (SIGSEGV, SI_KERNEL, [0x0f, 0x31, ..] | [0x0f, 0x01, 0xf9, ..]) => Trap::Preempted,
        // This is how Linux reports them on a CPU without protection keys.
        (SIGSEGV, SI_KERNEL, _) if sensitive::is_patched_key_access(&stop.instruction) => {
            Trap::Fault {
                signal: SIGILL as u8,
                code: ILL_ILLOPN,
                address: registers.0[Registers::PC],
                exception: [0, INVALID_OPCODE],
            }
        }
        // For a guest, the memory of the simulator does not exist.
        (SIGSEGV, SEGV_PKUERR, _) => {
            let exception = [exception[0] & !PRESENT_AND_KEYED, exception[1]];
            Trap::Fault { signal: signal as u8, code: SEGV_MAPERR, address, exception }
        }
        _ => Trap::Fault { signal: signal as u8, code, address, exception },
    }
}
