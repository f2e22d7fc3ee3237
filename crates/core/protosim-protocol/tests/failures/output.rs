//! The lines that a test prints besides its failures.
//!
//! `cargo test` captures output, so each test here runs itself again in a child process, and reads
//! that.

#![expect(clippy::disallowed_methods, reason = "the tests run themselves in another process")]

use std::process::Command;
use std::sync::Once;
use std::time::Duration;
use std::{env, thread};

use protosim_protocol::{Boot, Input, LocalTime, Output, Protocol, Test};

#[derive(Debug)]
struct Echo;

impl Protocol for Echo {
    type Message = ();
    type Operation = ();
    type Answer = ();

    fn boot(_: u8, _: u8, _: &Boot) -> Self {
        Self
    }

    fn step(&mut self, _: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        if let Input::Request { request, .. } = input {
            out.answer(request, ());
        }
    }
}

fn echo(model: fn()) -> Test<Echo> {
    let test = protosim_protocol::test::<Echo>().operations(|_| ());
    test.model(|()| (), move |(): &mut (), ()| model()).servers(1).clients(1).seeds(0..2)
}

/// Runs `test` in a harness with these flags, and looks for a part of its output.
fn assert_prints(flags: &[&str], part: &str, test: fn()) {
    const CHILD: &str = "PROTOSIM_OUTPUT_TEST";
    if env::var_os(CHILD).is_some() {
        return test();
    }
    let mut child = Command::new(env::current_exe().expect("this program"));
    child.args(thread::current().name()).args(flags).env(CHILD, "1");
    let ended = child.output().expect("it starts");
    let text = String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned();
    assert!(ended.status.success() && text.contains(part), "{text}");
}

#[test_kind::slow]
fn long_exploration_shows_progress_although_output_is_captured() {
    assert_prints(&["--ignored"], " s, at stage ", || {
        // The base runs come first, on the thread of the test.
        let slow = || {
            static WAIT: Once = Once::new();
            if thread::current().name().is_none() {
                WAIT.call_once(|| thread::sleep(Duration::from_secs(10)));
            }
        };
        echo(slow).jobs(2).explore(1).expect("it passes");
    });
}

#[test]
fn short_sweep_that_passes_recommends_more_seeds() {
    assert_prints(&["--nocapture"], "PROTOSIM_SEED=2..5002 cargo test", || echo(|| ()).run());
}
