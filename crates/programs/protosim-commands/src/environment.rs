//! `PROTOSIM_IN_PROCESS=0`, a variable for troubleshooting the simulator itself.
//!
//! It turns off an optimization that changes no run: handling system calls inside the calling
//! program's process, which saves two context switches for each. Unlike an option, a variable also
//! reaches the second process in which a sweep repeats a seed.

use protosim_harness::cli::CliError;
use tracing::debug;

const IN_PROCESS: &str = "PROTOSIM_IN_PROCESS";

/// Enables in-process system calls, unless `PROTOSIM_IN_PROCESS` or `--cold` turns them off.
///
/// # Errors
///
/// When the variable is neither `0`, `1` nor empty.
pub fn configure_system_calls(is_cold: bool) -> Result<(), CliError> {
    let value = std::env::var_os(IN_PROCESS).unwrap_or_default();
    match &*value.to_string_lossy() {
        "0" => debug!("in-process system calls are disabled by {IN_PROCESS}=0"),
        "" | "1" if is_cold => debug!("in-process system calls are disabled by --cold"),
        "" | "1" => protosim_linux::enable_migration(),
        other => {
            let error = CliError::usage(format!("{IN_PROCESS} has the invalid value `{other}`"));
            return Err(error.hint("use `0` to turn in-process system calls off, or `1`"));
        }
    }
    Ok(())
}
