//! Turns Ctrl-C into an error, so that destructors remove the containers. Unlike in a sweep, a
//! second signal does not exit at once.

use std::io::{self, Write as _};
use std::sync::atomic::{AtomicBool, Ordering};

use protosim_diagnostic::Diagnostic;

use crate::Result;

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

pub(crate) fn listen() -> Result<()> {
    let handler = || {
        IS_INTERRUPTED.store(true, Ordering::Relaxed);
        writeln!(io::stderr(), "removing the containers").ok();
    };
    ctrlc::set_handler(handler).map_err(Diagnostic::new)
}

pub(crate) fn check() -> Result<()> {
    if IS_INTERRUPTED.load(Ordering::Relaxed) { Err("interrupted".into()) } else { Ok(()) }
}
