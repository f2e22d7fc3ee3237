//! `sweep`: many seeds on all cores.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Sender};
use std::thread;

use clap::Args;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use protosim_engine::format::count;
use protosim_engine::report::json::{
    Ending, EventRecord, FailureRecord, SweepRecord, exit_code_of_sweep,
};
use protosim_engine::report::summary::Unmet;
use protosim_engine::report::text::{self, SweepContext};
use protosim_engine::run::{Outcome, Verdict};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::conclusion::{Conclusion, ConclusionArgs, warn_of};
use super::failure_writer::{FailureWriter, SweepEvent};
use super::hashes::{Compared, OtherProcess};
use super::interrupt::{self, INTERRUPTED, is_interrupted};
use super::resume::Begun;
use super::seeds::{Seeds, Slice, parse_duration, parse_seeds, parse_slice};
use super::{CliError, Format, OverrideArgs, ProfileName, known};
use super::{command_line, cpu_ns, date, print, print_record, say, stopwatch};
use crate::search::artefacts::Directory;
use crate::search::finished::Finished;
use crate::search::regressions;
use crate::search::settings::Settings;
use crate::search::sweep::{Drawn, SweepPlan, sweep, sweep_on};

/// How often to report progress, in nanoseconds.
const PROGRESS_NS: u64 = 10_000_000_000;

/// How often to write the results, in nanoseconds. A killed sweep loses no more than this.
const RESULTS_NS: u64 = 2_000_000_000;

/// The seeds of a sweep that has only a duration. They have slices, and last for years.
const SEEDS: Range<u64> = 0..1_000_000_000_000;

/// The seeds, and the report of the sweep.
#[derive(Debug, Args)]
pub(super) struct SweepArgs {
    /// The range of seeds, such as 0..20000; the end is exclusive. An open range, such as 0.., runs
    /// until `--duration`, `--max-failures` or Ctrl-C stops it. Optional with `--duration`.
    #[arg(long, value_name = "A..B", value_parser = parse_seeds, required_unless_present = "duration")]
    seeds: Option<Seeds>,
    /// Run only one slice of the seeds: slice:1/4 on the first of four machines, which also replays
    /// the regressions. `auto` reads the variables of Slurm, Kubernetes, GitLab and Buildkite.
    #[arg(long, value_name = "slice:I/N", value_parser = parse_slice)]
    partition: Option<Slice>,
    /// Stop starting new seeds after this time, such as 90s, 10m or 8h. Without `--seeds` and
    /// `--profile`, the time is divided among all profiles.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    duration: Option<u64>,
    /// The number of threads. Defaults to the number of cores.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    #[command(flatten)]
    overrides: OverrideArgs,
    /// Stop after this many failures, including those of regressions.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    max_failures: Option<u64>,
    #[command(flatten)]
    conclusion: ConclusionArgs,
    /// The output directory. Defaults to a new directory in `target`.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Continue the sweep in the `--out` directory, or else the latest sweep. Starts a new one if
    /// that directory has none.
    #[arg(long)]
    resume: bool,
    /// The directory of scenarios that are replayed first. Each file holds its expected result. By
    /// default, these are all scenarios of the protocol.
    #[arg(long, value_name = "DIR")]
    regressions: Option<PathBuf>,
    /// Skip the regressions.
    #[arg(long, conflicts_with = "regressions")]
    no_regressions: bool,
    /// Run each seed once and only count failures: no files, no regressions, and every failing seed
    /// in the JSON record.
    #[arg(long, conflicts_with_all = ["out", "regressions", "resume", "known"])]
    count_failures: bool,
}

impl SweepArgs {
    fn settings(&self, system: &System) -> Settings {
        let mixed = OverrideArgs { profile: Some(ProfileName::Mixed), ..self.overrides };
        let default = if self.seeds.is_none() && mixed.check(system).is_ok() {
            ProfileName::Mixed
        } else {
            ProfileName::Swarm
        };
        self.overrides.settings(default)
    }

    /// Whether a person runs the few seeds that a sweep of programs has by default.
    fn is_first_look(&self) -> bool {
        self.seeds.as_ref().is_some_and(|seeds| seeds.0 == (0..100))
            && self.partition.is_none()
            && self.conclusion.format == Format::Human
    }

    /// The seeds of the whole sweep, and of this part of it.
    fn seeds(&self) -> Result<(Seeds, Seeds), CliError> {
        let whole = self.seeds.clone().unwrap_or(Seeds(SEEDS));
        let part = self.partition.map_or_else(|| Ok(whole.clone()), |slice| whole.slice(slice));
        Ok((whole, part.map_err(CliError::Usage)?))
    }
}

