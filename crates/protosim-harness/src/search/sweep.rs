//! Runs a range of seeds on several threads. The result does not depend on the number of threads or
//! their speed.

use std::collections::BTreeSet;
use std::hint::black_box;
use std::ops::{ControlFlow, Range};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use protosim_engine::engine::{Seed, Time};
use protosim_engine::format::count;
use protosim_engine::report::event_at::event_at;
use protosim_engine::report::summary::Summary;
use protosim_engine::run::{Finding, FindingKind, Outcome, Verdict};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::{Runner, System};

use super::finished::Finished;
use super::recording::{Divergence, Recorder};
use super::settings::Settings;

/// Produces an outcome for every seed.
pub trait Subject: Sync {
    /// The memory that runs reuse. Each thread has its own.
    type Runner;

    /// Fresh memory.
    fn runner(&self) -> Self::Runner;

    /// Runs `seed`. The outcome must not depend on earlier runs of `runner`.
    fn run(&self, runner: &mut Self::Runner, seed: Seed) -> Outcome;
}

/// Scenarios that a system draws from seeds.
#[derive(Clone, Debug)]
pub struct Drawn {
    /// The system that the servers run.
    pub system: System,
    /// Settings that replace the choices of the seeds.
    pub settings: Settings,
}

impl Subject for Drawn {
    type Runner = Runner;

    fn runner(&self) -> Self::Runner {
        self.system.runner()
    }

    fn run(&self, runner: &mut Self::Runner, seed: Seed) -> Outcome {
        let scenario = self.system.draw(seed, &self.settings.of(seed));
        if seed.number().is_multiple_of(CHECK_EVERY) {
            return run_twice(&self.system, runner, &scenario);
        }
        runner.run(&scenario)
    }
}

/// Every seed that is a multiple of this runs twice, to find nondeterminism in the code under test.
const CHECK_EVERY: u64 = 64;

/// How many blocks of memory are allocated before a second run. Two of three become gaps.
const HEAP_BLOCKS: usize = 1_024;

