//! Decodes which memory an instruction reads and writes, for watchpoints and for surveys. The
//! classes and bit fields are those of the section "Loads and Stores" in Arm's index by encoding.

use protosim_kernel::platform::{Access, Registers};

use super::Instruction;

/// The use of memory, relative to the base register.
#[derive(Clone, Copy, Debug)]
pub(super) struct Operand {
    /// In bytes. `None` if the offset is in an index register.
    pub(super) offset: Option<i64>,
    /// The number of bytes that the instruction accesses.
    size: u64,
    reads: bool,
    writes: bool,
    pub(super) is_atomic: bool,
}

/// `None` unless the instruction is a load or a store.
pub(super) fn operand(instruction: Instruction) -> Option<Operand> {
    let scale = instruction.bits(30, 2);
    let is_vector = instruction.bit(26);
    let loads = instruction.bit(22);
    let plain = |offset, size, reads: bool| Operand {
        offset,
        size,
        reads,
        writes: !reads,
        is_atomic: false,
    };

    let atomic =
        |size, reads, writes| Operand { offset: Some(0), size, reads, writes, is_atomic: true };
    Some(match instruction.bits(27, 3) {
        _ if instruction.bit(25) => return None,
        0b001 if is_vector => plain(Some(0), structure_size(instruction), loads),
        // Exclusive and ordered ones, and compare-and-swap.
        0b001 => {
            let is_pair = instruction.bit(21) && !instruction.bit(23);
            let swaps = instruction.bit(21) && (instruction.bit(23) || !instruction.bit(31));
            atomic(
                if is_pair { 8 << (scale & 1) } else { 1 << scale },
                loads || swaps,
                !loads || swaps,
            )
        }
        // Pairs.
        0b101 => {
            let scale = 2 + if is_vector { scale } else { scale / 2 };
            let is_post_indexed = instruction.bits(23, 2) == 1;
            plain(
                Some(if is_post_indexed { 0 } else { instruction.signed(15, 7) << scale }),
                2 << scale,
                loads,
            )
        }
        // Atomic read-modify-write operations, and `ldapr`.
        0b111 if !instruction.bit(24) && instruction.bit(21) && instruction.bits(10, 2) == 0 => {
            let only_acquires = instruction.bits(12, 4) == 0b1100;
            atomic(1 << scale, true, !only_acquires)
        }
        // Prefetches.
        0b111 if !is_vector && scale == 3 && instruction.bit(23) => return None,
        // Single registers. The offset is scaled, in a register, added afterwards, or unscaled.
        0b111 => {
            let scale = if is_vector && instruction.bit(23) { 4 } else { scale };
            let offset = match (instruction.bit(24), instruction.bit(21), instruction.bits(10, 2)) {
                (true, ..) => Some((instruction.bits(10, 12) << scale).into()),
                (_, true, _) => None,
                (.., 1) => Some(0),
                _ => Some(instruction.signed(12, 9)),
            };
            plain(offset, 1 << scale, loads || !is_vector && instruction.bit(23))
        }
        _ => return None,
    })
}

/// The bytes of `ld1` to `ld4`, and of their stores.
fn structure_size(instruction: Instruction) -> u64 {
    if !instruction.bit(24) {
        let registers = match instruction.bits(12, 4) {
            0..4 => 4,
            4..7 => 3,
            7 => 1,
            _ => 2,
        };
        return registers << (3 + instruction.bits(30, 1));
    }

    let scale = match instruction.bits(14, 2) {
        2 => 2 + instruction.bits(10, 1),
        3 => instruction.bits(10, 2),
        scale => scale,
    };
    u64::from(1 + 2 * instruction.bits(13, 1) + instruction.bits(21, 1)) << scale
}

/// The accesses of the next single step. Those of constants in the code are missing.
pub(crate) fn accesses(code: &[u8], Registers(registers): &Registers) -> Vec<Access> {
    let instruction = Instruction::at(code, 0);
    let Some(Operand { offset, size, reads, writes, .. }) = operand(instruction) else {
        return Vec::new();
    };

    let offset = offset.unwrap_or_else(|| {
        // As an index, register 31 is zero. `uxtw` and `sxtw` use only the lower half.
        let index =
            registers[..Registers::SP].get(instruction.bits(16, 5) as usize).copied().unwrap_or(0);
        let index = match instruction.bits(13, 3) {
            0b010 => (index as u32).into(),
            0b110 => (index as i32).into(),
            _ => index as i64,
        };
        index << if instruction.bit(12) { size.ilog2() } else { 0 }
    });
    let start = registers[instruction.base()].wrapping_add_signed(offset);
    vec![Access { range: start..start.saturating_add(size), reads, writes }]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The assembler encodes each instruction. `x1` is 1000, and `x2` is -2.
    macro_rules! check {
        ($($text:literal => $expected:literal,)*) => {$(
            let word: u32;
            // SAFETY: this only reads the instruction, and jumps over it.
            unsafe {
                std::arch::asm!(".arch armv8.3-a", "ldr {:w}, 2f", "b 3f", "2:", $text, "3:", out(reg) word);
            }
            assert_eq!(describe(word), $expected, $text);
        )*};
    }

    fn describe(word: u32) -> String {
        let mut registers = Registers([0; _]);
        registers.0[1] = 1000;
        registers.0[2] = -2_i64 as u64;
        let describe = |Access { range, reads, writes }| {
            format!("{}{} {range:?}", &"r"[..usize::from(reads)], &"w"[..usize::from(writes)])
        };
        accesses(&word.to_le_bytes(), &registers).into_iter().map(describe).collect()
    }

    #[test]
    fn each_class_has_its_address_and_its_size() {
        check! {
            "ldr x0, [x1, 16]" => "r 1016..1024",
            "ldrsh x0, [x1, -3]" => "r 997..999",
            "strb w0, [x1], 5" => "w 1000..1001",
            "str q0, [x1, 32]" => "w 1032..1048",
            "ldr w0, [x1, w2, sxtw 2]" => "r 992..996",
            "stp x3, x4, [x1, -16]!" => "w 984..1000",
            "ldp q0, q1, [x1], 32" => "r 1000..1032",
            "stlr w0, [x1]" => "w 1000..1004",
            "ldaxp x3, x4, [x1]" => "r 1000..1016",
            "ldapr x0, [x1]" => "r 1000..1008",
            "casal w3, w4, [x1]" => "rw 1000..1004",
            "casp x4, x5, x6, x7, [x1]" => "rw 1000..1016",
            "ldaddal x3, x4, [x1]" => "rw 1000..1008",
            "st1 {{v0.16b, v1.16b}}, [x1]" => "w 1000..1032",
            "ld2 {{v0.d, v1.d}}[1], [x1]" => "r 1000..1016",
            "prfm pldl1keep, [x1]" => "",
            "add x0, x1, x2" => "",
        }
    }
}
