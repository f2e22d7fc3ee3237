//! `explore`: tries every placement of a few faults, instead of drawing them at random.
//!
//! It starts from short fault-free *base runs*. A *schedule* is a base run with faults at chosen
//! moments, and a *stage* is a group of schedules, such as all with one fault. Their order is
//! fixed, so an exploration can resume from the number of schedules that are done.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use clap::Args;
use protosim_engine::faults::{Fault, Selector};
use protosim_engine::format::{count, counted, signature, wall};
use protosim_engine::run::{Effects, Outcome, Verdict};
use protosim_engine::scenario::{Overrides, Profile, Scenario};
use protosim_engine::system::System;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::directory::Directory;
use super::interrupt::{self, is_interrupted};
use super::known::KnownArgs;
use super::seeds::{Seeds, parse_kept_seeds};
use super::{CliError, Output, SearchArgs, print_diagnostic};
use crate::report::color::{Palette, Tone};
use crate::report::effects;
use crate::report::json::{FORMAT, worse};
use crate::report::summary::Known;
use crate::report::sweep_context::INTERRUPTED;
use crate::report::text::row;
use crate::scenario::file;
use crate::search::artefacts::SUMMARY;
use crate::search::clock::{PROGRESS, Stopwatch};
use crate::search::explore::{ExplorePlan, Explored, base, drawn_bases, explore};
use crate::search::moments::Granularity;
use crate::search::report::{Launcher as _, Report};
use crate::search::shards::build_of;
use crate::search::sweep::is_discarded;

/// The file in the directory of the exploration from which it can continue.
const STATE: &str = "progress.json";

/// Try every placement of a few faults in a short run.
#[derive(Debug, Args)]
pub(super) struct ExploreArgs {
    /// The maximum number of faults in one run.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=8))]
    faults: u32,
    /// Inject only power losses: after each system call that changes a file and after each reply,
    /// with different unsynced changes surviving. With `--faults 2`, also during the recovery.
    #[arg(long, conflicts_with = "everywhere")]
    durability: bool,
    /// Start from these scenarios, without their random faults. By default, the base runs are
    /// fault-free runs generated from `--seeds`.
    #[arg(long, value_name = "FILE", num_args = 1.., conflicts_with_all = ["seeds", "replicas", "clients", "requests"])]
    base: Vec<PathBuf>,
    /// The seeds of the base runs.
    #[arg(long, value_name = "A..B", default_value = "0..5", value_parser = parse_kept_seeds)]
    seeds: Seeds,
    /// The number of clients in drawn base runs.
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=100))]
    clients: u8,
    /// The number of requests in drawn base runs.
    #[arg(long, value_name = "N", default_value_t = 6, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    requests: u32,
    /// Inject each server fault after every event, not only after the inputs of that server. This
    /// takes much longer and should find nothing more.
    #[arg(long, hide = true)]
    everywhere: bool,
    /// Stop after this many failures.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    max_failures: Option<u64>,
    #[command(flatten)]
    search: SearchArgs,
    #[command(flatten)]
    known: KnownArgs,
    #[command(flatten)]
    output: Output,
}

/// The state of an exploration, from which it can continue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Progress {
    /// The build, the scenarios and the plan. Another exploration cannot continue from here.
    identity: u64,
    /// The number of runs of each stage.
    runs: Vec<u64>,
    unknown: u64,
    /// The exit code of the most severe failure.
    exit_code: u8,
    /// The signatures of the failures, and the numbers of their first schedules.
    failures: BTreeMap<String, u64>,
    effects: Effects,
    /// The number of runs with each caveat.
    caveats: BTreeMap<String, u64>,
}

impl Progress {
    /// Reads the progress of the exploration with this identity.
    fn read(path: &Path, identity: u64) -> Result<Self, CliError> {
        let refuse = |message: String| CliError::usage(format!("{}: {message}", path.display()));
        let text = protosim_files::read_text(path).map_err(|error| refuse(error.to_string()))?;
        let progress: Self =
            serde_json::from_str(&text).map_err(|error| refuse(error.to_string()))?;
        if progress.identity != identity {
            let error =
                refuse("this exploration used a different build, base runs or flags".to_owned());
            return Err(error.hint("choose a new directory"));
        }
        Ok(progress)
    }

    fn final_exit_code(&self) -> u8 {
        match self.exit_code {
            0 | Verdict::UNKNOWN if is_interrupted() => INTERRUPTED,
            0 if self.effects.is_vacuous() => Verdict::UNKNOWN,
            code => code,
        }
    }

