//! Shares out the time of a search among the tests of a suite.
//!
//! First, each test that can afford it gets [`BASIC_SCHEDULES`]. Then the one that has had the
//! least time is next, so a costly test waits until the others have had as much as it needs. A
//! thread stays with its test for a *visit* of several runs, which share a snapshot. A test with
//! nothing to vary gets one calm run, which shows whether it passes on its own.
//!
//! The order depends on measured times, but each run is a function of its seed.

use std::ops::Range;

use protosim_cluster::suite::{CalmResult, Omission, TestProfile, Variation, is_part_of};
use protosim_engine::engine::{Seed, Span};
use protosim_search::nemesis::SUITE_ROUND_LENGTH;

/// Consecutive seeds take turns among this many tactics.
const ROUND: u64 = SUITE_ROUND_LENGTH as u64;

/// These find most race conditions of a small test.
pub(crate) const BASIC_SCHEDULES: u64 = 3 * ROUND;

/// A shorter visit would spend too much on its snapshot.
const MIN_VISIT: Span = Span::from_ms(400);

/// A test may take this many equal shares for its basic schedules, and for one run.
const ALLOWED_SHARES: u64 = 3;
const MIN_ALLOWANCE: Span = Span::from_secs(2);

/// The time of a test counts this many times if it has one thread, and so far fewer schedules.
const SINGLE_THREAD_WEIGHT: u64 = 4;

/// The same if it only uses the clock or random numbers.
const SEQUENTIAL_WEIGHT: u64 = 16;

/// The whole suite gets one in this many seconds.
const SUITE_PERIOD: u64 = 5;

/// The same for its first runs, once the concurrent tests have their basic schedules.
const FIRST_SUITE_PERIOD: u64 = 3;

/// Those runs include each special date.
pub(crate) const FIRST_SUITE_RUNS: u64 = 36;

/// This many reverse the order and change the circumstances. They need not wait for their share.
const URGENT_SUITE_RUNS: u64 = 2;

/// They even precede all tests, if they fit into one in this many seconds of the whole search.
const CHEAP_SUITE_PERIOD: u64 = 20;

/// A schedule makes a test about this much slower.
const SLOWDOWN: u64 = 2;

/// How much a search may do.
#[derive(Clone, Debug)]
pub(crate) enum Budget {
    /// The time of all threads together, in nanoseconds.
    Time(u64),
    /// Each test gets the schedules with these numbers, whatever they cost.
    Schedules(Range<u64>),
}

/// Why a test comes early. Lower ones are first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// It has failed in an earlier search, or along with the whole suite.
    Suspect,
    /// It is new, or its file has changed.
    Changed,
    /// Neither.
    Normal,
}

/// A test, or the whole suite, and what it has had.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    /// `None` for the whole suite.
    pub(crate) name: Option<String>,
    /// Its calm run.
    pub(crate) profile: TestProfile,
    /// Its rank among the tests with equally many visits.
    pub(crate) priority: Priority,
    /// The number of its next schedule.
    pub(crate) next: u64,
    /// Its first schedule with a new failure.
    pub(crate) failure: Option<u64>,
    /// Whether it can pass on its own, once that is known.
    pub(crate) passes_alone: Option<bool>,
    /// What has gone wrong with its search.
    pub(crate) omission: Option<Omission>,
    /// Whether it only needs to run alone once.
    is_plain: bool,
    /// A schedule that has reached its time limit. It gets another try after the basic ones.
    overrun: Option<u64>,
    /// The runs that it has begun, and the most that it may.
    begun: u64,
    limit: u64,
    finished: u64,
    visits: u64,
    threads: usize,
    spent_ns: u64,
    /// The part of that time which further runs will not take again, such as its survey.
    overhead_ns: u64,
}

