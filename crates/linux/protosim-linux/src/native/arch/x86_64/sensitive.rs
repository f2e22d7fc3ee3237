//! Sensitive instructions: those that reveal the host without a system call.
//!
//! No host can trap all of them, and many cannot trap any. Each begins with the byte `0f`, which a
//! patch replaces by `hlt`. That raises a fault, and leaves the rest of the instruction to be
//! emulated, even if the program has moved its code.
//!
//! The instructions for protection keys are patched too, because `wrpkru` would unlock the
//! simulator's memory. The simulated CPU lacks them, so they raise `SIGILL`. `xrstor` can also load
//! key rights, but stays as it is: the dynamic linker executes it for each lazily bound symbol.
//!
//! `find` runs once for each executable, when it is first mapped. `emulate` runs when a thread
//! faults, and gives it an answer that depends only on the simulation.

use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind, Register};
use memchr::memmem;
use protosim_kernel::platform::{Registers, Turn};

use super::{cpuid, index};
use crate::native::elf::Elf;
use crate::native::mailbox::CODE_SIZE;

const ESCAPE: u8 = 0x0f;
const CPUID: [u8; 2] = [ESCAPE, 0xa2];
pub(crate) const PATCH: u8 = 0xf4;

/// Linux keeps the number of the core in the limit of this segment.
const CORE_SELECTOR: u16 = 0x7b;

const CARRY_FLAG: u64 = 0x1;
const ZERO_FLAG: u64 = 0x40;
/// The carry, parity, auxiliary carry, zero, sign and overflow flags.
const STATUS_FLAGS: u64 = 0x8d5;

/// Without the start of a function, decoding begins this many bytes before a match. It finds the
/// boundaries of the real instructions within the first half.
const LEAD_IN: usize = 128;

/// Whether the bytes, from the escape on, are those of a sensitive instruction.
const fn is_match(bytes: &[u8]) -> bool {
    matches!(
        bytes,
        [ESCAPE, 0xa2, ..]               // cpuid
            | [ESCAPE, 0x01, 0xd0, ..]   // xgetbv
            | [ESCAPE, 0x01, 0xee | 0xef, ..] // rdpkru and wrpkru
            | [ESCAPE, 0xc7, 0xf0..=0xff, ..] // rdrand, rdseed and rdpid
            | [ESCAPE, 0x03, 0xc0..=0xff, ..] // lsl
    )
}

fn is_emulated(instruction: &Instruction) -> bool {
    use Mnemonic::{Cpuid, Lsl, Rdpid, Rdrand, Rdseed, Xgetbv};
    matches!(instruction.mnemonic(), Cpuid | Xgetbv | Rdrand | Rdseed | Rdpid | Lsl)
        && instruction.op_kinds().all(|kind| kind == OpKind::Register)
}

/// Whether `code` begins with a patched `rdpkru` or `wrpkru`.
pub(super) const fn is_patched_key_access(code: &[u8]) -> bool {
    matches!(code, [PATCH, 0x01, 0xee | 0xef, ..])
}

/// The instructions from `start` on, up to the one that contains `last`.
pub(super) fn decode(bytes: &[u8], start: usize, last: usize) -> impl Iterator<Item = Instruction> {
    let decoder = Decoder::with_ip(64, &bytes[start..], start as u64, DecoderOptions::NONE);
    decoder.into_iter().take_while(move |instruction| instruction.ip() <= last as u64)
}

/// The offsets of the bytes to patch. Most matches are parts of other instructions or of tables.
pub(crate) fn find(elf: &Elf<'_>) -> Vec<u64> {
    let bytes = elf.bytes();
    let mut found = Vec::new();
    for code in elf.code().into_iter().map(|code| code.start as usize..code.end as usize) {
        // Searching for bytes is much faster than decoding the whole file.
        for second_byte in [0xa2, 0x01, 0xc7, 0x03] {
            for distance in memmem::find_iter(&bytes[code.clone()], &[ESCAPE, second_byte]) {
                let at = code.start + distance;
                if !is_match(&bytes[at..]) {
                    continue;
                }
                let is_instruction = match elf.function_start(at as u64) {
                    Some(start) => ends_in_sensitive(decode(bytes, start as usize, at)),
                    None => is_query(bytes, at.saturating_sub(LEAD_IN).max(code.start), at),
                };
                if is_instruction {
                    found.push(at as u64);
                }
            }
        }
    }
    found
}

fn ends_in_sensitive(instructions: impl Iterator<Item = Instruction>) -> bool {
    let valid = instructions.take_while(|instruction| !instruction.is_invalid());
    let Some(last) = valid.last() else { return false };
    is_emulated(&last) || matches!(last.mnemonic(), Mnemonic::Rdpkru | Mnemonic::Wrpkru)
}

