//! The errors that [`Machine`](crate::Machine) returns to the simulator. Programs get an [`Errno`]
//! instead.

use crate::abi::*;

/// A program cannot be started, or a file cannot be installed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A command has no arguments.
    #[error("the command is empty")]
    EmptyCommand,
    /// This working directory cannot be entered.
    #[error("cannot enter {}: {}", .0, explain(*.1))]
    Directory(String, Errno),
    /// This program cannot be loaded.
    #[error("cannot start {}: {}", .0, explain(*.1))]
    Exec(String, Errno),
    /// This path is not writable.
    #[error("cannot create {0}: {1}")]
    Install(String, Errno),
}

/// Describes an error number, with the likely cause where the standard text would mislead.
fn explain(error: Errno) -> &'static str {
    match error {
        Errno::ENOENT => "no such file (it or its interpreter is missing, or not visible)",
        Errno::ENOEXEC => "it is neither an executable for Linux on this CPU nor a script with #!",
        _ => error.description().unwrap_or("unknown error"),
    }
}
