//! Single steps without a trap flag, which ARM64 offers only through `ptrace`.
//!
//! A copy of the instruction runs in a page of the stub, followed by breakpoints. gdb calls that
//! displaced stepping. Each signal makes an exclusive store fail, so one step covers everything
//! from an exclusive load to its store, and the copy of the store gets a load of its own. That is
//! atomic, because no other thread runs.
//!
//! The stub's signal handler calls `begin` before it resumes a thread for one step, and `end` at
//! the next signal, so the simulator never sees the address of the copy.

use core::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::instruction::{EXCLUSIVE_MAX, Flow, Instruction, publish};
use super::{LR, PC};
use crate::mailbox::{MAILBOX, PAGE};
use crate::read_guest;

/// The page for the copy. Three instructions come first, then a breakpoint for going on and one for
/// a jump, and at last a constant.
pub(super) const SLOT: u64 = MAILBOX - PAGE;
const NEXT: u64 = SLOT + 12;
const TAKEN: u64 = SLOT + 16;
const CONSTANT: u64 = SLOT + 32;

/// The address of the original, and where it would jump to.
static ORIGIN: AtomicU64 = AtomicU64::new(0);
static TARGET: AtomicU64 = AtomicU64::new(0);

/// The address of the exclusive load that this step has executed, or zero.
static RESERVED: AtomicU64 = AtomicU64::new(0);

pub(super) const fn is_displaced(address: u64) -> bool {
    SLOT <= address && address <= TAKEN
}

/// Redirects the thread to a copy of its next instruction.
pub(super) fn begin(registers: &mut [u64; 34]) {
    const COPY: u64 = NEXT - 4;
    let address = registers[PC];
    let instruction = Instruction(u32::from_le_bytes(read_guest(address)));
    // The thread gets its fault where it is.
    if instruction.0 == 0 || !address.is_multiple_of(4) {
        return RESERVED.store(0, Relaxed);
    }

    let relative = |distance| address.wrapping_add_signed(distance);
    // The instruction with another displacement, which has this many bits from bit 5 on.
    let retargeted = |bits: u32, at: u64| {
        instruction.0 & !(!(u32::MAX << bits) << 5) | ((at - COPY) as u32 / 4) << 5
    };

    let mut code = [0, 0, instruction.0];
    let mut entry = COPY;
    let mut target = 0;
    let mut constant = [0; 16];

    // Jumps and address computations are emulated here, and the thread starts at a breakpoint.
    match instruction.flow() {
        Flow::Jump(distance) => {
            entry = TAKEN;
            target = relative(distance);
        }
        Flow::JumpTo(register) => {
            entry = TAKEN;
            target = registers[register];
        }
        Flow::Branch(distance, bits) => {
            code[2] = retargeted(bits, TAKEN);
            target = relative(distance);
        }
        Flow::Address(distance) | Flow::Page(distance) => {
            let ignored = if instruction.bit(31) { address % PAGE } else { 0 };
            instruction.set_target(registers, relative(distance) - ignored);
            entry = NEXT;
        }
        Flow::Constant(distance) => {
            code[2] = retargeted(19, CONSTANT);
            constant = read_guest(relative(distance));
        }
        Flow::ExclusiveLoad if RESERVED.load(Relaxed) == 0 => RESERVED.store(address, Relaxed),
        Flow::ExclusiveStore if RESERVED.swap(0, Relaxed) != 0 => {
            code = retry_loop(instruction);
            entry = SLOT;
        }
        Flow::Plain | Flow::ExclusiveLoad | Flow::ExclusiveStore => {}
    }

    if entry == TAKEN && instruction.is_call() {
        registers[LR] = address + 4;
    }
    // SAFETY: the stub has mapped the page at its start, and no reference points to it.
    unsafe {
        (SLOT as *mut [u32; 3]).write(code);
        (NEXT as *mut [u32; 2]).write([Instruction::BREAKPOINT.0; 2]);
        (CONSTANT as *mut [u8; 16]).write(constant);
        publish(SLOT, CONSTANT - SLOT);
    }

    ORIGIN.store(address, Relaxed);
    TARGET.store(target, Relaxed);
    registers[PC] = entry;
}

/// A loop that repeats an exclusive store until it succeeds. Its load uses only the register that
/// gets the status of the store.
const fn retry_loop(store: Instruction) -> [u32; 3] {
    const SIZE_AND_BASE: u32 = 0xc020_03e0;
    const LOAD_EXCLUSIVE: u32 = 0x085f_7c00;
    const TWO_BACK_UNLESS_ZERO: u32 = 0x35ff_ffc0;
    let status = store.bits(16, 5);
    [store.0 & SIZE_AND_BASE | LOAD_EXCLUSIVE | status, store.0, TWO_BACK_UNLESS_ZERO | status]
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    /// The instruction has raised a signal of its own.
    Interrupted,
    Done,
    /// An exclusive store is still to come.
    Incomplete,
}

/// Leads a displaced thread back to its own code, after a breakpoint or another signal.
pub(super) fn end(registers: &mut [u64; 34], is_breakpoint: bool) -> End {
    let origin = ORIGIN.load(Relaxed);
    let is_done = is_breakpoint && registers[PC] >= NEXT;
    registers[PC] = match registers[PC] {
        NEXT => origin + 4,
        TAKEN => TARGET.load(Relaxed),
        _ => origin,
    };
    if is_done && (origin + 4..RESERVED.load(Relaxed) + EXCLUSIVE_MAX).contains(&registers[PC]) {
        return End::Incomplete;
    }
    RESERVED.store(0, Relaxed);
    if is_done { End::Done } else { End::Interrupted }
}
