//! Runs a batch of tests, and follows up each of its failures.
//!
//! A batch only counts its passes. A failure in it is a *lead*: the test runs alone with the same
//! schedule, and then with a few similar ones. That is what the user wants to debug, and experiments on
//! it are cheap. Only if the test never fails in that way is a part of the batch reported instead.

use std::collections::BTreeSet;
use std::sync::Arc;

use protosim_cluster::scenario::{Order, Scenario};
use protosim_cluster::suite::{TestProfile, TestResults};
use protosim_engine::engine::Span;
use protosim_engine::run::{Finding, Outcome, Suspicion, Verdict};
use protosim_engine::scenario::Overrides;
use protosim_engine::system::Runner;
use protosim_harness::search::clock::Stopwatch;
use protosim_harness::search::sweep::is_discarded;
use protosim_search::nemesis::{SUITE_ROUND_LENGTH, special_date};
use protosim_search::shuffle_tests;

use super::margins::{Margin, Source};
use super::turns::{Finished, TestSearch};
use crate::diagnosis::{Symptom, is_probable_margin};
use crate::queue::{Batch, Seat, SeatResult, TurnResult};
use crate::summary::blamed_test;

/// The number of similar schedules that a test gets alone, if the one of its batch lets it pass.
const SIMILAR_SCHEDULES: u64 = 7;

/// Schedules at this distance have the same tactic, and are shared too.
const SIMILAR_DISTANCE: u64 = 4 * SUITE_ROUND_LENGTH as u64;

/// A batch with failures.
#[derive(Debug)]
struct FailedBatch {
    batch: Batch,
    scenario: Scenario,
    /// The tests that have failed.
    failed: BTreeSet<String>,
}

/// The result of an attempt to repeat the failure of a lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Repetition {
    Shown,
    NotShown,
    /// The search has ended first.
    Cancelled,
}

/// A failure in a batch that has yet to be confirmed.
#[derive(Debug)]
pub(super) struct Lead {
    origin: Arc<FailedBatch>,
    /// `None` if the failure belongs to no test, as that of a hook.
    seat: Option<Seat>,
    /// `None` if a crash of a later test has kept the failure from being reported.
    finding: Option<Finding>,
    /// How many tests before this failure the latest other failure was, if there was one.
    distance_to_failure: Option<usize>,
    /// Whether an assertion has failed right after a long pause.
    is_probable_margin: bool,
}

impl Lead {
    /// The name of the test that has failed.
    fn test(&self) -> Option<&str> {
        self.seat.as_ref().map(|seat| seat.name.as_str())
    }

    fn into_margin(self) -> Margin {
        let seat = self.seat.as_ref().expect("only a test can have a margin");
        Margin {
            test: seat.name.clone(),
            index: seat.index,
            schedule: self.origin.batch.schedule(),
            signature: self.finding.as_ref().map(Finding::signature),
            source: Source::Batch(Box::new(self)),
        }
    }

    /// Whether the failure may be dismissed as a side effect of another failure. No crash or hang
    /// is.
    fn is_excusable(&self) -> bool {
        let symptom = self.finding.as_ref().map(Symptom::of);
        self.distance_to_failure.is_some()
            && !matches!(symptom, Some(Symptom::Crash | Symptom::Hang))
    }

    /// The test or the group of tests that has failed, or else the error.
    fn subject(&self) -> String {
        let finding = self.finding.as_ref();
        let name = self.test().or_else(|| finding?.test.as_deref());
        name.or_else(|| Some(&finding?.message.headline)).unwrap_or_default().to_owned()
    }

    /// What remains open if this lead cannot be followed to its end.
    pub(super) fn suspicion(&self) -> Suspicion {
        let batch = &self.origin.batch;
        let seed =
            self.seat.as_ref().map_or(batch.seed, |seat| seat.profile.seed(batch.schedule()));
        let text = format!(
            "a failure among other tests could not be repeated in time: {}",
            self.subject()
        );
        Suspicion { seed: seed.number(), text }
    }

    fn is_shown_by(&self, outcome: &Outcome) -> bool {
        let is_of_test = |found: &Finding| {
            blamed_test(outcome, found) == self.seat.as_ref().map(|seat| &seat.name)
        };
        outcome.findings().any(|found| match &self.finding {
            Some(finding) => found.is_form_of(finding),
            None => is_of_test(found),
        })
    }

