//! Renders the reports of searches whose runs are made up.

use protosim_cluster::suite::{Omission, Variation};
use protosim_harness::report::color::Palette;
use protosim_harness::report::json::SweepRecord;
use protosim_harness::report::text;

use super::*;
use crate::test_support::{Run, Searched, cause, profile, signature};

/// A search in which each of these tests uses threads, and has passed in the inventory and alone.
fn search_of(tests: &[&str]) -> Searched {
    let mut searched = Searched::default();
    let mut inventory = Run::new(0);
    for test in tests {
        inventory = inventory.passes(test).lists(test, profile(&[Variation::Threads]));
        searched.add(Run::new(1).passes(test).selects(test));
    }
    searched.add(inventory);
    searched
}

/// The context with which a search ends, if an `order` is only a warning.
fn concluded(searched: &Searched, known: &[&str]) -> SweepContext {
    let results = SuiteResults {
        lacks_services: false,
        summary: searched.summary.clone(),
        tolerated: vec![CauseClass::Order, CauseClass::RunnerTimeout],
        has_command: true,
        has_unknown_runner: false,
    };
    let mut context = SweepContext {
        known: known.iter().map(|test| (signature(test), "open".to_owned())).collect(),
        warnings: results.warnings(),
        ..SweepContext::default()
    };
    results.amend(&searched.runs, &mut context);
    context
}

fn summary_text(searched: &Searched, known: &[&str]) -> String {
    text::sweep(&searched.runs, &concluded(searched, known), Palette::Plain)
}

#[test]
fn each_failing_test_has_one_row_under_its_kind() {
    let mut searched = search_of(&["races", "pollutes", "puzzles", "waits", "stable", "dies"]);
    searched.add_with_cause(Run::new(2).fails("races"), cause(CauseClass::Race, &[]));
    let order = cause(CauseClass::Order, &["test order"]);
    let order = Cause { native_command: Some("run stable pollutes".to_owned()), ..order };
    searched.add_with_cause(Run::new(3).fails("pollutes").varies("test order"), order);
    let mut second_error = Run::new(6).fails("races");
    second_error.findings[0].place = "`races`: KeyError".to_owned();
    searched.add_with_cause(second_error, cause(CauseClass::Order, &[]));
    searched.add(Run::new(7).crashes("dies"));
    searched.add(Run::new(4).fails("puzzles"));
    searched.add(Run::new(5).fails("waits"));
    for seed in 10..10 + MIN_FAILURES {
        searched.add(Run::new(seed).fails("broken"));
    }
    insta::assert_snapshot!(summary_text(&searched, &["waits"]));
}

#[test]
fn warning_and_test_without_schedules_qualify_a_pass() {
    let mut searched = search_of(&["pollutes"]);
    searched.add_with_cause(Run::new(2).fails("pollutes"), cause(CauseClass::Order, &[]));
    searched.add(Run::new(0).passes("slow").lists("slow", profile(&[Variation::Threads])));
    searched.summary.tests.get_mut("slow").unwrap().omission = Some(Omission::TooCostly);

    assert_eq!(concluded(&searched, &[]).exit_code(&searched.runs), 0);
    let text = summary_text(&searched, &[]);
    let headline = text.lines().next().unwrap();
    assert!(headline.starts_with("PASS"), "{text}");
    assert!(headline.ends_with(", searched 1 of 2 tests, with 1 warning"), "{text}");
    assert!(text.contains("not searched   1 test: too costly\n                   slow"), "{text}");
}

#[test]
fn pause_that_uses_up_the_default_timeout_is_not_even_a_warning() {
    let mut searched = search_of(&["starves"]);
    searched.add_with_cause(Run::new(2).fails("starves"), cause(CauseClass::RunnerTimeout, &[]));
    let context = concluded(&searched, &[]);
    assert_eq!(context.exit_code(&searched.runs), 0);
    assert_eq!(context.additions.warning_count, 0);
    let text = summary_text(&searched, &[]);
    assert!(text.contains("ignored        1 test") && !text.contains("known failures"), "{text}");
}

#[test]
fn search_of_few_tests_is_partial_and_of_none_is_unknown() {
    let verdict = |searched_tests: &[&str]| {
        let mut searched = search_of(searched_tests);
        for test in ["slow", "slower"] {
            searched.add(Run::new(0).passes(test).lists(test, profile(&[Variation::Threads])));
        }
        searched.add(Run::new(0).passes("plain").lists("plain", profile(&[])));
        let context = concluded(&searched, &[]);
        (context.searched(&searched.runs).verdict.word(), context.exit_code(&searched.runs))
    };
    assert_eq!(verdict(&["a", "b"]), ("PASS", 0));
    assert_eq!(verdict(&["a"]), ("PARTIAL", 0));
    assert_eq!(verdict(&[]), ("UNKNOWN", 20));
}

#[test]
fn cause_says_if_its_experiments_ran_out_of_time() {
    for is_cut_short in [false, true] {
        let cause = Cause { is_cut_short, ..cause(CauseClass::Order, &[]) };
        let mut searched = search_of(&["a"]);
        searched.add_with_cause(Run::new(2).fails("a"), cause.clone());
        let report = causes::rows(&cause).into_iter().map(|(_, text)| text).collect();
        for text in [summary_text(&searched, &[]), report] {
            assert_eq!(text.contains("ran out of time"), is_cut_short, "{text}");
        }
    }
}

#[test]
fn record_has_the_tests_at_its_top_level_only_if_there_are_any() {
    let record = |searched: &Searched| {
        let context = concluded(searched, &[]);
        serde_json::to_value(SweepRecord::of("sweep", &searched.runs, &context, Vec::new()))
            .unwrap()
    };
    let mut searched = search_of(&["a"]);
    searched.add(Run::new(2).passes("a").varies("date"));
    assert_eq!(record(&searched)["tests"]["a"]["passed"], 3);
    assert_eq!(record(&searched)["varied"]["date"], 1);
    assert_eq!(record(&Searched::default()).get("tests"), None);
}
