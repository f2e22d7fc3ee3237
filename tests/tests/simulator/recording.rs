//! Recordings of runs, and the first difference between two of them.

use protosim_engine::engine::{Seed, Time};
use protosim_engine::sut::Runner as _;
use protosim_harness::search::recording::{Divergence, EventHash, Recorder, Recording};

use vsr_sim::scenario::run::Runner;
use vsr_sim::scenario::{Overrides, Scenario, draw, parse};

fn record(scenario: &Scenario) -> Recording {
    let (outcome, recorder) = Runner::default().run_watched(scenario, Recorder::default());
    let recording = recorder.finish(outcome.trace_hash);
    assert_eq!(recording.events.len() as u64, outcome.counters.events);
    let plain = Runner::default().run(scenario);
    assert_eq!(plain.trace_hash, recording.trace_hash, "recording changes nothing");
    recording
}

#[test]
fn recording_survives_a_file() {
    let scenario = draw::scenario(Seed::new(3), &Overrides::default());
    let recording = record(&scenario);
    assert_eq!(Recording::parse(&recording.text()), Ok(recording.clone()));
    assert_eq!(record(&scenario).divergence_from(&recording), None);
}

/// Two runs with one crash between them are equal up to that crash.
#[test]
fn finds_the_first_different_event() {
    let overrides = Overrides { replicas: Some(3), ..Overrides::default() };
    let mut scenario = draw::scenario(Seed::new(1), &overrides);
    scenario.steps.clear();
    let calm = record(&scenario);
    let crash = r#"{"format":1,"steps":[{"at":"40ms","do":{"crash":{"node":"r0"}}}]}"#;
    scenario.steps = parse(crash).unwrap().steps;
    let crashed = record(&scenario);
    let Some(Divergence::Event(event)) = crashed.divergence_from(&calm) else {
        panic!("a crash leaves a trace")
    };
    let place = usize::try_from(event).unwrap() - 1;
    assert_eq!(crashed.events[..place], calm.events[..place]);
    let (before, after) = (crashed.events[place], crashed.events[place + 1]);
    let crash = Time::from_ns(40_000_000);
    assert!(before.at <= crash && crash <= after.at, "{before:?} {after:?}");
    assert_ne!(after.hash, calm.events[place + 1].hash);
}

#[test]
fn detects_different_lengths_and_ends() {
    let event = |ns, hash| EventHash { at: Time::from_ns(ns), hash };
    let recorded = Recording { events: vec![event(1, 7), event(2, 8)], trace_hash: 9 };
    let mut other = recorded.clone();
    other.trace_hash = 10;
    assert_eq!(other.divergence_from(&recorded), Some(Divergence::End));
    other.events.push(event(3, 9));
    assert_eq!(other.divergence_from(&recorded), Some(Divergence::Event(3)));
    other.events.truncate(1);
    assert_eq!(other.divergence_from(&recorded), Some(Divergence::Event(2)));
    other.events[0].at = Time::from_ns(2);
    assert_eq!(other.divergence_from(&recorded), Some(Divergence::Event(1)));
}

#[test]
fn damaged_recordings_are_refused() {
    let event = |ns, hash| EventHash { at: Time::from_ns(ns), hash };
    let whole = Recording { events: vec![event(1, 7), event(22, 8)], trace_hash: 9 }.text();
    let refuse = |text: &str, place: (usize, usize), words: &str| {
        let error = Recording::parse(text).unwrap_err();
        assert_eq!((error.line, error.column), place, "{error}\nin {text}");
        assert!(error.message.contains(words), "{error}\nin {text}");
    };
    refuse("", (1, 1), "the file is empty");
    refuse("{}\n", (1, 1), "not a recording");
    refuse(&whole.replace("format 1", "format 2"), (1, 21), "format 2");
    refuse(&whole.replace("2 events", "2"), (1, 21), "the number of events");
    refuse(&whole.replace("22 ", "22  "), (3, 1), "expected a time");
    refuse(&whole.replace("22 ", "2x "), (3, 1), "expected a time");
    refuse(&format!("{whole}3 0000000000000009\n"), (4, 1), "more than 2 events");
    // A recording that is cut anywhere is refused.
    for end in 0..whole.len() {
        assert!(Recording::parse(&whole[..end]).is_err(), "{end}");
    }
    refuse(&whole[..whole.len() - 1], (3, 20), "in the middle of a line");
    refuse(&whole[..whole.len() - 20], (3, 1), "ends too early: 1 of 2 events");
}