    /// The number of schedules that are done.
    fn done(&self) -> u64 {
        self.runs.iter().sum()
    }

    /// Counts a run of this stage. If it has a finding that is neither known nor seen before,
    /// returns its outcome with that finding as the verdict.
    fn add(&mut self, stage: usize, outcome: &Outcome, known: &Known) -> Option<Outcome> {
        let number = self.done();
        self.runs.resize(self.runs.len().max(stage + 1), 0);
        self.runs[stage] += 1;
        if let Some(details) = &outcome.programs {
            self.effects.merge(&details.effects);
        }
        for caveat in outcome.caveats() {
            *self.caveats.entry(caveat).or_default() += 1;
        }
        if let Verdict::Unknown(_) = outcome.verdict {
            self.unknown += 1;
            self.exit_code = worse(self.exit_code, Verdict::UNKNOWN);
        }

        let mut first = None;
        for finding in outcome.findings().filter(|found| !known.contains_key(&found.signature())) {
            self.exit_code = worse(self.exit_code, finding.kind.exit_code());
            let first_seen = *self.failures.entry(signature(finding.signature())).or_insert(number);
            if first_seen == number {
                first.get_or_insert(finding);
            }
        }
        outcome.led_by(|finding| Some(finding) == first)
    }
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
    /// What the faults have hit, if real programs have run.
    effects: &'a Effects,
    /// The number of runs with each caveat.
    caveats: &'a BTreeMap<String, u64>,
    wall_ns: u64,
}

