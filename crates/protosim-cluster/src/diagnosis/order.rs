//! Finds the other tests on which the result of a test depends.
//!
//! A *polluter* leaves state behind that makes a later test fail. A *prerequisite* leaves state
//! behind without which it fails. Either is found by running the test after ever fewer others.

use protosim_engine::run::{CalmResult, Cause, CauseClass, Outcome, TEST_ORDER, TestProfile};

use super::{ALONE_SEEDS, Diagnosis, cause_of};
use crate::config::Reordering;
use crate::pool::lock;
use crate::scenario::{Order, Scenario};

/// A longer list of tests is only counted.
const NAMES_SHOWN: usize = 3;

/// One test often disturbs many, so this many earlier culprits are tried first.
const CULPRITS_TRIED: usize = 3;

impl Diagnosis<'_> {
    fn can_reorder(&self) -> bool {
        self.cluster.config.load.reordering != Reordering::Fixed
    }

    /// The best scenario with only the failing test, if that is possible.
    fn alone(&self) -> Option<Scenario> {
        let (name, _) = self.test.clone()?;
        let mut scenario = self.changed(|scenario| scenario.cluster.inventory = None);
        if self.can_reorder() {
            scenario.cluster.order = Some(Order::of(vec![name]));
        } else if scenario.cluster.boot {
            return None;
        } else {
            scenario.cluster.test = Some(name);
        }
        Some(scenario)
    }

    /// Removes all other tests, unless the failure needs some. Returns whether none is left.
    pub(super) fn isolate(&mut self) -> Option<bool> {
        if self.best.cluster.test.is_some() || self.suite.is_empty() {
            return Some(true);
        }
        if let Some(alone) = self.alone() {
            let outcome = self.run(&alone)?;
            if self.has_finding(&outcome) {
                self.best = alone;
                return Some(true);
            }
            self.fails_alone = outcome.finding().is_some();
        }
        // An inventory is no ordinary run, so its failure must be seen again.
        let order = self.can_reorder().then(|| Order::of(self.suite.clone()));
        let is_confirmed = self.best.cluster.inventory.is_none()
            || self.try_change(|scenario| {
                scenario.cluster.inventory = None;
                scenario.cluster.order = order;
            })?;
        is_confirmed.then_some(false)
    }

    /// The cause of a failure that the test does not have alone, unless that is mere chance.
    pub(super) fn polluters(&mut self, is_usual_order: bool) -> Option<Cause> {
        let (name, profile) = self.test.clone()?;
        let alone = self.alone()?;
        if !self.is_deterministic(&profile) {
            for number in 0..ALONE_SEEDS {
                let seed = alone.seed.derive("diagnosis", number);
                let other = Scenario { seed, ..alone.clone() };
                let Some(outcome) = self.run(&other) else { break };
                if self.has_finding(&outcome) {
                    self.best = other;
                    return None;
                }
                self.fails_alone &= outcome.finding().is_some();
            }
        }
        // What other tests leave behind may only change its error.
        if self.fails_alone {
            return self.prerequisites();
        }

        let mut condition = "only after other tests".to_owned();
        if self.can_reorder() {
            let mut order = self.best.cluster.order.clone().unwrap_or_default();
            let twice = Order { twice: true, ..Order::of(vec![name.clone()]) };
            if order.twice && self.try_order(twice)? {
                "when it runs twice".clone_into(&mut condition);
            } else {
                if order.tests.is_empty() {
                    order.tests.clone_from(&self.suite);
                }
                let others = self.culprits(self.before(&order, &name), |diagnosis, others| {
                    let tests = [others, std::slice::from_ref(&name)].concat();
                    diagnosis.try_order(Order { tests, ..order.clone() })
                });
                condition = format!("after {}", list(&others));
                // There may have been nothing to remove.
                let tests = [others, vec![name]].concat();
                self.best.cluster.order = Some(Order { tests, ..order });
            }
        }

        // Any other test may change which random numbers this one gets.
        if !self.is_deterministic(&profile) && self.fails_with_any_seed() == Some(false) {
            return None;
        }
        let mut cause = self.order_cause(condition, self.selection());
        cause.needs.insert(TEST_ORDER.to_owned());
        cause.usually_passes = !is_usual_order || !self.plain_circumstances().is_empty();
        Some(cause)
    }

    /// The cause of a failure that the test always has alone, if it passes after other tests.
    pub(super) fn prerequisites(&mut self) -> Option<Cause> {
        let (name, profile) = self.test.clone()?;
        let usually_passes = profile.result == CalmResult::Passed;
        let alone = Some(Order::of(vec![name.clone()]));
        if !self.can_reorder() {
            return usually_passes
                .then(|| self.order_cause("when it runs alone".to_owned(), alone));
        }

        let passes_after = |diagnosis: &mut Self, others: &[String]| {
            let outcome = diagnosis.run(&diagnosis.changed(|scenario| {
                scenario.cluster.test = None;
                let tests = [others, std::slice::from_ref(&name)].concat();
                scenario.cluster.order = Some(Order::of(tests));
            }))?;
            Some(diagnosis.has_passed(&outcome))
        };
        let mut others = self.suite.clone();
        if usually_passes {
            others = self.before(&Order::of(others), &name);
        } else {
            others.retain(|other| *other != name);
            if !passes_after(self, &others)? {
                return None;
            }
        }
        let others = self.culprits(others, passes_after);
        if others.is_empty() {
            return None;
        }
        let cause = self.order_cause(format!("unless it runs after {}", list(&others)), alone);
        Some(Cause { usually_passes, ..cause })
    }

    /// Only the plugins for Python see each use of random numbers.
    fn is_deterministic(&self, profile: &TestProfile) -> bool {
        profile.uses.is_empty() && self.cluster.config.load.reordering == Reordering::Listed
    }

    fn has_passed(&self, outcome: &Outcome) -> bool {
        let (Some((name, _)), Some(details)) = (&self.test, &outcome.programs) else {
            return false;
        };
        details.tests.get(name).is_some_and(|counts| counts.passed > 0)
    }

    /// `failing` has the tests of its native command.
    fn order_cause(&self, condition: String, failing: Option<Order>) -> Cause {
        let circumstances = self.plain_circumstances();
        let mut cause = cause_of(CauseClass::Order, Some(condition), &circumstances);
        cause.native_command = self.native_command(failing, &circumstances);
        cause
    }

    fn try_order(&mut self, order: Order) -> Option<bool> {
        self.try_change(|scenario| scenario.cluster.order = Some(order))
    }

    /// The tests that may run before `test`.
    fn before(&self, order: &Order, test: &str) -> Vec<String> {
        let others = order.tests.iter().cloned();
        let is_shuffled = self.cluster.config.load.reordering == Reordering::Shuffled;
        if is_shuffled && (order.shuffle.is_some() || order.twice) {
            others.filter(|other| other != test).collect()
        } else {
            others.take_while(|other| other != test).collect()
        }
    }

    /// As few of the `others` as still `have_effect`.
    fn culprits(
        &mut self,
        others: Vec<String>,
        mut have_effect: impl FnMut(&mut Self, &[String]) -> Option<bool>,
    ) -> Vec<String> {
        let mut likely = lock(&self.cluster.learned).culprits.clone();
        likely.retain(|culprit| others.contains(culprit));
        for culprit in likely.into_iter().rev().take(CULPRITS_TRIED) {
            if have_effect(self, std::slice::from_ref(&culprit)) == Some(true) {
                return vec![culprit];
            }
        }
        let culprits = minimize(others, |fewer| have_effect(self, fewer));
        if let [culprit] = &culprits[..] {
            lock(&self.cluster.learned).culprits.push(culprit.clone());
        }
        culprits
    }
}

