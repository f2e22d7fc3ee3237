//! Finds out whether a failure needs the test that has run beside the failing one.
//!
//! Nothing orders two such tests. So a clash is a race, however long a pause it needs to make them meet.

use protosim_cluster::scenario::Scenario;
use protosim_cluster::suite::NEIGHBOR;

use super::{Cause, CauseClass, Diagnosis};
use crate::queue::BASIC_SCHEDULES;

impl Diagnosis<'_> {
    /// Removes the other test, unless the failure needs it.
    pub(super) fn needs_neighbor(&mut self) -> Option<bool> {
        if self.best.cluster.neighbor.is_none() {
            return Some(false);
        }
        // Without a test to blame, there is none to run alone.
        let Some((name, profile)) = self.test.clone() else { return Some(true) };
        let without_neighbor = |scenario: &mut Scenario| {
            scenario.cluster.test = Some(name.clone());
            scenario.cluster.neighbor = None;
        };
        if self.try_change(without_neighbor)? || self.try_with_other_seeds(without_neighbor)? {
            return Some(false);
        }

        // The neighbor may only have shifted a hold to the place where it breaks the test anyway.
        if profile.is_concurrent() {
            for schedule in 1..=BASIC_SCHEDULES {
                let own = self.simulator.draw(profile.seed(schedule));
                if self.try_change(|scenario| *scenario = own)? {
                    return Some(false);
                }
            }
        }
        Some(true)
    }

    /// The cause of a failure that needs both tests of the best scenario.
    pub(super) fn clash(&self) -> Option<Cause> {
        let selected = self.best.cluster.test.as_ref()?;
        let neighbor = self.best.cluster.neighbor.as_ref()?;
        let pair =
            self.inventory.neighbors.get(selected)?.iter().find(|own| own.test == *neighbor)?;
        let other = match &self.test {
            Some((failing, _)) if failing == neighbor => selected.clone(),
            Some(_) => neighbor.clone(),
            None => format!("{selected} and {neighbor}"),
        };
        let mut condition = format!("in parallel with {other}, which also uses {}", pair.shares);
        self.config.redact(&mut condition);
        let mut cause = Cause::new(CauseClass::Race, Some(condition), &[]);
        cause.needs.insert(NEIGHBOR.to_owned());
        Some(cause)
    }
}
