//! The smallest shared library in which glibc, musl and Go find a platform's clock functions.

use super::*;
use crate::platform::{VDSO, VDSO_FUNCTIONS};

/// The offsets of the parts within the page, and their tags in the dynamic section.
const DYNAMIC: u64 = 0x100;
const HASH: [u64; 2] = [4, 0x200];
const SYMBOLS: [u64; 2] = [6, 0x300];
const VERSION: [u64; 2] = [0x6fff_fffc, 0x400];
const STRINGS: [u64; 2] = [5, 0x500];
const STRINGS_SIZE: [u64; 2] = [10, PAGE - STRINGS[1]];

/// The page at [`VDSO`].
#[must_use]
pub fn vdso_image() -> Vec<u8> {
    const GLOBAL_FUNCTION: u8 = 0x12;
    const VER_FLG_BASE: u16 = 1;
    let header = ElfHeader::new(ET_DYN, 2);
    let segment = |kind, flags, offset, size, align| ElfSegment {
        kind,
        flags,
        offset,
        address: offset,
        physical: offset,
        file_size: size,
        memory_size: size,
        align,
    };
    let dynamic = [HASH, STRINGS, SYMBOLS, STRINGS_SIZE, VERSION, [0; 2]].to_bytes();
    let segments = [
        segment(PT_LOAD, PF_R | PF_X, 0, PAGE, PAGE),
        segment(PT_DYNAMIC, PF_R, DYNAMIC, dynamic.len() as u64, 8),
    ];
    let mut symbols = ElfSymbol::ZERO.to_bytes();
    let mut strings = vec![0];
    for (text, address) in VDSO_NAMES.iter().zip(VDSO_FUNCTIONS) {
        let name = strings.len() as u32;
        let value = address - VDSO;
        ElfSymbol { name, info: GLOBAL_FUNCTION, other: 0, section: 1, value, size: 1 }
            .encode(&mut symbols);
        strings.extend(text.bytes().chain([0]));
    }
    let parts = [
        (0, [header.to_bytes(), segments.to_bytes()].concat()),
        (DYNAMIC, dynamic),
        // One bucket and four symbols, of which 1, 2 and 3 are its chain.
        (HASH[1], [1_u32, 4, 1, 0, 2, 3].to_bytes()),
        (SYMBOLS[1], symbols),
        // Only the base version, which matches any. Older releases of Go need the entry.
        (VERSION[1], [1, VER_FLG_BASE].to_bytes()),
        (STRINGS[1], strings),
    ];
    let append = |image: Record, (offset, bytes): (u64, Vec<u8>)| {
        image.padded(offset as usize).bytes(&bytes)
    };
    parts.into_iter().fold(Record::default(), append).padded(PAGE as usize).0
}
