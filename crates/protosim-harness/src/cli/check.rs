//! `vsr-sim check`: checks a recorded history of any system.

use std::io;

use linearizability::command::{self, CommandError, Host};

pub(super) use linearizability::command::CheckArgs;

use super::interrupt::{self, is_interrupted};
use super::{CliError, print, stopwatch};

/// Runs the command; returns its exit code.
pub(super) fn run(args: &CheckArgs) -> Result<u8, CliError> {
    interrupt::listen()?;
    let now = stopwatch();
    let print = |text: &str| print(text).map_err(|error| io::Error::other(error.to_string()));
    let host = Host { now: &now, is_interrupted: &is_interrupted, print: &print };
    command::run(args, host).map_err(|error| match error {
        CommandError::Usage(words) => CliError::Usage(words),
        CommandError::Internal(error) => error.into(),
    })
}
