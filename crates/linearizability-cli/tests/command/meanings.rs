//! Results, fields and keys that systems use with different meanings.

use super::{events, expect, in_turn};

/// Checks that a history has no verdict, and that it passes or fails under two assumptions.
#[track_caller]
fn depends(history: &str, passes: &str, fails: &str) {
    let passing = format!("With --assume {passes}, the history passes");
    let failing = format!("With --assume {fails}, the history fails");
    expect(history, &[], 20, &[&passing, &failing]);
    expect(history, &["--assume", passes], 0, &[]);
    expect(history, &["--assume", fails], 11, &[]);
}

#[test]
fn writes_that_merge_their_maps_are_refused() {
    let merged = events(&["0 write {:x 1}", "0 write {:y 2}", "1 read nil -> {:x 1, :y 2}"]);
    expect(&merged, &[], 2, &["line 6", "merged their maps", "--model kv"]);
    expect(&merged, &["--model", "kv"], 11, &[]);
    let torn = ["0 write {:x 1, :y 1}", "0 write {:x 2, :y 2}", "1 read nil -> {:x 1, :y 2}"];
    expect(&events(&torn), &[], 11, &[]);
    let grown = ["0 write {:x 1}", "0 write {:x 1, :y 2}", "1 read nil -> {:x 1, :y 2}"];
    expect(&events(&grown), &[], 0, &[]);
    expect(&events(&["1 read nil -> {:x 1, :y 2}", "0 write {:x 1}"]), &[], 0, &[]);
}

