//! What depends on the CPU: instructions, flags and stack frames. Both modules have the same items.
//!
//! This file re-exports the module of the target CPU, so that the code which runs, steps and
//! patches programs needs no `cfg`. It also has the types and helpers that are the same for both
//! CPUs.

cfg_select! {
    target_arch = "aarch64" => {
        mod aarch64;
        pub(crate) use self::aarch64::*;
    }
    _ => {
        mod x86_64;
        pub(crate) use self::x86_64::*;
    }
}

use protosim_kernel::platform::Registers;

use super::mailbox::STEP_FLAG;

/// The features of the simulated CPU, by whether the host has them.
#[derive(Debug, Default)]
pub(crate) struct CpuFeatures {
    pub(crate) present: Vec<&'static str>,
    pub(crate) missing: Vec<&'static str>,
}

impl CpuFeatures {
    fn add(&mut self, name: &'static str, is_present: bool) {
        if is_present {
            self.present.push(name);
        } else {
            self.missing.push(name);
        }
    }
}

/// How an instruction may interact with other threads, for the search for race conditions.
///
/// Offsets count from the start of the executable. Those outside the code assume that the file is
/// laid out as in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The instruction uses memory that may be outside its thread's stack.
    Access,
    Atomic,
    /// The instruction calls the function at this offset.
    Call(u64),
    /// The instruction calls the function whose address is stored at this offset.
    CallThrough(u64),
}

/// Makes the thread stop again after one instruction.
pub(super) const fn start_step(registers: &mut Registers) {
    registers.0[Registers::FLAGS] |= STEP_FLAG;
}

pub(super) const fn is_stepping(registers: &Registers) -> bool {
    registers.0[Registers::FLAGS] & STEP_FLAG != 0
}

/// The address of the breakpoint at which a thread has just stopped.
pub(super) const fn last_breakpoint(registers: &Registers) -> u64 {
    registers.0[Registers::PC].wrapping_sub(BREAKPOINT_ADVANCE)
}
