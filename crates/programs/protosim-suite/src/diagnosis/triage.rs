//! Decides which failures of a test command get the experiments that find their causes.
//!
//! The experiments take a dozen runs, so one failure usually stands for all with its signature. But
//! a margin and a race can fail the same assertion. So a later failure gets its own experiments if
//! its run has lacked something that each known cause needs. Until these have found a cause for it,
//! its signature is no warning.
//!
//! A long pause hides what a short one would have shown: it breaks a deadline whether or not there
//! is also a deadlock. So a failure that a known margin explains gets one run with a shorter pause.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use protosim_cluster::scenario::Scenario;
use protosim_cluster::suite::{NEIGHBOR, TestResults};
use protosim_engine::engine::Span;
use protosim_engine::run::{Finding, Outcome};
use protosim_harness::report::summary::{Failure, Known, Summary};

use super::cause::{Cause, CauseClass, Exposure};
use super::is_probable_margin;
use crate::summary::{TestSummary, blamed_test, is_single_test};

/// How many failures of a signature wait for its test to pass once.
const WAITING: usize = 32;

/// The share of a known margin with which a failure is tried again.
const SHORTER_PAUSE_PERCENT: u64 = 50;

/// A failure that waits for its experiments.
pub(crate) struct Candidate {
    pub(crate) failure: Failure,
    pub(crate) test: Option<String>,
    /// The real time of the failure's run, in nanoseconds.
    pub(crate) wall_ns: u64,
    /// Set if a known margin explains the failure. It then needs experiments only if it also occurs
    /// with its holds cut to this share, in percent.
    pub(crate) shorter_holds: Option<u64>,
    exposure: Exposure,
    /// Whether the failure's run has had many tests that can also run alone. Repeating it would be
    /// too slow.
    is_whole_suite: bool,
}

impl Candidate {
    /// What is known about it if its experiments run out of time. `None` leaves its cause unknown.
    pub(crate) fn unconfirmed_cause(&self) -> Option<Cause> {
        // A shorter pause than that of a known margin is a reason for doubt.
        let is_plausible = self.exposure.is_probable_margin && self.shorter_holds.is_none();
        is_plausible.then(|| Cause::unconfirmed(self.test.clone(), &self.exposure))
    }
}

/// The result of the experiments on one failure.
pub(crate) enum Attempt {
    /// The experiments have found this cause, and a scenario with little else.
    Found(Cause, Box<Scenario>),
    /// The experiments were not needed, because a known cause explains the failure.
    Explained,
    /// The experiments have proven no cause.
    Inconclusive,
    /// The experiments have used up their time without proving a cause.
    TimedOut,
}

/// The open questions about one signature.
#[derive(Default)]
struct Doubts {
    /// What has varied in the failing runs that no cause explains.
    unexplained: BTreeSet<Exposure>,
    /// The number of failures that might have had a new cause.
    count: u64,
    /// The real time of the quickest run whose experiments have used up their time in vain.
    timed_out_ns: Option<u64>,
}

/// The failures that wait for their experiments.
#[derive(Default)]
pub(crate) struct Triage {
    /// By signature. Until a test has passed once, it may simply be broken.
    waiting: BTreeMap<u64, Vec<Candidate>>,
    ready: VecDeque<Candidate>,
    doubts: BTreeMap<u64, Doubts>,
}

impl Triage {
    /// Takes a run that both summaries have counted.
    pub(crate) fn add(
        &mut self,
        known: &Known,
        runs: &Summary,
        summary: &TestSummary,
        outcome: &Outcome,
        wall_ns: u64,
    ) {
        for finding in outcome.findings() {
            if known.contains_key(&finding.signature()) {
                continue;
            }
            let waiting = self.waiting.entry(finding.signature()).or_default();
            if waiting.len() < WAITING {
                let mut exposure = TestResults::of(outcome).map(Exposure::of).unwrap_or_default();
                exposure.is_probable_margin = is_margin_of_single_test(outcome, finding);
                waiting.push(Candidate {
                    failure: Failure::of(outcome, finding),
                    test: blamed_test(outcome, finding).cloned(),
                    exposure,
                    wall_ns,
                    shorter_holds: None,
                    is_whole_suite: summary.lists_tests() && !is_single_test(outcome),
                });
            }
        }

        let is_ready = |signature: &u64, _: &mut Vec<_>| !summary.is_persistent(runs, *signature);
        self.ready.extend(self.waiting.extract_if(.., is_ready).flat_map(|(_, ready)| ready));
    }

