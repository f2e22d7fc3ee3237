//! `protosim crash`: gives a command the environment of the user's shell, and prints the result of
//! the search in `protosim-crash`.

use std::process::ExitCode;

use protosim_config::HostEnvironment;
use protosim_crash::{CrashArgs, Environment};
use protosim_harness::cli::CliError;
use protosim_harness::search::artefacts::OUTPUT_TAG;

pub(crate) fn run(args: &CrashArgs) -> Result<ExitCode, CliError> {
    protosim_commands::configure_system_calls(false)?;
    let scripts = [&args.setup, &args.state, &args.recover].into_iter().flatten();
    let words: Vec<_> = args.command.iter().chain(scripts).cloned().collect();
    let host = HostEnvironment::capture(&words).map_err(CliError::usage)?;

    // The setup may create the program, so the host need not have it.
    let shell = ["/bin/sh".to_owned()];
    let checked = if args.setup.is_some() { &shell[..] } else { &args.command };
    let mut command = host.program(checked).map_err(CliError::usage)?.command;
    command.arguments.clone_from(&args.command);
    let options = protosim_linux::Options {
        shared: host.overlays.clone(),
        unlisted_tag: Some(OUTPUT_TAG),
        ..protosim_linux::Options::default()
    };

    let environment = Environment { command, mounts: host.mounts(), host: options };
    let mut record = protosim_crash::search(args, environment)?;
    let secrets = host.secrets();
    for line in record.quotations() {
        secrets.redact(line);
    }
    args.output.print(&record, &record.text())?;
    Ok(record.exit_code.into())
}
