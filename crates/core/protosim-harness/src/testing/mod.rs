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
//! | `..._SCENARIO=FILE` | runs this scenario alone, under its own seed or that of `..._SEED` |
//! | `..._DURATION=60s` | searches for this long, as [`Sweep::duration`] does |
//! | `..._TRACE=grid` | with a single seed or scenario: prints the run, with a column for each replica |
//!
//! The builders of tests share `options`, `unmodelled` (the choice of a model) and `transactions`
//! (the check of isolation levels). `environment` reads the variables above, and `failure` shrinks
//! and reports.

mod environment;
mod failure;
mod options;
#[cfg(feature = "transactions")]
pub mod transactions;
mod unmodelled;

use std::io::{Write as _, stderr};
use std::ops::{ControlFlow, Range};
use std::path::Path;
use std::thread;

pub use protosim_engine::draw::{Draw, DrawId};
use protosim_engine::engine::Seed;
#[doc(hidden)]
pub use protosim_engine::engine::Span;
use protosim_engine::format::{count, counted};
use protosim_engine::run::{Effects, NOT_SIMULATED, Outcome, Verdict, panics};
use protosim_engine::scenario::{Overrides, Profile, Scenario};
use protosim_engine::system::System;

use self::environment::{Environment, Selection};
pub use self::failure::Failed;
use self::failure::Reporter;
pub use self::options::Options;
pub use self::unmodelled::{Judge, Unmodelled};
use crate::report::color::Palette;
use crate::report::effects::{self, VACUOUS};
use crate::report::summary::{Known, Summary};
use crate::report::text;
use crate::scenario::file;
use crate::search::clock::{PROGRESS, Stopwatch};
use crate::search::explore::{ExplorePlan, Explored, drawn_bases, explore};
use crate::search::guided::{GuidedRun, GuidedSearch, store};
use crate::search::moments::Granularity;
use crate::search::mutate::mutate;
use crate::search::regressions;
use crate::search::report::Launcher as _;
use crate::search::review::Review;
use crate::search::sweep::{SweepPlan, run_twice, sweep};

/// The base runs of an exploration, and the requests in each.
const EXPLORED_BASES: u64 = 5;
const EXPLORED_REQUESTS: u32 = 6;

/// How many failing seeds are shrunk, if runs are cheap. The smallest result is reported.
const FAILURES_MAX: u64 = 3;

/// How many further seeds a short sweep recommends after it has passed.
const RECOMMENDED_SEEDS: u64 = 5_000;

/// A sweep over seeds, started by [`run`](Self::run).
#[derive(Clone, Debug)]
#[must_use = "a sweep that does not run finds nothing"]
pub struct Sweep {
    system: System,
    overrides: Overrides,
    options: Options,
}

impl Sweep {
    /// A sweep over clusters that run `system`.
    pub fn new(system: System) -> Self {
        Self::with_options(system, Options::default())
    }

    /// A sweep over clusters that run `system`, with the options of another builder.
    pub fn with_options(system: System, options: Options) -> Self {
        Self { system, overrides: Overrides::default(), options }
    }

    crate::option_setters!(200, 2000);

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

    /// Runs the sweep and prints a line about it.
    ///
    /// # Panics
    ///
    /// When a seed fails, when a budget runs out before the verdict is known, when no request is
    /// answered, or when the settings are invalid.
    #[track_caller]
    pub fn run(self) {
        let environment = self.environment().unwrap_or_else(|failed| panic!("{failed}"));
        let summary = match self.outcome_in(&environment) {
            Ok(summary) => summary,
            Err(failed) => panic!("{failed}"),
        };

        let mut text = passed(&summary);
        match environment.selection {
            // A single run has reported itself.
            Some(Selection::Seed(_) | Selection::Scenario(..)) => return,
            None if summary.seeds <= Options::default().seeds.end
                && self.duration_in(&environment).is_none() =>
            {
                let start = self.options.seeds.end;
                let seeds = format!("{start}..{}", start.saturating_add(RECOMMENDED_SEEDS));
                text += &text::search_longer(&environment.command_with(&[("SEED", &seeds)]));
            }
            None | Some(Selection::Seeds(_) | Selection::From(_)) => {}
        }
        say(&text);
    }

