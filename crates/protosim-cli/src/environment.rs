//! The environment variables for troubleshooting the simulator itself. Neither changes a run.
//!
//! Unlike options, they also reach the second process in which a sweep repeats its first seeds.
//!
//! `PROTOSIM_LOG` turns on the debug log. `PROTOSIM_IN_PROCESS=0` turns off an optimization:
//! handling system calls inside the calling program's process, which saves two context switches for
//! each.

use protosim_harness::cli::CliError;
use tracing::debug;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt;
use tracing_subscriber::layer::SubscriberExt as _;

const LOG: &str = "PROTOSIM_LOG";
const IN_PROCESS: &str = "PROTOSIM_IN_PROCESS";

/// An empty variable counts as unset.
fn variable(name: &str) -> Option<String> {
    let value = std::env::var_os(name)?;
    if value.is_empty() { None } else { Some(value.to_string_lossy().into_owned()) }
}

/// Prints the debug log to standard error, if [`LOG`] asks for it.
pub(crate) fn start_log() -> Result<(), CliError> {
    let Some(value) = variable(LOG) else { return Ok(()) };
    let invalid = || {
        CliError::usage(format!("{LOG} has the invalid value `{value}`"))
            .hint("use `debug`, or select a module, as in `protosim_linux=debug`")
    };
    let filter: Targets = value.parse().map_err(|_| invalid())?;
    // Any word parses as the name of a module, so a misspelled level would silently log nothing.
    if filter.iter().any(|(module, _)| !module.starts_with("protosim")) {
        return Err(invalid());
    }

    let output =
        fmt::layer().with_writer(std::io::stderr).with_timer(fmt::time::uptime()).with_ansi(false);
    let subscriber = tracing_subscriber::registry().with(output).with(filter);
    tracing::subscriber::set_global_default(subscriber).map_err(CliError::usage)
}

/// Enables in-process system calls, unless [`IN_PROCESS`] or `--cold` turns them off.
pub(crate) fn configure_system_calls(is_cold: bool) -> Result<(), CliError> {
    match variable(IN_PROCESS).as_deref() {
        Some("0") => debug!("in-process system calls are disabled by {IN_PROCESS}=0"),
        None | Some("1") if is_cold => debug!("in-process system calls are disabled by --cold"),
        None | Some("1") => protosim_linux::enable_migration(),
        Some(other) => {
            let error = CliError::usage(format!("{IN_PROCESS} has the invalid value `{other}`"));
            return Err(error.hint("use `0` to turn in-process system calls off, or `1`"));
        }
    }
    Ok(())
}
