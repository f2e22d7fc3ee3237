//! Finds out where the code under test panicked. The world catches the panic, but only the panic
//! hook knows the location.
//!
//! A runner holds a `RunGuard` during each run. The hook then stores a panic of that thread instead
//! of printing it, and `take` fetches the location, by which a sweep groups such failures.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::sync::Once;

#[expect(
    clippy::disallowed_types,
    reason = "the panic hook is global, and sweeps have threads"
)]
use std::sync::{Mutex, PoisonError};
use std::thread::{self, ThreadId};

use super::{Description, Finding, FindingKind, Part, Verdict};
use crate::engine::Time;
use crate::engine::world::message_of;

/// The threads that are running a scenario.
#[expect(clippy::disallowed_types, reason = "the panic hook is global, and sweeps have threads")]
static RUNS: Mutex<Vec<ActiveRun>> = Mutex::new(Vec::new());

static INSTALLED: Once = Once::new();

#[derive(Debug)]
struct ActiveRun {
    thread: ThreadId,
    panicked: Option<Panicked>,
}

/// The last panic of a run. The default hook has not printed it.
#[derive(Debug)]
struct Panicked {
    /// The panic's location, if that is in the code under test.
    location: Option<String>,
    text: String,
    backtrace: Backtrace,
}

/// Installs a panic hook that keeps the panics of runs quiet, and their locations for [`take`].
///
/// Panics on threads that run no scenario still print their message.
pub fn install() {
    INSTALLED.call_once(|| {
        let previous_hook = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !keep(info) {
                previous_hook(info);
            }
        }));
    });
}

/// Keeps the panic if this thread runs a scenario. Returns whether it does.
fn keep(info: &PanicHookInfo<'_>) -> bool {
    let location = info.location().and_then(|location| {
        let file = file_under_test(location.file())?;
        Some(format!("{file}:{}:{}", location.line(), location.column()))
    });
    let keep = |run: &mut ActiveRun| {
        let text = info.to_string();
        let backtrace = Backtrace::capture();
        run.panicked = Some(Panicked { location, text, backtrace });
    };
    with_active_run(keep).is_some()
}

/// Takes the location of this run's panic, if it is in the code under test and [`install`] was
/// called.
#[must_use]
pub fn take() -> Option<String> {
    with_active_run(|run| run.panicked.take()).flatten()?.location
}

/// A panic of the code under test outside of any step: a check has called it.
#[derive(Debug)]
pub struct Caught {
    location: String,
    message: String,
}

impl Caught {
    /// The verdict of a run that has ended in this way at `at`.
    #[must_use]
    pub fn verdict(self, at: Time) -> Verdict {
        let Self { location, message } = self;
        let message = Description::new(format!("A check of the run panicked at {location}:"))
            .with(Part::preformatted(message));
        let kind = FindingKind::Panic;
        Verdict::Fail(Box::new(Finding {
            kind,
            property: "no-panic",
            test: None,
            place: location,
            message,
            at,
        }))
    }
}

/// Calls `work`, which drives and judges a run. A panic of the simulator itself goes on.
///
/// # Errors
///
/// When other code panics, and [`install`] was called.
pub fn catch<T>(work: impl FnOnce() -> T) -> Result<T, Caught> {
    panic::catch_unwind(AssertUnwindSafe(work)).map_err(|payload| {
        match with_active_run(|run| run.panicked.as_ref()?.location.clone()).flatten() {
            Some(location) => Caught { location, message: message_of(&*payload) },
            None => panic::resume_unwind(payload),
        }
    })
}

/// Marks this thread as running a scenario until it is dropped.
#[derive(Debug)]
pub struct RunGuard(());

impl RunGuard {
    /// Marks this thread.
    #[must_use]
    pub fn enter() -> Self {
        let run = ActiveRun { thread: thread::current().id(), panicked: None };
        RUNS.lock().unwrap_or_else(PoisonError::into_inner).push(run);
        Self(())
    }
}

impl Drop for RunGuard {
    #[expect(clippy::print_stderr, reason = "the panic hook would have printed it")]
    fn drop(&mut self) {
        let current = thread::current().id();
        let mut runs = RUNS.lock().unwrap_or_else(PoisonError::into_inner);
        let index = runs.iter().rposition(|run| run.thread == current);
        let run = index.map(|index| runs.swap_remove(index));
        drop(runs);
        // The world did not catch this panic, so it was no process that panicked: print it after
        // all.
        if let Some(Panicked { text, backtrace, .. }) = run.and_then(|run| run.panicked)
            && thread::panicking()
        {
            eprintln!("{text}");
            if backtrace.status() == BacktraceStatus::Captured {
                eprintln!("{backtrace}");
            }
        }
    }
}

/// Changes the record of the scenario that this thread runs, if it runs one.
fn with_active_run<T>(change: impl FnOnce(&mut ActiveRun) -> T) -> Option<T> {
    let current = thread::current().id();
    let mut runs = RUNS.lock().unwrap_or_else(PoisonError::into_inner);
    runs.iter_mut().rfind(|run| run.thread == current).map(change)
}

/// The path of a file from the directory of its package on, unless the file belongs to the
/// simulator.
fn file_under_test(file: &str) -> Option<&str> {
    let package = file.rfind("/src/").and_then(|end| file[..end].rfind('/'));
    let file = package.map_or(file, |start| &file[start + 1..]);
    let own_crates = ["protosim-disk", "protosim-engine", "protosim-harness", "protosim-protocol"];
    let is_own = own_crates.iter().any(|name| file.starts_with(name));
    (!is_own).then_some(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_code_under_test_has_a_place() {
        assert_eq!(file_under_test("/a/b/vsr-core/src/x.rs"), Some("vsr-core/src/x.rs"));
        assert_eq!(file_under_test("vsr-core/src/x.rs"), Some("vsr-core/src/x.rs"));
        assert_eq!(file_under_test("src/bank.rs"), Some("src/bank.rs"));
        assert_eq!(file_under_test(file!()), None);
        assert_eq!(file_under_test("/registry/src/a/protosim-harness-0.2.0/src/x.rs"), None);
    }

    #[test]
    fn a_panic_is_kept_only_while_this_thread_runs_a_scenario() {
        assert_eq!(with_active_run(|_| ()), None);
        let guard = RunGuard::enter();
        let location = Some("a:1:1".to_owned());
        let panicked = Panicked { location, text: String::new(), backtrace: Backtrace::disabled() };
        assert_eq!(with_active_run(|run| run.panicked = Some(panicked)), Some(()));
        assert_eq!(take().as_deref(), Some("a:1:1"));
        assert_eq!(take(), None);
        drop(guard);
        assert_eq!(with_active_run(|_| ()), None);
    }
}
