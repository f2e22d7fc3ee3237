//! `protosim doctor`: runs a test once without faults, and describes what its author should check.
//!
//! A sweep says whether the system is right. This says whether the test is: whether it starts, what
//! its work looks like, whether its deadlines fit the programs' timers, and what it excuses.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::sync::Arc;

use protosim_cluster::config::{Config, FaultKind, Flags, HealthProperty, Restart};
use protosim_cluster::scenario::Programs;
use protosim_cluster::{Cluster, Runner, Simulation, World};
use protosim_commands::ConfigArgs;
use protosim_engine::engine::{Seed, Span, Time};
use protosim_engine::format::{counted, wall};
use protosim_engine::run::{Part, Verdict, Watch};
use protosim_engine::scenario::Overrides;
use protosim_engine::sut::{Runner as _, SystemUnderTest as _};
use protosim_harness::cli::{CliError, Output};
use protosim_harness::report::json::FORMAT;
use protosim_harness::report::text::row;
use protosim_harness::search::clock::Stopwatch;
use protosim_workloads::REGISTRY;
use schemars::JsonSchema;
use serde::Serialize;

/// Shorter timers are polls and ticks, which no deadline has to outlast.
const TIMER_MIN: Span = Span::from_secs(5);

/// The seeds whose time gives the cost of a lap. They have planned faults in each fault mix.
const LAP_SEEDS: [u64; 3] = [3, 13, 18];

/// No further seed of `LAP_SEEDS` begins after this real time.
const LAP_TIMING_MAX: Span = Span::from_secs(10);

#[derive(Debug, clap::Args)]
pub(crate) struct DoctorArgs {
    #[command(flatten)]
    config: ConfigArgs,
    #[command(flatten)]
    output: Output,
}

/// The result of `protosim doctor`.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub(crate) struct DoctorRecord {
    format: u32,
    #[schemars(extend("const" = "doctor"))]
    kind: &'static str,
    /// Why the run without faults has not passed, or else null.
    problem: Option<String>,
    /// The paths that programs have missed, although the host has them.
    hidden_files: Vec<String>,
    /// The way of one job through the machines.
    example: Vec<Part>,
    /// For each machine group, the long timeouts with which its programs have waited.
    timers: BTreeMap<String, BTreeSet<Span>>,
    /// How long the cluster may take to recover from the faults.
    recovery: Span,
    /// How long a job may take after the faults.
    within: Option<Span>,
    /// The wall time of the boot, in milliseconds.
    boot_ms: u64,
    /// The wall time of the run, in milliseconds.
    run_ms: u64,
    /// The number of runs that try each planned fault once.
    lap_runs: u64,
    /// The time that all `lap_runs` take on one core, in milliseconds, estimated from up to three
    /// runs.
    lap_ms: u64,
    /// The seeds that failed among the runs timed for `lap_ms`. `protosim run --seed N`
    /// reports each failure.
    failed_seeds: Vec<u64>,
    /// What the file allows, or leaves untested.
    excused: Vec<String>,
}

pub(crate) fn run(args: DoctorArgs) -> Result<ExitCode, CliError> {
    protosim_commands::configure_system_calls(false)?;
    let flags = Flags {
        parameters: args.config.parameters,
        outputs: vec!["target".into(), Programs::REGRESSIONS.into()],
        caches_boots: true,
        caches_surveys: true,
        ..Flags::default()
    };
    let cluster =
        protosim_config::load(&args.config.path, REGISTRY, flags).map_err(CliError::usage)?;
    let (record, verdict) = examine(&cluster)?;
    args.output.print(&record, &record.text(&verdict))?;
    Ok(verdict.exit_code().into())
}

fn examine(cluster: &Arc<Cluster>) -> Result<(DoctorRecord, Verdict), CliError> {
    let config = &cluster.config;
    let mut record = DoctorRecord {
        format: FORMAT,
        kind: "doctor",
        recovery: config.recovery_timeout(),
        within: config.load.background.map(|background| background.within),
        excused: excuses(cluster),
        ..DoctorRecord::default()
    };
    let stopwatch = Stopwatch::start();
    let mut run = Simulation::boot(cluster, &cluster.calm_scenario()).map_err(CliError::usage)?;
    record.boot_ms = stopwatch.ns() / 1_000_000;
    run.run_until(Time::MAX);
    record.run_ms = stopwatch.ns() / 1_000_000 - record.boot_ms;
    record.hidden_files = run.hidden_files();
    if run.has_booted() {
        record.read(cluster, run.world());
    }

    let verdict = run.finish().verdict;
    record.problem = match &verdict {
        Verdict::Pass => None,
        Verdict::Fail(finding) => Some(finding.message.to_string()),
        Verdict::Unknown(reason) => Some(reason.clone()),
    };
    if verdict == Verdict::Pass {
        record.estimate_lap(cluster);
    }
    Ok((record, verdict))
}

impl DoctorRecord {
    fn read(&mut self, cluster: &Cluster, world: &World) {
        let machines = world.nodes().map(|node| world.view().latest(node));
        self.example = cluster.workloads.iter().flat_map(|each| each.example(world)).collect();
        for machine in machines.filter(|machine| !machine.supervisor().config.is_trusted) {
            // An event loop waits for what is left of a timer, which is rarely a round number.
            let lengths = machine.kernel().timeouts().lengths();
            let rounded =
                lengths.map(|ns| Span::from_secs(ns.saturating_add(500_000_000) / 1_000_000_000));
            for timer in rounded.filter(|timer| *timer >= TIMER_MIN) {
                let group = machine.supervisor().config.group.clone();
                self.timers.entry(group).or_default().insert(timer);
            }
        }
    }

