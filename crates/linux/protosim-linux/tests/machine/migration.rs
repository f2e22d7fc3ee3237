//! The guards around in-process system calls.
//!
//! To save context switches, a worker runs inside a stub. It must still be able to start commands,
//! an overflow of its stack must be reported, and the program must not be able to unlock its
//! memory. `GUESTS` are the functions that run when a test starts this executable again.

use std::arch::asm;
use std::hint::black_box;
use std::io::ErrorKind;
use std::process::Command;

use protosim_linux::Options;

use crate::common::{self, machine_with};
use crate::{Guest, Test, has_protection_keys, named, run};

pub(crate) const TESTS: &[Test] = named![
    command_that_forks_runs_its_program,
    stack_overflow_in_a_stub_is_reported,
    protection_key_instructions_are_undefined,
];
pub(crate) const GUESTS: &[Guest] = named![overflow_in_stub, read_key_rights, write_key_rights];

fn command_that_forks_runs_its_program() {
    // With its own PATH, `Command` uses `fork` instead of `posix_spawn`.
    let fork = |program| Command::new(program).arg("hello").env("PATH", "/usr/bin:/bin").output();

    assert_eq!(fork("echo").unwrap().stdout, b"hello\n");
    assert_eq!(fork("no-such-program").unwrap_err().kind(), ErrorKind::NotFound);
}

/// A stub gives the worker a thread pointer outside user space.
fn is_in_stub() -> bool {
    let thread_pointer: i64;
    unsafe { asm!("rdfsbase {}", out(reg) thread_pointer) };
    thread_pointer < 0
}

fn use_stack(kibibytes: u32) {
    let frame = [0u8; 1024];
    black_box(&frame);
    if kibibytes > 0 {
        use_stack(kibibytes - 1);
    }
    black_box(&frame);
}

/// A real simulator, whose worker uses more stack than it has while a stub hosts it.
fn overflow_in_stub(_: &[String]) {
    protosim_linux::enable_migration();
    protosim_linux::migrating(|| {
        let mut machine = machine_with(Options::default(), 0);
        let job = common::start(&mut machine, &["cat"]);
        // A late reply leaves the worker on its own thread, so this may take several attempts.
        for _ in 0..1000 {
            machine.write_input(job, b"line\n");
            machine.run();
            if is_in_stub() {
                return use_stack(9 * 1024);
            }
        }
        eprintln!("never in a stub");
    });
}

fn stack_overflow_in_a_stub_is_reported() {
    let output =
        Command::new(common::executable()).args(["guest", "overflow_in_stub"]).output().unwrap();

    let message = String::from_utf8_lossy(&output.stderr);
    if has_protection_keys() {
        assert_eq!(message, "error: a worker of the simulator has overflowed its stack\n");
        assert_eq!(output.status.code(), Some(20));
    } else {
        assert_eq!(message, "never in a stub\n");
    }
}

fn read_key_rights(_: &[String]) {
    unsafe { asm!("rdpkru", in("ecx") 0, out("eax") _, out("edx") _) };
}

fn write_key_rights(_: &[String]) {
    const LINUX_DEFAULT: u32 = 0x5555_5554;
    unsafe { asm!("wrpkru", in("eax") LINUX_DEFAULT, in("ecx") 0, in("edx") 0) };
}

fn protection_key_instructions_are_undefined() {
    let mut machine = machine_with(Options::default(), 0);
    for guest in ["read_key_rights", "write_key_rights"] {
        assert_eq!(run(&mut machine, &[guest]), "signal 4\n", "{guest}");
    }
}
