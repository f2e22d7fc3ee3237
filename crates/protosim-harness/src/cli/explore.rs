//! `explore`: every schedule with at most a few faults.

#![expect(clippy::disallowed_types, reason = "all threads report to one place")]

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::thread;

use clap::Args;
use protosim_engine::explain::Explanation;
use protosim_engine::format::{count, counted, wall};
use protosim_engine::report::json::{EventRecord, FORMAT, exit_code_of_run, worse};
use protosim_engine::report::text::{self, FailureContext};
use protosim_engine::run::{Outcome, Verdict};
use protosim_engine::scenario::{Overrides, Scenario};
use protosim_engine::system::System;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::interrupt::{self, INTERRUPTED, is_interrupted};
use super::known::{self, Known};
use super::seeds::{Seeds, parse_duration, parse_seeds};
use super::{CliError, Format, command_line, date, print, print_record, say, stopwatch};
use crate::scenario::file::{self, write_atomically};
use crate::search::artefacts::{self, Directory, Evidence, SUMMARY};
use crate::search::explore::{ExplorePlan, Explored, base, drawn_bases, explore};
use crate::search::moments::Places;
use crate::search::shards::build_of;

/// How often the progress is saved and reported, in nanoseconds.
const PROGRESS_NS: u64 = 10_000_000_000;

/// The file in the directory of the exploration from which it can continue.
const PROGRESS: &str = "progress.json";

/// The base runs, and the faults to try.
#[derive(Debug, Args)]
pub(super) struct ExploreArgs {
    /// The maximum number of faults in one run.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=8))]
    faults: u32,
    /// Inject only power losses: after each system call that changes a file, and with different
    /// unsynced changes surviving. With `--faults 2`, the power also fails during the recovery.
    #[arg(long, conflicts_with = "everywhere")]
    durability: bool,
    /// Start from these scenarios, without their random faults. By default, the base runs are
    /// fault-free runs generated from `--seeds`.
    #[arg(long, value_name = "FILE", num_args = 1.., conflicts_with_all = ["seeds", "replicas", "clients", "requests"])]
    base: Vec<PathBuf>,
    /// The seeds of the base runs.
    #[arg(long, value_name = "A..B", default_value = "0..5", value_parser = parse_seeds)]
    seeds: Seeds,
    /// The number of replicas in drawn base runs.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=7))]
    replicas: u8,
    /// The number of clients in drawn base runs.
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=100))]
    clients: u8,
    /// The number of requests in drawn base runs.
    #[arg(long, value_name = "N", default_value_t = 6, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    requests: u32,
    /// Inject each server fault after every event, not only after the inputs of that server. This
    /// takes much longer and should find nothing more.
    #[arg(long)]
    everywhere: bool,
    /// Stop starting new runs after this time, such as 90s, 10m or 8h.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    duration: Option<u64>,
    /// The number of threads. Defaults to the number of cores.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Stop after this many distinct failures.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    max_failures: Option<u64>,
    /// A file of known failures to ignore, with a signature and a reason on each line.
    #[arg(long, value_name = "FILE")]
    known: Option<PathBuf>,
    /// The output directory. Defaults to a new directory in `target`.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Continue the exploration in the `--out` directory, if there is one.
    #[arg(long, requires = "out")]
    resume: bool,
    /// The output format.
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: Format,
}

/// The state of an exploration, from which it can continue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Progress {
    /// The build, the scenarios and the plan. Another exploration cannot continue from here.
    identity: u64,
    /// All schedules before this number are done. Only they count as runs.
    done: u64,
    /// The number of runs of each stage.
    runs: Vec<u64>,
    unknown: u64,
    /// The exit code of the most severe failure.
    exit_code: u8,
    /// The signatures of the failures, and the numbers of their first schedules.
    failures: BTreeMap<String, u64>,
}

/// The result as a JSON record.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct ExploreRecord<'a> {
    format: u32,
    #[schemars(extend("const" = "explore"))]
    kind: &'static str,
    exit_code: u8,
    /// Whether every schedule with at most `faults` faults has run.
    complete: bool,
    faults: u32,
    bases: usize,
    runs: &'a [u64],
    unknown: u64,
    failures: &'a BTreeMap<String, u64>,
    wall_ns: u64,
}

