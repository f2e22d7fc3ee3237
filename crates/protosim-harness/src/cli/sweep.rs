//! `sweep`: replays the stored regressions, and then runs many seeds on all cores.
//!
//! Results are saved every few seconds as a *shard*, from which a killed sweep can resume. Failures
//! are grouped by their signature, and only the shortest runs of each group keep their files. At
//! the end, `conclusion.rs` shrinks and reports them.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};

use clap::{Arg, ArgMatches, Args, value_parser};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use protosim_engine::engine::{Seed, Span};
use protosim_engine::format::{count, signature};
use protosim_engine::run::{Costs, HostChanges, Outcome, Purpose, Verdict};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::accounting;
use super::conclusion::{Conclusion, ConclusionArgs};
use super::cpu_time::cpu_ns;
use super::directory::Directory;
use super::first_seed::{self, PostponedCheck};
use super::flaky_search::FlakySearch;
use super::hashes::OtherProcess;
use super::interrupt::{self, is_interrupted};
use super::resume::Shards;
use super::seeds::{Seeds, Slice, parse_seeds, parse_slice, seed_count};
use super::{
    ADVANCED, CliError, Frontend, OverrideArgs, ProfileName, SearchArgs, print_diagnostic,
};
use crate::explain::Explanation;
use crate::report::color::Palette;
use crate::report::json::{FailureRecord, SweepRecord};
use crate::report::summary::{Known, Summary};
use crate::report::text::{self, SweepContext};
use crate::search::artefacts::{self, FAILURES, SHRUNK};
use crate::search::clock::{PROGRESS, Stopwatch};
use crate::search::regressions;
use crate::search::report::{Launcher as _, Report};
use crate::search::settings::Settings;
use crate::search::shards::{RESULTS, Shard, build_of};
use crate::search::sweep::{SweepPlan, is_discarded, sweep};
use crate::search::thread_meter::ThreadMeter;

