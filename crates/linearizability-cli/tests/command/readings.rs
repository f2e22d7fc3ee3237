//! A verdict holds under every reading of what a file leaves open.

use super::{directory, events, expect, in_turn, run};
use std::fmt::Write as _;

#[test]
fn a_lost_write_that_is_read_as_nil_never_passes() {
    for (write, read) in [
        ("write 1", "read nil"),
        ("add 1", "read nil"),
        ("increment 1", "read nil"),
        ("enqueue 1", "drain nil"),
    ] {
        let lost = events(&[&format!("0 {write}"), &format!("1 {read}")]);
        let words = ["depends on what the read of nil in line 3 means", "With --nil absent"];
        expect(&lost, &[], 20, &words);
        expect(&lost, &["--nil", "absent"], 11, &[]);
        expect(&lost, &["--nil", "unknown"], 0, &["reads of nil are ignored"]);
    }
}

#[test]
fn nil_does_not_matter_if_both_meanings_agree() {
    expect(&events(&["0 read nil", "0 write 1", "1 read nil -> 1"]), &[], 0, &[]);
    let stale = events(&["0 write 1", "1 read nil", "0 write 2", "1 read nil -> 1"]);
    expect(&stale, &[], 11, &["line 7  read -> 1 by process 1 fits nowhere"]);
}

#[test]
fn the_record_and_the_report_of_an_open_verdict_name_the_option() {
    let lost = events(&["0 write 1", "1 read nil"]);
    let (code, text, _) = run("lost", lost.as_bytes(), &["--format", "json", "--report", "a.html"]);
    let record: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!((code, record["verdict"].as_str()), (20, Some("unknown")));
    let reason = record["reason"].as_str().unwrap();
    assert!(
        reason.ends_with("--nil absent, the history fails: line 3  read -> absent fits nowhere")
    );
    std::fs::remove_file(directory().join("a.html")).unwrap();
}

#[test]
fn jepsens_type_decides_the_outcome() {
    let stale = events(&["0 write 1", "0 write 2", "1 read nil -> 1"]);
    let commit = events(&["0 txn [[:append 1 1]]", "1 txn [[:r 1 nil]] -> [[:r 1 [1]]]"]);
    for extra in [":timeout 1", ":aborted 1", ":failed true", ":error :timeout", ":result :abort"] {
        let [stale, commit] = [&stale, &commit].map(|it| it.replace('}', &format!(", {extra}}}")));
        expect(&stale, &[], 11, &["line 5  read -> 1"]);
        expect(&commit, &[], 0, &[]);
    }
}

