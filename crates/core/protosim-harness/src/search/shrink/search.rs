//! Shrinks a failing case while it fails in the same way: delta debugging over anything that can
//! run.
//!
//! Candidates have a fixed order. The first candidate in this order that still fails is taken, not
//! the first one to finish. The budget counts runs and their costs, not time. So the result is the
//! same on every machine, however busy it is.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};

use crate::search::parallel::in_order;

/// The number of candidates in a batch for the threads.
const BATCH_SIZE: usize = 16;

/// A candidate is abandoned when it costs this multiple of the best case, plus a constant.
const COST_FACTOR: u64 = 2;
const COST_SPARE: u64 = 1_000;

/// A kind of case that can be shrunk.
pub(super) trait Reducible: Sync {
    /// A failing case.
    type Case: Clone + Send + Sync;
    /// Memory that consecutive runs of a thread reuse.
    type Runner;

    /// Fresh memory.
    fn runner(&self) -> Self::Runner;

    /// A hash of the case. Equal cases run only once.
    fn key(&self, case: &Self::Case) -> u128;

    /// Runs the case and compares its failure with the original one. The run may stop at a cost of
    /// about `cost_max`. Returns its cost too, such as its number of events.
    fn run(&self, runner: &mut Self::Runner, case: &Self::Case, cost_max: u64) -> (Trial, u64);
}

/// The result of a candidate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Trial {
    /// The candidate fails in the same way.
    Same,
    /// The candidate fails in another way, with this name.
    Other(String),
    /// The candidate does not fail within the cost.
    NoFailure,
}

/// A list of smaller or simpler cases, the smallest first.
pub(super) type Candidates<'a, C> = Box<dyn Iterator<Item = C> + 'a>;

/// Produces simpler cases.
type Simplify<'a, C> = Box<dyn for<'c> Fn(&'c C) -> Candidates<'c, C> + 'a>;

/// Removes a part of a list. Returns `None` if such a case makes no sense.
type Without<'a, C> = Box<dyn Fn(&C, Range<usize>) -> Option<C> + 'a>;

/// Produces the cases in which one item of a list is simpler, or gone.
type Change<'a, C> = Box<dyn Fn(&C, usize) -> Vec<C> + 'a>;

/// One way to shrink cases.
pub(super) enum Pass<'a, C> {
    /// Removes parts of a list, whose length the first function returns.
    Thin(fn(&C) -> usize, Without<'a, C>),
    /// Takes the first candidate that still fails, and repeats.
    Simplify(Simplify<'a, C>),
    /// Goes through a list once, from its end, and takes the first candidate of each item that still
    /// fails. It never returns to an item, and so needs few runs.
    Each(fn(&C) -> usize, Change<'a, C>),
    /// Changes nothing.
    Skip,
}

impl<C> Pass<'_, C> {
    /// Returns this pass, or `Skip` if the test sets a fixed value for what the pass would change.
    pub(super) fn unless_fixed<T>(self, fixed: Option<T>) -> Self {
        self.unless(fixed.is_some())
    }

    pub(super) fn unless(self, is_skipped: bool) -> Self {
        if is_skipped { Self::Skip } else { self }
    }
}

/// The limits of a search.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "it has a function")]
pub struct Budget<'a> {
    /// The search ends after this number of runs.
    pub runs_max: u64,
    /// The search ends when its runs have cost this much together.
    pub cost_max: u64,
    /// Whether to stop now, by time or by a signal. The result then depends on the machine.
    pub is_over: &'a (dyn Fn() -> bool + Sync),
}

impl Default for Budget<'_> {
    /// No limit.
    fn default() -> Self {
        Self { runs_max: u64::MAX, cost_max: u64::MAX, is_over: &|| false }
    }
}

/// Why a search has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// Nothing more can be removed.
    Shortest,
    /// The runs or their costs reached the limit.
    Spent,
    /// [`Budget::is_over`] ended the search.
    Stopped,
}

/// A case that waits for its run, with its index among the candidates of its pass.
struct Queued<C> {
    index: usize,
    case: C,
}

/// The state of a search after a run.
#[derive(Debug)]
pub struct Progress<'a, C> {
    /// The smallest case so far.
    pub best: &'a C,
    /// Whether this run has found the `best` case.
    pub has_improved: bool,
    /// The cost of running the `best` case.
    pub cost: u64,
    /// The number of runs so far.
    pub runs: u64,
}