    /// The schedules with which its test runs alone.
    fn schedules(&self) -> impl Iterator<Item = u64> {
        let schedule = self.origin.batch.schedule();
        let is_random = schedule > TestProfile::DIRECTED_SCHEDULES
            && self.seat.as_ref().is_some_and(|seat| seat.is_member);
        // One failure may break all tests after it.
        let follows_failure = self.distance_to_failure == Some(1);
        let similar = if is_random && !follows_failure { SIMILAR_SCHEDULES } else { 0 };
        (0..=similar).map(move |step| schedule + step * SIMILAR_DISTANCE)
    }

    /// The parts of the batch that may show the failure, the smallest first. If possible, they lack the
    /// other tests that have failed, because those get their own reports.
    fn parts(&self) -> Vec<Scenario> {
        let FailedBatch { batch, scenario, failed } = &*self.origin;
        let own = self.seat.as_ref().map(|seat| &seat.name);
        let part = |keeps: &dyn Fn(&String) -> bool| {
            let mut part = scenario.clone();
            let order = part.cluster.order.as_mut().expect("a batch has an order");
            order.tests.retain(|test| Some(test) == own || !failed.contains(test) && keeps(test));
            part
        };

        let mut parts = Vec::new();
        if let Some(own) = own {
            if batch.date.is_some() {
                parts.push(part(&|_| false));
            }
            parts.push(ending_with(own, part(&|_| true)));
            for part in &mut parts {
                part.cluster.batch.iter_mut().for_each(|batch| batch.retain(|test| test == own));
            }
        }
        if self.distance_to_failure.is_some_and(|distance| distance > 1) {
            parts.push(part(&|_| true));
        }
        if !self.is_excusable() {
            parts.extend(own.map(|own| ending_with(own, scenario.clone())));
            // The whole batch is certain to fail again.
            parts.push(scenario.clone());
        }
        parts
    }
}

