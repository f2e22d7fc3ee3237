//! The registers of x86-64, in the order that gdb expects on Linux.

use gdbstub::arch::{self, Arch};
use protosim_kernel::platform::Registers as R;

/// Offsets in the area of `fxsave`.
const MXCSR: usize = 24;
const X87: usize = 32;
const SSE: usize = 160;

pub(super) enum X86_64 {}

impl Arch for X86_64 {
    type Usize = u64;
    type Registers = Packet;
    type BreakpointKind = usize;
    type RegId = ();

    fn target_description_xml() -> Option<&'static str> {
        Some("<target><architecture>i386:x86-64</architecture><osabi>GNU/Linux</osabi></target>")
    }
}

/// The reply to `g`. A missing byte is unavailable.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Packet {
    address: u64,
    bytes: Vec<Option<u8>>,
}

impl Packet {
    pub(super) fn new(R(registers): &R, vectors: &[u8]) -> Self {
        const SEGMENTS: [u32; 6] = [0x33, 0x2b, 0, 0, 0, 0];
        const X87_CONTROL_SIZE: usize = 32;
        const NO_SYSCALL: u64 = u64::MAX;
        let first = [R::RAX, R::RBX, R::RCX, R::RDX, R::RSI, R::RDI, R::RBP, R::RSP];
        let general = first.into_iter().chain(R::R8..R::R8 + 8).chain([R::RIP]);
        let mut before = Vec::from_iter(general.flat_map(|index| registers[index].to_le_bytes()));
        before.extend(&registers[R::FLAGS].to_le_bytes()[..4]);
        before.extend(SEGMENTS.map(u32::to_le_bytes).as_flattened());
        before.extend(vectors[X87..SSE].chunks(16).flat_map(|slot| &slot[..10]));
        let last = [NO_SYSCALL, registers[R::FS_BASE], registers[R::GS_BASE]].map(u64::to_le_bytes);
        let after =
            [&vectors[SSE..][..16 * 16], &vectors[MXCSR..][..4], last.as_flattened()].concat();
        let bytes = before.into_iter().map(Some).chain([None; X87_CONTROL_SIZE]);
        Self {
            address: registers[R::RIP],
            bytes: bytes.chain(after.into_iter().map(Some)).collect(),
        }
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
