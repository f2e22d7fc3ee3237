//! What guests need that depends on the CPU.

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
