//! Gives the experiments on each failure their time, and ends all of them soon after the search.

use std::sync::{Arc, OnceLock};

use protosim_cluster::Cluster;
use protosim_cluster::suite::Inventory;
use protosim_engine::engine::Span;
use protosim_engine::run::Runs;
use protosim_engine::scenario::Overrides;
use protosim_harness::cli::interrupt::is_interrupted;
use protosim_harness::cli::{Setup, deadline};
use protosim_harness::search::clock::Stopwatch;

use super::stop_rule::DEFAULT_DURATION;
use crate::command::TestCommand;
use crate::diagnosis::{Attempt, Candidate, Cause, ClusterSimulator, Diagnoser, below_margin};

/// The time for the experiments on one failure, unless `--shrink-limit` or this many of its runs
/// take longer. The proof of a margin needs about twenty runs.
const LIMIT: Span = Span::from_secs(15);
const LIMIT_RUNS: u64 = 30;

/// All failures together get at most one in this many seconds of a long search for such slow runs.
const RESERVE_PERIOD: u64 = 5;

/// Without `--shrink-limit`, all experiments end this long after the search. A failure without a
/// cause fails the command, so stopping on time would turn the last warnings into errors.
const OVERTIME: Span = Span::from_secs(15);

/// A failure that can wait for the next search gets no experiments after this share of that time.
const BEGIN_PERCENT: u64 = 33;

/// Runs the experiments that find the causes of failures.
pub(super) struct Experiments<'a> {
    cluster: &'a Arc<Cluster>,
    command: &'a TestCommand,
    diagnoser: Diagnoser<'a>,
    /// The time that is left for experiments which exceed their usual limit.
    reserve_ns: u64,
    pub(super) overtime: Arc<Overtime<'a>>,
}

/// The time for experiments after the end of the search.
pub(super) struct Overtime<'a> {
    setup: Setup<'a>,
    length: Span,
    /// The stopwatch of the overtime, which starts when an experiment first notices that the search
    /// is over.
    since_end: OnceLock<Stopwatch>,
}

impl Overtime<'_> {
    /// Whether the time for all experiments is up.
    pub(super) fn is_over(&self) -> bool {
        self.has_used(self.length)
    }

    /// Whether the experiments on a further failure would probably end in time.
    pub(super) fn has_time_to_begin(&self) -> bool {
        !self.has_used(self.length.percent(BEGIN_PERCENT))
    }

    fn has_used(&self, time: Span) -> bool {
        (self.setup.plan.is_over)()
            && self.since_end.get_or_init(Stopwatch::start).ns() >= time.as_ns()
    }
}

impl<'a> Experiments<'a> {
    pub(super) fn new(
        setup: Setup<'a>,
        cluster: &'a Arc<Cluster>,
        command: &'a TestCommand,
        inventory: &'a Inventory,
    ) -> Self {
        // Zero turns off shrinking, but the exit code still depends on the causes.
        let shrink_limit = setup.args.conclusion.shrink_limit;
        let length = shrink_limit.filter(|limit| !limit.is_zero()).unwrap_or(OVERTIME);
        let reserve = |duration_ns: u64| DEFAULT_DURATION.as_ns().max(duration_ns / RESERVE_PERIOD);
        Self {
            reserve_ns: setup.args.search.duration.map_or(u64::MAX, reserve),
            cluster,
            command,
            diagnoser: Diagnoser::new(&cluster.config, inventory),
            overtime: Arc::new(Overtime { setup, length, since_end: OnceLock::new() }),
        }
    }

    pub(super) fn diagnose(&mut self, candidate: &Candidate) -> Attempt {
        if is_interrupted() && candidate.shorter_holds.is_none() {
            return Attempt::Inconclusive;
        }
        let Candidate { failure, test, wall_ns, shorter_holds, .. } = candidate;
        let overtime = &self.overtime;
        let stopwatch = Stopwatch::start();
        let mut scenario = self.cluster.draw(failure.seed, &Overrides::default());
        let usual = LIMIT.max(overtime.length).as_ns();
        let limit = usual + (wall_ns * LIMIT_RUNS).saturating_sub(usual).min(self.reserve_ns);
        let is_over = || stopwatch.ns() >= limit || overtime.is_over();

        let simulator = &mut ClusterSimulator::new(self.cluster, self.command);
        let cancellation = &overtime.setup.system.cancellation;
        if let Some(percent) = *shorter_holds {
            let shorter = deadline::enforce(cancellation, Runs::Trials, &is_over, || {
                below_margin(simulator, scenario, &failure.finding, percent)
            });
            let Some(shorter) = shorter else { return Attempt::Explained };
            scenario = shorter;
        }
        let result = deadline::enforce(cancellation, Runs::Trials, &is_over, || {
            self.diagnoser.diagnose(simulator, scenario.clone(), &failure.finding, test.as_deref())
        });
        let is_cut_short = is_over();
        self.reserve_ns = self.reserve_ns.saturating_sub(stopwatch.ns().saturating_sub(usual));
        match result {
            Some((cause, scenario)) => {
                Attempt::Found(Cause { is_cut_short, ..cause }, Box::new(scenario))
            }
            None if is_cut_short => match candidate.unconfirmed_cause() {
                Some(cause) if !self.diagnoser.doubts_margin => {
                    Attempt::Found(cause, Box::new(scenario))
                }
                Some(_) | None => Attempt::TimedOut,
            },
            None => Attempt::Inconclusive,
        }
    }
}
