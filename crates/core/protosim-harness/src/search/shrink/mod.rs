//! Shrinks a failing scenario while it fails in the same way.
//!
//! The shrinker first removes whole parts while chance still decides the details, and may change
//! the seed. Then it replaces chance by lists: which packets were lost, and when each step
//! happened. It thins out the lists, and finally writes the steps as plainly as possible.
//!
//! A *pass* proposes *candidates*: simpler variants of the best scenario so far. `search` runs them,
//! and keeps the first one that still fails. This file orders the passes for state machines,
//! `fragile` orders them for real programs, and the other modules produce the candidates.
//!
//! The modules that produce candidates:
//!
//! - `recorded`: replaces chance by lists.
//! - `remove`, `renumber`: drop steps, packets or nodes, and adjust what refers to later ones.
//! - `simplify`, `shortcuts`: make one value plainer, or change several things at once.
//! - `short_waits`: makes the runs of `fragile` cheaper.
//! - `schedules`, `stalls`, `crash_points`: narrow down race conditions and power losses.
//!
//! `size` measures the result, and `without` serves `replay --without`.

mod crash_points;
mod fragile;
mod recorded;
mod remove;
mod renumber;
mod schedules;
mod search;
mod short_waits;
mod shortcuts;
mod simplify;
mod size;
mod stalls;
#[cfg(feature = "cli")]
pub mod without;

use std::collections::BTreeMap;

use protosim_engine::run::{Finding, Outcome, Purpose, Runs};
use protosim_engine::scenario::Scenario;
use protosim_engine::sut::ShrinkStrategy;
use protosim_engine::system::{Runner, System};
use xxhash_rust::xxh3::xxh3_128;

pub use self::search::{Budget, End, OnProgress, Progress};
use self::search::{Candidates, Reducible, Search, Trial};
pub use self::size::Size;
use super::thread_meter::ThreadMeter;
use crate::explain::Explanation;
use crate::scenario::file;

/// How often the shrunk scenario must repeat its run exactly, if runs are cheap.
const REPETITIONS: u64 = 2;

/// How many events all candidates may have together, in multiples of those of the original run. A
/// slow protocol has few runs in a minute, so it has a limit of its own.
const EVENTS_FACTOR: u64 = 300;

/// The lowest limit on the events of all candidates together, which applies if the original run is
/// short. It is divided by the system's `run_cost`.
const EVENTS_MIN: u64 = 2_000_000;

/// How many steps the check of a candidate's history may take. A short history needs far fewer, and
/// a long one can need seconds.
const QUICK_CHECK: u64 = 200_000;

type Pass<'a> = search::Pass<'a, Scenario>;

/// A shrunk scenario.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// The smallest scenario found that fails in the same way.
    pub scenario: Scenario,
    /// How the shrunk scenario fails.
    pub outcome: Outcome,
    /// What has led to that.
    pub explanation: Explanation,
    /// How the original scenario failed.
    pub before: Outcome,
    /// The size of the run.
    pub size: Size,
    /// The size of the original run.
    pub size_before: Size,
    /// The number of scenarios that were run.
    pub runs: u64,
    /// Why the search has ended.
    pub end: End,
    /// Other failures among the candidates, and how many candidates had them.
    pub others: BTreeMap<String, u64>,
}

/// Why a scenario was not shrunk.
#[derive(Clone, Debug)]
pub enum NotShrunk {
    /// The scenario has no finding that is wanted.
    Passes(Box<Outcome>),
    /// The same scenario gave different runs. The simulator or the code under test is not
    /// deterministic.
    Differs,
}

/// Shrinks `scenario` on `jobs` threads, while it has the first of its findings that `is_wanted`.
/// The events of all candidates together are limited, too.
///
/// # Errors
///
/// When the scenario does not fail, or does not fail in the same way each time.
pub fn shrink(
    scenario: &Scenario,
    system: &System,
    is_wanted: &dyn Fn(&Finding) -> bool,
    jobs: usize,
    budget: Budget<'_>,
    on_progress: OnProgress<'_, Scenario>,
) -> Result<Shrunk, NotShrunk> {
    let _meter = ThreadMeter::start(system, Purpose::Shrink);
    let system = system.reusing().for_purpose(Purpose::Shrink);
    let (before, size) = Size::measure(&system, scenario);
    let Some(finding) = before.findings().find(|finding| is_wanted(finding)).cloned() else {
        return Err(NotShrunk::Passes(Box::new(before)));
    };

    let quick = SameFailure { system, finding, check_steps: QUICK_CHECK };
    if let Ok(shrunk) = reduce(&quick, scenario, (before.clone(), size), jobs, budget, on_progress)
    {
        let has_shrunk = shrunk.size != shrunk.size_before;
        if has_shrunk || shrunk.end == End::Stopped || quick.occurs_in(scenario) {
            return Ok(shrunk);
        }
    }

    tracing::debug!("quick history checks do not show the failure: shrinking with full checks");
    let thorough = SameFailure { check_steps: u64::MAX, ..quick };
    reduce(&thorough, scenario, (before, size), jobs, budget, on_progress)
}

