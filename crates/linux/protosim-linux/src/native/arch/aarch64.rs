//! The simulator's knowledge of ARM64: breakpoints, single steps, stack frames, and the meaning of
//! the signal that has stopped a guest. `x86_64.rs` has the same items.
//!
//! `instruction` decodes a guest's jumps, `accesses` its loads and stores, and `sites` lists where
//! it may race with another thread. `sensitive` patches and emulates the instructions that would
//! reveal the host. `migration` is a placeholder for a feature of x86-64.

mod accesses;
#[path = "../../../stub/arch/aarch64/instruction.rs"]
mod instruction;
pub(crate) mod migration;
pub(crate) mod sensitive;
pub(crate) mod sites;

use gimli::AArch64;
use nix::libc::{self, SIGILL, SIGSEGV, SIGSYS};
use protosim_kernel::platform::{Failure, Registers, Trap};

pub(crate) use self::accesses::accesses;
use self::instruction::{Flow, Instruction};
use crate::Error;
use crate::native::arch::CpuFeatures;
use crate::native::elf::Elf;
use crate::native::execute::Stop;
use crate::native::mailbox::{PAGE, PREEMPT, STEP_FLAG};
use crate::native::module::Detours;
use crate::native::stub::Stub;

/// The breakpoint instruction. The CPU stops before it.
pub(crate) const BREAKPOINT: [u8; 4] = Instruction::BREAKPOINT.0.to_le_bytes();
/// The bytes by which the program counter has passed a breakpoint when the thread stops.
pub(super) const BREAKPOINT_ADVANCE: u64 = 0;

/// No hypervisor traps the register that hides the counter.
pub(crate) const HAS_COSTLY_COUNTER_TRAP: bool = false;

/// This CPU has no such instruction.
pub(crate) const fn allow_cpuid(_: bool) {}

/// The size of `fpsimd_context`.
pub(crate) const VECTOR_SIZE: u64 = 528;

/// The stack pointer, the frame pointer and the return address, as DWARF numbers them.
pub(crate) const FRAME_REGISTERS: [gimli::Register; 3] = [AArch64::SP, AArch64::X29, AArch64::X30];
pub(crate) const DWARF_VENDOR: gimli::Vendor = gimli::Vendor::AArch64;

/// The features of the simulated CPU, with their bits in `AT_HWCAP`.
const FEATURES: [(&str, u32); 7] = [
    ("asimd", 1),
    ("aes", 3),
    ("pmull", 4),
    ("sha1", 5),
    ("sha2", 6),
    ("crc32", 7),
    ("atomics", 8),
];

impl Instruction {
    const RETURN: Self = Self(0xd65f_03c0);

    /// The instruction at an offset. Beyond the end, it is zero, which is undefined.
    fn at(bytes: &[u8], offset: u64) -> Self {
        let word = bytes.get(offset as usize..).and_then(<[u8]>::first_chunk);
        Self(word.map_or(0, |word| u32::from_le_bytes(*word)))
    }
}

/// An entry of the simulator's own auxiliary vector, or zero if there is none.
fn auxiliary(key: u64) -> u64 {
    // SAFETY: the function only reads the auxiliary vector.
    unsafe { libc::getauxval(key) }
}

pub(crate) fn check_host() -> Result<(), Error> {
    const PHYSICAL_INDEX: u64 = 3 << 14;
    let caches: u64;
    // SAFETY: Linux lets each process read this register.
    unsafe { std::arch::asm!("mrs {}, ctr_el0", out(reg) caches) };

    let unsuitable = |reason| Err(Error::Unsuitable(reason));
    if auxiliary(libc::AT_PAGESZ) != PAGE {
        return unsuitable("its page size is not 4 KiB. Use another kernel, or a virtual machine");
    }

    // This points into the first stack, which is at the top of the address space.
    if auxiliary(libc::AT_RANDOM) >> 47 != 1 {
        return unsuitable(
            "it does not use 48-bit addresses. Use another kernel, or a virtual machine",
        );
    }

    if !features().missing.is_empty() {
        return unsuitable(
            "its CPU lacks the atomic instructions of ARMv8.1, or the cryptographic ones",
        );
    }

    // A breakpoint that is set at one address would not show at the others.
    if caches & PHYSICAL_INDEX != PHYSICAL_INDEX {
        return unsuitable(
            "its CPU caches instructions by their virtual addresses, as the Cortex-A55 does",
        );
    }
    Ok(())
}

