//! Compiles the stub: a static executable without libc, which the library embeds.
//!
//! Every simulated process starts as this executable, which passes its system calls to the
//! simulator. It is linked at fixed addresses, which a program cannot map. The script also
//! sets `cfg(native)` on the targets that can run programs, and builds nothing on the others.

#![expect(clippy::disallowed_methods, reason = "Cargo passes its settings in the environment")]

use std::env::var;
use std::process::Command;

#[expect(dead_code, reason = "only the addresses of the stub matter here")]
#[path = "stub/mailbox.rs"]
mod mailbox;

fn main() {
    println!("cargo::rerun-if-changed=stub");
    println!("cargo::rustc-check-cfg=cfg(native)");
    let setting = |name| var(name).expect("Cargo sets this variable");
    // ARM64 would otherwise call a library for atomic operations.
    let features = match &*setting("CARGO_CFG_TARGET_ARCH") {
        "x86_64" => None,
        "aarch64" => Some("-Ctarget-feature=+lse"),
        _ => return,
    };
    if setting("CARGO_CFG_TARGET_OS") != "linux" {
        return;
    }
    println!("cargo::rustc-cfg=native");
    let mut errors = String::new();
    // lld takes only the first option, and GNU ld only the second.
    for option in ["--image-base", "-Ttext-segment"] {
        let (base, clocks) = (mailbox::STUB, mailbox::GETTIMEOFDAY);
        let output = Command::new(setting("RUSTC"))
            .args(["stub/main.rs", "--crate-name=stub", "--edition=2024", "-Copt-level=2", "-Clto"])
            .args(["-Cpanic=abort", "-Cstrip=symbols", "-Crelocation-model=pie", "--cfg=native"])
            .args(["--target", &setting("TARGET"), "--out-dir", &setting("OUT_DIR")])
            .args(features)
            .args(var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")))
            .arg(format!("-Clink-args=-nostdlib -static -no-pie -Wl,--no-relax,{option}={base:#x}"))
            .arg(format!("-Clink-arg=-Wl,--section-start=.clocks={clocks:#x}"))
            .output()
            .expect("the compiler that runs this script exists");
        if output.status.success() {
            return;
        }
        errors += &String::from_utf8_lossy(&output.stderr);
    }
    panic!("cannot compile the stub:\n{errors}");
}
