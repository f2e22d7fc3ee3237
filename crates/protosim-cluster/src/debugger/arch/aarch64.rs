//! The registers of ARM64.

use protosim_kernel::platform::Registers as R;

pub(super) const DESCRIPTION: &str =
    "<target><architecture>aarch64</architecture><osabi>GNU/Linux</osabi></target>";

/// That of 32 vectors, and of their words for status and control.
const VECTORS_SIZE: usize = 32 * 16 + 8;

pub(super) fn encode(R(registers): &R, vectors: &[u8]) -> Vec<Option<u8>> {
    let mut bytes = Vec::from_iter(registers[..=R::PC].iter().flat_map(|it| it.to_le_bytes()));
    bytes.extend(&registers[R::FLAGS].to_le_bytes()[..4]);
    bytes.extend(&vectors[..VECTORS_SIZE]);
    bytes.into_iter().map(Some).collect()
}
