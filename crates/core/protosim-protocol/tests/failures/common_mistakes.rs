//! Common mistakes of protocol authors: each one is reported in a way that leads to its cause.

use std::sync::atomic::{AtomicU64, Ordering};

use insta::assert_snapshot;
use protosim_protocol::{Boot, Input, LocalTime, Output, Protocol, Span, Test};

use crate::SHRINK_RUNS;
use crate::redact::redact;

/// A mistake in the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    GlobalState,
    StuckDeadline,
    NoReply,
    OnlyFirstReplies,
    UnknownServer,
    Echo,
}

static GLOBAL: AtomicU64 = AtomicU64::new(0);

/// A server that returns the number 7.
#[derive(Debug)]
struct Seven {
    mistake: Option<Mistake>,
    deadline: LocalTime,
    me: u8,
}

impl Protocol for Seven {
    type Message = u64;
    type Operation = ();
    type Answer = u8;

    fn boot(me: u8, _: u8, boot: &Boot) -> Self {
        Self { mistake: None, deadline: boot.now.plus(Span::from_ms(1)), me }
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        let has = |mistake| self.mistake == Some(mistake);
        let replies = !has(Mistake::NoReply) && (!has(Mistake::OnlyFirstReplies) || self.me == 0);
        match input {
            Input::Request { .. } if has(Mistake::UnknownServer) => out.send(3, 0),
            Input::Request { request, .. } if replies => out.answer(request, 7),
            Input::Message { message, .. } if has(Mistake::Echo) => out.send_all(&message),
            Input::Deadline if !has(Mistake::StuckDeadline) => {
                let global = GLOBAL.fetch_add(1, Ordering::Relaxed);
                out.send_all(&if has(Mistake::GlobalState) { global } else { 0 });
                self.deadline = now.plus(Span::from_ms(10));
            }
            Input::Start
            | Input::Deadline
            | Input::Drain
            | Input::Timer { .. }
            | Input::Connected { .. }
            | Input::Disconnected { .. }
            | Input::Message { .. }
            | Input::Request { .. }
            | Input::Written { .. }
            | Input::Read { .. } => {}
        }
    }

    fn deadline(&self) -> Option<LocalTime> {
        Some(self.deadline)
    }
}

fn test(mistake: Option<Mistake>) -> Test<Seven> {
    protosim_protocol::test()
        .boot(move |me, servers, boot| Seven { mistake, ..Seven::boot(me, servers, boot) })
        .operations(|_| ())
        .model(|()| (), |(): &mut (), ()| 7)
        .servers(3)
        .seeds(0..20)
        .shrink_runs(SHRINK_RUNS)
}

#[track_caller]
fn report_of(test: Test<Seven>) -> String {
    redact(&test.outcome().expect_err("the test must fail").text)
}

#[test]
fn correct_protocol_passes() {
    let summary = test(None).outcome().unwrap();
    assert_eq!(summary.seeds, 20);
    assert!(summary.requests > 0);
}

#[test]
fn nondeterminism_is_reported() {
    // By design, this report differs from run to run, so it has no snapshot.
    let report = report_of(test(Some(Mistake::GlobalState)));
    for part in ["deterministic", "seed 0", "They differ first at event ", "global state"] {
        assert!(report.contains(part), "`{part}` is missing in:\n{report}");
    }
}

/// Counts the runs, because each run gets a new one.
#[derive(Debug)]
struct CountsRuns;

static RUNS: AtomicU64 = AtomicU64::new(0);

impl Default for CountsRuns {
    fn default() -> Self {
        RUNS.fetch_add(1, Ordering::Relaxed);
        Self
    }
}

#[test]
fn verdict_that_depends_on_global_state_is_reported() {
    let test = protosim_protocol::test::<Seven>()
        .operations(|_| ())
        .model(|()| (), |(): &mut (), ()| 7 + u8::from(RUNS.load(Ordering::Relaxed) == 2))
        .always("counts-runs", |_: &mut CountsRuns, _| Ok::<(), String>(()))
        .seeds(0..1);
    assert_snapshot!(report_of(test));
}

#[test]
fn stuck_deadline_is_reported() {
    assert_snapshot!(report_of(test(Some(Mistake::StuckDeadline))));
}

#[test_kind::slow]
fn missing_reply_is_reported() {
    assert_snapshot!(report_of(test(Some(Mistake::NoReply))));
}

#[test_kind::slow]
fn needed_server_that_stays_cut_off_is_reported() {
    assert_snapshot!(report_of(test(Some(Mistake::OnlyFirstReplies))));
    test(Some(Mistake::OnlyFirstReplies)).heal_all_servers().outcome().unwrap();
}

#[test]
fn message_to_unknown_server_is_reported_with_its_place() {
    assert_snapshot!(report_of(test(Some(Mistake::UnknownServer))));
}

#[test]
fn wrong_model_is_reported_with_the_reply() {
    let test = protosim_protocol::test::<Seven>()
        .operations(|_| ())
        .model(|()| (), |(): &mut (), ()| 8)
        .seeds(0..5);
    assert_snapshot!(report_of(test));
}

#[test]
fn violated_invariant_names_its_server() {
    let test =
        test(None).always("no-server-two", |(): &mut (), servers| match servers.latest().0 {
            2 => Err("server 2 exists"),
            _ => Ok(()),
        });
    assert_snapshot!(report_of(test));
}

#[test]
fn panicking_invariant_is_reported_with_its_seed_and_place() {
    let test = test(None).always("broken", |(): &mut (), servers| {
        assert!(servers.latest().0 < 2, "a mistake in the invariant");
        Ok::<(), String>(())
    });
    assert_snapshot!(report_of(test));
}

#[test]
fn coverage_mark_that_is_never_reached_fails_the_test() {
    let test = test(None).sometimes("a-leader", |servers| servers.count() == 0);
    assert_snapshot!(report_of(test));
}

#[test]
fn empty_range_of_seeds_is_no_pass() {
    assert_snapshot!(report_of(test(None).seeds(5..5)));
}

#[test_kind::slow]
fn packets_that_multiply_are_reported() {
    // Each run has many events, so one without shrinking is enough.
    let test = test(Some(Mistake::Echo)).seeds(1..2).shrink_runs(0);
    assert_snapshot!(report_of(test));
}

#[test]
fn panic_of_the_model_is_reported_with_its_seed() {
    let test = protosim_protocol::test::<Seven>().operations(|_| ());
    let test = test.model(|()| (), |(): &mut (), ()| panic!("the model gives up")).seeds(0..20);
    assert_snapshot!(report_of(test));
}
