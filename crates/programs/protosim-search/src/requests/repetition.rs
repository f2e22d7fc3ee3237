//! Returns to any moment of the calm run, from forks that were taken while it was recorded.
//!
//! A suite may migrate its database for a long time before its first request, and cases do not come
//! in the order of the suite. So starting again from the boot would cost more than all races.

use std::collections::{BTreeMap, BTreeSet};

use protosim_cluster::Simulation;
use protosim_cluster::experiment::Snapshot;
use protosim_cluster::scenario::Scenario;
use protosim_engine::engine::Time;

use super::plan::shape;
use super::recording::{IN_PROCESS_DELAY, Recorder};

/// Each fork keeps the memory of real processes.
const FORKS_MAX: usize = 48;

/// A fork slows the recording down, even if it is not kept.
const TRIES_PER_ROUTE: usize = 8;

pub(super) struct Repetition {
    boot: Snapshot,
    calm: Scenario,
    /// Oldest first.
    forks: Vec<Simulation>,
    /// The run that was last asked for. The next moment is often a little later.
    current: Option<Simulation>,
}

impl Repetition {
    /// Takes the `run` of the `calm` scenario to its end, with a [`Recorder`].
    pub(super) fn record(boot: Snapshot, calm: Scenario, run: &mut Simulation) -> Self {
        run.add_observer(Recorder::new(boot.config().names.servers));
        let mut keeper = ForkKeeper::default();
        let mut time = Time::ZERO;
        run.run_until(time);
        while !run.has_ended() {
            // A fork after such a short slice still comes before the base of its own request.
            time = time.plus(IN_PROCESS_DELAY.percent(90));
            run.continue_until(time);
            keeper.follow(run);
        }
        let forks = keeper.kept;
        Self { boot, calm, forks, current: None }
    }

    pub(super) const fn calm(&self) -> &Scenario {
        &self.calm
    }

    pub(super) fn boot(&mut self) -> Snapshot {
        self.boot.fork()
    }

    /// The machines at this moment of the calm run.
    pub(super) fn snapshot_at(&mut self, moment: Time) -> Snapshot {
        let fork = self.forks.iter_mut().rfind(|fork| fork.now() <= moment);
        let nearest = fork.as_ref().map_or(Time::ZERO, |fork| fork.now());
        self.current.take_if(|run| run.now() > moment || run.now() < nearest);
        let run = self.current.get_or_insert_with(|| match fork {
            Some(fork) => fork.fork(),
            None => self.boot.start_calm(&self.calm),
        });
        run.run_until(moment);
        run.snapshot()
    }
}

/// Forks at the requests with which cases are likely to begin: the first writer of each shape.
#[derive(Default)]
struct ForkKeeper {
    kept: Vec<Simulation>,
    /// The fork at the latest request, whose shape is not known yet.
    candidate: Option<Simulation>,
    /// The number of requests that the fork keeper has seen.
    seen: usize,
    tries: BTreeMap<String, usize>,
    shapes: BTreeSet<String>,
}

impl ForkKeeper {
    fn follow(&mut self, run: &mut Simulation) {
        let exchanges = &run.observer::<Recorder>().recording.exchanges;
        if exchanges.len() == self.seen && !run.has_ended() {
            return;
        }
        if let Some(fork) = self.candidate.take() {
            let previous = &exchanges[self.seen - 1];
            let has_written = previous.has_succeeded() && !previous.has_only_read();
            // The first fork saves the start of the suite, whatever its request is.
            if has_written && self.shapes.insert(shape(previous)) || self.kept.is_empty() {
                self.keep(fork);
            }
        }
        self.seen = exchanges.len();
        let Some(latest) = exchanges.last() else { return };
        if latest.request.is_safe() || run.has_ended() {
            return;
        }
        let tries = self.tries.entry(latest.request.route()).or_default();
        *tries += 1;
        // Later tries get rarer, but never leave much of the suite without a fork.
        if *tries <= TRIES_PER_ROUTE || tries.is_multiple_of(TRIES_PER_ROUTE) {
            self.candidate = Some(run.fork());
        }
    }

    /// If there are too many, it drops the fork that is quickest to reach from the one before.
    fn keep(&mut self, fork: Simulation) {
        self.kept.push(fork);
        if self.kept.len() > FORKS_MAX {
            let gap = |index: &usize| self.kept[*index].now().since(self.kept[index - 1].now());
            let nearest = (1..self.kept.len()).min_by_key(gap).expect("there are several");
            self.kept.remove(nearest);
        }
    }
}
