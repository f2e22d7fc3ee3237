//! Runs the tests of a suite in the order of a [`TestQueue`], each on its own or in `batches`.
//!
//! A test may fail alone only because it needs an earlier one. So its first failure counts only
//! after *control runs*, which have no delays, have shown whether it can pass at all.

#![expect(clippy::disallowed_types, reason = "the threads of a search share its queue")]

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use protosim_cluster::Cluster;
use protosim_cluster::suite::{CalmResult, TestProfile, TestResults};
use protosim_engine::engine::Seed;
use protosim_engine::run::{Outcome, Purpose, Verdict};
use protosim_engine::system::{Runner, System};
use protosim_harness::cli::OtherProcess;
use protosim_harness::search::clock::Stopwatch;
use protosim_harness::search::parallel::unordered;
use protosim_harness::search::sweep::{CHECK_EVERY, SweepPlan, is_discarded, run_again};
use protosim_harness::search::thread_meter::ThreadMeter;

use super::batches::Lead;
use super::stop_rule::FEW_SEEDS;
use crate::queue::{TestQueue, Turn, TurnResult, TurnTime, Visit, Work};
use crate::report::MIN_FAILURES;
use crate::summary::blamed_test;

/// Another process repeats one run. That needs a boot, so it waits for this many runs, or until a
/// test has time for more than its basic schedules.
const CROSS_CHECKED_RUN: u64 = 500;

/// Probable margins may take one second for each this many seconds of all runs.
const MARGIN_PERIOD: u64 = 4;

/// The experiments run on one thread. More margins would only wait for it, perhaps beyond the overtime.
const OPEN_MARGINS_MAX: u32 = 2;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// An outcome, and its wall time in nanoseconds.
pub(super) type Timed = (Outcome, u64);

/// The runs that count of one turn, or one run of several tests.
pub(super) struct Finished {
    turn: Option<(Turn, TurnResult)>,
    pub(super) runs: Vec<Timed>,
}

/// What one thread has done at a time.
struct Done {
    all: Vec<Finished>,
    /// The time of these runs, if they were for a probable margin.
    margin_ns: Option<u64>,
}

enum Task {
    Lead(Lead),
    Margin(Lead),
    Work(Work),
    /// Only margins are left, and the experiments on earlier ones have yet to end.
    Wait,
}

impl Finished {
    pub(super) fn without_turn(run: Timed) -> Self {
        Self { turn: None, runs: vec![run] }
    }
}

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
    /// Whether the queue had no work when a thread last asked for some.
    is_exhausted: bool,
    /// Whether a change on the host has made all further runs worthless.
    pub(super) is_discarded: bool,
    /// The signatures of the calm run and of single tests. They are no news in the whole suite.
    pub(super) explained: BTreeSet<u64>,
    /// The failures in batches that wait to be repeated. They come before all other work.
    pub(super) leads: VecDeque<Lead>,
    /// The same for probable margins, if a margin is only a warning. They must wait for their share.
    pub(super) margins: VecDeque<Lead>,
    pub(super) tolerates_margins: bool,
    /// The time of the runs and the experiments for those margins so far.
    margins_ns: u64,
    /// How many of them have been taken up, but have not had their experiments yet.
    open_margins: u32,
    /// The tests and hooks whose failure in a batch has not recurred without the earlier failures there.
    pub(super) unrepeated: BTreeSet<String>,
    single_runs: u64,
    has_begun_cross_check: bool,
}

pub(super) struct TestSearch<'a> {
    pub(super) system: &'a System,
    pub(super) cluster: &'a Arc<Cluster>,
    pub(super) plan: &'a SweepPlan<'a>,
    /// Whether a flaky test shortens the search of the others.
    has_default_limits: bool,
    state: Mutex<SearchState>,
}

impl<'a> TestSearch<'a> {
    pub(super) fn new(
        system: &'a System,
        cluster: &'a Arc<Cluster>,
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
            is_discarded: false,
            explained: inventory.signatures().into_iter().collect(),
            leads: VecDeque::new(),
            margins: VecDeque::new(),
            tolerates_margins: false,
            margins_ns: 0,
            open_margins: 0,
            unrepeated: BTreeSet::new(),
            single_runs: 0,
            has_begun_cross_check: false,
        };
        Self { system, cluster, plan, has_default_limits, state: Mutex::new(state) }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, SearchState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether no further run may begin, unless it follows a lead.
    pub(super) fn is_over(&self) -> bool {
        self.has_stopped() || self.state().is_exhausted || (self.plan.is_over)()
    }

    /// Whether the results so far end or pause the search.
    fn has_stopped(&self) -> bool {
        let state = self.state();
        state.is_discarded || state.failures_left == 0 || state.may_pause && state.has_flaky_test
    }

