//! Shared code of the targets: it adds valid checksums, so that the later checks run too.

use vsr_core::checksum::Checksum;

/// The bytes unchanged, and with the checksum of the next `size` bytes in the first sixteen.
pub fn raw_and_sealed(input: &[u8], size: impl Fn(&[u8]) -> usize) -> Vec<Vec<u8>> {
    let mut sealed = input.to_vec();
    let end = size(&sealed).clamp(16.min(sealed.len()), sealed.len());
    if end >= 16 {
        let checksum = Checksum::of(&sealed[16..end]);
        sealed[..16].copy_from_slice(&checksum.get().to_le_bytes());
    }
    vec![input.to_vec(), sealed]
}

/// Whether the first sixteen bytes are the checksum of the rest.
pub fn is_sealed(bytes: &[u8]) -> bool {
    bytes.len() >= 16 && Checksum::of(&bytes[16..]).get().to_le_bytes() == bytes[..16]
}