impl TestSearch<'_> {
    /// Runs a batch, and queues its leads. Returns its passes, as a run without any failure.
    pub(super) fn run_batch(&self, runner: &mut Runner, batch: Batch) -> Vec<Finished> {
        let scenario = self.scenario_of(&batch);
        runner.controls().time_limit = Some(batch.time_limit);
        let stopwatch = Stopwatch::start();
        let outcome = runner.run(&scenario.clone().untyped());
        let wall_ns = stopwatch.ns();

        let no_results = TestResults::default();
        let results = TestResults::of(&outcome).unwrap_or(&no_results);
        let is_cancelled = outcome.verdict.is_unfinished() && results.efforts.is_empty();
        let is_discarded = is_discarded(self.system, &outcome);
        let was_cut_off = is_cancelled || is_discarded || has_culprit(results);
        let mut seat_results =
            Vec::from_iter(batch.seats.iter().map(|seat| seat_result(results, seat, was_cut_off)));

        let state = &mut *self.state();
        state.is_discarded |= is_discarded;
        for lead in leads(batch.clone(), scenario, &outcome, results) {
            let is_known = |finding: &Finding| state.explained.contains(&finding.signature());
            if lead.is_probable_margin && state.postpones_margins {
                let position = batch.seats.iter().position(|seat| lead.test() == Some(&seat.name));
                seat_results[position.expect("it has a seat")] = SeatResult::FailedAfterPause;
                state.margins.add(lead.into_margin());
            } else if lead.seat.is_some() || !lead.finding.as_ref().is_some_and(is_known) {
                state.leads.push_back(lead);
            }
        }
        state.queue.finish_batch(&batch, &seat_results, wall_ns);
        let passes = passes_of(&outcome, results);
        Vec::from_iter(passes.map(|passes| Finished::without_turn((passes, wall_ns))))
    }

    fn scenario_of(&self, batch: &Batch) -> Scenario {
        let members = batch.seats.iter().filter(|seat| seat.is_member);
        let uses = batch.seats.iter().flat_map(|seat| seat.profile.uses.clone()).collect();
        let mut scenario = self.cluster.draw_shared(batch.seed, &Overrides::default(), &uses);

        let seats = batch.seats.iter().map(|seat| (seat.name.clone(), seat.profile.clone()));
        let mut tests = Vec::from_iter(seats);
        if batch.date.is_some() {
            // The reverse order swaps each pair of tests.
            tests.sort_by_key(|(_, profile)| std::cmp::Reverse(profile.position));
        } else {
            shuffle_tests(batch.seed, &mut tests);
        }

        let section = &mut scenario.cluster;
        section.order = Some(Order::of(tests.into_iter().map(|(name, _)| name).collect()));
        for Seat { name, profile, .. } in members.clone() {
            section.leftovers.extend(profile.leftovers.clone().map(|usual| (name.clone(), usual)));
        }
        section.batch = Some(members.map(|seat| seat.name.clone()).collect());
        if let Some(date) = batch.date {
            section.boot = true;
            section.circumstances.extend(special_date(&self.cluster.config, date));
        }
        without_idle_steps(scenario)
    }

    /// Repeats the failure of a lead with as few tests as possible. Returns all runs that count. If
    /// the search ends first, the lead goes back into the queue.
    pub(super) fn follow(&self, runner: &mut Runner, lead: Lead) -> Vec<Finished> {
        let mut all = Vec::new();
        let mut result = self.repeat_alone(runner, &lead, &mut all);
        for part in lead.parts() {
            if result == Repetition::NotShown {
                result = self.repeat_in_part(runner, &lead, part, &mut all);
            }
        }

        let state = &mut *self.state();
        match result {
            Repetition::Shown => {}
            Repetition::Cancelled if lead.is_probable_margin && state.postpones_margins => {
                state.margins.add(lead.into_margin());
            }
            Repetition::Cancelled => state.leads.push_back(lead),
            // The whole batch has reached its time limit this time.
            Repetition::NotShown if !lead.is_excusable() => {
                self.system.cancellation.add_suspicion(lead.suspicion());
            }
            Repetition::NotShown => {
                // In case it was no side effect after all, the test gets its basic schedules alone.
                state.queue.suspect(&lead.subject());
                state.unrepeated.insert(lead.subject());
            }
        }
        all
    }

    /// Runs the test of a lead alone, and adds those runs to `all`.
    fn repeat_alone(
        &self,
        runner: &mut Runner,
        lead: &Lead,
        all: &mut Vec<Finished>,
    ) -> Repetition {
        let Some(seat) = &lead.seat else { return Repetition::NotShown };
        for schedule in lead.schedules() {
            let turn = self.state().queue.turn(seat.index, schedule);
            let (result, finished) = self.run_turn(runner, turn, None);
            let is_shown = finished.runs.iter().any(|(outcome, _)| lead.is_shown_by(outcome));
            all.push(finished);
            match result {
                TurnResult::Cancelled => return Repetition::Cancelled,
                // Its failure in the batch says no more than that.
                TurnResult::NeedsOthers => return Repetition::Shown,
                _ if is_shown => return Repetition::Shown,
                TurnResult::Overran => break,
                TurnResult::Passed | TurnResult::Failed { .. } => {}
            }
        }
        Repetition::NotShown
    }

    /// Runs a part of a batch, and adds that run to `all` if it shows the failure of the lead.
    fn repeat_in_part(
        &self,
        runner: &mut Runner,
        lead: &Lead,
        part: Scenario,
        all: &mut Vec<Finished>,
    ) -> Repetition {
        let FailedBatch { batch, scenario, .. } = &*lead.origin;
        let mut part = without_idle_steps(part);
        // Each scenario that is reported needs a seed of its own.
        if part != *scenario {
            part.seed = self.state().queue.seed_for_part_of(batch);
        }
        runner.controls().time_limit = Some(batch.time_limit);
        let stopwatch = Stopwatch::start();
        let outcome = runner.run(&part.clone().untyped());
        self.state().queue.add_time(stopwatch.ns());
        if outcome.verdict.is_unfinished() && (self.plan.is_over)() {
            return Repetition::Cancelled;
        }
        if !lead.is_shown_by(&outcome) {
            return Repetition::NotShown;
        }
        self.cluster.keep_failed_batch(part);
        all.push(Finished::without_turn((outcome, stopwatch.ns())));
        Repetition::Shown
    }
}

