//! Runs the tests of a suite each on its own, in the order of a [`TestQueue`].
//!
//! A test may fail alone only because it needs an earlier one. So its first failure counts only
//! after *control runs*, which have no delays, have shown whether it can pass at all.

#![expect(clippy::disallowed_types, reason = "the threads of a search share its queue")]

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use protosim_cluster::suite::{CalmResult, TestProfile};
use protosim_engine::engine::Seed;
use protosim_engine::run::{Outcome, Purpose, Verdict};
use protosim_engine::system::{Runner, System};
use protosim_harness::cli::OtherProcess;
use protosim_harness::search::clock::Stopwatch;
use protosim_harness::search::parallel::unordered;
use protosim_harness::search::sweep::{CHECK_EVERY, SweepPlan, is_discarded, run_again};
use protosim_harness::search::thread_meter::ThreadMeter;

use super::stop_rule::FEW_SEEDS;
use crate::queue::{TestQueue, Turn, TurnResult, Visit};
use crate::report::MIN_FAILURES;
use crate::summary::blamed_test;

/// Another process repeats one run. That needs a boot, so it waits for this many runs, or until a
/// test has time for more than its basic schedules.
const CROSS_CHECKED_RUN: u64 = 500;

/// An outcome, and its wall time in nanoseconds.
pub(super) type Timed = (Outcome, u64);

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct SearchState {
    pub(super) queue: TestQueue,
    /// How many more runs may fail.
    pub(super) failures_left: u64,
    /// Whether the search stops at the next flaky test.
    pub(super) may_pause: bool,
    pub(super) has_flaky_test: bool,
    pub(super) is_cross_checked: bool,
    /// The longest run of a single test that the end of the search has cut off.
    pub(super) unfinished: Option<(Seed, u64)>,
    pub(super) is_exhausted: bool,
    /// The signatures of the calm run and of single tests. They are no news in the whole suite.
    explained: BTreeSet<u64>,
    single_runs: u64,
    has_begun_cross_check: bool,
}

pub(super) struct TestSearch<'a> {
    system: &'a System,
    plan: &'a SweepPlan<'a>,
    /// Whether a flaky test shortens the search of the others.
    has_default_limits: bool,
    state: Mutex<SearchState>,
}

