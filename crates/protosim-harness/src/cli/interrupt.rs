//! Ctrl-C: the first signal lets running seeds finish, the second one exits at once.

use std::sync::atomic::{AtomicBool, Ordering};

use super::{CliError, say};
use crate::report::text::INTERRUPTED;

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Installs the signal handler.
#[expect(clippy::exit, reason = "the second signal must end the process at once")]
pub(super) fn listen() -> Result<(), CliError> {
    let handler = || {
        if IS_INTERRUPTED.swap(true, Ordering::Relaxed) {
            std::process::exit(INTERRUPTED.into());
        }
        say("stopping after the current runs: press Ctrl-C again to exit at once");
    };
    ctrlc::set_handler(handler).map_err(CliError::internal)
}

/// Whether a signal has arrived.
pub(super) fn is_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::Relaxed)
}
