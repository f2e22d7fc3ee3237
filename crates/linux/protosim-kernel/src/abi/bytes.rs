//! Conversions between values and the bytes of C types, in little-endian order.
//!
//! Handlers use these to exchange data with guest memory, without `unsafe` code. [`Layout`] is for
//! structures of a fixed size. [`Record`] writes, and [`Fields`] reads, messages of variable
//! length.

/// A C type of a fixed size.
pub(crate) trait Layout: Copy {
    const SIZE: usize;
    const ZERO: Self;

    /// Appends exactly [`Self::SIZE`] bytes.
    fn encode(self, bytes: &mut Vec<u8>);

    /// Takes a value from the start of `bytes`, which must be long enough.
    fn decode(bytes: &mut &[u8]) -> Self;

    fn to_bytes(self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(Self::SIZE);
        self.encode(&mut bytes);
        bytes
    }

    fn from_bytes(mut bytes: &[u8]) -> Self {
        Self::decode(&mut bytes)
    }
}

macro_rules! integers {
    ($($type:ty),*) => {$(
        impl Layout for $type {
            const SIZE: usize = size_of::<Self>();
            const ZERO: Self = 0;

            fn encode(self, bytes: &mut Vec<u8>) {
                bytes.extend_from_slice(&self.to_le_bytes());
            }

            fn decode(bytes: &mut &[u8]) -> Self {
                Self::from_le_bytes(bytes.split_off(..Self::SIZE).unwrap_or_default().array_at(0))
            }
        }
    )*};
}
integers!(u8, u16, u32, u64, i32, i64);

impl<T: Layout, const N: usize> Layout for [T; N] {
    const SIZE: usize = N * T::SIZE;
    const ZERO: Self = [T::ZERO; N];

    fn encode(self, bytes: &mut Vec<u8>) {
        for item in self {
            item.encode(bytes);
        }
    }

    fn decode(bytes: &mut &[u8]) -> Self {
        std::array::from_fn(|_| T::decode(bytes))
    }
}

/// Declares structures whose fields follow each other without padding.
macro_rules! layout {
    ($($name:ident { $($field:ident: $type:ty),* })*) => {$(
        #[derive(Clone, Copy, Debug)]
        pub(crate) struct $name { $(pub(crate) $field: $type),* }

        impl $crate::abi::Layout for $name {
            const SIZE: usize = 0 $(+ <$type as $crate::abi::Layout>::SIZE)*;
            const ZERO: Self = Self { $($field: $crate::abi::Layout::ZERO),* };

            fn encode(self, bytes: &mut Vec<u8>) {
                $($crate::abi::Layout::encode(self.$field, bytes);)*
            }

            fn decode(bytes: &mut &[u8]) -> Self {
                Self { $($field: $crate::abi::Layout::decode(bytes)),* }
            }
        }
    )*};
}
pub(crate) use layout;

/// Builds a message of variable length, field by field.
#[derive(Debug, Default)]
pub(crate) struct Record {
    bytes: Vec<u8>,
}

impl Record {
    /// A message that starts with `bytes`.
    pub(crate) const fn new(bytes: Vec<u8>) -> Self {
        Self { bytes }
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(crate) const fn len(&self) -> usize {
        self.bytes.len()
    }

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
        self.bytes.extend_from_slice(bytes);
        self
    }

    /// Appends zeros until the message has `size` bytes. A longer message is truncated.
    pub(crate) fn padded(mut self, size: usize) -> Self {
        self.bytes.resize(size, 0);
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
}

impl Fields for [u8] {
    fn array_at<const N: usize>(&self, offset: usize) -> [u8; N] {
        *self[offset..].first_chunk().expect("the caller has read the whole structure")
    }
}
