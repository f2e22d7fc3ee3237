//! The registers of the CPU, in the order that gdb expects on Linux.
//!
//! This adapts the simulated kernel's registers to the `gdbstub` library. `cpu` is the file for the
//! architecture of this build, with its description for gdb and the order of its bytes.

#[cfg_attr(target_arch = "aarch64", path = "aarch64.rs")]
#[cfg_attr(not(target_arch = "aarch64"), path = "x86_64.rs")]
mod cpu;

use gdbstub::arch::{self, Arch};
use protosim_kernel::platform::Registers;

pub(super) enum Cpu {}

impl Arch for Cpu {
    type Usize = u64;
    type Registers = Packet;
    type BreakpointKind = usize;
    type RegId = ();

    fn target_description_xml() -> Option<&'static str> {
        Some(cpu::DESCRIPTION)
    }
}

/// The reply to gdb's request `g`, which reads all registers. A missing byte is unavailable.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Packet {
    /// The program counter.
    address: u64,
    bytes: Vec<Option<u8>>,
}

impl Packet {
    pub(super) fn new(registers: &Registers, vectors: &[u8]) -> Self {
        Self { address: registers[Registers::PC], bytes: cpu::encode(registers, vectors) }
    }
}

impl arch::Registers for Packet {
    type ProgramCounter = u64;

    fn pc(&self) -> u64 {
        self.address
    }

    fn gdb_serialize(&self, write_byte: impl FnMut(Option<u8>)) {
        self.bytes.iter().copied().for_each(write_byte);
    }

    /// The target refuses all writes.
    fn gdb_deserialize(&mut self, _: &[u8]) -> Result<(), ()> {
        Ok(())
    }
}
