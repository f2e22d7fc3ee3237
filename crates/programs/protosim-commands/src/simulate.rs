//! Runs one of the harness's subcommands, such as `sweep`, on a cluster of programs.
//!
//! The harness knows nothing about programs. So this file loads the cluster, and sets up what only
//! programs have: captures of logs and system calls, a focus, and code coverage.

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use clap::ArgMatches;
use protosim_cluster::Cluster;
use protosim_cluster::config::{Config, FaultKind, FaultMix, Flags};
use protosim_cluster::scenario::Programs;
use protosim_config::compose::IMAGE_KEY_PREFIX;
use protosim_diagnostic::Diagnostic;
use protosim_engine::format::counted;
use protosim_engine::sut::SystemUnderTest as _;
use protosim_engine::system::System;
use protosim_harness::cli::{
    CliError, Extension, NoExtension, Subcommand, print_diagnostic, schema,
};
use protosim_harness::search::artefacts;

use crate::coverage::Recording;
use crate::options::{ClusterSource, ConfigArgs, Options};

/// A subcommand whose cluster is loaded. The caller may still adjust the system.
#[derive(Debug)]
pub struct Prepared {
    /// The cluster that the subcommand will simulate.
    pub cluster: Arc<Cluster>,
    /// The cluster, wrapped as a `System` for the harness.
    pub system: System,
    subcommand: Subcommand,
    out: Option<PathBuf>,
    is_cold: bool,
    recording: Option<Recording>,
}

impl Prepared {
    /// Prepares a subcommand for the cluster that `load` returns. `into_system` wraps that cluster
    /// for the harness, and gets the options that recommended commands must repeat.
    ///
    /// # Errors
    ///
    /// When the cluster cannot be loaded, or an option does not fit it.
    pub fn new(
        mut options: Options,
        load: impl FnOnce(&ConfigArgs, Flags) -> Result<Arc<Cluster>, Diagnostic>,
        into_system: impl FnOnce(Arc<Cluster>, Vec<String>) -> System,
    ) -> Result<Self, CliError> {
        let subcommand = options.subcommand;
        let is_cold = options.execution.cold;
        let is_cross_check = options.execution.cross_check;

        // Programs must not see the simulator's output, or one run could change the next.
        let mut outputs = vec!["target".into(), Programs::REGRESSIONS.into()];
        if let Some(capture) = &options.capture {
            outputs.extend(capture.paths().cloned());
            capture.check().map_err(CliError::usage)?;
        }
        let recording = options.coverage.start(options.out.as_deref())?;

        let recorded = options.recorded.take();
        let flags = Flags {
            recorded: recorded.unwrap_or_else(|| options.execution.pinned_image.clone()),
            parameters: options.config.parameters.clone(),
            faults: options.faults.only_faults.clone(),
            focus: options.focus.patterns.clone(),
            coverage: recording.as_ref().map(|recording| Arc::clone(&recording.coverage)),
            outputs,
            is_cold,
            // The purpose of `hashes` is to compare real executions.
            caches_boots: !is_cold && (is_cross_check || subcommand != Subcommand::Hashes),
            caches_surveys: !is_cold && subcommand != Subcommand::Hashes,
            is_cross_check,
            jobs: options.jobs.unwrap_or_else(|| default_jobs(subcommand)),
            run_limit: options.execution.run_limit,
        };
        crate::environment::configure_system_calls(is_cold)?;

        let cluster = load(&options.config, flags).map_err(CliError::usage)?;
        for kind in &options.faults.only_faults {
            let checked = cluster.check_kind(*kind);
            checked.map_err(|error| CliError::usage(error.of_option("--only-faults")))?;
        }
        let machines = Vec::from_iter(cluster.config.machines.iter().map(|machine| &*machine.name));
        if let Some(capture) = options.capture.take()
            && let Some(tap) =
                capture.create(options.has_moment, &machines).map_err(CliError::usage)?
        {
            cluster.record_next_run(tap).map_err(CliError::usage)?;
        }
        if subcommand == Subcommand::Sweep {
            // Maelstrom's own options choose its faults, and a mix needs servers.
            let draws_faults =
                cluster.config.load.races.as_ref().is_none_or(|races| races.mixes_with_faults);
            if draws_faults && !options.is_maelstrom && cluster.config.tests_servers() {
                report_mix(&cluster.config);
                report_impossible_kinds(&cluster);
            }
            report_focus(&cluster, &options)?;
        }

        let mut system = into_system(Arc::clone(&cluster), options.to_repeat());
        // Reports have placeholders for secret parameters, but a second process needs the values.
        let settings = system.options.iter_mut().skip_while(|word| *word != "--set").skip(1);
        for (word, (name, value)) in settings.step_by(2).zip(&options.config.parameters) {
            *word = format!("{name}={value}");
        }
        system.home = options.config.path.parent().map(std::path::Path::to_owned);
        Ok(Self { cluster, system, subcommand, out: options.out, is_cold, recording })
    }

