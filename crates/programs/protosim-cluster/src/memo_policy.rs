//! Decides whether a worker lets its host replay what programs have done in earlier runs.
//!
//! The memo saves only the execution of the programs, and costs a lookup for each of their turns. So
//! it slows down a program that does little but make system calls. The choice changes no run.

use std::time::Duration;

/// The first trials fill the memo, so they say little about it.
const MIN_TRIALS: u32 = 4;

/// The number of plain runs after which those trials are forgotten.
const RETRY_AFTER: u32 = 16;

/// The most that a trial may cost, as a share of a plain run. Times vary about this much, and turning
/// off a useful memo loses far more.
const TOLERANCE_PERCENT: u128 = 125;

/// The CPU time of some runs, and the turns of their threads.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Effort {
    pub(crate) time: Duration,
    pub(crate) turns: u64,
}

impl Effort {
    fn per_turn(self) -> u128 {
        self.time.as_nanos() / u128::from(self.turns.max(1))
    }
}

#[derive(Debug, Default)]
pub(crate) struct MemoPolicy {
    trials: u32,
    /// The sum of the trials that have used the memo.
    memoized: Effort,
    /// The latest run without the memo.
    plain: Option<Effort>,
    plain_runs: u32,
}

impl MemoPolicy {
    /// Without a run to compare with, it asks for one.
    pub(crate) fn pays_off(&self) -> bool {
        let limit = self.plain.map_or(0, |plain| plain.per_turn() * TOLERANCE_PERCENT / 100);
        self.trials < MIN_TRIALS || self.memoized.per_turn() < limit
    }

    pub(crate) fn add_memoized(&mut self, trial: Effort) {
        self.trials += 1;
        self.memoized.time += trial.time;
        self.memoized.turns += trial.turns;
    }

    pub(crate) fn add_plain(&mut self, run: Effort) {
        self.plain = Some(run);
        // Later trials differ less from each other, so the memo gets another chance now and then.
        self.plain_runs += 1;
        if self.plain_runs == RETRY_AFTER {
            *self = Self { plain: Some(run), ..Self::default() };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of 100 trials use the memo, if a plain one takes 10 ms.
    fn memoized_trials(millis_of: impl Fn(u64) -> u64) -> u32 {
        let effort = |millis| Effort { time: Duration::from_millis(millis), turns: 1_000 };
        let mut policy = MemoPolicy::default();
        let mut count = 0;
        for trial in 0..100 {
            if policy.pays_off() {
                policy.add_memoized(effort(millis_of(trial)));
                count += 1;
            } else {
                policy.add_plain(effort(10));
            }
        }
        count
    }

    #[test]
    fn memo_stays_on_only_where_it_is_faster() {
        assert_eq!(memoized_trials(|_| 3), 99);
        assert!(memoized_trials(|_| 25) <= 20);
        assert!(memoized_trials(|trial| if trial < 10 { 25 } else { 3 }) >= 80);
    }
}
