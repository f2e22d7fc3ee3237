//! Sweeps inside `cargo test`.
//!
//! A failing seed is shrunk, and the test panics with its report. These environment variables
//! control a sweep. The prefix is the name of the system in capital letters, such as `VSR_SIM`.
//!
//! | variable | effect |
//! |---|---|
//! | `..._SEED=0x2a` | runs this seed alone |
//! | `..._SEED=500..2000` | runs these seeds |
//! | `..._SEED=random` | runs as many seeds as usual, from a random start, which is printed |
//! | `..._SCENARIO=FILE` | runs this scenario alone, such as the shrunk one of a failure |
//! | `..._TRACE=grid` | with a single seed or scenario: prints the run, with a column for each replica |

mod environment;
mod progress;
mod report;

use std::fmt;
use std::fs;
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Sender, channel};
use std::thread;

use protosim_engine::engine::Seed;
use protosim_engine::report::summary::Summary;
use protosim_engine::run::{Outcome, Verdict, panics};
use protosim_engine::scenario::{Overrides, Profile, Scenario};
use protosim_engine::system::{Runner, System};

use self::environment::{Environment, Selection};
use self::progress::Progress;
use self::report::Reporter;
use crate::scenario::file;
use crate::search::explore::{ExplorePlan, drawn_bases, explore};
use crate::search::moments::Places;
use crate::search::mutate::mutate;
use crate::search::regressions::variants;
use crate::search::review::Review;
use crate::search::shrink::Shrunk;
use crate::search::sweep::{Drawn, Subject, SweepPlan, run_twice, sweep};

/// The default seeds.
const SEEDS: Range<u64> = 0..200;

/// The default number of runs for shrinking one failure.
const SHRINK_RUNS: u64 = 2_000;

/// The base runs of an exploration, and the requests in each.
const EXPLORED_BASES: u64 = 5;
const EXPLORED_REQUESTS: u32 = 6;

/// How many failing seeds are shrunk, if runs are cheap. The smallest result is reported.
const FAILURES_MAX: usize = 3;

/// A sweep over seeds, started by [`run`](Self::run).
#[derive(Clone, Debug)]
#[must_use = "a sweep that does not run finds nothing"]
pub struct Sweep {
    system: System,
    seeds: Range<u64>,
    overrides: Overrides,
    shrink_runs: u64,
    jobs: usize,
    regressions: Option<PathBuf>,
}

impl Sweep {
    /// A sweep over clusters that run `system`.
    pub fn new(system: System) -> Self {
        Self {
            system,
            seeds: SEEDS,
            overrides: Overrides::default(),
            shrink_runs: SHRINK_RUNS,
            jobs: thread::available_parallelism().map_or(1, usize::from),
            regressions: None,
        }
    }

    /// Sets the system that the servers run.
    pub fn system(mut self, system: System) -> Self {
        self.system = system;
        self
    }

    /// The seeds, without the end. The default is 0 to 200.
    pub const fn seeds(mut self, seeds: Range<u64>) -> Self {
        self.seeds = seeds;
        self
    }

    /// The number of replicas, 1 to 7. The seed decides by default.
    pub const fn replicas(mut self, count: u8) -> Self {
        self.overrides.replicas = Some(count);
        self
    }

    /// The number of clients, 1 to 100. The seed decides by default.
    pub const fn clients(mut self, count: u8) -> Self {
        self.overrides.clients = Some(count);
        self
    }

    /// The number of requests of all clients together, before the faults stop.
    pub const fn requests(mut self, count: u32) -> Self {
        self.overrides.requests = Some(count);
        self
    }

    /// Which faults may happen. The default is everything except disk corruption.
    pub const fn profile(mut self, profile: Profile) -> Self {
        self.overrides.profile = profile;
        self
    }

    /// The largest number of runs for shrinking one failure. The result is the same on every
    /// machine.
    pub const fn shrink_runs(mut self, count: u64) -> Self {
        self.shrink_runs = count;
        self
    }

    /// The number of threads. The default is the number of cores.
    pub const fn jobs(mut self, count: usize) -> Self {
        self.jobs = count;
        self
    }

    /// A directory of scenarios (`*.json`) that failed once. They run first, and each must pass.
    /// The path is relative to the package.
    pub fn regressions(mut self, directory: impl Into<PathBuf>) -> Self {
        self.regressions = Some(directory.into());
        self
    }

    /// Runs the sweep and prints a line about it.
    ///
    /// # Panics
    ///
    /// When a seed fails, when a budget runs out before the verdict is known, when no request is
    /// answered, or when the settings are invalid.
    #[track_caller]
    #[expect(clippy::print_stdout, reason = "the output of the test")]
    pub fn run(self) {
        let environment = Environment::of_process(self.system.names().name);
        let environment = environment.unwrap_or_else(|error| panic!("{error}"));
        match self.outcome_in(&environment) {
            // A single seed has reported itself.
            Ok(summary) if summary.seeds == 1 => {}
            Ok(summary) => {
                let reporter = Reporter { sweep: &self, environment: &environment };
                println!("{}{}", report::passed(&summary), reporter.next_step(&summary));
            }
            Err(failed) => panic!("{failed}"),
        }
    }

