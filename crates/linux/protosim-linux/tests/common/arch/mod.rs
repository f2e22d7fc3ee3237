//! Selects the CPU-specific helpers of the programs that tests run on simulated machines: raw
//! system calls, faulting instructions and spin loops.

#![expect(dead_code, reason = "each test uses a part")]

cfg_select! {
    target_arch = "aarch64" => {
        mod aarch64;
        pub(crate) use self::aarch64::*;
    }
    _ => {
        mod x86_64;
        pub(crate) use self::x86_64::*;
    }
}
