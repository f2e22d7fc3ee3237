//! Shares out the time of a search among the tests of a suite.
//!
//! Breadth comes first. Each concurrent test gets its directed schedules, and then each one that can
//! afford it gets the rest of [`BASIC_SCHEDULES`]. After that, the test that has had the least time is
//! next. Its time counts less if it has threads, if those still meet in new ways, and if it is near
//! changed code. A test with nothing to vary gets one calm run, which shows whether it passes alone.
//!
//! Tests with several nodes are often the costliest ones, and the likeliest to fail. They get a fixed
//! share of the time before all others, so that many cheap tests cannot crowd them out.
//!
//! Cheap tests run in [`batches`] where their runner allows that. Otherwise a thread stays with its
//! test for a *visit* of several runs, which share a snapshot.
//!
//! The order depends on measured times, but each run is a function of its scenario.

mod batches;
mod entry;
mod novelty;
mod site_tour;
#[cfg(test)]
mod tests;

use std::ops::Range;

use protosim_cluster::suite::{
    CalmResult, Omission, TestEffort, TestProfile, Variation, is_part_of,
};
use protosim_engine::engine::{Seed, Span};
use protosim_search::SiteHolds;
use protosim_search::nemesis::SUITE_ROUND_LENGTH;
use tracing::debug;

use self::batches::Batches;
pub(crate) use self::batches::{Batch, Seat, SeatResult};
use self::entry::SLOWDOWN;
pub(crate) use self::entry::{Entry, Priority};
use self::novelty::Novelty;
use self::site_tour::SiteTour;

/// Consecutive seeds take turns among this many tactics.
const ROUND: u64 = SUITE_ROUND_LENGTH as u64;

/// The number of basic schedules, which find most race conditions of a small test.
pub(crate) const BASIC_SCHEDULES: u64 = TestProfile::DIRECTED_SCHEDULES + 3 * ROUND;

/// Only these directed schedules are urgent for a sequential test. They have an extreme first draw,
/// and a tick between any two readings of the clock.
const SEQUENTIAL_DIRECTED: u64 = 2;

/// The number of directed schedules that are urgent for a test that has no timers and cannot afford
/// its basic schedules, such as a stress test.
///
/// These two schedules put the test's threads in opposite orders. The other directed schedules aim
/// at timers.
const UNTIMED_DIRECTED: u64 = 2;

/// Each test with nodes gets this many before any gets more. The later ones outlast the timeouts of most
/// clusters, and explaining all those failures would keep the other tests waiting.
const FIRST_DIRECTED_OF_NODES: u64 = 2;

/// Sequential tests wait until the concurrent ones have had this many directed schedules.
const CONCURRENT_HEAD_START: u64 = 2;

/// A shorter visit would spend too much on its snapshot.
const MIN_VISIT: Span = Span::from_ms(400);

/// A test may take this many equal shares for its basic schedules, and for one run.
const ALLOWED_SHARES: u64 = 3;
const MIN_ALLOWANCE: Span = Span::from_secs(2);

/// While cheap tests wait for their basic schedules, the directed schedules of costly tests get one in
/// this many seconds.
const COSTLY_PERIOD: u64 = 2;

/// Tests with several nodes come first, as long as they have had at most this share of the time.
const NODES_PERCENT: u64 = 60;

/// The whole suite gets one in this many seconds.
const SUITE_PERIOD: u64 = 5;

/// The first runs of the whole suite get one in this many seconds, once the concurrent tests have
/// their basic schedules.
const FIRST_SUITE_PERIOD: u64 = 3;

/// How many runs of the whole suite count as its first runs. They include each special date.
pub(crate) const FIRST_SUITE_RUNS: u64 = 36;

/// This many runs of the whole suite reverse the order and change the circumstances. They need not
/// wait for their share.
const URGENT_SUITE_RUNS: u64 = 2;

/// The urgent runs of the whole suite even precede all tests, if they fit into one in this many
/// seconds of the whole search.
const CHEAP_SUITE_PERIOD: u64 = 20;

