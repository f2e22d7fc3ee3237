//! The time for all that follows a search: the files of its failures, their shrinking and their
//! reports.

use protosim_engine::engine::Span;

use super::conclusion::DEFAULT_SHRINK_LIMIT;
use crate::search::clock::Stopwatch;

/// By default, the reports of a sweep with a duration get this share of it, but at least the minimum.
const DEFAULT_PERCENT: u64 = 50;
const DEFAULT_MIN: Span = Span::from_secs(15);

/// Without shrinking, the reports of a sweep with a duration get this share of it.
const UNSHRUNK_PERCENT: u64 = 5;

#[derive(Clone, Copy, Debug)]
pub(super) struct ReportBudget {
    stopwatch: Stopwatch,
    length: Span,
    may_shrink: bool,
}

impl ReportBudget {
    /// Begins now, with the values of `--shrink-limit` and `--duration`.
    pub(super) fn start(limit: Option<Span>, duration: Option<Span>) -> Self {
        let length = match (limit, duration) {
            (Some(limit), _) if !limit.is_zero() => limit,
            (Some(_), Some(duration)) => duration.percent(UNSHRUNK_PERCENT),
            (None, Some(duration)) => {
                duration.percent(DEFAULT_PERCENT).clamp(DEFAULT_MIN, DEFAULT_SHRINK_LIMIT)
            }
            (_, None) => DEFAULT_SHRINK_LIMIT,
        };
        Self { stopwatch: Stopwatch::start(), length, may_shrink: limit != Some(Span::ZERO) }
    }

    /// Whether this share of the time has passed.
    pub(super) fn has_used(&self, percent: u64) -> bool {
        self.stopwatch.ns() >= self.length.percent(percent).as_ns()
    }

    /// The time for shrinking the next of this many failures. The rest of its share is for the runs
    /// that write its report. If runs are cheap, one second achieves so much that each failure gets it.
    pub(super) fn shrink_limit(&self, failures: u64, has_costly_runs: bool) -> Span {
        let left = Span::from_ns(self.length.as_ns().saturating_sub(self.stopwatch.ns()));
        let seconds = left.percent(80).as_ns() / failures.max(1) / 1_000_000_000;
        if self.may_shrink && !(left.is_zero() && has_costly_runs) {
            Span::from_secs(seconds.max(1))
        } else {
            Span::ZERO
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_follows_the_duration_and_all_failures_share_it() {
        let seconds = |limit: Option<u64>, duration: Option<u64>| {
            let budget =
                ReportBudget::start(limit.map(Span::from_secs), duration.map(Span::from_secs));
            [budget.length, budget.shrink_limit(2, true)].map(|span| span.as_ns() / 1_000_000_000)
        };
        assert_eq!(seconds(None, Some(62)), [31, 12]);
        assert_eq!(seconds(None, Some(36_000))[0], 300);
        assert_eq!(seconds(Some(1), Some(60)), [1, 1]);
        assert_eq!(seconds(Some(0), Some(60)), [3, 0]);
    }

    #[test]
    fn cheap_failure_is_shrunk_even_when_the_time_is_over() {
        let budget = ReportBudget { length: Span::ZERO, ..ReportBudget::start(None, None) };
        assert_eq!(budget.shrink_limit(1, true), Span::ZERO);
        assert_eq!(budget.shrink_limit(1, false), Span::from_secs(1));
    }
}
