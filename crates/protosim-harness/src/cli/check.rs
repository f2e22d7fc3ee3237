//! `check`: checks a recorded history of any system.

use std::io;

use linearizability_cli::{CommandError, Host};

pub(super) use linearizability_cli::CheckArgs;

use super::interrupt::{self, is_interrupted};
use super::{CliError, print};
use crate::search::clock::Stopwatch;

/// Runs the command; returns its exit code.
pub(super) fn run(args: &CheckArgs) -> Result<u8, CliError> {
    interrupt::listen()?;
    let stopwatch = Stopwatch::start();
    let print = |text: &str| print(text).map_err(|error| io::Error::other(error.to_string()));
    let host = Host { now: &|| stopwatch.ns(), is_interrupted: &is_interrupted, print: &print };
    linearizability_cli::run(args, host).map_err(|error| match error {
        CommandError::Usage(words) => CliError::usage(words),
        CommandError::Internal(error) => error.into(),
    })
}
