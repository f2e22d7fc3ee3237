//! The `protosim` command, which simulates a cluster of unmodified Linux programs.
//!
//! It is also a library, so that a test written with `protosim::service` gets the same commands.
//! This interface is not stable.

mod check;
mod command;
mod coverage;
mod environment;
mod init;
mod options;
mod simulate;

pub use self::command::{main, service_main};
