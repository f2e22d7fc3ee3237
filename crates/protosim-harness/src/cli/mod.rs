//! The command line of a system. Each subcommand has its own file. Results go to stdout,
//! diagnostics to stderr.

mod check;
mod color;
mod conclusion;
mod explore;
mod failure_writer;
mod found;
mod github;
mod hashes;
mod interrupt;
mod junit;
mod known;
mod list_record;
mod merge;
mod mutate;
mod questions;
mod records;
mod replay;
mod resume;
mod run;
mod scenario;
mod seeds;
mod shrink;
mod sweep;

use std::fmt;
use std::io::{self, Write as _};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{
    ArgMatches, Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand, ValueEnum,
};
use protosim_engine::command::argument;
use protosim_engine::engine::Seed;
use protosim_engine::engine::random::NoSeed;
use protosim_engine::report::text;
use protosim_engine::run::panics;
use protosim_engine::scenario::{Overrides, Profile};
use protosim_engine::system::System;

use self::color::{Color, Painted};
use crate::search::artefacts;
use crate::search::settings::Settings;

/// Simulates clusters under faults. Each run is a function of its seed and ends with a verdict.
#[derive(Debug, Parser)]
#[command(version)]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    run: run::RunArgs,
    /// When to print in color.
    #[arg(long, value_name = "WHEN", global = true, default_value = "auto")]
    color: Color,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run one seed or one scenario file (the default command).
    Run(run::RunArgs),
    /// Run many seeds on all cores.
    Sweep(sweep::SweepArgs),
    /// Combine the results of several sweeps, or of the slices of one sweep.
    Merge(merge::MergeArgs),
    /// Run a failure, a scenario or a regression again.
    Replay(replay::ReplayArgs),
    /// Try every placement of a few faults in a short run.
    Explore(explore::ExploreArgs),
    /// Break the system on purpose, and list the mistakes that the test does not notice.
    Mutate(mutate::MutateArgs),
    /// Reduce a failing scenario while it fails in the same way.
    Shrink(shrink::ShrinkArgs),
    /// List, show and validate scenario files, or print their JSON Schema.
    Scenario(scenario::ScenarioArgs),
    /// Print the trace hash of each seed, to compare machines and compilers.
    Hashes(hashes::HashesArgs),
    /// Check a recorded history for linearizability or an isolation level.
    Check(check::CheckArgs),
}

/// Flags that replace what the seed decides.
#[derive(Clone, Copy, Debug, Default, Args)]
struct OverrideArgs {
    /// The number of replicas, 1 to 7. By default, the seed decides.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=7))]
    replicas: Option<u8>,
    /// The number of clients, 1 to 100.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=100))]
    clients: Option<u8>,
    /// The total number of requests, 1 to 10000000.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000_000))]
    requests: Option<u32>,
    /// The faults to inject. Defaults to swarm, or to mixed for a sweep with `--duration` and
    /// without `--seeds`.
    #[arg(long, value_name = "PROFILE")]
    profile: Option<ProfileName>,
}

impl OverrideArgs {
    /// Refuses flags that cannot apply, such as those about clients if the test has none.
    fn check(&self, system: &System) -> Result<(), CliError> {
        let mut all = self.settings(ProfileName::Swarm).all();
        all.try_for_each(|overrides| system.check_overrides(&overrides))
            .map_err(CliError::Usage)?;
        let flags =
            [("--clients", self.clients.is_some()), ("--requests", self.requests.is_some())];
        match flags.iter().find(|(_, is_given)| *is_given && !system.has_clients()) {
            Some((flag, _)) => {
                Err(CliError::Usage(format!("this test has no clients: leave out {flag}")))
            }
            None => Ok(()),
        }
    }

