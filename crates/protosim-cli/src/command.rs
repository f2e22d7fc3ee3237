//! Composes and dispatches two command lines: that of `protosim`, and of `protosim maelstrom`.
//!
//! Both have the subcommands of `protosim-commands`, such as `run` and `sweep`. They differ in
//! where the cluster comes from, and only `protosim` has commands of its own.

use std::convert::identity;
use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::Arc;

use clap::{ArgMatches, Args as _, Command, Subcommand as _, ValueEnum};
use clap_complete::Shell;
use linearizability_cli::{CheckArgs, CheckRecord};
use protosim_cluster::config::Flags;
use protosim_cluster::scenario::Programs;
use protosim_commands::{
    ClusterSource, ConfigArgs, Options, Prepared, definition, root, without_config_file,
};
use protosim_crash::{CrashArgs, CrashRecord, ReplayRecord};
use protosim_engine::system::System;
use protosim_harness::cli::{self, CliError, FailOn, Subcommand, print, print_diagnostic, schema};
use protosim_suite::{CauseClass, CommandArgs, SuiteResults, TestArgs, TestCommand};
use protosim_workloads::REGISTRY;
use protosim_workloads::maelstrom::{Invocation, Maelstrom};

use crate::docker::{self, DockerArgs};
use crate::doctor::{DoctorArgs, DoctorRecord};
use crate::init::InitArgs;
use crate::{check, crash, doctor, init, overview};

const MAELSTROM: &str = "maelstrom";

// The commands that only `protosim` has. A doc comment would replace the description in the help.
#[derive(Debug, clap::Subcommand)]
enum OwnCommand {
    /// Find flaky tests: run a test command under many schedules, orders and dates.
    #[command(display_order = 0)]
    Test(Box<TestArgs>),
    /// Check a recorded history for linearizability or an isolation level.
    Check(Box<CheckArgs>),
    /// Test the crash consistency of a command under kills, power losses and disk errors.
    Crash(Box<CrashArgs>),
    /// Create a protosim.toml from a Compose file, a Procfile or a sample.
    Init(InitArgs),
    /// Check your protosim.toml: run it once without faults, and show what it tests and excuses.
    Doctor(DoctorArgs),
    /// Print a guide to writing tests for a coding agent, as a SKILL.md file.
    Skill,
    /// Test a Maelstrom node, with the options of `maelstrom test`.
    Maelstrom,
    /// Remove cached images, boots and builds that were not used for two weeks.
    Prune {
        /// Also remove recently used entries.
        #[arg(long)]
        all: bool,
    },
    /// Print a JSON Schema, for editors and other tools.
    Schema {
        /// The format to describe.
        #[arg(default_value = "config")]
        subject: SchemaSubject,
        #[command(flatten)]
        config: ConfigArgs,
    },
    /// Print shell completions.
    Completions { shell: Shell },
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum SchemaSubject {
    /// protosim.toml.
    Config,
    /// The scenario files of this cluster.
    Scenario,
    /// The output of `--format json`.
    Records,
}

/// A shared subcommand, with the options that only `protosim` has.
fn shared_command(subcommand: Subcommand) -> Command {
    definition(subcommand, ClusterSource::ConfigFile, |command| {
        let command = CommandArgs::augment_args(command);
        if subcommand == Subcommand::Merge {
            return FailOn::<CauseClass>::augment_args(command);
        }
        if subcommand == Subcommand::Run { DockerArgs::augment_args(command) } else { command }
    })
}

fn protosim_commands() -> Command {
    let shared = root().subcommands(Subcommand::ALL.map(shared_command));
    let all = OwnCommand::augment_subcommands(shared);
    let all = all.mut_subcommands(|command| match common_options(command.get_name()) {
        Some(common) => cli::shorten_help(command, common),
        None => command,
    });
    overview::group_commands(all)
}

/// The options that `-h` lists for a command. `None` if it has only a few.
fn common_options(command: &str) -> Option<&'static [&'static str]> {
    Some(match command {
        "run" => &["seed", "at", "logs", "strace", "exec", "gdb"],
        "test" => &["duration", "jobs", "known", "fail-on", "web-races"],
        "sweep" => &["seeds", "duration", "jobs", "verbose", "known", "config", "set"],
        "merge" => &["out", "known", "config"],
        "explore" => &["faults", "durability", "duration", "jobs", "config"],
        "mutate" => &["seeds", "jobs", "config"],
        "shrink" => &["shrink-limit", "out", "jobs", "config"],
        "scenario" => &["config"],
        "check" => &["model", "level", "report", "format"],
        "crash" => &["put", "list", "state", "setup", "recover", "durable", "ignore", "duration"],
        _ => return None,
    })
}

/// Runs `protosim` with the arguments of the process.
#[must_use]
pub fn main() -> ExitCode {
    protosim(std::env::args_os().skip(1).collect()).unwrap_or_else(|error| error.report().into())
}

