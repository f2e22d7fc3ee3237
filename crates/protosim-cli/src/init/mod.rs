//! `protosim init`: writes a first `protosim.toml` to the current directory, and tries it.
//!
//! It fills in a `draft` of the file. The best source is the command line with which the team runs
//! its tests: `script` splits that into commands, and `command_line` interprets those of Compose.
//! `guess` supplies the rest from the project's files. A run without faults then proves the draft,
//! and `summary` describes that run. `needs_docker` warns of suites that cannot work here, and
//! `build_context` of needless rebuilds.
//!
//! A project with a job queue can get the test of its `worker` instead, and an empty directory gets a
//! `sample`.

mod build_context;
mod command_line;
mod draft;
mod guess;
mod needs_docker;
mod sample;
mod script;
mod summary;
mod worker;

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use protosim_cluster::Cluster;
use protosim_cluster::calm_run::CalmRun;
use protosim_cluster::config::Flags;
use protosim_cluster::scenario::Programs;
use protosim_commands::CONFIG_FILE;
use protosim_containers::compose::find_files;
use protosim_engine::run::Verdict;
use protosim_engine::sut::SystemUnderTest as _;
use protosim_harness::cli::{CliError, print, print_diagnostic};
use protosim_workloads::REGISTRY;

use self::draft::Draft;
use self::sample::{Starter, write_starter};
use self::worker::Worker;

const SUITE_TABLE: &str = "[workload.suite]";

#[derive(Debug, clap::Args)]
pub(crate) struct InitArgs {
    /// The kind of test. `jobs` takes the worker from your Procfile or Compose file. Without one, and
    /// for `store`, you get a sample. In an empty directory, the default is `store`.
    kind: Option<Starter>,
    /// How you run your tests, such as `docker compose run api pytest`, `make test`, or
    /// `'docker compose up -d db && npm test'`. After `jobs`: the command of your worker.
    #[arg(last = true)]
    command: Vec<String>,
}

pub(crate) fn run(args: &InitArgs) -> Result<ExitCode, CliError> {
    // A Compose file is more likely meant for a test suite, so its worker needs the word `jobs`.
    let has_only_procfile = args.command.is_empty()
        && Path::new("Procfile").exists()
        && !Path::new(CONFIG_FILE).exists()
        && find_files(".".as_ref()).is_empty();
    if args.kind.map_or(has_only_procfile, |kind| kind == Starter::Jobs)
        && let Some(worker) = Worker::find(&args.command)
    {
        worker.write_test()?;
        return Ok(ExitCode::SUCCESS);
    }
    if args.kind.is_some() && !args.command.is_empty() {
        return Err(
            CliError::usage("the sample `store` takes no command").hint("leave one of them out")
        );
    }
    if args.kind.is_some() || args.command.is_empty() && guess::entries(".".as_ref()).is_empty() {
        write_starter(args.kind.unwrap_or(Starter::Store))?;
        return Ok(ExitCode::SUCCESS);
    }
    protosim_commands::configure_system_calls(false)?;
    if Path::new(CONFIG_FILE).exists() {
        return check_existing(args);
    }

    needs_docker::warn();
    let commands = script::commands(&args.command).map_err(CliError::usage)?;
    let mut draft = command_line::interpret(&commands).map_err(CliError::usage)?;
    draft.date = protosim_config::tomorrow();
    guess::files(&mut draft).map_err(CliError::usage)?;
    guess::services(&mut draft).map_err(CliError::usage)?;
    guess::suite(&mut draft).map_err(CliError::usage)?;

    // The file is written even if it does not work yet: the remedy may belong in it.
    let trial = prove(&mut draft);
    write(CONFIG_FILE, &draft.to_string())?;
    print(&format!("wrote {CONFIG_FILE}:\n\n{draft}\n"))?;
    build_context::warn(&draft);
    trial?.report()
}