    /// Lets `diagnose` make experiments, and adds their causes to the `summary`, until one is the
    /// most serious of its signature. Returns that one's failure, and a smaller scenario.
    pub(crate) fn find_next(
        &mut self,
        summary: &mut TestSummary,
        mut diagnose: impl FnMut(&Candidate) -> Attempt,
    ) -> Option<(Failure, Scenario)> {
        let mut found = None;
        while found.is_none() {
            let mut candidate = self.ready.pop_front()?;
            let signature = candidate.failure.finding.signature();
            let doubts = self.doubts.entry(signature).or_default();
            let attempt = if doubts.deserves_experiments(summary, signature, &candidate) {
                diagnose(&candidate)
            } else if let Some(margin) = explaining_margin(summary, signature, &candidate)
                && !doubts.would_time_out(&candidate)
            {
                let pause = margin.percent(SHORTER_PAUSE_PERCENT);
                let longer = std::mem::replace(&mut candidate.exposure.pause, pause);
                candidate.shorter_holds = Some(100 * pause.as_ns() / longer.as_ns().max(1));
                diagnose(&candidate)
            } else {
                Attempt::Inconclusive
            };
            if matches!(attempt, Attempt::TimedOut) {
                let earlier = doubts.timed_out_ns.unwrap_or(u64::MAX);
                doubts.timed_out_ns = Some(earlier.min(candidate.wall_ns));
            }

            match attempt {
                Attempt::Found(cause, scenario)
                    if !repeats_known_cause(summary, signature, &cause) =>
                {
                    let best = summary.add_cause(candidate.failure, cause);
                    found = best.map(|best| (best, *scenario));
                }
                Attempt::Explained => {}
                Attempt::Found(..) | Attempt::Inconclusive | Attempt::TimedOut => {
                    doubts.unexplained.insert(candidate.exposure);
                }
            }
            let unexplained = &mut doubts.unexplained;
            unexplained.retain(|run| !summary.causes_of(signature).any(|own| own.is_in(run)));
            summary.set_unexplained(signature, !unexplained.is_empty());
        }
        found
    }
}

fn is_margin_of_single_test(outcome: &Outcome, finding: &Finding) -> bool {
    let Some(results) = TestResults::of(outcome) else { return false };
    // A clash with a neighbor is a race, whatever pause it needs.
    let is_alone = is_single_test(outcome) && !results.varied.contains(NEIGHBOR);
    is_alone
        && blamed_test(outcome, finding)
            .is_some_and(|test| is_probable_margin(test, Some(finding), results.pause, results))
}

/// The shortest known margin that explains a failure, if that is worth a run with a shorter pause.
fn explaining_margin(summary: &TestSummary, signature: u64, candidate: &Candidate) -> Option<Span> {
    if candidate.is_whole_suite || summary.cause(signature)?.class.is_serious() {
        return None;
    }
    let explaining = summary.causes_of(signature).filter(|cause| cause.is_in(&candidate.exposure));
    explaining.filter_map(|cause| cause.pause).min()
}

/// Whether a `new` cause is probably only another way to meet a known one.
fn repeats_known_cause(summary: &TestSummary, signature: u64, new: &Cause) -> bool {
    summary.causes_of(signature).any(|known| {
        // A pause also moves the test towards a tick of the clock.
        let meets_tick = known.class == CauseClass::Clock && new.class == CauseClass::Margin;
        // Among many experiments on a random failure, some blame whatever they have changed.
        let is_luck = known.class == CauseClass::Randomness && new.class > CauseClass::Margin;
        (meets_tick || is_luck) && known.needs.is_subset(&new.needs)
    })
}

