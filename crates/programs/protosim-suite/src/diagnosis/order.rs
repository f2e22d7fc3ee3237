//! Finds the other tests on which the result of a test depends.
//!
//! A *polluter* leaves state behind that makes a later test fail. A *prerequisite* leaves state
//! behind without which it fails. Either is found by running the test after ever fewer others.

use protosim_cluster::config::Reordering;
use protosim_cluster::property_names::TEST;
use protosim_cluster::scenario::{Order, Scenario};
use protosim_cluster::suite::{CalmResult, TEST_ORDER, TestProfile, Variation};

use super::{ALONE_SEEDS, Cause, CauseClass, Diagnosis};

/// A longer list of tests is only counted.
const NAMES_SHOWN: usize = 3;

/// One test often disturbs many, so this many earlier culprits are tried first.
const CULPRITS_TRIED: usize = 3;

/// Each shuffle puts the polluter first with even odds.
const RESHUFFLES: u32 = 6;

impl Diagnosis<'_> {
    fn reordering(&self) -> Reordering {
        self.config.load.reordering
    }

    fn can_reorder(&self) -> bool {
        self.reordering() != Reordering::Fixed
    }

    /// The best scenario with only the failing test, if that is possible.
    pub(super) fn alone(&self) -> Option<Scenario> {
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

        let condition = if self.can_reorder() {
            self.shorten_order(&name)?
        } else {
            "only after other tests".to_owned()
        };

        // Any other test may change which random numbers this one gets.
        if !self.is_deterministic(&profile) {
            // It may also change the schedule, so a test that can race gets no benefit of the doubt
            // when the time runs out.
            let is_order = self.fails_with_any_seed().unwrap_or_else(|| !profile.has_rivals());
            if !is_order {
                return None;
            }
        }
        if let Some(cause) = self.shifted_phase() {
            return Some(cause);
        }
        let mut cause = self.order_cause(condition, self.selection());
        cause.needs.insert(TEST_ORDER.to_owned());
        cause.usually_passes = !is_usual_order || !self.plain_circumstances().is_empty();
        Some(cause)
    }

    /// Removes the tests that the failure does not need, and describes the rest. `None` if they
    /// must run in parallel.
    fn shorten_order(&mut self, test: &str) -> Option<String> {
        let mut order = self.best.cluster.order.clone().unwrap_or_default();
        if order.twice && self.try_order(&Order { tests: vec![test.to_owned()], ..order })? {
            return Some("when it runs twice".to_owned());
        }
        if order.tests.is_empty() {
            order.tests.clone_from(&self.suite);
        }
        order.skip_exit = !order.twice;
        let was_parallel =
            self.best.cluster.order.is_none() && self.reordering() == Reordering::Reshuffled;
        if was_parallel && !self.try_order(&order)? {
            return None;
        }

        let with = |others: &[String]| {
            let mut fewer = order.clone();
            fewer.tests.retain(|name| name == test || others.contains(name));
            fewer
        };
        let fails_after =
            |diagnosis: &mut Self, others: &[String]| diagnosis.try_order(&with(others));
        let others = self.before(&order, test);
        let others = match self.likely_culprit(&others, fails_after) {
            Some(culprit) => vec![culprit],
            None => self.bisect(others, fails_after),
        };
        // There may have been nothing to remove.
        if self.reordering() != Reordering::Reshuffled {
            self.best.cluster.order = Some(with(&others));
        }
        Some(format!("after {}", list(&others)))
    }

    /// The cause of a failure in the hook of a group, which cannot run on its own.
    pub(super) fn order_of_hook(&mut self) -> Option<Cause> {
        if self.test.is_some()
            || self.finding.property != TEST
            || self.selection().is_none()
            || self.reordering() != Reordering::Grouped
        {
            return None;
        }
        let usual = self.changed(|scenario| {
            scenario.cluster.test = None;
            scenario.cluster.order = Some(Order { tests: self.suite.clone(), ..Order::default() });
        });
        if self.fails(&usual)? || !self.fails_with_any_seed()? {
            return None;
        }
        let mut cause =
            self.order_cause("if other tests are reordered or left out".to_owned(), None);
        if self.best.cluster.order.is_some() {
            cause.needs.insert(TEST_ORDER.to_owned());
        }
        Some(cause)
    }

    /// The cause that needs no experiment: a run has varied nothing but the order, and the test has
    /// nothing else to vary.
    pub(super) fn evident_order(&mut self) -> Option<Cause> {
        let (_, profile) = self.test.as_ref()?;
        if profile.result != CalmResult::Passed
            || profile.is_concurrent()
            || profile.uses.contains(&Variation::Randomness)
        {
            return None;
        }
        // The inventory of a compiled suite says nothing about its own order.
        if self.seed_matters || !self.config.load.boots_runner {
            return None;
        }
        if !self.best.steps.is_empty() || !self.best.cluster.circumstances.is_empty() {
            return None;
        }
        let order = self.selection()?;
        if order.tests.len() == 1 && !order.twice {
            return Some(self.order_cause("when it runs alone".to_owned(), Some(order)));
        }
        let mut cause = self.order_cause("in another order".to_owned(), None);
        cause.needs.insert(TEST_ORDER.to_owned());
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
        }
        // A test may have set up its fixtures before it was skipped.
        let skipped = Vec::from_iter(self.inventory.skipped.iter().cloned());
        let others = match self.likely_culprit(&[&skipped[..], &others].concat(), passes_after) {
            Some(culprit) => vec![culprit],
            None if passes_after(self, &others)? => self.bisect(others, passes_after),
            None if !skipped.is_empty() && passes_after(self, &skipped)? => {
                self.bisect(skipped, passes_after)
            }
            None => Vec::new(),
        };
        if others.is_empty() {
            return usually_passes
                .then(|| self.order_cause("when it runs alone".to_owned(), alone));
        }
        let cause = self.order_cause(format!("unless it runs after {}", list(&others)), alone);
        Some(Cause { usually_passes, ..cause })
    }

    /// Only the plugins for Python see each use of random numbers.
    pub(super) fn is_deterministic(&self, profile: &TestProfile) -> bool {
        profile.uses.iter().all(|used| *used == Variation::Clock)
            && self.reordering() == Reordering::Listed
    }

    /// `failing` has the tests of its native command.
    fn order_cause(&mut self, condition: String, failing: Option<Order>) -> Cause {
        let circumstances = self.plain_circumstances();
        let mut cause = Cause::new(CauseClass::Order, Some(condition), &circumstances);
        // A list that the experiments had no time to shorten would fill the screen.
        if failing.as_ref().is_some_and(|order| order.tests.len() <= NAMES_SHOWN + 1) {
            cause.native_command = self.native_command(failing, &circumstances);
        }
        cause
    }

    fn try_order(&mut self, order: &Order) -> Option<bool> {
        let mut shuffles = vec![order.shuffle];
        if self.reordering() == Reordering::Reshuffled && order.shuffle.is_some() {
            shuffles = (1..=RESHUFFLES).map(Some).collect();
        }
        for shuffle in shuffles {
            let order = Order { shuffle, ..order.clone() };
            if self.try_change(|scenario| scenario.cluster.order = Some(order))? {
                return Some(true);
            }
        }
        Some(false)
    }

    /// The tests that may run before `test`, the likeliest last.
    fn before(&self, order: &Order, test: &str) -> Vec<String> {
        let mut halves = order.tests.split(|other| other == test);
        let earlier = halves.next().unwrap_or_default();
        let follows_list = match self.reordering() {
            Reordering::Fixed | Reordering::Listed => true,
            Reordering::Grouped => order.tests == self.suite,
            Reordering::Shuffled | Reordering::Reshuffled => {
                order.shuffle.is_none() && !order.twice
            }
        };
        if follows_list {
            return earlier.to_vec();
        }
        [halves.next().unwrap_or_default(), earlier].concat()
    }

    /// Tries the earlier culprits among the `others`, and the last of those.
    fn likely_culprit(
        &mut self,
        others: &[String],
        have_effect: impl Fn(&mut Self, &[String]) -> Option<bool>,
    ) -> Option<String> {
        let mut likely = self.culprits.clone();
        likely.retain(|culprit| others.contains(culprit));
        let neighbor = others.last().filter(|last| !likely.contains(last)).cloned();
        for culprit in likely.into_iter().rev().take(CULPRITS_TRIED).chain(neighbor) {
            if have_effect(self, std::slice::from_ref(&culprit)) == Some(true) {
                self.remember(&culprit);
                return Some(culprit);
            }
        }
        None
    }

    /// As few of the `others` as still `have_effect`.
    fn bisect(
        &mut self,
        others: Vec<String>,
        have_effect: impl Fn(&mut Self, &[String]) -> Option<bool>,
    ) -> Vec<String> {
        let culprits = minimize(others, |fewer| have_effect(self, fewer));
        if let [culprit] = &culprits[..] {
            self.remember(culprit);
        }
        culprits
    }

    fn remember(&mut self, culprit: &str) {
        self.culprits.retain(|other| other != culprit);
        self.culprits.push(culprit.to_owned());
    }
}

/// Removes ever smaller parts of a list while it `suffices`, as delta debugging does. Earlier items
/// go first, because a test mostly depends on its neighbors.
fn minimize<T: Clone>(mut items: Vec<T>, mut suffices: impl FnMut(&[T]) -> Option<bool>) -> Vec<T> {
    let mut size = items.len();
    // A list that needs more of its parts would be too long to show.
    while size > 1 && items.len() > 1 && items.len().div_ceil(size) <= NAMES_SHOWN {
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
