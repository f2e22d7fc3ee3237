//! The time of the log, by which keys expire: "Expiry" in `docs/vsr/clients.md`.

use std::fs;
use std::io;
use std::time::{Duration, UNIX_EPOCH};

use crate::agent::Request;
use crate::operator::{Operator, require};
use crate::promise::{eventually, note, within};

/// A clock is right if it is this close to that of the operator, in milliseconds.
const RIGHT: u64 = 200;

/// The time of the log may be this far from the right time, in milliseconds.
const TOLERANCE: u64 = 1_000;

/// The time in which the nodes of a healthy cluster learn the clocks of each other.
const SETTLING: Duration = Duration::from_secs(3);

/// A time that no run reaches, in milliseconds since 1970.
const DEADLINE: i64 = 4_000_000_000_000;

/// This file exists if the cluster has believed a single clock. The check is another process.
const NO_MEDIAN: &str = "no-median";

/// Notes that the cluster has a single node.
pub(crate) fn forgo_median() {
    fs::write(NO_MEDIAN, "").expect("the disks of clients work");
}

/// Checks a healthy cluster whose clocks jump no more.
pub(crate) fn check(operator: &Operator) {
    let errors = operator.machines.each_ref().map(|machine| {
        let clock = || number(&machine.ask(&Request::Clock).map_err(io::Error::other)?);
        eventually("a machine replies to the operator", || error_of(clock))
    });
    let wrong = errors.iter().filter(|error| **error > RIGHT).count();
    let has_median = !fs::exists(NO_MEDIAN).expect("the disks of clients work");
    let node = &operator.machines[0];
    if wrong > usize::from(has_median) || node.info().is_ok_and(|it| it.text("level") != "2") {
        return;
    }
    within(SETTLING, "one wrong clock does not move the time of the log", || {
        node.call(&format!("SET time 1 PXAT {DEADLINE}"))?;
        let error = error_of(|| Ok(DEADLINE - number(&node.call("PTTL time")?)?))?;
        require(error <= TOLERANCE, || format!("it is wrong by {error} ms"))
    });
    if let Some(node) = errors.iter().position(|error| *error > 2 * TOLERANCE) {
        note("one clock is wrong");
        within(SETTLING, "a metric shows a wrong clock", || {
            let offsets = operator.machines[node].metric("vsr_clock_offset_seconds")?;
            require(offsets.iter().any(|it| it.abs() > 1.0), || format!("{offsets:?}"))
        });
    }
}

/// How far a time is at least from the right one, in milliseconds.
fn error_of(read: impl Fn() -> io::Result<i64>) -> io::Result<u64> {
    let now = || i64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or(0);
    let (before, time, after) = (now(), read()?, now());
    require(after.abs_diff(before) <= RIGHT, || "the reply was too slow".to_owned())?;
    Ok(time.abs_diff(time.clamp(before, after)))
}

fn number(text: &str) -> io::Result<i64> {
    text.parse().map_err(io::Error::other)
}
