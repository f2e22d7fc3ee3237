//! The bytes of C structures, as Linux on x86-64 has them.

use syscalls::Errno;

use crate::clock::{MICROSECOND, Nanos, SECOND};

pub(crate) const PAGE: u64 = 4096;

pub(crate) const O_ACCMODE: u32 = 3;
pub(crate) const O_RDONLY: u32 = 0;
pub(crate) const O_WRONLY: u32 = 1;
pub(crate) const O_RDWR: u32 = 2;
pub(crate) const O_APPEND: u32 = 0o2000;
pub(crate) const O_NONBLOCK: u32 = 0o4000;
pub(crate) const O_CLOEXEC: u32 = 0o2_000_000;

/// The user and the group of all processes. Many servers refuse to run as root.
pub(crate) const USER: u32 = 1000;

/// Builds a structure field by field, in little-endian order and without implicit padding.
#[derive(Debug, Default)]
pub(crate) struct Record(pub(crate) Vec<u8>);

impl Record {
    pub(crate) fn u16(self, value: u16) -> Self {
        self.bytes(&value.to_le_bytes())
    }

    pub(crate) fn u32(self, value: u32) -> Self {
        self.bytes(&value.to_le_bytes())
    }

    pub(crate) fn u64(self, value: u64) -> Self {
        self.bytes(&value.to_le_bytes())
    }

    pub(crate) fn bytes(mut self, bytes: &[u8]) -> Self {
        self.0.extend_from_slice(bytes);
        self
    }

    pub(crate) fn timespec(self, time: Nanos) -> Self {
        self.u64(time / SECOND).u64(time % SECOND)
    }

    pub(crate) fn timeval(self, time: Nanos) -> Self {
        self.u64(time / SECOND).u64(time % SECOND / MICROSECOND)
    }

    /// Appends zeros until the structure has `size` bytes.
    pub(crate) fn padded(mut self, size: usize) -> Self {
        self.0.resize(size, 0);
        self
    }
}

/// Reads the fields of a structure by their offsets in bytes.
pub(crate) trait Fields {
    fn array_at<const N: usize>(&self, offset: usize) -> [u8; N];

    fn u16_at(&self, offset: usize) -> u16 {
        u16::from_le_bytes(self.array_at(offset))
    }

    fn u32_at(&self, offset: usize) -> u32 {
        u32::from_le_bytes(self.array_at(offset))
    }

    fn u64_at(&self, offset: usize) -> u64 {
        u64::from_le_bytes(self.array_at(offset))
    }

    fn timespec_at(&self, offset: usize) -> Result<Nanos, Errno> {
        nanos(self.u64_at(offset), self.u64_at(offset + 8))
    }

    fn timeval_at(&self, offset: usize) -> Result<Nanos, Errno> {
        nanos(self.u64_at(offset), self.u64_at(offset + 8).saturating_mul(MICROSECOND))
    }
}

impl Fields for [u8] {
    fn array_at<const N: usize>(&self, offset: usize) -> [u8; N] {
        *self[offset..].first_chunk().expect("the caller has read the whole structure")
    }
}

/// Like Linux, this saturates at 292 years. So the sum of two times never overflows.
fn nanos(seconds: u64, fraction: u64) -> Result<Nanos, Errno> {
    if (seconds as i64) < 0 || fraction >= SECOND {
        return Err(Errno::EINVAL);
    }
    Ok(seconds.saturating_mul(SECOND).saturating_add(fraction).min(i64::MAX as u64))
}
