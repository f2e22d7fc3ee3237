//! The `protosim` command, which simulates a cluster of unmodified Linux programs.
//!
//! It is also a library, so that a test written with `protosim::service` gets the same commands.
//! This interface is not stable.
//!
//! `command` parses the line and dispatches it. `run`, `sweep` and the other commands of
//! `protosim-harness` go through `simulate`, with the further flags of `options` and `coverage`.
//! `test_command` builds a cluster from a command line instead of a file.
//! `init` writes a first configuration, and `recorded` finds the images of a saved failure.
//! `check` and `prune` simulate nothing. `environment` reads the variables for troubleshooting.

mod check;
mod command;
mod coverage;
mod crash;
mod docker;
mod environment;
mod init;
mod options;
mod prune;
mod recorded;
mod simulate;
mod test_command;

pub use self::command::{main, service_main};
