//! The search through the thread schedules of a suite or a server.
//!
//! No single tactic finds all race conditions, so consecutive seeds take turns. Random schedules
//! reorder the threads that are ready together, and find races that need several preemptions. A
//! *hold* lets time pass, so it also finds those with a thread that sleeps or has yet to start.
//!
//! The candidates for preemption are *sites*, which a few earlier runs have found: instructions at
//! shared memory and locks, and *activations*, where threads start, wake up or leave the kernel.

use std::cmp::Reverse;

use protosim_cluster::config::{Config, Faults};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::Draw;
use protosim_engine::engine::{NodeSet, Seed, Span, Time};
use protosim_engine::faults::{Fault, Selector, Step};
use protosim_engine::scenario::Action;
use protosim_linux::{CodeLocation, Sharing, Site};

use super::plan::{EVEN_PPM, Plan, small};
use super::sites::{INTERPRETER_SPAN, STREAM, TIMES, weight};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Tactic {
    /// A thread gets a new priority at each site.
    Priorities,
    /// Each thread passes the sites at its own rate.
    RandomWalk,
    /// One thread is held at a site, and the others pass it.
    HoldOne,
    /// All threads are held at a site, so none can finish what the first one has begun.
    HoldAll,
    /// A thread is late when it starts or wakes up, and others are late at system calls.
    Late,
    /// One thread is held for longer than the test's own sleeps and timeouts.
    Starve,
    /// One thread is held for longer than the test's own sleeps and timeouts, at an access to
    /// shared memory that a sleeping thread may change when it wakes up.
    AwaitSleeper,
}

/// This many consecutive schedules of a test try each tactic at least once.
pub const SUITE_ROUND_LENGTH: usize = 7;

/// The lengths are primes, because seeds also take turns among the kinds of `--only-faults`.
const SUITE_ROUND: [Tactic; SUITE_ROUND_LENGTH] = [
    Tactic::Priorities,
    Tactic::HoldAll,
    Tactic::RandomWalk,
    Tactic::HoldOne,
    Tactic::Late,
    Tactic::RandomWalk,
    Tactic::Starve,
];
/// Threads that sleep are seldom ready together, so their order matters less.
const SLEEPY_ROUND: [Tactic; SUITE_ROUND_LENGTH] = [
    Tactic::Priorities,
    Tactic::HoldAll,
    Tactic::RandomWalk,
    Tactic::HoldOne,
    Tactic::Late,
    Tactic::AwaitSleeper,
    Tactic::Starve,
];
const SERVER_ROUND: [Tactic; 5] =
    [Tactic::HoldAll, Tactic::Priorities, Tactic::HoldOne, Tactic::HoldAll, Tactic::RandomWalk];

/// The numbers of preemption points in a schedule. Fewer points make each order of them likelier.
const POINT_COUNTS: [usize; 4] = [4, 8, 16, 64];

/// The share of schedules without the sites at which no sharing was seen.
const SHARED_ONLY_PPM: u32 = 800_000;

/// A tour visits all sites within this many rounds, unless a run would need too many holds for that.
const TOUR_ROUNDS: usize = 8;
const HOLDS_MAX: usize = 12;

/// The share of seeds that ignore libraries. The others matter because an optimizer inlines the
/// user's code into generic functions.
const OWN_CODE_PPM: u32 = 750_000;

/// Holding all threads is of little use once one of them has passed.
const ALL_FROM_FIRST_PPM: u32 = 900_000;

const SHORTEST_HOLD: Span = Span::from_ms(1);

/// The tactic of a seed, and the number of its round.
fn turn(seed: Seed, round: &[Tactic]) -> (Tactic, u64) {
    let length = round.len() as u64;
    (round[small(seed.number() % length) as usize], seed.number() / length)
}

/// The sites with evidence of sharing, or all if none has any.
fn shared<'a>(sites: &[&'a Site]) -> Vec<&'a Site> {
    let mut shared = sites.to_vec();
    shared.retain(|site| site.sharing > Sharing::Possible);
    if shared.is_empty() { sites.to_vec() } else { shared }
}

/// A thread that stops inside of an interpreter keeps its lock.
fn is_compiled(site: &&Site) -> bool {
    site.sharing != Sharing::Interpreter
}

