//! The building blocks of a simulator's command line.
//!
//! An executable picks the [`Subcommand`]s that it wants, describes itself with a [`Frontend`], and
//! adds options and commands of its own. It then calls [`parse()`] and [`Subcommand::execute`]. A
//! test that needs nothing special calls [`main`].
//!
//! Each subcommand has its own file. Results go to stdout, and diagnostics to stderr.
//!
//! The other modules support them:
//!
//! - `parse`, `options`, `overrides`, `seeds`, `known`, `fail_on`: the command line and its shared
//!   options.
//! - `output`, `error`, `directory`, `interrupt`: printing, exit codes, output files and Ctrl-C.
//! - `replay`, `questions`: the parts of `run` for scenario files, `--at` and `--without`.
//! - `seed_loop`, `guided_loop`, `recorder`, `resume`, `conclusion`: how a sweep makes its runs,
//!   saves their results, continues after a kill, and ends. `junit` and `github` report to CI.
//!
//! A command with a loop of its own, such as `protosim test`, uses the [`Recorder`] too. It adds
//! its own results to the reports as an [`Extension`].

mod accounting;
mod conclusion;
mod cpu_time;
pub mod deadline;
mod directory;
mod environment;
mod error;
mod explore;
mod extension;
mod fail_on;
mod github;
mod guided_loop;
mod hashes;
pub mod interrupt;
pub mod junit;
mod known;
mod merge;
mod mutate;
mod options;
mod output;
mod overrides;
mod own_files;
mod parse;
mod progress;
mod questions;
mod recorder;
mod replay;
mod report_budget;
mod resume;
mod run;
mod scenario;
pub mod schema;
mod seed_loop;
mod seeds;
mod short_help;
mod shrink;
mod shrinking;
mod sweep;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;

use clap::{ArgMatches, Args as _, Command, FromArgMatches};
use protosim_engine::run::panics;
use protosim_engine::system::System;

pub use self::conclusion::{Conclusion, ConclusionArgs, DEFAULT_SHRINK_LIMIT, Entry, REPORTS_MAX};
pub use self::directory::Directory;
pub use self::error::CliError;
pub use self::extension::{Extension, NoExtension};
pub use self::fail_on::{Class, FailOn};
pub use self::hashes::OtherProcess;
pub use self::known::KnownArgs;
use self::options::{ADVANCED, find_scenario};
pub use self::options::{CorpusArgs, Jobs, SearchArgs};
pub use self::output::{Output, print, print_diagnostic};
use self::overrides::{OverrideArgs, ProfileName};
pub use self::own_files::{check_output, check_results};
pub use self::parse::parse;
pub use self::progress::Progress;
pub use self::recorder::{Recorder, SearchClock, Setup};
pub use self::replay::stored_run;
pub use self::run::DIVERGED;
pub use self::seeds::{parse_duration, parse_seeds, parse_slice};
pub use self::short_help::shorten_help;
pub use self::sweep::{OPEN_SEEDS, Start, SweepArgs};
pub use crate::search::shards::Slice;

/// How an executable presents the shared subcommands.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent choices")]
pub struct Frontend {
    /// Whether `--help` lists the options for CI and for the authors of tests. They work either
    /// way.
    pub lists_advanced_options: bool,
    /// Whether `--help` lists `--replicas`. A system with a fixed size refuses it with an
    /// explanation.
    pub lists_replicas: bool,
    /// Whether `--help` lists `--corpus`. A system whose sweeps cannot be guided refuses it.
    pub lists_corpus: bool,
    /// The help of `--profile`, in place of the list of all profiles.
    pub profile_help: Option<&'static str>,
    /// Whether a sweep needs neither seeds nor a duration. It is then short, and ends at the first
    /// failure, which suits systems with slow runs.
    pub has_default_sweep: bool,
}

impl Frontend {
    /// Lists all options and all profiles.
    pub const STANDARD: Self = Self {
        lists_advanced_options: true,
        lists_replicas: true,
        lists_corpus: true,
        profile_help: None,
        has_default_sweep: false,
    };
}

/// A command that works with any system under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subcommand {
    /// Runs one seed or one scenario.
    Run,
    /// Runs many seeds.
    Sweep,
    /// Combines the results of sweeps.
    Merge,
    /// Runs every schedule with a few faults.
    Explore,
    /// Measures which mistakes a test would miss.
    Mutate,
    /// Minimizes a failing scenario.
    Shrink,
    /// Shows, validates and formats scenario files.
    Scenario,
    /// Prints the trace hash of each seed.
    Hashes,
}

impl Subcommand {
    /// All subcommands, in the order of the help page.
    pub const ALL: [Self; 8] = [
        Self::Run,
        Self::Sweep,
        Self::Merge,
        Self::Explore,
        Self::Mutate,
        Self::Shrink,
        Self::Scenario,
        Self::Hashes,
    ];

