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
use protosim_cluster::suite::{CalmResult, DIRECTED, TestProfile, TestResults};
use protosim_engine::engine::{Seed, Span};
use protosim_engine::faults::Fault;
use protosim_engine::run::{Outcome, Purpose, Verdict};
use protosim_engine::scenario::Overrides;
use protosim_engine::system::{Runner, System};
use protosim_harness::cli::OtherProcess;
use protosim_harness::search::clock::Stopwatch;
use protosim_harness::search::parallel::unordered;
use protosim_harness::search::sweep::{CHECK_EVERY, SweepPlan, is_discarded, run_again};
use protosim_harness::search::thread_meter::ThreadMeter;
use protosim_search::SiteHolds;

use super::batches::Lead;
use super::margins::{Margin, Margins, Source};
use super::stop_rule::FEW_SEEDS;
use crate::diagnosis::is_probable_margin;
use crate::queue::{TestQueue, Turn, TurnResult, TurnTime, Visit, Work};
use crate::report::MIN_FAILURES;
use crate::summary::blamed_test;

/// Another process repeats one run. That needs a boot, so it waits for this many runs, or until a
/// test has time for more than its basic schedules.
const CROSS_CHECKED_RUN: u64 = 500;

/// How often a waiting thread looks for a task.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A stale place still gets some holds, because a later visit there may be the one that matters.
const STALE_SCHEDULES_SKIPPED: u32 = 2;

/// The experiments on a failure of the whole suite take about thirty of its runs. If one run takes this long,
/// the failed tests first get the time of a few such runs for themselves.
const SLOW_SUITE_RUN: Span = Span::from_ms(500);
const ALONE_SUITE_RUNS: u64 = 3;

/// An outcome, and its wall time in nanoseconds.
pub(super) type Timed = (Outcome, u64);

/// The runs that count of one turn, or one run of several tests.
#[derive(Debug, Default)]
pub(super) struct Finished {
    turn: Option<(Turn, TurnResult)>,
    pub(super) runs: Vec<Timed>,
}

/// What one thread has done at a time.
struct Done {
    all: Vec<Finished>,
    /// The time of the runs in `all`, if they were for a probable margin.
    margin_ns: Option<u64>,
}

enum Task {
    Lead(Lead),
    Margin(Margin),
    Work(Work),
}

/// What a thread does next.
#[expect(clippy::large_enum_variant, reason = "each thread has only one")]
enum Next {
    Task(Task),
    /// Experiments need the thread's worker, or those on earlier margins have yet to end.
    Wait,
    /// Nothing is left.
    End,
}

/// Gives a worker of the cluster back, even after a panic, which must not leave other threads waiting.
struct Claim<'a, 'b>(&'a TestSearch<'b>);

impl Drop for Claim<'_, '_> {
    fn drop(&mut self) {
        self.0.state().claims -= 1;
    }
}

#[expect(clippy::disallowed_methods, reason = "no run depends on this wait")]
fn wait_a_moment() {
    thread::sleep(POLL_INTERVAL);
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
    pub(super) margins: Margins,
    /// Whether probable margins must wait for their share: the time is limited, and a margin is only a
    /// warning.
    pub(super) postpones_margins: bool,
    /// The tasks and the experiments that have a worker of the cluster, or that wait for one.
    claims: usize,
    /// The tests and hooks whose failure in a batch has not recurred without the earlier failures there.
    pub(super) unrepeated: BTreeSet<String>,
    single_runs: u64,
    has_begun_cross_check: bool,
}

impl SearchState {
    /// Makes the next search begin with the margins that are still waiting.
    pub(super) fn leave_margins_to_next_search(&mut self) {
        for margin in self.margins.waiting() {
            self.queue.postpone(margin.index, margin.schedule);
        }
    }

