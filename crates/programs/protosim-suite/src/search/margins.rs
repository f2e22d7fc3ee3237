//! Keeps the experiments on probable margins within their share of a search.
//!
//! In some suites, hundreds of tests fail as soon as a thread is late. Each proof that such a failure is
//! only a margin takes about thirty runs, and all of them would take the whole search. So a *probable
//! margin* waits here until its share is due. The summary lists those that are left at the end, and the
//! next search begins with them.

use std::collections::{BTreeSet, VecDeque};
use std::mem::discriminant;

use super::batches::Lead;
use super::turns::Finished;

/// Margins may take one second for each this many seconds of the whole search.
const PERIOD: u64 = 5;

/// The experiments run on one thread. More margins would only wait for it, perhaps beyond the overtime.
const OPEN_MAX: u32 = 2;

/// A probable margin.
#[derive(Debug)]
pub(super) struct Margin {
    pub(super) test: String,
    /// The place of that test in the queue.
    pub(super) index: usize,
    pub(super) schedule: u64,
    pub(super) signature: Option<u64>,
    pub(super) source: Source,
}

/// Where a test has failed.
#[derive(Debug)]
pub(super) enum Source {
    Batch(Box<Lead>),
    /// All its turns with that signature. A later one may have needed a shorter pause.
    Alone(Vec<Finished>),
}

#[derive(Debug, Default)]
pub(super) struct Margins {
    waiting: VecDeque<Margin>,
    /// The tests that have had one taken up.
    seen: BTreeSet<String>,
    /// How many have been taken up, but have not had their experiments yet.
    open: u32,
    /// The time of all runs and experiments for margins.
    spent_ns: u64,
}

impl Margins {
    /// Adds a margin. Of the equal failures in batches, only the first one is repeated.
    pub(super) fn add(&mut self, new: Margin) {
        let same = self.waiting.iter_mut().find(|old| {
            (&old.test, old.signature) == (&new.test, new.signature)
                && discriminant(&old.source) == discriminant(&new.source)
        });
        let Some(old) = same else { return self.waiting.push_back(new) };
        if let (Source::Alone(turns), Source::Alone(more)) = (&mut old.source, new.source) {
            turns.extend(more);
        }
    }

    /// Whether a margin of this test has been taken up.
    pub(super) fn has_seen(&self, test: &str) -> bool {
        self.seen.contains(test)
    }

    pub(super) fn waiting(&self) -> impl ExactSizeIterator<Item = &Margin> {
        self.waiting.iter()
    }

    /// Whether margins have had less than their share of a search that has taken `search_ns`.
    pub(super) const fn are_due(&self, search_ns: u64) -> bool {
        self.spent_ns * PERIOD <= search_ns
    }

    /// The next margin, unless too many are open. A test's first one precedes the others.
    pub(super) fn take(&mut self) -> Option<Margin> {
        if self.open == OPEN_MAX {
            return None;
        }
        let first = self.waiting.iter().position(|margin| !self.has_seen(&margin.test));
        let margin = self.waiting.remove(first.unwrap_or(0))?;
        self.seen.insert(margin.test.clone());
        self.open += 1;
        Some(margin)
    }

    /// Notes that the experiments on a margin have ended.
    pub(super) const fn close(&mut self, wall_ns: u64) {
        self.open -= 1;
        self.spent_ns += wall_ns;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn margins(failures: &[(&str, u64)]) -> Margins {
        let mut margins = Margins::default();
        for &(test, signature) in failures {
            margins.add(Margin {
                test: test.to_owned(),
                index: 0,
                schedule: 1,
                signature: Some(signature),
                source: Source::Alone(vec![Finished::default()]),
            });
        }
        margins
    }

    #[test]
    fn each_test_has_one_margin_explained_before_any_has_two() {
        let mut margins = margins(&[("a", 1), ("a", 1), ("a", 2), ("b", 3)]);
        let mut order = Vec::new();
        while let Some(margin) = margins.take() {
            let Source::Alone(turns) = margin.source else { unreachable!() };
            order.push((margin.signature.unwrap(), turns.len()));
            margins.close(0);
        }
        assert_eq!(order, [(1, 2), (3, 1), (2, 1)]);
    }

    #[test]
    fn margins_wait_for_earlier_ones_and_for_their_share() {
        let mut margins = margins(&[("a", 1), ("b", 2), ("c", 3)]);
        assert!(margins.take().is_some() && margins.take().is_some());
        assert!(margins.take().is_none());
        margins.close(10);
        assert!(!margins.are_due(10 * PERIOD - 1) && margins.are_due(10 * PERIOD));
        assert!(margins.take().is_some());
    }
}
