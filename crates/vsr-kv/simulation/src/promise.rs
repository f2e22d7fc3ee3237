//! Promises of the guide, as assertions in the format of the Antithesis SDKs.

use std::fmt::Display;
use std::fs::File;
use std::io::Write as _;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

/// How long a promise may stay unmet. This outlasts all faults of a run, and the backoff of TCP.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The bounds of the pause between two attempts.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// Repeats `attempt` until it succeeds. The run fails if that takes too long.
pub(crate) fn eventually<T, E: Display>(promise: &str, attempt: impl FnMut() -> Result<T, E>) -> T {
    within(TIMEOUT, promise, attempt)
}

/// As [`eventually`], with another limit.
pub(crate) fn within<T, E: Display>(
    limit: Duration,
    promise: &str,
    mut attempt: impl FnMut() -> Result<T, E>,
) -> T {
    let began = Instant::now();
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(error) if began.elapsed() > limit => broken(promise, &error),
            Err(_) => thread::sleep((began.elapsed() / 2).clamp(PAUSE_MIN, PAUSE_MAX)),
        }
    }
}

/// Fails the run.
pub(crate) fn broken(promise: &str, reason: &dyn Display) -> ! {
    report(&json!({
        "assert_type": "always", "message": promise, "hit": true, "condition": false,
        "details": reason.to_string(),
    }));
    loop {
        thread::park();
    }
}

/// Logs what the operator is about to do, and counts it for `sweep -v`.
#[expect(clippy::print_stderr, reason = "reports have the log")]
pub(crate) fn note(situation: &str) {
    eprintln!("== {situation}");
    report(&json!({
        "assert_type": "reachability", "message": situation, "hit": true, "must_hit": true,
    }));
}

fn report(assertion: &Value) {
    let path = std::env::var("ANTITHESIS_SDK_LOCAL_OUTPUT").expect("protosim runs this program");
    let line = format!("{}\n", json!({ "antithesis_assert": assertion }));
    let file = File::options().append(true).open(path);
    file.and_then(|mut file| file.write_all(line.as_bytes())).expect("protosim reads assertions");
}