/// How much a search may do.
#[derive(Clone, Debug)]
pub(crate) enum Budget {
    /// The time of all threads together, in nanoseconds.
    Time(u64),
    /// Each test gets the schedules with these numbers, whatever they cost.
    Schedules(Range<u64>),
}

/// The place of some work in the queue. Lower ones are first, and so are earlier fields.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Suite,
    Suspect,
    Date,
    Directed {
        threads: usize,
        priority: Priority,
        round: u64,
        has_no_rivals: bool,
    },
    UrgentDate,
    Costly(CostlyRank),
    Basic {
        threads: usize,
        visits: u64,
        priority: Priority,
        next: u64,
        is_single_threaded: bool,
    },
    UrgentSuite,
    /// A costly test whose share of the time is used up for now.
    LateCostly(CostlyRank),
    Alone(Priority),
    FirstSuite,
    Sequential {
        threads: usize,
        priority: Priority,
        next: u64,
    },
    Fair {
        threads: usize,
        weighted_ns: u64,
    },
    LoneDate,
    LoneSuite,
}

/// The place of a costly test that awaits a directed schedule.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct CostlyRank {
    threads: usize,
    priority: Priority,
    next: u64,
    has_no_rivals: bool,
    run_ns: u64,
}

/// The consecutive runs of one thread for one test.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Visit {
    index: usize,
    runs: u64,
    spent_ns: u64,
    /// The most runs that the visit has.
    length: u64,
    is_costly: bool,
}

/// What a thread does next.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "each thread has only one")]
pub(crate) enum Work {
    Turn(Turn),
    Batch(Batch),
}

/// One run of one test, or of the whole suite.
#[derive(Clone, Debug)]
pub(crate) struct Turn {
    /// The turn's test, as it was before the turn.
    pub(crate) entry: Entry,
    /// The place of that test in the queue.
    pub(crate) index: usize,
    schedule: u64,
    /// The run's seed.
    pub(crate) seed: Seed,
    /// When the turn must give way to the other tests.
    pub(crate) time_limit: Option<Span>,
}

/// What a turn has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TurnResult {
    /// The test has passed.
    Passed,
    /// The test has failed, or has no verdict.
    Failed {
        /// Whether any run of the test has passed.
        passes_alone: bool,
    },
    /// The test fails whenever it runs on its own.
    NeedsOthers,
    /// The run has reached its time limit.
    Overran,
    /// The search has ended first.
    Cancelled,
}

/// The real time of a turn, in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TurnTime {
    pub(crate) run_ns: u64,
    /// What the turn has needed besides its run, such as a survey.
    pub(crate) overhead_ns: u64,
}

/// The tests of one search.
#[derive(Debug)]
pub(crate) struct TestQueue {
    entries: Vec<Entry>,
    /// One for each entry.
    novelty: Vec<Novelty>,
    site_tour: SiteTour,
    /// `None` if each test must run alone.
    batches: Option<Batches>,
    budget: Budget,
    allowance_ns: u64,
    has_concurrent_tests: bool,
    spent_ns: u64,
    /// The part of that time for the directed schedules of costly tests.
    costly_ns: u64,
    /// The number of threads that share the budget.
    pub(crate) threads: u64,
    /// The time that a run needs to start the test runner from scratch, as it must for a date.
    pub(crate) boot_ns: u64,
    /// The most runs of any test.
    pub(crate) max_runs: u64,
    /// The most runs of the whole suite if none of its tests is left to search.
    pub(crate) max_lone_runs: u64,
}

