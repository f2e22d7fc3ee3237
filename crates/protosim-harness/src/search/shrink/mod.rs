//! Shrinks a failing scenario while it fails in the same way.
//!
//! The shrinker first removes whole parts while chance still decides the details, and may change
//! the seed. Then it replaces chance by lists: which packets were lost, and when each step
//! happened. It thins out the lists, and finally writes the steps as plainly as possible.

mod crash_points;
mod names;
mod recorded;
mod remove;
mod renumber;
pub mod search;
mod shortcuts;
mod simplify;
mod size;
pub mod without;

use std::collections::BTreeMap;

use xxhash_rust::xxh3::xxh3_128;

pub use self::search::{Budget, End};
use self::search::{Candidates, Effort, Pass, Reducible, Search, Trial, Way};
pub use self::size::Size;
use crate::scenario::file;
use protosim_engine::explain::Explanation;
use protosim_engine::run::{Finding, Outcome, Verdict};
use protosim_engine::scenario::{Overrides, Scenario};
use protosim_engine::system::{Runner, System};

/// How often the shrunk scenario must fail in the same way.
const CONFIRMATIONS: usize = 3;

/// How many events all candidates may have together, in multiples of those of the original run. A
/// slow protocol has few runs in a minute, so it has a limit of its own.
const EVENTS_FACTOR: u64 = 300;

/// The same limit for short runs.
const EVENTS_LEAST: u64 = 2_000_000;

/// How many steps the check of a candidate's history may take. A short history needs far fewer, and
/// a long one can need seconds.
const QUICK_CHECK: u64 = 200_000;

/// The names of all passes that remove servers or clients begin with these words.
const REPLICAS: &str = "replicas";
const CLIENTS: &str = "clients";

/// A shrunk scenario.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// The smallest scenario found that fails in the same way.
    pub scenario: Scenario,
    /// How it fails.
    pub outcome: Outcome,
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
    /// The cost and success of each pass.
    pub efforts: BTreeMap<&'static str, Effort>,
}

/// Why a scenario was not shrunk.
#[derive(Clone, Debug)]
pub enum NotShrunk {
    /// It does not fail.
    Passes(Box<Outcome>),
    /// The same scenario gave different runs. The simulator or the code under test is not
    /// deterministic.
    Differs,
}

/// Shrinks `scenario` on `jobs` threads. The events of all candidates together are limited, too.
///
/// # Errors
///
/// When the scenario does not fail, or does not fail in the same way each time.
pub fn shrink(
    scenario: &Scenario,
    system: &System,
    jobs: usize,
    budget: Budget<'_>,
) -> Result<Shrunk, NotShrunk> {
    let before = system.runner().run(scenario);
    let Some(finding) = before.finding() else { return Err(NotShrunk::Passes(Box::new(before))) };
    let (system, finding) = (system.clone(), finding.clone());
    let quick = SameFailure { system, finding, check_steps: QUICK_CHECK };
    let is_quick = || quick.run(&mut quick.runner(), scenario, u64::MAX).0 == Trial::Same;
    match reduce(&quick, (scenario, before.clone()), jobs, budget) {
        Ok(shrunk) if shrunk.size != shrunk.size_before || is_quick() => Ok(shrunk),
        // No history shows the failure within a quick check.
        Ok(_) | Err(_) => {
            let thorough = SameFailure { check_steps: u64::MAX, ..quick };
            reduce(&thorough, (scenario, before), jobs, budget)
        }
    }
}

/// Does all passes for a scenario with this outcome.
fn reduce(
    subject: &SameFailure,
    (scenario, before): (&Scenario, Outcome),
    jobs: usize,
    budget: Budget<'_>,
) -> Result<Shrunk, NotShrunk> {
    let SameFailure { system, finding, .. } = subject;
    let events = before.counters.events;
    let events_max = events.saturating_mul(EVENTS_FACTOR).max(EVENTS_LEAST / system.run_cost());
    let budget = Budget { cost_max: budget.cost_max.min(events_max), ..budget };
    let mut search = Search::new(subject, (scenario.clone(), events), jobs, budget);
    if system.runs_programs() {
        reduce_programs(system, &mut search);
    } else {
        search.reduce(&allowed(system, while_by_chance(system)));
        search.reduce_once(&chance_to_lists(system));
        search.reduce(&allowed(system, while_by_lists(system)));
    }
    search.reduce_once(&[simplify("plain triggers", simplify::plain_triggers)]);
    search.reduce(&last_passes());
    let mut best = search.best().clone();
    if system.runs_programs() {
        let fails = |case: &_| subject.run(&mut subject.runner(), case, u64::MAX).0 == Trial::Same;
        crash_points::anchor(system, &mut best, fails);
    }
    best.shrunk_from.get_or_insert(scenario.seed);
    best.cluster.record();
    let outcome = confirm(system, &best, finding)?;
    describe(system, &mut best, &outcome);
    Ok(Shrunk {
        size: Size::of(system, &best),
        size_before: Size::of(system, scenario),
        scenario: best,
        outcome,
        runs: search.runs(),
        end: search.end(),
        others: search.others().clone(),
        efforts: search.efforts().clone(),
        before,
    })
}