#[test]
fn an_extra_field_of_an_operation_hides_no_stale_read() {
    let history = |extra: &str, read: u8| {
        let write = format!(r#""f":"write","value":2,{extra}"#);
        let read = format!(r#""f":"read","output":{read}"#);
        in_turn(&[(0, r#""f":"write","value":1"#), (0, &write), (1, &read)])
    };
    for (name, word) in [("state", "pending"), ("kind", "info"), ("phase", "timeout")] {
        let extra = format!(r#""{name}":"{word}""#);
        expect(&history(&extra, 1), &[], 20, &[&format!("'{name}:{word}=ok', the history fails")]);
        expect(&history(&extra, 1), &["--outcome", &format!("{name}=ignore")], 11, &[]);
        expect(&history(&format!(r#"{extra},"status":"ok""#), 1), &[], 11, &[]);
        expect(&history(&extra, 2), &[], 0, &[]);
    }
    expect(&history(r#""phase":"start","status":"aborted""#, 1), &[], 0, &[]);
}

#[test]
fn a_field_beside_a_repeated_value_may_be_no_result() {
    let adds = events(&["0 add 1 -> 1 :result 200", "0 add 1 -> 1 :result 200", "1 read nil -> 2"]);
    depends(&adds, "result-in-value", "result-beside-value");
    expect(&adds.replace(":result", ":output"), &[], 11, &[]);
    let read = events(&["0 write 1", "1 read 1 -> 1 :response 200"]);
    depends(&read, "result-in-value", "result-beside-value");
    expect(&events(&["0 write 1", "1 read nil -> nil :response 2"]), &[], 11, &[]);
}

#[test]
fn a_token_names_no_holder() {
    for [acquire, release] in [["nil -> 7", "7"], ["7", "nil"]] {
        let (acquire, release) = (format!("0 acquire {acquire}"), format!("0 release {release}"));
        expect(&events(&[&acquire, &release, "1 acquire nil -> 8"]), &[], 0, &["not checked"]);
        expect(&events(&[&acquire, "1 acquire nil -> 8", &release]), &[], 11, &[]);
    }
    let handed = in_turn(&[(0, r#""f":"acquire","output":7"#), (1, r#""f":"release","value":7"#)]);
    expect(&handed, &[], 20, &["With --model mutex, the history passes"]);
}

#[test]
fn a_lock_may_refuse_the_release_of_a_stranger() {
    let refused = events(&["0 acquire nil", "1 release nil -> false"]);
    expect(&refused, &[], 20, &["With --model lock, the history passes"]);
}

#[test]
fn zero_may_be_a_refusal() {
    let lock = in_turn(&[(0, r#""f":"acquire","output":1"#), (1, r#""f":"acquire","output":0"#)]);
    let cas = events(&["0 write 1", "0 cas [3 2] -> 0", "1 read nil -> 1"]);
    for history in [lock, cas, events(&["0 acquire nil -> 1", "1 acquire nil -> 0"])] {
        expect(&history, &[], 20, &["what `output:0` means"]);
        expect(&history, &["--outcome", "output:0=fail"], 0, &[]);
        expect(&history, &["--outcome", "output:0=ok"], 11, &[]);
    }
}

#[test]
fn a_result_that_nothing_adds_may_stand_for_no_element() {
    let history = |results: &[&str]| {
        let last = results.iter().map(|it| events(&[&format!("1 dequeue nil -> {it}")]));
        events(&["0 enqueue 1", "1 dequeue nil -> 1"]) + &last.collect::<String>()
    };
    for results in [&[":empty"][..], &["false"], &["-1", "-1"]] {
        depends(&history(results), "empty-marker", "no-empty-marker");
    }
    expect(&history(&[":empty"]), &["--model", "bag"], 20, &["--assume empty-marker"]);
    expect(&history(&["9"]), &[], 11, &[]);
    expect(&history(&[":a", ":b"]), &[], 11, &[]);
    expect(&events(&["0 enqueue 1", "1 dequeue nil -> :empty"]), &[], 11, &[]);
}

#[test]
fn keys_of_different_types_may_be_different_keys() {
    let history = |read: u8| {
        in_turn(&[
            (0, r#""f":"write","key":1,"value":1"#),
            (0, r#""f":"write","key":"1","value":2"#),
            (1, &format!(r#""f":"read","key":1,"output":{read}"#)),
        ])
    };
    depends(&history(1), "typed-keys", "text-keys");
    depends(&history(2), "text-keys", "typed-keys");
    expect(&history(3), &[], 11, &[]);
}

#[test]
fn an_element_of_a_queue_may_look_like_the_entries_of_a_log() {
    let (send, poll) = (r#""f":"send","value":[[1,2]]"#, r#""f":"poll","output":[[1,2]]"#);
    expect(&in_turn(&[(0, send), (1, poll)]), &[], 0, &["a queue"]);
    expect(&in_turn(&[(0, send), (1, poll), (1, poll)]), &[], 11, &["a queue"]);
}

#[test]
fn a_porcupine_value_in_an_unknown_field_is_refused() {
    let history = |written: &str, output: &str| {
        let put = format!(r#""Input":{{"Op":1,"Key":"x",{written}}},"Output":{{}}"#);
        let get = format!(r#""Input":{{"Op":0,"Key":"x"}},"Output":{output}"#);
        in_turn(&[(0, &put), (0, &get)])
    };
    let written = r#""Value":"a""#;
    expect(&history(written, r#"{"Val":"a"}"#), &[], 2, &["line 2", "`Val`, but no `Value`"]);
    expect(&history(r#""Val":"a""#, r#"{"Value":"a"}"#), &[], 2, &["line 1", "no `Value`"]);
    expect(&history(written, r#"{"Found":true,"Value":"a"}"#), &[], 0, &[]);
    expect(&history(written, "{}"), &[], 11, &[]);
    expect(&history(r#""Value":[1]"#, "[1]"), &[], 0, &[]);
}

#[test]
fn a_bank_may_allow_overdrafts() {
    let (first, transfer) = ("0 read nil -> {0 1, 1 0}", "0 transfer {:from 0, :to 1, :amount 5}");
    let last = "1 read nil -> {0 -4, 1 5}";
    depends(&events(&[first, transfer, last]), "overdrafts", "no-overdrafts");
    depends(&events(&[transfer, last]), "overdrafts", "no-overdrafts");
    expect(&events(&[first, transfer, "1 read nil -> {0 -4, 1 0}"]), &[], 11, &["total changed"]);
}

#[test]
fn the_evidence_says_why_the_value_of_a_failed_cas_is_no_first_value() {
    let history = events(&["0 cas [1 3]", "0 write 2", "1 read nil -> 3"]);
    expect(&history.replacen(":ok", ":fail", 1), &[], 11, &["It can't be the first value"]);
}
