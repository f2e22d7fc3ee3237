//! What the result of an operation says, wherever the record has it.

use super::{events, expect, in_turn};

#[test]
fn a_lost_write_that_an_operation_reads_as_null_fails() {
    let transfer = r#""f":"transfer","value":{"from":"a","to":"b","amount":1}"#;
    for (write, read) in [
        (r#""f":"write","value":1"#, r#""f":"read""#),
        (r#""f":"add","value":1"#, r#""f":"read""#),
        (r#""f":"add","value":"a""#, r#""f":"read""#),
        (r#""f":"increment""#, r#""f":"read""#),
        (r#""f":"increment""#, r#""f":"read","final":true"#),
        (r#""f":"enqueue","value":1"#, r#""f":"dequeue""#),
        (r#""f":"enqueue","value":1"#, r#""f":"drain""#),
    ] {
        let read = format!(r#"{read},"output":null"#);
        expect(&in_turn(&[(0, write), (1, &read)]), &[], 11, &[]);
        expect(&in_turn(&[(1, &read), (0, write)]), &[], 0, &[]);
    }
    let balances = r#""f":"read","output":{"a":1,"b":0}"#;
    expect(
        &in_turn(&[(0, balances), (0, transfer), (1, r#""f":"read","output":null"#)]),
        &[],
        11,
        &[],
    );
    let blank = in_turn(&[(0, r#""f":"increment""#), (1, r#""f":"read""#)]);
    expect(&blank, &[], 2, &["line 2: missing field `output`"]);
}

#[test]
fn an_operation_may_have_its_result_in_its_value() {
    for (write, read, right, wrong) in [
        ("write", "read", "1", "2"),
        ("increment", "read", "1", "0"),
        ("add", "read", "[1]", "[]"),
        ("enqueue", "dequeue", "1", "2"),
        ("enqueue", "drain", "[1]", "[]"),
    ] {
        for (value, code) in [(right, 0), (wrong, 11)] {
            let write = format!(r#""f":"{write}","value":1"#);
            let read = format!(r#""f":"{read}","value":{value}"#);
            expect(&in_turn(&[(0, &write), (1, &read)]), &[], code, &[]);
        }
    }
}

#[test]
fn the_result_of_any_change_may_be_its_outcome() {
    let (zero, one) = (r#""f":"read","output":0"#, r#""f":"read","output":1"#);
    let (write, empty) = (r#""f":"write","value":1"#, r#""f":"read","output":[]"#);
    let balances = r#""f":"read","output":{"a":1,"b":0}"#;
    for (before, change, after) in [
        (zero, r#""f":"increment""#, zero),
        (empty, r#""f":"add","value":1"#, empty),
        (write, r#""f":"delete""#, one),
        (write, r#""f":"cas","value":[1,2]"#, one),
        (r#""f":"acquire""#, r#""f":"acquire""#, r#""f":"release""#),
        (balances, r#""f":"transfer","value":{"from":"a","to":"b","amount":1}"#, balances),
    ] {
        for result in ["timeout", "failed"] {
            let change = format!(r#"{change},"result":"{result}""#);
            expect(&in_turn(&[(0, before), (1, &change), (0, after)]), &[], 0, &[]);
        }
    }
    let refused = in_turn(&[(0, zero), (1, r#""f":"debit","output":false"#), (0, zero)]);
    expect(&refused, &[], 20, &["what `output:false` means in line 2"]);
    expect(&refused, &["--outcome", "output:false=fail"], 0, &[]);
}

#[test]
fn a_result_that_was_written_may_be_the_replaced_value() {
    let history = in_turn(&[
        (0, r#""f":"put","value":"failed""#),
        (0, r#""f":"put","value":"b","output":"failed""#),
        (1, r#""f":"get","output":"b""#),
    ]);
    expect(&history, &[], 20, &["what `output:failed` means in line 2"]);
    expect(&history, &["--outcome", "output=ignore"], 0, &[]);
}

#[test]
fn an_error_about_servers_is_not_a_missing_key() {
    let history = |error: &str| {
        let write = format!(r#""f":"put","value":2,"error":"{error}""#);
        in_turn(&[(0, r#""f":"put","value":1"#), (0, &write), (1, r#""f":"get","output":2"#)])
    };
    expect(&history("no node answered"), &[], 20, &["what `error` means"]);
    expect(&history("code = NoNode for /a"), &[], 11, &[]);
}

#[test]
fn an_object_may_say_that_a_cas_did_not_swap() {
    expect(&events(&["0 write 1", "0 cas [3 2] -> {:ok false}", "1 read nil -> 1"]), &[], 0, &[]);
    let history = in_turn(&[
        (0, r#""f":"write","value":1"#),
        (0, r#""f":"cas","value":[3,2],"output":{"swapped":false}"#),
    ]);
    expect(&history, &[], 0, &[]);
    expect(&history.replace("false", "true"), &[], 11, &[]);
}

#[test]
fn reads_that_have_their_results_in_value_ignore_other_fields() {
    let history = events(&["0 write 1", "1 read nil -> 1", "0 delete nil", "1 read nil"]);
    expect(&history.replace(":ok,", ":ok, :response {:code 200},"), &[], 0, &[]);
}