/// Runs all passes for a scenario with this outcome and size.
fn reduce(
    subject: &SameFailure,
    scenario: &Scenario,
    (before, size_before): (Outcome, Size),
    jobs: usize,
    budget: Budget<'_>,
    on_progress: OnProgress<'_, Scenario>,
) -> Result<Shrunk, NotShrunk> {
    let SameFailure { system, finding, .. } = subject;
    let events = before.counters.events;
    let events_max = events.saturating_mul(EVENTS_FACTOR).max(EVENTS_MIN / system.run_cost);
    let budget = Budget { cost_max: budget.cost_max.min(events_max), ..budget };

    let mut search = Search::new(subject, scenario.clone(), events, jobs, budget);
    search.on_progress = on_progress;
    let is_fragile = system.shrink_strategy == ShrinkStrategy::PreserveTiming;
    if is_fragile {
        short_waits::reduce(&mut search, before.virtual_time);
    } else {
        search.reduce(&passes_with_random_faults(system));
        search.reduce_once(&recording_passes(system));
        search.reduce(&passes_with_listed_faults(system));
        search.reduce_once(&[simplify(simplify::plain_triggers)]);
        search.reduce(&last_passes());
    }
    let Search { mut best, runs, mut end, others, .. } = search;
    if system.has_costly_runs() && system.cancellation.covers(Runs::Trials) {
        // The last candidates may have been rejected only because they were cancelled.
        end = End::Stopped;
    } else if is_fragile {
        crash_points::anchor(system, &mut best, |case| subject.occurs_in(case));
    }

    best.shrunk_from.get_or_insert(scenario.seed);
    let (mut best, outcome, size) = confirm(system, best, finding)?;
    system.record(&mut best);
    let explanation = Explanation::of(system, &best, &outcome);
    best.description = explanation.sentences();
    best.title.clone_from(&explanation.title);
    Ok(Shrunk {
        size,
        size_before,
        scenario: best,
        outcome,
        explanation,
        runs,
        end,
        others,
        before,
    })
}

/// Scenarios with the same failure.
#[derive(Clone, Debug)]
struct SameFailure {
    system: System,
    finding: Finding,
    /// The limit for the check of a history.
    check_steps: u64,
}

impl SameFailure {
    /// Whether `scenario` would be rejected, however it runs.
    fn is_futile(&self, scenario: &Scenario) -> bool {
        self.system.rules_out(scenario, self.finding.property)
            || !file::is_readable(scenario, &self.system)
    }

    /// Whether `scenario` has this failure, without a limit on its events.
    fn occurs_in(&self, scenario: &Scenario) -> bool {
        let (trial, _) = self.run(&mut self.runner(), scenario, u64::MAX);
        trial == Trial::Same
    }
}

impl Reducible for SameFailure {
    type Case = Scenario;
    type Runner = Runner;

    fn runner(&self) -> Self::Runner {
        self.system.for_trials().runner()
    }

    fn key(&self, case: &Scenario) -> u128 {
        xxh3_128(&serde_json::to_vec(case).expect("a scenario can be written"))
    }

    fn run(&self, runner: &mut Self::Runner, case: &Scenario, cost_max: u64) -> (Trial, u64) {
        let _meter = ThreadMeter::start(&self.system, Purpose::Shrink);
        if self.system.has_costly_runs() && self.is_futile(case) {
            return (Trial::NoFailure, 0);
        }
        runner.controls().events_max = Some(cost_max);
        runner.controls().sole_property = Some(self.finding.property);
        runner.controls().check_steps = Some(self.check_steps);
        let outcome = runner.run(case);
        let trial = match outcome.finding() {
            _ if outcome.findings().any(|finding| finding.is_form_of(&self.finding)) => {
                // A scenario that no file can hold is useless.
                if file::is_readable(case, &self.system) { Trial::Same } else { Trial::NoFailure }
            }
            // The change has made the scenario impossible, which says nothing about the system.
            None | Some(Finding { property: "unfired-step", .. }) => Trial::NoFailure,
            Some(finding) if finding.place.is_empty() => Trial::Other(finding.property.to_owned()),
            Some(finding) => Trial::Other(format!("{} ({})", finding.property, finding.place)),
        };
        (trial, outcome.counters.events)
    }
}

