//! The ARM64 registers in gdb's order: `x0` to `x30`, `sp`, `pc`, `cpsr`, and the vector state.

use protosim_kernel::platform::Registers as R;

pub(super) const DESCRIPTION: &str =
    "<target><architecture>aarch64</architecture><osabi>GNU/Linux</osabi></target>";

/// The size of 32 vector registers, `fpsr` and `fpcr`.
const VECTORS_SIZE: usize = 32 * 16 + 8;

pub(super) fn encode(R(registers): &R, vectors: &[u8]) -> Vec<Option<u8>> {
    let mut bytes = Vec::from_iter(registers[..=R::PC].iter().flat_map(|word| word.to_le_bytes()));
    bytes.extend(&registers[R::FLAGS].to_le_bytes()[..4]);
    bytes.extend(&vectors[..VECTORS_SIZE]);
    bytes.into_iter().map(Some).collect()
}