impl TestQueue {
    /// Creates a queue. Of tests that are equal otherwise, the earlier one is first. They run in
    /// batches only if their runner `allows_batches`, and if the budget is a time.
    pub(crate) fn new(entries: Vec<Entry>, budget: Budget, allows_batches: bool) -> Self {
        let is_costly = |entry: &&Entry| entry.name.is_some() && !entry.is_sequential();
        let mut costs: Vec<_> = entries.iter().filter(is_costly).map(Entry::alone_ns).collect();
        costs.sort_unstable();
        let shares = costs.len().max(1) as u64;
        let allowance_ns = match budget {
            Budget::Time(ns) => (ns / shares).saturating_mul(ALLOWED_SHARES),
            Budget::Schedules(_) => u64::MAX,
        };
        // However large the suite is, a typical test is affordable, so that searches take turns.
        let median_ns = costs.get(costs.len().saturating_sub(1) / 2).copied().unwrap_or_default();
        let allowance_ns = allowance_ns.max(MIN_ALLOWANCE.as_ns()).max(BASIC_SCHEDULES * median_ns);
        Self {
            has_concurrent_tests: entries.iter().any(|entry| entry.profile.is_concurrent()),
            novelty: vec![Novelty::default(); entries.len()],
            site_tour: SiteTour::default(),
            batches: (allows_batches && matches!(budget, Budget::Time(_))).then(Batches::default),
            entries,
            budget,
            allowance_ns,
            spent_ns: 0,
            costly_ns: 0,
            threads: 1,
            boot_ns: 0,
            max_runs: u64::MAX,
            max_lone_runs: u64::MAX,
        }
    }

    /// The next work of a thread, which continues its `visit`, begins another one, or is a batch.
    pub(crate) fn take(&mut self, visit: &mut Option<Visit>) -> Option<Work> {
        visit.take_if(|visit| self.is_over(visit));
        if visit.is_none() {
            let best = self.candidates().into_iter().min();
            let date = self.rank_of_date();
            if date.is_some_and(|date| best.as_ref().is_none_or(|(rank, _)| date < *rank)) {
                return self.take_batch(true).map(Work::Batch);
            }
            let (rank, index) = best?;
            if self.is_batched(&self.entries[index], &rank)
                && let Some(batch) = self.take_batch(false)
            {
                return Some(Work::Batch(batch));
            }
            *visit = Some(self.begin_visit(index, &rank));
        }

        let index = visit.as_ref()?.index;
        let entry = &mut self.entries[index];
        let may_retry = entry.has_basic_schedules();
        let next = if entry.is_plain { 0 } else { entry.next };
        let schedule = entry.overrun.take_if(|_| may_retry).unwrap_or(next);
        Some(Work::Turn(self.turn(index, schedule)))
    }

    /// The rank and the index of each test that may run next.
    fn candidates(&self) -> Vec<(Rank, usize)> {
        let ranks = self.entries.iter().map(|entry| self.rank(entry));
        let mut all = Vec::from_iter(ranks.zip(0..).filter_map(|(rank, at)| Some((rank?, at))));
        let Budget::Time(budget_ns) = self.budget else { return all };

        let with_nodes = self.entries.iter().filter(|entry| entry.profile.has_nodes());
        let nodes_ns: u64 = with_nodes.map(Entry::spent_ns).sum();
        if nodes_ns * 100 > self.spent_ns * NODES_PERCENT {
            return all;
        }
        let is_preferred = |entry: &Entry| {
            entry.profile.has_nodes() && self.ends_in_time(self.run_ns(entry), budget_ns)
        };
        let preferred =
            all.iter().map(|(_, at)| &self.entries[*at]).filter(|own| is_preferred(own));
        let Some(fewest_runs) = preferred.map(|entry| entry.begun).min() else { return all };
        all.retain(|(rank, at)| {
            // Breadth still comes before depth.
            let is_overdue =
                matches!(rank, Rank::Directed { .. }) && fewest_runs >= BASIC_SCHEDULES;
            *rank <= Rank::Suspect || is_overdue || is_preferred(&self.entries[*at])
        });
        all
    }