    /// Passes each run that counts to `done`, until the search is over or pauses. That returns
    /// those of its findings that fail the command. Leads are followed until it `is_too_late`, and
    /// probable margins only while it also `has_time_for_margin`.
    pub(super) fn run(
        &self,
        is_too_late: &(dyn Fn() -> bool + Sync),
        has_time_for_margin: &(dyn Fn() -> bool + Sync),
        done: &mut dyn FnMut(&Timed) -> BTreeSet<u64>,
    ) {
        let _meter = ThreadMeter::start(self.system, Purpose::Search);
        let init = || (self.system.runner(), None);
        let work = |(runner, visit): &mut (Runner, _)| {
            let _meter = ThreadMeter::start(self.system, Purpose::Search);
            let stopwatch = Stopwatch::start();
            runner.controls().defers_evidence = true;
            let (all, is_margin) = loop {
                if self.has_stopped() || is_too_late() {
                    return None;
                }
                match self.next_task(visit, has_time_for_margin())? {
                    Task::Lead(lead) => break (self.follow(runner, lead), false),
                    Task::Margin(lead) => break (self.follow(runner, lead), true),
                    Task::Work(Work::Batch(batch)) => break (self.run_batch(runner, batch), false),
                    Task::Work(Work::Turn(turn)) => {
                        break (vec![self.run_turn(runner, turn, visit.as_mut()).1], false);
                    }
                    #[expect(clippy::disallowed_methods, reason = "no run depends on this wait")]
                    Task::Wait => thread::sleep(POLL_INTERVAL),
                }
            };
            Some(Done { all, margin_ns: is_margin.then(|| stopwatch.ns()) })
        };
        let consume = |Done { all, margin_ns }| {
            let stopwatch = Stopwatch::start();
            for Finished { turn, runs } in all {
                if let Some(failing) = Vec::from_iter(runs.iter().map(&mut *done)).pop()
                    && let Some((outcome, _)) = runs.last()
                {
                    self.note_failures(turn.as_ref(), outcome, failing);
                }
            }
            if let Some(runs_ns) = margin_ns {
                let state = &mut *self.state();
                state.margins_ns += runs_ns + stopwatch.ns();
                state.open_margins -= 1;
            }
        };
        // One run of the whole suite can take as long as thousands of a single test.
        unordered(self.plan.jobs, init, work, consume);
    }

    /// What a thread does next. `None` if nothing is left.
    fn next_task(&self, visit: &mut Option<Visit>, has_time_for_margin: bool) -> Option<Task> {
        let is_over = (self.plan.is_over)();
        let state = &mut *self.state();
        if let Some(lead) = state.leads.pop_front() {
            return Some(Task::Lead(lead));
        }

        let has_margin = has_time_for_margin && !state.margins.is_empty();
        let has_room = state.open_margins < OPEN_MARGINS_MAX;
        let is_due =
            has_margin && has_room && state.margins_ns * MARGIN_PERIOD <= state.queue.spent_ns();
        if !is_over && !is_due {
            let work = state.queue.take(visit);
            state.is_exhausted = work.is_none();
            if let Some(work) = work {
                return Some(Task::Work(work));
            }
        }
        if !has_margin {
            return None;
        }
        if !has_room {
            return Some(Task::Wait);
        }
        state.open_margins += 1;
        state.margins.pop_front().map(Task::Margin)
    }

    /// Makes the runs of a turn, and tells the queue about them.
    pub(super) fn run_turn(
        &self,
        runner: &mut Runner,
        turn: Turn,
        visit: Option<&mut Visit>,
    ) -> (TurnResult, Finished) {
        runner.controls().time_limit = turn.time_limit;
        let stopwatch = Stopwatch::start();
        let (result, mut runs) = self.judge(runner, &turn);
        let wall_ns = stopwatch.ns();
        if turn.entry.name.is_some() && result == TurnResult::Passed {
            runs = runs
                .into_iter()
                .map(|(run, ns)| (self.check_determinism(run, &turn), ns))
                .collect();
        }

        let queue = &mut self.state().queue;
        let run_ns = runs.last().map_or(wall_ns, |(_, ns)| *ns);
        let time = TurnTime { run_ns, overhead_ns: wall_ns.saturating_sub(run_ns) };
        queue.finish(visit, &turn, result, time);
        let results = runs.last().and_then(|(outcome, _)| TestResults::of(outcome));
        for effort in results.iter().flat_map(|results| results.efforts.values()) {
            queue.note_interleavings(turn.index, effort);
        }
        (result, Finished { turn: Some((turn, result)), runs })
    }

    /// Takes the signatures with which the last run of a turn, or a part of a batch, fails the command.
    fn note_failures(
        &self,
        turn: Option<&(Turn, TurnResult)>,
        run: &Outcome,
        failing: BTreeSet<u64>,
    ) {
        let state = &mut *self.state();
        let is_single = turn.is_some_and(|(turn, _)| turn.entry.name.is_some());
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
        let mut is_flaky = true;
        if let Some((turn, result)) = turn {
            is_flaky = *result != TurnResult::Failed { passes_alone: false };
            state.queue.add_failure(turn);
        }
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
            self.state().is_discarded = true;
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