impl Entry {
    /// A test that continues with the schedule `next`.
    pub(crate) fn new(
        name: Option<String>,
        profile: TestProfile,
        priority: Priority,
        next: u64,
    ) -> Self {
        let is_wanted = name.is_none() || profile.needs_search() || priority == Priority::Suspect;
        let limit = if !is_wanted {
            profile.follows_others.into()
        } else if profile.uses == [Variation::Clock].into() {
            TestProfile::UNDELAYED_SEEDS
        } else if profile.uses.is_empty() && profile.result == CalmResult::Failed {
            // Its failure may have kept it from using anything.
            ROUND
        } else {
            TestProfile::SEEDS
        };
        Self {
            limit,
            is_plain: !is_wanted,
            name,
            profile,
            priority,
            next,
            failure: None,
            passes_alone: None,
            omission: None,
            overrun: None,
            begun: 0,
            finished: 0,
            visits: 0,
            threads: 0,
            spent_ns: 0,
            overhead_ns: 0,
        }
    }

    /// Whether it has had a turn.
    pub(crate) const fn has_begun(&self) -> bool {
        self.begun > 0
    }

    /// Whether further runs are a bonus.
    pub(crate) const fn has_basic_schedules(&self) -> bool {
        self.begun >= BASIC_SCHEDULES
    }

    /// The expected time of its next run.
    const fn run_ns(&self) -> u64 {
        match (self.spent_ns - self.overhead_ns).checked_div(self.finished) {
            Some(mean) => mean,
            // The first run of the whole suite has another order, but no schedule.
            None if self.name.is_none() => {
                self.spent_ns + Span::from_ms(self.profile.wall_ms).as_ns()
            }
            None => self.spent_ns + SLOWDOWN * Span::from_ms(self.profile.wall_ms).as_ns(),
        }
    }

    fn is_sequential(&self) -> bool {
        !self.profile.is_concurrent()
            && self.profile.result != CalmResult::Stopped
            && (self.priority != Priority::Suspect || self.profile.result == CalmResult::Failed)
    }

    fn is_sequential_test(&self) -> bool {
        self.name.is_some() && self.is_sequential()
    }

    /// How many times its time counts, once it has had its basic schedules.
    fn weight(&self) -> u64 {
        let has_rivals = [Variation::Threads, Variation::Processes]
            .iter()
            .any(|rivals| self.profile.uses.contains(rivals));
        if has_rivals || self.priority == Priority::Suspect {
            1
        } else if self.is_sequential() {
            SEQUENTIAL_WEIGHT
        } else {
            SINGLE_THREAD_WEIGHT
        }
    }

    fn basic_schedules(&self) -> u64 {
        if self.is_sequential() { ROUND } else { BASIC_SCHEDULES }
    }
}

/// The place of a test in the queue. Lower ones are first, and so are earlier fields.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Suite,
    Basic { threads: usize, visits: u64, priority: Priority, next: u64, is_single_threaded: bool },
    UrgentSuite,
    Alone(Priority),
    FirstSuite,
    Sequential { threads: usize, priority: Priority, next: u64 },
    Fair { threads: usize, weighted_ns: u64 },
    LoneSuite,
}

/// The consecutive runs of one thread for one test.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Visit {
    index: usize,
    runs: u64,
    spent_ns: u64,
}

/// One run.
#[derive(Clone, Debug)]
pub(crate) struct Turn {
    /// Its test, as it was before.
    pub(crate) entry: Entry,
    index: usize,
    schedule: u64,
    /// Its seed.
    pub(crate) seed: Seed,
    /// When it must give way to the other tests.
    pub(crate) time_limit: Option<Span>,
}

/// What a turn has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TurnResult {
    /// The test has passed.
    Passed,
    /// It has failed, or has no verdict.
    Failed {
        /// Whether any run of it has passed.
        passes_alone: bool,
    },
    /// It fails whenever it runs on its own.
    NeedsOthers,
    /// The run has reached its time limit.
    Overran,
    /// The search has ended first.
    Cancelled,
}

/// The tests of one search.
#[derive(Debug)]
pub(crate) struct TestQueue {
    entries: Vec<Entry>,
    budget: Budget,
    allowance_ns: u64,
    has_concurrent_tests: bool,
    spent_ns: u64,
    /// The most runs of any test.
    pub(crate) max_runs: u64,
    /// The most runs of the whole suite if none of its tests is left to search.
    pub(crate) max_lone_runs: u64,
}

