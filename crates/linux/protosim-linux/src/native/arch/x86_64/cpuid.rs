//! The CPU that programs see: a Haswell with one core, the same on all hosts.
//!
//! Programs choose their code by `cpuid`, so a run repeats elsewhere only if the answers are equal.
//! The model does not offer `rdrand`, or features that the host lacks.
//!
//! Each `cpuid` in a program is patched to fault, and its emulation calls `answer`. `features` lets
//! the simulator warn about a host that lacks a part of the model.

use std::arch::x86_64::{__cpuid_count, CpuidResult};
use std::sync::LazyLock;

use crate::native::arch::CpuFeatures;

/// The name of each feature in one register, and its bit.
type Features = &'static [(&'static str, u32)];

/// The features in `ecx` of CPUID leaf 1: the x86-64-v3 features, and AES.
const LEAF_1_ECX: Features = &[
    ("sse3", 0),
    ("pclmulqdq", 1),
    ("ssse3", 9),
    ("fma", 12),
    ("cx16", 13),
    ("sse4.1", 19),
    ("sse4.2", 20),
    ("movbe", 22),
    ("popcnt", 23),
    ("aes", 25),
    ("xsave", 26),
    ("osxsave", 27),
    ("avx", 28),
    ("f16c", 29),
];
const LEAF_7_EBX: Features = &[("bmi1", 3), ("avx2", 5), ("bmi2", 8)];
const EXTENDED_ECX: Features = &[("lahf", 0), ("lzcnt", 5)];
/// With `xsavec`, the dynamic linker does not store the registers of newer CPUs, which are unused.
const XSAVE_EAX: Features = &[("xsaveopt", 0), ("xsavec", 1)];

/// The registers that are enabled: those of x87, SSE and AVX.
pub(super) const XCR0: u32 = 0b111;

/// The real `xsave` also touches the areas of AVX-512 if the host has that, so they count.
const XSAVE_SIZE: u32 = 2688;

/// `rep movsb` is fast. This is only a hint, which no host needs to have.
const ERMS: u32 = 1 << 9;

/// The real answers that the model needs. In a virtual machine, each `cpuid` takes many
/// microseconds.
static REAL: LazyLock<[(Features, u32); 4]> = LazyLock::new(|| {
    [
        (LEAF_1_ECX, real(1, 0)[2]),
        (LEAF_7_EBX, real(7, 0)[1]),
        (EXTENDED_ECX, real(0x8000_0001, 0)[2]),
        (XSAVE_EAX, real(0xd, 1)[0]),
    ]
});

fn real(leaf: u32, subleaf: u32) -> [u32; 4] {
    let CpuidResult { eax, ebx, ecx, edx } = __cpuid_count(leaf, subleaf);
    [eax, ebx, ecx, edx]
}

/// The bits of those features that the host has. Never inlined: a worker must leave its stub to read
/// a static variable, and most leaves need none.
#[inline(never)]
fn offered(features: Features) -> u32 {
    let (_, bits) = REAL.iter().find(|(known, _)| *known == features).expect("all are listed");
    features.iter().map(|(_, bit)| bits & 1 << bit).sum()
}

/// Four registers with the bytes of `text` from `start` on.
fn text(text: &[u8], start: usize) -> [u32; 4] {
    let byte = |index| text.get(start + index).copied().unwrap_or(0);
    std::array::from_fn(|word| u32::from_le_bytes(std::array::from_fn(|n| byte(4 * word + n))))
}

/// `eax`, `ebx`, `ecx` and `edx`, as volume 2A of Intel's manual describes them.
pub(super) fn answer(leaf: u32, subleaf: u32) -> [u32; 4] {
    let cache =
        |kind_and_level, ways: u32, sets: u32| [kind_and_level, (ways - 1) << 22 | 63, sets - 1, 0];
    match (leaf, subleaf) {
        // The highest leaf, and the vendor.
        (0, _) => {
            let [ebx, edx, ecx, _] = text(b"GenuineIntel", 0);
            [0xd, ebx, ecx, edx]
        }
        // The model, one core with cache lines of 64 bytes, and the basic features.
        (1, _) => [0x306c3, 0x0001_0800, offered(LEAF_1_ECX), 0x078b_fbff],
        // The caches are described in leaf 4.
        (2, _) => [0x00ff_0001, 0, 0, 0],
        // 32 KiB each for data and instructions, 256 KiB of L2, and 8 MiB of L3.
        (4, 0) => cache(0x121, 8, 64),
        (4, 1) => cache(0x122, 8, 64),
        (4, 2) => cache(0x143, 8, 512),
        (4, 3) => cache(0x163, 16, 8192),
        (7, 0) => [0, offered(LEAF_7_EBX) | ERMS, 0, 0],
        // The topology: one thread in one core.
        (0xb, 0 | 1) => [0, 1, (subleaf + 1) << 8 | subleaf, 0],
        (0xb, _) => [0, 0, subleaf & 0xff, 0],
        // The XSAVE area.
        (0xd, 0) => [XCR0, XSAVE_SIZE, XSAVE_SIZE, 0],
        (0xd, 1) => [offered(XSAVE_EAX), XSAVE_SIZE, 0, 0],
        // The sizes and offsets of the parts.
        (0xd, 2) => [256, 576, 0, 0],
        (0xd, 3) => [64, 960, 0, 0],
        (0xd, 5) => [64, 1088, 0, 0],
        (0xd, 6) => [512, 1152, 0, 0],
        (0xd, 7) => [1024, 1664, 0, 0],
        // The highest extended leaf, the extended features, and the brand string.
        (0x8000_0000, _) => [0x8000_0008, 0, 0, 0],
        (0x8000_0001, _) => [0, 0, offered(EXTENDED_ECX), 0x2810_0800],
        (0x8000_0002..=0x8000_0004, _) => {
            text(b"Simulated processor @ 2.00GHz", 16 * (leaf - 0x8000_0002) as usize)
        }
        // The L2 cache again.
        (0x8000_0006, _) => [0, 0, 0x0100_6040, 0],
        // The time stamp counter has a constant rate.
        (0x8000_0007, _) => [0, 0, 0, 0x100],
        // Virtual addresses have 48 bits, and physical ones 39.
        (0x8000_0008, _) => [0x3027, 0, 0, 0],
        _ => [0; 4],
    }
}

/// The features of the model that the host has, and those that it lacks.
pub(crate) fn features() -> CpuFeatures {
    let mut result = CpuFeatures::default();
    for (features, bits) in *REAL {
        for (name, bit) in features {
            result.add(name, bits & 1 << bit != 0);
        }
    }
    result
}
