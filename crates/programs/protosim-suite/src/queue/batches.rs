//! Chooses the tests of each batch, and takes its results.
//!
//! The *members* of a batch are the concurrent tests whose turn is next. They all get the same
//! schedule. A batch with a special date must start its runner from scratch, so it also takes
//! *passengers* along: tests that get the date and another order, but no delays. That gives both to a
//! suite which is too slow for many runs of all its tests.

use std::mem::discriminant;

use protosim_cluster::suite::{Omission, TestEffort, TestProfile, batch_seed};
use protosim_engine::engine::{Seed, Span};
use protosim_search::nemesis::SPECIAL_DATES;
use tracing::debug;

use super::entry::Costs;
use super::{Budget, Entry, FIRST_SUITE_PERIOD, FIRST_SUITE_RUNS, Rank, TestQueue};

/// A batch gets at most one in this many seconds, because the end of the search may cut it off. Each
/// batch starts with cold caches, so shorter ones would make their tests slower.
const LENGTH_PERIOD: u64 = 50;

/// A batch is longer if its tests would otherwise get less than this many times its overhead.
const OVERHEAD_RATIO: u64 = 4;

/// However high its overhead, a batch gets at most one in this many seconds.
const LONGEST_PERIOD: u64 = 10;

/// Within this time, a batch also takes tests whose turn is not yet due.
const MIN_LENGTH: Span = Span::from_ms(300);

/// After `MIN_LENGTH`, a batch takes the tests that have had up to this many times as much as the
/// first one.
const FAIRNESS_SLACK: u64 = 2;

/// Dates get one in this many seconds. So do the passengers that only need another order.
const DATE_PERIOD: u64 = 10;

/// This many dates need not wait for their share, once all tests have had their directed schedules.
const URGENT_DATES: u64 = 2;

/// What the batches so far have cost.
#[derive(Debug, Default)]
pub(super) struct Batches {
    begun: u64,
    dates_begun: u64,
    /// The time of the batches with a date, apart from the time of the tests that are not there for
    /// the date.
    dated: Costs,
    /// The overhead of the batches without a date in which all tests passed: their time, apart from
    /// the time of the tests.
    overhead: Costs,
    /// The time that was planned for all other passengers.
    reordered_ns: u64,
}

/// A test in a batch.
#[derive(Clone, Debug)]
pub(crate) struct Seat {
    /// The test's place in the queue.
    pub(crate) index: usize,
    pub(crate) name: String,
    pub(crate) profile: TestProfile,
    /// Whether the test gets the delays of the schedule. Otherwise it is a passenger.
    pub(crate) is_member: bool,
    /// What the test's next schedule was before this batch.
    previous_next: u64,
}

/// One run of many tests.
#[derive(Clone, Debug)]
pub(crate) struct Batch {
    /// The batch's seed. Its last six digits are the number of the schedule.
    pub(crate) seed: Seed,
    pub(crate) seats: Vec<Seat>,
    /// The number of the batch's special date, if it has one.
    pub(crate) date: Option<u64>,
    /// How long one of the batch's tests may take.
    pub(crate) time_limit: Span,
}

impl Batch {
    pub(crate) const fn schedule(&self) -> u64 {
        self.seed.number() % TestProfile::SEEDS
    }
}

/// What a batch has shown about one of its tests.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SeatResult<'a> {
    Passed(&'a TestEffort),
    /// The test failed in the batch, and must now fail alone.
    Failed,
    /// The test failed after a pause, and confirming the failure alone may take a while. Until
    /// then, further batches may show a worse failure.
    FailedAfterPause,
    /// The test has reached the time limit.
    Overran,
    /// The test has not run, although the batch has gone on to its end.
    LeftOut,
    /// The batch has ended before the test.
    NotReached,
}

