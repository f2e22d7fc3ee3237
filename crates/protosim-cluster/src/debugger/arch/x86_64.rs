//! The registers of x86-64.

use protosim_kernel::platform::Registers as R;

/// Offsets in the area of `fxsave`.
const MXCSR: usize = 24;
const X87: usize = 32;
const SSE: usize = 160;

pub(super) const DESCRIPTION: &str =
    "<target><architecture>i386:x86-64</architecture><osabi>GNU/Linux</osabi></target>";

pub(super) fn encode(R(registers): &R, vectors: &[u8]) -> Vec<Option<u8>> {
    const SEGMENTS: [u32; 6] = [0x33, 0x2b, 0, 0, 0, 0];
    const X87_CONTROL_SIZE: usize = 32;
    const NO_SYSCALL: u64 = u64::MAX;
    let first = [R::RAX, R::RBX, R::RCX, R::RDX, R::RSI, R::RDI, R::FP, R::SP];
    let general = first.into_iter().chain(R::R8..R::R8 + 8).chain([R::PC]);
    let mut before = Vec::from_iter(general.flat_map(|index| registers[index].to_le_bytes()));
    before.extend(&registers[R::FLAGS].to_le_bytes()[..4]);
    before.extend(SEGMENTS.map(u32::to_le_bytes).as_flattened());
    before.extend(vectors[X87..SSE].chunks(16).flat_map(|slot| &slot[..10]));
    let last = [NO_SYSCALL, registers[R::FS_BASE], registers[R::GS_BASE]].map(u64::to_le_bytes);
    let after = [&vectors[SSE..][..16 * 16], &vectors[MXCSR..][..4], last.as_flattened()].concat();
    let bytes = before.into_iter().map(Some).chain([None; X87_CONTROL_SIZE]);
    bytes.chain(after.into_iter().map(Some)).collect()
}