/// Runs the command. Returns its exit code.
pub(super) fn run(args: &SweepArgs, system: &System) -> Result<u8, CliError> {
    args.overrides.check(system)?;
    let (whole, seeds) = args.seeds()?;
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let known = known::read(args.conclusion.known.as_deref())?;
    let mut plan = SweepPlan {
        seeds: seeds.0,
        jobs: args.jobs.map_or(cores, usize::from),
        failures_max: args.max_failures.unwrap_or(u64::MAX),
        known: known.keys().copied().collect(),
    };
    interrupt::listen()?;
    if args.count_failures {
        return count_failures(args, system, &plan);
    }
    let scenarios = regressions_of(args, system)?;
    let out = (args.out.as_deref(), args.resume);
    let begun = Begun::new(out, system, args.settings(system), &plan.seeds, &whole.0)?;
    let directory = Directory::create(system, begun.directory.as_deref(), &date(), "sweep");
    let mut writer =
        FailureWriter::new(directory, system, args.settings(system), &begun.results().summary());
    if begun.is_resumed {
        writer.remove_unlisted();
    }
    writer.note(&EventRecord::begun(command_line(system)));
    // The duration includes the regressions.
    let clock = stopwatch();
    let other = OtherProcess::start(system, &plan.seeds, args.settings(system));
    let regressions = scenarios.map(|scenarios| regressions::replay(&scenarios, system));
    for unmet in regressions.iter().flat_map(|regressions| &regressions.unmet) {
        let Unmet { path, expected, found, .. } = unmet;
        writer
            .note(&EventRecord::regression(format!("{path}: expected {expected}, found {found}")));
        plan.failures_max = plan.failures_max.saturating_sub(1);
    }
    if let Some(regressions) = regressions.as_ref().filter(|replayed| !replayed.unmet.is_empty()) {
        say(&format!("regressions: {}", regressions.text()));
    }
    let others = other.finish();
    let mut sweeping = Sweeping { args, system, plan, clock, begun, others };
    sweeping.begun.shard.regressions = regressions;
    let (begun, writer) = sweeping.sweep(writer);
    let nondeterministic = writer.nondeterministic;
    let (directory, error) = writer.into_parts();
    let conclusion = Conclusion {
        kind: "sweep",
        system,
        results: &begun.results(),
        known: &known,
        args: &args.conclusion,
        is_slice: args.partition.is_some(),
        jobs: args.jobs.map_or(cores, usize::from),
        nondeterministic,
    };
    let exit_code = conclusion.conclude(directory.as_ref())?;
    if exit_code == 0 && system.runs_programs() && args.is_first_look() {
        let (command, flags) = (system.names().command, args.settings(system).flags());
        print(&text::search_longer(&format!("{command} sweep --duration 10m{flags}")))?;
    }
    warn_of(error.map_or(Ok(()), Err));
    Ok(exit_code)
}

/// Runs each seed once and reports every failure. All CPU time goes into the seeds, so that it can
/// be compared between builds.
fn count_failures(args: &SweepArgs, system: &System, plan: &SweepPlan) -> Result<u8, CliError> {
    let clock = stopwatch();
    let subject = Drawn { system: system.clone(), settings: args.settings(system) };
    let (sender, receiver) = mpsc::channel();
    let summary = {
        let progress = Progress::new(args, plan, sender);
        sweep(&subject, plan, &clock, &|outcome| progress.report(outcome, clock()))
    };
    let is_interrupted = is_interrupted();
    let exit_code =
        if is_interrupted { INTERRUPTED } else { exit_code_of_sweep(&summary, &plan.known) };
    let wall_ns = clock();
    match args.conclusion.format {
        Format::Json => {
            let cpu_ns = cpu_ns();
            let ending = Ending { wall_ns, cpu_ns, exit_code, is_interrupted, ..Ending::default() };
            let failures = receiver.try_iter().filter_map(|event| match event {
                SweepEvent::Outcome(outcome) => FailureRecord::of(&outcome),
                SweepEvent::Progress(_) | SweepEvent::Results(_) => None,
            });
            print_record(&SweepRecord::of("sweep", &summary, ending).with_failures(failures))?;
        }
        Format::Human => {
            let (jobs, is_verbose) = (plan.jobs, args.conclusion.verbose);
            let context = SweepContext {
                wall_ns,
                jobs,
                is_interrupted,
                is_verbose,
                ..SweepContext::default()
            };
            print(&text::sweep(&summary, &context))?;
        }
    }
    Ok(exit_code)
}

/// The regressions to replay first, if there are any.
fn regressions_of(
    args: &SweepArgs,
    system: &System,
) -> Result<Option<Vec<(PathBuf, Scenario)>>, CliError> {
    let directory = match &args.regressions {
        _ if args.no_regressions || args.partition.is_some_and(|slice| slice.index > 1) => {
            return Ok(None);
        }
        Some(directory) => directory,
        None if Path::new(system.names().scenarios).is_dir() => Path::new(system.names().scenarios),
        None => return Ok(None),
    };
    let scenarios = regressions::read_all(directory, system);
    scenarios.map(Some).map_err(|mut errors| errors.swap_remove(0).into())
}

