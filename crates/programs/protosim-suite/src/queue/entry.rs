//! What the queue knows about one test, or about the whole suite.

use protosim_cluster::suite::{CalmResult, Neighbor, Omission, TestProfile, Variation};
use protosim_engine::engine::Span;

use super::{BASIC_SCHEDULES, MIN_VISIT, ROUND};

/// A schedule makes a test about this much slower.
pub(super) const SLOWDOWN: u64 = 2;

/// The time that a test runner needs for a test, besides the time of the test itself.
const RUNNER_TIME: Span = Span::from_ms(1);

/// A slower test gains nothing from a batch, and would hold up the others.
const BATCHED_TEST_MAX: Span = Span::from_ms(250);

/// A test spends this many times as long in batches as alone. Only its own runs have a survey, and
/// they show whether batches are cheaper at all.
const BATCH_TIME_RATIO: u64 = 4;

/// The time of a test counts this many times if it has one thread, and so far fewer schedules.
const SINGLE_THREAD_WEIGHT: u64 = 4;

/// The time of a test counts this many times if the test only uses the clock or random numbers.
const SEQUENTIAL_WEIGHT: u64 = 16;

/// The time of a test counts this many times if the test has nothing to do with the changed code.
const UNCHANGED_WEIGHT: u64 = 4;

/// The time of a test counts this many times if the test has already failed the command.
const FAILED_WEIGHT: u64 = 16;

/// The time of a test also counts once more for each round without a new interleaving, up to this
/// many times.
const STALE_WEIGHT_MAX: u64 = 4;

/// Why a test comes early. Lower ones are first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// The test has failed in an earlier search, or along with other tests.
    Suspect,
    /// The test's file has changed, or code that it seems to test.
    Changed,
    /// No earlier search has had the test.
    New,
    /// No other priority applies.
    Normal,
}

/// The finished runs of one kind, and their time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Costs {
    pub(super) runs: u64,
    pub(super) ns: u64,
}

impl Costs {
    pub(super) const fn add(&mut self, ns: u64) {
        self.runs += 1;
        self.ns += ns;
    }

    pub(super) const fn mean_ns(self) -> Option<u64> {
        self.ns.checked_div(self.runs)
    }
}