/// Is called after each run of a search.
pub type OnProgress<'a, C> = &'a dyn Fn(Progress<'_, C>);

/// A running search.
pub(super) struct Search<'a, S: Reducible> {
    pub(super) subject: &'a S,
    pub(super) budget: Budget<'a>,
    pub(super) jobs: usize,
    /// The smallest case.
    pub(super) best: S::Case,
    /// The cost of running `best`.
    pub(super) cost: u64,
    pub(super) runs: u64,
    /// The cost of all runs.
    pub(super) spent: u64,
    /// Hashes of cases that need no second run.
    seen: BTreeSet<u128>,
    /// The other ways in which candidates failed, with their numbers.
    pub(super) others: BTreeMap<String, u64>,
    /// Stays [`End::Shortest`] until a limit interrupts the search.
    pub(super) end: End,
    pub(super) on_progress: OnProgress<'a, S::Case>,
}

impl<'a, S: Reducible> Search<'a, S> {
    /// Starts with `case`, which failed at this cost.
    pub(super) fn new(
        subject: &'a S,
        case: S::Case,
        cost: u64,
        jobs: usize,
        budget: Budget<'a>,
    ) -> Self {
        let seen = [subject.key(&case)].into();
        Self {
            subject,
            budget,
            jobs,
            best: case,
            cost,
            runs: 0,
            spent: 0,
            seen,
            others: BTreeMap::new(),
            end: End::Shortest,
            on_progress: &|_| {},
        }
    }

    /// Lets earlier cases be candidates again.
    pub(super) fn forget(&mut self) {
        self.seen = [self.subject.key(&self.best)].into();
    }

    /// Runs one candidate whatever the budget says, and takes it if it fails in the same way.
    pub(super) fn adopt(&mut self, case: &S::Case) -> bool {
        let (trial, cost) = self.subject.run(&mut self.subject.runner(), case, u64::MAX);
        if trial == Trial::Same {
            self.best = case.clone();
            self.cost = cost;
            self.forget();
            self.report(true);
        }
        trial == Trial::Same
    }

    fn report(&self, has_improved: bool) {
        (self.on_progress)(Progress {
            best: &self.best,
            has_improved,
            cost: self.cost,
            runs: self.runs,
        });
    }

    fn has_ended(&self) -> bool {
        self.end != End::Shortest
    }