    /// Runs the sweep, and returns the summary instead of panicking.
    ///
    /// # Errors
    ///
    /// Where [`Self::run`] panics.
    pub fn outcome(&self) -> Result<Summary, Failed> {
        self.outcome_in(
            &Environment::of_process(self.system.names().name).map_err(Failed::because)?,
        )
    }

    /// Runs every schedule with at most `faults` faults, starting from the first five seeds without
    /// random faults. Returns the number of runs.
    ///
    /// # Errors
    ///
    /// With the first schedule that fails, or else the first one without a verdict.
    #[expect(clippy::disallowed_types, reason = "the threads share the first failure")]
    pub fn explore(&self, faults: u32) -> Result<u64, Failed> {
        let environment =
            Environment::of_process(self.system.names().name).map_err(Failed::because)?;
        panics::install();
        let reporter = Reporter { sweep: self, environment: &environment };
        let requests = self.overrides.requests.or(Some(EXPLORED_REQUESTS));
        let overrides = Overrides { requests, ..self.overrides };
        let seeds = self.seeds.start..self.seeds.end.min(self.seeds.start + EXPLORED_BASES);
        let bases = drawn_bases(&self.system, seeds, overrides)
            .map_err(|_| Failed::because("a run without faults does not pass".to_owned()))?;
        let plan = ExplorePlan {
            faults_max: faults,
            is_about_durability: false,
            places: Places::default(),
            jobs: self.jobs,
            done: 0,
        };
        let (progress, stages) = (Progress::new(), plan.stages());
        let failed = std::sync::Mutex::new(None::<((bool, u64), Scenario, Outcome)>);
        explore(&self.system, &bases, &plan, &|explored| {
            let (number, stage) = (explored.stage + 1, stages[explored.stage]);
            progress.count(format_args!("at stage {number} of {}: {stage}", stages.len()));
            if explored.outcome.verdict == Verdict::Pass {
                return true;
            }
            let mut first = failed.lock().expect("no thread panics while it holds the lock");
            let is_unknown = explored.outcome.finding().is_none();
            let rank = (is_unknown, explored.number);
            if first.as_ref().is_none_or(|(best, ..)| rank < *best) {
                *first = Some((rank, explored.scenario.clone(), explored.outcome.clone()));
            }
            is_unknown
        });
        match failed.into_inner().expect("all threads have ended") {
            Some((_, scenario, outcome)) => Err(reporter.smallest(&[(scenario, outcome)])),
            None => Ok(progress.runs()),
        }
    }

    /// Tries every [`Mutation`](protosim_engine::engine::Mutation) of the system.
    ///
    /// # Errors
    ///
    /// When all seeds fail without a mistake.
    pub fn mutate(&self) -> Result<Review, Failed> {
        panics::install();
        mutate(&self.system, self.overrides.into(), &self.seeds, self.jobs, &mut |_| {})
            .map_err(Failed::because)
    }

    fn outcome_in(&self, environment: &Environment) -> Result<Summary, Failed> {
        panics::install();
        let reporter = Reporter { sweep: self, environment };
        match &environment.selection {
            Some(Selection::Seed(seed)) => self.one(&reporter, &self.drawn(*seed)?, None),
            Some(Selection::Scenario(path)) => self.one(&reporter, &self.read(path)?, Some(path)),
            Some(Selection::Seeds(seeds)) => self.all(&reporter, seeds.clone()),
            Some(Selection::From(start)) => {
                let count = self.seeds.end.saturating_sub(self.seeds.start);
                self.all(&reporter, *start..start.saturating_add(count))
            }
            None => self.all(&reporter, self.seeds.clone()),
        }
    }

    /// Runs the scenario that the environment selects.
    fn one(
        &self,
        reporter: &Reporter<'_>,
        scenario: &Scenario,
        path: Option<&Path>,
    ) -> Result<Summary, Failed> {
        let outcome = self.run_once(scenario);
        if is_pass(&outcome) {
            reporter.print_pass(scenario, &outcome);
            let mut summary = Summary::default();
            summary.add(&outcome, 0);
            return Ok(summary);
        }
        Err(reporter.failed(scenario, &outcome, path))
    }

