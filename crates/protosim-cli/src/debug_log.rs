//! `PROTOSIM_LOG`, which turns on the debug log of the simulator itself.
//!
//! Unlike an option, a variable also reaches the second process in which a sweep repeats its first
//! seeds.

use protosim_harness::cli::CliError;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt;
use tracing_subscriber::layer::SubscriberExt as _;

const LOG: &str = "PROTOSIM_LOG";

/// Prints the debug log to standard error, if [`LOG`] asks for it.
pub(crate) fn start() -> Result<(), CliError> {
    let value = std::env::var_os(LOG).unwrap_or_default();
    let value = value.to_string_lossy();
    if value.is_empty() {
        return Ok(());
    }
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
