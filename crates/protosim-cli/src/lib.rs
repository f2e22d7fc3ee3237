//! The `protosim` command, which simulates unmodified Linux programs.
//!
//! ```sh
//! protosim init      # writes a protosim.toml, and a small server with a bug
//! protosim sweep     # finds the bug
//! ```
//!
//! To test Rust code from `cargo test`, use the library [`protosim`](https://docs.rs/protosim).
//!
//! # Implementation
//!
//! No other crate depends on this one. `command` parses the line and dispatches it. `run`, `sweep`
//! and the other subcommands that Rust tests have too are in `protosim-commands`, and `test` is in
//! `protosim-suite`. This crate adds:
//!
//! | module | command |
//! |---|---|
//! | `crash` | `protosim crash`, whose search is in `protosim-crash` |
//! | `init` | `protosim init`, which writes a first configuration |
//! | `doctor` | `protosim doctor`, which checks a configuration |
//! | `docker` | `protosim replay --docker` |
//! | `overview` | `protosim --help` |
//! | `check`, `prune` | two commands that simulate nothing |

mod check;
mod command;
mod crash;
mod debug_log;
mod docker;
mod doctor;
mod init;
mod overview;
mod prune;

pub use self::command::main;