impl Doubts {
    /// Whether the experiments on a failure would probably time out as earlier ones have. A much
    /// quicker run, such as that of a single test, gets another try.
    fn would_time_out(&self, candidate: &Candidate) -> bool {
        self.timed_out_ns.is_some_and(|slow| 2 * candidate.wall_ns >= slow)
    }

    /// Counts a failure.
    fn deserves_experiments(
        &mut self,
        summary: &TestSummary,
        signature: u64,
        candidate: &Candidate,
    ) -> bool {
        let run = &candidate.exposure;
        let mut is_explained = false;
        for cause in summary.causes_of(signature) {
            // Nothing would be more serious.
            if cause.class.is_serious() || !cause.usually_passes {
                return false;
            }
            // Most runs have what the lesser classes need, so that proves little.
            if cause.is_in(run) && (cause.pause.is_some() || cause.class == CauseClass::Order) {
                return false;
            }
            is_explained |= cause.is_in(run);
        }
        self.count += 1;
        // Experiments that keep finding nothing new become rarer.
        let is_due =
            !self.would_time_out(candidate) && (self.count <= 4 || self.count.is_power_of_two());
        is_due || !is_explained && self.unexplained.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use protosim_cluster::suite::Variation;
    use protosim_engine::engine::Seed;

    use super::*;
    use crate::test_support::{Run, Searched, cause, profile, signature};

    /// A search of the test `a`, which counts the failures that get experiments.
    #[derive(Default)]
    struct Search {
        searched: Searched,
        triage: Triage,
        known: Known,
        diagnosed: Vec<u64>,
        shorter_holds: Vec<Option<u64>>,
        /// The real time of the next run.
        wall_ns: u64,
    }

    impl Search {
        /// The test has passed in the inventory.
        fn of_flaky_test() -> Self {
            let mut search = Self::default();
            search.searched.add(Run::new(0).passes("a").lists("a", profile(&[Variation::Threads])));
            search
        }

        /// Adds a run. All experiments that follow it have the result of `attempt`.
        fn add(&mut self, run: Run, attempt: impl Fn() -> Attempt) {
            let outcome = self.searched.add(run);
            let Searched { runs, summary } = &mut self.searched;
            self.triage.add(&self.known, runs, summary, &outcome, self.wall_ns);
            let mut diagnose = |candidate: &Candidate| {
                self.diagnosed.push(candidate.failure.seed.number());
                self.shorter_holds.push(candidate.shorter_holds);
                attempt()
            };
            while self.triage.find_next(summary, &mut diagnose).is_some() {}
        }

        fn is_warning(&self) -> bool {
            let tolerated = [CauseClass::Margin, CauseClass::Order, CauseClass::Clock];
            self.searched.summary.is_warning(signature("a"), &tolerated)
        }
    }

    fn found(class: CauseClass, needs: &[&str]) -> Attempt {
        let scenario = Scenario::empty(Seed::new(0));
        Attempt::Found(cause(class, needs), Box::new(scenario))
    }

    #[test]
    fn failures_wait_for_their_experiments_until_the_test_has_passed() {
        let mut search = Search::default();
        let race = || found(CauseClass::Race, &[]);
        search.add(Run::new(0).fails("a").lists("a", profile(&[Variation::Threads])), race);
        search.add(Run::new(1).fails("a"), race);
        assert_eq!(search.diagnosed, [0_u64; 0]);
        search.add(Run::new(2).passes("a"), race);
        // Nothing is more serious than a race, so seed 1 needs no experiments.
        assert_eq!(search.diagnosed, [0]);
    }

    #[test]
    fn only_a_prompt_failure_of_a_single_test_may_stay_unconfirmed() {
        let is_unconfirmed = |mut run: Run, aftermath_ms| {
            run.results.pause = Span::from_ms(100);
            run.results.timeline.failed_after.insert("a".to_owned(), Span::from_ms(aftermath_ms));
            let Search { mut searched, mut triage, known, .. } = Search::of_flaky_test();
            let outcome = searched.add(run.fails("a"));
            triage.add(&known, &searched.runs, &searched.summary, &outcome, 0);
            triage.ready[0].unconfirmed_cause().is_some()
        };
        let alone = Run::new(1).selects("a");
        assert!(is_unconfirmed(alone.clone(), 0));
        assert!(!is_unconfirmed(alone.clone(), 1_000));
        assert!(!is_unconfirmed(alone.varies(NEIGHBOR), 0));
        assert!(!is_unconfirmed(Run::new(1), 0));
    }

    #[test]
    fn unconfirmed_margin_does_not_excuse_a_failure_that_looks_different() {
        let mut search = Search::of_flaky_test();
        let unconfirmed = || found(CauseClass::Unconfirmed, &[]);
        search.add(Run::new(1).fails("a"), unconfirmed);
        search.add(Run::new(2).fails("a"), || Attempt::TimedOut);
        assert!(!search.searched.summary.is_warning(signature("a"), &[CauseClass::Unconfirmed]));
    }

    #[test]
    fn known_failure_gets_no_experiments() {
        let mut search = Search::of_flaky_test();
        search.known.insert(signature("a"), "open".to_owned());
        search.add(Run::new(1).fails("a"), || found(CauseClass::Race, &[]));
        assert_eq!(search.diagnosed, [0_u64; 0]);
    }

    #[test]
    fn failure_that_lacks_what_the_known_cause_needs_ends_the_warning() {
        let mut search = Search::of_flaky_test();
        let order = || found(CauseClass::Order, &["test order"]);
        search.add(Run::new(1).fails("a").varies("test order"), order);
        search.add(Run::new(2).fails("a").varies("test order"), order);
        assert!(search.is_warning());
        search.add(Run::new(3).fails("a"), || Attempt::Inconclusive);
        assert_eq!(search.diagnosed, [1, 3]);
        assert!(!search.is_warning());
    }

    #[test]
    fn failure_that_a_margin_explains_is_tried_with_half_of_that_pause() {
        let paused = |seed| {
            let mut run = Run::new(seed).fails("a").selects("a");
            run.results.pause = Span::from_ms(1_000);
            run
        };
        let mut search = Search::of_flaky_test();
        let margin = Cause { pause: Some(Span::from_ms(400)), ..cause(CauseClass::Margin, &[]) };
        search.searched.add_with_cause(paused(1), margin);
        search.add(paused(2), || Attempt::Explained);
        assert_eq!(search.shorter_holds, [Some(20)]);
        assert!(search.is_warning());
        // It fails even so, and the experiments cannot say why.
        search.add(paused(3), || Attempt::Inconclusive);
        assert!(!search.is_warning());
    }

    #[test]
    fn fruitless_experiments_become_rarer_and_end_after_a_timeout() {
        let mut search = Search::of_flaky_test();
        for seed in 1..=20 {
            search.add(Run::new(seed).fails("a"), || Attempt::Inconclusive);
        }
        assert_eq!(search.diagnosed, [1, 2, 3, 4, 8, 16]);

        let mut search = Search::of_flaky_test();
        for seed in 1..=20 {
            search.add(Run::new(seed).fails("a"), || Attempt::TimedOut);
        }
        assert_eq!(search.diagnosed, [1]);
    }

    #[test]
    fn much_quicker_run_gets_experiments_after_a_timeout() {
        let mut search = Search::of_flaky_test();
        search.wall_ns = 1_000;
        search.add(Run::new(1).fails("a"), || Attempt::TimedOut);
        search.add(Run::new(2).fails("a"), || Attempt::TimedOut);
        search.wall_ns = 100;
        search.add(Run::new(3).fails("a"), || found(CauseClass::Margin, &[]));
        assert_eq!(search.diagnosed, [1, 3]);
        assert!(search.is_warning());
    }

    #[test]
    fn pause_that_only_meets_a_known_tick_of_the_clock_is_no_second_cause() {
        let mut search = Search::of_flaky_test();
        search.add(Run::new(1).fails("a"), || found(CauseClass::Clock, &[]));
        search.add(Run::new(2).fails("a"), || found(CauseClass::Margin, &[]));
        assert_eq!(search.diagnosed, [1, 2]);
        assert_eq!(search.searched.summary.causes_of(signature("a")).count(), 1);
    }
}
