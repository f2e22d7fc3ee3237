//! How sweeps and the shrinker draw and run the scenarios of a system.
//!
//! A sweep calls `draw` for each seed, and gives the scenario to a `Runner` of its thread. The
//! shrinker runs smaller variants of a failing one. A *mutation* is a deliberate bug that shows
//! whether the test would notice.

use super::Operations;
use crate::engine::{Mutation, PacketFault, PacketName, Seed};
use crate::run::{Cancellation, Controls, Listener, Outcome, Watch, downcast};
use crate::scenario::{Overrides, Scenario};

/// A system whose scenarios can be drawn from seeds and run.
#[expect(unused_variables, reason = "the defaults ignore their arguments")]
pub trait Search: Operations {
    /// Runs scenarios.
    type Runner: Runner<Self>;

    /// How the search spends its runs.
    const TUNING: Tuning = Tuning::DEFAULT;

    /// The mutations that take effect in every run with requests, even if its trace stays the same.
    const CERTAIN_MUTATIONS: &'static [Mutation] =
        &[Mutation::ExecutedTwice, Mutation::EarlierAnswer];

    /// Draws the scenario of `seed`.
    fn draw(service: &Self::Service, seed: Seed, overrides: &Overrides) -> Scenario<Self>;

    /// Does what all seeds of a sweep need, such as a boot. The sweep's time limit starts afterwards.
    /// It will make up to `jobs` runs at a time.
    fn begin_sweep(service: &Self::Service, jobs: usize) {}

    /// Ends the runs of `service` early. Runs that take milliseconds need not obey it.
    fn cancellation(service: &Self::Service) -> Cancellation {
        Cancellation::default()
    }

    /// Checks the settings of the command line.
    ///
    /// # Errors
    ///
    /// When one of them cannot apply to this system, with a remedy.
    fn check_overrides(service: &Self::Service, overrides: &Overrides) -> Result<(), String> {
        Ok(())
    }

    /// What the test fixes in every cluster, because its operations or its model depend on it. The
    /// shrinker keeps it.
    fn fixed(service: &Self::Service) -> Overrides {
        Overrides::default()
    }

    /// The coverage marks that a sweep must reach. A test that misses one proves less than it
    /// claims.
    fn required_marks(service: &Self::Service) -> Vec<&'static str> {
        Vec::new()
    }

    /// Adds what the runs so far have found out, and what another process needs to repeat them.
    /// The scenario of a failure has it.
    fn record(service: &Self::Service, cluster: &mut Self::Cluster) {}

    /// How many seeds have planned experiments, if any. The first call may take a whole run.
    fn seed_plan(service: &Self::Service, overrides: &Overrides) -> Option<SeedPlan> {
        None
    }

    /// Whether a violation of `property` in `scenario` comes from a controlled experiment. Such a
    /// scenario needs no shrinking, and the finding explains itself.
    fn is_experiment(scenario: &Scenario<Self>, property: &str) -> bool {
        false
    }

    /// Whether it is clear without a run that `scenario` cannot violate `property`.
    fn rules_out(service: &Self::Service, scenario: &Scenario<Self>, property: &str) -> bool {
        false
    }

    /// Replaces what the seed decides in a `cluster` by the choices that are most likely to violate
    /// `property`. A much smaller scenario then does not need the luck of the original one.
    fn assume_worst(
        service: &Self::Service,
        property: &str,
        scenario: &Scenario<Self>,
        cluster: &mut Self::Cluster,
    ) {
    }

    /// Adds observers to the `cluster` of a shrunk scenario. They explain its failure, but are too
    /// slow for a search.
    fn instrument(service: &Self::Service, scenario: &Scenario<Self>, cluster: &mut Self::Cluster) {
    }

    /// The deliberate bugs that `mutate` tries, in order.
    fn mutations() -> Vec<Mutation>;
}

/// How the search spends its runs on a system.
#[derive(Clone, Copy, Debug)]
pub struct Tuning {
    /// The rough cost of a run, as a multiple of the default. Budgets that count runs, such as
    /// those of determinism checks, are divided by it.
    pub run_cost: u64,
    /// The number of additional seeds under which a shrunk regression runs. Use this if any edit of
    /// the code shifts the timing, so that a fault at a fixed time can miss its window.
    pub regression_seeds: u64,
    /// The order of the shrinker's passes.
    pub shrink: ShrinkStrategy,
}

impl Tuning {
    /// Suits runs that take milliseconds, and whose timing survives small edits.
    pub const DEFAULT: Self =
        Self { run_cost: 1, regression_seeds: 0, shrink: ShrinkStrategy::ReseedFirst };
}

/// When the shrinker tries a smaller scenario under other seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShrinkStrategy {
    /// Shrink with other seeds first, and then replace random choices by explicit lists.
    ReseedFirst,
    /// Replace random choices by explicit lists first, and try other seeds last. Use this if other
    /// seeds rarely hit the same timing again.
    PreserveTiming,
}

/// Runs the scenarios of a system, one after the other in the same memory.
pub trait Runner<G: Operations>: Sized {
    /// A runner of clusters that run `service`.
    fn new(service: &G::Service) -> Self;

    /// The settings for all later runs.
    fn controls(&mut self) -> &mut Controls;

    /// Runs `scenario` and reports everything that happens to `watch`.
    fn run_with(&mut self, scenario: &Scenario<G>, watch: Watch<G>) -> (Outcome, Watch<G>);

    /// Runs `scenario`.
    fn run(&mut self, scenario: &Scenario<G>) -> Outcome {
        let (outcome, _) = self.run_with(scenario, Watch::default());
        outcome
    }

    /// Runs `scenario` and lets `listener` watch it.
    fn run_watched<L: Listener>(&mut self, scenario: &Scenario<G>, listener: L) -> (Outcome, L) {
        let (outcome, watch) = self.run_with(scenario, Watch::new(Box::new(listener), false));
        let (listener, _) = watch.into_parts();
        (outcome, downcast(listener))
    }

    /// Runs `scenario`, and returns each packet that was lost, duplicated or delayed by chance.
    fn run_recorded(
        &mut self,
        scenario: &Scenario<G>,
    ) -> (Outcome, Vec<(PacketName, PacketFault)>) {
        self.controls().recorded = Some(Vec::new());
        let outcome = self.run(scenario);
        (outcome, self.controls().recorded.take().unwrap_or_default())
    }

    /// Says why two runs of `scenario` differ, if the system can find out.
    fn explain_difference(&mut self, scenario: &Scenario<G>) -> Option<String> {
        let _ = scenario;
        None
    }
}

/// The seeds of a system that goes through a list of experiments.
#[derive(Clone, Copy, Debug)]
pub struct SeedPlan {
    /// The seeds from zero up to this one each run an experiment.
    pub experiments: u64,
    /// The following seeds up to this one have random faults. Then the list repeats.
    pub round: u64,
}