/// Runs a scenario twice. The run fails if the two runs, or their outcomes, differ.
///
/// The second run has its own thread, fresh memory and other addresses. So it also differs if the
/// code under test depends on any of these.
pub fn run_twice(system: &System, runner: &mut Runner, scenario: &Scenario) -> Outcome {
    let outcome = runner.run(scenario);
    let again = run_elsewhere(system, scenario);
    if outcome.equals(&again) {
        return outcome;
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
    let finding = Finding {
        kind: FindingKind::Nondeterminism,
        property: "deterministic",
        place: String::new(),
        message,
        at: Time::ZERO.plus(outcome.virtual_time),
    };
    Outcome { verdict: Verdict::Fail(Box::new(finding)), ..outcome }
}

/// Runs a scenario on a new thread, in a heap with gaps.
fn run_elsewhere(system: &System, scenario: &Scenario) -> Outcome {
    let run = || {
        let block = |place: usize| Vec::<u8>::with_capacity(16 << (place % 8));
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
    let verdict = match &outcome.verdict {
        Verdict::Pass => "passes",
        Verdict::Unknown(_) => "has no verdict",
        Verdict::Fail(finding) => &format!("violates {}", finding.property),
    };
    format!("{verdict}; coverage {:?}", outcome.coverage)
}

/// The first event in which two further runs of a scenario differ.
fn first_difference(system: &System, scenario: &Scenario) -> Option<String> {
    let record = || {
        let mut runner = system.runner();
        let (outcome, recorder) = runner.run_watched(scenario, Recorder::default());
        recorder.finish(outcome.trace_hash)
    };
    let Divergence::Event(event) = record().divergence_from(&record())? else { return None };
    let mut text = event_at(system, scenario, event);
    if let Some(reason) = system.runner().explain_difference(scenario) {
        text += &format!("\n\nThe first call that differs: {reason}.");
    }
    Some(format!(" They differ first at event {}:\n\n{text}", count(event)))
}

/// The seeds of a sweep, and when it stops early.
#[derive(Clone, Debug, Default)]
pub struct SweepPlan {
    /// The seeds, without the end.
    pub seeds: Range<u64>,
    /// The number of threads.
    pub jobs: usize,
    /// No further seed begins after this many failures.
    pub failures_max: u64,
    /// Signatures that do not count as failures here.
    pub known: BTreeSet<u64>,
}

/// Runs the seeds of `plan`.
///
/// `clock` returns wall time in nanoseconds. Each thread reports its outcomes to `progress`, which
/// decides whether the sweep continues.
///
/// # Panics
///
/// When the simulator itself panics.
pub fn sweep<S: Subject>(
    subject: &S,
    plan: &SweepPlan,
    clock: &(dyn Fn() -> u64 + Sync),
    progress: &(dyn Fn(&Outcome) -> ControlFlow<()> + Sync),
) -> Summary {
    let finished = Finished::after(plan.seeds.start, Summary::default());
    sweep_on(subject, plan, clock, &finished, progress);
    finished.whole()
}

/// As [`sweep`], but adds the seeds to `finished`, which `progress` may read. A seed is reported to
/// `progress` before it is added.
///
/// # Panics
///
/// When the simulator itself panics.
pub fn sweep_on<S: Subject>(
    subject: &S,
    plan: &SweepPlan,
    clock: &(dyn Fn() -> u64 + Sync),
    finished: &Finished,
    progress: &(dyn Fn(&Outcome) -> ControlFlow<()> + Sync),
) {
    let next = AtomicU64::new(plan.seeds.start);
    let failures = AtomicU64::new(0);
    let stop = AtomicBool::new(plan.failures_max == 0);
    let is_new = |finding: &Finding| !plan.known.contains(&finding.signature());
    let work = || {
        let mut runner = subject.runner();
        while !stop.load(Ordering::Relaxed) {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= plan.seeds.end {
                break;
            }
            let begin = clock();
            let outcome = subject.run(&mut runner, Seed::new(number));
            let wall_ns = clock().saturating_sub(begin);
            let failed = outcome.finding().is_some_and(is_new);
            let is_enough =
                failed && failures.fetch_add(1, Ordering::Relaxed) + 1 >= plan.failures_max;
            if progress(&outcome).is_break() || is_enough {
                stop.store(true, Ordering::Relaxed);
            }
            finished.add(&outcome, wall_ns);
        }
    };
    thread::scope(|scope| {
        let workers: Vec<_> = (0..plan.jobs.max(1)).map(|_| scope.spawn(work)).collect();
        for worker in workers {
            if let Err(payload) = worker.join() {
                std::panic::resume_unwind(payload);
            }
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use protosim_engine::engine::world::Counters;
    use protosim_engine::engine::{Span, Time};
    use protosim_engine::report::summary::SEEDS_PER_SIGNATURE;
    use protosim_engine::run::{Coverage, FaultCounts, Finding, FindingKind, Verdict};

    /// Every third seed fails in one of two ways. Every seventh seed is unknown.
    struct Arithmetic;

    impl Subject for Arithmetic {
        type Runner = ();

        fn runner(&self) {}

        fn run(&self, (): &mut (), seed: Seed) -> Outcome {
            let number = seed.number();
            let finding = |property| Finding {
                kind: FindingKind::Safety,
                property,
                place: String::new(),
                message: String::new(),
                at: Time::ZERO,
            };
            let verdict = match (number % 3, number % 7) {
                (0, _) if number.is_multiple_of(2) => Verdict::Fail(Box::new(finding("even"))),
                (0, _) => Verdict::Fail(Box::new(finding("odd"))),
                (_, 0) => Verdict::Unknown("seven".to_owned()),
                _ => Verdict::Pass,
            };
            let counters = Counters { events: 1_000 - number, ..Counters::default() };
            Outcome {
                seed,
                verdict,
                further: Vec::new(),
                trace_hash: 0,
                counters,
                requests: 1,
                view_changes: 0,
                faults: FaultCounts::default(),
                unfired: Vec::new(),
                waived: Vec::new(),
                coverage: Coverage::default(),
                virtual_time: Span::ZERO,
                replicas: 3,
                clients: 1,
            }
        }
    }

    #[test]
    fn result_is_independent_of_the_number_of_threads() {
        let run = |jobs| {
            let plan =
                SweepPlan { seeds: 0..100, jobs, failures_max: u64::MAX, ..SweepPlan::default() };
            sweep(&Arithmetic, &plan, &|| 0, &|_| ControlFlow::Continue(()))
        };
        let alone = run(1);
        assert_eq!((alone.seeds, alone.failed, alone.unknown), (100, 34, 10));
        assert_eq!(alone.failures.len(), 2);
        for kept in alone.failures.values() {
            let seeds: Vec<u64> = kept.iter().map(|failure| failure.seed.number()).collect();
            assert_eq!(seeds.len(), SEEDS_PER_SIGNATURE);
            assert!(
                seeds.windows(2).all(|pair| pair[0] > pair[1]),
                "the shortest first: {seeds:?}"
            );
        }
        assert_eq!(format!("{:?}", run(4)), format!("{alone:?}"));
    }

    #[test]
    fn stops_after_failures_max() {
        let plan =
            SweepPlan { seeds: 0..1_000_000, jobs: 2, failures_max: 5, ..SweepPlan::default() };
        let summary = sweep(&Arithmetic, &plan, &|| 0, &|_| ControlFlow::Continue(()));
        assert!((5..8).contains(&summary.failed), "{}", summary.failed);
    }

    #[test]
    fn progress_can_stop_the_sweep() {
        let plan = SweepPlan {
            seeds: 0..1_000_000,
            jobs: 2,
            failures_max: u64::MAX,
            ..SweepPlan::default()
        };
        let watch = |outcome: &Outcome| match outcome.seed.number() {
            0..50 => ControlFlow::Continue(()),
            _ => ControlFlow::Break(()),
        };
        let summary = sweep(&Arithmetic, &plan, &|| 0, &watch);
        assert!((50..1_000_000).contains(&summary.seeds), "{}", summary.seeds);
        assert_eq!(summary.seeds, summary.passed + summary.failed + summary.unknown);
    }
}