/// Scenarios with the same failure.
#[derive(Debug)]
struct SameFailure {
    system: System,
    finding: Finding,
    /// The limit for the check of a history.
    check_steps: u64,
}

impl Reducible for SameFailure {
    type Case = Scenario;
    type Runner = Runner;

    fn runner(&self) -> Self::Runner {
        self.system.runner()
    }

    fn key(&self, case: &Scenario) -> u128 {
        xxh3_128(&serde_json::to_vec(case).expect("a scenario can be written"))
    }

    fn run(&self, runner: &mut Self::Runner, case: &Scenario, cost_max: u64) -> (Trial, u64) {
        runner.limit_events(cost_max);
        runner.limit_check(self.check_steps);
        let outcome = runner.run(case);
        let trial = match &outcome.verdict {
            Verdict::Fail(finding) if finding.is_form_of(&self.finding) => {
                // A scenario that no file can hold is useless.
                if file::is_readable(case, &self.system) { Trial::Same } else { Trial::Fine }
            }
            // The change has made the scenario impossible, which says nothing about the system.
            Verdict::Fail(finding) if finding.property == "unfired-step" => Trial::Fine,
            Verdict::Fail(finding) if finding.place.is_empty() => {
                Trial::Other(finding.property.to_owned())
            }
            Verdict::Fail(finding) => {
                Trial::Other(format!("{} ({})", finding.property, finding.place))
            }
            Verdict::Pass | Verdict::Unknown(_) => Trial::Fine,
        };
        (trial, outcome.counters.events)
    }
}

/// Runs the scenario several times. Returns the outcome if all runs are equal and fail by
/// `finding`.
fn confirm(system: &System, scenario: &Scenario, finding: &Finding) -> Result<Outcome, NotShrunk> {
    let run = |_| system.runner().run(scenario);
    let mut outcomes: Vec<Outcome> = (0..CONFIRMATIONS).map(run).collect();
    let is_same = |outcome: &Outcome| {
        let is_form = outcome.finding().is_some_and(|found| found.is_form_of(finding));
        is_form && outcome.equals(&outcomes[0])
    };
    if !outcomes.iter().all(is_same) {
        return Err(NotShrunk::Differs);
    }
    Ok(outcomes.swap_remove(0))
}

/// Gives the scenario a title and a description of its run.
fn describe(system: &System, scenario: &mut Scenario, outcome: &Outcome) {
    let explanation = Explanation::of(system, scenario, outcome);
    scenario.description = explanation.sentences();
    scenario.title = explanation.title;
}

fn simplify(
    name: &'static str,
    candidates: impl for<'a> Fn(&'a Scenario) -> Candidates<'a, Scenario> + 'static,
) -> Pass<Scenario> {
    Pass { name, way: Way::Simplify(Box::new(candidates)) }
}

fn thin(
    name: &'static str,
    length: fn(&Scenario) -> usize,
    without: impl Fn(&Scenario, std::ops::Range<usize>) -> Option<Scenario> + 'static,
) -> Pass<Scenario> {
    Pass { name, way: Way::Thin { length, without: Box::new(without) } }
}

fn steps() -> Pass<Scenario> {
    thin("steps", |scenario| scenario.steps.len(), remove::steps)
}

fn packet_faults() -> Pass<Scenario> {
    thin("packet faults", |scenario| scenario.packet_faults.len(), remove::packet_faults)
}

fn clients() -> Pass<Scenario> {
    thin(CLIENTS, client_count, remove::clients)
}

/// The passes without those that change what the test fixes.
fn allowed(system: &System, mut passes: Vec<Pass<Scenario>>) -> Vec<Pass<Scenario>> {
    let Overrides { replicas, clients, .. } = system.fixed();
    passes.retain(|pass| {
        (replicas.is_none() || !pass.name.starts_with(REPLICAS))
            && (clients.is_none() || !pass.name.starts_with(CLIENTS))
    });
    passes
}

fn client_count(scenario: &Scenario) -> usize {
    scenario.cluster.clients().into()
}

/// Passes while steps wait for events, and packets are lost by chance.
fn while_by_chance(system: &System) -> Vec<Pass<Scenario>> {
    let system = system.clone();
    vec![
        simplify("steps that never happened", move |scenario| recorded::fired(&system, scenario)),
        steps(),
        simplify("no random faults", simplify::calm),
        simplify(REPLICAS, remove::some_servers),
        clients(),
        simplify("smaller cluster", simplify::smaller_cluster),
        simplify("requests", simplify::fewer_requests),
        simplify("earlier events", simplify::earlier),
        simplify("default values", simplify::defaults),
        simplify("plain workload", simplify::plain_workload),
        simplify("duration", simplify::shorter_run),
    ]
}

