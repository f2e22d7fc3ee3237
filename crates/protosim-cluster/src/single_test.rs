//! The seeds that run a single test of a suite. Seed 0 shows which seeds belong to which test.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_engine::engine::{Seed, Span};
use protosim_engine::run::{Outcome, Purpose, TestProfile};
use protosim_engine::scenario::Overrides;
use protosim_engine::sut::Runner as _;
use protosim_linux::{Site, Survey};

use crate::calm_run::CalmRun;
use crate::cluster::Cluster;
use crate::pool::lock;
use crate::runner::Runner;
use crate::search::Study;

/// The real time for each test of an inventory that only needs their names.
const LOOKUP_LIMIT: Span = Span::from_secs(1);

/// The same if it matters which tests are too costly. A default search has this limit too.
const SEARCH_LIMIT: Span = Span::from_secs(5);

impl Cluster {
    /// The number of tests that are known so far.
    pub(crate) fn test_count(&self) -> usize {
        lock(&self.learned).tests.as_ref().map_or(0, BTreeMap::len)
    }

    /// `None` if the seed runs the whole suite. The first call may have to run seed 0.
    pub(crate) fn test_of(self: &Arc<Self>, seed: Seed) -> Option<(String, TestProfile)> {
        let first_seed = seed.number() - seed.number() % TestProfile::SEEDS;
        if !self.config.load.lists_tests || first_seed == 0 {
            return None;
        }
        self.list_tests(LOOKUP_LIMIT);
        lock(&self.learned).tests.as_ref()?.get(&first_seed).cloned()
    }

    /// All tests in the suite's own order. The first call may have to run seed 0.
    pub(crate) fn tests(self: &Arc<Self>) -> Vec<(String, TestProfile)> {
        if !self.config.load.lists_tests {
            return Vec::new();
        }
        self.list_tests(SEARCH_LIMIT);
        let mut tests =
            Vec::from_iter(lock(&self.learned).tests.iter().flat_map(BTreeMap::values).cloned());
        tests.sort_by_key(|(_, profile)| profile.position);
        tests
    }

    fn list_tests(self: &Arc<Self>, limit: Span) {
        if lock(&self.learned).tests.is_none() {
            // The debugging tools are meant for the seed itself.
            let tap = lock(&self.learned).tap.take();
            let mut runner = Runner::new(self);
            runner.controls().purpose = Purpose::Survey;
            runner.controls().time_limit = Some(limit);
            runner.run(&self.draw(Seed::new(0), &Overrides::default()));
            lock(&self.learned).tap = tap;
        }
        lock(&self.learned).tests.get_or_insert_default();
    }

    /// Gives the tests of an inventory their seeds.
    pub(crate) fn learn_tests(&self, inventory: &mut Outcome) {
        let Some(details) = &mut inventory.programs else { return };
        crate::inventory::assign_seeds(&mut details.tests);
        lock(&self.learned).skipped_tests.extend(details.skipped_tests.iter().cloned());
        for (name, test) in &details.tests {
            if let Some(profile) = &test.profile {
                let tests = &mut lock(&self.learned).tests;
                tests
                    .get_or_insert_default()
                    .insert(profile.first_seed, (name.clone(), profile.clone()));
            }
        }
    }
}

/// Shows searches only the code that one test executes.
#[derive(Debug)]
pub(crate) struct TestStudy<'a> {
    cluster: &'a Arc<Cluster>,
    pub(crate) test: String,
    profile: TestProfile,
    survey: OnceCell<Arc<Survey>>,
}

impl<'a> TestStudy<'a> {
    pub(crate) const fn new(cluster: &'a Arc<Cluster>, test: String, profile: TestProfile) -> Self {
        Self { cluster, test, profile, survey: OnceCell::new() }
    }

    fn survey(&self) -> &Survey {
        self.survey.get_or_init(|| self.cluster.survey_of_test(&self.test))
    }
}

impl Study for TestStudy<'_> {
    /// It is about the traffic between machines, and there is only one.
    fn calm_run(&self) -> Option<&CalmRun> {
        None
    }

    fn sites(&self) -> &[Site] {
        &self.survey().sites
    }

    fn has_python(&self) -> bool {
        self.survey().has_python
    }

    fn has_long_sleeps(&self) -> bool {
        self.survey().has_long_sleeps
    }

    fn clock_readings(&self) -> &[u64] {
        &self.survey().clock_readings
    }

    fn tests(&self) -> Vec<(String, TestProfile)> {
        vec![(self.test.clone(), self.profile.clone())]
    }

    fn is_single_test(&self) -> bool {
        true
    }
}