    /// Leads come first, then margins whose share of the time is due, and then the queue.
    fn choose(&mut self, visit: &mut Option<Visit>, is_over: bool, may_begin_margin: bool) -> Next {
        if let Some(lead) = self.leads.pop_front() {
            return Next::Task(Task::Lead(lead));
        }

        if may_begin_margin
            && self.margins.are_due(self.queue.spent_ns())
            && let Some(margin) = self.margins.take()
        {
            return Next::Task(Task::Margin(margin));
        }
        if !is_over {
            let work = self.queue.take(visit);
            self.is_exhausted = work.is_none();
            if let Some(work) = work {
                return Next::Task(Task::Work(work));
            }
        }
        if !may_begin_margin || self.margins.waiting().len() == 0 {
            return Next::End;
        }
        self.margins.take().map_or(Next::Wait, |margin| Next::Task(Task::Margin(margin)))
    }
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
            margins: Margins::default(),
            postpones_margins: false,
            claims: 0,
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
            runner.controls().defers_evidence = true;
            loop {
                if self.has_stopped() || is_too_late() {
                    return None;
                }
                match self.next_task(visit, has_time_for_margin()) {
                    Next::Task(task) => return Some(self.perform(task, runner, visit)),
                    Next::Wait => wait_a_moment(),
                    Next::End => return None,
                }
            }
        };
        let consume = |Done { all, margin_ns }| {
            let mut outcomes = all.iter().flat_map(|finished| &finished.runs);
            let has_failure = outcomes.any(|(outcome, _)| outcome.finding().is_some());
            let _worker = has_failure.then(|| self.reserve_worker());
            let index = all.iter().rev().find_map(|finished| Some(finished.turn.as_ref()?.0.index));
            let stopwatch = Stopwatch::start();
            for Finished { turn, runs } in all {
                if let Some(failing) = Vec::from_iter(runs.iter().map(&mut *done)).pop()
                    && let Some((outcome, _)) = runs.last()
                {
                    self.note_failures(turn.as_ref(), outcome, failing);
                }
            }
            if has_failure {
                self.state().queue.add_experiments(index, stopwatch.ns());
            }
            if let Some(runs_ns) = margin_ns {
                self.state().margins.close(runs_ns + stopwatch.ns());
            }
        };
        // One run of the whole suite can take as long as thousands of a single test.
        unordered(self.plan.jobs, init, work, consume);
    }

    /// Waits until a worker of the cluster is idle, and keeps it so. Otherwise each short run of an
    /// experiment would queue up behind a whole batch, and the experiments would run out of time.
    fn reserve_worker(&self) -> Claim<'_, 'a> {
        self.state().claims += 1;
        while self.state().claims > self.plan.jobs {
            wait_a_moment();
        }
        Claim(self)
    }

    fn next_task(&self, visit: &mut Option<Visit>, has_time_for_margin: bool) -> Next {
        let is_over = (self.plan.is_over)();
        let state = &mut *self.state();
        if state.claims >= self.plan.jobs {
            return Next::Wait;
        }
        let next = state.choose(visit, is_over, has_time_for_margin);
        if let Next::Task(_) = next {
            state.claims += 1;
        }
        next
    }

    fn perform(&self, task: Task, runner: &mut Runner, visit: &mut Option<Visit>) -> Done {
        let _worker = Claim(self);
        let stopwatch = Stopwatch::start();
        let is_margin = matches!(task, Task::Margin(_));
        let all = match task {
            Task::Lead(lead) => self.follow(runner, lead),
            Task::Margin(margin) => match margin.source {
                Source::Batch(lead) => self.follow(runner, *lead),
                Source::Alone(turns) => turns,
            },
            Task::Work(Work::Batch(batch)) => self.run_batch(runner, batch),
            Task::Work(Work::Turn(turn)) => {
                let turn = self.with_rare_site(self.with_fresh_places(turn));
                let (_, finished) = self.run_turn(runner, turn, visit.as_mut());
                let mut all = self.try_failed_tests_alone(runner, &finished);
                all.extend(self.postpone_margin(finished));
                all
            }
        };
        Done { all, margin_ns: is_margin.then(|| stopwatch.ns()) }
    }

    /// Looks for the failures of a slow run of the whole suite in their own tests. If a test fails in the same
    /// way alone, that run comes first, and its cheap experiments usually explain both.
    fn try_failed_tests_alone(&self, runner: &mut Runner, finished: &Finished) -> Vec<Finished> {
        let mut all = Vec::new();
        let (Some((turn, _)), Some((outcome, wall_ns))) = (&finished.turn, finished.runs.last())
        else {
            return all;
        };
        // With `--seeds`, the results must not depend on measured times.
        let has_budget = turn.time_limit.is_some();
        if turn.entry.name.is_some() || *wall_ns < SLOW_SUITE_RUN.as_ns() || !has_budget {
            return all;
        }

        let stopwatch = Stopwatch::start();
        for finding in outcome.findings() {
            let Some(test) = blamed_test(outcome, finding) else { continue };
            while stopwatch.ns() < ALONE_SUITE_RUNS * wall_ns && !(self.plan.is_over)() {
                let Some(turn) = self.state().queue.urgent_turn(test) else { break };
                let (_, alone) = self.run_turn(runner, turn, None);
                let is_same = |(run, _): &Timed| run.findings().any(|own| own.is_form_of(finding));
                if alone.runs.iter().any(is_same) {
                    all.push(alone);
                    break;
                }
                all.extend(self.postpone_margin(alone));
            }
        }
        all
    }

    /// Makes the runs of a turn wait if they show a probable margin. Otherwise returns them.
    fn postpone_margin(&self, finished: Finished) -> Option<Finished> {
        let state = &mut *self.state();
        if state.postpones_margins
            && let Some((turn, TurnResult::Failed { passes_alone: true })) = &finished.turn
            && !turn.entry.is_pair
            && let Some(test) = &turn.entry.name
            // A known margin takes only one run, which shows whether a shorter pause fails too.
            && !state.margins.has_seen(test)
            && let Some((outcome, _)) = finished.runs.last()
            && let [finding] = Vec::from_iter(outcome.findings())[..]
            && let Some(results) = TestResults::of(outcome)
            && is_probable_margin(test, Some(finding), results.pause, results)
        {
            state.margins.add(Margin {
                test: test.clone(),
                index: turn.index,
                schedule: turn.seed.number() % TestProfile::SEEDS,
                signature: Some(finding.signature()),
                source: Source::Alone(vec![finished]),
            });
            return None;
        }
        Some(finished)
    }

    /// Passes over a few schedules that only hold threads where that has led to nothing new.
    fn with_fresh_places(&self, mut turn: Turn) -> Turn {
        for _ in 0..STALE_SCHEDULES_SKIPPED {
            if !self.state().queue.may_replace(&turn) {
                break;
            }
            let places = self.places_of(turn.seed);
            let Some(next) = self.state().queue.replace_if_stale(&turn, &places) else { break };
            turn = next;
        }
        turn
    }

    /// Moves the long hold of a directed schedule to a site that other tests have left out.
    fn with_rare_site(&self, mut turn: Turn) -> Turn {
        let config = &self.cluster.config;
        if SiteHolds::may_include(config, turn.seed.number() % TestProfile::SEEDS)
            && self.state().queue.may_move_hold(&turn)
            && let Some(test) = &turn.entry.name
        {
            let survey = self.cluster.survey_of_test(test, None);
            let holds = SiteHolds::new(config, &survey.sites, &survey.timeouts);
            self.state().queue.move_hold(&mut turn, &holds);
        }
        turn
    }

    /// The places at which a random schedule holds threads.
    fn places_of(&self, seed: Seed) -> Vec<String> {
        let scenario = self.cluster.draw(seed, &Overrides::default());
        if scenario.cluster.search_name() == DIRECTED {
            return Vec::new();
        }
        let places = scenario.steps.iter().filter_map(|step| {
            let Fault::Stall { at, .. } = step.action.fault()? else { return None };
            at.clone()
        });
        places.collect()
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
        let mut places = Vec::new();
        if turn.entry.name.is_some() && result == TurnResult::Passed {
            places = self.places_of(turn.seed);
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
            queue.note_interleavings(turn.index, effort, &places);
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
