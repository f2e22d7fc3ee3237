//! `sweep`: replays the stored regressions, and then runs many seeds on all cores.
//!
//! This file has the options and the order of the phases. `running_sweep.rs` collects the results,
//! and `conclusion.rs` shrinks and reports the failures.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use clap::{Arg, ArgMatches, Args, value_parser};
use protosim_engine::engine::Seed;
use protosim_engine::run::{CauseClass, Outcome, Runs, TestProfile};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::conclusion::ConclusionArgs;
use super::cpu_time::cpu_ns;
use super::flaky_search::{self, FlakySearch};
use super::interrupt::{self, is_interrupted};
use super::progress::Progress;
use super::running_sweep::{RunningSweep, Setup, SuiteSetup};
use super::seeds::{Seeds, Slice, parse_seeds, parse_slice, seed_count};
use super::{
    ADVANCED, CliError, Frontend, OverrideArgs, ProfileName, SearchArgs, accounting, deadline,
    print_diagnostic,
};
use crate::report::color::Palette;
use crate::report::json::{FailureRecord, SweepRecord};
use crate::report::summary::Summary;
use crate::report::text::{self, SweepContext};
use crate::search::clock::Stopwatch;
use crate::search::regressions;
use crate::search::settings::Settings;
use crate::search::shards::RESULTS;
use crate::search::sweep::{SweepPlan, sweep};

/// The seeds of a default sweep. If they pass, the report recommends a longer sweep.
const FIRST_SEEDS: Seeds = 0..100;

/// The seeds of a sweep that has only a duration. The range is finite, so that it can be sliced.
const DURATION_SEEDS: Seeds = 0..1_000_000_000_000;

/// Run many seeds on all cores.
#[derive(Debug, Args)]
pub(super) struct SweepArgs {
    /// Run only one slice of the seeds: slice:1/4 on the first of four machines, which also replays
    /// the regressions. `auto` reads the variables of Slurm, Kubernetes, GitLab and Buildkite.
    #[arg(long, value_name = "slice:I/N", value_parser = parse_slice, help_heading = ADVANCED)]
    partition: Option<Slice>,
    #[command(flatten)]
    search: SearchArgs,
    #[command(flatten)]
    conclusion: ConclusionArgs,
    /// The directory of scenarios that are replayed first. Each file holds its expected result. By
    /// default, these are all stored scenarios.
    #[arg(long, value_name = "DIR", help_heading = ADVANCED)]
    regressions: Option<PathBuf>,
    /// Skip the regressions.
    #[arg(long, conflicts_with = "regressions", help_heading = ADVANCED)]
    no_regressions: bool,
    /// Run each seed once and only count failures: no files, no regressions, and every failing seed
    /// in the JSON record.
    #[arg(long, hide = true, conflicts_with_all = ["out", "regressions", "resume", "known"])]
    count_failures: bool,
}

/// The options `--seeds` and `--max-failures`, whose help depends on the [`Frontend`].
#[derive(Debug)]
pub(super) struct Length {
    /// `None` if the sweep has only a duration.
    seeds: Option<Seeds>,
    max_failures: Option<u64>,
    /// Set if the sweep ends once it knows which tests are flaky.
    flaky_search: Option<FlakySearch>,
    /// Whether the user has left the seeds open.
    is_default: bool,
    /// Set in a search for flaky tests, where it has the classes of causes that are only warnings.
    tolerated: Option<Vec<CauseClass>>,
}

impl Length {
    pub(super) fn options(frontend: Frontend) -> [Arg; 2] {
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
            max_failures
                .help(format!("{FAILURES_HELP} [default without --seeds or --duration: 1]")),
        ]
    }

    pub(super) fn read(matches: &ArgMatches) -> Self {
        let seeds = matches.get_one("seeds").cloned();
        let max_failures = matches.get_one("max_failures").copied();
        let tolerated = flaky_search::tolerated(matches);
        if let Some(search) = FlakySearch::read(matches) {
            return Self {
                tolerated,
                seeds: Some(DURATION_SEEDS),
                max_failures,
                flaky_search: Some(search),
                is_default: false,
            };
        }
        // Clap lets this case through only if the frontend has a default sweep.
        if seeds.is_none() && !matches.contains_id("duration") {
            return Self {
                seeds: Some(FIRST_SEEDS),
                max_failures,
                flaky_search: None,
                is_default: true,
                tolerated,
            };
        }
        Self { seeds, max_failures, flaky_search: None, is_default: false, tolerated }
    }

    /// All seeds, and the one before which failures do not end the sweep. By default, a plan of
    /// experiments runs to its end, because its first failure is rarely its worst.
    fn seeds(&self, settings: Settings, system: &System) -> (Seeds, u64) {
        if self.is_default
            && let Some(plan) = system.seed_plan(&settings.of(Seed::new(0)))
        {
            return (0..plan.round, if self.max_failures.is_some() { 0 } else { plan.experiments });
        }
        (self.seeds.clone().unwrap_or(DURATION_SEEDS), 0)
    }

    /// How many of these threads will get a seed.
    fn useful_jobs(&self, jobs: usize) -> usize {
        self.seeds.clone().map_or(jobs, |seeds| seeds.take(jobs).count())
    }

    /// A sweep with only a duration mixes all profiles by default, if the system supports them.
    fn settings(&self, overrides: OverrideArgs, system: &System) -> Settings {
        let mixed = overrides.settings(ProfileName::Mixed);
        if self.seeds.is_none() && mixed.all().all(|each| system.check_overrides(&each).is_ok()) {
            return mixed;
        }
        overrides.settings(ProfileName::Swarm)
    }
}

