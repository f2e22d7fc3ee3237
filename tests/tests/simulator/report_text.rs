//! Human-readable reports.

use protosim_engine::engine::world::Counters;
use protosim_engine::engine::{Seed, Span, Time};
use protosim_engine::faults::Skipped;
use protosim_engine::run::{
    Coverage, FaultCounts, Finding, FindingKind, Outcome, Unfired, Verdict,
};
use protosim_harness::explain::decision::Decision;
use protosim_harness::explain::{Cause, Explanation, Passing};
use protosim_harness::report::color::{Palette, Tone};
use protosim_harness::report::summary::{Regressions, Summary, Unmet};
use protosim_harness::report::sweep_context::SweepContext;
use protosim_harness::report::text::{self, FailureContext, NextStep};
use protosim_harness::search::report::Launcher as _;

use vsr_sim::cluster::service::AnyService;

fn outcome(verdict: Verdict) -> Outcome {
    Outcome {
        programs: None,
        is_cut_short: false,
        is_branch: false,
        seed: Seed::new(42),
        verdict,
        further: Vec::new(),
        trace_hash: 1,
        counters: Counters { events: 31_204, ..Counters::default() },
        requests: 90,
        view_changes: 2,
        virtual_time: Span::from_ms(2_500),
        faults: FaultCounts::default(),
        unfired: Vec::new(),
        waived: Vec::new(),
        coverage: Coverage::default(),
        replicas: 5,
        clients: 2,
    }
}

#[test]
fn failure_report_has_verdict_evidence_and_commands() {
    let finding = Finding {
        kind: FindingKind::Safety,
        property: "agreement",
        test: None,
        place: "commit".to_owned(),
        message: "Two replicas differ.\n\nr1 commits op118\nc1000000000000f47383787a6b270a06 asked"
            .to_owned()
            .into(),
        at: Time::from_ns(1_847_000_000),
    };
    let cause = |ms, what: &str, effects: &[&str]| Cause {
        tone: Tone::Normal,
        at: Time::ZERO.plus(Span::from_ms(ms)),
        node: None,
        what: what.to_owned(),
        effects: effects.iter().map(|effect| (*effect).to_owned()).collect(),
    };
    let crash = cause(1_201, "r0 crashes", &[]);
    let effects = ["commits op118", "commit 117→118", "sends Reply v2 req7 op118 done to c1"];
    let curve = vec![(0, 3), (1_201_000_000, 19)];
    let system = vsr_sim::system(AnyService::default());
    let (outcome, path) = (outcome(Verdict::Fail(Box::new(finding))), "f/s.json".as_ref());
    let reproduce = NextStep::new("reproduce", system.by_file(path, None));
    let context = FailureContext {
        explanation: Explanation {
            has_only_thread_faults: false,
            suspects: Vec::new(),
            title: String::new(),
            causes: vec![crash.clone(), cause(1_847, "r1 ← r2 PrepareOk v2 op118", &effects)],
            violation: Some(cause(1_847, "the `agreement` check fails", &[])),
            passing: Some(Passing { part: "1".to_owned(), without: crash, instead: Vec::new() }),
            decision: Some(Decision { at_ns: Some(1_201_000_000), runs: 20, curve }),
        },
        cause: Vec::new(),
        next_steps: [vec![reproduce], system.next_steps(path, &outcome)].concat(),
    };
    let text = text::run(&system, &outcome, 0, &context, Palette::Plain);
    let expected = "\
FAIL  seed 42  agreement  after 1.847 s of virtual time, 31,204 events

  Two replicas differ.

  r1 commits op118
  c1 asked

  What led here
     1.201000s  r0 crashes
     1.847000s  r1 ← r2 PrepareOk v2 op118: commits op118; commit 117→118;
                    sends Reply v2 req7 op118 done to c1
     1.847000s  the `agreement` check fails

  Decided at 1.201000s: 19 of 20 runs that branch off there fail, compared with 3 at 0.000000s.
  The run passes without `r0 crashes` at 1.201000s.

  reproduce   PROGRAM replay f/s.json
  look        add `--trace grid` to watch the run
  shrink      replace `replay` with `shrink` to find a shorter run
";
    assert_eq!(text, expected.replace("PROGRAM", system.names().command));
}

#[test]
fn withheld_faults_are_always_shown_and_are_no_caveat() {
    let unfired = [Some(Skipped::NotPermitted), Some(Skipped::NoNode), Some(Skipped::NoNode)];
    let unfired = unfired.map(|skipped| Unfired { step: 0, skipped }).to_vec();
    let outcome = Outcome { unfired, ..outcome(Verdict::Pass) };
    let system = vsr_sim::system(AnyService::default());
    let run = text::run(&system, &outcome, 0, &FailureContext::default(), Palette::Plain);
    let mut summary = Summary::default();
    summary.add(&outcome, 1);
    let [brief, verbose] = [false, true].map(|is_verbose| {
        text::sweep(
            &summary,
            &SweepContext { is_verbose, ..SweepContext::default() },
            Palette::Plain,
        )
    });
    for text in [&run, &brief, &verbose] {
        assert!(text.contains(" 1 fault that the fault budget") && !text.contains("caveat"));
    }
    assert!(verbose.contains(" 2 steps: no node matched (2)\n"), "{verbose}");
    assert!(!brief.contains("skipped"), "{brief}");
}

#[test]
fn unknown_is_never_reported_as_a_pass() {
    let outcome = outcome(Verdict::Unknown("the log of r0 is full".to_owned()));
    let text = text::run(
        &vsr_sim::system(AnyService::default()),
        &outcome,
        0,
        &FailureContext::default(),
        Palette::Plain,
    );
    assert!(text.starts_with("UNKNOWN  seed 42  no verdict: the log of r0 is full\n"));
    let mut summary = Summary::default();
    summary.add(&outcome, 1);
    let mut context = SweepContext { wall_ns: 1_000, jobs: 1, ..Default::default() };
    let text = text::sweep(&summary, &context, Palette::Plain);
    assert!(text.starts_with("UNKNOWN  1 seed in"), "{text}");
    assert!(text.contains("seed 42: the log of r0 is full"), "{text}");
    context.is_interrupted = true;
    let text = text::sweep(&Summary::default(), &context, Palette::Plain);
    assert!(text.starts_with("INTERRUPTED  0 seeds"), "{text}");
    let unmet = Regressions { replayed: 1, unmet: vec![Unmet::default()], stale: Vec::new() };
    context.regressions = Some(unmet);
    let text = text::sweep(&Summary::default(), &context, Palette::Plain);
    assert!(text.starts_with("FAIL  0 seeds"), "{text}");
}

#[test]
fn regression_that_only_costs_too_much_fails_a_sweep() {
    let unmet = vec![Unmet { exit_code: FindingKind::Cost.exit_code(), ..Unmet::default() }];
    let regressions = Some(Regressions { replayed: 1, unmet, stale: Vec::new() });
    let context = SweepContext { regressions, ..SweepContext::default() };
    assert_eq!(context.exit_code(&Summary::default()), 16);
}
