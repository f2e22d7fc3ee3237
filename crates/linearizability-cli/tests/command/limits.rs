//! Budgets and signals end the command.

use super::{command, expect};
use std::fmt::Write as _;
use std::io::Write as _;
use std::process::{Command, Stdio};

/// A serial execution of sessions that follow each other in the file.
fn serial() -> String {
    let (mut sessions, mut state, mut random) = (vec![String::new(); 8], [0; 64], 1_usize);
    for _ in 0..400 {
        let mut draw = |bound| {
            random = random.wrapping_mul(1_103_515_245).wrapping_add(12_345) % (1 << 31);
            (random >> 8) % bound
        };
        let session = draw(8);
        let accesses = [(); 3].map(|()| {
            let (key, write) = (draw(64), draw(2));
            state[key] += write;
            let value = if state[key] == 0 { "null".to_owned() } else { state[key].to_string() };
            format!(r#"["{}",{key},{value}]"#, ["r", "w"][write])
        });
        let accesses = accesses.join(",");
        writeln!(sessions[session], r#"{{"process":{session},"value":[{accesses}]}}"#).unwrap();
    }
    sessions.concat()
}

#[test]
fn transactions_have_a_budget() {
    expect(&serial(), &["--level", "serializable"], 0, &[]);
    expect(&serial(), &["--budget", "10"], 20, &["the budget of steps ran out"]);
    expect(&serial(), &["--budget", "0s"], 20, &["the budget of time ran out"]);
}

#[test]
fn the_budget_of_time_ends_a_silent_pipe() {
    let mut command = command(&[]);
    command.args(["-", "--budget", "0s"]).stdin(Stdio::piped()).stdout(Stdio::null());
    let mut child = command.spawn().unwrap();
    let _open = child.stdin.take();
    assert_eq!(child.wait().unwrap().code(), Some(20));
}

/// The pipe holds less than is written to it, so the command runs when the signal comes.
#[cfg(unix)]
#[test]
fn signals_end_the_command_while_it_reads() {
    for signal in ["-INT", "-TERM"] {
        let mut child =
            command(&[]).arg("-").stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
        let mut open = child.stdin.take().unwrap();
        open.write_all(&vec![b'\n'; 1 << 18]).unwrap();
        assert!(
            Command::new("sh")
                .args(["-c", "kill $0 $@"])
                .args([signal, &child.id().to_string()])
                .status()
                .unwrap()
                .success()
        );
        assert_eq!(child.wait().unwrap().code(), Some(130));
    }
}
