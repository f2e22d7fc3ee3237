//! A protocol that depends on the process it runs in. All runs in one process are equal, so only a
//! second process reveals it.

#![expect(clippy::wildcard_enum_match_arm, reason = "the server needs two inputs")]

use std::process::{Command, ExitCode};

use libtest_mimic::{Arguments, Trial};
use protosim_engine::scenario::Profile;
use protosim_protocol::{Boot, Input, LocalTime, Output, Protocol, Request, Span};

/// Set in the processes of the sweep.
const SWEEP: &str = "PROTOSIM_ANOTHER_PROCESS";

/// The open request, and when to answer it.
#[derive(Debug, Default)]
struct Server(Option<(Request, LocalTime)>);

impl Protocol for Server {
    type Message = ();
    type Operation = ();
    type Answer = ();

    fn boot(_: u8, _: u8, _: &Boot) -> Self {
        Self::default()
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        match input {
            Input::Request { request, .. } => {
                let delay = Span::from_ns(std::process::id().into());
                self.0 = Some((request, now.plus(delay)));
            }
            Input::Deadline => {
                if let Some((request, _)) = self.0.take() {
                    out.answer(request, ());
                }
            }
            _ => {}
        }
    }

    fn deadline(&self) -> Option<LocalTime> {
        self.0.map(|(_, at)| at)
    }
}

fn main() -> ExitCode {
    if std::env::var_os(SWEEP).is_some() {
        let test = protosim_protocol::test::<Server>()
            .operations(|_| ())
            .model(|()| (), |(): &mut (), ()| ());
        return test.servers(1).clients(1).profile(Profile::Calm).main();
    }
    let trial = Trial::test("second_process_reveals_nondeterminism", || {
        second_process_reveals_nondeterminism();
        Ok(())
    });
    libtest_mimic::run(&Arguments::from_args(), vec![trial]).exit_code()
}

fn second_process_reveals_nondeterminism() {
    let directory = tempfile::tempdir().expect("a directory for the sweep");
    let program = std::env::current_exe().expect("a test knows where it is");
    let sweep = Command::new(program)
        .args(["sweep", "--seeds", "1..9", "--out"])
        .arg(directory.path())
        .env(SWEEP, "1")
        .output()
        .expect("the test starts again");
    let printed = String::from_utf8_lossy(&sweep.stdout);
    assert_eq!(sweep.status.code(), Some(14), "{printed}");
    assert!(printed.contains("Another process ran the same scenario differently."), "{printed}");
}