impl<'a> TestSearch<'a> {
    pub(super) fn new(
        system: &'a System,
        plan: &'a SweepPlan<'a>,
        queue: TestQueue,
        inventory: &Outcome,
        has_default_limits: bool,
    ) -> Self {
        let state = SearchState {
            queue,
            failures_left: plan.failures_max,
            may_pause: false,
            has_flaky_test: false,
            is_cross_checked: false,
            unfinished: None,
            is_exhausted: false,
            explained: inventory.signatures().into_iter().collect(),
            single_runs: 0,
            has_begun_cross_check: false,
        };
        Self { system, plan, has_default_limits, state: Mutex::new(state) }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, SearchState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether no further run may begin.
    pub(super) fn is_over(&self) -> bool {
        let state = self.state();
        state.is_exhausted
            || state.failures_left == 0
            || state.may_pause && state.has_flaky_test
            || (self.plan.is_over)()
    }

    /// Passes each run that counts to `done`, until the search is over or pauses. That returns
    /// those of its findings that fail the command.
    pub(super) fn run(&self, done: &mut dyn FnMut(&Timed) -> BTreeSet<u64>) {
        let _meter = ThreadMeter::start(self.system, Purpose::Search);
        let init = || (self.system.runner(), None);
        let work = |(runner, visit): &mut _| self.take_turn(runner, visit);
        let consume = |(turn, result, runs): (Turn, TurnResult, Vec<Timed>)| {
            if let Some(failing) = Vec::from_iter(runs.iter().map(&mut *done)).pop()
                && let Some((outcome, _)) = runs.last()
            {
                self.note_failures(&turn, result, outcome, failing);
            }
        };
        // One run of the whole suite can take as long as thousands of a single test.
        unordered(self.plan.jobs, init, work, consume);
    }

    fn take_turn(
        &self,
        runner: &mut Runner,
        visit: &mut Option<Visit>,
    ) -> Option<(Turn, TurnResult, Vec<Timed>)> {
        if self.is_over() {
            return None;
        }
        let _meter = ThreadMeter::start(self.system, Purpose::Search);
        let turn = self.state().queue.take(visit);
        let (Some(turn), Some(visit)) = (turn, visit) else {
            self.state().is_exhausted = true;
            return None;
        };
        runner.controls().time_limit = turn.time_limit;
        runner.controls().defers_evidence = true;
        let stopwatch = Stopwatch::start();
        let (result, mut runs) = self.judge(runner, &turn);
        let wall_ns = stopwatch.ns();
        if turn.entry.name.is_some() && result == TurnResult::Passed {
            runs = runs
                .into_iter()
                .map(|(run, ns)| (self.check_determinism(run, &turn), ns))
                .collect();
        }

        let state = &mut *self.state();
        let run_ns = runs.last().map_or(wall_ns, |(_, ns)| *ns);
        state.queue.finish(visit, &turn, result, run_ns);
        state.queue.add_overhead(visit, wall_ns.saturating_sub(run_ns));
        Some((turn, result, runs))
    }

    /// Takes the signatures with which the last run of a turn fails the command.
    fn note_failures(
        &self,
        turn: &Turn,
        result: TurnResult,
        run: &Outcome,
        failing: BTreeSet<u64>,
    ) {
        let state = &mut *self.state();
        let is_single = turn.entry.name.is_some();
        // A suite with one flaky test often has more, which need rarer orders.
        if run.signatures().iter().any(|signature| !state.explained.contains(signature)) {
            state.queue.max_lone_runs = state.queue.max_lone_runs.max(FEW_SEEDS);
        }
        let is_new = if is_single {
            !failing.is_empty()
        } else {
            for finding in run.findings().filter(|finding| failing.contains(&finding.signature())) {
                if let Some(test) = blamed_test(run, finding) {
                    state.queue.suspect(test);
                }
            }
            !failing.is_subset(&state.explained)
        };
        if is_single {
            state.explained.extend(failing);
        }
        if !is_new {
            return;
        }
        let is_flaky = result != TurnResult::Failed { passes_alone: false };
        state.queue.add_failure(turn);
        state.failures_left = state.failures_left.saturating_sub(1);
        state.has_flaky_test |= is_flaky && is_single;
        if is_flaky && self.has_default_limits {
            state.queue.max_runs = FEW_SEEDS;
        }
    }

    /// Makes the run of a turn. Returns its result, and the runs that count.
    fn judge(&self, runner: &mut Runner, turn: &Turn) -> (TurnResult, Vec<Timed>) {
        let (outcome, wall_ns) = self.run_seed(runner, turn.seed);
        let is_single = turn.entry.name.is_some();
        if is_discarded(self.system, &outcome) {
            self.state().is_exhausted = true;
            return (TurnResult::Cancelled, Vec::new());
        }
        if outcome.verdict.is_unfinished() {
            if !(self.plan.is_over)() {
                return (TurnResult::Overran, Vec::new());
            }
            let unfinished = &mut self.state().unfinished;
            if is_single && unfinished.is_none_or(|(_, ns)| ns < wall_ns) {
                *unfinished = Some((turn.seed, wall_ns));
            }
            return (TurnResult::Cancelled, Vec::new());
        }
        if outcome.verdict == Verdict::Pass {
            return (TurnResult::Passed, vec![(outcome, wall_ns)]);
        }

        if !is_single || matches!(outcome.verdict, Verdict::Unknown(_)) {
            return (TurnResult::Failed { passes_alone: !is_single }, vec![(outcome, wall_ns)]);
        }

        // Such a run is as calm as a control run.
        let is_calm = turn.seed.number().is_multiple_of(TestProfile::CALM_PERIOD);
        if is_calm && !turn.entry.profile.needs_search() && turn.entry.passes_alone.is_none() {
            return (TurnResult::NeedsOthers, vec![(outcome, wall_ns)]);
        }

        let mut runs = Vec::new();
        let mut passes_alone = turn.entry.passes_alone;
        if passes_alone.is_none() {
            passes_alone = self.control(runner, turn, &mut runs);
            if turn.entry.profile.result == CalmResult::Passed {
                match passes_alone {
                    // One run is enough to look for the tests that it needs.
                    Some(false) => {
                        return (TurnResult::NeedsOthers, runs.split_off(runs.len() - 1));
                    }
                    None if !runs.is_empty() => return (TurnResult::Overran, Vec::new()),
                    // Without a failed control run, nothing excuses the failure.
                    Some(true) | None => {}
                }
            }
        }
        runs.push((outcome, wall_ns));
        (TurnResult::Failed { passes_alone: passes_alone == Some(true) }, runs)
    }

    /// Adds control runs until one passes, and returns whether one has. `None` if time runs out.
    fn control(&self, runner: &mut Runner, turn: &Turn, runs: &mut Vec<Timed>) -> Option<bool> {
        // These are the last calm seeds of the test, which its search will hardly reach.
        for back in 1..=MIN_FAILURES {
            let schedule = TestProfile::SEEDS - back * TestProfile::CALM_PERIOD;
            let (outcome, wall_ns) = self.run_seed(runner, turn.entry.profile.seed(schedule));
            if let Verdict::Unknown(_) = outcome.verdict {
                return None;
            }
            let has_passed = outcome.verdict == Verdict::Pass;
            runs.insert(0, (outcome, wall_ns));
            if has_passed {
                return Some(true);
            }
        }
        Some(false)
    }

    fn run_seed(&self, runner: &mut Runner, seed: Seed) -> Timed {
        let scenario = self.system.draw(seed, &self.plan.settings.of(seed));
        let stopwatch = Stopwatch::start();
        (runner.run(&scenario), stopwatch.ns())
    }

    /// Repeats a small share of the passes.
    fn check_determinism(&self, outcome: Outcome, turn: &Turn) -> Outcome {
        let mut state = self.state();
        state.single_runs += 1;
        let count = state.single_runs;
        let is_due = count >= CROSS_CHECKED_RUN || turn.entry.has_basic_schedules();
        let cross_checks = is_due && !state.is_cross_checked && !state.has_begun_cross_check;
        state.has_begun_cross_check |= cross_checks;
        drop(state);

        let seed = outcome.seed;
        if cross_checks {
            let other = OtherProcess::for_seed(self.system, self.plan.settings, seed);
            let outcome = other.compare(outcome);
            self.state().is_cross_checked = other.has_run();
            return outcome;
        }
        if !count.is_multiple_of(CHECK_EVERY) {
            return outcome;
        }
        let scenario = self.system.draw(seed, &self.plan.settings.of(seed));
        let checked = run_again(self.system, &scenario, outcome.clone());
        if checked.verdict.is_unfinished() { outcome } else { checked }
    }
}
