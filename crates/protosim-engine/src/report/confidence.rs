//! What a quiet sweep is worth.
//!
//! A situation is a coverage mark that one run reached about so often: once, twice, four times and
//! so on. The share of situations that a single run has shown estimates the chance that the next
//! run shows a new one (Good and Turing, 1953). And if a share `p` of all seeds failed, `n` seeds
//! would pass with a chance of `(1 - p)^n`, which is less than 5 % from `p = 3 / n` on (the rule of
//! three).

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::format::{count, counted};
use crate::run::Coverage;

/// The number of situations of each mark. The last one has no upper limit.
const DEGREES: usize = 12;

/// Fewer seeds say nothing.
const SEEDS_MIN: u64 = 100;

/// How many runs showed each situation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Situations(BTreeMap<Cow<'static, str>, [u64; DEGREES]>);

impl Situations {
    /// Adds what one run has reached.
    pub fn add(&mut self, coverage: &Coverage) {
        for (mark, times) in coverage.iter().filter(|(_, times)| *times > 0) {
            let degree = (times.ilog2() as usize).min(DEGREES - 1);
            match self.0.get_mut(mark) {
                Some(runs) => runs[degree] += 1,
                None => self.0.entry(Cow::Borrowed(mark)).or_default()[degree] += 1,
            }
        }
    }

    /// Adds the runs of another part of the sweep.
    pub fn merge(&mut self, other: Self) {
        for (mark, more) in other.0 {
            for (mine, more) in self.0.entry(mark).or_default().iter_mut().zip(more) {
                *mine += more;
            }
        }
    }

    /// The number of situations that exactly one run has shown.
    fn shown_once(&self) -> u64 {
        self.0.values().flatten().filter(|runs| **runs == 1).count() as u64
    }

    /// The marks that the fewest runs have reached, and the number of these runs.
    #[must_use]
    pub fn rarest(&self) -> Vec<(&str, u64)> {
        let runs = |(mark, runs): (_, &[u64; DEGREES])| (AsRef::as_ref(mark), runs.iter().sum());
        let mut marks: Vec<(&str, u64)> = self.0.iter().map(runs).collect();
        marks.sort_by_key(|(_, runs)| *runs);
        marks
    }
}

/// What `seeds` runs without a failure show. `None` if there are too few.
#[must_use]
pub fn of_quiet_sweep(seeds: u64, situations: &Situations) -> Option<String> {
    if seeds < SEEDS_MIN {
        return None;
    }
    let new = match situations.shown_once() {
        0 => format!("fewer than 1 new seed in {} shows something new", count(seeds)),
        once => {
            let rate = (seeds / once).max(1);
            format!("about 1 new seed in {} shows something new", count(rate))
        }
    };
    Some(format!("95 % sure that less than 1 seed in {} fails · {new}", count(seeds / 3)))
}

/// The rarest marks as text.
#[must_use]
pub fn rarest_text(situations: &Situations) -> String {
    let rarest = situations.rarest();
    let marks =
        rarest.iter().take(4).map(|(mark, runs)| format!("{mark} {}", counted(*runs, "seed")));
    marks.collect::<Vec<_>>().join(" · ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::Seed;

    #[test]
    fn situations_that_one_run_has_shown_promise_more() {
        let mut situations = Situations::default();
        for run in 0..1_000 {
            let mut marks = vec![("crash", 4), ("never", 0)];
            if run % 500 == 0 {
                marks.push(("torn write", 1 + run));
            }
            situations.add(&Coverage::new(marks));
        }
        assert_eq!(situations.rarest(), [("torn write", 2), ("crash", 1_000)]);
        let text = of_quiet_sweep(1_000, &situations).unwrap();
        let expected = "95 % sure that less than 1 seed in 333 fails · about 1 new seed in 500 shows \
                        something new";
        assert_eq!(text, expected);
        assert_eq!(of_quiet_sweep(99, &situations), None);
    }

    /// A rare bug fails 1 seed in `rarity`. Quiet sweeps claim to exclude it in at most 5 of 100
    /// cases.
    #[test]
    fn the_stated_bound_holds_in_95_of_100_sweeps() {
        for rarity in [50, 200, 1_000] {
            // The largest sweep whose bound is not below the true rate would be silent too often.
            let seeds = rarity * 3 + 1;
            let sweeps = 2_000;
            let is_wrong = |sweep: &u64| {
                let stream = &mut Seed::new(*sweep).stream("rare bug");
                (0..seeds).all(|_| stream.within(1, rarity) != 1)
            };
            let wrong = (0..sweeps).filter(is_wrong).count() as u64;
            assert!(wrong * 100 <= 6 * sweeps, "{wrong} of {sweeps} at 1 in {rarity}");
            assert!(wrong * 100 >= 3 * sweeps, "the bound is too wide: {wrong}");
        }
    }
}
