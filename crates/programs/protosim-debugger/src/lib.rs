//! Looks inside a run of a simulated cluster, without changing it.
//!
//! [`Capture`] has the command-line options. It creates a [`Tap`](protosim_cluster::tap::Tap),
//! which the cluster attaches to its next run. The interface of this crate is not stable.
//!
//! | module | options | purpose |
//! |---|---|---|
//! | `capture` | `--logs`, `--strace`, `--pcap`, `--files` | files for other tools |
//! | `command`, `shell` | `--exec` | a command or a shell on a machine, in a fork of the run |
//! | `gdb` | `--gdb` | time-travel debugging of one process |
//!
//! `options` parses the command line, and `inspection` stops the run for `--exec` and `--gdb`.
//! `protosim crash` has no cluster, and uses only [`Sink`] and [`debug`].

mod capture;
mod command;
mod gdb;
mod inspection;
mod options;
mod shell;
mod terminal;

use std::io::{self, Write as _};

pub use self::capture::Sink;
pub use self::gdb::{Debuggee, debug, split_target};
pub use self::options::Capture;

/// Prints a line. Unlike `println!`, it does not panic if standard output is a closed pipe.
fn say(text: &str) {
    writeln!(io::stdout(), "{text}").ok();
}
