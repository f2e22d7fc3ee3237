//! `protosim check`: checks a recorded history of any system, without simulating anything.
//!
//! The checker's own command does the work. This file gives it a clock, Ctrl-C and stdout.

use std::io;
use std::process::ExitCode;

use linearizability_cli::{CheckArgs, CommandError, Host};
use protosim_harness::cli::{self, CliError, interrupt};
use protosim_harness::search::clock::Stopwatch;

pub(crate) fn run(args: &CheckArgs) -> Result<ExitCode, CliError> {
    interrupt::listen()?;
    let stopwatch = Stopwatch::start();
    let host = Host {
        now: &|| stopwatch.ns(),
        is_interrupted: &interrupt::is_interrupted,
        print: &|text| cli::print(text).map_err(|error| io::Error::other(error.to_string())),
    };
    match linearizability_cli::run(args, host) {
        Ok(exit_code) => Ok(exit_code.into()),
        Err(CommandError::Usage(message)) => Err(CliError::usage(message)),
        Err(CommandError::Internal(error)) => Err(error.into()),
    }
}
