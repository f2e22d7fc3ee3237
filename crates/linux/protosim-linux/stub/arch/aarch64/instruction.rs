//! The instructions of ARM64 that cannot simply be moved. The stub and the simulator both compile
//! this file.
//!
//! The stub takes a single step by running a copy of the instruction elsewhere. `Flow` says what it
//! must correct for that. The simulator uses the same decoder to find calls, and safe places for
//! breakpoints.

use core::arch::asm;

/// The most bytes from an exclusive load to its store. Arm guarantees no progress beyond that.
pub(crate) const EXCLUSIVE_MAX: u64 = 128;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Instruction(pub(crate) u32);

/// How an instruction depends on its own address. Distances are in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flow {
    Plain,
    Jump(i64),
    /// To the address in this register.
    JumpTo(usize),
    /// A conditional jump, with the number of bits that hold its distance.
    Branch(i64, u32),
    /// `adr` and `adrp`.
    Address(i64),
    Page(i64),
    /// A load from the code.
    Constant(i64),
    ExclusiveLoad,
    ExclusiveStore,
}

impl Instruction {
    pub(crate) const BREAKPOINT: Self = Self(0xd420_0000);

    /// A bit field, counted from the least significant bit.
    pub(crate) const fn bits(self, first: u32, count: u32) -> u32 {
        self.0 >> first & !(u32::MAX << count)
    }

    pub(crate) const fn bit(self, index: u32) -> bool {
        self.bits(index, 1) == 1
    }

    /// A bit field with sign extension.
    pub(crate) const fn signed(self, first: u32, count: u32) -> i64 {
        (self.bits(first, count) as i64) << (64 - count) >> (64 - count)
    }

    /// The register that holds its address.
    pub(crate) const fn base(self) -> usize {
        self.bits(5, 5) as usize
    }

    /// Writes its result. The register 31 discards it.
    pub(crate) fn set_target(self, registers: &mut [u64], value: u64) {
        if let target @ ..31 = self.bits(0, 5) {
            registers[target as usize] = value;
        }
    }

    /// Whether a jump leaves its return address in the link register.
    pub(crate) const fn is_call(self) -> bool {
        self.bit(if self.bit(30) { 21 } else { 31 })
    }

    const fn is(self, mask: u32, pattern: u32) -> bool {
        self.0 & mask == pattern
    }

    pub(crate) const fn flow(self) -> Flow {
        let near = 4 * self.signed(5, 19);
        let low = self.bits(29, 2) as i64;
        let is_exclusive = self.is(0x3f80_0000, 0x0800_0000) && (self.bit(31) || !self.bit(21));
        match () {
            () if self.is(0x7c00_0000, 0x1400_0000) => Flow::Jump(4 * self.signed(0, 26)), // b, bl
            () if self.is(0xffff_fbff, 0xd65f_0bff) => Flow::JumpTo(30), // retaa, retab
            () if self.is(0xfe9f_0000, 0xd61f_0000) => Flow::JumpTo(self.base()), // br, blr, ret
            () if self.is(0xff00_0000, 0x5400_0000) => Flow::Branch(near, 19), // b.cond
            () if self.is(0x7e00_0000, 0x3400_0000) => Flow::Branch(near, 19), // cbz, cbnz
            () if self.is(0x7e00_0000, 0x3600_0000) => Flow::Branch(4 * self.signed(5, 14), 14), // tbz
            () if self.is(0x9f00_0000, 0x1000_0000) => Flow::Address(near + low),
            () if self.is(0x9f00_0000, 0x9000_0000) => Flow::Page((near + low) << 12),
            () if self.is(0x3b00_0000, 0x1800_0000) => Flow::Constant(near),
            () if is_exclusive && self.bit(22) => Flow::ExclusiveLoad,
            () if is_exclusive => Flow::ExclusiveStore,
            () => Flow::Plain,
        }
    }
}

/// Makes the cache of instructions agree with memory that has just been written.
///
/// # Safety
///
/// The range must be readable.
pub(crate) unsafe fn publish(start: u64, length: u64) {
    const LINE: u64 = 64;
    let end = if length == 0 { 0 } else { start + length };
    let lines = (start - start % LINE..end).step_by(LINE as usize);
    // SAFETY: these change no memory, and the caller vouches for the addresses.
    unsafe {
        // Write the data cache back, and only then discard the cached instructions.
        for line in lines.clone() {
            asm!("dc cvau, {}", in(reg) line);
        }
        asm!("dsb ish");
        for line in lines {
            asm!("ic ivau, {}", in(reg) line);
        }
        asm!("dsb ish", "isb");
    }
}
