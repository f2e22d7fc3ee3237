//! The steps of a scenario in a VSR cluster.

use protosim_engine::format::signature;
use protosim_engine::run::{Outcome, Verdict};
use protosim_engine::scenario::{Expect, ExpectedVerdict};
use protosim_engine::sut::Runner as _;
use vsr_sim::scenario::parse;
use vsr_sim::scenario::run::Runner;

/// A scenario with three replicas and two clients without a workload.
fn run(rest: &str) -> Outcome {
    let cluster = r#""cluster":{"replicas":3,"clients":2},"#;
    let cluster = if rest.contains("\"cluster\"") { "" } else { cluster };
    let text = format!(r#"{{"format":1,{cluster}{rest}}}"#);
    let scenario = parse(&text).unwrap_or_else(|error| panic!("{error}"));
    Runner::default().run(&scenario)
}

fn steps(steps: &str) -> Outcome {
    run(&format!(r#""steps":[{steps}]"#))
}

fn finding(outcome: &Outcome) -> (&str, &str) {
    let finding = outcome.finding().unwrap_or_else(|| panic!("{:?}", outcome.verdict));
    (finding.property, &finding.message.headline)
}

#[test]
fn clients_send_their_operations_in_order() {
    let outcome = steps(
        r#"{"at":"1ms","do":{"request":{"from":"c0","operation":"put k0 1"}}},
           {"after":"0ns","do":{"request":{"from":"c0","operation":"swap k0 1 for 2"}}},
           {"settled":"answered","do":{"expect":{"nodes":"c0","answered":2,"answer":"swapped"}}},
           {"after":"0ns","do":{"request":{"from":"clients","operation":"get k0"}}},
           {"settled":"answered","do":{"expect":{"nodes":"clients","answer":"2"}}},
           {"settled":"quiet","do":{"expect":{"nodes":"replicas","up":true,"status":"normal","view":0,"log_view":0,"op":6,"commit":6}}},
           {"after":"0ns","do":{"expect":{"nodes":"c1","answered":1,"commits":{"primary":6,"backup1":6,"r2":6}}}}"#,
    );
    assert_eq!(outcome.verdict, Verdict::Pass);
    assert_eq!((outcome.requests, outcome.unfired.len()), (4, 0));
    // Two of the six operations in the log register the sessions of the clients.
}

/// Each of the three replicas commits operation 2. Checkpoint events also belong to replicas.
#[test]
fn triggers_match_the_identity_of_events() {
    let outcome = run(
        r#""cluster":{"replicas":3,"clients":1,"slots":8,"pipeline":2,"checkpoint_interval":2},
           "steps":[{"at":"1ms","do":{"request":{"from":"c0","operation":"put k 1"}}},
            {"on":{"moment":"event","kind":"Committed","identity":2,"nth":3},"do":{"expect":{"commits":{"r0":2}}}},
            {"on":{"moment":"event","kind":"Checkpointed","node":"r2","identity":2},"do":{"expect":{"nodes":"subject","op":2}}},
            {"at":"100ms","do":{"crash":{"node":"r2"}},"for":"1ms"},
            {"on":{"moment":"event","kind":"StateRestored","node":"r2","identity":2},"do":{"expect":{"nodes":"r2","commit":2}}},
            {"settled":"answered","do":{"expect":{"nodes":"c0","answer":"done"}}}]"#,
    );
    assert_eq!(outcome.verdict, Verdict::Pass);
}

#[test]
fn crashed_client_sends_its_request_after_its_restart() {
    let outcome = steps(
        r#"{"at":"1ms","do":{"crash":{"node":"c0"}},"for":"500ms"},
           {"at":"2ms","do":{"request":{"from":"c0","operation":"put k0 1"}}},
           {"after":"400ms","do":{"expect":{"nodes":"c0","up":false,"answered":0}}},
           {"settled":"answered","do":{"expect":{"nodes":"c0","up":true,"answered":1,"answer":"done"}}}"#,
    );
    assert_eq!(outcome.verdict, Verdict::Pass);
}

#[test]
fn long_answer_is_compared_to_its_end() {
    let after_put = |answer: &str| {
        steps(&format!(
            r#"{{"at":"50ms","do":{{"request":{{"from":"c0","operation":"put k 12345678901234567890"}}}}}},
               {{"settled":"answered","do":{{"request":{{"from":"c0","operation":"get k"}}}}}},
               {{"settled":"answered","do":{{"expect":{{"nodes":"c0","answer":"{answer}"}}}}}}"#
        ))
    };
    assert_eq!(after_put("12345678901234567890").verdict, Verdict::Pass);
    let scenario = after_put("12345678901234567891");
    let (_, message) = finding(&scenario);
    assert!(message.ends_with("c0 was last answered 12345678901234567890"), "{message}");
}

#[test]
fn requests_follow_the_workload_of_their_client() {
    let outcome = run(r#""workload":{"requests":20},
           "steps":[{"at":"0ns","do":{"request":{"from":"c1","operation":"put story told"}}},
                    {"settled":"answered","do":{"expect":{"nodes":"c1","answered":11,"answer":"done"}}}]"#);
    assert_eq!(outcome.verdict, Verdict::Pass);
    // Twenty operations of the workload, one requested by a step, and two by each client after
    // the faults have stopped.
    assert_eq!(outcome.requests, 25);
}

#[test]
fn unmet_expectation_fails_the_run_and_reports_the_actual_state() {
    let outcome = steps(
        r#"{"at":"50ms","do":{"expect":{"nodes":"primary","view":0}}},
           {"at":"60ms","do":{"expect":{"nodes":"backup1","commit":7}},"why":"r1 has received all operations"}"#,
    );
    let (property, message) = finding(&outcome);
    assert_eq!(property, "expectation");
    assert_eq!(
        message,
        "step 2 (r1 has received all operations): backup1: commit 7; but r1 has commit 2"
    );
    for (expectation, unmet) in [
        (r#"{"nodes":"subject","up":true}"#, "`subject` matches no node"),
        (r#"{"nodes":"r2","up":false}"#, "r2 is up"),
        (r#"{"nodes":"c1","answer":"done"}"#, "c1 has no answer yet"),
        (r#"{"nodes":"all","view":0}"#, "c0 is not a replica"),
        (r#"{"nodes":"all","answered":0}"#, "r0 is not a client"),
        (r#"{"commits":{"r0":2,"r1":3}}"#, "r1 has commit 2"),
    ] {
        let outcome = steps(&format!(r#"{{"at":"50ms","do":{{"expect":{expectation}}}}}"#));
        let (_, message) = finding(&outcome);
        assert!(message.ends_with(unmet), "{message}");
    }
    let one = steps(r#"{"at":"50ms","do":{"expect":{"nodes":"r0","view":1}}}"#);
    let same = steps(
        r#"{"at":"0ns","do":{"heal":{}}},{"at":"70ms","do":{"expect":{"nodes":"r0","view":1}}}"#,
    );
    let other = steps(r#"{"at":"50ms","do":{"expect":{"nodes":"r0","view":2}}}"#);
    let signature = |outcome: &Outcome| outcome.finding().map(|finding| finding.signature());
    assert_eq!(signature(&one), signature(&same));
    assert_ne!(signature(&one), signature(&other));
}

#[test]
fn request_after_the_requests_of_a_branch_is_skipped_only_if_that_is_allowed() {
    for (may_skip, is_required) in [(false, true), (true, false)] {
        let outcome = run(&format!(
            r#""duration":"400ms","expect":{{"verdict":"pass","may_skip_requests":{may_skip}}},
            "workload":{{"requests":0,"keys":1}},"branches":[{{"at":"100ms","seed":1,"requests":1}}],
            "steps":[{{"at":"200ms","do":{{"request":{{"from":"c0","operation":"get k0"}}}}}}]"#
        ));
        assert_eq!(outcome.finding().is_some(), is_required, "{:?}", outcome.verdict);
    }
}

/// A scenario relies on its requests and expectations. If one of them were silently skipped, the
/// scenario would prove nothing.
#[test]
fn unfired_request_or_expectation_fails_the_run() {
    let outcome = run(r#""duration":"400ms","steps":[
            {"on":{"moment":"sent","kind":"Eviction"},"do":{"expect":{"nodes":"r0","up":true}}}]"#);
    let (property, message) = finding(&outcome);
    assert_eq!(property, "unfired-step");
    let trigger = "its trigger never fired within 400ms: a node sends Eviction to a node";
    assert!(message.ends_with(trigger), "{message}");
    for (may_skip, is_required) in [(false, true), (true, false)] {
        let expect = format!(r#"{{"verdict":"pass","may_skip_requests":{may_skip}}}"#);
        let outcome = run(&format!(
            r#""duration":"400ms","expect":{expect},"steps":[{{"on":{{"moment":"sent","kind":"Eviction"}},
            "do":{{"request":{{"from":"c0","operation":"get k0"}}}}}}]"#
        ));
        assert_eq!(outcome.finding().is_some(), is_required, "{expect}: {:?}", outcome.verdict);
    }
    let outcome = run(r#""duration":"1s","steps":[
            {"at":"0ns","do":{"isolate":{"node":"c0"}}},
            {"after":"0ns","do":{"request":{"from":"c0","operation":"get k0"}}},
            {"settled":"answered","do":{"expect":{"nodes":"c0","answered":1}}}]"#);
    assert!(finding(&outcome).1.ends_with("not all requests were answered within 1s"));
    let outcome = steps(
        r#"{"on":{"moment":"event","kind":"Normal","node":"r1"},"do":{"request":{"from":"subject","operation":"get k0"}}}"#,
    );
    let (_, message) = finding(&outcome);
    assert!(message.ends_with("`subject` is not a client at this moment"), "{message}");
}

#[test]
fn unfired_faults_are_reported_and_do_not_fail_the_run() {
    let outcome = run(r#""duration":"400ms","steps":[
            {"at":"1ms","do":{"crash":{"node":"r0"}},"for":"1ms"},
            {"at":"1ms","do":{"restart":{"node":"r1"}}},
            {"on":{"moment":"sent","kind":"Eviction"},"do":{"heal":{}}}]"#);
    assert_eq!(outcome.verdict, Verdict::Pass);
    let unfired: Vec<_> =
        outcome.unfired.iter().map(|unfired| (unfired.step, unfired.skipped)).collect();
    assert_eq!(unfired, [(1, Some(protosim_engine::faults::Skipped::NoEffect)), (2, None)]);
    assert_eq!((outcome.caveats().count(), outcome.withheld()), (0, 0));
}

/// The cluster settles in the next view some time after the primary has crashed, even if an
/// isolated client still waits.
#[test]
fn cluster_settles_while_a_client_waits() {
    let outcome = steps(
        r#"{"settled":"quiet","do":{"expect":{"commits":{"replicas":2}}}},
           {"after":"0ns","do":{"isolate":{"node":"c0"}},"for":"5s"},
           {"after":"0ns","do":{"request":{"from":"c0","operation":"put k0 1"}}},
           {"after":"0ns","do":{"crash":{"node":"r0"}},"for":"5s"},
           {"settled":"quiet","do":{"expect":{"nodes":"primary","view":1,"commit":2}}},
           {"after":"0ns","do":{"expect":{"nodes":"c0","answered":0}}},
           {"settled":"answered","do":{"expect":{"nodes":"c0","answer":"done"}}}"#,
    );
    assert_eq!(outcome.verdict, Verdict::Pass);
    assert_eq!(outcome.view_changes, 1);
}

#[test]
fn final_state_can_be_expected() {
    let end = |state: &str| {
        run(&format!(
            r#""steps":[{{"at":"1ms","do":{{"request":{{"from":"c0","operation":"put k0 1"}}}}}}],
               "expect":{{"verdict":"pass","states":[{state}]}}"#
        ))
    };
    assert_eq!(end(r#"{"nodes":"primary","commit":3}"#).verdict, Verdict::Pass);
    let outcome = end(r#"{"nodes":"primary","commit":4}"#);
    let (property, message) = finding(&outcome);
    assert_eq!(
        (property, message),
        ("expectation", "at the end, primary: commit 4; but r0 has commit 3")
    );
}

#[test]
fn expected_failure_matches_only_the_same_failure() {
    let outcome = steps(r#"{"at":"50ms","do":{"expect":{"nodes":"r0","view":1}}}"#);
    let expect = Expect::<()> {
        verdict: ExpectedVerdict::Fail,
        signature: outcome.finding().map(|finding| signature(finding.signature())),
        ..Expect::default()
    };
    let with = |verdict| Outcome { verdict, ..outcome.clone() };
    assert!(expect.is_met(&outcome));
    let other = steps(r#"{"at":"50ms","do":{"expect":{"nodes":"r0","view":2}}}"#);
    assert!(!expect.is_met(&other));
    assert!(!expect.is_met(&with(Verdict::Pass)));
    assert!(!expect.is_met(&with(Verdict::Unknown("time".to_owned()))));
    assert!(Expect::<()>::default().is_met(&with(Verdict::Pass)));
}
