//! Histories in the `store` directory of Maelstrom.

use super::{command, in_turn, run};

const TIME: &str = "20260101T120000.000Z";

/// The exit code and the output for a history in the directory of a workload.
fn check(workload: &str, history: &str, arguments: &[&str]) -> (i32, String) {
    let name = format!("store/{workload}/{TIME}/history.edn");
    let (code, out, err) = run(&name, history.as_bytes(), arguments);
    (code, out + &err)
}

#[test]
fn the_name_of_the_workload_gives_the_model() {
    let read = |output| format!(r#""f":"read","output":{output}"#);
    let late = in_turn(&[(0, r#""f":"add","value":3"#), (1, &read("[]")), (1, &read("[3]"))]);
    let (code, text) = check("g-set", &late, &[]);
    assert!(code == 0 && text.contains("Maelstrom's workload g-set"), "{text}");
    assert_eq!(check("g-set", &late, &["--model", "set"]).0, 11);
    assert_eq!(check("other", &late, &[]).0, 11);
}

#[test]
fn the_stores_of_maelstrom_start_empty_and_keep_their_keys() {
    let invented = "0 :invoke :read nil\n0 :ok :read 0";
    let lost = "0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :read nil\n0 :ok :read nil";
    for (history, arguments, elsewhere) in
        [(invented, ["--initial", "0"], 0), (lost, ["--nil", "unknown"], 20)]
    {
        assert_eq!(check("lin-kv", history, &[]).0, 11);
        assert_eq!(check("lin-kv", history, &arguments).0, 0);
        assert_eq!(check("other", history, &[]).0, elsewhere);
    }
}

#[test]
fn the_command_line_of_the_test_gives_the_level() {
    let stale = in_turn(&[(0, r#""value":[["w",1,1]]"#), (1, r#""value":[["r",1,null]]"#)]);
    for (levels, arguments, expected, words) in [
        ("read-uncommitted,read-committed", &[][..], 0, "PASS  read committed"),
        ("read-committed", &["--level", "strict-serializable"], 11, "not strict serializable"),
        ("monotonic-atomic-view", &[], 2, "Choose one with --level"),
        ("causal,serializable", &[], 2, "Choose one with --level"),
    ] {
        let log = format!("INFO Command line:\nlein run test --consistency-models {levels}\n");
        command(&[(&format!("store/txn/{TIME}/jepsen.log"), log.as_bytes())]);
        let (code, text) = check("txn", &stale, arguments);
        assert!(code == expected && text.contains(words), "{text}");
    }
}
