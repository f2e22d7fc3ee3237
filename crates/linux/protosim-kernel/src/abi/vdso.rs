//! The vDSO: a minimal shared library in which glibc, musl and Go look up the clock functions.
//!
//! It has a symbol table but no code. The symbols point outside its page, to functions that the
//! platform provides. The platform maps the page into every address space. See `vdso(7)`.
//!
//! The *platform* is the layer that executes programs for this kernel. Its clock functions return
//! simulated time, whereas those in the host's own vDSO would reveal the real one.

use super::*;
use crate::platform::{VDSO, VDSO_FUNCTIONS};

// The offsets of the sections within the page.
const DYNAMIC: u64 = 0x100;
const HASH: u64 = 0x200;
const SYMBOLS: u64 = 0x300;
const VERSIONS: u64 = 0x400;
const STRINGS: u64 = 0x500;

// The tags of the dynamic section.
const DT_NULL: u64 = 0;
const DT_HASH: u64 = 4;
const DT_STRTAB: u64 = 5;
const DT_SYMTAB: u64 = 6;
const DT_STRSZ: u64 = 10;
const DT_VERDEF: u64 = 0x6fff_fffc;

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

    let dynamic = [
        [DT_HASH, HASH],
        [DT_STRTAB, STRINGS],
        [DT_SYMTAB, SYMBOLS],
        [DT_STRSZ, PAGE - STRINGS],
        [DT_VERDEF, VERSIONS],
        [DT_NULL, 0],
    ]
    .to_bytes();
    let segments = [
        segment(PT_LOAD, PF_R | PF_X, 0, PAGE, PAGE),
        segment(PT_DYNAMIC, PF_R, DYNAMIC, dynamic.len() as u64, 8),
    ];

    // ELF reserves the first entry of both tables.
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
        (HASH, [1_u32, 4, 1, 0, 2, 3].to_bytes()),
        (SYMBOLS, symbols),
        // Only the base version, which matches any. Older releases of Go need the entry.
        (VERSIONS, [1, VER_FLG_BASE].to_bytes()),
        (STRINGS, strings),
    ];
    let mut image = Record::default();
    for (offset, bytes) in parts {
        image = image.padded(offset as usize).bytes(&bytes);
    }
    image.padded(PAGE as usize).into_bytes()
}