fn protosim(words: Vec<OsString>) -> Result<ExitCode, CliError> {
    if let Some(exit_code) = docker::helper(&words) {
        return Ok(exit_code?.into());
    }
    crate::debug_log::start()?;

    // Maelstrom's options may come in any order with ours, so clap cannot parse the line as it is.
    if let [first, rest @ ..] = &*words
        && first == MAELSTROM
    {
        return maelstrom(rest.iter().map(|word| word.to_string_lossy().into_owned()).collect());
    }

    if let [first, rest @ ..] = &*words
        && first == protosim_suite::RECORD_LAUNCH
    {
        return protosim_suite::record_launch(rest)
            .map(|()| ExitCode::SUCCESS)
            .map_err(CliError::from);
    }

    let matches = cli::parse(protosim_commands(), words)?;
    if let Some((subcommand, matches)) = Subcommand::matched(&matches) {
        if let Some(path) = crash::saved_failure(matches) {
            return crash::replay(subcommand, &shared_command(subcommand), &path, matches);
        }
        return simulate(subcommand, matches);
    }

    match cli::arguments(&matches) {
        OwnCommand::Test(args) => return protosim_suite::run(&args),
        OwnCommand::Check(args) => return check::run(&args),
        OwnCommand::Crash(args) => return crash::run(*args),
        OwnCommand::Init(args) => return init::run(&args),
        OwnCommand::Doctor(args) => return doctor::run(args),
        OwnCommand::Skill => print(include_str!("../template/SKILL.md"))?,
        OwnCommand::Maelstrom => {
            return Err(CliError::usage("`maelstrom` must be the first argument"));
        }
        OwnCommand::Prune { all } => crate::prune::run(all)?,
        OwnCommand::Schema { subject, config } => print(&schema_of(subject, config)?)?,
        OwnCommand::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut protosim_commands(), "protosim", &mut script);
            print(&String::from_utf8_lossy(&script))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Runs a shared subcommand on a test command, or else on the cluster of a configuration file.
fn simulate(subcommand: Subcommand, matches: &ArgMatches) -> Result<ExitCode, CliError> {
    let args = CommandArgs::read(matches);
    let command = if args.has_command() { Some(TestCommand::build(args)?) } else { None };
    let options = Options::read(subcommand, ClusterSource::ConfigFile, matches);
    let prepared = match &command {
        Some(command) => command.load(options)?,
        None => {
            let load =
                |config: &ConfigArgs, flags| protosim_config::load(&config.path, REGISTRY, flags);
            Prepared::new(options, load, System::with_options::<Programs>)?
        }
    };
    // Only `protosim test` finds causes, so only the results of `merge` may have some.
    let fail_on = (subcommand == Subcommand::Merge).then(|| cli::arguments(matches));
    let results = SuiteResults::new(&prepared.cluster, fail_on.as_ref());
    docker::confirm_or_simulate(subcommand, matches, prepared, results)
}

fn schema_of(subject: SchemaSubject, config: ConfigArgs) -> Result<String, CliError> {
    Ok(match subject {
        SchemaSubject::Config => protosim_config::schema(REGISTRY),
        SchemaSubject::Records => schema::records(
            &[
                |generator| generator.subschema_for::<CheckRecord>(),
                |generator| generator.subschema_for::<CrashRecord>(),
                |generator| generator.subschema_for::<DoctorRecord>(),
                |generator| generator.subschema_for::<ReplayRecord>(),
            ],
            &protosim_suite::RECORD_FIELDS,
        ),
        SchemaSubject::Scenario => {
            // The schema lists the names of the cluster's machines.
            let flags = Flags { parameters: config.parameters, ..Flags::default() };
            let cluster =
                protosim_config::load(&config.path, REGISTRY, flags).map_err(CliError::usage)?;
            schema::scenario(&System::with_options::<Programs>(cluster, Vec::new()))
        }
    })
}

/// Runs a subcommand on the cluster that Maelstrom's options among `words` describe.
fn maelstrom(words: Vec<String>) -> Result<ExitCode, CliError> {
    let source = ClusterSource::Maelstrom;
    let commands = root()
        .subcommands(Subcommand::ALL.map(|subcommand| definition(subcommand, source, identity)))
        .subcommand(schema::definition())
        .bin_name("protosim maelstrom --bin FILE");
    let Invocation { test, words, command } =
        Invocation::parse(words, &commands).map_err(CliError::usage)?;
    let matches = cli::parse(commands, command.into_iter().map(OsString::from).collect())?;

    let mut workload = None;
    let load =
        |flags| Ok(Arc::clone(workload.insert(Maelstrom::new(test, &words, flags)?)).cluster());
    let repeated = [&[MAELSTROM.to_owned()], &*words].concat();
    let into_system = |cluster, _| System::with_options::<Programs>(cluster, repeated);
    let exit_code = without_config_file(source, &matches, load, into_system)?;

    // After a failure, the statistics would include the runs of the shrinker.
    if exit_code == ExitCode::SUCCESS
        && matches.subcommand_name() == Some("sweep")
        && let Some(workload) = workload
    {
        for (label, value) in workload.statistics() {
            print_diagnostic(&format!("  {label:<10} {value}"));
        }
    }
    Ok(exit_code)
}