/// How often to write the results. A killed sweep loses no more than this.
const SAVE_INTERVAL: Span = Span::from_secs(2);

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
        if let Some(search) = FlakySearch::read(matches) {
            return Self {
                seeds: Some(0..u64::MAX),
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
            };
        }
        Self { seeds, max_failures, flaky_search: None, is_default: false }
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

    /// Whether the sweep has few seeds and stops at failures, as it does by default.
    fn is_short(&self) -> bool {
        let count = self.seeds.as_ref().and_then(seed_count);
        self.flaky_search.is_some()
            || self.is_default
            || self.max_failures.is_some() && count.is_some_and(|count| count <= FIRST_SEEDS.end)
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
    /// The regressions to replay first, if there are any.
    fn regressions(&self, system: &System) -> Result<Option<Vec<(PathBuf, Scenario)>>, CliError> {
        // One slice is enough to replay them.
        if self.no_regressions || self.partition.is_some_and(|slice| slice.index > 1) {
            return Ok(None);
        }
        let stored = Some(Path::new(system.names().scenarios)).filter(|stored| stored.is_dir());
        let Some(directory) = self.regressions.as_deref().or(stored) else { return Ok(None) };
        let mut scenarios = Vec::new();
        for path in regressions::files_in(directory)? {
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
    let (whole, runs_up_to) = length.seeds(settings, system);
    let seeds = match args.partition {
        Some(slice) => slice.of(&whole).map_err(CliError::usage)?,
        None => whole.clone(),
    };
    let context = SweepContext { jobs: args.search.jobs.count(), ..args.conclusion.context()? };
    // The duration includes the regressions.
    let stopwatch = Stopwatch::start();
    let plan = SweepPlan {
        seeds,
        settings,
        runs_up_to,
        jobs: context.jobs,
        failures_max: length.max_failures.unwrap_or(if length.is_default { 1 } else { u64::MAX }),
        known: &context.known,
        is_over: &|| {
            args.search.is_over(stopwatch.ns())
                || length.flaky_search.as_ref().is_some_and(|search| search.is_over(stopwatch.ns()))
        },
        repeats_first: true,
        judge: &|outcome| outcome,
    };
    interrupt::listen()?;
    if args.count_failures {
        return count_failures(args, system, &plan, context.clone());
    }

    let scenarios = args.regressions(system)?;
    let mut running = RunningSweep::new(args, system, &plan, whole)?;
    let shard = &mut running.shards.current;
    shard.regressions =
        scenarios.map(|all| regressions::replay(&all, system, plan.jobs, plan.judge));
    if system.host_changes().stop_reason().is_some()
        && let Some(mut regressions) = shard.regressions.take()
    {
        // The regressions that have lost their verdicts have neither failed nor passed.
        regressions.unmet.retain(|unmet| unmet.exit_code != Verdict::UNKNOWN);
        if !regressions.unmet.is_empty() {
            shard.regressions = Some(regressions);
        }
    }
    let mut failures_max = plan.failures_max;
    if let Some(regressions) = shard.regressions.as_ref().filter(|all| !all.unmet.is_empty()) {
        print_diagnostic(&format!("regressions: {}", regressions.text()));
        failures_max = failures_max.saturating_sub(regressions.unmet.len() as u64);
    }

    let first = shard.done().end;
    let postpones_check = system.has_costly_runs() && length.is_short() && args.partition.is_none();
    let seeds = first..plan.seeds.end;
    let plan = SweepPlan { seeds, failures_max, repeats_first: !postpones_check, ..plan };
    running.run_checked(&plan, length);

    let exit_code = running.conclude(args, context.clone())?;

    if exit_code == 0 && length.seeds == Some(FIRST_SEEDS) && args.partition.is_none() {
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
    mut context: SweepContext,
) -> Result<u8, CliError> {
    let stopwatch = Stopwatch::start();
    let mut summary = Summary::default();
    let mut failures = Vec::new();
    sweep(system, plan, &mut |outcome, wall_ns| {
        summary.add(&outcome, wall_ns);
        let overrides = plan.settings.of(outcome.seed);
        if let Some(finding) = outcome.finding() {
            failures.push(FailureRecord::new(outcome.seed, finding, &overrides));
        }
    });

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

/// A sweep that writes its results and failures while it runs, so that they survive a kill.
struct RunningSweep<'a> {
    system: &'a System,
    shards: Shards,
    directory: Directory,
    /// The directories of failures that the sweep removes when it has shorter ones.
    written: BTreeSet<PathBuf>,
    /// A seed whose second run differed from the first one.
    nondeterministic: Option<Seed>,
    postponed: Option<PostponedCheck>,
    since_save: Stopwatch,
    /// The CPU time of this process at the last save.
    saved_cpu_ns: u64,
    /// What earlier processes have spent on the current shard.
    resumed_costs: Costs,
}

impl<'a> RunningSweep<'a> {
    /// A sweep over the seeds of `plan`, which are a slice of `whole`.
    fn new(
        args: &SweepArgs,
        system: &'a System,
        plan: &SweepPlan<'_>,
        whole: Range<u64>,
    ) -> Result<Self, CliError> {
        let destination = args.search.destination(system, RESULTS)?;
        let shard = Shard {
            build: build_of(system),
            settings: plan.settings,
            seeds: plan.seeds.clone(),
            whole,
            ..Shard::default()
        };
        let resumed = destination.saved_state.as_deref().and_then(Path::parent);
        // A killed process may have written failures after its last results.
        let written = resumed.iter().flat_map(|path| artefacts::entries(&path.join(FAILURES)));
        let shards = Shards::new(shard, resumed)?;
        Ok(Self {
            system,
            resumed_costs: shards.current.costs.clone(),
            shards,
            directory: Directory::create(system, destination.directory.as_deref(), "sweep"),
            written: written.collect(),
            nondeterministic: None,
            postponed: None,
            since_save: Stopwatch::start(),
            saved_cpu_ns: 0,
        })
    }

    /// Runs the seeds of `plan`, and compares the first ones with another process.
    fn run_checked(&mut self, plan: &SweepPlan<'_>, length: &Length) {
        let system = self.system;
        let other = OtherProcess::new(system, plan.settings, &plan.seeds);
        let judge = |outcome: Outcome| {
            if plan.repeats_first {
                other.compare(outcome)
            } else if outcome.seed.number() == plan.seeds.start && outcome.verdict != Verdict::Pass
            {
                // If a failure does not repeat, shrinking it would be a waste of time.
                first_seed::check(system, plan.settings, outcome)
            } else {
                outcome
            }
        };
        let total = if length.seeds.is_some() { seed_count(&plan.seeds) } else { None };
        let checked = SweepPlan { seeds: plan.seeds.clone(), judge: &judge, ..*plan };
        self.run(&checked, total, length.flaky_search.as_ref());
    }

    /// Runs the seeds of `plan`. The progress bar counts up to `total`, if the end is known.
    fn run(&mut self, plan: &SweepPlan<'_>, total: Option<u64>, search: Option<&FlakySearch>) {
        let bar = progress_bar(total);
        let mut progress = Stopwatch::start();
        self.remove_unlisted();
        // A sweep that is killed at once can be resumed too.
        self.save();

        sweep(self.system, plan, &mut |outcome, wall_ns| {
            // A resumed sweep runs this seed again.
            if is_discarded(self.system, &outcome) {
                return;
            }
            let news = self.announcement(&outcome, plan.known);
            if let Some(news) = &news {
                bar.suspend(|| print_diagnostic(news));
            }
            self.count(&outcome, wall_ns, plan);
            if let Some(search) = search {
                search.update(&self.shards.current.summary, plan.known);
            }
            self.save_failures(&outcome);
            if news.is_some() || self.since_save.ns() >= SAVE_INTERVAL.as_ns() {
                self.save();
            }

            bar.inc(1);
            let failed = self.shards.current.summary.failed;
            if outcome.finding().is_some() {
                bar.set_message(format!("{} failed", count(failed)));
            }
            if progress.lap(PROGRESS) && bar.is_hidden() {
                let total = total.map_or_else(String::new, |total| format!(" of {}", count(total)));
                print_diagnostic(&format!(
                    "{}{total} seeds, {} failed",
                    count(bar.position()),
                    count(failed)
                ));
            }
        });

        drop(bar);
        // Results that could count as a pass must not be final before their check.
        if self.shards.current.summary.failures.keys().all(|found| plan.known.contains_key(found)) {
            self.run_postponed_check();
        }
        self.system.check_host();
        let changes = self.system.host_changes();
        if changes.exposed.is_empty()
            && let Some(sentence) = HostChanges::sentence(&changes.hidden)
        {
            print_diagnostic(&format!(
                "note: {sentence} during the sweep. All runs saw the earlier state"
            ));
        }
        self.shards.current.is_finished = !is_interrupted() && changes.exposed.is_empty();
        self.save();
        match self.shards.current.done() {
            done if done.end == plan.seeds.end || search.is_some() => {}
            done if done.is_empty() && !changes.exposed.is_empty() => {}
            done if done.is_empty() => print_diagnostic("stopped after the regressions"),
            done => print_diagnostic(&format!("stopped after seeds {done:?}")),
        }
    }

    /// Describes a failure of a new kind, because its report may be minutes away.
    fn announcement(&self, outcome: &Outcome, known: &Known) -> Option<String> {
        let Shard { summary, settings, .. } = &self.shards.current;
        let outcome = outcome.led_by(|finding| {
            let signature = finding.signature();
            !known.contains_key(&signature) && !summary.failures.contains_key(&signature)
        })?;
        let seed = outcome.seed;
        Some(format!(
            "found: seed {} violates {}\n  {}\n  {}",
            seed.number(),
            outcome.finding()?.property,
            Explanation::brief(self.system, &outcome).title,
            self.system.by_seed(seed, &settings.of(seed)),
        ))
    }

    /// Adds a seed to the results.
    fn count(&mut self, outcome: &Outcome, wall_ns: u64, plan: &SweepPlan<'_>) {
        let summary = &mut self.shards.current.summary;
        let is_unchecked = outcome.seed.number() == plan.seeds.start && !plan.repeats_first;
        if let Some(postponed) = &mut self.postponed {
            postponed.others.add(outcome, wall_ns);
        } else if is_unchecked && outcome.verdict == Verdict::Pass {
            let others = summary.clone();
            self.postponed = Some(PostponedCheck { outcome: outcome.clone(), wall_ns, others });
        }
        summary.add(outcome, wall_ns);
    }

    /// Returns the new outcome of the first seed, if the check has changed it.
    fn run_postponed_check(&mut self) -> Option<Outcome> {
        let postponed = self.postponed.take()?;
        // Such a sweep does not pass, and checks another seed if it is resumed.
        if is_interrupted() {
            return None;
        }
        let Shard { summary, settings, .. } = &mut self.shards.current;
        let outcome = postponed.run(self.system, *settings, summary)?;
        self.save_failures(&outcome);
        self.save();
        Some(outcome)
    }

    /// Reports the failures, and then the whole sweep. Returns the exit code.
    fn conclude(mut self, args: &SweepArgs, mut context: SweepContext) -> Result<u8, CliError> {
        // From here on, Ctrl-C only cuts the shrinking short.
        context.is_interrupted = is_interrupted();
        let mut found = self.conclusion(args).report_failures(&context.known)?;
        if let Some(outcome) = self.run_postponed_check() {
            let conclusion = self.conclusion(args);
            let mut late = conclusion.results.summary();
            late.failures.retain(|key, _| {
                outcome.signatures().contains(key)
                    && found.iter().all(|record| record.signature != signature(*key))
            });
            found.extend(conclusion.explain_all(&late, &context.known)?);
        }
        self.write_results();
        context.nondeterministic = self.nondeterministic;
        self.conclusion(args).conclude(context, found)
    }

    fn conclusion<'b>(&'b self, args: &'b SweepArgs) -> Conclusion<'b> {
        Conclusion {
            kind: "sweep",
            system: self.system,
            results: self.shards.results(),
            directory: &self.directory,
            args: &args.conclusion,
            is_slice: args.partition.is_some(),
            jobs: args.search.jobs.count(),
        }
    }

    /// Writes the results, from which the sweep can be resumed.
    fn save(&mut self) {
        let cpu_ns = cpu_ns().unwrap_or_default();
        self.shards.current.cpu_ns += cpu_ns - self.saved_cpu_ns;
        self.shards.current.wall_ns += self.since_save.ns();
        self.saved_cpu_ns = cpu_ns;
        self.since_save = Stopwatch::start();
        self.write_results();
    }

    /// Unlike the times of a shard, its costs also include the work after the last seed.
    fn write_results(&mut self) {
        self.shards.current.costs = accounting::spent(self.system);
        self.shards.current.costs.merge(&self.resumed_costs);
        self.directory.write_record(RESULTS, &self.shards.results());
    }

    /// Writes the files for each finding of a run that is among the shortest of its signature.
    fn save_failures(&mut self, outcome: &Outcome) {
        for finding in outcome.findings() {
            let shard = &self.shards.current;
            let shortest = &shard.summary.failures[&finding.signature()];
            if !shortest.iter().any(|failure| failure.seed == outcome.seed) {
                continue;
            }
            // A suite may have hundreds of broken tests, and their files would all show the same run.
            let is_reported =
                outcome.finding() == Some(finding) && shortest[0].seed == outcome.seed;
            if shard.summary.is_persistent(finding.signature()) && !is_reported {
                continue;
            }

            let _meter = ThreadMeter::start(self.system, Purpose::Explain);
            let overrides = shard.settings.of(outcome.seed);
            let scenario = self.system.draw(outcome.seed, &overrides);
            let outcome = outcome.led_by(|other| other == finding).expect("one of its findings");
            // The shrinker can reuse the run that writes the files, and explains its own result.
            let reusing = self.system.reusing();
            let mut report = if self.system.has_costly_runs() {
                Report::unexplained(&reusing, scenario, outcome)
            } else {
                Report::new(self.system, self.system, scenario, outcome)
            };
            report.add_seed(&overrides);
            if let Some(saved) = self.directory.save_failure(&mut report, &overrides) {
                self.written.insert(saved.path);
                if !saved.is_reproducible {
                    self.nondeterministic.get_or_insert(report.outcome.seed);
                }
            }
            self.remove_unlisted();
        }
    }

    /// Removes the failures that the results do not list. A shrunk one stays, so that each
    /// signature is shrunk once.
    fn remove_unlisted(&mut self) {
        let summary = self.shards.results().summary();
        let listed: Vec<String> =
            summary.failures.values().flatten().map(artefacts::directory_of).collect();
        let is_unlisted = |path: &PathBuf| {
            !listed.iter().any(|name| path.ends_with(name)) && !path.join(SHRUNK).exists()
        };
        for path in self.written.extract_if(.., is_unlisted) {
            self.directory.warn(std::fs::remove_dir_all(path));
        }
    }
}

/// A progress bar on stderr. It is hidden unless stderr is a terminal.
fn progress_bar(seeds: Option<u64>) -> ProgressBar {
    let (bar, template) = match seeds {
        Some(seeds) => (
            ProgressBar::new(seeds),
            "{wide_bar:.cyan/dim} {human_pos} of {human_len} seeds, {per_sec}, {eta} left  {msg:.red}",
        ),
        None => (ProgressBar::new_spinner(), "{spinner} {human_pos} seeds, {per_sec}  {msg:.red}"),
    };
    let style = ProgressStyle::with_template(template).expect("the template is valid");
    bar.with_style(style).with_finish(ProgressFinish::AndClear)
}
