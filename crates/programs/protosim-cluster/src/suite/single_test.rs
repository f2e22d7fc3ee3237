//! What the searches see of a suite when a seed runs only one of its tests.

use std::cell::OnceCell;
use std::sync::Arc;

use protosim_linux::{Site, Survey};

use super::TestProfile;
use crate::calm_run::CalmRun;
use crate::cluster::Cluster;
use crate::search::Study;

/// One test, and the test that runs beside it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Selection {
    pub(crate) test: String,
    pub(crate) neighbor: Option<String>,
}

/// Shows searches only the code that one test executes.
#[derive(Debug)]
pub(crate) struct TestStudy<'a> {
    cluster: &'a Arc<Cluster>,
    test: String,
    profile: TestProfile,
    /// The test that runs beside the studied one.
    neighbor: Option<String>,
    survey: OnceCell<Arc<Survey>>,
}

impl<'a> TestStudy<'a> {
    pub(crate) const fn new(
        cluster: &'a Arc<Cluster>,
        test: String,
        profile: TestProfile,
        neighbor: Option<String>,
    ) -> Self {
        Self { cluster, test, profile, neighbor, survey: OnceCell::new() }
    }

    fn survey(&self) -> &Survey {
        self.survey
            .get_or_init(|| self.cluster.survey_of_test(&self.test, self.neighbor.as_deref()))
    }
}

impl Study for TestStudy<'_> {
    /// Returns `None`: a calm run is about the traffic between machines, and there is only one
    /// machine.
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

    fn timeouts(&self) -> &[u64] {
        &self.survey().timeouts
    }

    fn tests(&self) -> Vec<(String, TestProfile)> {
        vec![(self.test.clone(), self.profile.clone())]
    }

    fn is_single_test(&self) -> bool {
        true
    }
}
