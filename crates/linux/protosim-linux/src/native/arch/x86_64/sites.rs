//! Finds *sites* for a survey: the instructions by which a function may interact with another
//! thread. These are memory accesses, atomic operations, and calls, which may take a lock.
//!
//! `bytes` is always a whole executable, and functions are ranges of offsets in it.

use std::ops::Range;

use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind, Register};
use protosim_kernel::platform::Registers;

use crate::native::arch::Effect;

fn decode(bytes: &[u8], range: &Range<u64>) -> impl Iterator<Item = Instruction> {
    let code = bytes.get(range.start as usize..range.end as usize).unwrap_or_default();
    let decoder = Decoder::with_ip(64, code, range.start, DecoderOptions::NONE);
    decoder.into_iter().take_while(|instruction| !instruction.is_invalid())
}

/// The first instruction of a function from `offset` on that one single step executes unnoticed.
pub(crate) fn next_instruction(bytes: &[u8], function: &Range<u64>, offset: u64) -> Option<u64> {
    let is_plain = |instruction: &Instruction| {
        super::can_step(&bytes[instruction.ip() as usize..]) && !instruction.is_string_instruction()
    };
    decode(bytes, function)
        .find(|instruction| instruction.ip() >= offset && is_plain(instruction))
        .map(|instruction| instruction.ip())
}

/// The offsets of the instructions of a function that have an effect.
pub(crate) fn find(bytes: &[u8], function: &Range<u64>) -> Vec<(u64, Effect)> {
    const PROLOGUE_LENGTH: usize = 3;
    let has_frame_pointer = decode(bytes, function).take(PROLOGUE_LENGTH).any(|instruction| {
        instruction.mnemonic() == Mnemonic::Mov
            && instruction.op0_register() == Register::RBP
            && instruction.op1_register() == Register::RSP
    });
    // Most accesses of unoptimized code are to local variables.
    decode(bytes, function)
        .filter(|instruction| !has_frame_pointer || instruction.memory_base() != Register::RBP)
        .filter_map(|instruction| Some((instruction.ip(), effect(&instruction)?)))
        .collect()
}

fn effect(instruction: &Instruction) -> Option<Effect> {
    let has_memory = || instruction.op_kinds().any(|kind| kind == OpKind::Memory);
    match instruction.mnemonic() {
        Mnemonic::Call if instruction.is_call_near() => {
            Some(Effect::Call(instruction.near_branch_target()))
        }
        Mnemonic::Call if instruction.is_ip_rel_memory_operand() => {
            Some(Effect::CallThrough(instruction.ip_rel_memory_address()))
        }
        // Their memory operands are not data accesses.
        Mnemonic::Lea | Mnemonic::Nop | Mnemonic::Jmp => None,
        _ if instruction.memory_base() == Register::RSP || !has_memory() => None,
        // These are thread-local variables, and Go's checks of the stack.
        _ if instruction.segment_prefix() == Register::FS => None,
        _ if instruction.op0_register() == Register::RSP => None,
        Mnemonic::Xchg => Some(Effect::Atomic),
        _ => Some(if instruction.has_lock_prefix() { Effect::Atomic } else { Effect::Access }),
    }
}

/// The offsets of a function's jumps to computed addresses.
pub(crate) fn computed_jumps(bytes: &[u8], function: &Range<u64>) -> Vec<u64> {
    let offsets = decode(bytes, function).map(|instruction| instruction.ip());
    offsets.filter(|offset| super::is_dispatch(&bytes[*offset as usize..])).collect()
}

/// The offsets of a function's return instructions.
pub(crate) fn returns(bytes: &[u8], function: &Range<u64>) -> Vec<u64> {
    decode(bytes, function)
        .filter(|instruction| instruction.mnemonic() == Mnemonic::Ret)
        .map(|instruction| instruction.ip())
        .collect()
}

/// The offset, within its structure, of the first one-byte field that a function writes.
pub(crate) fn first_byte_store(bytes: &[u8], function: &Range<u64>) -> Option<u64> {
    let store = decode(bytes, function).find(|instruction| {
        instruction.mnemonic() == Mnemonic::Mov
            && instruction.op0_kind() == OpKind::Memory
            && instruction.op1_kind() == OpKind::Immediate8
            && instruction.memory_base() != Register::RSP
    })?;
    Some(store.memory_displacement64())
}

/// If the code at `offset` is an entry of the PLT, the offset of the address to which it jumps.
pub(crate) fn plt_slot(bytes: &[u8], offset: u64) -> Option<u64> {
    const ENTRY_SIZE: u64 = 16;
    let entry = offset..offset.checked_add(ENTRY_SIZE)?;
    let jump =
        decode(bytes, &entry).find(|instruction| instruction.mnemonic() != Mnemonic::Endbr64)?;
    let is_entry = jump.is_jmp_near_indirect() && jump.is_ip_rel_memory_operand();
    is_entry.then(|| jump.ip_rel_memory_address())
}

/// The first argument of the function that a thread is about to call.
pub(crate) const fn first_argument(Registers(registers): &Registers, is_go: bool) -> u64 {
    registers[if is_go { Registers::RAX } else { Registers::RDI }]
}

/// Identifies the goroutine that a thread runs, from Go 1.17 on.
pub(crate) const fn goroutine(Registers(registers): &Registers) -> u64 {
    registers[Registers::GOROUTINE]
}

/// Whether an address is in one of the innermost frames of a thread.
pub(crate) const fn is_on_stack(Registers(registers): &Registers, address: u64) -> bool {
    const RED_ZONE: u64 = 128;
    const NEARBY: u64 = 1024;
    address.wrapping_sub(registers[Registers::SP]).wrapping_add(RED_ZONE) < NEARBY
}