/// The features of the simulated CPU that the host has, and those that it lacks.
pub(crate) fn features() -> CpuFeatures {
    let mut result = CpuFeatures::default();
    for (name, bit) in FEATURES {
        result.add(name, auxiliary(libc::AT_HWCAP) & 1 << bit != 0);
    }
    result
}

/// Lets all processes execute code that has just been changed.
pub(crate) fn publish(code: &[u8]) {
    // SAFETY: the slice is mapped.
    unsafe { instruction::publish(code.as_ptr() as u64, code.len() as u64) };
}

/// Where a function that has not saved its return address will return to.
pub(crate) const fn link(registers: &Registers) -> u64 {
    registers.0[Registers::LR]
}

/// Whether a function of Go may begin at an offset: after padding, a jump or a return.
pub(crate) fn is_between_functions(bytes: &[u8], offset: u64) -> bool {
    let [last, next] = [offset.wrapping_sub(4), offset].map(|at| Instruction::at(bytes, at));
    let leaves = matches!(last.flow(), Flow::Jump(_) | Flow::JumpTo(_)) && !last.is_call();
    next.0 != 0 && (last.0 == 0 || leaves)
}

pub(crate) const fn end_step(registers: &mut Registers) {
    registers.0[Registers::FLAGS] &= !STEP_FLAG;
}

/// No instruction shows a single step to the guest.
pub(crate) const fn can_step(_instruction: &[u8]) -> bool {
    true
}

pub(crate) const fn hide_step(_: &mut Stub, _: &Registers) -> Result<(), Failure> {
    Ok(())
}

/// Whether this jumps to a computed address, as an interpreter does for each of its instructions.
/// The linker's stubs use `x16` and `x17`.
pub(crate) fn is_dispatch(code: &[u8]) -> bool {
    let next = Instruction::at(code, 0);
    !next.is_call() && matches!(next.flow(), Flow::JumpTo(0..16 | 18..Registers::LR))
}

/// Where the instruction jumps to, if it [is a dispatch](is_dispatch).
#[expect(clippy::unnecessary_wraps, reason = "on x86-64, it may have to read a table")]
pub(crate) fn dispatch_target(
    _: &mut Stub,
    code: &[u8],
    registers: &Registers,
) -> Result<Option<u64>, Failure> {
    let Flow::JumpTo(register) = Instruction::at(code, 0).flow() else { return Ok(None) };
    Ok(is_dispatch(code).then(|| registers.0[register]))
}

/// Whether this tells the CPU that the thread waits in a loop. Rust uses `isb` for that.
pub(crate) fn is_spin_hint(code: &[u8]) -> bool {
    const YIELD: u32 = 0xd503_203f;
    const ISB: u32 = 0xd503_3fdf;
    matches!(Instruction::at(code, 0).0, YIELD | ISB)
}

/// Whether the guest has jumped to memory that is not executable.
pub(crate) const fn is_fetch_fault(stop: &Stop) -> bool {
    const INSTRUCTION_ABORT: u64 = 0x20;
    stop.signal == SIGSEGV && stop.exception[0] >> 26 & 0x3f == INSTRUCTION_ABORT
}

/// Whether the guest may have met a patch, or a read of the counter that Linux has trapped.
pub(crate) const fn is_protection_fault(stop: &Stop) -> bool {
    stop.signal == SIGILL || stop.signal == SIGSEGV && stop.code == libc::SI_KERNEL
}

/// The instruction of a protection fault, if only some hosts would have trapped it.
pub(crate) fn unpatched(stop: &Stop) -> Option<&'static str> {
    (stop.signal == SIGSEGV).then_some("read of the counter")
}

/// The trap for a stop that the guest has caused.
pub(crate) fn trap(stop: &Stop, registers: &mut Registers) -> Trap {
    let Stop { signal, code, address, exception, .. } = *stop;
    match signal {
        SIGSYS if registers.0[Registers::NUMBER] == PREEMPT => Trap::Preempted,
        SIGSYS => Trap::Call,
        // The counter is not emulated when the clock reads are used up.
        _ if is_protection_fault(stop) && sensitive::is_sensitive(&stop.instruction) => {
            Trap::Preempted
        }
        _ => Trap::Fault { signal: signal as u8, code, address, exception },
    }
}

/// All system calls raise a signal.
pub(in crate::native) const fn detours(_: &Elf<'_>, _program: &str) -> Option<Detours> {
    None
}
