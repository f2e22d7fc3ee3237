//! Anomalies have their true names, and explanations quote the file.

use super::{expect, in_turn, run};

/// Concurrent transactions of different processes.
fn concurrent(transactions: &[&str]) -> String {
    let line = |(process, value)| {
        format!("{{:process {process}, :f :txn, :call 0, :return 1, :value [{value}]}}\n")
    };
    (0..).zip(transactions).map(line).collect()
}

#[test]
fn write_skew_on_registers_shows_why_each_write_is_later() {
    let skew = concurrent(&["[:w a 5] [:w b 5]", "[:r a 5] [:w b 6]", "[:r b 5] [:w a 7]"]);
    let words = [
        "  G2-item: write skew\n",
        "T3 wrote 5 to a before T1 wrote 7, because T1 read b = 5, and T3 wrote 5\n",
        "T2 must come before T1: T2 read a = 5 of T3, and T1 wrote 7 later\n",
        "It is     strong snapshot isolation\n",
    ];
    expect(&skew, &[], 11, &words);
}

#[test]
fn a_lost_update_has_both_orders_of_its_writes() {
    let lost = concurrent(&["[:r a nil] [:w a 1]", "[:r a nil] [:w a 2]"]);
    let words =
        ["G-single: lost update", "    Either T", "    Or T", "It is not snapshot isolation"];
    expect(&lost, &[], 11, &words);
}

#[test]
fn a_stale_read_is_no_dirty_write() {
    let stale = in_turn(&[
        (0, r#""value":[["w","k",1]]"#),
        (1, r#""value":[["w","k",2]]"#),
        (2, r#""value":[["r","k",1]]"#),
    ]);
    let words = [
        "G-single-realtime: stale read",
        "T3 wrote 1 to k before T2 wrote 2, because T3 returned at 5, and T2 was called at 10",
        "sequentially consistent\n  It is not strong snapshot isolation\n",
    ];
    expect(&stale, &[], 11, &words);
}

#[test]
fn each_reason_quotes_its_own_read() {
    let twice = concurrent(&["[:append k 4]", "[:r k []] [:r k [4]]"]);
    let words = [
        "non-repeatable read",
        "T1 read k = [], and T2 appended 4 later",
        "T1 read k = [4], and T2 appended 4\n",
        "It is not read atomic",
    ];
    expect(&twice, &[], 11, &words);
    let own = concurrent(&["[:append k 1] [:r k [1]] [:r l []]", "[:append l 2] [:r k []]"]);
    expect(&own, &[], 11, &["append 1 to k, read k = [1], read l = []"]);
}

#[test]
fn an_aborted_read_is_named_although_the_list_has_two_orders() {
    let dirty = in_turn(&[
        (0, r#""value":[["append","k",1]],"status":"aborted""#),
        (1, r#""value":[["r","k",[1]]]"#),
        (0, r#""value":[["append","k",2]]"#),
        (1, r#""value":[["r","k",[2]]]"#),
    ]);
    let words = ["G1a: aborted read", "append 1 to k  (aborted)", "It is     read uncommitted"];
    expect(&dirty, &[], 11, &words);
    expect(&dirty, &["--level", "read-uncommitted"], 0, &[]);
}

#[test]
fn a_snapshot_may_lack_the_last_transaction_of_its_session() {
    let old = in_turn(&[(0, r#""value":[["append","k",1]]"#), (0, r#""value":[["r","k",[]]]"#)]);
    expect(&old, &["--level", "snapshot-isolation"], 0, &[]);
    let level = ["--level", "strong-session-snapshot-isolation"];
    expect(&old, &level, 11, &["G-single-process", "process 0 ran T2 before T1"]);
}

#[test]
fn versions_of_the_store_order_the_writes() {
    let transactions = r#"{"process":0,"value":[["w","k",1]],"call":0,"return":5,"version":8}
{"process":1,"value":[["w","k",2]],"call":0,"return":5,"version":7}
{"process":2,"value":[["r","k",2]],"call":6,"return":7}"#;
    expect(
        transactions,
        &[],
        11,
        &["with a later version", "(version 8)", "the lower version is first"],
    );
    expect(&transactions.replace(":7}\n", ":9}\n"), &[], 0, &[]);
    let writes = r#"{"process":0,"f":"put","key":"k","value":1,"call":0,"return":5,"revision":8}
{"process":1,"f":"put","key":"k","value":2,"call":0,"return":5,"revision":7}
{"process":2,"f":"get","key":"k","output":2,"call":6,"return":7}"#;
    expect(writes, &[], 11, &["with a later version"]);
    expect(&writes.replace(":7}\n", ":9}\n"), &[], 0, &["PASS  linearizable"]);
}

#[test]
fn all_anomalies_are_counted() {
    let all = concurrent(&[
        "[:r a []] [:append b 1]",
        "[:r b []] [:append a 1]",
        "[:r c []] [:append d 1]",
        "[:r d []] [:append c 1]",
        "[:append e 1] [:append f 1]",
        "[:r e [1]] [:r f []]",
    ]);
    expect(&all, &[], 11, &["1  G-single: read skew\n", "2  G2-item: write skew\n"]);
    let (_, text, _) = run("all", all.as_bytes(), &["--all", "--format", "json"]);
    let record: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!(record["further"].as_array().unwrap().len(), 2);
    assert_eq!(record["counts"][1]["count"], 2);
}

#[test]
fn a_counter_blames_the_stale_read() {
    let counter = in_turn(&[
        (0, r#""f":"add","value":3"#),
        (1, r#""f":"read","output":0"#),
        (1, r#""f":"read","output":3"#),
    ]);
    expect(&counter, &[], 11, &["line 2  read -> 0 by process 1 fits nowhere", "add 3"]);
    let later = in_turn(&[(0, r#""f":"add","value":3"#), (1, r#""f":"read","output":10"#)]);
    expect(&later, &["--initial", "7"], 0, &[]);
}
