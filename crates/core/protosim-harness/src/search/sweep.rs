//! Runs a range of seeds on several threads. The result does not depend on the number of threads or
//! their speed.
//!
//! The command `sweep` and tests both call [`sweep`]. It also checks determinism: some seeds run
//! twice, and fail if the two runs differ.

use std::hint::black_box;
use std::ops::{ControlFlow, Range};
use std::thread;

use protosim_engine::engine::{Seed, Time};
use protosim_engine::format::count;
use protosim_engine::run::{Finding, FindingKind, Outcome, Purpose, Runs, Verdict};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::{Runner, System};

use super::clock::Stopwatch;
use super::parallel::in_order;
use super::recording::{Divergence, Recorder};
use super::settings::Settings;
use super::thread_meter::ThreadMeter;
use crate::report::event_at::event_at;
use crate::report::summary::Known;

/// Checks an outcome beyond the properties of its system, and may replace its verdict.
pub type Judge<'a> = &'a (dyn Fn(Outcome) -> Outcome + Sync);

/// The seeds of a sweep, and when it stops early.
#[expect(missing_debug_implementations, reason = "it consists of functions")]
pub struct SweepPlan<'a> {
    /// The seeds, without the end.
    pub seeds: Range<u64>,
    /// Settings that replace the choices of the seeds.
    pub settings: Settings,
    /// The number of threads.
    pub jobs: usize,
    /// The sweep ends with this many failing seeds.
    pub failures_max: u64,
    /// Failures do not end the sweep before this seed, even if `failures_max` is reached.
    pub runs_up_to: u64,
    /// A seed does not count as failing if all its findings are known.
    pub known: &'a Known,
    /// Whether no further seed may begin. The first one begins in any case.
    pub is_over: &'a (dyn Fn() -> bool + Sync),
    /// Whether the first seed runs twice.
    pub repeats_first: bool,
    /// Whether the last failure cancels the running seeds. The system must have no later sweep.
    pub is_final: bool,
    /// Judges each outcome.
    pub judge: Judge<'a>,
}

/// How a sweep has ended.
#[derive(Clone, Copy, Debug, Default)]
pub struct Swept {
    /// The number of seeds with a new failure.
    pub failures: u64,
    /// The first seed that was cancelled, and its wall time in nanoseconds.
    pub unfinished: Option<(Seed, u64)>,
}

/// Runs the seeds of `plan`. `done` gets each outcome and its wall time, in the order of the seeds.
///
/// The outcomes have no gap, so that a sweep can resume after the last one. They end before the
/// first seed that was cancelled, unless a later one has failed, or has ended without a verdict.
pub fn sweep(system: &System, plan: &SweepPlan<'_>, done: &mut dyn FnMut(Outcome, u64)) -> Swept {
    let mut swept = Swept::default();
    if plan.failures_max == 0 {
        return swept;
    }

    let seeds =
        plan.seeds.clone().take_while(|seed| *seed == plan.seeds.start || !(plan.is_over)());
    let run = |runner: &mut Runner, seed: Seed| {
        let _meter = ThreadMeter::start(system, Purpose::Search);
        let stopwatch = Stopwatch::start();
        let scenario = system.draw(seed, &plan.settings.of(seed));
        let drawn_ns = stopwatch.ns();
        let is_first = seed.number() == plan.seeds.start;
        let is_repeated =
            if is_first { plan.repeats_first } else { seed.number().is_multiple_of(CHECK_EVERY) };
        let outcome =
            if is_repeated { run_twice(system, runner, &scenario) } else { runner.run(&scenario) };
        let mut wall_ns = stopwatch.ns();
        if outcome.verdict.is_unfinished() {
            // A survey must not make its run look stuck.
            wall_ns -= drawn_ns;
        }
        ((plan.judge)(outcome), wall_ns)
    };

    let _meter = ThreadMeter::start(system, Purpose::Search);
    let mut after_gap = Vec::new();
    let consume = |(outcome, wall_ns): (Outcome, u64)| {
        let is_last = is_discarded(system, &outcome) || fails_for_all_seeds(&outcome);
        let is_unfinished = outcome.verdict.is_unfinished();
        let is_unknown =
            matches!(outcome.verdict, Verdict::Unknown(_)) && !is_unfinished && !is_last;
        let has_failed =
            outcome.findings().any(|finding| !plan.known.contains_key(&finding.signature()));
        swept.failures += u64::from(has_failed);
        if has_failed || is_unknown {
            for (outcome, wall_ns) in after_gap.drain(..) {
                done(outcome, wall_ns);
            }
        } else if is_unfinished || !after_gap.is_empty() {
            after_gap.push((outcome, wall_ns));
            return ControlFlow::Continue(());
        }
        let must_go_on = outcome.seed.number() + 1 < plan.runs_up_to;
        if (swept.failures < plan.failures_max || must_go_on) && !is_last {
            done(outcome, wall_ns);
            return ControlFlow::Continue(());
        }
        // The guard lives until all threads have ended.
        let guard = plan.is_final.then(|| system.cancellation.cancel(Runs::Search));
        done(outcome, wall_ns);
        ControlFlow::Break(guard)
    };
    let new_runner = || {
        let mut runner = system.runner();
        // Most runs of a test command hold threads, and unwinding their stacks is slow.
        runner.controls().defers_evidence = system.tested_command.is_some();
        runner
    };
    let _flow = in_order(seeds.map(Seed::new), plan.jobs, new_runner, run, consume);
    swept.unfinished = after_gap.first().map(|(outcome, wall_ns)| (outcome.seed, *wall_ns));
    swept
}

