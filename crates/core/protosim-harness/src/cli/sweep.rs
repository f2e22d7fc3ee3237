//! `sweep`: replays the stored regressions, and then runs many seeds on all cores.
//!
//! This file has the options and the order of the phases. `seed_loop.rs` runs the seeds, or
//! `guided_loop.rs` a guided search. `recorder.rs` saves the results, and `conclusion.rs` shrinks and
//! reports the failures.

use std::ops::Range;
use std::path::{Path, PathBuf};

use clap::{Arg, ArgMatches, Args, value_parser};
use protosim_engine::engine::Seed;
use protosim_engine::run::{Outcome, Runs};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::conclusion::ConclusionArgs;
use super::cpu_time::cpu_ns;
use super::extension::Extension;
use super::interrupt::{self, is_interrupted};
use super::options::{CorpusArgs, Destination};
use super::progress::Progress;
use super::recorder::{Recorder, SearchClock, Setup};
use super::seeds::{Seeds, parse_seeds, parse_slice, seed_count};
use super::{
    ADVANCED, CliError, Frontend, OverrideArgs, ProfileName, SearchArgs, accounting, arguments,
    deadline, guided_loop, own_files, print_diagnostic, seed_loop,
};
use crate::report::color::Palette;
use crate::report::json::{FailureRecord, SweepRecord};
use crate::report::summary::Summary;
use crate::report::sweep_context::SweepContext;
use crate::report::text;
use crate::search::clock::Stopwatch;
use crate::search::regressions::{self, Owner};
use crate::search::settings::Settings;
use crate::search::shards::{RESULTS, Slice};
use crate::search::sweep::{SweepPlan, sweep};

/// The seeds of a default sweep. If they pass, the report recommends a longer sweep.
const FIRST_SEEDS: Seeds = 0..100;

/// The seeds of a sweep that has only a duration. The range is finite, so that it can be sliced.
pub const OPEN_SEEDS: Range<u64> = 0..1_000_000_000_000;

/// Run many seeds on all cores.
#[derive(Debug, Args)]
pub struct SweepArgs {
    /// The value of `--seeds`, whose help depends on the [`Frontend`].
    #[arg(skip)]
    pub seeds: Option<Range<u64>>,
    /// The value of `--max-failures`, whose help also depends on the [`Frontend`].
    #[arg(skip)]
    pub max_failures: Option<u64>,
    /// Run only one slice of the seeds: slice:1/4 on the first of four machines, which also replays
    /// the regressions. `auto` reads the variables of Slurm, Kubernetes, GitLab and Buildkite.
    #[arg(long, value_name = "slice:I/N", value_parser = parse_slice, help_heading = ADVANCED)]
    pub partition: Option<Slice>,
    /// The duration, the threads and the output directory.
    #[command(flatten)]
    pub search: SearchArgs,
    /// The corpus of a guided search.
    #[command(flatten)]
    pub corpus: CorpusArgs,
    /// How to report the results.
    #[command(flatten)]
    pub conclusion: ConclusionArgs,
    /// The directory of scenarios that are replayed first. Each file holds its expected result. By
    /// default, these are all stored scenarios.
    #[arg(long, value_name = "DIR", help_heading = ADVANCED)]
    pub regressions: Option<PathBuf>,
    /// Skip the regressions.
    #[arg(long, conflicts_with = "regressions", help_heading = ADVANCED)]
    pub no_regressions: bool,
    /// Run each seed once and only count failures: no files, no regressions, and every failing seed
    /// in the JSON record.
    #[arg(long, hide = true, conflicts_with_all = ["out", "regressions", "resume", "known"])]
    pub count_failures: bool,
}

/// The options `--seeds` and `--max-failures`.
pub(super) fn length_options(frontend: Frontend) -> [Arg; 2] {
    const SEEDS_HELP: &str = "The range of seeds, such as 0..20000; the end is exclusive. An \
            open range, such as 0.., runs until `--duration`, `--max-failures` or Ctrl-C stops it";
    const FAILURES_HELP: &str = "Stop after this many failures";

    let seeds = Arg::new("seeds").long("seeds").value_name("A..B").value_parser(parse_seeds);
    let max_failures = Arg::new("max_failures")
        .long("max-failures")
        .value_name("N")
        .value_parser(value_parser!(u64).range(1..));
    if !frontend.has_default_sweep {
        return [
            seeds.help(SEEDS_HELP).required_unless_present("duration"),
            max_failures.help(FAILURES_HELP),
        ];
    }
    [
        seeds.help(format!("{SEEDS_HELP} [default without --duration: {FIRST_SEEDS:?}]")),
        max_failures.help(format!("{FAILURES_HELP} [default without --seeds or --duration: 1]")),
    ]
}