    /// Runs the sweep, and returns the summary instead of panicking.
    ///
    /// # Errors
    ///
    /// Where [`Self::run`] panics.
    pub fn outcome(&self) -> Result<Summary, Failed> {
        self.outcome_in(&self.environment()?)
    }

    /// Runs every schedule with at most `faults` faults, starting from the first five seeds without
    /// random faults. Returns the number of runs.
    ///
    /// # Errors
    ///
    /// With the first schedule that fails, or else the first one without a verdict. Also if no
    /// fault had an effect.
    pub fn explore(&self, faults: u32) -> Result<u64, Failed> {
        let environment = self.environment()?;
        let requests = self.overrides.requests.or(Some(EXPLORED_REQUESTS));
        let Range { start, end } = self.options.seeds;
        let seeds = start..end.min(start + EXPLORED_BASES);
        let bases = drawn_bases(&self.system, seeds, Overrides { requests, ..self.overrides })
            .map_err(|_| Failed::because("the test fails even without faults"))?;
        let plan = ExplorePlan {
            faults_max: faults,
            is_about_durability: false,
            granularity: Granularity::default(),
            jobs: self.options.jobs,
            done: 0,
        };

        let stages = plan.stages();
        let mut progress = Progress::start();
        let mut unknown = None;
        let mut effects = Effects::default();
        let flow = explore(&self.system, &bases, &plan, |Explored { stage, scenario, outcome }| {
            progress
                .count(|| format!("stage {} of {}: {}", stage + 1, stages.len(), stages[stage]));
            if let Some(details) = &outcome.programs {
                effects.merge(&details.effects);
            }
            match outcome.verdict {
                Verdict::Fail(_) => return ControlFlow::Break((scenario, outcome)),
                Verdict::Unknown(_) if unknown.is_none() => unknown = Some((scenario, outcome)),
                Verdict::Unknown(_) | Verdict::Pass => {}
            }
            ControlFlow::Continue(())
        });

        match flow.break_value().or(unknown) {
            Some(run) => {
                Err(Reporter { sweep: self, environment: &environment }.smallest(vec![run]))
            }
            None if progress.runs == 0 => {
                Err(Failed::because("the test allows no fault to explore"))
            }
            None if effects.is_vacuous() => {
                Err(Failed::because(format!("all runs passed, but {VACUOUS}: allow other faults")))
            }
            None => Ok(progress.runs),
        }
    }

    /// Tries every [`Mutation`](protosim_engine::engine::Mutation) of the system.
    ///
    /// # Errors
    ///
    /// When all seeds fail without a mistake.
    pub fn mutate(&self) -> Result<Review, Failed> {
        panics::install();
        let Options { seeds, jobs, .. } = &self.options;
        mutate(&self.system, self.overrides.into(), seeds, *jobs, &mut |_| {})
            .map_err(Failed::because)
    }

    fn environment(&self) -> Result<Environment, Failed> {
        panics::install();
        Environment::of_process(self.system.names().name).map_err(Failed::because)
    }

    fn outcome_in(&self, environment: &Environment) -> Result<Summary, Failed> {
        let reporter = Reporter { sweep: self, environment };
        let Range { start, end } = self.options.seeds;
        match &environment.selection {
            Some(Selection::Seed(seed)) => self.run_one(&reporter, self.drawn(*seed)?, None),
            Some(Selection::Scenario(path, seed)) => {
                let kept = file::read(path, &self.system).map_err(Failed::because)?;
                self.run_one(
                    &reporter,
                    Scenario { seed: seed.unwrap_or(kept.seed), ..kept },
                    Some(path),
                )
            }
            Some(Selection::Seeds(seeds)) => self.run_all(&reporter, seeds.clone()),
            Some(Selection::From(first)) => {
                self.run_all(&reporter, *first..first.saturating_add(end.saturating_sub(start)))
            }
            None if self.duration_in(environment).is_some() => {
                self.run_all(&reporter, start..u64::MAX)
            }
            None => self.run_all(&reporter, start..end),
        }
    }

    /// The wall time of the search, if it has no last seed.
    fn duration_in(&self, environment: &Environment) -> Option<Span> {
        environment.duration.or(self.options.duration).filter(|_| environment.selection.is_none())
    }