/// Tries a file that the user may have corrected, and leaves it as it is.
fn check_existing(args: &InitArgs) -> Result<ExitCode, CliError> {
    let text = read(CONFIG_FILE.as_ref())?.unwrap_or_default();
    if !args.command.is_empty() || !text.lines().any(|line| line == SUITE_TABLE) {
        let hint = "edit it, or remove it and repeat this command to start over";
        return Err(CliError::usage(format!("{CONFIG_FILE} exists")).hint(hint));
    }
    let trial = Trial::run()?;
    for (key, value) in draft::measured_keys(&trial.calm) {
        if !text.lines().any(|line| line.starts_with(&format!("{key} ="))) {
            print_diagnostic(&format!(
                "warning: {CONFIG_FILE} lacks `{key} = {value}`\n\
                 hint: add that to {SUITE_TABLE}. `init` never changes an existing file"
            ));
        }
    }
    trial.report()
}

/// Runs the draft, and then its alternatives until one passes. Keeps that one, or else the first.
fn prove(draft: &mut Draft) -> Result<Trial, CliError> {
    let first = attempt(draft)?;
    if first.calm.verdict == Verdict::Pass {
        return Ok(first);
    }
    for (change, mut other) in draft.alternatives(&first) {
        print_diagnostic(&format!("the run failed; retrying {change}"));
        match attempt(&mut other) {
            Ok(trial) if trial.calm.verdict == Verdict::Pass => {
                *draft = other;
                return Ok(trial);
            }
            Ok(_) | Err(_) => {}
        }
    }
    Ok(first)
}

fn attempt(draft: &mut Draft) -> Result<Trial, CliError> {
    guess::trusted(draft).map_err(CliError::usage)?;
    if draft.suite.is_empty() {
        let hint = format!("use `protosim init -- COMMAND`, or add their command to {CONFIG_FILE}");
        return Err(CliError::usage("found no tests").hint(hint));
    }
    write(CONFIG_FILE, &draft.to_string())?;
    let trial = Trial::run()?;
    draft.measured = draft::measured_keys(&trial.calm);
    Ok(trial)
}

/// A run of the file without faults.
struct Trial {
    cluster: Arc<Cluster>,
    calm: CalmRun,
}

impl Trial {
    fn run() -> Result<Self, CliError> {
        let outputs = vec!["target".into(), Programs::REGRESSIONS.into()];
        // The boot is not cached: the measured keys change the file, which the suite can see.
        let flags = Flags { outputs, jobs: 1, ..Flags::default() };
        let cluster = protosim_config::load(CONFIG_FILE.as_ref(), REGISTRY, flags)
            .map_err(CliError::usage)?;
        print_diagnostic("running the suite without faults");
        Ok(Self { calm: cluster.calm_run_of(cluster.calm_scenario()), cluster })
    }

    fn report(&self) -> Result<ExitCode, CliError> {
        let verdict = summary::verdict(&self.cluster.config, &self.calm);
        print(&summary::text(&self.cluster.config, &self.calm, &verdict))?;
        Ok(verdict.exit_code().into())
    }
}

/// The text of a file of the project, or `None` if there is no such file.
fn read(path: &Path) -> Result<Option<String>, CliError> {
    if !path.is_file() {
        return Ok(None);
    }
    let text = protosim_files::read_text(path);
    text.map(Some).map_err(|error| CliError::usage(format!("{}: {error}", path.display())))
}

/// As [`read`], for a file that only informs a guess. If it is not text, the user gets a warning.
fn read_or_warn(path: impl AsRef<Path>) -> Option<String> {
    read(path.as_ref())
        .inspect_err(|error| print_diagnostic(&format!("warning: ignoring {error}")))
        .ok()?
}

fn write(name: &str, contents: &str) -> Result<(), CliError> {
    protosim_files::write(name.as_ref(), contents.as_bytes())
        .map_err(|error| CliError::usage(format!("{name}: {error}")))
}