    /// The settings, with `default` as the default profile.
    fn settings(self, default: ProfileName) -> Settings {
        let name = self.profile.unwrap_or(default);
        let profile = match name {
            ProfileName::Swarm | ProfileName::Mixed => Profile::Swarm,
            ProfileName::Calm => Profile::Calm,
            ProfileName::HarshDisk => Profile::HarshDisk,
            ProfileName::HarshDiskBeyond => Profile::HarshDiskBeyond,
            ProfileName::Around => Profile::Around,
            ProfileName::Degraded => Profile::Degraded,
        };
        let Self { replicas, clients, requests, .. } = self;
        let overrides = Overrides { replicas, clients, requests, profile };
        Settings { overrides, is_mixed: name == ProfileName::Mixed }
    }
}

/// Which faults may happen in drawn scenarios.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ProfileName {
    /// A random subset of all faults, except disk corruption.
    Swarm,
    /// No faults.
    Calm,
    /// Like swarm, plus disk corruption that the cluster must survive.
    HarshDisk,
    /// Like swarm, plus unlimited disk corruption: the cluster may halt, but not answer wrongly.
    HarshDiskBeyond,
    /// The faults of a stored scenario, plus a few random ones.
    Around,
    /// One lasting fault that should be harmless, such as a backup that is down.
    Degraded,
    /// Each seed picks one of the other profiles, weighted to find the most bugs.
    Mixed,
}

/// The output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Text.
    #[default]
    Human,
    /// One JSON object per line.
    Json,
}

/// Parses a seed: a decimal number, or a hexadecimal one after 0x.
fn parse_seed(text: &str) -> Result<u64, String> {
    let seed: Seed = text.parse().map_err(|error: NoSeed| error.to_string())?;
    Ok(seed.number())
}

/// Why a command has no result.
#[derive(Debug)]
enum CliError {
    /// The arguments or files are invalid: exit code 2.
    Usage(String),
    /// Something else failed: exit code 1.
    Internal(String),
}

impl fmt::Display for CliError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Usage(message) | Self::Internal(message) => write!(formatter, "error: {message}"),
        }
    }
}

impl From<io::Error> for CliError {
    fn from(error: io::Error) -> Self {
        Self::Internal(error.to_string())
    }
}

/// Runs the command that the process was started with. Returns the exit code.
#[must_use]
pub fn main(system: &System) -> ExitCode {
    run(&parse(command(system.names().name)), system)
}

/// The subcommands and flags, for a program that adds its own. It then calls [`parse`] and
/// [`run()`].
#[must_use]
pub fn command(name: &'static str) -> clap::Command {
    Cli::command().name(name)
}

/// Reads the arguments of the process, or exits. Only global flags may precede a subcommand.
#[must_use]
pub fn parse(mut command: clap::Command) -> ArgMatches {
    let matches = command.get_matches_mut();
    let is_given = |flag: &&clap::Arg| {
        let is_own =
            !flag.is_global_set() && matches.try_contains_id(flag.get_id().as_str()).is_ok();
        is_own && matches.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine)
    };
    let misplaced = command.get_arguments().find(is_given).map(ToString::to_string);
    if let (Some(flag), Some(name)) = (misplaced, matches.subcommand_name()) {
        let message = format!("'{flag}' cannot be used before the subcommand '{name}'");
        command.error(ErrorKind::ArgumentConflict, message).exit();
    }
    matches
}

/// Runs the command in `matches`. Returns the exit code.
#[must_use]
pub fn run(matches: &ArgMatches, system: &System) -> ExitCode {
    let cli = match Cli::from_arg_matches(matches) {
        Ok(cli) => cli,
        Err(error) => error.exit(),
    };
    cli.color.apply();
    panics::install();
    let work = || match cli.command.unwrap_or(Command::Run(cli.run)) {
        Command::Run(args) => run::run(&args, system),
        Command::Sweep(args) => sweep::run(&args, system),
        Command::Merge(args) => merge::run(&args, system),
        Command::Replay(args) => replay::run(&args, system),
        Command::Explore(args) => explore::run(&args, system),
        Command::Mutate(args) => mutate::run(&args, system),
        Command::Shrink(args) => shrink::run(&args, system),
        Command::Scenario(args) => scenario::run(&args, system),
        Command::Hashes(args) => hashes::run(&args, system),
        Command::Check(args) => check::run(&args),
    };
    // The world catches panics of the code under test, so this one is a bug of the simulator. It
    // has printed its message.
    let done = catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|_| Err(CliError::Internal("the simulator panicked".to_owned())));
    match done {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            say(&error.to_string());
            ExitCode::from(match error {
                CliError::Usage(_) => USAGE,
                CliError::Internal(_) => 1,
            })
        }
    }
}