    /// Begins the run of one test alone, whatever its place in the queue.
    pub(crate) fn turn(&mut self, index: usize, schedule: u64) -> Turn {
        let entry = &mut self.entries[index];
        let limit_ns = match self.budget {
            Budget::Schedules(_) => None,
            // A run of the whole suite that gets stuck leaves the other half to the tests.
            Budget::Time(ns) if entry.name.is_none() => Some(ns / 2),
            // After an overrun the limit doubles, so a run that polls forever is reported in the
            // end.
            Budget::Time(_) => Some(self.allowance_ns.max(entry.spent_ns() + 2 * entry.alone_ns())),
        };
        let seed = entry.profile.seed(schedule);
        let time_limit = limit_ns.map(Span::from_ns);
        let turn = Turn { entry: entry.clone(), index, schedule, seed, time_limit };
        if schedule == entry.next {
            entry.advance_past(schedule);
        }
        entry.begun += 1;
        entry.threads += 1;
        turn
    }

    fn begin_visit(&mut self, index: usize, rank: &Rank) -> Visit {
        let entry = &mut self.entries[index];
        let is_costly = matches!(rank, Rank::Costly(_) | Rank::LateCostly(_));
        let length = if entry.name.is_none() || is_costly || matches!(rank, Rank::Alone(_)) {
            1
        } else if let Rank::Directed { .. } = rank {
            let is_first = entry.profile.has_nodes() && entry.next <= FIRST_DIRECTED_OF_NODES;
            let last =
                if is_first { FIRST_DIRECTED_OF_NODES } else { TestProfile::DIRECTED_SCHEDULES };
            last + 1 - entry.next
        } else {
            u64::MAX
        };
        entry.visits += u64::from(length == u64::MAX);
        Visit { index, runs: 0, spent_ns: 0, length, is_costly }
    }

    fn is_over(&self, visit: &Visit) -> bool {
        let entry = &self.entries[visit.index];
        let is_long =
            visit.spent_ns >= MIN_VISIT.as_ns() || matches!(self.budget, Budget::Schedules(_));
        !self.has_runs_left(entry)
            || visit.runs == visit.length
            || entry.begun == entry.basic_schedules()
            || visit.runs.is_multiple_of(ROUND) && is_long
            || visit.spent_ns >= self.allowance_ns / ALLOWED_SHARES
    }

    fn has_runs_left(&self, entry: &Entry) -> bool {
        match &self.budget {
            _ if entry.is_plain => entry.begun < entry.limit,
            Budget::Time(_) => entry.begun < entry.limit.min(self.max_runs),
            Budget::Schedules(range) if entry.is_pair => {
                entry.begun < entry.limit.min(range.end - range.start)
            }
            Budget::Schedules(range) => entry.limit > 0 && entry.next < range.end,
        }
    }

    /// Whether a test with this rank gets its turn in a batch, if it finds company.
    fn is_batched(&self, entry: &Entry, rank: &Rank) -> bool {
        self.batches.is_some() && entry.prefers_batch() && !matches!(rank, Rank::Alone(_))
    }

    /// The expected time of the next schedule of a test.
    fn run_ns(&self, entry: &Entry) -> u64 {
        if self.batches.is_some() && entry.prefers_batch() {
            entry.batched_ns()
        } else {
            entry.alone_ns()
        }
    }

    fn rank(&self, entry: &Entry) -> Option<Rank> {
        if !self.has_runs_left(entry) {
            return None;
        }
        if let Some(rank) = self.rank_of_directed(entry) {
            return Some(rank);
        }
        if entry.is_plain || entry.is_sequential_test() && entry.alone.ns == 0 && entry.threads == 0
        {
            return Some(Rank::Alone(entry.priority));
        }
        let Entry { threads, visits, priority, .. } = *entry;
        let next = entry.progress();
        let is_single_threaded = !entry.profile.uses.contains(&Variation::Threads);
        let basic = Rank::Basic { threads, visits, priority, next, is_single_threaded };
        let Budget::Time(budget_ns) = self.budget else {
            return Some(if entry.name.is_some() { basic } else { Rank::LoneSuite });
        };
        if entry.name.is_none() {
            return self.rank_of_suite(entry, budget_ns);
        }
        if priority == Priority::Suspect && visits == 0 {
            return Some(Rank::Suspect);
        }
        if entry.begun < entry.basic_schedules() && self.can_afford(entry) {
            return Some(if entry.is_sequential() {
                Rank::Sequential { threads, priority, next }
            } else {
                basic
            });
        }
        // So far, it has only run in batches.
        if entry.batched.runs > 0 && entry.alone.ns == 0 && threads == 0 {
            return Some(Rank::Alone(priority));
        }
        let weighted_ns = (entry.spent_ns() + self.run_ns(entry)) * entry.weight();
        Some(Rank::Fair { threads, weighted_ns })
    }

