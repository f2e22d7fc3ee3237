//! Readers guess nothing in silence.

use super::{command, expect, in_turn, run};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

fn event(process: u64, kind: &str, function: &str, value: &str, time: u64) -> String {
    let fields = format!(r#""type":"{kind}","f":"{function}","value":{value},"time":{time}"#);
    format!("{{\"process\":{process},{fields}}}\n")
}

/// The logs of three clients of a register, whose reads are sometimes stale.
fn logs(draw: &mut ChaCha8Rng, is_transaction: bool) -> [Vec<(u64, String)>; 3] {
    let (mut logs, mut value) = <([Vec<(u64, String)>; 3], u64)>::default();
    for time in (0..60).map(|it| 10 + 3 * it) {
        let process = time / 3 % 3;
        let is_write = value == 0 || draw.next_u64().is_multiple_of(2);
        value += u64::from(is_write);
        let seen = if draw.next_u64().is_multiple_of(12) && !is_write {
            (value - 1).max(1)
        } else {
            value
        };
        let (function, text) = match (is_transaction, is_write) {
            (true, _) => ("txn", format!(r#"[["{}",1,{seen}]]"#, if is_write { "w" } else { "r" })),
            (false, _) => (if is_write { "write" } else { "read" }, seen.to_string()),
        };
        for (kind, time) in
            [("invoke", time - draw.next_u64() % 4), ("ok", time + draw.next_u64() % 4)]
        {
            logs[usize::try_from(process).unwrap()]
                .push((time, event(process, kind, function, &text, time)));
        }
    }
    logs
}

#[test]
fn splitting_a_history_by_client_does_not_change_its_verdict() {
    let (mut draw, mut failures) = (ChaCha8Rng::seed_from_u64(0), 0);
    for round in 0..20 {
        let logs = logs(&mut draw, round % 2 == 0);
        let text = |log: &[(u64, String)]| log.iter().map(|it| &*it.1).collect::<String>();
        let mut merged = logs.concat();
        merged.sort_by_key(|event| event.0);
        let code = run("merged", text(&merged).as_bytes(), &[]).0;
        expect(&text(&logs.concat()), &[], code, &["the times of the events count"]);
        let [a, b, c] = logs.map(|log| text(&log));
        let files = [("c", c.as_bytes()), ("a", a.as_bytes()), ("b", b.as_bytes())];
        assert_eq!(command(&files).output().unwrap().status.code(), Some(code));
        failures += i32::from(code == 11);
        assert!([0, 11].contains(&code));
    }
    assert!((3..=17).contains(&failures), "{failures}");
}

#[test]
fn times_that_contradict_the_lines_of_a_client_need_a_decision() {
    let events = [
        event(0, "invoke", "write", "1", 10),
        event(0, "ok", "write", "1", 20),
        event(0, "invoke", "write", "2", 50),
        event(0, "ok", "write", "2", 60),
        event(0, "invoke", "read", "null", 30),
        event(0, "ok", "read", "1", 40),
    ];
    expect(&events.concat(), &[], 2, &["line 5: its time is before that of line 4", "--order"]);
    expect(&events.concat(), &["--order", "times"], 0, &[]);
    expect(&events.concat(), &["--order", "lines"], 11, &[]);
    let reversed: String = events.iter().rev().map(String::as_str).collect();
    expect(&reversed, &["--order", "times"], 0, &["3 operations"]);
    expect(
        &events.concat().replace(r#","time":20"#, ""),
        &[],
        2,
        &["line 2: the event has no time"],
    );
}

#[test]
fn files_without_times_are_not_put_in_an_order() {
    let [first, second] =
        ["0 :invoke :write 1\n0 :ok :write 1\n", "1 :invoke :read nil\n1 :ok :read 1\n"];
    let done = command(&[("a", first.as_bytes()), ("b", second.as_bytes())]).output().unwrap();
    let said = String::from_utf8(done.stderr).unwrap();
    assert!(said.starts_with("error: b: line 1: the files have no times"), "{said}");
    expect(&[first, second].concat(), &[], 0, &["its lines are in the order of time"]);
}

#[test]
fn no_spelling_of_an_abort_is_a_commit() {
    let history = |fields: &str, read: &str| {
        let write = format!(r#""f":"txn","value":[["append","k",1]],{fields}"#);
        in_turn(&[(0, &write), (1, &format!(r#""f":"txn","value":[["r","k",[{read}]]]"#))])
    };
    let (commit, abort, unknown, invalid) = ([11, 0], [0, 11], [0, 0], [2, 2]);
    let (not_ok, open) = ([0, 20], [20, 20]);
    for (fields, codes) in [
        (r#""committed":true,"error":null"#, commit),
        (r#""status":"COMMITTED","aborted":false,"commit_ts":4,"timeout":5000"#, commit),
        (r#""result":"ok","error":"""#, commit),
        (r#""committed":false"#, abort),
        (r#""isCommitted":0"#, abort),
        (r#""aborted":true"#, abort),
        (r#""type":"txn","status":"rollback""#, abort),
        (r#""outcome":"ROLLED_BACK""#, abort),
        (r#""state":"aborted""#, open),
        (r#""result":"aborted""#, abort),
        (r#""ok":false,"error":"could not serialize access""#, not_ok),
        (r#""committed":null"#, unknown),
        (r#""committed":false,"status":"timeout""#, unknown),
        (r#""error":"read timed out""#, unknown),
        (r#""status":"error""#, invalid),
        (r#""type":"ok","status":"error""#, commit),
        (r#""status":500"#, invalid),
        (r#""success":false"#, not_ok),
        (r#""aborted":1"#, open),
        (r#""status":"ok","committed":false"#, open),
        (r#""err":"disk full""#, open),
        (r#""commit_worked":false"#, open),
        (r#""result":{"committed":false}"#, invalid),
    ] {
        expect(&history(fields, ""), &[], codes[0], &[]);
        expect(&history(fields, "1"), &[], codes[1], &[]);
    }
    let error = history(r#""status":"error""#, "1");
    expect(&error, &[], 2, &["--outcome 'status:error=unknown'"]);
    for (meaning, code) in
        [("status:error=unknown", 0), ("status:error=fail", 11), ("status=ignore", 0)]
    {
        expect(&error, &["--outcome", meaning], code, &[]);
    }
}

#[test]
fn a_write_whose_result_is_a_timeout_is_pending() {
    let put = r#""f":"put","value":2,"result":"timeout""#;
    let [old, new] = [r#""f":"get","output":1"#, r#""f":"get","output":2"#];
    expect(&in_turn(&[(0, r#""f":"put","value":1"#), (0, put), (0, old), (0, new)]), &[], 0, &[]);
}

#[test]
fn a_value_that_no_transaction_wrote_is_assumed_only_at_first() {
    let [write, read] = [r#""value":[["w","k",1]]"#, r#""value":[["r","k",42]]"#];
    let (early, late) = (in_turn(&[(0, read), (1, write)]), in_turn(&[(0, write), (1, read)]));
    expect(&early, &[], 0, &["Assumed\n    the first reads show what was there before: k = 42"]);
    expect(&early, &["--initial", "absent"], 11, &["no transaction wrote 42 to k"]);
    expect(&late, &[], 11, &["use --initial"]);
    expect(&late, &["--level", "serializable"], 20, &["the unwritten value in line 2"]);
    expect(&late, &["--level", "serializable", "--initial", "absent"], 11, &["unwritten-read"]);
}

#[test]
fn sessions_show_no_level_that_needs_times() {
    let json = r#"{"process":0,"value":[["w","k",1]]}
{"process":1,"value":[["r","k",null]]}
{"process":0,"value":[["r","k",null]],"committed":false}"#;
    expect(json, &[], 0, &["PASS  sequentially consistent"]);
    expect(json, &["--level", "strict-serializable"], 20, &["the history has none"]);
    expect(&json.replace("false", "true"), &[], 11, &["G-single-process"]);
}

#[test]
fn a_read_that_finds_no_key_is_a_read_of_nil() {
    let lost = "{:process 0, :type :invoke, :f :write, :value [k 3]}
{:process 0, :type :ok, :f :write, :value [k 3]}
{:process 0, :type :invoke, :f :read, :value [k nil]}
{:process 0, :type :fail, :f :read, :value [k nil], :error [:key-does-not-exist \"no\"]}";
    expect(lost, &[], 20, &["With --nil absent, the history fails"]);
    expect(lost, &["--nil", "absent"], 11, &["line 3 found no value"]);
}

#[test]
fn push_and_pop_need_a_model() {
    let [one, two] = [r#""f":"push","value":1"#, r#""f":"push","value":2"#];
    let stack = in_turn(&[(0, one), (0, two), (1, r#""f":"pop","output":2"#)]);
    expect(&stack, &[], 2, &["--model stack or --model queue"]);
    expect(&stack, &["--model", "stack"], 0, &[]);
    expect(&stack, &["--model", "queue"], 11, &[]);
    expect(&stack.replace("output\":2", "output\":1"), &["--model", "stack"], 11, &["2 is on top"]);
}

#[test]
fn the_history_in_the_readme_passes() {
    let readme = include_str!("../../../linearizability/README.md");
    let history = readme.split("```json\n").nth(1).unwrap().split("```").next().unwrap();
    expect(history, &[], 0, &["PASS  strict serializable"]);
}