    const fn name(self) -> &'static str {
        match self {
            Self::Run => "run",
            Self::Sweep => "sweep",
            Self::Merge => "merge",
            Self::Explore => "explore",
            Self::Mutate => "mutate",
            Self::Shrink => "shrink",
            Self::Scenario => "scenario",
            Self::Hashes => "hashes",
        }
    }

    /// The subcommand of a parsed command line, and its arguments. `None` for any other command.
    #[must_use]
    pub fn matched(matches: &ArgMatches) -> Option<(Self, &ArgMatches)> {
        let (name, arguments) = matches.subcommand()?;
        let subcommand = Self::ALL.into_iter().find(|subcommand| subcommand.name() == name)?;
        Some((subcommand, arguments))
    }

    /// The subcommand's options and help page, to which an executable can add more options.
    #[must_use]
    pub fn definition(self, frontend: Frontend) -> Command {
        let command = Command::new(self.name());
        let overrides = OverrideArgs::options(frontend);
        let command = match self {
            Self::Run => run::RunArgs::augment_args(command).args(overrides),
            Self::Sweep => {
                let command = command.args(sweep::length_options(frontend));
                SweepArgs::augment_args(command).args(overrides)
            }
            Self::Merge => merge::MergeArgs::augment_args(command),
            Self::Explore => explore::ExploreArgs::augment_args(command)
                .arg(overrides::base_replicas_option(frontend)),
            Self::Mutate => mutate::MutateArgs::augment_args(command).args(overrides),
            Self::Shrink => shrink::ShrinkArgs::augment_args(command),
            Self::Scenario => scenario::ScenarioArgs::augment_args(command),
            Self::Hashes => hashes::HashesArgs::augment_args(command).args(overrides).hide(true),
        };
        command.mut_args(|option| {
            let is_advanced = option.get_help_heading() == Some(ADVANCED);
            let is_unlisted = is_advanced && !frontend.lists_advanced_options
                || option.get_id() == "corpus" && !frontend.lists_corpus;
            if is_unlisted { option.hide(true) } else { option }
        })
    }

    /// Runs the subcommand with the `matches` of its definition. Prints any error.
    #[must_use]
    pub fn execute(self, matches: &ArgMatches, system: &System) -> ExitCode {
        self.execute_with(matches, system, NoExtension)
    }

    /// As [`Self::execute`], with an `extension` for the results of `sweep` and `merge`.
    #[must_use]
    pub fn execute_with(
        self,
        matches: &ArgMatches,
        system: &System,
        extension: impl Extension,
    ) -> ExitCode {
        let overrides = || OverrideArgs::read(matches, system);
        supervise(system, || match self {
            Self::Run => run::run(&arguments(matches), overrides()?, system),
            Self::Sweep => sweep::run(&SweepArgs::read(matches), overrides()?, system, extension),
            Self::Merge => merge::run(&arguments(matches), system, extension),
            Self::Explore => {
                explore::run(&arguments(matches), overrides::replicas(matches), system)
            }
            Self::Mutate => mutate::run(&arguments(matches), overrides()?, system),
            Self::Shrink => shrink::run(&arguments(matches), system),
            Self::Scenario => scenario::run(&arguments(matches), system),
            Self::Hashes => hashes::run(&arguments(matches), overrides()?, system),
        })
    }
}

/// Does the `work` of a command on `system`, which returns an exit code. Prints any error, and
/// turns a panic or a change of the host's files into one.
#[must_use]
pub fn supervise(system: &System, work: impl FnOnce() -> Result<u8, CliError>) -> ExitCode {
    panics::install();
    // The engine catches panics of the code under test, so this one is a bug in the simulator.
    // The panic hook has printed its message.
    let result = catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|_| Err(CliError::internal("the simulator panicked")));

    // A file that changes under a run can cause any error, even a panic.
    if result.is_err() {
        system.check_host();
    }
    if matches!(result, Ok(0) | Err(_))
        && let Some(reason) = system.host_changes().stop_reason()
    {
        return CliError::host_changed(reason).report().into();
    }
    result.unwrap_or_else(|error| error.report()).into()
}

/// Reads a group of options that is part of the matched command.
#[must_use]
pub fn arguments<A: FromArgMatches>(matches: &ArgMatches) -> A {
    A::from_arg_matches(matches).unwrap_or_else(|error| error.exit())
}

/// The command line of an executable, still without subcommands.
#[must_use]
pub fn root(name: &'static str) -> Command {
    Command::new(name)
        .bin_name(name)
        .about("Simulates clusters under faults. Each run is a function of its seed and ends with a verdict")
        .version(env!("CARGO_PKG_VERSION"))
        .disable_help_subcommand(true)
        .subcommand_required(true)
        .arg_required_else_help(true)
}

/// The standard command line: all shared subcommands, and `schema`.
#[must_use]
pub fn command(name: &'static str) -> Command {
    let shared = Subcommand::ALL.map(|subcommand| subcommand.definition(Frontend::STANDARD));
    root(name).subcommands(shared).subcommand(schema::definition())
}

/// Runs the standard command line with the arguments of the process.
#[must_use]
pub fn main(system: &System) -> ExitCode {
    main_with(command(system.names().name), system)
}

/// Runs `command` with the arguments of the process. It may consist only of [`Subcommand`]s and
/// [`schema::definition`].
#[must_use]
pub fn main_with(command: Command, system: &System) -> ExitCode {
    let result = parse(command, std::env::args_os().skip(1).collect()).and_then(|matches| {
        match Subcommand::matched(&matches) {
            Some((subcommand, matches)) => Ok(subcommand.execute(matches, system)),
            None => schema::execute(&matches, system),
        }
    });
    result.unwrap_or_else(|error| error.report().into())
}

#[cfg(test)]
mod tests {
    #[test]
    fn clap_accepts_the_command_line() {
        super::command("test").debug_assert();
    }
}
