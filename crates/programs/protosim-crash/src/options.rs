//! The command line of `protosim crash`, and the test that it describes.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use protosim_engine::engine::Span;
use protosim_harness::cli::{
    CliError, FailOn, Jobs, KnownArgs, Output, Slice, parse_duration, parse_slice,
};
use protosim_kernel::{Command, Mount};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::scope::{OUTPUT_FILE, OUTPUT_VARIABLE, Scope};
use crate::store::WRITES_MAX;

const TIMEOUT_MAX: Span = Span::from_secs(24 * 3600);

/// The largest value of `--writes`. Each write has several crash points, which stay in memory.
const CHOSEN_WRITES_MAX: u32 = 1_000_000;

/// The options of `protosim crash`.
#[derive(Debug, Args)]
pub struct CrashArgs {
    /// What is tested.
    #[command(flatten)]
    pub spec: Spec,
    /// Also inject a second fault, at each crash point of the recovery and of the second try.
    #[arg(long)]
    pub(crate) during_recovery: bool,
    /// Inject only these kinds of faults.
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    only_faults: Vec<FaultKind>,
    #[command(flatten)]
    pub(crate) fail_on: FailOn<Class>,
    /// Search for this long after the run without faults, such as 90s or 1h. By default, the search
    /// takes a minute, less after a failure, and up to 5m if it needs that for a verdict.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) duration: Option<u64>,
    #[command(flatten)]
    pub(crate) jobs: Jobs,
    /// The output directory. Without it, failures are saved in a new directory in `target`.
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// The format of the report.
    #[command(flatten)]
    pub output: Output,
    #[command(flatten)]
    pub(crate) known: KnownArgs,
    /// Try only one slice of the crash points: slice:1/4 on the first of four machines. `auto` reads
    /// the variables of Slurm, Kubernetes, GitLab and Buildkite.
    #[arg(long, value_name = "slice:I/N", value_parser = parse_slice, help_heading = "Advanced")]
    pub(crate) partition: Option<Slice>,
}

impl CrashArgs {
    pub(crate) fn allows(&self, kind: FaultKind) -> bool {
        self.only_faults.is_empty() || self.only_faults.contains(&kind)
    }
}

/// The command, and what it guarantees. A saved failure has a copy.
#[derive(Clone, Debug, PartialEq, Eq, Args, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Spec {
    /// The command to test, with its arguments. It never changes your real files.
    #[arg(value_name = "COMMAND", required_unless_present = "put", trailing_var_arg = true)]
    pub command: Vec<String>,
    /// Test a key-value store instead of a command. This shell command opens or creates the store. For
    /// each input line `KEY VALUE`, it commits that pair, and prints `ok` or a line that starts with
    /// `error`.
    #[arg(long, value_name = "SCRIPT", requires = "list")]
    #[arg(conflicts_with_all = ["command", "state", "durable", "partial"])]
    #[serde(skip)]
    put: Option<String>,
    /// A shell command that prints each pair of that store as `KEY VALUE`.
    #[arg(long, value_name = "SCRIPT", requires = "put")]
    #[serde(skip)]
    list: Option<String>,
    /// The number of pairs for `--put`. By default, there are enough to reach each kind of file
    /// operation that the store makes within 5,000 writes.
    #[arg(long, value_name = "N", requires = "put")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) writes: Option<u32>,
    /// Whether the user has left `writes` open, so that it must still be measured.
    #[arg(skip)]
    #[serde(skip)]
    pub(crate) needs_measuring: bool,
    /// A shell command that prints the state, and fails if it is corrupt. After each fault, it must
    /// print the old or the new state. If the command prints lines of that state as it commits them,
    /// those must survive instead. The file `$PROTOSIM_OUTPUT` has all that the command has printed.
    /// Without this option, each existing file must have its old or its new contents.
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
    /// Neither damage nor check this file or directory, such as a log. Can be repeated.
    #[arg(long, value_name = "PATH")]
    pub(crate) ignore: Vec<PathBuf>,
    /// The simulated time after which a program counts as hung.
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = parse_duration)]
    #[serde(rename = "timeout_ns")]
    pub(crate) timeout: u64,
}

