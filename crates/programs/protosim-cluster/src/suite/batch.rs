//! A *batch* runs many tests in one process, each under a schedule of its own. That saves the fork
//! which a single test needs, and which usually costs far more than the test.
//!
//! The tests of a batch have the same *shared schedule*: a scenario that follows from its number
//! alone, without a survey of the test. The draws within the kernel also depend on the test's name.
//! So each test could run alone in the same way, under its own seed with that number.
//!
//! The search chooses the tests of a batch by their measured costs. Therefore the seed of a batch
//! cannot be drawn again, and the cluster remembers the few batches that have a failure to report.

use std::collections::BTreeSet;
use std::sync::Arc;

use protosim_engine::engine::{NodeIndex, Seed};
use protosim_engine::scenario::Overrides;
use protosim_kernel::platform::Activation;
use protosim_linux::Site;

use super::inventory::TEST_NUMBERS;
use super::{TestProfile, Variation};
use crate::calm_run::CalmRun;
use crate::circumstance::Circumstance;
use crate::cluster::Cluster;
use crate::pool::lock;
use crate::scenario::{Scenario, preemption_points};
use crate::search::Study;

/// A shared schedule assumes that a test has up to this many activations of each kind. Their real
/// numbers differ by orders of magnitude, so each schedule draws its own.
const MAX_ACTIVATIONS: [(Activation, u64); 3] =
    [(Activation::Start, 8), (Activation::Wakeup, 128), (Activation::SyscallExit, 512)];

/// The seed of a batch. `count` tells it from the other batches with that schedule.
#[must_use]
pub const fn batch_seed(count: u64, schedule: u64) -> Seed {
    let number = 1 + count % (TEST_NUMBERS.start - 1);
    Seed::new(number * TestProfile::SEEDS + schedule % TestProfile::SEEDS)
}

/// Whether a seed of a suite belongs to a batch, rather than to one test or to the whole suite.
#[must_use]
pub fn is_seed_of_batch(seed: Seed) -> bool {
    (1..TEST_NUMBERS.start).contains(&(seed.number() / TestProfile::SEEDS))
}

/// Shows searches a typical concurrent test.
#[derive(Debug)]
struct TypicalTest {
    sites: Vec<Site>,
}

impl TypicalTest {
    fn of(schedule: Seed, machine: NodeIndex) -> Self {
        let mut stream = schedule.stream("activations");
        let sites = MAX_ACTIVATIONS.map(|(activation, max)| {
            let visits = u32::try_from(stream.magnitude(2, max)).expect("the limits are small");
            Site::of_activation(machine.number(), activation, visits)
        });
        Self { sites: sites.into() }
    }
}

impl Study for TypicalTest {
    fn calm_run(&self) -> Option<&CalmRun> {
        None
    }

    fn sites(&self) -> &[Site] {
        &self.sites
    }

    fn is_single_test(&self) -> bool {
        true
    }

    fn is_typical(&self) -> bool {
        true
    }

    fn tests(&self) -> Vec<(String, TestProfile)> {
        let uses = [Variation::Threads, Variation::Sockets, Variation::Randomness].into();
        vec![(String::new(), TestProfile { uses, ..TestProfile::default() })]
    }
}

impl Cluster {
    /// The scenario of the shared schedule in the last six digits of `seed`, still without any test.
    /// It has only the circumstances that can matter to tests with these `uses`.
    #[must_use]
    pub fn draw_shared(
        self: &Arc<Self>,
        seed: Seed,
        overrides: &Overrides,
        uses: &BTreeSet<Variation>,
    ) -> Scenario {
        let schedule = Seed::new(seed.number() % TestProfile::SEEDS);
        let test = TypicalTest::of(schedule, self.config.first_client());
        let mut scenario = self.draw_with(schedule, overrides, &test);
        scenario.seed = seed;
        let circumstances = &mut scenario.cluster.circumstances;
        if !uses.contains(&Variation::Sockets) {
            let is_of_messages = |place: &String| place == Activation::Message.name();
            scenario.steps.retain(|step| !preemption_points(step).iter().any(is_of_messages));
            circumstances.retain(|each| *each != Circumstance::ReusedPorts);
        }
        if !uses.contains(&Variation::Randomness) {
            circumstances.retain(|each| !matches!(each, Circumstance::ExtremeDraw(_)));
        }
        scenario
    }

    /// Makes [`draw`](Self::draw) return this batch for its seed.
    pub fn keep_failed_batch(&self, batch: Scenario) {
        lock(&self.learned).failed_batches.insert(batch.seed.number(), batch);
    }

    /// The batch with this seed. One of another search lacks its tests, and so cannot run.
    pub(crate) fn batch(self: &Arc<Self>, seed: Seed, overrides: &Overrides) -> Scenario {
        let kept = lock(&self.learned).failed_batches.get(&seed.number()).cloned();
        kept.unwrap_or_else(|| {
            let mut unknown = self.draw_shared(seed, overrides, &BTreeSet::new());
            unknown.cluster.batch = Some(BTreeSet::new());
            unknown
        })
    }
}