    /// Runs the regressions, then all seeds.
    fn all(&self, reporter: &Reporter<'_>, seeds: Range<u64>) -> Result<Summary, Failed> {
        for path in self.regression_files()? {
            let scenario = self.read(&path)?;
            let outcome = self.run_once(&scenario);
            if !is_pass(&outcome) {
                return Err(reporter.failed(&scenario, &outcome, Some(&path)));
            }
            let mut is_stale = self.system.runs_programs() && !outcome.unfired.is_empty();
            for variant in variants(&scenario, &self.system) {
                let outcome = self.system.runner().run(&variant);
                if outcome.verdict != Verdict::Pass {
                    return Err(reporter.failed_variant(&variant, &outcome, &path));
                }
                is_stale &= !outcome.unfired.is_empty();
            }
            if is_stale {
                progress::say(&format!("warning: faults did not strike in {}\n", path.display()));
            }
        }
        if seeds.is_empty() {
            let Range { start, end } = seeds;
            return Err(Failed::because(format!("nothing to run: {start}..{end} has no seeds")));
        }
        self.drawn(Seed::new(seeds.start))?;
        let (failing, failed) = channel();
        let settings = self.overrides.into();
        let drawn = Drawn { system: self.system.clone(), settings };
        let subject = Reporting { drawn, failing };
        let shrunk = if self.system.run_cost() > 1 { 1 } else { FAILURES_MAX };
        let failures_max = u64::try_from(shrunk).unwrap_or(u64::MAX);
        let plan = SweepPlan { seeds, jobs: self.jobs, failures_max, ..SweepPlan::default() };
        let progress = Progress::new();
        let summary = sweep(&subject, &plan, &|| 0, &|outcome| {
            progress.count(format_args!("at seed {} of {:?}", outcome.seed.number(), plan.seeds));
            ControlFlow::Continue(())
        });
        drop(subject);
        let mut failed: Vec<Outcome> = failed.iter().collect();
        if failed.is_empty() {
            return self.check_coverage(summary);
        }
        if summary.failed > 0 {
            // An earlier seed without a verdict must not hide a failure.
            failed.retain(|outcome| outcome.finding().is_some());
        }
        // All smaller seeds were run too, so the smallest failures don't depend on the speed of
        // threads.
        failed.sort_unstable_by_key(|outcome| outcome.seed);
        failed.truncate(shrunk);
        let drawn: Result<Vec<_>, Failed> =
            failed.into_iter().map(|outcome| Ok((self.drawn(outcome.seed)?, outcome))).collect();
        Err(reporter.smallest(&drawn?))
    }

    /// Fails a sweep that never reached one of its marks.
    fn check_coverage(&self, summary: Summary) -> Result<Summary, Failed> {
        let required = self.system.required_marks();
        let missed: Vec<&str> =
            required.into_iter().filter(|name| summary.coverage.of(name) == 0).collect();
        if missed.is_empty() {
            return Ok(summary);
        }
        let seeds = protosim_engine::format::count(summary.seeds);
        let missed = missed.join("`, `");
        Err(Failed::because(format!("{seeds} seeds passed, but never reached `{missed}`")))
    }

    fn run_once(&self, scenario: &Scenario) -> Outcome {
        run_twice(&self.system, &mut self.system.runner(), scenario)
    }

    /// The scenario of a seed, unless the settings are invalid.
    fn drawn(&self, seed: Seed) -> Result<Scenario, Failed> {
        let drawn = self.system.draw(seed, &self.overrides);
        match file::parse(&file::text_of(&drawn), &self.system) {
            Ok(_) => Ok(drawn),
            Err(errors) => Err(Failed::because(format!("invalid settings: {}", errors[0].message))),
        }
    }

    fn read(&self, path: &Path) -> Result<Scenario, Failed> {
        file::read(path, &self.system).map_err(|error| Failed::because(error.to_string()))
    }

    fn regression_files(&self) -> Result<Vec<PathBuf>, Failed> {
        let Some(directory) = &self.regressions else { return Ok(Vec::new()) };
        let failed = |error| Failed::because(format!("{}: {error}", directory.display()));
        let mut paths = Vec::new();
        for entry in fs::read_dir(directory).map_err(failed)? {
            paths.push(entry.map_err(failed)?.path());
        }
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
        paths.sort();
        Ok(paths)
    }
}

/// Whether the run passed. A run whose clients have no answered request proves nothing.
const fn is_pass(outcome: &Outcome) -> bool {
    matches!(outcome.verdict, Verdict::Pass) && (outcome.requests > 0 || outcome.clients == 0)
}

/// The reason why a sweep failed.
#[derive(Clone, Debug)]
pub struct Failed {
    /// The report, with commands that reproduce the failure.
    pub text: String,
    /// The shrunk scenario, if a seed failed.
    pub shrunk: Option<Box<Shrunk>>,
}

impl Failed {
    const fn because(text: String) -> Self {
        Self { text, shrunk: None }
    }
}

impl fmt::Display for Failed {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text)
    }
}

impl std::error::Error for Failed {}

/// Drawn scenarios that report each run without a pass.
struct Reporting {
    drawn: Drawn,
    failing: Sender<Outcome>,
}

impl Subject for Reporting {
    type Runner = Runner;

    fn runner(&self) -> Self::Runner {
        self.drawn.runner()
    }

    fn run(&self, runner: &mut Self::Runner, seed: Seed) -> Outcome {
        let outcome = self.drawn.run(runner, seed);
        if !is_pass(&outcome) {
            // The receiver lives longer than the sweep.
            self.failing.send(outcome.clone()).ok();
        }
        outcome
    }
}
