//! The smallest shared library in which glibc, musl and Go find the stub's clock functions.

use protosim_kernel::platform::VDSO;

const NAMES: [&str; 3] = ["__vdso_clock_gettime", "__vdso_gettimeofday", "__vdso_time"];

/// The offsets of the parts within the page.
const DYNAMIC: u64 = 0x100;
const HASH: u64 = 0x200;
const SYMBOLS: u64 = 0x300;
const VERSION: u64 = 0x400;
const STRINGS: u64 = 0x500;
pub(super) const SIZE: u64 = 0x1000;

/// The image for functions at these addresses, in the order of [`NAMES`].
pub(super) fn image(functions: [u64; 3]) -> Vec<u8> {
    let mut image = vec![0; SIZE as usize];
    let mut put = |offset: u64, words: &[u64]| {
        let bytes: Vec<u8> = words.iter().flat_map(|word| word.to_le_bytes()).collect();
        image[offset as usize..][..bytes.len()].copy_from_slice(&bytes);
    };
    // A shared object for x86-64, with two program headers of 56 bytes after the 64 of this header.
    put(0, &[0x01_0102_464c_457f, 0, 0x1_003e_0003, 0, 64, 0, 0x38_0040_0000_0000, 2]);
    put(64, &[0x5_0000_0001 /* load */, 0, 0, 0, SIZE, SIZE, SIZE]);
    put(120, &[0x4_0000_0002 /* dynamic */, DYNAMIC, DYNAMIC, DYNAMIC, 96, 96, 8]);
    put(DYNAMIC, &[4, HASH, 5, STRINGS, 6, SYMBOLS, 10, SIZE - STRINGS, 0x6fff_fffc, VERSION]);
    // One bucket, whose chain is 1, 2, 3.
    put(HASH, &[4 << 32 | 1, 1, 3 << 32 | 2]);
    // Only the base version, which matches any. Older releases of Go need the entry.
    put(VERSION, &[0x1_0001]);
    let mut strings = vec![0];
    for ((name, address), index) in NAMES.iter().zip(functions).zip(1..) {
        // A global function in section 1.
        put(SYMBOLS + 24 * index, &[0x1_0012 << 32 | strings.len() as u64, address - VDSO, 1]);
        strings.extend(name.bytes().chain([0]));
    }
    image[STRINGS as usize..][..strings.len()].copy_from_slice(&strings);
    image
}
