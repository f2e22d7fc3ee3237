//! Values are compared by their structure and their types.

use super::{events, expect, in_turn};

/// A write and a read in each model. `W` is the written value, and `R` the one that is read.
const MODELS: [[&str; 2]; 6] = [
    [r#""f":"write","value":W"#, r#""f":"read","output":R"#],
    [r#""f":"broadcast","value":W"#, r#""f":"read","output":[R],"final":true"#],
    [r#""f":"add","value":W"#, r#""f":"read","output":[R]"#],
    [r#""f":"enqueue","value":W"#, r#""f":"dequeue","output":R"#],
    [r#""f":"send","key":"7","value":W,"output":7"#, r#""f":"poll","key":"7","output":[[7,R]]"#],
    [r#""value":[["w","7",W]]"#, r#""value":[["r","7",R]]"#],
];

fn history([write, read]: [&str; 2], written: &str, found: &str) -> String {
    in_turn(&[(0, &write.replace('W', written)), (0, &read.replace('R', found))])
}

#[test]
fn a_string_is_not_the_number_with_its_text() {
    for model in MODELS {
        for (written, found) in [("7", r#""7""#), (r#""7""#, "7")] {
            let mixed = history(model, written, found);
            expect(&mixed, &[], 11, &[r#"7 and "7" are different values"#, "--compare text"]);
            expect(&mixed, &["--compare", "text"], 0, &[r#"7 and "7" are the same value"#]);
            expect(&history(model, written, written), &[], 0, &[]);
        }
    }
}

#[test]
fn a_string_is_no_value_of_any_other_type() {
    for (written, found) in [("true", r#""true""#), ("[1]", r#""[1]""#), ("[1]", r#"["1"]"#)] {
        expect(&history(MODELS[0], written, found), &[], 11, &["are different values"]);
    }
    let keyword = "0 :invoke :write :a\n0 :ok :write :a\n0 :invoke :read nil\n0 :ok :read \"a\"";
    expect(keyword, &[], 11, &[r#"read "a""#]);
    let ids = [(0, r#""f":"generate","output":1"#), (0, r#""f":"generate","output":"1""#)];
    expect(&in_turn(&ids), &[], 0, &["PASS  unique"]);
}

#[test]
fn every_model_holds_any_value() {
    let equal = [
        (r#"{"a":1,"b":{"c":2,"d":3}}"#, r#"{"b":{"d":3,"c":2.0},"a":1}"#),
        (r#"{"type":"get","key":"k"}"#, r#"{"key":"k","type":"get"}"#),
        ("1.50", "15e-1"),
        ("false", "false"),
    ];
    let different = [
        (r#"["a b"]"#, r#"["a","b"]"#),
        ("[1,2]", "[2,1]"),
        ("9007199254740993", "9007199254740992"),
        ("0.1", "0.10000000000000000001"),
    ];
    for model in MODELS {
        for (pairs, code) in [(equal, 0), (different, 11)] {
            for (written, found) in pairs {
                expect(&history(model, written, found), &[], code, &[]);
            }
        }
    }
    let ids = [r#""f":"generate","output":W"#, r#""f":"generate","output":R"#];
    expect(&history(ids, equal[0].0, equal[0].1), &[], 11, &["both got {a 1, b {c 2, d 3}}"]);
}

#[test]
fn registers_hold_the_values_of_edn() {
    expect(&events(&[r#"0 write #{1 \" #_ 3}"#, r#"1 read nil -> #{\" 1N}"#]), &[], 0, &[]);
    expect(&events(&["0 write #a 1", "1 read nil -> #b 1"]), &[], 11, &[]);
    let removed = events(&["0 write 1", "0 cas [1 nil]", "1 read nil", "0 cas [nil 2]"]);
    expect(&removed, &[], 0, &[]);
    let first = events(&["0 read nil -> {:a 1, :b [2]}"]);
    expect(&first, &["--initial", r#"{"b":[2],"a":1}"#], 0, &[]);
    expect(&first, &["--initial", "{:a 1}"], 11, &[]);
    expect(&events(&["0 read nil -> [1 2]", "0 write 1"]), &[], 0, &["registers"]);
    expect(&events(&["0 write 1", "0 cas [0 1 2]"]), &[], 2, &["It is [expected, new]"]);
    let deep = format!("0 write {}", "[".repeat(200));
    expect(&events(&[&deep]), &[], 2, &["line 1: column", "more than 128 levels deep"]);
}

#[test]
fn conversions_are_named() {
    let keys = [r#""f":"write","key":1,"value":W"#, r#""f":"read","key":"1","output":R"#];
    expect(
        &history(keys, "2", "3"),
        &["--compare", "text"],
        11,
        &[r#"1 and "1" are the same key"#],
    );
    let counter = [r#""f":"increment","value":W"#, r#""f":"read","output":R"#];
    expect(&history(counter, "2", r#""2""#), &[], 0, &[r#""2" count as numbers"#]);
    let appends = [r#""f":"append","value":W"#, r#""f":"read","output":R"#];
    expect(&history(appends, "2", r#""2""#), &[], 0, &[r#"2 and "2" are the same value"#]);
}