/// Passes that replace chance by lists of packet faults, of times, and of requests.
fn chance_to_lists(system: &System) -> Vec<Pass<Scenario>> {
    let (one, two, three) = (system.clone(), system.clone(), system.clone());
    vec![
        simplify("packet faults listed", move |scenario| recorded::packet_faults(&one, scenario)),
        simplify("times listed", move |scenario| recorded::times(&two, scenario)),
        simplify("requests listed", move |scenario| recorded::requests(&three, scenario)),
    ]
}

/// Passes while each step has its time, and each lost packet its name.
fn while_by_lists(system: &System) -> Vec<Pass<Scenario>> {
    let (one, two) = (system.clone(), system.clone());
    vec![
        thin("requests, renumbered", renumber::request_count, move |scenario, part| {
            renumber::without_requests(&one, scenario, part)
        }),
        packet_faults(),
        steps(),
        clients(),
        thin("clients, renumbered", client_count, move |scenario, part| {
            renumber::without_clients(&two, scenario, part)
        }),
        simplify("smaller cluster", simplify::smaller_cluster),
        simplify("requests", simplify::fewer_requests),
        simplify(REPLICAS, remove::some_servers),
        simplify("no random faults", simplify::calm),
        simplify("plain workload", simplify::plain_workload),
        simplify("slow disks by name", simplify::slow_disk_by_name),
        simplify("even latencies", simplify::even),
        simplify("single nodes", simplify::single_nodes),
        simplify("duration", simplify::shorter_run),
        simplify("no late requests", simplify::without_late_requests),
        simplify("packet faults, other seeds", remove::fates_reseeded),
        simplify("steps, other seeds", remove::steps_reseeded),
        simplify("clients, other seeds", remove::clients_reseeded),
    ]
}

/// The order of passes for programs, whose runs are slow. Their failures depend on the moment of a
/// request, which other seeds rarely hit again. So lists come first, and other seeds last.
fn reduce_programs(system: &System, search: &mut Search<'_, SameFailure>) {
    let (one, two, three) = (system.clone(), system.clone(), system.clone());
    search.reduce_once(&[
        simplify("steps that never happened", move |scenario| recorded::fired(&one, scenario)),
        simplify("no random faults", simplify::calm),
    ]);
    search.reduce_once(&chance_to_lists(system));
    // Most failures need one fault and the requests in their evidence. A few runs test that guess,
    // and make all later ones short.
    search.reduce_once(&[
        simplify("times alone", |scenario| Box::new(shortcuts::times_alone(scenario).take(1))),
        simplify("requests of the evidence", move |scenario| recorded::evidence(&three, scenario)),
        simplify("plain power losses", shortcuts::plain_power_losses),
        simplify("one fault", shortcuts::one_fault),
    ]);
    let cheap = vec![
        simplify("times alone", shortcuts::times_alone),
        simplify("last steps", shortcuts::without_end),
        simplify("duration", simplify::shorter_run),
        thin("faults", remove::fault_count, remove::faults),
        // Before requests go: faults that fill a log would have to stay in their place.
        simplify("a request after a fault", shortcuts::request_after_fault),
        thin("requests, renumbered", renumber::request_count, move |scenario, part| {
            renumber::without_requests(&two, scenario, part)
        }),
        packet_faults(),
        simplify("even latencies", simplify::even),
        simplify("no random faults", simplify::calm),
        simplify("faults, other servers", shortcuts::other_servers),
        clients(),
        simplify("plain workload", simplify::plain_workload),
        simplify("sides by name", simplify::named_sides),
        simplify("smaller cluster", simplify::smaller_cluster),
    ];
    let run_cost = system.run_cost();
    let costly = vec![
        simplify(REPLICAS, remove::some_servers),
        simplify("requests", simplify::fewer_requests),
        simplify("no late requests", simplify::without_late_requests),
        simplify("pairs of steps", shortcuts::without_pairs),
        simplify("slow disks by name", simplify::slow_disk_by_name),
        simplify("single nodes", simplify::single_nodes),
        simplify("steps, other seeds", move |scenario| shortcuts::other_seeds(scenario, run_cost)),
    ];
    let (cheap, costly) = (allowed(system, cheap), allowed(system, costly));
    search.reduce(&cheap);
    while costly.chunks(1).any(|pass| search.reduce_once(pass)) {
        search.reduce(&cheap);
    }
}

/// Passes for a scenario from which nothing can be removed.
fn last_passes() -> Vec<Pass<Scenario>> {
    vec![
        steps(),
        packet_faults(),
        simplify("shorter faults", simplify::shorter_faults),
        simplify("earlier events", simplify::earlier),
    ]
}
