//! Values of different types with the same text.

use super::{expect, in_turn};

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
fn conversions_are_named() {
    let keys = [r#""f":"write","key":1,"value":W"#, r#""f":"read","key":"1","output":R"#];
    expect(&history(keys, "2", "3"), &[], 11, &[r#"1 and "1" are the same key"#]);
    let counter = [r#""f":"increment","value":W"#, r#""f":"read","output":R"#];
    expect(&history(counter, "2", r#""2""#), &[], 0, &[r#""2" count as numbers"#]);
    let appends = [r#""f":"append","value":W"#, r#""f":"read","output":R"#];
    expect(&history(appends, "2", r#""2""#), &[], 0, &["2 count as strings"]);
}
