//! Sets and counters that converge, ids, logs and watches.

use super::{expect, in_turn};

#[test]
fn a_broadcast_may_be_late_but_not_lost() {
    let history = |last: &str| {
        let last = format!(r#""f":"read","output":[{last}],"final":true"#);
        let sends =
            [r#""f":"broadcast","value":1"#, r#""f":"broadcast","value":2,"status":"timeout""#];
        in_turn(&[(0, sends[0]), (2, sends[1]), (1, r#""f":"read","output":[]"#), (1, &last)])
    };
    expect(&history("1"), &[], 0, &["PASS  eventually consistent"]);
    expect(&history("2,1"), &[], 0, &[]);
    expect(
        &history("2"),
        &[],
        11,
        &["lost: line 1 added 1, but the final read in line 4 lacks it"],
    );
    expect(&history("1,3"), &[], 11, &["line 4 read 3 which nothing added"]);
    expect(&history("1,1"), &[], 11, &["line 4 read 1 twice"]);
    expect(&history("2,1").replace("timeout", "fail"), &[], 11, &["its add in line 2 failed"]);
    let unmarked = history("").replace(r#","final":true"#, "").replace("broadcast", "add");
    expect(&unmarked, &["--model", "g-set"], 11, &["lost", "the last read of each process"]);
    let early = in_turn(&[(0, r#""f":"read","output":[]"#), (1, r#""f":"broadcast","value":1"#)]);
    expect(&early, &[], 20, &["there is no final read"]);
}

#[test]
fn a_counter_ends_with_its_acknowledged_adds_and_any_of_the_others() {
    let history = |early: i64, last: i64| {
        let early = format!(r#""f":"read","output":{early}"#);
        let last = format!(r#""f":"read","output":{last},"final?":true"#);
        let open = |amount| format!(r#""f":"add","value":{amount},"status":"unknown""#);
        in_turn(&[
            (0, r#""f":"add","value":5"#),
            (1, &early),
            (2, &open(-2)),
            (3, &open(10)),
            (1, &last),
        ])
    };
    for last in 0..17 {
        let code = if [3, 5, 13, 15].contains(&last) { 0 } else { 11 };
        expect(&history(0, last), &["--model", "pn-counter"], code, &[]);
    }
    expect(&history(6, 5), &["--model", "pn-counter"], 11, &["allow only 0 to 5"]);
}

#[test]
fn final_reads_show_that_an_object_only_converges() {
    for (stale, fresh, name) in [("0", "3", "counter"), ("[]", "[3]", "set")] {
        let history = |last: &str| {
            let stale = format!(r#""f":"read","output":{stale}"#);
            let last = format!(r#""f":"read","output":{last},"final":true"#);
            in_turn(&[(0, r#""f":"add","value":3"#), (1, &stale), (1, &last)])
        };
        expect(&history(fresh), &[], 0, &["PASS  eventually consistent", "has final reads"]);
        expect(&history(stale), &[], 11, &["not eventually consistent"]);
        expect(&history(fresh), &["--model", name], 11, &["not linearizable"]);
        let unmarked = history(fresh).replace(r#","final":true"#, "");
        expect(&unmarked, &[], 11, &["not linearizable", &format!("--model eventual-{name}")]);
    }
    let removal = [(0, r#""f":"remove","value":3"#), (0, r#""f":"read","output":[],"final":true"#)];
    expect(&in_turn(&removal), &[], 2, &["line 2", "use --model set"]);
}

#[test]
fn ids_are_unique() {
    let ids = [r#""f":"generate","output":[1,"a"]"#, r#""f":"generate","output":[1,"b"]"#];
    expect(&in_turn(&[(0, ids[0]), (1, ids[1])]), &[], 0, &["PASS  unique"]);
    expect(
        &in_turn(&[(0, ids[0]), (1, ids[1]), (1, ids[0])]),
        &[],
        11,
        &["line 1 and line 3 both got"],
    );
}

#[test]
fn consumers_of_a_log_get_each_value_once_and_in_order() {
    let history = |first: &str, between: &str, second: &str| {
        let send =
            |value, offset| format!(r#""f":"send","key":"k","value":"{value}","output":{offset}"#);
        let poll = |entries| format!(r#""f":"poll","key":"k","output":[{entries}]"#);
        let (a, b, c) = (send("a", 0), send("b", 2), send("c", 3));
        in_turn(&[(0, &a), (0, &b), (0, &c), (1, &poll(first)), (1, between), (1, &poll(second))])
    };
    let (empty, assign) = (r#""f":"poll","key":"k","output":[]"#, r#""f":"assign""#);
    let [a, b, c] = [r#"[0,"a"]"#, r#"[2,"b"]"#, r#"[3,"c"]"#];
    expect(&history(a, empty, b), &[], 0, &["PASS  ordered and complete"]);
    expect(&history(b, assign, a), &[], 0, &[]);
    expect(&history(b, empty, a), &[], 11, &["out-of-order: k: line 6 got offset 0 after"]);
    expect(&history(a, empty, c), &[], 11, &["skipped", "line 2 shows b at 2"]);
    expect(&history(a, assign, c), &[], 11, &["lost: k: line 2 sent b to offset 2"]);
    expect(
        &history(a, empty, r#"[2,"c"]"#),
        &[],
        11,
        &["offset 2 is b in line 2, but c in line 6"],
    );
    expect(&history(a, empty, r#"[1,"a"]"#), &[], 11, &["duplicate"]);
    expect(&history(a, empty, r#"[1,"x"]"#), &[], 11, &["nothing wrote it"]);
    expect(
        &history(a, empty, a).replace("output\":3", "output\":1"),
        &[],
        11,
        &["began later but got 1"],
    );
}

#[test]
fn jepsen_writes_sends_and_polls_as_lists() {
    let history = r#"{:process 0, :type :invoke, :f :send, :value [[:send "9" 1]]}
{:process 0, :type :ok, :f :send, :value [[:send "9" [0 1]]]}
{:process 1, :type :invoke, :f :assign, :value ["9"]}
{:process 1, :type :ok, :f :assign, :value ["9"]}
{:process 1, :type :invoke, :f :poll, :value [[:poll]]}
{:process 1, :type :ok, :f :poll, :value [[:poll {"9" [[0 1]]}]]}"#;
    expect(history, &[], 0, &["logs with offsets"]);
    expect(&history.replace("[[0 1]]}", "[[0 2]]}"), &[], 11, &["inconsistent-offset"]);
}

#[test]
fn a_watch_has_every_revision_from_its_start() {
    let history = |watch: &str| {
        in_turn(&[
            (0, r#""f":"put","key":"a","value":1,"revision":5"#),
            (0, r#""f":"put","key":"b","value":1,"revision":6"#),
            (0, r#""f":"delete","key":"a","revision":7"#),
            (1, &format!(r#""f":"watch",{watch}"#)),
        ])
    };
    expect(&history(r#""key":"a","value":1,"output":[[5,1],[7,null]]"#), &[], 0, &[]);
    expect(&history(r#""key":"a","value":6,"output":[[7,null]]"#), &[], 0, &[]);
    expect(&history(r#""key":"a","value":5,"output":[[7,null]]"#), &[], 11, &["it began at 5"]);
    expect(&history(r#""output":[[6,"b",1],{"revision":7,"key":"a"}]"#), &[], 0, &[]);
    expect(&history(r#""output":[[5,"a",1],[7,"a",null]]"#), &[], 11, &["shows b = 1 at 6"]);
    expect(&history(r#""output":[[6,"b",1],[6,"b",1]]"#), &[], 11, &["out-of-order"]);
}
