//! Finds *sites* for a survey: the instructions by which a function may interact with another
//! thread. These are memory accesses, atomic operations, and calls, which may take a lock.
//!
//! `bytes` is always a whole executable, and functions are ranges of offsets in it.

use std::ops::Range;

use protosim_kernel::platform::Registers;

use super::accesses::operand;
use super::instruction::{EXCLUSIVE_MAX, Flow, Instruction};
use crate::native::arch::Effect;
use crate::native::mailbox::PAGE;

/// The instructions that can have a breakpoint. That leaves out the constants of the function, and
/// what follows an exclusive load: a stop there would make its store fail forever.
fn decode(bytes: &[u8], function: &Range<u64>) -> impl Iterator<Item = (u64, Instruction)> {
    let mut constants = function.end;
    let mut exclusive_end = 0;
    function.clone().step_by(4).map(|at| (at, Instruction::at(bytes, at))).filter(
        move |(at, instruction)| {
            let is_free = (exclusive_end..constants).contains(at);
            match instruction.flow() {
                Flow::Constant(distance @ 1..) => constants = constants.min(at + distance as u64),
                Flow::ExclusiveLoad => exclusive_end = at + EXCLUSIVE_MAX,
                Flow::ExclusiveStore => exclusive_end = 0,
                _ => {}
            }
            is_free
        },
    )
}

/// The first instruction of a function from `offset` on that one single step executes unnoticed.
pub(crate) fn next_instruction(bytes: &[u8], function: &Range<u64>, offset: u64) -> Option<u64> {
    decode(bytes, function).map(|(at, _)| at).find(|at| *at >= offset)
}

/// The offsets of the instructions of a function that have an effect.
pub(crate) fn find(bytes: &[u8], function: &Range<u64>) -> Vec<(u64, Effect)> {
    let effect = |at: u64, instruction: Instruction| match instruction.flow() {
        Flow::Jump(distance) if instruction.is_call() => {
            Some(Effect::Call(at.wrapping_add_signed(distance)))
        }
        Flow::JumpTo(_) if instruction.is_call() => {
            slot(bytes, at.checked_sub(8)?).map(Effect::CallThrough)
        }
        _ if instruction.base() == Registers::SP => None,
        _ => operand(instruction)
            .map(|operand| if operand.is_atomic { Effect::Atomic } else { Effect::Access }),
    };
    decode(bytes, function)
        .filter_map(|(at, instruction)| Some((at, effect(at, instruction)?)))
        .collect()
}

/// The offset from which an `adrp` and the next instruction load.
fn slot(bytes: &[u8], offset: u64) -> Option<u64> {
    let Flow::Page(distance) = Instruction::at(bytes, offset).flow() else { return None };
    let within = operand(Instruction::at(bytes, offset + 4))?.offset?;
    Some((offset - offset % PAGE).wrapping_add_signed(distance + within))
}

/// The offsets of a function's jumps to computed addresses.
pub(crate) fn computed_jumps(bytes: &[u8], function: &Range<u64>) -> Vec<u64> {
    let offsets = decode(bytes, function).map(|(offset, _)| offset);
    offsets.filter(|offset| super::is_dispatch(&bytes[*offset as usize..])).collect()
}

/// The offsets of a function's return instructions.
pub(crate) fn returns(bytes: &[u8], function: &Range<u64>) -> Vec<u64> {
    decode(bytes, function)
        .filter(|(_, instruction)| {
            !instruction.is_call() && matches!(instruction.flow(), Flow::JumpTo(Registers::LR))
        })
        .map(|(offset, _)| offset)
        .collect()
}

/// The offset, within its structure, of the first one-byte field that a function writes.
pub(crate) fn first_byte_store(bytes: &[u8], function: &Range<u64>) -> Option<u64> {
    let (_, store) = decode(bytes, function).find(|(_, instruction)| {
        // `strb` with an unsigned offset.
        instruction.bits(22, 10) == 0b00_1110_0100 && instruction.base() != Registers::SP
    })?;
    u64::try_from(operand(store)?.offset?).ok()
}

/// If the code at `offset` is an entry of the PLT, the offset of the address to which it jumps. It
/// may begin with a landing pad.
pub(crate) fn plt_slot(bytes: &[u8], offset: u64) -> Option<u64> {
    slot(bytes, offset).or_else(|| slot(bytes, offset.checked_add(4)?))
}

/// The first argument of the function that a thread is about to call.
pub(crate) const fn first_argument(Registers(registers): &Registers, _is_go: bool) -> u64 {
    registers[0]
}

/// Identifies the goroutine that a thread runs.
pub(crate) const fn goroutine(Registers(registers): &Registers) -> u64 {
    registers[Registers::GOROUTINE]
}

/// Whether an address is in one of the innermost frames of a thread.
pub(crate) const fn is_on_stack(Registers(registers): &Registers, address: u64) -> bool {
    const NEARBY: u64 = 1024;
    address.wrapping_sub(registers[Registers::SP]) < NEARBY
}