impl TestQueue {
    /// The rank of the next batch with a date. `None` if the suite needs no further one.
    pub(super) fn rank_of_date(&self) -> Option<Rank> {
        let Budget::Time(budget_ns) = self.budget else { return None };
        let Batches { dates_begun, dated, .. } = *self.batches.as_ref()?;
        // A quick suite gets all dates in runs of all its tests.
        let is_quick = |suite: &Entry| {
            suite.name.is_none()
                && FIRST_SUITE_RUNS * suite.calm_ns() * FIRST_SUITE_PERIOD <= budget_ns
        };
        let expected_ns = dated.mean_ns().unwrap_or(self.boot_ns);
        // They take turns, because only the first one shows what they cost.
        if dates_begun == SPECIAL_DATES
            || !self.ends_in_time(expected_ns + budget_ns / LENGTH_PERIOD, budget_ns)
            || dates_begun > dated.runs
            || self.entries.iter().any(is_quick)
            || !self.entries.iter().any(|entry| self.wants_date(entry))
        {
            return None;
        }
        Some(if (dated.ns + expected_ns) * DATE_PERIOD <= self.spent_ns {
            Rank::Date
        } else if dates_begun < URGENT_DATES {
            Rank::UrgentDate
        } else {
            Rank::LoneDate
        })
    }

    /// The next batch, unless it would have only one test. With `is_dated`, there is always one.
    pub(super) fn take_batch(&mut self, is_dated: bool) -> Option<Batch> {
        let Budget::Time(budget_ns) = self.budget else { return None };
        let members = self.members(budget_ns)?;
        if members.len() < 2 && !is_dated {
            return None;
        }
        let passengers = if is_dated { self.passengers(&members, budget_ns) } else { Vec::new() };
        let batches = self.batches.as_mut()?;
        let date = is_dated.then_some(batches.dates_begun);
        batches.dates_begun += u64::from(is_dated);
        batches.begun += 1;

        // Random schedules are alike, so a test may skip some to have the same one as the others.
        let highest = members.iter().map(|index| self.entries[*index].next).max();
        let schedule = (highest.unwrap_or(1)..).find(|number| TestProfile::is_shared(*number))?;
        let seed = batch_seed(batches.begun, schedule);

        let mut seats = Vec::new();
        for (indexes, is_member) in [(members, true), (passengers, false)] {
            for index in indexes {
                let entry = &mut self.entries[index];
                let name = entry.name.clone().expect("the whole suite fits into no batch");
                let profile = entry.profile.clone();
                seats.push(Seat { index, name, profile, is_member, previous_next: entry.next });
                entry.dates += u64::from(is_dated);
                if is_member {
                    entry.advance_past(schedule);
                    entry.begun += 1;
                }
            }
        }
        Some(Batch { seed, seats, date, time_limit: Span::from_ns(self.allowance_ns) })
    }

    /// The tests that prefer a batch, from the front of the queue. `None` without batches.
    fn members(&self, budget_ns: u64) -> Option<Vec<usize>> {
        let overhead_ns = self.batches.as_ref()?.overhead.mean_ns().unwrap_or_default();
        let length_ns = (OVERHEAD_RATIO * overhead_ns)
            .clamp(budget_ns / LENGTH_PERIOD, budget_ns / LONGEST_PERIOD);
        let mut candidates = self.candidates();
        candidates.retain(|(rank, index)| self.is_batched(&self.entries[*index], rank));
        candidates.sort_unstable();
        let Some((first_rank, first)) = candidates.first() else { return Some(Vec::new()) };
        let first = &self.entries[*first];

        let mut members = Vec::new();
        let mut planned_ns = 0;
        for (rank, index) in &candidates {
            let entry = &self.entries[*index];
            let is_due = match (rank, first_rank) {
                (Rank::Fair { weighted_ns, .. }, Rank::Fair { weighted_ns: least, .. }) => {
                    *weighted_ns <= FAIRNESS_SLACK * least
                }
                _ => true,
            };
            let has_room = planned_ns < MIN_LENGTH.as_ns() || is_due && planned_ns < length_ns;
            if !has_room || discriminant(rank) != discriminant(first_rank) {
                break;
            }
            // No test skips a directed schedule.
            if entry.next == first.next || !first.awaits_directed() && !entry.awaits_directed() {
                members.push(*index);
                planned_ns += entry.batched_ns();
            }
        }
        Some(members)
    }

