//! The ARM64 code of the test programs: raw system calls, faulting instructions and spin loops.
//! `x86_64.rs` has the same functions.

#![expect(non_upper_case_globals, reason = "the names of libc")]

use std::arch::asm;

use libc::*;

pub(crate) const OWN_CALLS: &[c_long] = &[SYS_dup3, SYS_readlinkat];

/// The functions of libc stand in for the older calls, which this CPU lacks.
macro_rules! older {
    ($($number:ident $function:ident)*) => {
        #[expect(non_camel_case_types, reason = "the names of libc")]
        enum Older { $($function),* }
        $(pub(crate) const $number: c_long = c_long::MIN + Older::$function as c_long;)*

        pub(crate) fn call(number: c_long, [a, b, c, d, e, f]: [usize; 6]) -> c_long {
            type Function = extern "C" fn(usize, usize, usize) -> c_int;
            let function = match number {
                $($number => $function as *const (),)*
                _ => return unsafe { syscall(number, a, b, c, d, e, f) },
            };
            unsafe { std::mem::transmute::<*const (), Function>(function)(a, b, c).into() }
        }
    };
}

older! {
    SYS_access access SYS_chmod chmod SYS_chown chown SYS_creat creat SYS_eventfd eventfd
    SYS_fork fork SYS_link link SYS_mkdir mkdir SYS_mknod mknod SYS_open open SYS_poll poll
    SYS_readlink readlink SYS_rename rename SYS_rmdir rmdir SYS_symlink symlink SYS_unlink unlink
    SYS_utime utime SYS_utimes utimes
}

pub(crate) fn keep_across_call(mut value: f64, number: c_long, [first, second]: [i32; 2]) -> f64 {
    unsafe {
        asm!("svc 0", in("x8") number, inout("x0") first => _, in("x1") second, inout("v19") value)
    };
    value
}

pub(crate) fn clobber_vector() {
    unsafe { asm!("movi v19.16b, 255", out("v19") _) };
}

pub(crate) fn undefined_instruction() {
    unsafe { asm!("udf 0") };
}

pub(crate) fn breakpoint() {
    unsafe { asm!("brk 0") };
}

/// In nanoseconds, because the frequencies of real counters differ widely.
pub(crate) fn cycles() -> u64 {
    let (count, frequency): (u64, u64);
    unsafe { asm!("mrs {}, cntvct_el0", "mrs {}, cntfrq_el0", out(reg) count, out(reg) frequency) };
    (u128::from(count) * 1_000_000_000 / u128::from(frequency)) as u64
}

/// The class in the record that follows the vector registers.
pub(crate) fn exception(context: *const ucontext_t) -> i64 {
    unsafe { *(&raw const (*context).uc_mcontext).cast::<i64>().byte_add(288 + 528 + 8) >> 26 }
}

/// The loop looks the same at the end of each round. A stop between the exclusive load and its store
/// would keep it from ever getting there.
pub(crate) fn count_until(rounds: *mut u64, is_done: *mut bool) {
    unsafe {
        asm!("2: ldaxr x9, [{0}]", "add x9, x9, 1", "stlxr w10, x9, [{0}]", "cbnz w10, 2b",
            "ldrb w9, [{1}]", "cbz w9, 2b", in(reg) rounds, in(reg) is_done, out("x9") _, out("x10") _);
    }
}

pub(crate) fn interpret_until(is_done: *mut bool) {
    unsafe {
        asm!("adr x9, 3f", "2: br x9", "3: ldrb w10, [{}]", "tbz w10, 0, 2b",
            in(reg) is_done, out("x9") _, out("x10") _);
    }
}