/// Instruments and measures the scenario, if it fails by `finding` and repeats.
fn confirm(
    system: &System,
    plain: Scenario,
    finding: &Finding,
) -> Result<(Scenario, Outcome, Size), NotShrunk> {
    let is_same = |found: &Finding| found.is_form_of(finding);
    let mut scenario = remove::modified(&plain, |scenario| system.instrument(scenario));
    let (mut outcome, mut size) = Size::measure(system, &scenario);
    // Observers can shift the timing, for example that of a spin loop.
    if scenario != plain && !outcome.findings().any(is_same) {
        scenario = plain;
        (outcome, size) = Size::measure(system, &scenario);
    }

    // That run may have reused the work of the search, but these really execute it again.
    let repeats = |system: &System| {
        let mut runner = system.runner();
        runner.controls().may_reuse = false;
        let again = runner.run(&scenario);
        again.equals(&outcome) || again.verdict.is_unfinished()
    };
    for _ in 0..REPETITIONS.div_ceil(system.run_cost) {
        // A trial is cheaper, but it lacks the observers, so its difference proves nothing.
        let is_settled = system.has_costly_runs() && repeats(&system.for_trials());
        if !is_settled && !repeats(system) {
            return Err(NotShrunk::Differs);
        }
    }
    let outcome = outcome.led_by(is_same).ok_or(NotShrunk::Differs)?;
    Ok((scenario, outcome, size))
}

/// A pass that takes the first candidate that still fails, and repeats.
fn simplify<'a>(
    candidates: impl for<'c> Fn(&'c Scenario) -> Candidates<'c, Scenario> + 'a,
) -> Pass<'a> {
    Pass::Simplify(Box::new(candidates))
}

/// A pass that removes ever smaller ranges from a list, as delta debugging does.
fn thin<'a>(
    length: fn(&Scenario) -> usize,
    without: impl Fn(&Scenario, std::ops::Range<usize>) -> Option<Scenario> + 'a,
) -> Pass<'a> {
    Pass::Thin(length, Box::new(without))
}

fn steps<'a>() -> Pass<'a> {
    thin(|scenario| scenario.steps.len(), remove::steps)
}

fn packet_faults<'a>() -> Pass<'a> {
    thin(|scenario| scenario.packet_faults.len(), remove::packet_faults)
}

fn requests(system: &System) -> Pass<'_> {
    thin(renumber::request_count, |scenario, part| {
        renumber::without_requests(system, scenario, part)
    })
}

fn servers(system: &System) -> Pass<'_> {
    simplify(remove::some_servers).unless_fixed(system.fixed.replicas)
}

fn clients(system: &System) -> Pass<'_> {
    thin(client_count, remove::clients).unless_fixed(system.fixed.clients)
}

fn client_count(scenario: &Scenario) -> usize {
    scenario.cluster.clients().into()
}

/// Passes while steps wait for events, and packets are lost by chance.
fn passes_with_random_faults(system: &System) -> Vec<Pass<'_>> {
    vec![
        simplify(|scenario| recorded::fired(system, scenario)),
        steps(),
        simplify(remove::branches),
        simplify(simplify::calm),
        servers(system),
        clients(system),
        simplify(simplify::smaller_cluster),
        simplify(simplify::fewer_requests),
        simplify(simplify::earlier),
        simplify(simplify::defaults),
        simplify(simplify::plain_workload),
        simplify(simplify::shorter_run),
    ]
}

/// Passes that replace chance by lists of packet faults, of times, and of requests.
fn recording_passes(system: &System) -> Vec<Pass<'_>> {
    vec![
        simplify(|scenario| recorded::packet_faults(system, scenario)),
        simplify(|scenario| recorded::times(system, scenario)),
        simplify(|scenario| recorded::requests(system, scenario)),
    ]
}

/// Passes while each step has its time, and each lost packet its name.
fn passes_with_listed_faults(system: &System) -> Vec<Pass<'_>> {
    vec![
        requests(system),
        packet_faults(),
        steps(),
        simplify(remove::branches),
        clients(system),
        thin(client_count, |scenario, part| renumber::without_clients(system, scenario, part))
            .unless_fixed(system.fixed.clients),
        simplify(simplify::smaller_cluster),
        simplify(simplify::fewer_requests),
        servers(system),
        simplify(simplify::calm),
        simplify(simplify::plain_workload),
        simplify(simplify::slow_disk_by_name),
        simplify(simplify::even),
        simplify(simplify::single_nodes),
        simplify(simplify::shorter_run),
        simplify(simplify::without_late_requests),
        simplify(remove::packet_faults_reseeded),
        simplify(remove::steps_reseeded),
        simplify(remove::clients_reseeded).unless_fixed(system.fixed.clients),
    ]
}

/// Passes for a scenario from which nothing can be removed.
fn last_passes() -> Vec<Pass<'static>> {
    vec![steps(), packet_faults(), simplify(simplify::shorter_faults), simplify(simplify::earlier)]
}