    /// `None` unless the test awaits a directed schedule, and that can be expected to end in time.
    fn rank_of_directed(&self, entry: &Entry) -> Option<Rank> {
        let Budget::Time(budget_ns) = self.budget else { return None };
        let run_ns = self.run_ns(entry);
        let may_not_end = entry.profile.result == CalmResult::Stopped || entry.overrun.is_some();
        if !entry.awaits_directed() || may_not_end || entry.priority == Priority::Suspect {
            return None;
        }
        if entry.is_sequential() && entry.next > SEQUENTIAL_DIRECTED {
            return None;
        }
        let has_timers = entry.profile.uses.contains(&Variation::Timers);
        if !has_timers && entry.next > UNTIMED_DIRECTED && !self.can_afford(entry) {
            return None;
        }
        // Only a plugin can direct random draws, and each test of Go counts as random.
        if entry.profile.uses == [Variation::Randomness].into() && self.batches.is_none() {
            return None;
        }
        let Entry { threads, priority, next, .. } = *entry;
        let has_no_rivals = !entry.profile.has_rivals();
        if TestProfile::DIRECTED_SCHEDULES * run_ns <= self.allowance_ns {
            let round = if entry.is_sequential() { next + CONCURRENT_HEAD_START } else { next };
            return Some(Rank::Directed { threads, priority, round, has_no_rivals });
        }
        if entry.is_sequential() || !self.ends_in_time(run_ns, budget_ns) {
            return None;
        }
        let rank = CostlyRank { threads, priority, next, has_no_rivals, run_ns };
        let is_due = self.costly_ns * COSTLY_PERIOD <= self.spent_ns;
        Some(if is_due { Rank::Costly(rank) } else { Rank::LateCostly(rank) })
    }

    fn rank_of_suite(&self, suite: &Entry, budget_ns: u64) -> Option<Rank> {
        let needed_ns = suite.spent_ns() + suite.alone_ns();
        let is_urgent = suite.begun < URGENT_SUITE_RUNS;
        let is_affordable = self.ends_in_time(suite.alone_ns(), budget_ns);
        // Its runs take turns, because only the first one shows what they cost.
        if suite.threads == 0 {
            // The basic schedules must not pay for an estimate that is too low.
            let margin = if suite.finished() == 0 { SLOWDOWN } else { 1 };
            if needed_ns * margin * SUITE_PERIOD <= self.spent_ns && is_affordable
                || is_urgent && needed_ns * CHEAP_SUITE_PERIOD <= budget_ns
            {
                return Some(Rank::Suite);
            }
            if is_urgent && is_affordable && needed_ns * FIRST_SUITE_PERIOD <= budget_ns {
                return Some(Rank::UrgentSuite);
            }
            let is_due = if self.has_concurrent_tests {
                needed_ns * FIRST_SUITE_PERIOD <= self.spent_ns
            } else {
                // Then it is the sequential tests that get that share.
                (self.spent_ns - suite.spent_ns()) * FIRST_SUITE_PERIOD >= self.spent_ns
            };
            if is_due && is_affordable && suite.begun < FIRST_SUITE_RUNS {
                return Some(Rank::FirstSuite);
            }
        }
        (is_affordable && suite.begun < self.max_lone_runs).then_some(Rank::LoneSuite)
    }

    /// Whether a run would end before the search. The other threads use their time meanwhile.
    const fn ends_in_time(&self, run_ns: u64, budget_ns: u64) -> bool {
        self.spent_ns + self.threads * run_ns <= budget_ns
    }

    fn can_afford(&self, entry: &Entry) -> bool {
        let left = entry.basic_schedules().saturating_sub(entry.begun);
        entry.spent_ns() - entry.overhead_ns + left * self.run_ns(entry) <= self.allowance_ns
    }

