//! Handwritten scenarios as regressions of a protocol's test: they must have the result that they
//! expect, and a step can wait for a text that a server reports with `Output::event`.

#![expect(clippy::wildcard_enum_match_arm, reason = "the server only counts")]

use insta::assert_snapshot;
use protosim_protocol::{Boot, Input, LocalTime, Output, Protocol, Span, Token};

use crate::redact::redact;

/// Reports how often its timer has come.
#[derive(Debug, Default)]
struct Ticks(u32);

impl Protocol for Ticks {
    type Message = ();
    type Operation = ();
    type Answer = ();

    fn boot(_: u8, _: u8, _: &Boot) -> Self {
        Self::default()
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        match input {
            Input::Start | Input::Timer { .. } => {
                out.event(format!("tick {}", self.0));
                self.0 += 1;
                out.set_timer(Token(0), now.plus(Span::from_ms(10)));
            }
            _ => {}
        }
    }
}

/// The first server crashes at its fourth tick.
const SCENARIO: &str = r#"{
    "format": 1, "cluster": {"replicas": 1, "clients": 0},
    "steps": [
        {"on": {"moment": "event", "kind": "Reported", "text": "tick 3"}, "do": {"crash": {"node": "subject"}}},
        {"at": "29ms", "do": {"expect": {"nodes": "r0", "up": true}}},
        {"at": "31ms", "do": {"expect": {"nodes": "r0", "up": false}}}
    ]}"#;

/// Runs the test with one regression, in the file `name`.
fn run_with(name: &str, scenario: &str) -> Result<(), String> {
    let directory = tempfile::tempdir().expect("a directory for the scenario");
    let path = directory.path().join(name);
    std::fs::create_dir_all(path.parent().expect("it is in the directory")).expect("it is created");
    std::fs::write(path, scenario).expect("it is written");
    let test = protosim_protocol::test::<Ticks>().no_clients().seeds(0..1);
    let Err(failed) = test.regressions(directory.path()).outcome() else { return Ok(()) };
    Err(redact(&failed.text.replace(&*directory.path().to_string_lossy(), "[DIRECTORY]")))
}

#[test]
fn regression_in_a_subdirectory_runs_too() {
    let failing = SCENARIO.replace("29ms", "32ms");
    let error = run_with("deep/late.json", &failing).expect_err("r0 is down by then");
    assert_snapshot!(error);
}

#[test]
fn regression_must_have_the_result_that_it_expects() {
    let expecting = SCENARIO.replace("\"steps\"", r#""expect": {"verdict": "fail"}, "steps""#);
    run_with("open.json", &expecting.replace("29ms", "32ms")).expect("it fails as it says");
    let error = run_with("gone.json", &expecting).expect_err("it passes");
    assert_snapshot!(error);
}

#[test]
fn step_waits_for_an_event_in_the_words_of_the_protocol() {
    let run = |scenario: &str| run_with("crash.json", scenario);
    run(SCENARIO).expect("the steps happen as they say");
    let error = run(&SCENARIO.replace("tick 3", "tick 300")).expect_err("it never ticks so often");
    assert_snapshot!("event_never_happens", error);
    let error =
        run(&SCENARIO.replace("Reported", "Logged")).expect_err("log lines are no triggers");
    assert_snapshot!("log_line_as_trigger", error);
    let error = run(&SCENARIO.replace("\"clients\": 0", "\"clients\": 2")).expect_err("no clients");
    assert_snapshot!("unexpected_clients", error);
}
