//! The command line of `protosim crash`, and the test that it describes.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use protosim_harness::cli::{Jobs, Output, parse_duration};
use protosim_kernel::{Command, Mount};
use schemars::JsonSchema;
use serde::Serialize;

use crate::scope::Scope;

/// The options of `protosim crash`.
#[derive(Clone, Debug, Args)]
pub struct CrashArgs {
    /// A shell command that prints the state, and fails if it is corrupt. After each fault, it must
    /// print the old or the new state. Without it, each existing file must have its old or its new
    /// contents.
    #[arg(long, value_name = "SCRIPT")]
    pub state: Option<String>,
    /// A shell command that prepares the files, inside the simulation and without faults.
    #[arg(long, value_name = "SCRIPT")]
    pub setup: Option<String>,
    /// A shell command with the documented repair after a crash, such as removing a lock file.
    #[arg(long, value_name = "SCRIPT")]
    pub recover: Option<String>,
    /// Also require that the new state survives a power loss once the command has succeeded.
    #[arg(long)]
    pub(crate) durable: bool,
    /// Allow a state between the old and the new one, if a second try completes the work.
    #[arg(long)]
    pub(crate) partial: bool,
    /// Also inject a second fault, at each crash point of the recovery and of the second try.
    #[arg(long)]
    pub(crate) during_recovery: bool,
    /// Neither damage nor check this file or directory, such as a log. Can be repeated.
    #[arg(long, value_name = "PATH")]
    pub(crate) ignore: Vec<PathBuf>,
    /// Inject only these kinds of faults.
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    only_faults: Vec<FaultKind>,
    /// The exit code that means success.
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) exit_code: u8,
    /// The simulated time after which a program counts as hung.
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = parse_duration)]
    pub(crate) timeout: u64,
    /// Copy the damaged directory of each failure to DIR/1, DIR/2 and so on.
    #[arg(long, value_name = "DIR")]
    pub(crate) export: Option<PathBuf>,
    /// Stop after this time, such as 90s or 1h. By default, the search ends after 15 minutes, or
    /// one minute after its first failure.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) duration: Option<u64>,
    #[command(flatten)]
    pub(crate) jobs: Jobs,
    /// The format of the report.
    #[command(flatten)]
    pub output: Output,
    /// The command to test, with its arguments. It never changes your real files.
    #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true)]
    pub command: Vec<String>,
}

impl CrashArgs {
    pub(crate) fn allows(&self, kind: FaultKind) -> bool {
        self.only_faults.is_empty() || self.only_faults.contains(&kind)
    }
}

/// A kind of fault that `protosim crash` injects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "CrashFault")]
pub(crate) enum FaultKind {
    Kill,
    PowerLoss,
    FullDisk,
    IoError,
}

impl FaultKind {
    pub(crate) const fn phrase(self) -> &'static str {
        match self {
            Self::Kill => "a kill",
            Self::PowerLoss => "a power loss",
            Self::FullDisk => "a full disk",
            Self::IoError => "an I/O error",
        }
    }
}

/// What the command inherits from the host.
#[derive(Clone, Debug)]
pub struct Environment {
    /// The command, with its variables and its working directory.
    pub command: Command,
    /// The overlays of the host's directories.
    pub mounts: Vec<Mount>,
    /// How programs see the host.
    pub host: protosim_linux::Options,
}

/// Everything that the runs of a search depend on.
#[derive(Clone, Debug)]
pub(crate) struct Test {
    pub(crate) args: CrashArgs,
    pub(crate) environment: Environment,
    pub(crate) scope: Scope,
    /// The standard input of the command. `None` until it turns out to read any.
    pub(crate) input: Option<Vec<u8>>,
}

/// One of the programs of a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Program {
    Setup,
    Command,
    Recover,
    State,
}

impl Test {
    /// `None` if the user has not given this program.
    pub(crate) fn command(&self, program: Program) -> Option<Command> {
        let command = self.environment.command.clone();
        let script = match program {
            Program::Command => return Some(command),
            Program::Setup => self.args.setup.as_ref()?,
            Program::Recover => self.args.recover.as_ref()?,
            Program::State => self.args.state.as_ref()?,
        };
        // With `-e`, `fsck; dump` fails if `fsck` does. A repair may find nothing to do.
        let flags = if program == Program::Recover { "-c" } else { "-ec" };
        Some(Command { arguments: ["/bin/sh", flags, script].map(str::to_owned).into(), ..command })
    }
}
