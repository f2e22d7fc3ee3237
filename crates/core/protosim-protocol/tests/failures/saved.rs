//! A saved value survives power losses and torn writes, and no input comes before it is loaded.

#![expect(clippy::wildcard_enum_match_arm, reason = "the server needs few inputs")]

use std::collections::BTreeMap;

use protosim_protocol::{Boot, Input, LocalTime, Output, Protocol, Servers, Span, Test, Token};
use test_effort::quick_or_full;

/// The size of the value, which covers three sectors so that a crash can tear it.
const PADDING: usize = 10_000;

const SAVE: Token = Token(0);
const SCRIBBLE: Token = Token(1);

/// Counts in its durable value, and tells the others each count that is durable.
#[derive(Debug, Default)]
struct Tally {
    /// Whether the server tells a count before the save has ended.
    is_hasty: bool,
    /// The last count that the server has loaded or saved. `None` before the start.
    count: Option<u64>,
    /// The highest count that each of the others has told.
    told: BTreeMap<u8, u64>,
}

impl Tally {
    fn tell(&self, now: LocalTime, out: &mut Output<'_, '_, Self>) {
        out.send_all(&self.count.expect("the server has started"));
        out.set_timer(Token(0), now.plus(Span::from_ms(20)));
    }
}

fn value(count: u64) -> (u64, String) {
    (count, (count % 10).to_string().repeat(PADDING))
}

impl Protocol for Tally {
    type Message = u64;
    type Operation = ();
    type Answer = ();

    const DURABLE_BYTES: u32 = 12_000;

    fn boot(_: u8, _: u8, _: &Boot) -> Self {
        Self::default()
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        let Some(count) = self.count else {
            assert!(matches!(input, Input::Start), "{input:?} came before the start");
            let loaded = out.load().unwrap_or_else(|| value(0));
            assert!(loaded == value(loaded.0), "the value is a mix of two saves");
            self.count = Some(loaded.0);
            // The server's own part of the disk does not overlap the value.
            out.write(SCRIBBLE, 0, &[1; 2 * PADDING]);
            return self.tell(now, out);
        };
        match input {
            Input::Timer { .. } if count % 3 == 0 => {
                // The second save must wait for the first one.
                out.save_and_wait(&value(count + 1));
                out.save_and_wait(&value(count + 2));
                self.count = Some(count + 2);
                self.tell(now, out);
            }
            Input::Timer { .. } => {
                out.save(SAVE, &value(count + 1));
                self.count = Some(count + 1);
                if self.is_hasty {
                    out.send_all(&(count + 1));
                }
            }
            Input::Written { token: SAVE, .. } => self.tell(now, out),
            Input::Message { from, message } => {
                let known = self.told.entry(from).or_default();
                *known = message.max(*known);
            }
            _ => {}
        }
    }
}

fn told_is_durable(
    told: &mut BTreeMap<u8, u64>,
    servers: &Servers<'_, Tally>,
) -> Result<(), String> {
    let (me, server) = servers.latest();
    for (peer, count) in &server.told {
        let known = told.entry(*peer).or_default();
        *known = *count.max(known);
    }
    match (server.count, told.get(&me)) {
        (Some(count), Some(told)) if count < *told => {
            Err(format!("it told {told}, and has {count}"))
        }
        _ => Ok(()),
    }
}

fn test(is_hasty: bool) -> Test<Tally> {
    protosim_protocol::test::<Tally>()
        .boot(move |_, _, _| Tally { is_hasty, ..Tally::default() })
        .no_clients()
        .servers(2)
        .always("told-is-durable", told_is_durable)
}

/// The steps of a scenario in which `r0` loses its power 30 times.
fn power_losses() -> String {
    let steps = (0..30).map(|index| {
        // The pauses grow, so that the crashes meet both kinds of save.
        let at = 100 + (40 + 3 * index) * index;
        format!(r#"{{"at": "{at}ms", "do": {{"crash": {{"node": "r0"}}}}, "for": "1ms"}}"#)
    });
    steps.collect::<Vec<_>>().join(",")
}

/// Runs a scenario, and returns the report if it fails.
fn failure_in(scenario: &str, test: Test<Tally>) -> Option<String> {
    let directory = tempfile::tempdir().expect("a directory for the scenario");
    std::fs::write(directory.path().join("power.json"), scenario).expect("written");
    let test = test.regressions(directory.path()).seeds(0..1).shrink_runs(0);
    test.outcome().err().map(|failed| failed.text)
}

#[test]
fn saved_value_survives_drawn_faults() {
    let restarted = |servers: &Servers<'_, Tally>| {
        let (_, server) = servers.latest();
        server.count > Some(10) && server.told.is_empty()
    };
    test(false).sometimes("restarted", restarted).seeds(0..quick_or_full(10, 200)).run();
}

/// Runs these steps on a disk with these settings, which is so slow that it is usually writing.
fn assert_survives(disk: &str, steps: &str) {
    let scenario = format!(
        r#"{{"format": 1, "cluster": {{"replicas": 2, "clients": 0}}, "duration": "4s",
            "disk": {{"write_latency": "25ms", {disk}}}, "steps": [{steps}]}}"#
    );
    assert_eq!(failure_in(&scenario, test(false)), None);

    // The scenario does interrupt saves.
    let report = failure_in(&scenario, test(true)).expect("a hasty server fails");
    assert!(report.contains("power.json") && report.contains("told-is-durable"), "{report}");
}

#[test]
fn saved_value_survives_torn_writes() {
    assert_survives(r#""crash_kept_ppm": 0, "crash_lost_ppm": 0"#, &power_losses());
}

#[test]
fn saved_value_survives_writes_that_land_after_the_restart() {
    let disk = r#""crash_kept_ppm": 0, "crash_lost_ppm": 1000000, "crash_late_ppm": 1000000,
        "crash_late": "50ms""#;
    assert_survives(disk, &power_losses());
}

#[test]
fn saved_value_survives_disk_errors() {
    // A failed write restarts the process by itself. This step only keeps the run going.
    let step = r#"{"at": "3s", "do": {"isolate": {"node": "r1"}}, "for": "1ms"}"#;
    assert_survives(r#""error_ppm": 200000"#, step);
}

/// Starts a second save while the first one is under way.
#[derive(Debug)]
struct Impatient;

impl Protocol for Impatient {
    type Message = ();
    type Operation = ();
    type Answer = ();

    const DURABLE_BYTES: u32 = 1;

    fn boot(_: u8, _: u8, _: &Boot) -> Self {
        Self
    }

    fn step(&mut self, _: LocalTime, _: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        out.save(SAVE, &1_u8);
        out.save_and_wait(&2_u8);
    }
}

/// A crash could tear both areas.
#[test]
fn overlapping_saves_are_refused() {
    let test = protosim_protocol::test::<Impatient>().no_clients().seeds(0..1).shrink_runs(0);
    let failed = test.outcome().unwrap_err();
    assert!(failed.text.contains("the previous save has not ended"), "{failed}");
}