/// What a search needs before its first run.
#[derive(Debug)]
pub struct Start {
    /// The known failures, the number of threads and the verbosity.
    pub context: SweepContext,
    /// The scenarios to replay first, if there are any.
    pub(super) regressions: Option<Vec<(PathBuf, Scenario)>>,
    pub(super) destination: Destination,
}

impl SweepArgs {
    pub(super) fn read(matches: &ArgMatches) -> Self {
        Self {
            seeds: matches.get_one("seeds").cloned(),
            max_failures: matches.get_one("max_failures").copied(),
            ..arguments(matches)
        }
    }

    /// Runs an ordinary sweep with these options. Returns its exit code.
    ///
    /// # Errors
    ///
    /// As [`Self::start`], or if stdout cannot be written.
    pub fn sweep(&self, system: &System, extension: impl Extension) -> Result<u8, CliError> {
        run(self, OverrideArgs::default(), system, extension)
    }

    /// Reads the files that the options name, begins to listen for Ctrl-C, and boots the system.
    ///
    /// # Errors
    ///
    /// If one of those files is invalid, or the output directory has other results.
    pub fn start(&self, system: &System) -> Result<Start, CliError> {
        accounting::charge_loading(system);
        let jobs = self.search.jobs.count();
        let context = SweepContext { jobs, ..self.conclusion.context()? };
        let regressions = self.regressions(system)?;
        let destination = self.search.destination(system, RESULTS)?;
        if let Some(out) = &self.search.out {
            own_files::check_sweep(out, system.names().name)?;
        }
        interrupt::listen_and_cancel(&system.cancellation)?;
        // A thread that will get no seed needs no boot.
        system.begin_sweep(self.seeds.clone().unwrap_or(OPEN_SEEDS).take(jobs).count());
        Ok(Start { context, regressions, destination })
    }

    /// Whether the user has left the length open. Clap allows that only if the frontend has a
    /// default sweep.
    const fn has_default_length(&self) -> bool {
        self.seeds.is_none() && self.search.duration.is_none()
    }

    fn seed_range(&self) -> Seeds {
        let default = if self.has_default_length() { FIRST_SEEDS } else { OPEN_SEEDS };
        self.seeds.clone().unwrap_or(default)
    }

    /// All seeds, and the one before which failures do not end the sweep. By default, a plan of
    /// experiments runs to its end, because its first failure is rarely its worst.
    fn planned_seeds(&self, settings: Settings, system: &System) -> (Seeds, u64) {
        if self.has_default_length()
            && let Some(plan) = system.seed_plan(&settings.of(Seed::new(0)))
        {
            return (0..plan.round, if self.max_failures.is_some() { 0 } else { plan.experiments });
        }
        (self.seed_range(), 0)
    }

    const fn has_only_duration(&self) -> bool {
        self.seeds.is_none() && self.search.duration.is_some()
    }

    /// Whether the sweep chooses its runs by what earlier ones have shown.
    ///
    /// # Errors
    ///
    /// If it does not, but has a corpus.
    fn is_guided(&self, system: &System) -> Result<bool, CliError> {
        let is_guided = self.has_only_duration() && system.can_branch() && !self.count_failures;
        if is_guided || !self.corpus.is_given() {
            return Ok(is_guided);
        }
        let remedy = if system.can_branch() {
            "give `--duration` without `--seeds`"
        } else {
            "remove it: sweeps of real programs are not guided"
        };
        Err(CliError::usage("`--corpus` applies only to a guided sweep").hint(remedy))
    }

    /// A sweep with only a duration mixes all profiles by default, if the system supports them.
    fn settings(&self, overrides: OverrideArgs, system: &System) -> Settings {
        let mixed = overrides.settings(ProfileName::Mixed);
        if self.has_only_duration() && mixed.all().all(|each| system.check_overrides(&each).is_ok())
        {
            return mixed;
        }
        overrides.settings(ProfileName::Swarm)
    }

    /// The regressions to replay first, if there are any.
    fn regressions(&self, system: &System) -> Result<Option<Vec<(PathBuf, Scenario)>>, CliError> {
        // One slice is enough to replay them.
        let is_later_slice = self.partition.is_some_and(|slice| slice.index > 1);
        if self.no_regressions || self.count_failures || is_later_slice {
            return Ok(None);
        }
        let directories = match &self.regressions {
            Some(directory) => vec![directory.clone()],
            None => default_regressions(system),
        };
        if directories.is_empty() {
            return Ok(None);
        }
        let mut files = Vec::new();
        for directory in directories {
            let listing = regressions::list(&directory)?;
            for note in &listing.notes {
                print_diagnostic(note);
            }
            files.extend(listing.files);
        }

        let mut scenarios = Vec::new();
        let own = system.tested_command.clone().map_or(Owner::System, Owner::Command);
        for path in files {
            let owner = match Owner::of(&path)? {
                Owner::Command(line) => Owner::Command((system.conceal_command)(line)),
                owner @ (Owner::System | Owner::Crash) => owner,
            };
            if owner != own {
                print_diagnostic(&owner.note(&path));
                continue;
            }
            let scenario = crate::scenario::file::read(&path, system)?;
            match system.exclusion(&scenario) {
                Some(reason) => print_diagnostic(&format!("skipping {}: {reason}", path.display())),
                None => scenarios.push((path, scenario)),
            }
        }
        Ok(Some(scenarios))
    }
}