impl TestQueue {
    /// Of tests that are equal otherwise, the earlier one is first.
    pub(crate) fn new(entries: Vec<Entry>, budget: Budget) -> Self {
        let is_costly = |entry: &&Entry| entry.name.is_some() && !entry.is_sequential();
        let mut costs: Vec<_> = entries.iter().filter(is_costly).map(Entry::run_ns).collect();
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
            entries,
            budget,
            allowance_ns,
            spent_ns: 0,
            max_runs: u64::MAX,
            max_lone_runs: u64::MAX,
        }
    }

    /// The next run of a thread, which continues its `visit` or begins another one.
    pub(crate) fn take(&mut self, visit: &mut Option<Visit>) -> Option<Turn> {
        visit.take_if(|visit| self.is_over(visit));
        if visit.is_none() {
            let ranks = self.entries.iter().map(|entry| self.rank(entry));
            let (_, index) = ranks.zip(0..).filter_map(|(rank, at)| Some((rank?, at))).min()?;
            *visit = Some(Visit { index, runs: 0, spent_ns: 0 });
            self.entries[index].visits += 1;
        }
        let index = visit.as_ref()?.index;
        let entry = &mut self.entries[index];
        let limit_ns = match self.budget {
            Budget::Schedules(_) => None,
            // A run of the whole suite that gets stuck leaves the other half to the tests.
            Budget::Time(ns) if entry.name.is_none() => Some(ns / 2),
            // After an overrun the limit doubles, so a run that polls forever is reported in the
            // end.
            Budget::Time(_) => Some(self.allowance_ns.max(entry.spent_ns + 2 * entry.run_ns())),
        };
        let may_retry = entry.has_basic_schedules();
        let next = if entry.is_plain { 0 } else { entry.next };
        let schedule = entry.overrun.take_if(|_| may_retry).unwrap_or(next);
        let seed = entry.profile.seed(schedule);
        let time_limit = limit_ns.map(Span::from_ns);
        let turn = Turn { entry: entry.clone(), index, schedule, seed, time_limit };
        entry.next = entry.next.max(schedule + 1);
        entry.begun += 1;
        entry.threads += 1;
        Some(turn)
    }

    fn is_over(&self, visit: &Visit) -> bool {
        let entry = &self.entries[visit.index];
        let is_long =
            visit.spent_ns >= MIN_VISIT.as_ns() || matches!(self.budget, Budget::Schedules(_));
        !self.has_runs_left(entry)
            || entry.name.is_none()
            || entry.is_sequential() && entry.begun == 1
            || entry.begun == entry.basic_schedules()
            || visit.runs.is_multiple_of(ROUND) && is_long
            || visit.spent_ns >= self.allowance_ns / ALLOWED_SHARES
    }

    fn has_runs_left(&self, entry: &Entry) -> bool {
        match &self.budget {
            _ if entry.is_plain => entry.begun < entry.limit,
            Budget::Time(_) => entry.begun < entry.limit.min(self.max_runs),
            Budget::Schedules(range) => entry.limit > 0 && entry.next < range.end,
        }
    }

    fn rank(&self, entry: &Entry) -> Option<Rank> {
        if !self.has_runs_left(entry) {
            return None;
        }
        if entry.is_plain || entry.is_sequential_test() && !entry.has_begun() {
            return Some(Rank::Alone(entry.priority));
        }
        let Entry { threads, visits, priority, next, spent_ns, .. } = *entry;
        let ahead_ns = entry.run_ns();
        let is_single_threaded = !entry.profile.uses.contains(&Variation::Threads);
        let basic = Rank::Basic { threads, visits, priority, next, is_single_threaded };
        let Budget::Time(budget_ns) = self.budget else {
            return Some(if entry.name.is_some() { basic } else { Rank::LoneSuite });
        };
        if entry.name.is_none() {
            return self.rank_of_suite(entry, budget_ns);
        }
        let is_urgent = priority == Priority::Suspect && visits == 0;
        if is_urgent || entry.begun < entry.basic_schedules() && self.can_afford(entry) {
            return Some(if entry.is_sequential() {
                Rank::Sequential { threads, priority, next }
            } else {
                basic
            });
        }
        Some(Rank::Fair { threads, weighted_ns: (spent_ns + ahead_ns) * entry.weight() })
    }

    fn rank_of_suite(&self, suite: &Entry, budget_ns: u64) -> Option<Rank> {
        let needed_ns = suite.spent_ns + suite.run_ns();
        let is_urgent = suite.begun < URGENT_SUITE_RUNS;
        let is_affordable = self.spent_ns + suite.run_ns() <= budget_ns;
        // Its runs take turns, because only the first one shows what they cost.
        if suite.threads == 0 {
            // The basic schedules must not pay for an estimate that is too low.
            let margin = if suite.finished == 0 { SLOWDOWN } else { 1 };
            if needed_ns * margin * SUITE_PERIOD <= self.spent_ns
                || is_urgent && needed_ns * CHEAP_SUITE_PERIOD <= budget_ns
            {
                return Some(Rank::Suite);
            }
            if is_urgent && needed_ns * FIRST_SUITE_PERIOD <= budget_ns {
                return Some(Rank::UrgentSuite);
            }
            let is_due = if self.has_concurrent_tests {
                needed_ns * FIRST_SUITE_PERIOD <= self.spent_ns
            } else {
                // Then it is the sequential tests that get that share.
                (self.spent_ns - suite.spent_ns) * FIRST_SUITE_PERIOD >= self.spent_ns
            };
            if is_due && is_affordable && suite.begun < FIRST_SUITE_RUNS {
                return Some(Rank::FirstSuite);
            }
        }
        (is_affordable && suite.begun < self.max_lone_runs).then_some(Rank::LoneSuite)
    }

    fn can_afford(&self, entry: &Entry) -> bool {
        let left = entry.basic_schedules().saturating_sub(entry.begun);
        entry.spent_ns - entry.overhead_ns + left * entry.run_ns() <= self.allowance_ns
    }

    /// Takes the result of a turn that has taken `wall_ns`.
    pub(crate) fn finish(
        &mut self,
        visit: &mut Visit,
        turn: &Turn,
        result: TurnResult,
        wall_ns: u64,
    ) {
        visit.runs += 1;
        visit.spent_ns += wall_ns;
        self.spent_ns += wall_ns;
        let entry = &mut self.entries[visit.index];
        entry.threads -= 1;
        entry.spent_ns += wall_ns;
        let unfinished = Omission::Unfinished(turn.seed.number());
        if result != TurnResult::Cancelled {
            entry.omission.take_if(|why| *why == unfinished);
        }
        match result {
            TurnResult::Passed => {
                entry.finished += 1;
                entry.passes_alone = Some(true);
            }
            TurnResult::Failed { passes_alone } => {
                entry.finished += 1;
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
            TurnResult::Cancelled => entry.next = entry.next.min(turn.entry.next),
        }
    }

    /// Notes that a turn has failed the command. A known failure or a warning must not end the
    /// search for others, and so does not count.
    pub(crate) fn add_failure(&mut self, turn: &Turn) {
        let entry = &mut self.entries[turn.index];
        entry.failure.get_or_insert(turn.schedule);
        if entry.name.is_some() {
            entry.limit = entry.limit.min(BASIC_SCHEDULES);
        }
    }

    /// Adds the time that a turn has taken besides its run.
    pub(crate) fn add_overhead(&mut self, visit: &Visit, wall_ns: u64) {
        self.spent_ns += wall_ns;
        self.entries[visit.index].spent_ns += wall_ns;
        self.entries[visit.index].overhead_ns += wall_ns;
    }

    /// Moves a test to the front, because it has failed in a run of the whole suite.
    pub(crate) fn suspect(&mut self, test: &str) {
        let is_named =
            |entry: &&mut Entry| entry.name.as_ref().is_some_and(|own| is_part_of(test, own));
        if let Some(entry) = self.entries.iter_mut().find(is_named)
            && entry.priority != Priority::Suspect
        {
            entry.priority = Priority::Suspect;
            if entry.omission.is_none() && (entry.begun == 0 || entry.is_plain) {
                entry.is_plain = false;
                entry.limit = entry.limit.max(BASIC_SCHEDULES);
            }
        }
    }

    /// All entries, each with the reason why it has had no run, if it should have.
    pub(crate) fn entries(&self) -> Vec<Entry> {
        let mut entries = self.entries.clone();
        let is_omitted = |entry: &Entry| entry.finished == 0 && entry.limit > 0 && !entry.is_plain;
        for entry in entries.iter_mut().filter(|entry| is_omitted(entry)) {
            let reason =
                if self.can_afford(entry) { Omission::NoTime } else { Omission::TooCostly };
            entry.omission.get_or_insert(reason);
        }
        entries
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = Span::from_secs(60).as_ns();

    fn test(wall_ms: u64) -> Entry {
        let uses = [Variation::Threads].into();
        let profile = TestProfile { uses, wall_ms, ..TestProfile::default() };
        Entry::new(Some(String::new()), profile, Priority::Normal, 1)
    }

    /// Searches for a minute on one thread, in which the run of a test takes `millis` of its index.
    fn search(entries: Vec<Entry>, millis: impl Fn(usize) -> u64) -> Vec<Entry> {
        let mut queue = TestQueue::new(entries, Budget::Time(MINUTE));
        let mut visit = None;
        while queue.spent_ns < MINUTE
            && let Some(turn) = queue.take(&mut visit)
        {
            let visit = visit.as_mut().unwrap();
            let needed = Span::from_ms(millis(visit.index));
            let taken = needed.min(turn.time_limit.unwrap());
            let result = if taken < needed { TurnResult::Overran } else { TurnResult::Passed };
            queue.finish(visit, &turn, result, taken.as_ns());
        }
        queue.entries()
    }

    #[test]
    fn costly_tests_do_not_block_the_others() {
        let mut entries = vec![test(5_000)];
        entries.extend(vec![test(10); 100]);
        // The second test is cheap only without a schedule.
        let entries = search(entries, |index| if index < 2 { 500_000 } else { 20 });
        assert_eq!(entries[0].omission, Some(Omission::TooCostly));
        assert_eq!(entries[1].omission, Some(Omission::Unfinished(1)));
        assert!(entries[2..].iter().all(|entry| entry.finished >= BASIC_SCHEDULES));
    }

    #[test]
    fn whole_suite_gets_a_fifth_and_a_sequential_test_at_most_one_run() {
        let whole = Entry { name: None, ..test(100) };
        let plain = Entry::new(Some(String::new()), TestProfile::default(), Priority::Changed, 1);
        let profile = TestProfile { follows_others: true, ..TestProfile::default() };
        let follower = Entry::new(Some(String::new()), profile, Priority::Changed, 1);
        let entries = search(vec![whole, plain, follower, test(100)], |_| 100);
        assert_eq!(entries[2].finished, 1);
        assert!((115..=120).contains(&entries[0].finished));
        assert_eq!((entries[1].finished, &entries[1].omission), (0, &None));
    }

    #[test]
    fn suite_that_turns_out_to_be_slow_gets_no_second_run() {
        let whole = Entry { name: None, ..test(1_000) };
        let entries = search(vec![whole, test(100)], |index| [14_000, 100][index]);
        assert_eq!(entries[0].finished, 1);
    }

    #[test]
    fn threads_get_more_time_than_timers() {
        let mut sleeper = test(100);
        sleeper.profile.uses = [Variation::Timers].into();
        let entries = search(vec![sleeper, test(100)], |_| 100);
        assert!(entries[1].finished > 3 * entries[0].finished);
    }

    #[test]
    fn changed_and_least_searched_tests_come_first() {
        let mut entries = vec![Entry { next: 50, ..test(50) }; 1_000];
        entries[998].next = 8;
        entries[999].priority = Priority::Changed;
        let entries = search(entries, |_| 50);
        assert_eq!(entries[997].omission, Some(Omission::NoTime));
        assert!(entries[998].finished > 0 && entries[999].finished > 0);
    }
}