/// The sites of one round of a tour through all of them.
fn tour<'a>(sites: &[&'a Site], tactic: Tactic, round: u64) -> Vec<&'a Site> {
    let mut sites = shared(sites);
    if tactic == Tactic::HoldAll && sites.iter().any(|site| site.threads > 1) {
        sites.retain(|site| site.threads > 1);
    }
    let rounds = sites.len().clamp(1, TOUR_ROUNDS).max(sites.len().div_ceil(HOLDS_MAX));
    // One hold can hide the race of a later one, so each tour combines the sites differently.
    Seed::new(round / rounds as u64).stream("tour").shuffle(&mut sites);
    let first = small(round % rounds as u64) as usize;
    sites.into_iter().skip(first).step_by(rounds).collect()
}

/// The longest time for which a thread of a suite is held. The suite must be able to finish in time.
pub(crate) fn longest_starvation(config: &Config) -> Span {
    config.faults.max_delay.min(config.drain_timeout().percent(25))
}

/// Gives a schedule to each suite that has concurrent threads. Returns the machines on which further
/// delays would spoil it.
pub(crate) fn schedule_suites(draw: &Draw<'_>, scenario: &mut Scenario) -> NodeSet {
    Plan::new(draw.config, scenario, STREAM).search_suites(draw, scenario)
}