/// The directories of stored scenarios: in the working directory, and beside the configuration.
fn default_regressions(system: &System) -> Vec<PathBuf> {
    let name = Path::new(system.names().scenarios);
    let mut directories = vec![name.to_owned()];
    directories.extend(system.home.iter().map(|home| home.join(name)));
    directories.retain(|directory| directory.is_dir());
    directories.dedup_by_key(|directory| directory.canonicalize().ok());
    directories
}

/// Runs the command. Returns its exit code.
pub(super) fn run(
    args: &SweepArgs,
    overrides: OverrideArgs,
    system: &System,
    extension: impl Extension,
) -> Result<u8, CliError> {
    let settings = args.settings(overrides, system);
    let is_guided = args.is_guided(system)?;
    let start = args.start(system)?;
    let (whole, runs_up_to) = args.planned_seeds(settings, system);
    let seeds = match args.partition {
        Some(slice) => slice.of(&whole).map_err(CliError::usage)?,
        None => whole.clone(),
    };
    let default_failures = if args.has_default_length() { 1 } else { u64::MAX };

    let clock = SearchClock::start();
    let is_over = &|| args.search.is_over(clock.ns());
    let plan = SweepPlan {
        seeds,
        settings,
        runs_up_to,
        jobs: start.context.jobs,
        failures_max: args.max_failures.unwrap_or(default_failures),
        known: &start.context.known,
        is_over,
        repeats_first: !system.has_costly_runs(),
        is_final: true,
        judge: &|outcome| outcome,
    };
    if args.count_failures {
        let total = if args.has_only_duration() { None } else { seed_count(&plan.seeds) };
        return count_failures(args, system, &plan, total, start.context.clone(), extension);
    }

    let setup = Setup {
        system,
        args,
        plan: &plan,
        clock: &clock,
        is_out_of_time: is_over,
        has_last_seed: !args.has_only_duration(),
        runs_seed_zero: plan.seeds.start == 0,
        searches_first: true,
    };
    let mut recorder = Recorder::new(setup, &start, whole, extension)?;
    if is_guided {
        guided_loop::search(&mut recorder);
    } else {
        seed_loop::search(&mut recorder);
    }
    let exit_code = recorder.conclude()?;

    if exit_code == 0 && args.seed_range() == FIRST_SEEDS && args.partition.is_none() {
        let longer =
            format!("{} sweep --duration 10m{}", system.names().command, plan.settings.flags());
        args.conclusion.output.print_text(&text::search_longer(&longer))?;
    }
    Ok(exit_code)
}

/// Runs each seed once and reports every failure. All CPU time goes into the seeds, so that it can
/// be compared between builds.
fn count_failures(
    args: &SweepArgs,
    system: &System,
    plan: &SweepPlan<'_>,
    total: Option<u64>,
    mut context: SweepContext,
    mut extension: impl Extension,
) -> Result<u8, CliError> {
    let stopwatch = Stopwatch::start();
    let mut summary = Summary::default();
    let mut failures = Vec::new();
    let mut progress = Progress::new(0, total);
    let mut count = |outcome: Outcome, wall_ns| {
        summary.add(&outcome, wall_ns);
        extension.add(&outcome);
        progress.advance(summary.failed);
        let overrides = plan.settings.of(outcome.seed);
        if let Some(finding) = outcome.finding() {
            failures.push(FailureRecord::new(outcome.seed, finding, &overrides));
        }
    };
    let search = || sweep(system, plan, &mut count);
    let swept = deadline::enforce(&system.cancellation, Runs::Search, plan.is_over, search);
    progress.bar.finish_and_clear();

    context.unfinished = swept.unfinished;
    // The last failure that the user has asked for cancels the other runs on purpose.
    if swept.failures < plan.failures_max {
        context.suspicions = system.cancellation.suspicions();
    }
    context.is_too_short = swept.unfinished.is_some() && summary.has_tested_nothing();
    context.wall_ns = stopwatch.ns();
    context.cpu_ns = cpu_ns();
    context.costs = accounting::spent(system);
    context.is_interrupted = is_interrupted();
    system.check_host();
    context.host_change = system.host_changes().stop_reason();
    extension.amend(&summary, &mut context);
    let record = SweepRecord::of("sweep", &summary, &context, Vec::new()).with_failures(failures);
    args.conclusion.output.print(&record, &text::sweep(&summary, &context, Palette::Ansi))?;
    Ok(context.exit_code(&summary))
}
