//! The ARM64 registers in gdb's order: `x0` to `x30`, `sp`, `pc`, `cpsr`, and the vector state.
//!
//! The gdb server names the CPU with `DESCRIPTION`, and answers a request for all registers with
//! `encode`.

use protosim_kernel::platform::Registers as R;

pub(super) const DESCRIPTION: &str =
    "<target><architecture>aarch64</architecture><osabi>GNU/Linux</osabi></target>";

/// The size of 32 vector registers, `fpsr` and `fpcr`.
const VECTORS_SIZE: usize = 32 * 16 + 8;

/// `vectors` has the layout of `user_fpsimd_state`. `None` would mark a byte as unavailable, but
/// all are known here.
pub(super) fn encode(R(registers): &R, vectors: &[u8]) -> Vec<Option<u8>> {
    let mut bytes = Vec::from_iter(registers[..=R::PC].iter().flat_map(|word| word.to_le_bytes()));
    bytes.extend(&registers[R::FLAGS].to_le_bytes()[..4]);
    bytes.extend(&vectors[..VECTORS_SIZE]);
    bytes.into_iter().map(Some).collect()
}