impl Spec {
    /// Turns `--put` and `--list` into the command and its `--state`. Only `writes` then tells a store
    /// from another command.
    pub fn adopt_store(&mut self) {
        let Some(put) = self.put.take() else { return };
        self.command = vec!["/bin/sh".to_owned(), "-c".to_owned(), put];
        self.state = self.list.take();
        self.needs_measuring = self.writes.is_none();
        self.writes.get_or_insert(WRITES_MAX);
    }

    /// The words of the command, and the scripts.
    pub fn words_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let scripts = [&mut self.setup, &mut self.state, &mut self.recover].into_iter().flatten();
        self.command.iter_mut().chain(scripts)
    }

    /// Puts the names of the options that the user has given into a message.
    pub(crate) fn reword(&self, text: &mut String) {
        if self.writes.is_some() {
            *text =
                text.replace("`--state`", "`--list`").replace("had printed", "had acknowledged");
        }
    }

    pub(crate) fn check(&self) -> Result<(), CliError> {
        if self.command.is_empty() {
            return Err(CliError::usage("the command is empty"));
        }
        if self.writes.is_some_and(|writes| writes < 2) {
            return Err(CliError::usage("`--writes` must be at least 2"));
        }
        if self.writes.is_some_and(|writes| writes > CHOSEN_WRITES_MAX) {
            return Err(CliError::usage(format!("`--writes` must be at most {CHOSEN_WRITES_MAX}")));
        }
        if !(1..=TIMEOUT_MAX.as_ns()).contains(&self.timeout) {
            return Err(CliError::usage("the timeout must be positive, and at most 24h"));
        }
        Ok(())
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

/// How serious a finding of `protosim crash` is, the most serious first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "CrashClass")]
pub(crate) enum Class {
    /// A kill, a full disk or an I/O error does harm.
    Damage,
    /// A power loss does harm, although the command acknowledges its writes or has `--durable`.
    Durability,
    /// Only a power loss does harm, and the command has promised nothing.
    PowerLoss,
    /// A fault does harm only while `--put` creates its store, before it acknowledges any write.
    Creation,
}

impl protosim_harness::cli::Class for Class {
    const FAILING: &'static str = "damage,durability,power-loss";
}

/// The name of a value on the command line.
pub(crate) fn name_of(value: &impl ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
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
    /// The words of the command as scenarios have them, with placeholders for its credentials.
    pub saved_command: Vec<String>,
}

/// Everything that the runs of a search depend on.
#[derive(Clone, Debug)]
pub(crate) struct Test {
    pub(crate) spec: Spec,
    pub(crate) environment: Environment,
    pub(crate) scope: Scope,
    /// The standard input of the command. `None` until it turns out to read any.
    pub(crate) input: Option<Vec<u8>>,
}

/// One of the programs of a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Program {
    Setup,
    Command,
    Recover,
    State,
}

impl Program {
    /// The program's name in captures and for `--gdb`, when it runs after a fault.
    pub(crate) const fn name_after_fault(self) -> &'static str {
        match self {
            Self::Setup => "setup",
            Self::Command => "retry",
            Self::Recover => "recover",
            Self::State => "state",
        }
    }
}

impl Test {
    pub(crate) fn new(spec: Spec, environment: Environment) -> Self {
        let scope = Scope::new(&environment.command, &environment.host.shared, &spec.ignore);
        Self { spec, environment, scope, input: None }
    }

    /// `None` if the user has not given this program.
    pub(crate) fn command(&self, program: Program) -> Option<Command> {
        let mut command = self.environment.command.clone();
        let script = match program {
            Program::Command => return Some(command),
            Program::Setup => self.spec.setup.as_ref()?,
            Program::Recover => self.spec.recover.as_ref()?,
            Program::State => self.spec.state.as_ref()?,
        };
        if program == Program::State {
            command.environment.push((OUTPUT_VARIABLE.to_owned(), OUTPUT_FILE.to_owned()));
        }
        // With `-e`, `fsck; dump` fails if `fsck` does. A repair may find nothing to do.
        let flags = if program == Program::Recover { "-c" } else { "-ec" };
        Some(Command { arguments: ["/bin/sh", flags, script].map(str::to_owned).into(), ..command })
    }
}
