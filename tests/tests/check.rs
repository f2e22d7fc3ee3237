//! `protosim check` as its users see it.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fmt::Write as _;
use std::fs;
use std::io::Write as _;
use std::process::{Command, Stdio};

use vsr_tests::command::{self, Done};

/// Checks a history in a new directory.
fn check(history: &str, arguments: &[&str]) -> Done {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("history"), history).unwrap();
    command::protosim_in(directory.path(), &[&["check", "history"], arguments].concat())
}

/// Two keys of a store return values that no operation wrote. One of them is long.
#[test]
fn report_names_every_illegal_key_with_its_lines_and_differences() {
    let long = "x".repeat(100);
    let lines = format!(
        r#"{{"process":0,"f":"put","key":"a","value":"1","call":100,"return":110}}
{{"process":0,"f":"get","key":"a","call":120,"return":130,"output":"2"}}
{{"process":1,"f":"get","key":"b","call":100,"return":110,"output":null}}
{{"process":2,"f":"put","key":"c","value":"{long}old","call":100,"return":110}}
{{"process":2,"f":"put","key":"c","value":"{long}new","call":120,"return":130}}
{{"process":2,"f":"get","key":"c","call":140,"return":150,"output":"{long}old"}}
"#
    );
    let done = check(&lines, &[]);
    assert_eq!(done.code, 11);
    let text = &done.printed;
    assert!(text.starts_with("FAIL  not linearizable  history  key a\n"), "{text}");
    assert!(text.contains("  line 2  get a -> 2 by process 0 fits nowhere\n"), "{text}");
    assert!(text.contains("    key c: line 6  get c -> "), "{text}");
    assert!(!text.contains("line 120"), "times are not line numbers: {text}");

    let last: String = lines.lines().skip(3).map(|line| line.to_owned() + "\n").collect();
    let text = check(&last, &[]).printed;
    let reason = r#"read .."xxxxxxxxold", but line 2 had replaced it by .."xxxxxxxxnew""#;
    assert!(text.contains(reason), "{text}");
}

#[test]
fn queue_lock_and_set_are_models() {
    let queue = r#"{"process":0,"f":"enqueue","value":"a","call":1,"return":2}
{"process":0,"f":"enqueue","value":"b","call":3,"return":4}
{"process":1,"f":"dequeue","call":5,"return":6,"output":"b"}"#;
    let lock = r#"{"process":0,"f":"acquire","value":"c0","call":1,"return":2}
{"process":1,"f":"acquire","value":"c1","call":3,"return":4}"#;
    let set = r#"{"process":0,"f":"add","value":7,"call":1,"return":2}
{"process":1,"f":"read","call":3,"return":4,"output":[]}"#;
    for (model, history, reason) in [
        ("queue", queue, "can't dequeue b, because a is the first of 2"),
        ("lock", lock, "can't acquire the lock, because it is held by c0"),
        ("set", set, "the read misses 7"),
    ] {
        let done = check(history, &["--model", model]);
        assert_eq!(done.code, 11, "{model}: {}", done.said);
        assert!(done.printed.contains(reason), "{}", done.printed);
    }
}

#[test]
fn only_keys_and_registers_have_an_initial_value() {
    let history = r#"{"process":0,"f":"dequeue","call":1,"return":2,"output":null}"#;
    let done = check(history, &["--model", "queue", "--initial", "7"]);
    assert_eq!(done.code, 2, "{}", done.printed);
    assert!(done.said.contains("--initial needs the model kv"), "{}", done.said);
}

/// A correct queue with ten busy clients and three values, which no engine decides quickly.
fn busy_queue() -> String {
    let (mut random, mut queue, mut text) =
        (1_u64, std::collections::VecDeque::new(), String::new());
    let mut clients = [None; 10];
    for time in 0..20_000 {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let drawn = random >> 33;
        let client = usize::try_from(drawn % 10).unwrap();
        clients[client] = match clients[client] {
            None => Some((time, None)),
            Some((call, None)) if drawn % 20 < 10 => {
                queue.push_back(drawn % 3);
                Some((call, Some((Some(drawn % 3), None))))
            }
            Some((call, None)) => Some((call, Some((None, queue.pop_front())))),
            Some((call, Some((value, output)))) => {
                let output = output.map_or_else(|| "null".to_owned(), |output| output.to_string());
                let operation = match value {
                    Some(value) => format!(r#""f":"enqueue","value":{value}"#),
                    None => format!(r#""f":"dequeue","output":{output}"#),
                };
                let times = format!(r#""call":{call},"return":{time}"#);
                writeln!(text, r#"{{"process":{client},{operation},{times}}}"#).unwrap();
                None
            }
        };
    }
    text
}

/// The pipe holds less than the history, so the command runs when all of it is written.
#[cfg(unix)]
#[test]
fn interrupted_check_ends_with_what_is_known() {
    let history = busy_queue();
    assert!(history.len() > 1 << 18);
    let mut child = Command::new(command::protosim())
        .args(["check", "-", "--model", "queue"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    child.stdin.take().unwrap().write_all(history.as_bytes()).unwrap();
    let pid = child.id().to_string();
    assert!(Command::new("sh").args(["-c", "kill -INT $0", &pid]).status().unwrap().success());
    let done = Done::of(child.wait_with_output().unwrap());
    assert_eq!(done.code, 130, "{}{}", done.printed, done.said);
    assert!(done.printed.starts_with("UNKNOWN  "), "{}", done.printed);
}
