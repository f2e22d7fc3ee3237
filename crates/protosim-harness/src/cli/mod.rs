//! The command line of a system. Each subcommand has its own file. Results go to stdout,
//! diagnostics to stderr.

mod check;
mod color;
mod conclusion;
mod directory;
mod error;
mod explore;
mod github;
mod hashes;
mod interrupt;
mod junit;
mod known;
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

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{ArgMatches, Args, CommandFactory as _, FromArgMatches, Parser, ValueEnum};
use protosim_engine::engine::Seed;
use protosim_engine::engine::random::NoSeed;
use protosim_engine::run::panics;
use protosim_engine::scenario::{Overrides, Profile};
use protosim_engine::system::System;

use self::color::Painted;
pub use self::error::CliError;
use crate::search::settings::Settings;
use crate::search::{artefacts, parallel};

/// The command of a line that names none.
const DEFAULT: &str = "run";

/// Simulates clusters under faults. Each run is a function of its seed and ends with a verdict.
#[derive(Debug, Parser)]
#[command(version, disable_help_subcommand = true)]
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
    /// Show, validate and format scenario files, or print their JSON Schema.
    Scenario(scenario::ScenarioArgs),
    /// Print the trace hash of each seed, to compare machines and compilers.
    #[command(hide = true)]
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
            .map_err(CliError::usage)?;
        let flags =
            [("--clients", self.clients.is_some()), ("--requests", self.requests.is_some())];
        match flags.iter().find(|(_, is_given)| *is_given && !system.has_clients()) {
            Some((flag, _)) => {
                Err(CliError::usage("this test has no clients").hint(format!("leave out {flag}")))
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

/// The number of threads.
#[derive(Clone, Copy, Debug, Args)]
struct Jobs {
    /// The number of threads. Defaults to the number of cores.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
}

impl Jobs {
    fn count(self) -> usize {
        self.jobs.map_or_else(parallel::cores, usize::from)
    }
}

/// When a search stops, and where it keeps its results.
#[derive(Debug, Args)]
struct SearchArgs {
    /// Start no further run after this time, such as 90s, 10m or 8h.
    #[arg(long, value_name = "TIME", value_parser = seeds::parse_duration)]
    duration: Option<u64>,
    /// Stop after this many failures.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    max_failures: Option<u64>,
    #[command(flatten)]
    jobs: Jobs,
    /// The output directory. Defaults to a new directory in `target`.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Continue the search in the `--out` directory if there is one, or else the latest search.
    #[arg(long)]
    resume: bool,
}

impl SearchArgs {
    /// Whether no further run may begin, after `wall_ns`.
    fn is_over(&self, wall_ns: u64) -> bool {
        interrupt::is_interrupted() || self.duration.is_some_and(|duration| wall_ns >= duration)
    }

    /// The directory that the user has chosen, and the file `state` in it if the search resumes.
    fn directory(
        &self,
        system: &System,
        state: &str,
    ) -> Result<(Option<PathBuf>, Option<PathBuf>), CliError> {
        let latest = std::fs::canonicalize(artefacts::root(system).join(artefacts::LATEST));
        let directory = self.out.clone().or_else(|| latest.ok().filter(|_| self.resume));
        let state = directory.as_ref().map(|path| path.join(state)).filter(|path| path.exists());
        match &directory {
            Some(path) if state.is_some() && !self.resume => Err(CliError::usage(format!(
                "{} has the results of another search",
                path.display()
            ))
            .hint("add --resume to continue it, or choose a new directory")),
            _ if state.is_none() && self.resume && self.out.is_none() => {
                Err(CliError::usage("there is no search to resume")
                    .hint("name its directory with --out"))
            }
            Some(_) | None => Ok((directory, state)),
        }
    }
}

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    Human,
    Json,
}

/// Where results go.
#[derive(Clone, Copy, Debug, Args)]
struct Output {
    /// Print text, or one JSON object per line.
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: Format,
}

impl Output {
    /// Writes a result to stdout, as a record or as text.
    fn print(self, record: &impl serde::Serialize, text: &str) -> Result<(), CliError> {
        match self.format {
            Format::Human => print(text),
            Format::Json => {
                print(&(serde_json::to_string(record).map_err(io::Error::from)? + "\n"))
            }
        }
    }

    /// Writes text that no record has.
    fn print_text(self, text: &str) -> Result<(), CliError> {
        if self.format == Format::Human { print(text) } else { Ok(()) }
    }
}

/// Parses a seed: a decimal number, or a hexadecimal one after 0x.
fn parse_seed(text: &str) -> Result<u64, String> {
    let seed: Seed = text.parse().map_err(|error: NoSeed| error.to_string())?;
    Ok(seed.number())
}

/// Runs the command that the process was started with. Returns the exit code.
#[must_use]
pub fn main(system: &System) -> ExitCode {
    run(&parse(command(system.names().name), std::env::args_os().skip(1).collect()), system)
}

/// The subcommands and flags, for a program that adds its own. It then calls [`parse`] and
/// [`run()`].
#[must_use]
pub fn command(name: &'static str) -> clap::Command {
    Command::command().name(name).bin_name(name)
}

/// Reads the `words` after the name of the program, or exits.
///
/// Each option belongs to a subcommand, but may precede it. Without a subcommand, it is `run`.
#[must_use]
pub fn parse(command: clap::Command, mut words: Vec<OsString>) -> ArgMatches {
    let default = command.find_subcommand(DEFAULT).expect("every system has this command");
    let takes_value = |word: &str| {
        let mut options =
            default.get_arguments().filter(|option| option.get_action().takes_values());
        word.strip_prefix("--")
            .is_some_and(|name| options.any(|option| option.get_long() == Some(name)))
    };
    let mut index = 0;
    while let Some(word) =
        words.get(index).and_then(|word| word.to_str()).filter(|word| word.starts_with('-'))
    {
        index += if takes_value(word) { 2 } else { 1 };
    }
    if index < words.len() {
        words[..=index].rotate_right(1);
    } else if !words
        .iter()
        .all(|word| ["-h", "--help", "-V", "--version"].iter().any(|own| word == own))
    {
        words.insert(0, DEFAULT.into());
    }
    command.no_binary_name(true).get_matches_from(words)
}

/// Runs the command in `matches`. Returns the exit code.
#[must_use]
pub fn run(matches: &ArgMatches, system: &System) -> ExitCode {
    panics::install();
    let work = || match Command::from_arg_matches(matches).unwrap_or_else(|error| error.exit()) {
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
        .unwrap_or_else(|_| Err(CliError::internal("the simulator panicked")));
    done.unwrap_or_else(|error| error.report()).into()
}

/// Runs the command `check` with these arguments. It needs no system.
///
/// # Errors
///
/// If the arguments or the history are invalid.
pub fn check(arguments: &ArgMatches) -> Result<ExitCode, CliError> {
    let arguments = FromArgMatches::from_arg_matches(arguments).map_err(CliError::usage)?;
    check::run(&arguments).map(ExitCode::from)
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
    artefacts::resolve(system, path, names).ok_or_else(|| {
        CliError::usage(format!("{}: no scenario found", path.display()))
            .hint("give a scenario file, or `latest` after a command that has failed")
    })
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
        Command::command().debug_assert();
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
