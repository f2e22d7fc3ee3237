//! The seeds that stall and stop servers within the code that `--focus` names.

use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, Search};

use crate::nemesis::{Conditions, code};

#[derive(Debug)]
pub(crate) struct Focus;

impl Search for Focus {
    fn name(&self) -> &'static str {
        "focus"
    }

    fn draw(&self, draw: &Draw<'_>, _: u64) -> Option<Scenario> {
        let Conditions { mut scenario, lossy_links, .. } = Conditions::of(draw);
        scenario.network = lossy_links;
        code::aim_at_focus(draw, &mut scenario).then_some(scenario)
    }
}

#[cfg(test)]
mod tests {
    use protosim_cluster::config::{FaultKind, FaultMix, patterns};
    use protosim_linux::Sharing;

    use super::*;
    use crate::testing::{Fixture, kinds};

    #[test]
    fn code_without_shared_memory_gets_stops_instead_of_stalls() {
        let mut test = Fixture::new(FaultMix::Database);
        assert!(test.scenarios(&Focus, 100).is_empty());
        test.config.faults.focus = patterns("book", ".".as_ref()).unwrap();
        test.study.sites[0].sharing = Sharing::Private;
        let scenarios = test.scenarios(&Focus, 100);
        assert!((80..100).contains(&scenarios.len()));
        assert!(scenarios.iter().flat_map(kinds).all(|kind| FaultKind::STOPS.contains(&kind)));
    }
}