/// Runs the command. Returns its exit code.
pub(super) fn run(
    args: &ExploreArgs,
    replicas: Option<u8>,
    system: &System,
) -> Result<u8, CliError> {
    args.search.out.as_deref().map_or(Ok(()), super::own_files::check_summary)?;
    let bases = bases_of(args, replicas, system)?;
    check_durability(args, &bases)?;
    let identity = identity_of(args, &bases, &build_of(system));
    let destination = args.search.destination(system, STATE)?;
    let mut progress = match &destination.saved_state {
        Some(path) => Progress::read(path, identity)?,
        None => Progress { identity, ..Progress::default() },
    };
    let known = args.known.read()?;

    interrupt::listen()?;
    let directory = Directory::create(system, destination.directory.as_deref(), "explore");
    let plan = ExplorePlan {
        faults_max: args.faults,
        is_about_durability: args.durability,
        granularity: if args.everywhere { Granularity::Everywhere } else { Granularity::Inputs },
        jobs: args.search.jobs.count(),
        done: usize::try_from(progress.done()).unwrap_or(usize::MAX),
    };

    let stopwatch = Stopwatch::start();
    let mut since_save = Stopwatch::start();
    let flow = explore(system, &bases, &plan, |Explored { stage, scenario, outcome }| {
        if is_discarded(system, &outcome) {
            return ControlFlow::Break(());
        }
        if let Some(outcome) = progress.add(stage, &outcome, &known) {
            let mut report = Report::new(system, system, scenario, outcome);
            directory.save_failure(&mut report, &Overrides::default());
            // A closed pipe must not end the exploration.
            args.output.print_text(&(report.text(0, Palette::Ansi) + "\n")).ok();
        }

        let failures = progress.failures.len() as u64;
        if since_save.lap(PROGRESS) {
            directory.write_record(STATE, &progress);
            let found = counted(failures, "different failure");
            print_diagnostic(&format!("{} runs, {found}", count(progress.done())));
        }
        let is_enough = args.max_failures.is_some_and(|limit| failures >= limit);
        if is_enough || args.search.is_over(stopwatch.ns()) {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    });
    if progress.done() == 0 && !is_interrupted() {
        return Err(nothing_to_explore(args, system));
    }
    directory.write_record(STATE, &progress);

    system.check_host();
    if let Some(reason) = system.host_changes().stop_reason() {
        return Err(CliError::host_changed(reason));
    }
    let exit_code = progress.final_exit_code();
    let record = ExploreRecord {
        format: FORMAT,
        kind: "explore",
        exit_code,
        complete: flow.is_continue(),
        faults: args.faults,
        bases: bases.len(),
        runs: &progress.runs,
        unknown: progress.unknown,
        failures: &progress.failures,
        effects: &progress.effects,
        caveats: &progress.caveats,
        wall_ns: stopwatch.ns(),
    };
    directory.write_record(SUMMARY, &record);
    args.output.print(&record, &text_of(&record, &plan, &known))?;
    Ok(exit_code)
}

fn check_durability(args: &ExploreArgs, bases: &[Scenario]) -> Result<(), CliError> {
    if args.durability && bases.iter().any(|base| base.cluster.with_crash_states(&[]).is_none()) {
        let error = CliError::usage("--durability needs machines with files");
        return Err(error.hint("leave it out: servers then crash during each write"));
    }
    Ok(())
}

/// Says why an exploration has no schedule.
fn nothing_to_explore(args: &ExploreArgs, system: &System) -> CliError {
    if !args.durability {
        return CliError::usage("the test allows no fault that `explore` can place in these runs")
            .hint("allow `power-loss`, `kill`, `terminate`, `pause`, `partition` or `packets`");
    }
    if !system.allows(&Fault::PowerLoss { nodes: Selector::all() }) {
        return CliError::usage("--durability injects power losses, which are ruled out")
            .hint("allow `power-loss` in `faults.kinds` and in `--only-faults`");
    }
    CliError::usage("after the boot, no server that may lose power changes a file outside of /tmp")
        .hint("add a workload that writes, or test one command with `protosim crash -- COMMAND`")
}

/// The runs from which the exploration starts.
fn bases_of(
    args: &ExploreArgs,
    replicas: Option<u8>,
    system: &System,
) -> Result<Vec<Scenario>, CliError> {
    if args.base.is_empty() {
        let overrides = Overrides {
            replicas,
            clients: Some(args.clients),
            requests: Some(args.requests),
            profile: Profile::Calm,
        };
        return drawn_bases(system, args.seeds.clone(), overrides).map_err(|outcome| {
            let command = system.by_seed(
                outcome.seed,
                &Overrides { profile: Profile::Calm, ..Overrides::default() },
            );
            CliError::usage("the test fails even without faults").hint(format!("try `{command}`"))
        });
    }
    let read = |path: &PathBuf| {
        let message = format!("{}: a base run must pass without further faults", path.display());
        base(system, &super::scenario::read_to_run(path, system)?)
            .map_err(|_| CliError::usage(message))
    };
    args.base.iter().map(read).collect()
}

/// A hash of everything that decides the list of schedules.
fn identity_of(args: &ExploreArgs, bases: &[Scenario], build: &str) -> u64 {
    let mut text = format!("{build} {} {} {}\n", args.faults, args.everywhere, args.durability);
    for scenario in bases {
        text.push_str(&file::text_of(scenario));
    }
    xxhash_rust::xxh3::xxh3_64(text.as_bytes())
}

fn text_of(record: &ExploreRecord<'_>, plan: &ExplorePlan, known: &Known) -> String {
    let runs: u64 = record.runs.iter().sum();
    let verdict = match (record.failures.is_empty(), record.unknown) {
        (false, _) => Palette::Ansi.verdict(Tone::Alarm, "FAIL"),
        (true, _) if record.exit_code == INTERRUPTED => {
            Palette::Ansi.verdict(Tone::Warning, "INTERRUPTED")
        }
        (true, unknown) if unknown > 0 || record.effects.is_vacuous() => {
            Palette::Ansi.verdict(Tone::Warning, "UNKNOWN")
        }
        (true, _) if !record.complete => Palette::Ansi.verdict(Tone::Warning, "PARTIAL"),
        (true, _) => Palette::Ansi.verdict(Tone::Success, "PASS"),
    };
    let mut text = format!(
        "{verdict}  {} with faults, from {}, in {}\n\n",
        counted(runs, "run"),
        counted(record.bases as u64, "base run"),
        wall(record.wall_ns)
    );

    for (index, (runs, stage)) in record.runs.iter().zip(plan.stages()).enumerate() {
        let is_last = index + 1 == record.runs.len();
        let extent = if is_last && !record.complete { "not all" } else { "all" };
        text +=
            &format!("  {:<42}{:>10} runs, {extent} of them\n", stage.to_string(), count(*runs));
    }
    if record.unknown > 0 {
        text += &format!("  unknown   {:>9}\n", count(record.unknown));
    }
    for (label, value) in effects::rows(record.effects, runs, false) {
        text += &row(label, &value);
    }
    for (caveat, runs) in record.caveats {
        text += &row("caveat", &format!("{} {caveat}", counted(*runs, "run")));
    }
    if record.exit_code == Verdict::UNKNOWN && record.effects.is_vacuous() {
        for (label, value) in effects::hint(record.effects) {
            text += &row(label, &value);
        }
    }
    if record.complete && record.exit_code == 0 {
        let what = if known.is_empty() { "violates an invariant" } else { "has a new failure" };
        text += &format!("\n  None of these schedules {what}.\n");
        text += "  Other base runs have other schedules: try more `--seeds`.\n";
    }
    text
}