/// Runs the command. Returns its exit code.
pub(super) fn run(args: &ExploreArgs, system: &System) -> Result<u8, CliError> {
    let bases = bases_of(args, system)?;
    if args.durability && bases.iter().any(|base| base.cluster.crash_states().is_empty()) {
        let message = "--durability is for programs: without it, servers crash during each write";
        return Err(CliError::Usage(message.to_owned()));
    }
    let progress = progress_of(args, identity_of(args, &bases, &build_of(system)))?;
    let known = known::read(args.known.as_deref())?;
    interrupt::listen()?;
    let mut directory = Directory::create(system, args.out.as_deref(), &date(), "explore")?;
    directory.note(&EventRecord::begun(command_line(system)))?;
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let plan = ExplorePlan {
        faults_max: args.faults,
        is_about_durability: args.durability,
        places: if args.everywhere { Places::Everywhere } else { Places::Inputs },
        jobs: args.jobs.map_or(cores, usize::from),
        done: progress.done,
    };
    let clock = stopwatch();
    let explorer = Mutex::new(Explorer {
        args,
        system,
        known,
        directory: directory.path().to_owned(),
        finished: BTreeMap::new(),
        saved_at: 0,
        progress,
        error: None,
    });
    let watch = |explored: &Explored<'_>| {
        let mut explorer = explorer.lock().expect("no thread panics while it holds the lock");
        explorer.add(explored, clock())
    };
    let is_complete = explore(system, &bases, &plan, &watch);
    let wall_ns = clock();
    let mut explorer = explorer.into_inner().expect("all threads have ended");
    if args.durability && is_complete && explorer.progress.done == 0 {
        let message = "no server changes a file outside of /tmp: add a workload that writes";
        return Err(CliError::Usage(message.to_owned()));
    }
    explorer.save();
    let progress = &explorer.progress;
    let exit_code = match progress.exit_code {
        0 if is_interrupted() => INTERRUPTED,
        code => code,
    };
    let record = ExploreRecord {
        format: FORMAT,
        kind: "explore",
        exit_code,
        complete: is_complete,
        faults: args.faults,
        bases: bases.len(),
        runs: &progress.runs,
        unknown: progress.unknown,
        failures: &progress.failures,
        wall_ns,
    };
    directory.write_record(SUMMARY, &record)?;
    match args.format {
        Format::Json => print_record(&record)?,
        Format::Human => print(&text_of(&record, &plan, args.known.is_some()))?,
    }
    if let Some(error) = explorer.error {
        say(&format!("warning: some files of this exploration were not written: {error}"));
    }
    Ok(exit_code)
}

/// Where an earlier exploration has stopped, or the beginning.
fn progress_of(args: &ExploreArgs, identity: u64) -> Result<Progress, CliError> {
    let begun = args.out.as_ref().map(|out| out.join(PROGRESS)).filter(|path| path.exists());
    match begun {
        Some(path) if args.resume => read_progress(&path, identity),
        Some(path) => {
            let path = text::path(&path);
            let message = format!("{path} exists: add --resume, or choose a new directory");
            Err(CliError::Usage(message))
        }
        None => Ok(Progress { identity, ..Progress::default() }),
    }
}

/// The runs from which the exploration starts.
fn bases_of(args: &ExploreArgs, system: &System) -> Result<Vec<Scenario>, CliError> {
    if args.base.is_empty() {
        let overrides = Overrides {
            replicas: Some(args.replicas),
            clients: Some(args.clients),
            requests: Some(args.requests),
            ..Overrides::default()
        };
        let refuse = |outcome: Box<Outcome>| {
            let command = format!(
                "{} run --seed {} --profile calm",
                system.names().command,
                outcome.seed.number()
            );
            CliError::Usage(format!("a run without faults does not pass: {command}"))
        };
        drawn_bases(system, args.seeds.0.clone(), overrides).map_err(refuse)
    } else {
        let read = |path: &PathBuf| {
            let refuse = |_| {
                let path = text::path(path);
                CliError::Usage(format!("{path}: a base run must pass without further faults"))
            };
            base(system, &file::read(path, system)?).map_err(refuse)
        };
        args.base.iter().map(read).collect()
    }
}

/// Collects the results of all threads.
struct Explorer<'a> {
    args: &'a ExploreArgs,
    system: &'a System,
    known: Known,
    directory: PathBuf,
    /// The finished schedules from `progress.done` on: their stages, and whether they have no
    /// verdict.
    finished: BTreeMap<u64, (usize, bool)>,
    saved_at: u64,
    progress: Progress,
    error: Option<io::Error>,
}