    /// Faults make a run many times as costly as the calm one, so this times a few of them.
    fn estimate_lap(&mut self, cluster: &Arc<Cluster>) {
        let scenarios = LAP_SEEDS.map(|seed| cluster.draw(Seed::new(seed), &Overrides::default()));
        self.lap_runs = scenarios[0].cluster.lap_length();
        if self.lap_runs == 0 {
            return;
        }
        let mut runner = Runner::new(cluster);
        let stopwatch = Stopwatch::start();
        let mut timed = 0;
        for scenario in scenarios.iter().take_while(|_| stopwatch.ns() < LAP_TIMING_MAX.as_ns()) {
            timed += 1;
            if runner.run_with(scenario, Watch::default()).0.finding().is_some() {
                self.failed_seeds.push(scenario.seed.number());
            }
        }
        self.lap_ms = stopwatch.ns() / 1_000_000 * self.lap_runs / timed.max(1);
    }

    fn text(&self, verdict: &Verdict) -> String {
        let mut text = match (verdict, &self.problem) {
            (Verdict::Fail(_), Some(problem)) => format!("FAIL  without faults\n\n{problem}\n\n"),
            (_, Some(problem)) => format!("UNKNOWN  {problem}\n\n"),
            (_, None) => "PASS  the test runs without faults\n\n".to_owned(),
        };
        // The report of a failure has the timeline of a job already.
        if self.problem.is_none() {
            text.extend(self.example.iter().map(|part| format!("{part}\n\n")));
        }
        let mut hidden = self.hidden_files.clone();
        // The report of a failed boot names the first few.
        hidden.retain(|path| self.problem.as_ref().is_none_or(|problem| !problem.contains(path)));
        if !hidden.is_empty() {
            hidden.push("These exist on the host. Add those that matter to `visible`.".to_owned());
        }
        for (label, lines) in [
            ("hidden", hidden),
            ("timers", self.timer_lines()),
            ("cost", self.cost_lines()),
            ("excused", self.excused.clone()),
        ] {
            for (index, line) in lines.iter().enumerate() {
                text += &row(if index == 0 { label } else { "" }, line);
            }
        }
        if let Some(seed) = self.failed_seeds.first() {
            text += &format!(
                "\nThe test works, and one of the runs that timed its faults has already found a failure.\n\
                 For the report, run: protosim run --seed {seed}\n"
            );
        } else if self.problem.is_none() {
            text += "\nNext, search for a failure: protosim sweep --duration 1m\n";
        }
        text
    }

    fn timer_lines(&self) -> Vec<String> {
        let (key, deadline) =
            self.within.map_or(("recovery", self.recovery), |own| ("within", own));
        let within =
            self.within.map(|within| format!("`within` is {within}, and ")).unwrap_or_default();
        let mut lines = vec![format!("{within}`recovery` is {}.", self.recovery)];
        for (group, timers) in &self.timers {
            let lengths = Vec::from_iter(timers.iter().map(Span::to_string)).join(", ");
            let mut line = format!("{group} waits for up to {lengths}.");
            if timers.last().is_some_and(|longest| *longest >= deadline) {
                line += &format!(" If its recovery depends on the longest, raise `{key}`.");
            }
            lines.push(line);
        }
        lines
    }

    fn cost_lines(&self) -> Vec<String> {
        let [boot, run, lap] =
            [self.boot_ms, self.run_ms, self.lap_ms].map(|ms| wall(ms * 1_000_000));
        let mut lines = vec![format!("The boot takes {boot}, and this run {run}.")];
        if self.lap_runs > 0 {
            lines.push(format!(
                "Trying each planned fault takes {}: roughly {lap} on one core.",
                counted(self.lap_runs, "run")
            ));
        }
        lines
    }
}

/// What the file allows, or leaves untested.
fn excuses(cluster: &Cluster) -> Vec<String> {
    let config = &cluster.config;
    let mut all = Vec::from_iter(cluster.workloads.iter().flat_map(|each| each.allowances()));
    for server in config.servers() {
        let group = &server.group;
        let exits = match server.restart_policy() {
            Restart::Never => None,
            Restart::OnFailure(_) => Some(format!("{group} may exit with an error (`restart`).")),
            Restart::Always => Some(format!("{group} may exit at any time (`restart`).")),
        };
        let trust = format!("{group} is never killed, and never loses its data (`trusted`).");
        let crashes = format!("The child processes of {group} may crash (`children_may_crash`).");
        let trust = server.is_trusted.then_some(trust);
        for line in
            [exits, trust, server.children_may_crash.then_some(crashes)].into_iter().flatten()
        {
            if !all.contains(&line) {
                all.push(line);
            }
        }
    }
    all.extend(omissions(config));
    all
}

/// The properties and the faults that are turned off.
fn omissions(config: &Config) -> Vec<String> {
    let unchecked = HealthProperty::ALL.into_iter().filter(|each| !config.health.contains(each));
    let unchecked = Vec::from_iter(unchecked.map(HealthProperty::name));
    let unused = FaultKind::ALL.into_iter().filter(|kind| !config.faults.kinds.contains(kind));
    let unused = Vec::from_iter(unused.map(FaultKind::name));
    let lists = [("Not checked", unchecked), ("Not injected", unused)].into_iter();
    let lists = lists.filter(|(_, names)| !names.is_empty());
    lists.map(|(title, names)| format!("{title}: {}.", names.join(", "))).collect()
}
