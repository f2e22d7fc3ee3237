//! The programs with which the tests examine the simulated ARM64 CPU, and what they must print on
//! every host.

use std::arch::{asm, global_asm, naked_asm};

pub(super) const EXAMINED: &str = include_str!("aarch64.txt");
pub(super) const GENERATED: &str = "model 413fd0c1 words [7, 9] left 0\n";
pub(super) const LOOK_ALIKES: &str = "413fd0c1d5380000\n";

pub(super) fn examine(_: &[String]) {
    macro_rules! show {
        ($($name:ident)*) => {$(
            let value: u64;
            unsafe { asm!(concat!("mrs {}, ", stringify!($name)), out(reg) value) };
            println!("{} {value:x}", stringify!($name));
        )*};
    }
    show!(midr_el1 mpidr_el1 revidr_el1 id_aa64pfr0_el1 id_aa64pfr1_el1 id_aa64isar0_el1);
    show!(id_aa64isar1_el1 id_aa64mmfr2_el1 ctr_el0 dczid_el0 cntfrq_el0);
    let mut pointer = 0x1000_u64;
    unsafe { asm!("pacia1716", inout("x17") pointer) };
    println!("signed pointer {pointer:x}");
    let auxiliary = [libc::AT_HWCAP, libc::AT_HWCAP2, libc::AT_MINSIGSTKSZ];
    println!("auxv {:x?}", auxiliary.map(|key| unsafe { libc::getauxval(key) }));
}

pub(super) fn draw(_: &[String]) {
    let (first, second, is_ready): (u64, u64, u64);
    unsafe {
        asm!("mrs {0}, s3_3_c2_c4_0", "cmp {0}, {0}", "mrs {1}, s3_3_c2_c4_1", "cset {2}, ne",
            out(reg) first, out(reg) second, out(reg) is_ready);
    }
    assert!(is_ready == 1 && first != second);
    println!("drawn {first} {second}");
}

// Each kind of instruction that a single step must move with care. It is data, so it has no patches.
global_asm!(
    ".pushsection .rodata; .balign 8; .globl TEMPLATE",
    "TEMPLATE: mov x7, lr; bl 4f; adr x1, 4f; blr x1; ldr x3, 5f",
    "  ldaxp x1, x2, [x0]; add x1, x1, x3; stlxp w4, x1, x2, [x0]; cbnz w4, 6f",
    "  mrs x0, midr_el1; tbnz x0, 1, 6f; mov x1, 1 << 24",
    "2: subs x1, x1, 1; b.ne 2b; ret x7",
    "4: ldr x1, [x0, 8]; add x1, x1, 4; str x1, [x0, 8]; ret",
    "6: udf 0; .balign 8",
    "5: .quad 6; .fill 64; .popsection",
);

pub(super) fn generate(_: &[String]) {
    unsafe extern "C" {
        static TEMPLATE: [u8; 128];
    }
    let (flags, mut words) = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS, 1 << 64 | 1);
    let result = unsafe {
        let page = libc::mmap(std::ptr::null_mut(), 4096, 3, flags, -1, 0);
        page.cast::<[u8; 128]>().write(TEMPLATE);
        libc::mprotect(page, 4096, 5);
        std::mem::transmute::<*mut libc::c_void, extern "C" fn(&mut u128) -> u128>(page)(&mut words)
    };
    println!(
        "model {:x} words [{}, {}] left {}",
        result as u64,
        words as u64,
        words >> 64,
        result >> 64
    );
}

/// Assembly without call frame information: a real `mrs`, and a table with the same bytes.
#[unsafe(naked)]
extern "C" fn model_and_table() -> u64 {
    naked_asm!(
        "mrs x0, midr_el1; ldr w1, 2f; orr x0, x1, x0, lsl 32; ret",
        "2: .word 0xd5380000; .fill 128"
    )
}

pub(super) fn look_alikes(_: &[String]) {
    println!("{:x}", model_and_table());
}
