//! Decodes which memory an instruction reads and writes, for watchpoints and for surveys.

use iced_x86::{Decoder, DecoderOptions, InstructionInfoFactory, OpAccess, Register, UsedMemory};
use protosim_kernel::platform::{Access, Registers};

/// The accesses of the next single step, which is one round of a repeated string instruction. Those
/// of gathers and of `xsave` are missing.
pub(crate) fn accesses(code: &[u8], Registers(registers): &Registers) -> Vec<Access> {
    let address = registers[Registers::PC];
    let instruction = Decoder::with_ip(64, code, address, DecoderOptions::NONE).decode();
    let register_value = |register: Register, _, _| match register {
        Register::FS => Some(registers[Registers::FS_BASE]),
        Register::GS => Some(registers[Registers::GS_BASE]),
        // In 64-bit mode, all other segments begin at zero.
        _ if register.is_segment_register() => Some(0),
        _ => register.is_gpr().then(|| registers[super::index(register)]),
    };

    let access = |used: &UsedMemory| {
        use OpAccess::{CondRead, CondWrite, Read, ReadCondWrite, ReadWrite, Write};
        let is_string = instruction.is_string_instruction();
        // With a count of zero, it accesses nothing.
        if is_string && instruction.has_rep_prefix() && registers[Registers::RCX] == 0 {
            return None;
        }
        let size = if is_string { instruction.memory_size() } else { used.memory_size() }.size();
        let start = used.virtual_address(0, register_value)?;
        Some(Access {
            range: start..start.saturating_add(size as u64),
            reads: matches!(used.access(), Read | CondRead | ReadWrite | ReadCondWrite),
            writes: matches!(used.access(), Write | CondWrite | ReadWrite | ReadCondWrite),
        })
    };

    InstructionInfoFactory::new()
        .info(&instruction)
        .used_memory()
        .iter()
        .filter_map(access)
        .collect()
}