impl SweepArgs {
    /// `None` unless the tests of a suite are searched one by one.
    fn suite_setup(
        &self,
        length: &Length,
        system: &System,
    ) -> Result<Option<SuiteSetup>, CliError> {
        if length.tolerated.is_none() || !system.lists_tests || self.count_failures {
            return Ok(None);
        }
        if self.search.resume {
            let error = CliError::usage("--resume does not apply to a suite of several tests");
            return Err(error.hint("leave it out: each search continues the previous one anyway"));
        }
        let is_too_high = |seeds: &Seeds| seeds.start >= TestProfile::SEEDS;
        if length.seeds.as_ref().is_some_and(is_too_high) {
            let error = CliError::usage("--seeds: each test has only a million schedules");
            return Err(error
                .hint(format!("to repeat a seed, use `{} run --seed`", system.names().command)));
        }
        let slice = self.partition.unwrap_or(Slice { index: 1, total: 1 });
        Ok(Some(SuiteSetup { slice, duration_ns: self.search.duration }))
    }

    /// The regressions to replay first, if there are any.
    fn regressions(&self, system: &System) -> Result<Option<Vec<(PathBuf, Scenario)>>, CliError> {
        // One slice is enough to replay them.
        let is_later_slice = self.partition.is_some_and(|slice| slice.index > 1);
        if self.no_regressions || self.count_failures || is_later_slice {
            return Ok(None);
        }
        let stored = Some(Path::new(system.names().scenarios)).filter(|stored| stored.is_dir());
        let Some(directory) = self.regressions.as_deref().or(stored) else { return Ok(None) };
        let mut scenarios = Vec::new();
        for path in regressions::files_in(directory)? {
            if regressions::is_crash_scenario(&path) {
                continue;
            }
            let command = regressions::tested_command(&path);
            if command != system.tested_command {
                let owner = command.as_deref().unwrap_or("protosim.toml");
                print_diagnostic(&format!("skipping {}: it belongs to `{owner}`", path.display()));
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

/// Runs the command. Returns its exit code.
pub(super) fn run(
    args: &SweepArgs,
    length: &Length,
    overrides: OverrideArgs,
    system: &System,
) -> Result<u8, CliError> {
    accounting::charge_loading(system);
    let settings = length.settings(overrides, system);
    let tolerated = length.tolerated.clone().unwrap_or_default();
    let context =
        SweepContext { jobs: args.search.jobs.count(), tolerated, ..args.conclusion.context()? };
    let suite = args.suite_setup(length, system)?;
    let scenarios = args.regressions(system)?;
    let destination = args.search.destination(system, RESULTS)?;
    interrupt::listen_and_cancel(&system.cancellation)?;
    system.begin_sweep(length.useful_jobs(context.jobs));

    let (whole, runs_up_to) = length.seeds(settings, system);
    let seeds = match args.partition {
        Some(slice) if suite.is_none() => slice.of(&whole).map_err(CliError::usage)?,
        Some(_) | None => whole.clone(),
    };
    // The duration includes the regressions, but neither the boot nor a report.
    let stopwatch = Stopwatch::start();
    let paused_ns = AtomicU64::new(0);
    let plan = SweepPlan {
        seeds,
        settings,
        runs_up_to,
        jobs: context.jobs,
        failures_max: length.max_failures.unwrap_or(if length.is_default { 1 } else { u64::MAX }),
        known: &context.known,
        is_over: &|| {
            let wall_ns = stopwatch.ns().saturating_sub(paused_ns.load(Ordering::Relaxed));
            args.search.is_over(wall_ns)
                || length.flaky_search.as_ref().is_some_and(|search| search.is_over(wall_ns))
        },
        repeats_first: !system.has_costly_runs(),
        is_final: true,
        judge: &|outcome| outcome,
    };
    if args.count_failures {
        let total = length.seeds.as_ref().and_then(|_| seed_count(&plan.seeds));
        return count_failures(args, system, &plan, total, context.clone());
    }

    let setup = Setup {
        system,
        plan: &plan,
        paused_ns: &paused_ns,
        conclusion: &args.conclusion,
        context: &context,
        finds_causes: length.tolerated.is_some(),
        flaky_search: length.flaky_search.as_ref(),
        has_last_seed: length.seeds.is_some() && length.flaky_search.is_none(),
        begins_with_inventory: suite.is_some(),
        is_slice: args.partition.is_some(),
    };
    let mut running = RunningSweep::new(setup, &destination, whole)?;
    running.replay_regressions(scenarios.as_deref());
    match suite {
        Some(suite) => running.search_suite(suite)?,
        None => running.search()?,
    }
    let exit_code = running.conclude(context.clone())?;

    if exit_code == 0
        && length.seeds == Some(FIRST_SEEDS)
        && args.partition.is_none()
        && suite.is_none()
    {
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
) -> Result<u8, CliError> {
    let stopwatch = Stopwatch::start();
    let mut summary = Summary::default();
    let mut failures = Vec::new();
    let mut progress = Progress::new(0, total);
    let mut count = |outcome: Outcome, wall_ns| {
        summary.add(&outcome, wall_ns);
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
    context.is_too_short = swept.unfinished.is_some() && summary.has_tested_nothing();
    context.wall_ns = stopwatch.ns();
    context.cpu_ns = cpu_ns();
    context.costs = accounting::spent(system);
    context.is_interrupted = is_interrupted();
    system.check_host();
    context.host_change = system.host_changes().stop_reason();
    let record = SweepRecord::of("sweep", &summary, &context, Vec::new()).with_failures(failures);
    args.conclusion.output.print(&record, &text::sweep(&summary, &context, Palette::Ansi))?;
    Ok(context.exit_code(&summary))
}