    /// Repeats all passes until none of them shrinks the case or the budget is spent.
    pub(super) fn reduce(&mut self, passes: &[Pass<'_, S::Case>]) {
        while self.reduce_once(passes) && !self.has_ended() {}
    }

    /// Does all passes once. Returns whether any of them shrank the case.
    pub(super) fn reduce_once(&mut self, passes: &[Pass<'_, S::Case>]) -> bool {
        let mut has_shrunk = false;
        for pass in passes {
            // Some passes run the case even to find their candidates.
            if self.end == End::Shortest && (self.budget.is_over)() {
                self.end = End::Stopped;
            }
            if self.has_ended() {
                break;
            }
            has_shrunk |= match pass {
                Pass::Thin(length, without) => self.thin(*length, without),
                Pass::Simplify(candidates) => self.simplify(candidates),
                Pass::Each(length, change) => self.each(length(&self.best), change),
                Pass::Skip => false,
            };
        }
        has_shrunk
    }

    /// Does one pass, but keeps its result only if all `variants` of that result fail in the same
    /// way. They run even if the budget is spent, so there should be few.
    pub(super) fn reduce_if_confirmed(
        &mut self,
        pass: Pass<'_, S::Case>,
        variants: fn(&S::Case) -> Vec<S::Case>,
    ) {
        let (before, cost_before) = (self.best.clone(), self.cost);
        if !self.reduce_once(&[pass]) {
            return;
        }
        let mut runner = self.subject.runner();
        for variant in variants(&self.best) {
            let (trial, cost) = self.subject.run(&mut runner, &variant, u64::MAX);
            self.runs += 1;
            self.spent += cost;
            if trial != Trial::Same {
                self.best = before;
                self.cost = cost_before;
                self.report(true);
                return;
            }
            self.report(false);
        }
    }

    /// Removes the whole list, then halves, quarters and so on, down to single items.
    fn thin(&mut self, length: fn(&S::Case) -> usize, without: &Without<'_, S::Case>) -> bool {
        let mut has_shrunk = false;
        let mut size = length(&self.best);
        while size > 0 && !self.has_ended() {
            let mut start = 0;
            loop {
                let case = self.best.clone();
                let all = length(&case);
                let part = |index| start + index * size..all.min(start + (index + 1) * size);
                let parts = (0..).map(part).take_while(|part| part.start < all);
                // A part that cannot be removed yields `None`, so that candidates still count parts.
                let mut candidates = parts.map(|part| without(&case, part));
                let Some(index) = self.accept_first_failing(&mut candidates) else { break };
                // The earlier parts are needed. The next one has moved to where this one was.
                start += index * size;
                has_shrunk = true;
            }
            size /= 2;
        }
        has_shrunk
    }

    fn simplify(&mut self, candidates: &Simplify<'_, S::Case>) -> bool {
        let mut has_shrunk = false;
        loop {
            let case = self.best.clone();
            if self.accept_first_failing(&mut candidates(&case).map(Some)).is_none() {
                return has_shrunk;
            }
            has_shrunk = true;
        }
    }

    fn each(&mut self, length: usize, change: &Change<'_, S::Case>) -> bool {
        let mut unvisited = length;
        loop {
            let case = self.best.clone();
            // For each candidate so far, the item that it changes.
            let mut items = Vec::new();
            let mut candidates = (0..unvisited).rev().flat_map(|item| {
                let changed = change(&case, item);
                items.extend(changed.iter().map(|_| item));
                changed.into_iter().map(Some)
            });
            let Some(index) = self.accept_first_failing(&mut candidates) else {
                return unvisited < length;
            };
            unvisited = items[index];
        }
    }

    /// Takes the first candidate that fails in the same way. Returns its index.
    fn accept_first_failing(
        &mut self,
        candidates: &mut dyn Iterator<Item = Option<S::Case>>,
    ) -> Option<usize> {
        let mut candidates = candidates.enumerate();
        loop {
            let mut batch = Vec::new();
            let room = self.budget.runs_max.saturating_sub(self.runs);
            let room = usize::try_from(room).map_or(BATCH_SIZE, |room| room.min(BATCH_SIZE));
            // Even without room, one candidate shows whether the budget is what ends the search.
            while batch.len() < room.max(1) {
                let Some((index, candidate)) = candidates.next() else { break };
                let Some(case) = candidate else { continue };
                if self.seen.insert(self.subject.key(&case)) {
                    batch.push(Queued { index, case });
                }
            }

            if batch.is_empty() {
                return None;
            }
            if room == 0 || self.spent >= self.budget.cost_max {
                self.end = End::Spent;
                return None;
            }
            if let ControlFlow::Break(accepted) = self.try_all(&batch) {
                return accepted;
            }
        }
    }

    /// Runs candidates in parallel. Breaks with the index of the first one that fails in the same
    /// way, or when time runs out.
    fn try_all(&mut self, batch: &[Queued<S::Case>]) -> ControlFlow<Option<usize>> {
        let cost_max = self.cost.saturating_mul(COST_FACTOR).saturating_add(COST_SPARE);
        let subject = self.subject;
        let is_over = self.budget.is_over;
        let jobs = self.jobs;
        let run = |runner: &mut S::Runner, slot: usize| {
            if is_over() {
                return None;
            }
            Some((slot, subject.run(runner, &batch[slot].case, cost_max)))
        };
        let take = |result: Option<(usize, _)>| {
            let Some((slot, (trial, cost))) = result else {
                self.end = End::Stopped;
                return ControlFlow::Break(None);
            };
            self.runs += 1;
            self.spent += cost;
            match trial {
                Trial::Same => {
                    let Queued { index, case } = &batch[slot];
                    self.best = case.clone();
                    self.cost = cost;
                    // The others have no result, so a later pass may try them again.
                    for Queued { case, .. } in &batch[slot + 1..] {
                        self.seen.remove(&subject.key(case));
                    }
                    self.report(true);
                    return ControlFlow::Break(Some(*index));
                }
                Trial::Other(name) => *self.others.entry(name).or_default() += 1,
                Trial::NoFailure => {}
            }
            self.report(false);
            ControlFlow::Continue(())
        };
        in_order(0..batch.len(), jobs.min(batch.len()), || subject.runner(), run, take)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    /// A list of numbers and a single number. The case fails if the list contains 7 and 11 and the
    /// number is at least 5.
    struct Arithmetic;

    #[derive(Clone, Debug, PartialEq, Eq)]
    struct Sum {
        terms: Vec<u64>,
        least: u64,
    }

    impl Reducible for Arithmetic {
        type Case = Sum;
        type Runner = ();

        fn runner(&self) {}

        fn key(&self, case: &Sum) -> u128 {
            xxhash_rust::xxh3::xxh3_128(format!("{case:?}").as_bytes())
        }

        fn run(&self, (): &mut (), case: &Sum, cost_max: u64) -> (Trial, u64) {
            let cost = case.terms.iter().sum::<u64>() + case.least;
            let has = |term| case.terms.contains(&term);
            let trial = match (has(7), has(11)) {
                _ if cost > cost_max => Trial::NoFailure,
                (true, true) if case.least >= 5 => Trial::Same,
                (true, false) => Trial::Other("seven alone".to_owned()),
                (true, true) | (false, _) => Trial::NoFailure,
            };
            (trial, cost.min(cost_max))
        }
    }

    fn passes() -> [Pass<'static, Sum>; 2] {
        let without = |case: &Sum, part| {
            let mut case = case.clone();
            case.terms.drain::<Range<usize>>(part);
            Some(case)
        };
        [
            Pass::Thin(|case| case.terms.len(), Box::new(without)),
            Pass::Simplify(Box::new(|case| {
                let less = [0, case.least / 2, case.least.saturating_sub(1)];
                Box::new(less.into_iter().map(|least| Sum { least, ..case.clone() }))
            })),
        ]
    }

    fn search(jobs: usize, budget: Budget<'_>) -> (Sum, u64, BTreeMap<String, u64>, End) {
        let case = Sum { terms: (0..100).collect(), least: 1_000 };
        let mut search = Search::new(&Arithmetic, case, 10_000, jobs, budget);
        search.reduce(&passes());
        (search.best, search.runs, search.others, search.end)
    }

    #[test]
    fn result_is_minimal() {
        let (best, runs, others, end) = search(1, Budget::default());
        assert_eq!(best, Sum { terms: vec![7, 11], least: 5 });
        assert!(runs < 200, "{runs}");
        assert!(others["seven alone"] > 0);
        assert_eq!(end, End::Shortest);
    }

    #[test]
    fn result_does_not_depend_on_the_number_of_threads() {
        for runs_max in [0, 1, 7, 23, 60, u64::MAX] {
            let budget = Budget { runs_max, ..Budget::default() };
            assert_eq!(search(1, budget), search(4, budget), "{runs_max} runs");
        }
        let (_, runs, _, end) = search(2, Budget { runs_max: 23, ..Budget::default() });
        assert_eq!((runs, end), (23, End::Spent));
        // Taking the fastest candidate instead would give another result on each machine.
    }

    #[test]
    fn smaller_case_is_kept_only_if_its_variants_fail_too() {
        let reduce_to = |least| {
            let case = Sum { terms: vec![7, 11], least: 20 };
            let mut search = Search::new(&Arithmetic, case, 38, 1, Budget::default());
            let pass = Pass::Simplify(Box::new(move |case: &Sum| {
                Box::new(std::iter::once(Sum { least, ..case.clone() }))
            }));
            search.reduce_if_confirmed(pass, |case| {
                [case.least + 1, case.least - 1].map(|least| Sum { least, ..case.clone() }).into()
            });
            (search.best.least, search.cost, search.runs)
        };
        assert_eq!(reduce_to(6), (6, 24, 3));
        // The case still fails with 5, but its variant with 4 does not.
        assert_eq!(reduce_to(5), (20, 38, 3));
    }

    #[test]
    fn the_cost_of_all_runs_is_limited() {
        let (_, all, _, _) = search(1, Budget::default());
        for cost_max in [0, 1_000] {
            let budget = Budget { cost_max, ..Budget::default() };
            let (best, runs, others, end) = search(1, budget);
            assert!(end == End::Spent && runs < all, "{runs} of {all} runs");
            assert_eq!(search(3, budget), (best, runs, others, end));
        }
        // A limit in seconds would find less on a busy machine.
    }

    #[test]
    fn no_run_starts_after_the_time_is_over() {
        let asked = AtomicUsize::new(0);
        let is_over = || asked.fetch_add(1, Ordering::Relaxed) >= 20;
        let (_, runs, _, end) = search(1, Budget { is_over: &is_over, ..Budget::default() });
        assert!(end == End::Stopped && runs <= 20, "{runs} runs");
    }

    #[test]
    fn a_signal_ends_it_at_once() {
        let case = Sum { terms: vec![7, 11, 13], least: 9 };
        let budget = Budget { is_over: &|| true, ..Budget::default() };
        let mut search = Search::new(&Arithmetic, case.clone(), 40, 2, budget);
        search.reduce(&passes());
        assert_eq!((search.best, search.runs, search.end), (case, 0, End::Stopped));
    }
}