    /// The other tests of a batch with a date: those that read it, and some that have yet to run in
    /// another order.
    fn passengers(&mut self, members: &[usize], budget_ns: u64) -> Vec<usize> {
        let mut candidates = Vec::from_iter(0..self.entries.len());
        candidates
            .retain(|index| self.wants_date(&self.entries[*index]) && !members.contains(index));
        candidates
            .sort_by_key(|index| (self.entries[*index].dates, self.entries[*index].calm_ns()));

        let mut readers_ns = 0;
        let mut others_ns = 0;
        candidates.retain(|index| {
            let entry = &self.entries[*index];
            let (planned_ns, period) = if entry.profile.reads_date {
                (&mut readers_ns, DATE_PERIOD)
            } else {
                (&mut others_ns, LENGTH_PERIOD)
            };
            let has_room = *planned_ns < budget_ns / period;
            *planned_ns += if has_room { entry.calm_ns() } else { 0 };
            has_room
        });
        if let Some(batches) = &mut self.batches {
            batches.reordered_ns += others_ns;
        }
        candidates
    }

    /// Any test may need another order, but only one that reads the date needs more than one date.
    fn wants_date(&self, entry: &Entry) -> bool {
        let (Budget::Time(budget_ns), Some(batches)) = (&self.budget, &self.batches) else {
            return false;
        };
        let may_reorder = batches.reordered_ns < budget_ns / DATE_PERIOD;
        // Concurrent tests get other orders in their own batches.
        let needs_order = entry.dates == 0 && !entry.profile.is_concurrent();
        entry.fits_batch && (entry.profile.reads_date || needs_order && may_reorder)
    }

    /// Takes the result for each seat of a batch that has taken `wall_ns`.
    pub(crate) fn finish_batch(&mut self, batch: &Batch, results: &[SeatResult<'_>], wall_ns: u64) {
        self.spent_ns += wall_ns;
        let mut tests_ns = 0;
        let mut passed = 0;
        for (seat, result) in batch.seats.iter().zip(results) {
            // Only the date is a reason to run such a passenger again.
            let is_for_date = !seat.is_member && seat.profile.reads_date;
            if let SeatResult::Passed(effort) = result
                && !is_for_date
            {
                tests_ns += effort.wall.as_ns();
                passed += 1;
            }
        }
        let overhead_ns = wall_ns.saturating_sub(tests_ns);
        let members = batch.seats.iter().filter(|seat| seat.is_member).count();
        let (schedule, seats) = (batch.schedule(), results.len());
        debug!(schedule, batch.date, seats, members, passed, tests_ns, overhead_ns, "ran a batch");
        let batches = self.batches.as_mut().expect("the queue has made this batch");
        let mut share_ns = 0;
        if batch.date.is_some() {
            batches.dated.add(overhead_ns);
        } else if passed == results.len() as u64 {
            batches.overhead.add(overhead_ns);
            share_ns = overhead_ns / passed;
        }

        for (seat, result) in batch.seats.iter().zip(results) {
            let entry = &mut self.entries[seat.index];
            entry.fits_batch &= matches!(
                result,
                SeatResult::Passed(_) | SeatResult::FailedAfterPause | SeatResult::NotReached
            );
            match result {
                // No seed of its own has this date, so no further run could clear it.
                SeatResult::Overran if batch.date.is_some() => {
                    entry.omission = Some(Omission::Unfinished(batch.seed.number()));
                    entry.next = entry.next.min(seat.previous_next);
                }
                SeatResult::Overran => {
                    entry.alone.ns += batch.time_limit.as_ns();
                    let schedule = batch.schedule();
                    let seed = entry.profile.seed(schedule).number();
                    entry.omission.get_or_insert(Omission::Unfinished(seed));
                    entry.overrun.get_or_insert(schedule);
                }
                _ if !seat.is_member => {}
                SeatResult::Passed(effort) => {
                    entry.batched.add(effort.wall.as_ns() + share_ns);
                    self.note_interleavings(seat.index, effort, &[]);
                }
                // The run alone takes the place of this one.
                SeatResult::Failed => entry.begun -= 1,
                SeatResult::FailedAfterPause => entry.batched.add(entry.batched_ns()),
                SeatResult::LeftOut | SeatResult::NotReached => {
                    entry.begun -= 1;
                    entry.next = entry.next.min(seat.previous_next);
                }
            }
        }
    }

    /// The seed for another run of some tests of a batch.
    pub(crate) fn seed_for_part_of(&mut self, batch: &Batch) -> Seed {
        let batches = self.batches.as_mut().expect("the queue has made this batch");
        batches.begun += 1;
        batch_seed(batches.begun, batch.schedule())
    }
}
