//! Asks what a failing run has done after its pause, by comparing it with a run that passes.
//!
//! Nearly every bug needs some thread to be late, so a pause alone proves no margin. But a missed
//! deadline fails the test at once, or at the next check: the run takes no longer than one whose
//! pause is just short enough to pass. After a deadlock or a lost message, the test goes on waiting
//! although no thread is held any more, until some watchdog ends it.

use protosim_cluster::suite::TestResults;
use protosim_engine::engine::Span;

/// A failing run may take longer by the length of its pause, within these limits. A test that polls
/// can notice its deadline one round later, for example.
const TOLERANCE_MIN: Span = Span::from_ms(50);
const TOLERANCE_MAX: Span = Span::from_ms(500);

/// A wait below that tolerance is still worth an experiment if it is this much longer than any wait
/// of the passing run.
const SHORT_WAIT: Span = Span::from_ms(10);

/// A failing run may do this much more work, because it must report its error. Rust needs over
/// 100 ms to print a backtrace, for example.
const REPORTING_MAX: Span = Span::from_secs(1);

/// Two runs of a long command also differ by this share of their duration.
const NOISE_PERCENT: u64 = 10;

/// Waits of this length are no accident of a schedule.
const LONG_WAIT: Span = Span::from_secs(1);

/// A test that just misses a tick of the wall clock waits a second for the next one, and then for
/// the rest of its timeout.
pub(super) const TICK_SLACK: Span = Span::from_ms(1_500);

/// Two runs that differ in more than a pause, such as in their random numbers, are less alike.
pub(super) const CHANCE_SLACK: Span = Span::from_ms(500);

/// A late thread may still have work to do before it misses a deadline. But few tests allow less
/// than 4 % of slack, so a failure after this many times the pause has probably another reason.
const DELAY_FACTOR: u64 = 25;

/// How one run has spent its time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Timing {
    pause: Span,
    duration: Span,
    work: Span,
    silence: Span,
    /// The time from the end of the pause until the failure. Zero for a pass.
    failed_after: Span,
}

/// What a failing run has done that a missed deadline does not explain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Aftermath {
    /// No thread has run for this long, unlike in the passing run.
    Stuck(Span),
    /// The run's threads have kept running, and have taken this much longer than in the passing
    /// run.
    Overdue(Span),
    /// The run has taken no longer than the passing one, but has failed only this long after the
    /// pause.
    Delayed(Span),
}

impl Timing {
    /// The timing of a run, as far as it concerns `test`.
    pub(super) fn of(results: &TestResults, test: Option<&str>) -> Self {
        let timeline = &results.timeline;
        let own = test.and_then(|test| timeline.failed_after.get(test));
        let failed_after = own.or_else(|| timeline.failed_after.values().max());
        Self {
            pause: results.pause,
            duration: timeline.duration,
            work: timeline.work,
            silence: timeline.silence,
            failed_after: failed_after.copied().unwrap_or_default(),
        }
    }

    /// This passing run, with any longer wait of an `undelayed` one. A hold hides the wait that it
    /// overlaps, so a failing run whose holds fall elsewhere would seem to have a new one.
    pub(super) fn with_waits_of(self, undelayed: &Self) -> Self {
        Self { silence: self.silence.max(undelayed.silence), ..self }
    }

    /// The longest wait of all threads in this failing run, unless the `passing` run has one of
    /// about that length.
    pub(super) fn extra_wait(&self, passing: &Self) -> Option<Span> {
        self.waits_longer(passing, SHORT_WAIT).then_some(self.silence)
    }

    /// Whether this run has a wait that exceeds those of the `passing` run by the `tolerance`.
    fn waits_longer(&self, passing: &Self, tolerance: Span) -> bool {
        // A timer of the runtime, or another thread, may cut the test's own sleep in two in only one
        // of the runs. Then only the pause makes their durations differ.
        let longest = passing.duration.plus(excess(self.pause, passing.pause));
        let is_equally_long = excess(passing.duration, self.duration) < SHORT_WAIT
            && excess(self.duration, longest) < SHORT_WAIT;
        let is_same_sleep = is_equally_long && passing.silence.times(2) >= self.silence;
        self.silence > passing.silence.plus(tolerance) && !is_same_sleep
    }

