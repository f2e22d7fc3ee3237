//! What a test of a whole service reports.

use std::process::Command;

use protosim_engine::engine::Mutation;

use super::counter::{Mistake, first_failure, test};

#[test]
fn failure_names_the_file_that_a_crash_has_lost() {
    let failed = first_failure(Mistake::NoSync, 0);
    assert!(failed.text.contains("has lost what was not synced: bytes of /sum"), "{failed}");
}

#[test]
fn restart_loop_is_shrunk_and_explained() {
    let failed = first_failure(Mistake::NoRestart, 0);
    let size = failed.shrunk.as_ref().expect("a seed fails").size;
    assert!(size.faults == 1 && size.requests <= 4, "{failed}");
    assert!(failed.text.contains("the file has an unknown format"), "{failed}");
}

#[test]
fn mutate_finds_that_the_test_needs_each_fsync() {
    let tried = test(Mistake::None).seeds(0..12).mutate().unwrap().tried;
    let missed = tried.iter().filter(|tried| tried.failure.is_none()).map(|tried| tried.mutation);
    assert_eq!((tried.len(), missed.collect()), (7, vec![Mutation::SlowClock]));
}

#[test]
fn watchdog_names_the_seed_the_server_and_the_place() {
    let mut program = Command::new(std::env::current_exe().unwrap());
    let program = program.args(["--ignored", "endless_loop"]).env("PROTOSIM_STEP_SECONDS", "0");
    let output = program.output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    for part in ["seed 5  busy loop", "r0 has computed", "tests/counter.rs:"] {
        assert!(text.contains(part), "no {part:?} in: {text}");
    }
    assert_eq!(output.status.code(), Some(13));
}

#[test]
#[ignore = "a part of another test"]
fn endless_loop() {
    test(Mistake::EndlessLoop).seeds(5..6).run();
}