/// A sweep that is running.
struct Sweeping<'a, C> {
    args: &'a SweepArgs,
    system: &'a System,
    plan: SweepPlan,
    /// Wall time in nanoseconds.
    clock: C,
    begun: Begun,
    /// How some of the seeds ran in another process.
    others: BTreeMap<u64, String>,
}

impl<C: Fn() -> u64 + Sync> Sweeping<'_, C> {
    /// Runs the seeds, and writes results and failures on a thread of its own.
    fn sweep(self, writer: FailureWriter) -> (Begun, FailureWriter) {
        let Self { args, system, mut plan, clock, mut begun, others } = self;
        let drawn = Drawn { system: system.clone(), settings: args.settings(system) };
        let subject = Compared { drawn, others, start: plan.seeds.start };
        let shard = begun.shard.clone();
        plan.seeds.start = shard.done().end;
        let finished = Finished::after(shard.seeds.start, shard.summary.clone());
        let (sender, receiver) = mpsc::channel();
        let mut writer = thread::scope(|scope| {
            let writing = scope.spawn(move || writer.handle_all(receiver));
            let results = |summary| {
                let results = begun.with(summary, clock(), cpu_ns()).results();
                SweepEvent::Results(Box::new(results))
            };
            let progress = Progress::new(args, &plan, sender);
            // A sweep that is killed at once can be resumed too.
            progress.send(results(shard.summary));
            sweep_on(&subject, &plan, &clock, &finished, &|outcome| {
                let now = clock();
                let flow = progress.report(outcome, now);
                if progress.results.is_due(now) {
                    progress.send(results(finished.without_gap()));
                }
                flow
            });
            drop(progress);
            match writing.join() {
                Ok(writer) => writer,
                Err(payload) => std::panic::resume_unwind(payload),
            }
        });
        begun = begun.with(finished.whole(), clock(), cpu_ns());
        begun.shard.is_finished = !is_interrupted();
        writer.write_results(&begun.results());
        let done = begun.shard.done();
        if done.end < plan.seeds.end {
            let after = if done.is_empty() {
                "the regressions".to_owned()
            } else {
                format!("the seeds {}", Seeds(done))
            };
            say(&format!("stopped after {after}"));
        }
        (begun, writer)
    }
}

/// Something that is done from time to time.
struct Periodic {
    every_ns: u64,
    last: AtomicU64,
}

impl Periodic {
    const fn new(every_ns: u64) -> Self {
        Self { every_ns, last: AtomicU64::new(0) }
    }

    /// Whether it is time again. Only one thread gets `true`.
    fn is_due(&self, now: u64) -> bool {
        let last = self.last.load(Ordering::Relaxed);
        let order = Ordering::Relaxed;
        now.saturating_sub(last) >= self.every_ns
            && self.last.compare_exchange(last, now, order, order).is_ok()
    }
}

/// Reports outcomes to the writer and progress to the user. Ends the sweep by time or Ctrl-C.
struct Progress {
    writer: Sender<SweepEvent>,
    duration: Option<u64>,
    bar: ProgressBar,
    /// The end of a line about progress.
    all: String,
    done: AtomicU64,
    failed: AtomicU64,
    lines: Periodic,
    results: Periodic,
}

impl Progress {
    fn new(args: &SweepArgs, plan: &SweepPlan, writer: Sender<SweepEvent>) -> Self {
        let all = args.seeds.as_ref().and_then(|_| Seeds(plan.seeds.clone()).count());
        Self {
            writer,
            duration: args.duration,
            bar: progress_bar(all),
            all: all.map_or_else(String::new, |all| format!(" of {}", count(all))),
            done: AtomicU64::new(0),
            failed: AtomicU64::new(0),
            lines: Periodic::new(PROGRESS_NS),
            results: Periodic::new(RESULTS_NS),
        }
    }

    fn send(&self, event: SweepEvent) {
        // The writer lives as long as the sweep.
        self.writer.send(event).ok();
    }

    fn report(&self, outcome: &Outcome, now: u64) -> ControlFlow<()> {
        let has_failed = u64::from(outcome.finding().is_some());
        let done = self.done.fetch_add(1, Ordering::Relaxed) + 1;
        let failed = self.failed.fetch_add(has_failed, Ordering::Relaxed) + has_failed;
        self.bar.inc(1);
        if has_failed > 0 {
            self.bar.set_message(format!("{} failed", count(failed)));
        }
        if outcome.verdict != Verdict::Pass {
            self.send(SweepEvent::Outcome(Box::new(outcome.clone())));
        }
        if self.lines.is_due(now) {
            self.send(SweepEvent::Progress(done));
            if self.bar.is_hidden() {
                say(&format!("{}{} seeds, {} failed", count(done), self.all, count(failed)));
            }
        }
        let is_late = self.duration.is_some_and(|duration| now >= duration);
        if is_late || is_interrupted() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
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