    /// Takes the result of a turn, which may belong to a `visit`.
    pub(crate) fn finish(
        &mut self,
        visit: Option<&mut Visit>,
        turn: &Turn,
        result: TurnResult,
        TurnTime { run_ns, overhead_ns }: TurnTime,
    ) {
        if let Some(visit) = visit {
            visit.runs += 1;
            visit.spent_ns += run_ns;
            self.costly_ns += if visit.is_costly { run_ns } else { 0 };
        }
        self.spent_ns += run_ns + overhead_ns;
        let entry = &mut self.entries[turn.index];
        debug!(turn.schedule, ?result, run_ns, overhead_ns, test = entry.name, "ran a turn");
        entry.threads -= 1;
        entry.alone.ns += run_ns;
        entry.overhead_ns += overhead_ns;
        entry.fits_batch &= matches!(result, TurnResult::Passed | TurnResult::Cancelled);
        let unfinished = Omission::Unfinished(turn.seed.number());
        if result != TurnResult::Cancelled {
            entry.omission.take_if(|why| *why == unfinished);
        }
        match result {
            TurnResult::Passed => {
                entry.alone.runs += 1;
                entry.passes_alone = Some(true);
            }
            TurnResult::Failed { passes_alone } => {
                entry.alone.runs += 1;
                entry.passes_alone = entry.passes_alone.max(Some(passes_alone));
                if entry.name.is_some() && !passes_alone {
                    entry.limit = entry.limit.min(BASIC_SCHEDULES);
                }
            }
            TurnResult::NeedsOthers => {
                entry.omission = Some(Omission::NeedsOthers);
                entry.limit = 0;
            }
            TurnResult::Overran => {
                entry.omission.get_or_insert(unfinished);
                entry.overrun.get_or_insert(turn.schedule);
            }
            // The next search begins with it.
            TurnResult::Cancelled => entry.next = entry.next.min(turn.schedule.max(1)),
        }
    }

    /// The time of all runs so far.
    pub(crate) const fn spent_ns(&self) -> u64 {
        self.spent_ns
    }

    /// Counts the time of a run that belongs to no test.
    pub(crate) const fn add_time(&mut self, wall_ns: u64) {
        self.spent_ns += wall_ns;
    }

    /// Counts the time of the experiments on a failure against the share of the entry at `index`.
    /// The experiments on a failure of the whole suite take dozens of suite runs.
    pub(crate) fn add_experiments(&mut self, index: Option<usize>, wall_ns: u64) {
        self.spent_ns += wall_ns;
        if let Some(index) = index {
            self.entries[index].overhead_ns += wall_ns;
        }
    }

    /// Notes whether a run of the test with this index, with holds at these `places`, has shown a new
    /// interleaving.
    pub(crate) fn note_interleavings(
        &mut self,
        index: usize,
        effort: &TestEffort,
        places: &[String],
    ) {
        let is_new = self.novelty[index].add(&effort.switch_sites, places);
        let entry = &mut self.entries[index];
        entry.stale_runs = if is_new { 0 } else { entry.stale_runs + 1 };
    }

    /// Whether this turn may hold its test at any other of its sites, instead of the one that is next.
    pub(crate) fn may_move_hold(&self, turn: &Turn) -> bool {
        let Entry { name, is_pair, profile, next, .. } = &turn.entry;
        let is_of_test = name.is_some() && !is_pair && profile.is_concurrent();
        matches!(self.budget, Budget::Time(_)) && is_of_test && turn.schedule == *next
    }

    /// Gives a turn that is one of the `holds` of its test the one that the whole suite needs most.
    pub(crate) fn move_hold(&mut self, turn: &mut Turn, holds: &SiteHolds<'_>) {
        let Some(own) = holds.of_schedule(turn.schedule) else { return };
        self.site_tour.add(turn.index, holds.places(), holds.passes());
        if let Some(hold) = self.site_tour.choose(turn.index, own) {
            turn.schedule = holds.schedule(hold);
            turn.seed = turn.entry.profile.seed(turn.schedule);
        }
    }

