//! Sensitive instructions: the reads of system registers, which reveal the host.
//!
//! A patch clears the last byte of such an `mrs`. That makes it undefined, and leaves its operands
//! to be emulated, even if the program has moved its code.
//!
//! `find` runs once for each executable, when it is first mapped. `emulate` runs when a thread
//! faults. It takes time and randomness from the thread's turn, during which it may read the clock
//! only a limited number of times.

use memchr::memchr_iter;
use protosim_kernel::platform::{Registers, Turn};

use super::Instruction;
use crate::native::elf::Elf;
use crate::native::mailbox::CODE_SIZE;

/// The most significant byte of an `mrs`, which comes last in memory.
const MRS: u8 = 0xd5;
pub(crate) const PATCH: u8 = 0;

/// Outside known functions, a return must follow within this many bytes.
const NEARBY: u64 = 128;

#[derive(Clone, Copy)]
enum Value {
    Fixed(u64),
    /// The register counts nanoseconds.
    Counter,
    Random,
}

/// The registers of a Neoverse N1, without the features that the simulated CPU lacks.
fn value(instruction: Instruction) -> Option<Value> {
    if !matches!(instruction.bits(24, 8) as u8, MRS | PATCH) || instruction.bits(19, 5) != 0b00111 {
        return None;
    }
    // The fields op1, CRn, CRm and op2.
    let name =
        [(16, 3), (12, 4), (8, 4), (5, 3)].map(|(first, count)| instruction.bits(first, count));
    Some(Value::Fixed(match name {
        [0, 0, 0, 0] => 0x413f_d0c1, // midr_el1
        [0, 0, 0, 5] => 0x8000_0000, // mpidr_el1
        [0, 0, 4, 0] => 0x11,        // id_aa64pfr0_el1
        [0, 0, 6, 0] => 0x21_1120,   // id_aa64isar0_el1
        [0, 0, 0, 6] | [0, 0, 4..=7, 0..=5] => 0,
        [3, 0, 0, 1] => 0x8444_c004, // ctr_el0: lines of 64 bytes, which must be flushed
        [3, 0, 0, 7] => 0x14,        // dczid_el0: no `dc zva`, whose size differs
        [3, 14, 0, 0] => 1_000_000_000, // cntfrq_el0
        [3, 14, 0, 2 | 6] => return Some(Value::Counter),
        [3, 2, 4, 0 | 1] => return Some(Value::Random),
        _ => return None,
    }))
}

pub(super) fn is_sensitive(code: &[u8]) -> bool {
    value(Instruction::at(code, 0)).is_some()
}

/// The offsets of the bytes to patch. Cryptographic libraries keep tables between their functions.
pub(crate) fn find(elf: &Elf<'_>) -> Vec<u64> {
    let bytes = elf.bytes();
    let returns_soon = |start: u64| {
        (start..start + NEARBY)
            .step_by(4)
            .any(|at| Instruction::at(bytes, at) == Instruction::RETURN)
    };

    let is_real = |start: u64| {
        value(Instruction::at(bytes, start)).is_some()
            && (returns_soon(start) || elf.function_start(start).is_some())
    };

    let matches = elf.code().into_iter().flat_map(|code| {
        let all = memchr_iter(MRS, &bytes[code.start as usize..code.end as usize]);
        all.map(move |at| code.start + at as u64)
    });
    matches.filter(|last| last % 4 == 3 && is_real(last - 3)).collect()
}

/// Executes the next instruction if it is sensitive, with or without a patch. The counter also
/// needs one of the turn's clock reads. Returns false, and changes nothing, if it has not executed
/// it.
pub(crate) fn emulate(code: [u8; CODE_SIZE], registers: &mut Registers, turn: &mut Turn) -> bool {
    let instruction = Instruction::at(&code, 0);
    let result = match value(instruction) {
        Some(Value::Fixed(value)) => value,
        Some(Value::Counter) if turn.clock_reads > 0 => {
            turn.clock_reads -= 1;
            turn.clocks.advance(Turn::CLOCK_READ);
            turn.clocks.monotonic
        }
        Some(Value::Random) => {
            registers.0[Registers::FLAGS] = 0;
            turn.draw()
        }
        Some(Value::Counter) | None => return false,
    };

    instruction.set_target(&mut registers.0, result);
    registers.0[Registers::PC] += 4;
    true
}
