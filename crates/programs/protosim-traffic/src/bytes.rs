//! Reads the fields of binary formats. The data comes from programs under test, so every read can
//! fail, and none panics.

/// The bytes that have not been read yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn take(&mut self, count: impl TryInto<usize>) -> Option<&'a [u8]> {
        self.0.split_off(..count.try_into().ok()?)
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    pub(crate) fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    /// An unsigned integer of up to eight bytes.
    pub(crate) fn big_endian(&mut self, size: usize) -> Option<u64> {
        Some(self.take(size)?.iter().fold(0, |value, byte| value << 8 | u64::from(*byte)))
    }

    /// An unsigned integer of up to eight bytes.
    pub(crate) fn little_endian(&mut self, size: usize) -> Option<u64> {
        Some(self.take(size)?.iter().rfold(0, |value, byte| value << 8 | u64::from(*byte)))
    }

    /// The bytes before the next `end`, which is consumed too.
    pub(crate) fn until(&mut self, end: u8) -> Option<&'a [u8]> {
        let bytes = self.take(self.0.iter().position(|byte| *byte == end)?)?;
        self.byte()?;
        Some(bytes)
    }

    pub(crate) fn c_string(&mut self) -> Option<String> {
        self.until(0).map(lossy)
    }
}

/// Interprets the low `size` bytes, from one to eight, as two's complement.
pub(crate) const fn sign_extend(value: u64, size: usize) -> i64 {
    let unused_bits = 64 - 8 * size;
    (value << unused_bits).cast_signed() >> unused_bits
}

pub(crate) fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    let nibbles = bytes.iter().flat_map(|byte| [byte >> 4, byte & 0xf]);
    nibbles.filter_map(|nibble| char::from_digit(nibble.into(), 16)).collect()
}

/// The bytes as text, unless they look like binary data.
pub(crate) fn printable(bytes: &[u8]) -> Option<&str> {
    if bytes.iter().any(|byte| byte.is_ascii_control() && !byte.is_ascii_whitespace()) {
        return None;
    }
    str::from_utf8(bytes).ok()
}

/// Text as it is, and binary data in PostgreSQL's notation.
pub(crate) fn text_or_hex(bytes: &[u8]) -> String {
    printable(bytes).map_or_else(|| format!("\\x{}", hex(bytes)), str::to_owned)
}
