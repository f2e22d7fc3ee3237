//! Helpers for all tests: a [`Project`] is a directory in which a test runs `protosim`, and an
//! [`Output`] is the result of one command.

mod install;
mod output;
mod project;

pub(crate) use output::Output;
pub(crate) use project::Project;

/// The exit codes of `protosim`, as `docs/reference/exit-codes.md` lists them.
pub(crate) mod exit {
    pub(crate) const OK: i32 = 0;
    pub(crate) const BAD_INPUT: i32 = 2;
    pub(crate) const SAFETY: i32 = 10;
    pub(crate) const BAD_HISTORY: i32 = 11;
    pub(crate) const NO_PROGRESS: i32 = 12;
    pub(crate) const CRASH: i32 = 13;
    pub(crate) const COST: i32 = 16;
    pub(crate) const UNKNOWN: i32 = 20;
    pub(crate) const REPLAY_DIFFERS: i32 = 30;
    pub(crate) const INTERRUPTED: i32 = 130;
    /// What a shell reports after `SIGKILL`.
    pub(crate) const KILLED: i32 = 137;
}

/// The arguments for one run without faults.
pub(crate) const CALM: &str = "run --seed 0 --profile calm";

/// The command that runs a `#[test_kind::program]` of this executable in a simulated machine.
///
/// Such a program returns at once unless an environment variable of its own is set, because
/// `cargo test -- --ignored` runs it on the host too.
pub(crate) fn guest_command(program: &str) -> String {
    let executable = std::env::current_exe().unwrap();
    format!("{} --ignored --exact {program}::program", executable.display())
}
