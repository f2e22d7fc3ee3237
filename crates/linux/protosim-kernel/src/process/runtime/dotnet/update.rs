//! Preempts a thread between the load and the store of a single x86-64 instruction.
//!
//! .NET compiles `count++` to `inc [count]`, even without optimization. That instruction has no
//! `lock` prefix, so another processor can write between its load and its store. The kernel reads
//! the operand when the thread stops before the instruction, and puts that value back when it goes
//! on. The instruction then stores exactly what it would after such an early load.

use crate::call::Call;
use crate::platform::{Access, Registers};
use crate::process::runtime::peek;

/// Enough for the prefixes that a compiler emits, and the first byte of the opcode.
const BYTES_DECODED: u64 = 6;

#[derive(Clone, Debug)]
pub(super) struct SplitUpdate {
    address: u64,
    loaded: Vec<u8>,
}

impl SplitUpdate {
    /// Makes the load of the caller's next instruction, if that is an update which is not atomic.
    pub(super) fn begin(call: &mut Call<'_>, accesses: &[Access]) -> Option<Self> {
        // An interrupt never splits an instruction, so this takes a second processor.
        if call.kernel.config.processors < 2 {
            return None;
        }
        let [Access { range, reads: true, writes: true }] = accesses else { return None };
        let instruction = call.thread().registers[Registers::PC];
        if is_atomic(&peek::bytes(call, instruction, BYTES_DECODED)?) {
            return None;
        }
        let loaded = peek::bytes(call, range.start, range.end - range.start)?;
        Some(Self { address: range.start, loaded })
    }

    /// The caller must execute its instruction before any other thread runs.
    pub(super) fn restore_operand(&self, call: &mut Call<'_>) {
        // If the memory is no longer writable, the instruction itself faults.
        _ = call.write(self.address, &self.loaded);
    }
}

/// Takes the first bytes of an instruction that updates memory. In doubt, it counts as atomic.
fn is_atomic(instruction: &[u8]) -> bool {
    const LOCK: u8 = 0xf0;
    for byte in instruction {
        match byte {
            // `xchg` needs no prefix.
            &LOCK | 0x86 | 0x87 => return true,
            // The other prefixes: segments, sizes, repetition, and REX.
            0x26 | 0x2e | 0x36 | 0x3e | 0x64..=0x67 | 0xf2 | 0xf3 | 0x40..=0x4f => {}
            _ => return false,
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_locked_instructions_and_exchanges_are_atomic() {
        for (text, bytes, expected) in [
            ("inc dword [rax]", &[0xff, 0x00][..], false),
            ("add [rdi - 16], rax", &[0x48, 0x01, 0x47, 0xf0], false),
            ("inc dword [rdi + 256]", &[0xff, 0x87, 0x00, 0x01, 0x00, 0x00], false),
            ("lock xadd [rax], ecx", &[0xf0, 0x0f, 0xc1, 0x08], true),
            ("lock inc word [rax]", &[0x66, 0xf0, 0xff, 0x00], true),
            ("xchg [rax], rcx", &[0x48, 0x87, 0x08], true),
        ] {
            assert_eq!(is_atomic(bytes), expected, "{text}");
        }
    }
}
