//! Ctrl-C: the first signal lets running seeds finish, the second one exits at once.
//!
//! A long command calls [`listen`] at its start, and polls [`is_interrupted`] between runs.

use std::sync::atomic::{AtomicBool, Ordering};

use super::{CliError, print_diagnostic};
use crate::report::text::INTERRUPTED;

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Installs the signal handler.
///
/// # Errors
///
/// If the process has one already.
#[expect(clippy::exit, reason = "the second signal must end the process at once")]
pub fn listen() -> Result<(), CliError> {
    let handler = || {
        if IS_INTERRUPTED.swap(true, Ordering::Relaxed) {
            std::process::exit(INTERRUPTED.into());
        }
        print_diagnostic("stopping after the current runs: press Ctrl-C again to exit immediately");
    };
    ctrlc::set_handler(handler).map_err(CliError::internal)
}

/// Whether a signal has arrived.
pub fn is_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::Relaxed)
}