    /// Runs the scenario that the environment selects. `path` is its file, unless it was drawn.
    fn run_one(
        &self,
        reporter: &Reporter<'_>,
        scenario: Scenario,
        path: Option<&Path>,
    ) -> Result<Summary, Failed> {
        let outcome =
            require_answers(run_twice(&self.system, &mut self.system.runner(), &scenario));
        let mut summary = Summary::default();
        summary.add(&outcome, 0);

        // A file is reported as it is, and may even expect a failure. Only a seed is shrunk.
        if path.is_none() && outcome.verdict != Verdict::Pass {
            return Err(reporter.smallest(vec![(scenario, outcome)]));
        }
        reporter.single(scenario, outcome, path)?;
        Ok(summary)
    }

    /// Runs the regressions, then all seeds.
    fn run_all(&self, reporter: &Reporter<'_>, seeds: Range<u64>) -> Result<Summary, Failed> {
        self.replay_regressions(reporter.environment)?;
        if seeds.is_empty() {
            return Err(Failed::because(format!("nothing to run: {seeds:?} has no seeds")));
        }
        // Invalid settings are reported before any seed runs.
        self.drawn(Seed::new(seeds.start))?;

        let duration = self.duration_in(reporter.environment);
        let is_guided = duration.is_some() && self.system.can_branch();
        let stopwatch = Stopwatch::start();
        let plan = SweepPlan {
            runs_up_to: 0,
            seeds,
            settings: self.overrides.into(),
            jobs: self.options.jobs,
            // The next failure of a guided search would only be another branch of the first one.
            failures_max: if is_guided { 1 } else { FAILURES_MAX.div_ceil(self.system.run_cost) },
            known: &Known::new(),
            is_over: &|| duration.is_some_and(|duration| stopwatch.ns() >= duration.as_ns()),
            repeats_first: true,
            is_final: false,
            judge: &require_answers,
        };
        let mut results = Results::default();
        if is_guided {
            self.search_guided(&plan, &reporter.environment.out, &mut results);
        } else {
            let mut progress = Progress::start();
            sweep(&self.system, &plan, &mut |outcome, wall_ns| {
                let seed = outcome.seed;
                progress.count(|| format!("seed {} of {:?}", seed.number(), plan.seeds));
                results.add(outcome, wall_ns, || self.system.draw(seed, &self.overrides));
            });
        }

        let Results { summary, mut failed, unknown } = results;
        // An earlier seed without a verdict must not hide a failure.
        if failed.is_empty() {
            failed.extend(unknown);
        }
        if failed.is_empty() {
            return self.check_coverage(summary);
        }
        Err(reporter.smallest(failed))
    }

    /// Runs a guided search, whose corpus is in the directory `out` of this test.
    fn search_guided(&self, plan: &SweepPlan<'_>, out: &Path, results: &mut Results) {
        let corpus = store::directory(&out.join(store::CORPUS), plan.settings);
        let search = GuidedSearch::new(&self.system, plan, &corpus);
        let mut progress = Progress::start();
        search.run(&corpus, &mut |GuidedRun { scenario, outcome, wall_ns, states }| {
            progress.count(|| counted(states, "abstract state"));
            results.add(outcome, wall_ns, || scenario);
        });
        if search.skipped() > 0 {
            let [files, place] = [counted(search.skipped(), "file"), corpus.display().to_string()];
            say(&format!("skipped {files} in {place}: invalid, or ruled out by this test"));
        }
        if let Err(error) = search.save(&corpus) {
            say(&format!("warning: the corpus in {} was not saved: {error}", corpus.display()));
        }
    }

    fn replay_regressions(&self, environment: &Environment) -> Result<(), Failed> {
        let Some(directory) = &self.options.regressions else { return Ok(()) };
        let listing = regressions::list(directory).map_err(Failed::because)?;
        for note in &listing.notes {
            say_uncaptured(note);
        }
        let scenarios =
            regressions::read_all(listing.files, &self.system).map_err(Failed::because)?;
        let replayed =
            regressions::replay(&scenarios, &self.system, self.options.jobs, &require_answers);
        if let Some(unmet) = replayed.unmet.first() {
            let report = text::unmet(
                unmet,
                &environment.by_file(unmet.path.as_ref(), unmet.seed),
                Palette::Plain,
            );
            return Err(Failed::because(format!("\n{report}\nregressions: {}\n", replayed.text())));
        }
        if !replayed.stale.is_empty() {
            say_uncaptured(&format!("warning: regressions: {}", replayed.text()));
        }
        Ok(())
    }