    /// Runs the subcommand with the `matches` of its definition, and returns its exit code.
    ///
    /// # Errors
    ///
    /// When `--exec` or `--gdb` could not inspect the run.
    pub fn execute(
        self,
        matches: &ArgMatches,
        extension: impl Extension,
    ) -> Result<ExitCode, CliError> {
        let subcommand = self.subcommand;
        self.run(|system| subcommand.execute_with(matches, system, extension))
    }

    /// Runs a `command` of the caller in place of the subcommand, and returns its exit code.
    ///
    /// # Errors
    ///
    /// As [`Self::execute`].
    pub fn run(self, command: impl FnOnce(&System) -> ExitCode) -> Result<ExitCode, CliError> {
        let Self { cluster, mut system, out, is_cold, recording, .. } = self;
        if !is_cold {
            system.cross_check_options.push("--cross-check");
        }
        pin_images(&cluster.config, &mut system);
        let exit_code = command(&system);

        if let Some(recording) = recording {
            recording.finish(&out.unwrap_or_else(|| artefacts::root(&system)));
        }
        if let Some(error) = cluster.inspection_error() {
            return Err(CliError::usage(error));
        }
        Ok(exit_code)
    }
}

/// Dispatches a command line that has only the harness's subcommands and its `schema`.
///
/// # Errors
///
/// As [`Prepared::new`] and [`Prepared::execute`].
pub fn without_config_file(
    source: ClusterSource,
    matches: &ArgMatches,
    load: impl FnOnce(Flags) -> Result<Arc<Cluster>, Diagnostic>,
    into_system: impl FnOnce(Arc<Cluster>, Vec<String>) -> System,
) -> Result<ExitCode, CliError> {
    if let Some((subcommand, matches)) = Subcommand::matched(matches) {
        let load = |_: &ConfigArgs, flags| load(flags);
        let options = Options::read(subcommand, source, matches);
        return Prepared::new(options, load, into_system)?.execute(matches, NoExtension);
    }
    let cluster = load(Flags::default()).map_err(CliError::usage)?;
    schema::execute(matches, &into_system(cluster, Vec::new()))
}

/// The runs of `replay` and `hashes` follow each other, so they get as much memory as those of any
/// sweep. Both must be able to repeat a run of a sweep that had few jobs.
fn default_jobs(subcommand: Subcommand) -> usize {
    let cores = Flags::default().jobs;
    if matches!(subcommand, Subcommand::Run | Subcommand::Hashes) { cores.min(2) } else { cores }
}

/// Makes the process that checks determinism use these very images. Its own build could differ,
/// if only because the build context now contains this command's output.
fn pin_images(config: &Config, system: &mut System) {
    for (name, id) in &config.sources {
        if name.starts_with(IMAGE_KEY_PREFIX) {
            system.options.push(format!("--pinned-image={name}={id}"));
        }
    }
}

/// Names the fault mix. A test that has dependencies, like an application, gets a reminder.
fn report_mix(config: &Config) {
    let mix = config.faults.mix;
    let mut line = format!("fault mix: {mix}");
    if mix == FaultMix::Database && config.machines.iter().any(|machine| machine.is_trusted) {
        line += " (for deploys and outages, set `faults.mix = \"application\"`)";
    }
    if config.load.background.is_some()
        && config.faults.kinds.contains(&FaultKind::Idle)
        && !config.faults.listed.contains(&FaultKind::Idle)
        && let Err(reason) = config.check_allowed(FaultKind::Idle)
    {
        line += &format!("\nnote: no seed lets hours pass: {}", reason.message);
    }
    print_diagnostic(&line);
}

/// Says at once why no seed will have a kind of fault that the file lists.
fn report_impossible_kinds(cluster: &Cluster) {
    for kind in cluster.config.requested_kinds() {
        if let Err(reason) = cluster.check_kind(kind) {
            print_diagnostic(&format!("warning: no seed can have this fault: {}", reason.message));
        }
    }
}

/// Says how much code the focus matches, so that a useless pattern shows before a long sweep.
fn report_focus(cluster: &Arc<Cluster>, options: &Options) -> Result<(), CliError> {
    match cluster.check_focus().map_err(CliError::usage)? {
        None if options.focus.patterns.is_empty() => {}
        None | Some(0) => print_diagnostic(
            "warning: the first runs never reached the code in `focus`, so no faults target it",
        ),
        Some(count) => print_diagnostic(&format!("focus: {}", counted(count as u64, "place"))),
    }
    Ok(())
}
