//! The programs with which the tests examine the simulated x86-64 CPU, and what they must print on
//! every host.

use std::arch::x86_64::{__cpuid_count, CpuidResult};
use std::arch::{asm, naked_asm};

pub(super) const EXAMINED: &str = include_str!("x86_64.txt");
pub(super) const GENERATED: &str = "trap flag 0 model 306c3 left 0\n";
pub(super) const LOOK_ALIKES: &str = "f0c70fd0010fa20f 306c30000a20f\n";

pub(super) fn examine(_: &[String]) {
    for leaf in (0..0x20).chain(0x4000_0000..0x4000_0002).chain(0x8000_0000..0x8000_0020) {
        for subleaf in 0..if matches!(leaf, 4 | 7 | 0xd) { 20 } else { 1 } {
            let CpuidResult { eax, ebx, ecx, edx } = __cpuid_count(leaf, subleaf);
            if eax | ebx | ecx | edx != 0 {
                println!("cpuid {leaf:08x}.{subleaf} {eax:08x} {ebx:08x} {ecx:08x} {edx:08x}");
            }
        }
    }
    let [mut xgetbv, mut rdpid, mut lsl, mut rdtscp] = [u64::MAX; 4];
    unsafe {
        asm!("xgetbv", in("ecx") 0, inout("rax") xgetbv, out("edx") _);
        asm!("rdpid r9", inout("r9") rdpid);
        asm!("lsl {:e}, {:e}", inout(reg) lsl, in(reg) 0x7b);
        asm!("rdtscp", inout("rcx") rdtscp, out("eax") _, out("edx") _);
    }
    println!("xgetbv {xgetbv} rdpid {rdpid} lsl {lsl} rdtscp {rdtscp}");
    let auxiliary = [libc::AT_HWCAP2, libc::AT_MINSIGSTKSZ];
    println!("auxv {:?}", auxiliary.map(|key| unsafe { libc::getauxval(key) }));
    println!("libc's cache {}", unsafe { libc::sysconf(libc::_SC_LEVEL2_CACHE_SIZE) });
}

pub(super) fn draw(_: &[String]) {
    let [mut wide, mut half, mut narrow] = [u64::MAX; 3];
    let is_ready: u8;
    unsafe {
        asm!("rdrand r10", "rdseed esi", "clc", "rdrand dx", "setc {}", out(reg_byte) is_ready,
            inout("r10") wide, inout("rsi") half, inout("rdx") narrow);
    }
    assert_eq!((is_ready, half >> 32, narrow | 0xffff), (1, 0, u64::MAX));
    assert_ne!(wide as u32, half as u32);
    println!("drawn {wide} {half} {narrow}");
}

/// As the JVM does, it writes code to a page in which other code has run already.
pub(super) fn generate(_: &[String]) {
    // pushf; push ALIGNMENT_CHECK; popf; pushf; pop rax; popf; ret
    const FLAGS: &[u8] = &[0x9c, 0x68, 0, 0, 4, 0, 0x9d, 0x9c, 0x58, 0x9d, 0xc3];
    const MODEL: &[u8] = &[0x53, 0xb8, 1, 0, 0, 0, 0x0f, 0xa2, 0x5b, 0xc3]; // cpuid(1).eax
    const LONG_LOOP: &[u8] = &[0xb8, 0, 0, 0, 1, 0xff, 0xc8, 0x75, 0xfc, 0xc3];
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    let page = unsafe { libc::mmap(std::ptr::null_mut(), 4096, 7, flags, -1, 0) }.cast::<u8>();
    let [flags, model, left] = [FLAGS, MODEL, LONG_LOOP].map(|code| unsafe {
        page.copy_from(code.as_ptr(), code.len());
        std::mem::transmute::<*mut u8, extern "C" fn() -> u32>(page)()
    });
    println!("trap flag {} model {model:x} left {left}", flags >> 8 & 1);
}

/// Assembly without call frame information: a real `cpuid`, and a table with the same bytes.
#[unsafe(naked)]
extern "C" fn model_and_table() -> u64 {
    naked_asm!(
        "push rbx; mov eax, 1; cpuid; pop rbx",
        "shl rax, 32; or rax, [rip + 2f]; ret",
        ".fill 32, 1, 0",
        "2: .quad 0xa20f",
    )
}

pub(super) fn look_alikes(_: &[String]) {
    let constant: u64;
    unsafe { asm!("movabs {}, 0xf0c70fd0010fa20f", out(reg) constant) };
    println!("{constant:x} {:x}", model_and_table());
}