/// Judges a match outside all known functions, as in Go and in assembly.
///
/// Cryptographic libraries keep tables there, which a patch would damage. So this accepts only the
/// queries by which programs learn of the other instructions, and only after plausible code that
/// loads their argument.
fn is_query(bytes: &[u8], start: usize, at: usize) -> bool {
    let is_near = |instruction: &Instruction| instruction.ip() as usize + LEAD_IN / 2 >= at;
    let code: Vec<_> = decode(bytes, start, at).filter(is_near).collect();
    let argument = match code.last().map(Instruction::mnemonic) {
        Some(Mnemonic::Cpuid) => Register::RAX,
        Some(Mnemonic::Xgetbv) => Register::RCX,
        _ => return false,
    };

    let loads_argument = |instruction: &Instruction| {
        let is_load = matches!(instruction.mnemonic(), Mnemonic::Mov | Mnemonic::Lea)
            || instruction.mnemonic() == Mnemonic::Xor
                && instruction.op0_register() == instruction.op1_register();
        is_load
            && instruction.op0_register().size() >= 4
            && instruction.op0_register().full_register() == argument
    };
    code.iter().rev().take(8).any(loads_argument) && code.iter().all(is_plausible)
}

/// Whether a program could contain this instruction. Half of those in random bytes fail this test.
fn is_plausible(instruction: &Instruction) -> bool {
    use Mnemonic::*;
    let is_obsolete = matches!(
        instruction.mnemonic(),
        Cmc | Clc
            | Stc
            | Std
            | Enter
            | Int
            | Int1
            | Iretd
            | Retf
            | Xlatb
            | Lahf
            | Sahf
            | Wait
            | Loop
            | Loope
            | Loopne
            | Jrcxz
            | Jo
            | Jno
            | Jp
            | Jnp
            | Rcl
            | Rcr
    );
    let has_wild_address = instruction.op_kinds().any(|kind| kind == OpKind::Memory)
        && !instruction.is_ip_rel_memory_operand()
        && (instruction.memory_displacement64() as i64).unsigned_abs() >= 1 << 26;
    let is_privileged = instruction.is_privileged() && instruction.mnemonic() != Hlt;
    let is_bare_string = instruction.is_string_instruction() && !instruction.has_rep_prefix();
    !(instruction.is_invalid()
        || is_privileged
        || is_obsolete
        || has_wild_address
        || is_bare_string)
}

/// Executes the next instruction if it is sensitive, with or without a patch. Returns whether it
/// was. Random values come from `turn`, and so from the seed.
pub(crate) fn emulate(
    mut code: [u8; CODE_SIZE],
    registers: &mut Registers,
    turn: &mut Turn,
) -> bool {
    // Undo the patch. Prefixes may precede it.
    if let Some(first) = code.iter_mut().find(|byte| matches!(**byte, PATCH | ESCAPE)) {
        *first = ESCAPE;
    }

    // A process executes dozens of these at its start. The decoder has static tables, for which a
    // worker would have to leave its stub.
    if code.starts_with(&CPUID) {
        emulate_cpuid(registers, CPUID.len());
        return true;
    }

    let Some(instruction) = decode(&code, 0, 0).find(is_emulated) else { return false };
    if instruction.mnemonic() == Mnemonic::Cpuid {
        emulate_cpuid(registers, instruction.len());
        return true;
    }
    let old = registers.0;
    let target = instruction.op0_register();
    let mut set = |register: Register, value: u64| {
        // A 16-bit write keeps the rest of the register, and a 32-bit one clears it.
        let kept = if register.size() == 2 { old[index(register)] & !0xffff } else { 0 };
        registers.0[index(register)] = kept | value & u64::MAX >> (64 - 8 * register.size());
    };

    let mut flags = old[Registers::FLAGS];
    match instruction.mnemonic() {
        Mnemonic::Xgetbv => {
            set(Register::EAX, cpuid::XCR0.into());
            set(Register::EDX, 0);
        }
        Mnemonic::Rdpid => set(target, 0),
        Mnemonic::Lsl if old[index(instruction.op1_register())] as u16 == CORE_SELECTOR => {
            set(target, 0);
            flags |= ZERO_FLAG;
        }
        Mnemonic::Lsl => flags &= !ZERO_FLAG,
        _ => {
            // `rdrand` and `rdseed` report their success in the carry flag.
            set(target, turn.draw());
            flags = flags & !STATUS_FLAGS | CARRY_FLAG;
        }
    }

    registers.0[Registers::FLAGS] = flags;
    registers.0[Registers::PC] += instruction.len() as u64;
    true
}

/// `size` includes the prefixes of the instruction.
fn emulate_cpuid(Registers(registers): &mut Registers, size: usize) {
    let values = cpuid::answer(registers[Registers::RAX] as u32, registers[Registers::RCX] as u32);
    let targets = [Registers::RAX, Registers::RBX, Registers::RCX, Registers::RDX];
    for (target, value) in targets.into_iter().zip(values) {
        registers[target] = value.into();
    }
    registers[Registers::PC] += size as u64;
}

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    /// A random table has one match in 64 KiB, so these stand for 1 GiB of tables.
    #[test]
    fn matches_in_random_tables_are_not_taken_for_code() {
        for table in 0..16_384u64 {
            let words = (0..20).map(|word| xxh3_64(&(table << 8 | word).to_le_bytes()));
            let mut bytes: Vec<u8> = words.flat_map(u64::to_le_bytes).collect();
            bytes[LEAD_IN..][..2].copy_from_slice(&[ESCAPE, 0xa2]);
            assert!(!is_query(&bytes, 0, LEAD_IN), "table {table}");
        }
    }
}