#[test]
fn a_field_that_may_be_an_outcome_matters_only_if_the_verdict_depends_on_it() {
    let history = |extra: &str, last: &str| {
        let read = format!(r#""f":"read","output":1,{extra}"#);
        let last = format!(r#""f":"read","output":{last}"#);
        in_turn(&[
            (0, r#""f":"write","value":1"#),
            (0, r#""f":"write","value":2"#),
            (1, &read),
            (1, &last),
        ])
    };
    let stale = history(r#""timeout":1"#, "2");
    let words =
        ["what `timeout:1` means in line 3", "With --outcome 'timeout:1=ok', the history fails"];
    expect(&stale, &[], 20, &words);
    expect(&stale, &["--outcome", "timeout:1=ok"], 11, &[]);
    expect(&stale, &["--outcome", "timeout:1=unknown"], 0, &[]);
    expect(&stale.replace(r#""output":1"#, r#""output":2"#), &[], 0, &[]);
    expect(&history(r#""timeout":1"#, "1"), &[], 11, &["line 4  read -> 1"]);
    expect(&history(r#""timeout":1,"status":"ok""#, "2"), &[], 11, &["line 3  read -> 1"]);
}

#[test]
fn the_meanings_of_several_fields_are_combined() {
    let history = in_turn(&[
        (0, r#""f":"write","value":1"#),
        (0, r#""f":"write","value":2,"aborted":1"#),
        (1, r#""f":"read","output":2,"timeout":1"#),
    ]);
    expect(&history, &[], 20, &["With --outcome 'aborted:1=fail' --outcome 'timeout:1=ok'"]);
    let writes: Vec<String> =
        (0..30).map(|it| format!(r#""f":"put","value":1,"outcome":{it}"#)).collect();
    let writes: Vec<(u8, &str)> = writes.iter().map(|write| (0, &**write)).collect();
    expect(&in_turn(&writes), &[], 20, &["among more than 100 readings"]);
    expect(&in_turn(&writes), &["--outcome", "outcome=ignore"], 0, &[]);
}

#[test]
fn the_spelling_of_a_function_does_not_matter() {
    let stale = events(&["0 write 1", "0 write 2", "1 read nil -> 1"]);
    for name in ["WRITE", "put", "Set"] {
        let stale = stale.replace(":invoke, :f :write", &format!(":invoke, :f :{name}"));
        expect(&stale, &[], 11, &["line 5  read -> 1"]);
    }
    let other = stale.replace(":ok, :f :write", ":ok, :f :saved");
    expect(&other, &[], 2, &["line 2: the return has another function than its call in line 1"]);
    expect(&other, &["--function", "saved=write"], 11, &[]);
}

#[test]
fn an_unknown_first_value_spoils_no_verdict_and_no_evidence() {
    let mut history = r#"{"process":0,"f":"put","key":"k","call":0,"return":9,"value":1}
{"process":1,"f":"get","key":"k","call":1,"return":5,"output":1}
{"process":2,"f":"get","key":"k","call":2,"return":7,"output":null}
{"process":0,"f":"put","key":"k","call":10,"return":11,"value":2}
"#
    .to_owned();
    expect(&history, &[], 0, &[]);
    writeln!(history, r#"{{"process":1,"f":"get","key":"k","call":12,"return":13,"output":1}}"#)
        .unwrap();
    expect(&history, &[], 11, &["line 5  get k -> 1 by process 1 fits nowhere"]);

    let early = events(&["0 read nil -> \"v95\"", "0 write 1"]);
    expect(&early, &[], 0, &["the first reads show what was there before: v95"]);
    expect(&early, &["--initial", "v95"], 0, &[]);
    let late = events(&["0 write 1", "0 read nil -> \"v95\""]);
    expect(&late, &[], 11, &["It can't be the first value, because line 1 had already written 1"]);
}

#[test]
fn a_counter_whose_first_total_no_read_shows_must_also_pass_from_zero() {
    let doubled = events(&["0 add 3", "1 read nil -> 6"]);
    expect(
        &doubled,
        &[],
        20,
        &["the counter's first total", "With --initial 0, the history fails"],
    );
    expect(&doubled, &["--initial", "3"], 0, &[]);
    expect(&doubled, &["--assume", "any-first-value"], 0, &[]);
    expect(&events(&["1 read nil -> 3", "0 add 3", "1 read nil -> 6"]), &[], 0, &[]);
    expect(&events(&["0 add 3", "1 read nil -> 3"]), &[], 0, &[]);
    expect(&events(&["0 add 3", "1 read nil -> 0"]), &[], 11, &[]);
}

#[test]
fn a_read_before_the_only_write_of_its_value_may_be_an_anomaly_or_a_leftover() {
    let early = events(&["0 txn [[:r :x nil]] -> [[:r :x 1]]", "0 txn [[:w :x 1]]"]);
    expect(&early, &[], 20, &["With --initial absent, the history fails: G1c-process"]);
    expect(&early, &["--assume", "any-first-value"], 0, &["x = 1"]);
    expect(&(early + &events(&["0 txn [[:w :x 1]]"])), &[], 0, &["x = 1"]);
}

#[test]
fn an_unwritten_value_that_no_early_read_shows_may_be_invented() {
    let level = ["--level", "serializable"];
    for [write, read] in [
        ["0 txn [[:w :a 10]]", "1 txn [[:r :a nil]] -> [[:r :a 99]]"],
        ["0 write 10", "1 read nil -> 99"],
    ] {
        let late = events(&[write, read]);
        expect(&late, &[], 11, &[]);
        expect(&late, &level, 20, &["the unwritten value in line 3", "With --initial absent"]);
        expect(&late, &[&level[..], &["--initial", "absent"]].concat(), 11, &[]);
        expect(&late, &[&level[..], &["--assume", "any-first-value"]].concat(), 0, &[]);
        expect(&events(&[read, write, read]), &level, 0, &[]);
    }
}

#[test]
fn a_counter_that_converges_may_start_with_the_total_of_an_early_read() {
    let history = |last| events(&["1 read nil -> 100", "0 add 1", last]);
    let model = ["--model", "eventual-counter"];
    let leftover = history("1 read nil -> 101");
    expect(&leftover, &model, 20, &["With --assume any-first-value, the history passes"]);
    expect(&leftover, &[&model[..], &["--assume", "any-first-value"]].concat(), 0, &[]);
    expect(&history("1 read nil -> 100"), &model, 11, &[]);
}

#[test]
fn the_value_of_a_failed_cas_may_be_a_leftover() {
    let history = |write| events(&[write, "1 read nil -> 3"]).replacen(":ok", ":fail", 1);
    expect(&history("0 cas [1 3]"), &[], 20, &["the failed cas in line 2", "--initial absent"]);
    expect(&history("0 write 3"), &[], 11, &["its only write is recorded as failed"]);
    expect(&history("0 write 3"), &["--assume", "any-first-value"], 0, &[]);
}

#[test]
fn elle_defines_a_read_of_nil_and_knossos_does_not() {
    expect(&events(&["0 txn [[:w :x 1]]", "1 txn [[:r :x nil]]"]), &[], 11, &[]);
    let knossos = events(&["0 txn [[:write :x 1]]", "1 txn [[:read :x nil]]"]);
    expect(&knossos, &[], 20, &["With --nil absent, the history fails"]);
}

#[test]
fn a_word_beside_the_value_of_a_return_is_a_result_only_if_it_was_written() {
    let history = |word: &str| {
        let write = events(&["0 write \"done\""]);
        write + &events(&["1 read nil"]).replace(":ok,", &format!(":ok, :result {word:?},"))
    };
    expect(&history("done"), &["--nil", "absent"], 0, &[]);
    expect(&history("ok"), &["--nil", "unknown"], 0, &["reads of nil are ignored"]);
}

#[test]
fn a_write_may_have_its_value_only_in_its_return() {
    let late = events(&["0 write nil -> 4", "1 read nil -> 4"]);
    expect(&late, &[], 0, &[]);
    expect(&events(&["0 write nil -> 4", "1 read nil -> 5"]), &[], 11, &[]);
    expect(&(late + &events(&["2 write nil -> ?"])), &[], 2, &["line 5", "any value"]);
    let adds = events(&["0 add nil -> 5", "0 add nil -> 5", "1 read nil -> 10"]);
    expect(&adds, &[], 20, &["With --assume value-of-return, the history passes"]);
    expect(&events(&["0 write 3 -> \"OK\"", "1 read nil -> 3"]), &[], 0, &[]);
    for (read, of_call, of_return) in [("1 read nil -> 3", 0, 11), ("1 read nil -> 4", 11, 0)] {
        let both = events(&["0 write 3 -> 4", read]);
        expect(&both, &[], 20, &["whether line 1 wrote its own value or that of line 2"]);
        expect(&both, &["--assume", "value-of-call"], of_call, &[]);
        expect(&both, &["--assume", "value-of-return"], of_return, &[]);
    }
}

#[test]
fn pairs_are_keyed_if_a_read_is_called_with_its_key() {
    let history = |read: &str| events(&["0 write [1 5]", "0 write [2 6]", read]);
    expect(&history("1 read [1 nil] -> [1 5]"), &[], 0, &["2 keys"]);
    expect(&history("1 read [1 0] -> [1 5]"), &[], 0, &["2 keys"]);
    expect(&history("1 read nil -> [1 5]"), &[], 11, &["1 key,"]);
    let open = history("1 read [1 5]");
    expect(&open, &[], 20, &["With --assume plain-pairs, the history fails"]);
    expect(&open, &["--assume", "keyed-pairs"], 0, &[]);
    let without_key = events(&["0 add [1 5]", "1 read [1 nil] -> [5]"]);
    expect(&without_key, &[], 20, &["--assume keyed-pairs"]);
}

#[test]
fn jepsens_format_does_not_define_versions() {
    let history = events(&["0 write 1", "0 write 2"]);
    let history = history.replace("1}", "1, :version 9}").replace("2}", "2, :version 8}");
    expect(&history, &[], 20, &["whether the version in line 2 orders writes"]);
    expect(&history, &["--assume", "ordered-versions"], 11, &[]);
    expect(&history.replace(":version 9", ":version \"1.2.3\""), &[], 0, &[]);
}
