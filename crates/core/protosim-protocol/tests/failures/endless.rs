//! A step that never returns ends the process with a report.

#![expect(clippy::disallowed_methods, reason = "the test runs itself in another process")]

use std::process::Command;

use insta::assert_snapshot;
use protosim_protocol::{Boot, Input, LocalTime, Output, Protocol};

use crate::redact::redact;

/// The first server greets the second one, which never finds the end of the greeting.
#[derive(Debug)]
struct Greeter(u8);

impl Protocol for Greeter {
    type Message = ();
    type Operation = ();
    type Answer = ();

    fn boot(me: u8, _: u8, _: &Boot) -> Self {
        Self(me)
    }

    fn step(&mut self, _: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        if self.0 == 0 && matches!(input, Input::Start) {
            out.send(1, ());
        }
        if matches!(input, Input::Message { .. }) {
            loop {
                std::thread::park();
            }
        }
    }
}

#[test]
fn endless_step_is_reported() {
    const LIMIT: &str = "PROTOSIM_STEP_SECONDS";
    if std::env::var(LIMIT).is_ok_and(|seconds| seconds == "1") {
        return protosim_protocol::test::<Greeter>().no_clients().seeds(0..20).jobs(1).run();
    }
    let mut test = Command::new(std::env::current_exe().expect("this program"));
    let ended = test.arg("endless_step_is_reported").env(LIMIT, "1").output().expect("it starts");
    let text = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(13), "{text}");
    assert_snapshot!(redact(&text));
}