    /// Whether a later schedule may take the place of this turn, if that holds its test elsewhere.
    pub(crate) fn may_replace(&self, turn: &Turn) -> bool {
        // The basic schedules are a tour through all places, and an overrun must be repeated.
        matches!(self.budget, Budget::Time(_))
            && turn.entry.has_basic_schedules()
            && !turn.entry.is_pair
            && turn.schedule == turn.entry.next
            && self.novelty[turn.index].has_preference()
    }

    /// The next turn of the same test instead of this one, if all its holds are at stale `places`.
    pub(crate) fn replace_if_stale(&mut self, turn: &Turn, places: &[String]) -> Option<Turn> {
        if !self.novelty[turn.index].are_stale(places) {
            return None;
        }
        let entry = &mut self.entries[turn.index];
        entry.begun -= 1;
        entry.threads -= 1;
        let next = entry.next;
        Some(self.turn(turn.index, next))
    }

    /// Notes that a turn has failed the command. A known failure or a warning must not end the
    /// search for others, and so does not count.
    pub(crate) fn add_failure(&mut self, turn: &Turn) {
        let entry = &mut self.entries[turn.index];
        entry.failure.get_or_insert(turn.schedule);
        // A concurrent test may have a race of its own, and still be the only way to a bug in the code.
        if entry.is_sequential_test() {
            entry.limit = entry.limit.min(BASIC_SCHEDULES);
        }
    }

    /// The next turn of a concurrent `test` that has failed in the whole suite, whatever its place in the
    /// queue. `None` once it has had its basic schedules.
    pub(crate) fn urgent_turn(&mut self, test: &str) -> Option<Turn> {
        let is_named = |entry: &Entry| entry.name.as_ref().is_some_and(|own| is_part_of(test, own));
        let index = self.entries.iter().position(is_named)?;
        let entry = &self.entries[index];
        let is_promising =
            entry.profile.is_concurrent() && entry.profile.result != CalmResult::Stopped;
        let is_due =
            self.has_runs_left(entry) && !entry.has_basic_schedules() && entry.omission.is_none();
        let next = entry.next;
        (is_promising && is_due).then(|| self.turn(index, next))
    }

    /// Moves a test to the front, because it has failed along with other tests.
    pub(crate) fn suspect(&mut self, test: &str) {
        let is_named =
            |entry: &&mut Entry| entry.name.as_ref().is_some_and(|own| is_part_of(test, own));
        if let Some(entry) = self.entries.iter_mut().find(is_named)
            && entry.priority != Priority::Suspect
        {
            entry.priority = Priority::Suspect;
            entry.fits_batch = false;
            if entry.omission.is_none() && (entry.begun == 0 || entry.is_plain) {
                entry.is_plain = false;
                entry.limit = entry.limit.max(BASIC_SCHEDULES);
            }
        }
    }

    /// Makes the next search begin with this schedule of the test with this index.
    pub(crate) fn postpone(&mut self, index: usize, schedule: u64) {
        self.entries[index].failure.get_or_insert(schedule);
    }

    /// How many pairs of tests have run together, and how many there are.
    pub(crate) fn pairs(&self) -> (usize, usize) {
        let pairs = || self.entries.iter().filter(|entry| entry.is_pair);
        (pairs().filter(|pair| pair.finished() > 0).count(), pairs().count())
    }

    /// The entries of all tests and of the whole suite, each with the reason why it has had no run, if
    /// it should have.
    pub(crate) fn entries(&self) -> Vec<Entry> {
        let mut entries = self.entries.clone();
        entries.retain(|entry| !entry.is_pair);
        let is_omitted =
            |entry: &Entry| entry.finished() == 0 && entry.limit > 0 && !entry.is_plain;
        for entry in entries.iter_mut().filter(|entry| is_omitted(entry)) {
            let reason =
                if self.can_afford(entry) { Omission::NoTime } else { Omission::TooCostly };
            entry.omission.get_or_insert(reason);
        }
        entries
    }
}
