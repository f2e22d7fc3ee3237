//! Programs see the same CPU on every host. A text file pins it, so each computer that runs
//! these tests checks its own way of hiding the real one.

#[cfg_attr(target_arch = "aarch64", path = "processor/aarch64.rs")]
#[cfg_attr(target_arch = "x86_64", path = "processor/x86_64.rs")]
mod guests;

use protosim_kernel::Config;
use protosim_linux::{DeterminismWarning, Host, Options};

use self::guests::*;
use crate::common::{self, machine_with};
use crate::{Guest, Test, named, run};

pub(crate) const TESTS: &[Test] = named![
    cpu_is_the_same_on_every_host,
    random_instructions_follow_the_seed,
    executable_on_the_simulated_disk_is_patched,
    generated_code_sees_the_simulated_cpu,
    equal_bytes_in_constants_and_tables_stay,
    file_that_checks_itself_is_named,
    interpreter_gets_no_breakpoint,
];
pub(crate) const GUESTS: &[Guest] = named![examine, draw, generate, look_alikes, interpret];

fn output(guest: &str, seed: u64) -> String {
    run(&mut machine_with(Options::default(), seed), &[guest])
}

/// The output of a shell command, whose `$0` is this executable.
fn shell(host: &Host, command: &str) -> String {
    let config =
        Config { visible: vec![common::directory()], ..Config::new("one", [10, 0, 0, 1].into()) };
    let mut machine = host.machine(config, 0).unwrap();
    let job = common::start(&mut machine, &["sh", "-c", command, &common::executable()]);
    common::finish(&mut machine, job)
}

fn cpu_is_the_same_on_every_host() {
    let warnings = Host::new(Options::default()).unwrap().warnings();
    let seen = output("examine", 0);
    // A host that lacks a feature must say so.
    assert_eq!(seen == EXAMINED, warnings.is_empty(), "{warnings:?}\n{seen}");
}

fn random_instructions_follow_the_seed() {
    let first = output("draw", 1);
    assert!(first.starts_with("drawn"), "{first}");
    assert_eq!(first, output("draw", 1));
    assert_ne!(first, output("draw", 2));
}

fn executable_on_the_simulated_disk_is_patched() {
    let host = Host::new(Options::default()).unwrap();
    assert_eq!(shell(&host, "cp $0 copy && ./copy guest examine"), output("examine", 0));
}

fn generated_code_sees_the_simulated_cpu() {
    assert_eq!(output("generate", 0), GENERATED);
}

fn equal_bytes_in_constants_and_tables_stay() {
    assert_eq!(output("look_alikes", 0), LOOK_ALIKES);
}

fn file_that_checks_itself_is_named() {
    let host = Host::new(Options::default()).unwrap();
    let is_named = || {
        host.warnings().iter().any(|warning| matches!(warning, DeterminismWarning::ChecksItself(_)))
    };
    shell(&host, "$0 guest look_alikes");
    assert!(!is_named());
    shell(&host, "cp $0 copy; echo FIPS 'integrity' test >> copy; ./copy guest look_alikes");
    assert!(is_named());
}

fn interpret(_: &[String]) {
    use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
    static IS_DONE: AtomicBool = AtomicBool::new(false);
    std::thread::spawn(|| {
        std::thread::sleep(std::time::Duration::from_millis(20));
        IS_DONE.store(true, SeqCst);
    });
    crate::arch::interpret_until(IS_DONE.as_ptr());
    println!("done at {:?}", std::time::Instant::now());
}

fn interpreter_gets_no_breakpoint() {
    let host = Host::new(Options::default()).unwrap();
    let [first, second] = [(); 2].map(|()| shell(&host, "$0 guest interpret"));
    assert!(first.starts_with("done") && first == second, "{first}{second}");
    assert_eq!(host.spin_loops(), []);
}