    /// Fails a sweep that never reached one of its marks, or whose faults had no effect.
    fn check_coverage(&self, summary: Summary) -> Result<Summary, Failed> {
        if summary.is_vacuous() {
            let seeds = counted(summary.seeds, "seed");
            let remedy = "run more seeds, allow other faults, or use the calm profile";
            return Err(Failed::because(format!("{seeds} passed, but {VACUOUS}: {remedy}")));
        }
        let Some(unreached) = summary.unreached(&self.system.required_marks) else {
            return Ok(summary);
        };
        Err(Failed::because(format!("{} seeds passed, but {unreached}", count(summary.seeds))))
    }

    /// The scenario of a seed, unless the settings are invalid.
    fn drawn(&self, seed: Seed) -> Result<Scenario, Failed> {
        let drawn = self.system.draw(seed, &self.overrides);
        // Parsing applies the same validation as for a scenario file.
        match file::parse(&file::text_of(&drawn), &self.system) {
            Ok(_) => Ok(drawn),
            Err(errors) => Err(Failed::because(format!("invalid settings: {}", errors[0].message))),
        }
    }
}

/// The runs of a search so far.
#[derive(Default)]
struct Results {
    summary: Summary,
    failed: Vec<(Scenario, Outcome)>,
    /// The first run without a verdict.
    unknown: Option<(Scenario, Outcome)>,
}

impl Results {
    fn add(&mut self, outcome: Outcome, wall_ns: u64, scenario: impl FnOnce() -> Scenario) {
        self.summary.add(&outcome, wall_ns);
        match outcome.verdict {
            Verdict::Fail(_) => self.failed.push((scenario(), outcome)),
            Verdict::Unknown(_) if self.unknown.is_none() => {
                self.unknown = Some((scenario(), outcome));
            }
            Verdict::Unknown(_) | Verdict::Pass => {}
        }
    }
}

/// Turns a pass into an unknown verdict if the run has clients, but none of them got an answer.
fn require_answers(mut outcome: Outcome) -> Outcome {
    if outcome.verdict == Verdict::Pass && outcome.requests == 0 && outcome.clients > 0 {
        let reason = "no request was answered, so the run proves nothing";
        outcome.verdict = Verdict::Unknown(reason.to_owned());
    }
    outcome
}

/// A line about a sweep that passed.
fn passed(summary: &Summary) -> String {
    let mut text = format!(
        "PASS  {}, {} answered",
        counted(summary.seeds, summary.unit()),
        counted(summary.requests, "request"),
    );
    if summary.effects.is_empty() {
        text += &format!(", {}", counted(summary.faults.iter().sum(), "fault"));
    }
    for (label, value) in effects::rows(&summary.effects, summary.seeds, false) {
        text += &format!("\n  {label:<11} {value}");
    }
    for (caveat, seeds) in &summary.caveats {
        text += &format!("\n  caveat in {}: {caveat}", counted(*seeds, "seed"));
    }
    if let Some(features) = summary.coverage.not_simulated() {
        text += &format!("\n  {NOT_SIMULATED}{features}");
    }
    text
}

/// Shows that a long test is still at work.
struct Progress {
    since_start: Stopwatch,
    since_last_line: Stopwatch,
    runs: u64,
}

impl Progress {
    fn start() -> Self {
        Self { since_start: Stopwatch::start(), since_last_line: Stopwatch::start(), runs: 0 }
    }

    /// Counts a run. `position` says how far the search has come.
    fn count(&mut self, position: impl Fn() -> String) {
        self.runs += 1;
        if self.since_last_line.lap(PROGRESS) {
            let test = thread::current().name().unwrap_or("test").to_owned();
            let runs = counted(self.runs, "run");
            let seconds = self.since_start.ns() / 1_000_000_000;
            say_uncaptured(&format!("{test}: {runs} in {seconds} s, at {}", position()));
        }
    }
}

/// Prints a line that `cargo test` shows if the test fails.
#[expect(clippy::print_stdout, reason = "the output of the test")]
fn say(text: &str) {
    println!("{text}");
}

/// Prints a line that `cargo test` does not capture.
fn say_uncaptured(text: &str) {
    stderr().write_all(format!("{text}\n").as_bytes()).ok();
}
