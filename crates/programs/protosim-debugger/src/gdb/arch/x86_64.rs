//! The x86-64 registers in gdb's order.
//!
//! The gdb server names the CPU with `DESCRIPTION`. That lists no registers, so gdb assumes its
//! default layout for Linux, which `encode` produces when gdb reads the registers of a thread.

use protosim_kernel::platform::Registers as R;

/// Offsets in the area of `fxsave`.
const MXCSR: usize = 24;
const X87: usize = 32;
const SSE: usize = 160;

pub(super) const DESCRIPTION: &str =
    "<target><architecture>i386:x86-64</architecture><osabi>GNU/Linux</osabi></target>";

/// `cs`, `ss`, `ds`, `es`, `fs` and `gs`, as in every 64-bit Linux process.
const SEGMENTS: [u32; 6] = [0x33, 0x2b, 0, 0, 0, 0];

/// The size of the x87 control registers, which are reported as unavailable.
const X87_CONTROL_SIZE: usize = 32;

/// The value of `orig_rax` outside a system call.
const NO_SYSCALL: u64 = u64::MAX;

/// `vectors` has the layout of `fxsave`. A byte of the result is `None` if it is unavailable.
pub(super) fn encode(R(registers): &R, vectors: &[u8]) -> Vec<Option<u8>> {
    let mut bytes = Vec::new();
    let named = [R::RAX, R::RBX, R::RCX, R::RDX, R::RSI, R::RDI, R::FP, R::SP];
    for index in named.into_iter().chain(R::R8..R::R8 + 8).chain([R::PC]) {
        append(&mut bytes, &registers[index].to_le_bytes());
    }
    append(&mut bytes, &registers[R::FLAGS].to_le_bytes()[..4]);
    append(&mut bytes, SEGMENTS.map(u32::to_le_bytes).as_flattened());

    // Each 80-bit x87 register is padded to 16 bytes.
    for slot in vectors[X87..SSE].chunks(16) {
        append(&mut bytes, &slot[..10]);
    }
    bytes.extend([None; X87_CONTROL_SIZE]);
    // `xmm0` to `xmm15`.
    append(&mut bytes, &vectors[SSE..][..16 * 16]);
    append(&mut bytes, &vectors[MXCSR..][..4]);

    for word in [NO_SYSCALL, registers[R::FS_BASE], registers[R::GS_BASE]] {
        append(&mut bytes, &word.to_le_bytes());
    }
    bytes
}

fn append(bytes: &mut Vec<Option<u8>>, available: &[u8]) {
    bytes.extend(available.iter().copied().map(Some));
}