impl Explorer<'_> {
    /// Adds a result. Returns whether the exploration continues.
    fn add(&mut self, explored: &Explored<'_>, elapsed: u64) -> bool {
        let progress = &mut self.progress;
        let is_unknown = matches!(explored.outcome.verdict, Verdict::Unknown(_));
        self.finished.insert(explored.number, (explored.stage, is_unknown));
        while let Some((stage, is_unknown)) = self.finished.remove(&progress.done) {
            progress.runs.resize(progress.runs.len().max(stage + 1), 0);
            progress.runs[stage] += 1;
            progress.unknown += u64::from(is_unknown);
            progress.done += 1;
        }
        let finding = explored.outcome.finding();
        let is_known = finding.is_some_and(|it| self.known.contains_key(&it.signature()));
        if !is_known {
            let exit_code = exit_code_of_run(&explored.outcome.verdict);
            progress.exit_code = worse(progress.exit_code, exit_code);
        }
        if let Some(finding) = finding.filter(|_| !is_known) {
            let first = progress.failures.entry(format!("{:016x}", finding.signature()));
            let is_new = matches!(first, std::collections::btree_map::Entry::Vacant(_));
            let first = first.or_insert(explored.number);
            *first = explored.number.min(*first);
            if is_new {
                self.report(explored.scenario, explored.outcome);
            }
        }
        if elapsed.saturating_sub(self.saved_at) >= PROGRESS_NS {
            self.saved_at = elapsed;
            self.save();
            let failures = counted(self.progress.failures.len() as u64, "different failure");
            say(&format!("{} runs, {failures}", count(self.progress.done)));
        }
        let failures = self.progress.failures.len() as u64;
        !is_interrupted()
            && self.args.duration.is_none_or(|duration| elapsed < duration)
            && self.args.max_failures.is_none_or(|most| failures < most)
    }

    /// Prints a failure, and writes its files at once, so that they survive a kill.
    fn report(&mut self, scenario: &Scenario, outcome: &Outcome) {
        let Some(finding) = outcome.finding() else { return };
        let evidence = Evidence::collect(self.system, scenario, outcome);
        let directory = artefacts::failure_directory(&self.directory, scenario, finding, "");
        let kept = Some(artefacts::kept_at(&directory));
        let explanation = Explanation::of(self.system, scenario, outcome);
        let mut context = FailureContext { explanation, by_seed: None, kept };
        if let Err(error) = evidence.write(&directory, scenario, &context) {
            context.kept = None;
            self.error.get_or_insert(error);
        }
        if matches!(self.args.format, Format::Human) {
            // A closed pipe must not end the exploration.
            print(&(text::run(self.system, outcome, 0, &context) + "\n")).ok();
        }
    }

    fn save(&mut self) {
        let text = serde_json::to_string_pretty(&self.progress).expect("numbers and texts");
        if let Err(error) = write_atomically(&self.directory.join(PROGRESS), text.as_bytes()) {
            self.error.get_or_insert(error);
        }
    }
}

/// A hash of everything that decides the list of schedules.
fn identity_of(args: &ExploreArgs, bases: &[Scenario], build: &str) -> u64 {
    let mut text = format!("{build} {} {} {}\n", args.faults, args.everywhere, args.durability);
    for scenario in bases {
        text.push_str(&file::text_of(scenario));
    }
    xxhash_rust::xxh3::xxh3_64(text.as_bytes())
}

fn read_progress(path: &Path, identity: u64) -> Result<Progress, CliError> {
    let usage = |message: String| CliError::Usage(format!("{}: {message}", text::path(path)));
    let text = fs::read_to_string(path).map_err(|error| usage(error.to_string()))?;
    let progress: Progress =
        serde_json::from_str(&text).map_err(|error| usage(error.to_string()))?;
    if progress.identity != identity {
        let message = "this directory has an exploration with another build, base runs or flags";
        return Err(usage(message.to_owned()));
    }
    Ok(progress)
}

fn text_of(record: &ExploreRecord<'_>, plan: &ExplorePlan, ignores_known: bool) -> String {
    let runs: u64 = record.runs.iter().sum();
    let verdict = match (record.failures.is_empty(), record.unknown) {
        (false, _) => "FAIL",
        (true, 0) => "PASS",
        (true, _) => "UNKNOWN",
    };
    let mut text = format!(
        "{verdict}  {} with faults, from {}, in {}\n\n",
        counted(runs, "run"),
        counted(record.bases as u64, "base run"),
        wall(record.wall_ns)
    );
    for (place, (runs, stage)) in record.runs.iter().zip(plan.stages()).enumerate() {
        let is_last = place + 1 == record.runs.len();
        let extent = if is_last && !record.complete { "not all" } else { "all" };
        writeln!(text, "  {:<42}{:>10} runs, {extent} of them", stage.to_string(), count(*runs))
            .ok();
    }
    if record.unknown > 0 {
        writeln!(text, "  unknown   {:>9}", count(record.unknown)).ok();
    }
    if record.complete && record.failures.is_empty() && record.unknown == 0 {
        let what = if ignores_known { "has a new failure" } else { "violates an invariant" };
        writeln!(text, "\n  None of these schedules {what}.").ok();
        writeln!(text, "  Other base runs have other schedules: try more `--seeds`.").ok();
    }
    text
}