/// A test, or the whole suite, and what it has had.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    /// `None` for the whole suite.
    pub(crate) name: Option<String>,
    /// Whether the entry stands for the runs of its test beside one of its neighbors.
    pub(crate) is_pair: bool,
    /// The profile from the test's calm run.
    pub(crate) profile: TestProfile,
    /// The test's rank among the tests that have come equally far.
    pub(crate) priority: Priority,
    /// The number of the entry's next schedule.
    pub(crate) next: u64,
    /// The schedule with which the entry goes on after the directed ones.
    pub(crate) first_random: u64,
    /// The test's first schedule with a new failure.
    pub(crate) failure: Option<u64>,
    /// Whether the test can pass on its own, once that is known.
    pub(crate) passes_alone: Option<bool>,
    /// What has gone wrong with the entry's search.
    pub(crate) omission: Option<Omission>,
    /// Whether the test only needs to run alone once.
    pub(super) is_plain: bool,
    /// Whether the test may share a batch with other tests. One that has failed may disturb them.
    pub(crate) fits_batch: bool,
    /// A schedule that has reached its time limit. It gets another try after the basic ones.
    pub(super) overrun: Option<u64>,
    /// The runs that the entry has begun, and the most that it may.
    pub(super) begun: u64,
    pub(super) limit: u64,
    pub(super) visits: u64,
    /// The threads that are running the test alone.
    pub(super) threads: usize,
    /// The costs of the test's runs alone. The time includes the runs that were stopped.
    pub(super) alone: Costs,
    /// The costs of the test's runs in batches, with its share of their overhead.
    pub(super) batched: Costs,
    /// The time that further runs will not take again, such as its survey.
    pub(super) overhead_ns: u64,
    /// The runs since the last one with a new interleaving.
    pub(super) stale_runs: u64,
    /// The batches with a special date in which the test has run.
    pub(super) dates: u64,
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
        let fits_batch =
            name.is_some() && profile.result == CalmResult::Passed && priority != Priority::Suspect;
        Self {
            limit,
            is_pair: false,
            is_plain: !is_wanted,
            fits_batch,
            name,
            profile,
            priority,
            next,
            first_random: 0,
            failure: None,
            passes_alone: None,
            omission: None,
            overrun: None,
            begun: 0,
            visits: 0,
            threads: 0,
            alone: Costs::default(),
            batched: Costs::default(),
            overhead_ns: 0,
            stale_runs: 0,
            dates: 0,
        }
    }

    /// The runs of a test beside its neighbor with this index. They leave out the first `skipped` ones.
    pub(crate) fn of_pair(
        name: String,
        mut profile: TestProfile,
        index: usize,
        skipped: u64,
    ) -> Self {
        profile.uses.insert(Variation::Threads);
        let offset = 1 + skipped % (Neighbor::SCHEDULES - 1);
        let first = Neighbor::first_schedule(index) + offset;
        let entry = Self::new(Some(name), profile, Priority::New, first);
        Self { is_pair: true, fits_batch: false, limit: Neighbor::SCHEDULES - offset, ..entry }
    }

    /// Gives a test its directed schedules once more, before it goes on. They have not seen its code.
    pub(crate) fn repeat_directed(&mut self) {
        self.first_random = self.first_random.max(self.next);
        if self.name.is_some() {
            self.next = 1;
        }
    }

    /// Makes it go on after this schedule.
    pub(super) fn advance_past(&mut self, schedule: u64) {
        self.next = schedule + 1;
        if schedule == TestProfile::DIRECTED_SCHEDULES {
            self.next = self.next.max(self.first_random);
        }
    }

    /// How far its schedules have come, in this search and in earlier ones.
    pub(super) const fn progress(&self) -> u64 {
        if self.is_pair { self.next % Neighbor::SCHEDULES } else { self.next }
    }

    /// Whether the entry has had a turn.
    pub(crate) const fn has_begun(&self) -> bool {
        self.begun > 0
    }

    /// Whether further runs are a bonus.
    pub(crate) const fn has_basic_schedules(&self) -> bool {
        self.begun >= BASIC_SCHEDULES
    }

    pub(super) const fn finished(&self) -> u64 {
        self.alone.runs + self.batched.runs
    }

    pub(super) const fn spent_ns(&self) -> u64 {
        self.alone.ns + self.batched.ns + self.overhead_ns
    }

    /// The time of its calm run.
    pub(super) const fn calm_ns(&self) -> u64 {
        Span::from_ms(self.profile.wall_ms).plus(RUNNER_TIME).as_ns()
    }

    /// The expected time of its next run alone.
    pub(super) fn alone_ns(&self) -> u64 {
        // The first run of the whole suite has another order, but no schedule.
        let slowdown = if self.name.is_none() { 1 } else { SLOWDOWN };
        self.alone.mean_ns().unwrap_or_else(|| self.alone.ns + slowdown * self.calm_ns())
    }

    /// The expected time of its next run in a batch.
    pub(super) fn batched_ns(&self) -> u64 {
        self.batched.mean_ns().unwrap_or_else(|| SLOWDOWN * self.calm_ns())
    }

    /// Whether the entry's next schedule should be in a batch, if the suite has batches.
    pub(super) fn prefers_batch(&self) -> bool {
        if !self.fits_batch
            || !(self.profile.is_concurrent() || self.awaits_directed())
            || self.calm_ns() > BATCHED_TEST_MAX.as_ns()
        {
            return false;
        }
        // The first runs alone also pay for their snapshot.
        let is_cheaper_alone = self.alone.runs >= ROUND && self.alone_ns() < self.batched_ns();
        let visit_ns = self.alone.ns + self.overhead_ns + MIN_VISIT.as_ns();
        !is_cheaper_alone && self.batched.ns < BATCH_TIME_RATIO * visit_ns
    }

    /// Whether the entry's next schedule is one of the first, directed ones.
    pub(super) fn awaits_directed(&self) -> bool {
        self.name.is_some()
            && !self.profile.uses.is_empty()
            && self.next <= TestProfile::DIRECTED_SCHEDULES
    }

    pub(super) fn is_sequential(&self) -> bool {
        !self.profile.is_concurrent()
            && self.profile.result != CalmResult::Stopped
            && (self.priority != Priority::Suspect || self.profile.result == CalmResult::Failed)
    }

    pub(super) fn is_sequential_test(&self) -> bool {
        self.name.is_some() && self.is_sequential()
    }

    /// How many times its time counts, once it has had its basic schedules.
    pub(super) fn weight(&self) -> u64 {
        if self.failure.is_some() {
            return FAILED_WEIGHT;
        }
        if self.priority == Priority::Suspect {
            return 1;
        }
        let has_rivals = [Variation::Threads, Variation::Processes]
            .iter()
            .any(|rivals| self.profile.uses.contains(rivals));
        let of_concurrency = if has_rivals {
            (1 + self.stale_runs / ROUND).min(STALE_WEIGHT_MAX)
        } else if self.is_sequential() {
            SEQUENTIAL_WEIGHT
        } else {
            SINGLE_THREAD_WEIGHT
        };
        of_concurrency * if self.priority == Priority::Changed { 1 } else { UNCHANGED_WEIGHT }
    }

    pub(super) fn basic_schedules(&self) -> u64 {
        if self.is_sequential() { TestProfile::DIRECTED_SCHEDULES + ROUND } else { BASIC_SCHEDULES }
    }
}
