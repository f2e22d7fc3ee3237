//! Reads the data structures of a language runtime from the memory of the calling process.
//!
//! A program can overwrite them, so no pointer is trusted: an invalid one yields `None`. Unlike
//! the reads of a syscall, these are not cached.

use crate::abi::*;
use crate::call::Call;

/// Longer C strings are truncated.
const STRING_MAX: u64 = 512;

pub(in crate::process) fn bytes(call: &mut Call<'_>, address: u64, length: u64) -> Option<Vec<u8>> {
    call.kernel.tasks.memory(call.space).check_readable(address, length).ok()?;
    let mut bytes = vec![0; length as usize];
    if length > 0 {
        call.platform.read(call.space, address, &mut bytes);
    }
    Some(bytes)
}

/// An unsigned field of `size` bytes, at an offset in a structure.
pub(super) fn number(call: &mut Call<'_>, base: u64, offset: u64, size: u64) -> Option<u64> {
    let bytes = bytes(call, base.checked_add(offset)?, size)?;
    Some(bytes.iter().rfold(0, |number, byte| number << 8 | u64::from(*byte)))
}

/// A pointer, or any other field of 64 bits.
pub(super) fn word(call: &mut Call<'_>, base: u64, offset: u64) -> Option<u64> {
    number(call, base, offset, 8)
}

pub(super) fn words(call: &mut Call<'_>, address: u64, count: u64) -> Option<Vec<u64>> {
    let bytes = bytes(call, address, count.checked_mul(8)?)?;
    Some(bytes.as_chunks().0.iter().map(|word| u64::from_le_bytes(*word)).collect())
}

pub(in crate::process) fn c_string(call: &mut Call<'_>, address: u64) -> Option<String> {
    // The next page may be unmapped, so it is read only if the string continues there.
    let mut text = bytes(call, address, STRING_MAX.min(PAGE - address % PAGE))?;
    if !text.contains(&0) {
        let length = text.len() as u64;
        text.extend(bytes(call, address + length, STRING_MAX - length)?);
    }
    let text = text.split(|byte| *byte == 0).next()?;
    Some(String::from_utf8_lossy(text).into_owned())
}