/// Removes ever smaller parts of a list while it `suffices`, as delta debugging does. Earlier items
/// go first, because a test mostly depends on its neighbors.
fn minimize<T: Clone>(mut items: Vec<T>, mut suffices: impl FnMut(&[T]) -> Option<bool>) -> Vec<T> {
    let mut size = items.len();
    while size > 1 && items.len() > 1 {
        size = size.min(items.len()).div_ceil(2);
        let mut start = 0;
        while start < items.len() && size < items.len() {
            let end = items.len().min(start + size);
            let fewer = [&items[..start], &items[end..]].concat();
            match suffices(&fewer) {
                Some(true) => items = fewer,
                Some(false) => start = end,
                None => return items,
            }
        }
    }
    items
}

fn list(tests: &[String]) -> String {
    if tests.len() > NAMES_SHOWN {
        return format!("{} other tests", tests.len());
    }
    tests.join(" and ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_culprit_among_a_thousand_takes_twenty_runs() {
        for culprit in [0, 499, 500, 999] {
            let mut runs = 0;
            let found = minimize(Vec::from_iter(0..1_000), |items| {
                runs += 1;
                Some(items.contains(&culprit))
            });
            assert_eq!(found, [culprit]);
            assert!(runs <= 20, "{runs}");
        }
    }

    #[test]
    fn culprits_that_act_only_together_are_all_found() {
        let suffices = |items: &[u8]| Some([3, 4, 70].iter().all(|item| items.contains(item)));
        assert_eq!(minimize(Vec::from_iter(0..100), suffices), [3, 4, 70]);
    }

    #[test]
    fn list_that_is_cut_short_still_suffices() {
        let mut answers = [Some(true), None].into_iter();
        assert_eq!(minimize(vec![1, 2, 3, 4], |_| answers.next().unwrap()), [3, 4]);
    }
}
