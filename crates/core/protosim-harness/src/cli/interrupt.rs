//! Ctrl-C: the first signal ends a command with its results so far, the second one exits at once.
//!
//! A long command calls [`listen`] at its start, and polls [`is_interrupted`] between runs.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{mem, thread};

use protosim_engine::engine::Span;
use protosim_engine::run::{Cancellation, Runs};

use super::{CliError, print_diagnostic};
use crate::report::sweep_context::INTERRUPTED;
use crate::search::clock::Stopwatch;

/// The time that is left for the runs of a report.
const GRACE_PERIOD: Duration = Duration::from_secs(1);

/// A signal that comes this soon after the first one is a copy of it. `timeout` signals both its child
/// and its process group, and `npx` forwards what the terminal has already sent.
const ECHO: Span = Span::from_ms(300);

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Installs a signal handler that lets the current runs finish.
///
/// # Errors
///
/// If the process has one already.
pub fn listen() -> Result<(), CliError> {
    listen_and_cancel(&Cancellation::default())
}

/// Installs a signal handler that ends the current runs too.
#[expect(clippy::exit, reason = "the second signal must end the process at once")]
pub(super) fn listen_and_cancel(cancellation: &Cancellation) -> Result<(), CliError> {
    let cancellation = cancellation.clone();
    let mut since_first: Option<Stopwatch> = None;
    let handler = move || match since_first {
        Some(stopwatch) if stopwatch.ns() < ECHO.as_ns() => {}
        Some(_) => std::process::exit(INTERRUPTED.into()),
        None => {
            since_first = Some(Stopwatch::start());
            IS_INTERRUPTED.store(true, Ordering::SeqCst);
            print_diagnostic("stopping: press Ctrl-C again to exit immediately");
            cancel_for_good(cancellation.clone());
        }
    };
    ctrlc::set_handler(handler).map_err(CliError::internal)
}

#[expect(clippy::disallowed_methods, reason = "outside of all runs")]
#[expect(clippy::mem_forget, reason = "the guards must last until the exit")]
fn cancel_for_good(cancellation: Cancellation) {
    mem::forget([Runs::Search, Runs::Trials].map(|runs| cancellation.cancel(runs)));
    thread::spawn(move || {
        thread::sleep(GRACE_PERIOD);
        mem::forget(cancellation.cancel(Runs::All));
    });
}

/// Whether a signal has arrived.
pub fn is_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::SeqCst)
}
