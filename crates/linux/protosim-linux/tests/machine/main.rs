//! Tests of what the simulator promises beyond Linux: runs repeat, and nothing escapes.
//!
//! This executable is also the simulated program: `machine guest NAME ARGUMENT...`.

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::undocumented_unsafe_blocks,
    clippy::unwrap_used,
    reason = "guests are ordinary programs that call libc"
)]
#![cfg_attr(not(native), expect(unused, reason = "programs cannot run on this system"))]

#[cfg(native)]
#[path = "../common/arch/mod.rs"]
mod arch;
#[path = "../common/mod.rs"]
mod common;
#[cfg(native)]
mod containment;
#[cfg(native)]
mod determinism;
#[cfg(native)]
mod idle;
#[expect(dead_code, reason = "guests imitate only a part of the stub")]
#[path = "../../stub/mailbox.rs"]
mod mailbox;
#[cfg(native)]
mod memo;
#[cfg(all(native, target_arch = "x86_64"))]
mod migration;
#[cfg(native)]
mod processor;
#[cfg(native)]
mod starts;

use libtest_mimic::{Arguments, Trial};
use protosim_kernel::Machine;

#[global_allocator]
static ALLOCATOR: protosim_linux::Allocator = protosim_linux::Allocator;

type Test = (&'static str, fn());
type Guest = (&'static str, fn(&[String]));

/// Lists functions with their names.
macro_rules! named {
    ($($name:ident),* $(,)?) => { &[$((stringify!($name), $name)),*] };
}
use named;

const MODULES: &[(&[Test], &[Guest])] = &[
    #[cfg(native)]
    (containment::TESTS, containment::GUESTS),
    #[cfg(native)]
    (determinism::TESTS, determinism::GUESTS),
    #[cfg(native)]
    (idle::TESTS, idle::GUESTS),
    #[cfg(native)]
    (memo::TESTS, memo::GUESTS),
    #[cfg(all(native, target_arch = "x86_64"))]
    (migration::TESTS, migration::GUESTS),
    #[cfg(native)]
    (processor::TESTS, processor::GUESTS),
    #[cfg(native)]
    (starts::TESTS, starts::GUESTS),
];

/// Starts a guest of this executable.
fn start(machine: &mut Machine, guest: &[&str]) -> protosim_kernel::Job {
    common::start(machine, &[&[&common::executable(), "guest"], guest].concat())
}

/// The output of a guest.
fn run(machine: &mut Machine, guest: &[&str]) -> String {
    let job = start(machine, guest);
    common::finish(machine, job)
}

fn has_protection_keys() -> bool {
    std::fs::read_to_string("/proc/cpuinfo").is_ok_and(|text| text.contains(" ospke"))
}

fn main() {
    if let [_, command, wanted, arguments @ ..] = &*std::env::args().collect::<Vec<_>>()
        && command == "guest"
    {
        let mut guests = MODULES.iter().flat_map(|(_, guests)| *guests);
        return guests.find(|(name, _)| name == wanted).expect("the guest exists").1(arguments);
    }
    let trial = |(name, test): &'static Test| {
        Trial::test(*name, move || {
            test();
            Ok(())
        })
    };
    // All promises hold for a worker that migrates, too. Without protection keys, none does.
    protosim_linux::enable_migration();
    let migrating = |(name, test): &'static Test| {
        let trial = Trial::test(format!("migrating::{name}"), move || {
            protosim_linux::migrating(test);
            Ok(())
        });
        trial.with_ignored_flag(!has_protection_keys())
    };
    let tests = MODULES.iter().flat_map(|(tests, _)| *tests);
    let trials = tests.clone().map(trial).chain(tests.map(migrating));
    libtest_mimic::run(&Arguments::from_args(), trials.collect()).exit();
}