/// Removes the tests of a batch that come after the `last` one.
fn ending_with(last: &str, mut batch: Scenario) -> Scenario {
    let order = batch.cluster.order.as_mut().expect("a batch has an order");
    let position = order.tests.iter().position(|test| test == last);
    order.tests.truncate(position.expect("it has a seat") + 1);
    batch
}

/// Removes the delays of a batch that has only passengers.
fn without_idle_steps(mut scenario: Scenario) -> Scenario {
    if scenario.cluster.batch.as_ref().is_some_and(BTreeSet::is_empty) {
        scenario.steps.clear();
    }
    scenario
}

/// Whether a test may have kept the later ones from running. A crash, a hang or the time limit always
/// does that, and some runners stop at any failure.
fn has_culprit(results: &TestResults) -> bool {
    let is_blamed = |test: &String| match results.tests.get(test) {
        Some(counts) => counts.failed > 0,
        None => !results.skipped.contains(test),
    };
    results.efforts.keys().any(is_blamed)
}

fn seat_result<'a>(results: &'a TestResults, seat: &Seat, was_cut_off: bool) -> SeatResult<'a> {
    match (results.tests.get(&seat.name), results.efforts.get(&seat.name)) {
        (Some(counts), _) if counts.failed > 0 => SeatResult::Failed,
        (Some(_), Some(effort)) => SeatResult::Passed(effort),
        _ if results.skipped.contains(&seat.name) => SeatResult::LeftOut,
        (None, Some(_)) => SeatResult::Overran,
        _ if was_cut_off => SeatResult::NotReached,
        _ => SeatResult::LeftOut,
    }
}

/// The outcome of a batch without its failures. `None` if no test has passed.
fn passes_of(outcome: &Outcome, results: &TestResults) -> Option<Outcome> {
    let mut passes = TestResults { efforts: Default::default(), ..results.clone() };
    passes.tests.retain(|_, counts| counts.failed == 0);
    if passes.tests.is_empty() {
        return None;
    }
    let mut outcome = Outcome { verdict: Verdict::Pass, further: Vec::new(), ..outcome.clone() };
    let details = outcome.programs.as_mut()?;
    details.extension = Arc::new(passes);
    details.found_by = Default::default();
    Some(outcome)
}

/// The failures of a batch, in the order of its tests.
fn leads(batch: Batch, scenario: Scenario, outcome: &Outcome, results: &TestResults) -> Vec<Lead> {
    let has_failed =
        |test: &String| results.tests.get(test).is_some_and(|counts| counts.failed > 0);
    let order = scenario.cluster.order.clone().unwrap_or_default().tests;
    let failed = BTreeSet::from_iter(order.iter().filter(|test| has_failed(test)).cloned());
    let origin = Arc::new(FailedBatch { batch, scenario, failed });

    let mut leads = Vec::new();
    for (position, test) in order.iter().enumerate().filter(|(_, test)| has_failed(test)) {
        let is_own = |finding: &&Finding| blamed_test(outcome, finding) == Some(test);
        let finding = outcome.findings().find(is_own).cloned();
        let pause = results.efforts.get(test).map_or(Span::ZERO, |effort| effort.pause);
        leads.push(Lead {
            is_probable_margin: is_probable_margin(test, finding.as_ref(), pause, results),
            origin: Arc::clone(&origin),
            seat: origin.batch.seats.iter().find(|seat| seat.name == *test).cloned(),
            finding,
            distance_to_failure: order[..position]
                .iter()
                .rev()
                .position(has_failed)
                .map(|between| between + 1),
        });
    }
    for finding in outcome.findings() {
        if blamed_test(outcome, finding).is_none_or(|test| !origin.failed.contains(test)) {
            // When it has happened is unknown, so it may follow any failure.
            let distance_to_failure = (!origin.failed.is_empty()).then_some(order.len() + 1);
            let origin = Arc::clone(&origin);
            leads.push(Lead {
                origin,
                seat: None,
                finding: Some(finding.clone()),
                distance_to_failure,
                is_probable_margin: false,
            });
        }
    }
    leads
}
