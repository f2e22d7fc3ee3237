//! Shows that a long test is still at work.

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "progress is outside of all simulations"
)]

use std::io::{Write as _, stderr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Instant;

use protosim_engine::format::counted;

/// The time between two lines. A shorter test prints none.
const PERIOD_SECONDS: u64 = 10;

/// Writes to stderr. `cargo test` would swallow the output of `eprint`.
pub(super) fn say(text: &str) {
    stderr().write_all(text.as_bytes()).ok();
}

/// Counts the runs of all threads.
pub(super) struct Progress {
    test: String,
    begin: Instant,
    runs: AtomicU64,
    /// The number of the last period that has a line.
    printed: AtomicU64,
}

impl Progress {
    /// Must be called on the thread of the test, which has its name.
    pub(super) fn new() -> Self {
        let test = thread::current().name().unwrap_or("test").to_owned();
        Self { test, begin: Instant::now(), runs: 0.into(), printed: 0.into() }
    }

    /// Counts a run. `place` says how far the search has come.
    pub(super) fn count(&self, place: std::fmt::Arguments<'_>) {
        let runs = self.runs.fetch_add(1, Ordering::Relaxed) + 1;
        let seconds = self.begin.elapsed().as_secs();
        let period = seconds / PERIOD_SECONDS;
        if self.printed.fetch_max(period, Ordering::Relaxed) < period {
            let line = format!("{}: {} in {seconds} s, {place}\n", self.test, counted(runs, "run"));
            say(&line);
        }
    }

    pub(super) fn runs(self) -> u64 {
        self.runs.into_inner()
    }
}