impl Plan<'_> {
    pub(super) fn search_suites(&mut self, draw: &Draw<'_>, scenario: &mut Scenario) -> NodeSet {
        let mut ordered = NodeSet::EMPTY;
        let nodes = self.names.servers + self.names.clients;
        for client in self.config.scheduled_clients().filter(|client| client.number() < nodes) {
            let sites =
                draw.study.sites().iter().filter(|site| site.machines.contains(&client.number()));
            let (activations, code): (Vec<_>, Vec<_>) =
                sites.partition(|site| matches!(site.location, CodeLocation::Activation(_)));
            if activations.is_empty() {
                continue;
            }
            let node = self.names.name(client);
            let round = if draw.study.has_long_sleeps() { &SLEEPY_ROUND } else { &SUITE_ROUND };
            let turn = turn(scenario.seed, round);
            if self.search_suite(turn, &node, &code, &activations) != Tactic::Late {
                ordered.insert(client);
            }
        }
        if !self.steps.is_empty() {
            scenario.duration = scenario.duration.max(self.config.drain_timeout());
        }
        scenario.steps.extend(self.steps.drain(..).map(|step| step.map(Action::Fault)));
        ordered
    }

    fn search_suite(
        &mut self,
        turn: (Tactic, u64),
        node: &Selector,
        code: &[&Site],
        activations: &[&Site],
    ) -> Tactic {
        let code = self.candidates(code);
        let starvation = longest_starvation(self.config);
        let (tactic, round) = match turn {
            (Tactic::AwaitSleeper, round) if !code.iter().any(is_compiled) => {
                (Tactic::RandomWalk, round)
            }
            (Tactic::HoldOne | Tactic::HoldAll, round) if code.is_empty() => (Tactic::Late, round),
            other => other,
        };
        self.schedule(node, tactic, &code);
        match tactic {
            Tactic::Priorities | Tactic::RandomWalk => {}
            Tactic::HoldOne | Tactic::HoldAll => {
                let sites = tour(&code, tactic, round);
                // Together, the holds must not look like a starvation.
                let longest = Faults::ORDINARY_DELAY.as_ns() / sites.len() as u64;
                for site in sites {
                    let span = self.stream.magnitude(SHORTEST_HOLD.as_ns(), longest);
                    self.hold(node, tactic, site, Span::from_ns(span), 1);
                }
            }
            Tactic::Late => {
                let site = *self.stream.pick(activations);
                let span =
                    self.stream.magnitude(SHORTEST_HOLD.as_ns(), Faults::ORDINARY_DELAY.as_ns());
                self.hold(node, tactic, site, Span::from_ns(span), 1);
            }
            Tactic::Starve => {
                let mut sites = activations.to_vec();
                if !code.is_empty() {
                    sites.push(*self.stream.pick(&tour(&code, tactic, round)));
                }
                let site = *self.stream.pick(&sites);
                // The longest hold outlasts the most timers, and the shrinker finds what is needed.
                let span = starvation.percent(*self.stream.pick(&[10, 100, 100]));
                self.hold(node, tactic, site, span, 1);
            }
            Tactic::AwaitSleeper => {
                let compiled = Vec::from_iter(code.into_iter().filter(is_compiled));
                let site = *self.stream.pick(&tour(&compiled, tactic, round));
                self.hold(node, tactic, site, starvation, 1);
            }
        }
        tactic
    }

    /// A server repeats its work, so its holds repeat too. Each is too short to be suspected.
    pub(super) fn search_server(&mut self, seed: Seed, node: &Selector, sites: &[&Site]) {
        let sites = self.candidates(sites);
        let (tactic, round) = turn(seed, &SERVER_ROUND);
        if matches!(tactic, Tactic::Priorities | Tactic::RandomWalk) {
            return self.schedule(node, tactic, &sites);
        }
        // Bytecode has no sites to hold a thread at. Only a schedule preempts it.
        if sites.iter().all(|site| matches!(site.location, CodeLocation::Activation(_))) {
            self.schedule(node, tactic, &sites);
        }
        let timeout = self.config.timeout.as_ns();
        for site in tour(&sites, tactic, round) {
            let span = Span::from_ns(self.stream.magnitude(timeout / 200, timeout / 3));
            self.hold(node, tactic, site, span, TIMES);
        }
    }

    /// The sites among which this seed chooses.
    fn candidates<'a>(&mut self, sites: &[&'a Site]) -> Vec<&'a Site> {
        let has_own = sites.iter().any(|site| site.is_own && site.sharing > Sharing::Possible);
        let skips_libraries = self.stream.chance_ppm(OWN_CODE_PPM) && has_own;
        let mut sites = sites.to_vec();
        sites.retain(|site| site.sharing > Sharing::Private && (site.is_own || !skips_libraries));
        sites
    }

    /// Adds a random schedule. Beside the holds of a tour, it preempts only at system calls.
    fn schedule(&mut self, node: &Selector, tactic: Tactic, sites: &[&Site]) {
        let (points, random_walk) = match tactic {
            Tactic::Priorities | Tactic::RandomWalk => {
                (self.points(sites), tactic == Tactic::RandomWalk)
            }
            Tactic::Late | Tactic::Starve => (self.points(sites), self.stream.chance_ppm(EVEN_PPM)),
            Tactic::HoldOne | Tactic::HoldAll | Tactic::AwaitSleeper => {
                (Vec::new(), self.stream.chance_ppm(EVEN_PPM))
            }
        };
        let fault = Fault::Schedule { node: node.clone(), points, random_walk };
        self.steps.push(Step::at(Time::ZERO, fault));
    }

    /// Draws sites by their weights. A race has two sides, so those that share memory with the
    /// first one come next.
    fn points(&mut self, sites: &[&Site]) -> Vec<String> {
        let mut sites =
            if self.stream.chance_ppm(SHARED_ONLY_PPM) { shared(sites) } else { sites.to_vec() };
        // No other thread could run there, and the kernel has better points for Python.
        sites.retain(is_compiled);
        sites.sort_by_cached_key(|site| self.stream.below(1 << 32) / u64::from(weight(site)));
        let Some(&first) = sites.first() else { return Vec::new() };
        sites.sort_by_cached_key(|site| Reverse(site.shares_memory_with(first)));
        sites.truncate(*self.stream.pick(&POINT_COUNTS));
        sites.iter().map(|site| site.location.to_string()).collect()
    }

    fn hold(&mut self, node: &Selector, tactic: Tactic, site: &Site, span: Span, times: u32) {
        let all_threads = tactic == Tactic::HoldAll;
        let visits = u64::from(site.visits.max(1));
        // Many races concern the first use of something.
        let first_visit_ppm = if all_threads { ALL_FROM_FIRST_PPM } else { EVEN_PPM };
        let after = if let CodeLocation::Activation(_) = site.location {
            self.stream.below(visits)
        } else if self.stream.chance_ppm(first_visit_ppm) || visits == 1 {
            0
        } else {
            self.stream.magnitude(1, visits)
        };
        let least =
            if site.sharing == Sharing::Interpreter { INTERPRETER_SPAN } else { Span::ZERO };
        let fault = Fault::Stall {
            node: node.clone(),
            after: small(after),
            span: span.max(least),
            places: None,
            at: Some(site.location.to_string()),
            times,
            until_overtaken: false,
            all_threads,
        };
        self.steps.push(Step::at(Time::ZERO, fault));
    }
}