    /// The aftermath of this failing run. `None` if it looks like a missed deadline, or if
    /// `slack` more time would make it look so.
    pub(super) fn aftermath(&self, passing: Option<&Self>, slack: Span) -> Option<Aftermath> {
        if let Some(passing) = passing {
            let tolerance = self.pause.clamp(TOLERANCE_MIN, TOLERANCE_MAX).plus(slack);
            let reporting = excess(self.work, passing.work).min(REPORTING_MAX);
            let expected = passing.duration.plus(excess(self.pause, passing.pause)).plus(reporting);
            let overdue = excess(self.duration, expected);
            // The naps of a test that polls for a long time are no hang.
            let is_mostly_silent = self.silence >= LONG_WAIT || self.silence.times(2) >= overdue;
            if self.waits_longer(passing, tolerance) && is_mostly_silent {
                return Some(Aftermath::Stuck(self.silence));
            }
            if overdue > tolerance.max(passing.duration.percent(NOISE_PERCENT)) {
                return Some(Aftermath::Overdue(overdue));
            }
        }
        let is_delayed =
            self.failed_after > LONG_WAIT.max(self.pause.times(DELAY_FACTOR)).plus(slack);
        is_delayed.then_some(Aftermath::Delayed(self.failed_after))
    }
}

/// By how much `span` exceeds `limit`, or zero.
const fn excess(span: Span, limit: Span) -> Span {
    Span::from_ns(span.as_ns().saturating_sub(limit.as_ns()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The pause, the duration, the silence and the time until the failure, in milliseconds.
    fn aftermath(failing: [u64; 4], passing: [u64; 4]) -> Option<Aftermath> {
        let timing = |times: [u64; 4]| {
            let [pause, duration, silence, failed_after] = times.map(Span::from_ms);
            Timing { pause, duration, silence, failed_after, work: Span::ZERO }
        };
        timing(failing).aftermath(Some(&timing(passing)), Span::ZERO)
    }

    #[test]
    fn deadline_that_is_just_missed_has_no_aftermath() {
        assert_eq!(aftermath([200, 200, 0, 0], [198, 200, 2, 0]), None);
        // The late thread still had to sleep for a second, and the test allowed 1.05 s.
        assert_eq!(aftermath([51, 1_050, 999, 999], [50, 1_050, 1_000, 0]), None);
        // Only a run without any pause is known to pass.
        assert_eq!(aftermath([1_500, 1_510, 10, 0], [0, 10, 10, 0]), None);
    }

    #[test]
    fn watchdog_is_noticed_even_if_it_ends_a_long_test_early() {
        let stuck = Some(Aftermath::Stuck(Span::from_ms(300)));
        assert_eq!(aftermath([30, 340, 300, 300], [29, 5_000, 40, 0]), stuck);
    }

    #[test]
    fn sleep_of_both_runs_is_a_hang_only_if_the_passing_one_keeps_working() {
        assert_eq!(aftermath([1, 6_980, 1_499, 0], [1, 6_981, 1_226, 0]), None);
        let stuck = Some(Aftermath::Stuck(Span::from_ms(1_499)));
        assert_eq!(aftermath([1, 6_980, 1_499, 0], [1, 6_981, 100, 0]), stuck);
    }

    #[test]
    fn sleeps_that_a_pause_has_shifted_against_each_other_are_no_hang() {
        assert_eq!(aftermath([100, 2_050, 1_400, 900], [0, 2_000, 1_000, 0]), None);
        let stuck = Some(Aftermath::Stuck(Span::from_ms(1_400)));
        assert_eq!(aftermath([100, 2_400, 1_400, 900], [0, 2_000, 1_000, 0]), stuck);
    }

    #[test]
    fn sleep_that_a_hold_has_hidden_in_the_passing_run_is_no_hang() {
        let with_silence = |ms| Timing { silence: Span::from_ms(ms), ..Timing::default() };
        let (failing, passing) = (with_silence(100), with_silence(20));
        assert!(failing.extra_wait(&passing).is_some());
        assert_eq!(failing.extra_wait(&passing.with_waits_of(&with_silence(100))), None);
    }

    #[test]
    fn test_that_polls_in_vain_is_overdue() {
        let overdue = Some(Aftermath::Overdue(Span::from_ms(299)));
        assert_eq!(aftermath([65, 500, 100, 400], [64, 200, 30, 0]), overdue);
    }

    #[test]
    fn work_of_reporting_an_error_is_not_overdue_unless_it_takes_seconds() {
        let after_work = |ms| {
            let work = Span::from_ms(ms);
            let failing = Timing { duration: work, work, ..Timing::default() };
            failing.aftermath(Some(&Timing::default()), Span::ZERO)
        };
        assert_eq!(after_work(130), None);
        assert_eq!(after_work(5_000), Some(Aftermath::Overdue(Span::from_secs(4))));
    }

    #[test]
    fn damage_that_outlasts_a_long_sleep_is_delayed() {
        let delayed = Some(Aftermath::Delayed(Span::from_ms(4_900)));
        assert_eq!(aftermath([65, 5_000, 4_800, 4_900], [64, 5_000, 4_800, 0]), delayed);
    }
}