/// Returns wall time in nanoseconds since this call. It is the only clock of the program, and no
/// run depends on it.
#[expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "reports show how long a command took, and `--duration` limits a sweep"
)]
fn stopwatch() -> impl Fn() -> u64 + Sync {
    let begin = std::time::Instant::now();
    move || u64::try_from(begin.elapsed().as_nanos()).unwrap_or(u64::MAX)
}

/// CPU time that this process and its ended children have used, user and system, in nanoseconds.
/// `None` where the system does not report it.
#[cfg(unix)]
fn cpu_ns() -> Option<u64> {
    use nix::sys::resource::{UsageWho, getrusage};
    use nix::sys::time::TimeValLike as _;

    let used = nix::time::clock_gettime(nix::time::ClockId::CLOCK_PROCESS_CPUTIME_ID).ok()?;
    let children = getrusage(UsageWho::RUSAGE_CHILDREN).ok()?;
    let children = (children.user_time() + children.system_time()).num_nanoseconds();
    u64::try_from(used.num_nanoseconds() + children).ok()
}

#[cfg(not(unix))]
fn cpu_ns() -> Option<u64> {
    None
}

/// The exit code of invalid arguments or files.
pub const USAGE: u8 = 2;

/// The exit code when one scenario gives two different runs.
const NONDETERMINISM: u8 = 14;

/// The date and the time of day as a part of a file name.
#[expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "directories are named after the time at which they were created"
)]
fn date() -> String {
    let now = std::time::SystemTime::now();
    humantime::format_rfc3339_seconds(now).to_string().replace(':', "-")
}

/// The command line of this process.
fn command_line(system: &System) -> String {
    let words = std::env::args_os().skip(1);
    let name = system.names().name.to_owned();
    words.fold(name, |line, word| line + " " + &argument(word.as_ref()))
}

/// Writes text to stdout. A closed pipe is no error.
fn print(text: &str) -> Result<(), CliError> {
    let mut out = Painted::default();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        done => Ok(done?),
    }
}

/// Finds the scenario at a path: a file, the directory of a failure, or `latest`. In a directory,
/// it has one of these `names`.
fn resolve(system: &System, path: &Path, names: &[&str]) -> Result<PathBuf, CliError> {
    artefacts::resolve(system, path, names).map_err(|searched| {
        let searched = text::path(&searched);
        CliError::Usage(format!("{}: no scenario found (searched {searched})", text::path(path)))
    })
}

/// Writes one record to stdout.
fn print_record(record: &impl serde::Serialize) -> Result<(), CliError> {
    let mut text =
        serde_json::to_string(record).map_err(|error| CliError::Internal(error.to_string()))?;
    text.push('\n');
    print(&text)
}

/// Writes a line to stderr.
fn say(text: &str) {
    // If stderr is closed, the result still counts.
    writeln!(io::stderr(), "{text}").ok();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clap_accepts_the_command_line() {
        Cli::command().debug_assert();
    }

    #[test]
    fn parses_decimal_and_hexadecimal_seeds() {
        assert_eq!(parse_seed("42"), Ok(42));
        assert_eq!(parse_seed("0x2a"), Ok(42));
        assert_eq!(parse_seed("18446744073709551615"), Ok(u64::MAX));
        assert!(
            ["", "x", "-1", "1.5", "0x", "18446744073709551616"]
                .iter()
                .all(|text| parse_seed(text).is_err())
        );
    }
}
