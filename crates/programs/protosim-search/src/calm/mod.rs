//! The seeds without any fault.

use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, Search};
use protosim_cluster::suite::TestProfile;

use crate::nemesis::Conditions;

/// Without servers, one in this many seeds is calm, so that a very fragile test is seen to pass too.
/// That includes the first one, which thus has a result before any survey.
const CONTROL_PERIOD: u64 = TestProfile::CALM_PERIOD;

#[derive(Debug)]
pub(crate) struct Calm;

impl Search for Calm {
    fn name(&self) -> &'static str {
        "calm"
    }

    fn draw(&self, draw: &Draw<'_>, _: u64) -> Option<Scenario> {
        let is_control =
            !draw.config.tests_servers() && draw.seed.number().is_multiple_of(CONTROL_PERIOD);
        (draw.is_calm() || is_control).then(|| Conditions::of(draw).scenario)
    }
}