/// Whether a change of the host has cost this run its verdict. No later run will have one either.
#[must_use]
pub fn is_discarded(system: &System, outcome: &Outcome) -> bool {
    outcome.is_cut_short && system.host_changes().stop_reason().is_some()
}

/// Whether the programs have failed before the first fault, as they will under any other seed.
#[must_use]
pub fn fails_for_all_seeds(outcome: &Outcome) -> bool {
    outcome.programs.as_ref().is_some_and(|details| details.fails_for_all_seeds)
}

/// Every multiple of this seed runs twice, to find nondeterminism in the code under test.
pub const CHECK_EVERY: u64 = 64;

/// How many blocks of memory are allocated before a second run. Two of three become gaps.
const HEAP_BLOCKS: usize = 1_024;

/// Runs a scenario twice. The run fails if the two runs, or their outcomes, differ.
///
/// The second run has its own thread, fresh memory and other addresses. So it also differs if the
/// code under test depends on any of these.
pub fn run_twice(system: &System, runner: &mut Runner, scenario: &Scenario) -> Outcome {
    run_again(system, scenario, runner.run(scenario))
}

/// The second half of [`run_twice`], for a scenario whose first run had this `outcome`.
#[must_use]
pub fn run_again(system: &System, scenario: &Scenario, outcome: Outcome) -> Outcome {
    if outcome.is_cut_short {
        return outcome;
    }
    let system = &system.for_purpose(Purpose::Repeat);
    let again = run_on_fresh_thread(system, scenario);
    if again.is_cut_short {
        // A failure stands, but a pass that could not be confirmed is unknown.
        return if outcome.verdict == Verdict::Pass { again } else { outcome };
    }
    if outcome.equals(&again) {
        return outcome;
    }
    system.check_host();
    if let Some(reason) = system.host_changes().stop_reason() {
        let verdict = Verdict::Unknown(reason);
        return Outcome { verdict, further: Vec::new(), is_cut_short: true, ..outcome };
    }

    let message = if outcome.trace_hash == again.trace_hash {
        format!(
            "The same scenario gave the same events, but two different outcomes.\n\n\
             first   {}\nsecond  {}\n\n\
             The model, the invariants and the coverage marks of a test must depend on nothing but \
             their arguments.",
            summary(&outcome),
            summary(&again)
        )
    } else {
        format!(
            "The same scenario gave two different runs.{}\n\n\
             A process must not use global state, a clock, or random numbers of its own, and must \
             not depend on the order of a hash map.",
            first_difference(system, scenario).unwrap_or_default()
        )
    };
    nondeterministic(outcome, "", message)
}

/// The failure of a run that differs from another one. Its own findings are unreliable.
/// `cause` becomes a part of the failure's signature.
#[must_use]
pub fn nondeterministic(outcome: Outcome, cause: &str, message: String) -> Outcome {
    let finding = Finding {
        kind: FindingKind::Nondeterminism,
        property: "deterministic",
        test: None,
        place: cause.to_owned(),
        message: message.into(),
        at: Time::ZERO.plus(outcome.virtual_time),
    };
    Outcome { verdict: Verdict::Fail(Box::new(finding)), further: Vec::new(), ..outcome }
}

/// Runs a scenario on a new thread, in a heap with gaps.
fn run_on_fresh_thread(system: &System, scenario: &Scenario) -> Outcome {
    let run = || {
        // Sizes from 16 bytes to 2 KiB disturb several size classes of the allocator.
        let block = |index: usize| Vec::<u8>::with_capacity(16 << (index % 8));
        let blocks: Vec<_> = (0..HEAP_BLOCKS).map(block).collect();
        // The gaps are filled in another order than that of their addresses.
        let kept: Vec<_> = black_box(blocks).into_iter().step_by(3).collect();
        let outcome = system.runner().run(scenario);
        drop(kept);
        outcome
    };
    thread::scope(|scope| match scope.spawn(run).join() {
        Ok(outcome) => outcome,
        Err(payload) => std::panic::resume_unwind(payload),
    })
}

/// The verdict of a run, and the coverage marks that it reached.
fn summary(outcome: &Outcome) -> String {
    let properties: Vec<&str> = outcome.findings().map(|finding| finding.property).collect();
    let verdict = match &outcome.verdict {
        Verdict::Pass => "passes",
        Verdict::Unknown(_) => "has no verdict",
        Verdict::Fail(_) => &format!("violates {}", properties.join(", ")),
    };
    format!("{verdict}; coverage {:?}", outcome.coverage)
}

/// The first event in which two further runs of a scenario differ.
fn first_difference(system: &System, scenario: &Scenario) -> Option<String> {
    let record = || {
        let mut runner = system.runner();
        let (outcome, recorder) = runner.run_watched(scenario, Recorder::default);
        recorder.finish(outcome.trace_hash)
    };
    let Divergence::Event(event) = record().divergence_from(&record())? else { return None };
    let mut text = event_at(system, scenario, event);
    if let Some(reason) = system.runner().explain_difference(scenario) {
        text += &format!("\n\nThe first call that differs: {reason}.");
    }
    Some(format!(" They differ first at event {}:\n\n{text}", count(event)))
}
