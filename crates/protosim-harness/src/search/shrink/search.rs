//! Shrinks a failing case while it fails in the same way: delta debugging over anything that can
//! run.
//!
//! Candidates have a fixed order. The first candidate in this order that still fails is taken, not
//! the first one to finish. The budget counts runs and their costs, not time. So the result is the
//! same on every machine, however busy it is.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::panic::resume_unwind;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// The number of candidates in a batch for the threads.
const CHUNK: usize = 16;

/// A candidate is abandoned when it costs this multiple of the best case, plus a constant.
const COST_FACTOR: u64 = 2;
const COST_SPARE: u64 = 1_000;

/// A kind of case that can be shrunk.
pub trait Reducible: Sync {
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
pub enum Trial {
    /// The candidate fails in the same way.
    Same,
    /// The candidate fails in another way, with this name.
    Other(String),
    /// The candidate does not fail within the cost.
    Fine,
}

/// A list of smaller or simpler cases, the smallest first.
pub type Candidates<'a, C> = Box<dyn Iterator<Item = C> + 'a>;

/// Produces simpler cases.
pub type Simplify<C> = Box<dyn for<'a> Fn(&'a C) -> Candidates<'a, C>>;

/// Removes a part of a list. Returns `None` if such a case makes no sense.
pub type Without<C> = Box<dyn Fn(&C, Range<usize>) -> Option<C>>;

/// One way to shrink cases.
pub struct Pass<C> {
    /// A description for reports.
    pub name: &'static str,
    /// The method.
    pub way: Way<C>,
}

/// The method of a pass.
pub enum Way<C> {
    /// Removes parts of a list.
    Thin {
        /// The length of the list.
        length: fn(&C) -> usize,
        /// The case without a part of the list. `None` if such a case makes no sense.
        without: Without<C>,
    },
    /// Takes the first candidate that still fails, and repeats.
    Simplify(Simplify<C>),
}

/// The limits of a search.
#[derive(Clone, Copy)]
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
    /// [`Budget::is_over`] ended it.
    Stopped,
}

/// The effort and the success of a pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Effort {
    /// The number of candidates that were run.
    pub runs: u64,
    /// The number of candidates that were taken.
    pub taken: u64,
    /// The cost of these runs.
    pub cost: u64,
}

/// A running search.
pub struct Search<'a, S: Reducible> {
    subject: &'a S,
    budget: Budget<'a>,
    jobs: usize,
    best: S::Case,
    cost: u64,
    runs: u64,
    /// The cost of all runs.
    spent: u64,
    /// Hashes of cases that need no second run.
    seen: BTreeSet<u128>,
    others: BTreeMap<String, u64>,
    efforts: BTreeMap<&'static str, Effort>,
    end: End,
}

impl<C> fmt::Debug for Pass<C> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Pass").field(&self.name).finish()
    }
}

impl<C> fmt::Debug for Way<C> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Thin { .. } => "Thin",
            Self::Simplify(_) => "Simplify",
        })
    }
}

impl fmt::Debug for Budget<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { runs_max, cost_max, is_over: _ } = self;
        let mut told = formatter.debug_struct("Budget");
        told.field("runs_max", runs_max).field("cost_max", cost_max).finish_non_exhaustive()
    }
}

impl<S: Reducible> fmt::Debug for Search<'_, S> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { budget, cost, runs, end, .. } = self;
        let mut told = formatter.debug_struct("Search");
        told.field("budget", budget).field("cost", cost).field("runs", runs);
        told.field("end", end).finish_non_exhaustive()
    }
}

impl<'a, S: Reducible> Search<'a, S> {
    /// Starts with `case`, which failed at this cost.
    pub fn new(
        subject: &'a S,
        (case, cost): (S::Case, u64),
        jobs: usize,
        budget: Budget<'a>,
    ) -> Self {
        let seen = [subject.key(&case)].into();
        Self {
            subject,
            budget,
            jobs: jobs.max(1),
            best: case,
            cost,
            runs: 0,
            spent: 0,
            seen,
            others: BTreeMap::new(),
            efforts: BTreeMap::new(),
            end: End::Shortest,
        }
    }

    /// The smallest case.
    pub const fn best(&self) -> &S::Case {
        &self.best
    }

    /// The number of runs.
    pub const fn runs(&self) -> u64 {
        self.runs
    }

    /// Why the search has ended.
    pub const fn end(&self) -> End {
        self.end
    }

    fn has_ended(&self) -> bool {
        self.end != End::Shortest
    }

    /// The other ways in which candidates failed, with their numbers.
    pub const fn others(&self) -> &BTreeMap<String, u64> {
        &self.others
    }

    /// The effort of each pass, by its name.
    pub const fn efforts(&self) -> &BTreeMap<&'static str, Effort> {
        &self.efforts
    }

    /// Repeats all passes until none of them shrinks the case or the budget is spent.
    pub fn reduce(&mut self, passes: &[Pass<S::Case>]) {
        while self.reduce_once(passes) && !self.has_ended() {}
    }

    /// Does all passes once. Returns whether any of them shrank the case.
    pub fn reduce_once(&mut self, passes: &[Pass<S::Case>]) -> bool {
        let mut taken = false;
        for pass in passes {
            taken |= self.pass(pass);
        }
        taken
    }

    fn pass(&mut self, pass: &Pass<S::Case>) -> bool {
        let (runs, spent) = (self.runs, self.spent);
        let taken = match &pass.way {
            Way::Thin { length, without } => self.thin(*length, without),
            Way::Simplify(candidates) => self.simplify(candidates),
        };
        let effort = self.efforts.entry(pass.name).or_default();
        effort.runs += self.runs - runs;
        effort.taken += taken;
        effort.cost += self.spent - spent;
        taken > 0
    }

    /// Removes the whole list, then halves, quarters and so on, down to single items.
    fn thin(&mut self, length: fn(&S::Case) -> usize, without: &Without<S::Case>) -> u64 {
        let mut taken = 0;
        let mut size = length(&self.best);
        while size > 0 && !self.has_ended() {
            let mut start = 0;
            loop {
                let case = self.best.clone();
                let all = length(&case);
                let part = |place| start + place * size..all.min(start + (place + 1) * size);
                let parts = (0..).map(part).take_while(|part| part.start < all);
                // A part that must stay keeps its place in the order.
                let mut candidates = parts.map(|part| without(&case, part));
                let Some(place) = self.first_good(&mut candidates) else { break };
                start += place * size;
                taken += 1;
            }
            size /= 2;
        }
        taken
    }

    fn simplify(&mut self, candidates: &Simplify<S::Case>) -> u64 {
        let mut taken = 0;
        loop {
            let case = self.best.clone();
            if self.first_good(&mut candidates(&case).map(Some)).is_none() {
                return taken;
            }
            taken += 1;
        }
    }

    /// Takes the first candidate that fails in the same way. Returns its place.
    fn first_good(
        &mut self,
        candidates: &mut dyn Iterator<Item = Option<S::Case>>,
    ) -> Option<usize> {
        let mut places = candidates.enumerate();
        loop {
            let mut chunk = Vec::new();
            let room = self.budget.runs_max.saturating_sub(self.runs);
            let room = usize::try_from(room).map_or(CHUNK, |room| room.min(CHUNK));
            while chunk.len() < room.max(1) {
                let Some((place, candidate)) = places.next() else { break };
                let Some(case) = candidate else { continue };
                if self.seen.insert(self.subject.key(&case)) {
                    chunk.push((place, case));
                }
            }
            if chunk.is_empty() {
                return None;
            }
            if room == 0 || self.spent >= self.budget.cost_max {
                self.end = End::Spent;
                return None;
            }
            let trials = self.try_all(&chunk);
            let mut good = None;
            for ((place, case), trial) in chunk.into_iter().zip(trials) {
                if good.is_some() {
                    // The candidate has no result, so a later pass may try it again.
                    self.seen.remove(&self.subject.key(&case));
                    continue;
                }
                let Some((trial, cost)) = trial else {
                    self.end = End::Stopped;
                    return None;
                };
                self.runs += 1;
                self.spent += cost;
                match trial {
                    Trial::Same => {
                        (self.best, self.cost) = (case, cost);
                        good = Some(place);
                    }
                    Trial::Other(name) => *self.others.entry(name).or_default() += 1,
                    Trial::Fine => {}
                }
            }
            if good.is_some() {
                return good;
            }
        }
    }

    /// Runs candidates in parallel, until one fails in the same way or time runs out.
    fn try_all(&self, chunk: &[(usize, S::Case)]) -> Vec<Option<(Trial, u64)>> {
        let cost_max = self.cost.saturating_mul(COST_FACTOR).saturating_add(COST_SPARE);
        let (next, good) = (AtomicUsize::new(0), AtomicUsize::new(usize::MAX));
        let (subject, is_over) = (self.subject, self.budget.is_over);
        let work = || {
            let mut runner = subject.runner();
            let mut done = Vec::new();
            while !is_over() {
                let place = next.fetch_add(1, Ordering::Relaxed);
                let Some((_, case)) = chunk.get(place) else { return done };
                if place > good.load(Ordering::Relaxed) {
                    return done;
                }
                let trial = subject.run(&mut runner, case, cost_max);
                if trial.0 == Trial::Same {
                    good.fetch_min(place, Ordering::Relaxed);
                }
                done.push((place, trial));
            }
            done
        };
        let mut trials = vec![None; chunk.len()];
        let mut note = |done: Vec<(usize, (Trial, u64))>| {
            for (place, trial) in done {
                trials[place] = Some(trial);
            }
        };
        let threads = self.jobs.min(chunk.len());
        if threads == 1 {
            note(work());
            return trials;
        }
        thread::scope(|scope| {
            let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
            for worker in workers {
                match worker.join() {
                    Ok(done) => note(done),
                    Err(payload) => resume_unwind(payload),
                }
            }
        });
        trials
    }
}

#[cfg(test)]
mod tests {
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
                _ if cost > cost_max => Trial::Fine,
                (true, true) if case.least >= 5 => Trial::Same,
                (true, false) => Trial::Other("seven alone".to_owned()),
                (true, true) | (false, _) => Trial::Fine,
            };
            (trial, cost.min(cost_max))
        }
    }

    fn passes() -> [Pass<Sum>; 2] {
        [
            Pass {
                name: "terms",
                way: Way::Thin {
                    length: |case| case.terms.len(),
                    without: Box::new(|case, part| {
                        let mut case = case.clone();
                        case.terms.drain(part);
                        Some(case)
                    }),
                },
            },
            Pass {
                name: "least",
                way: Way::Simplify(Box::new(|case| {
                    let less = [0, case.least / 2, case.least.saturating_sub(1)];
                    Box::new(less.into_iter().map(|least| Sum { least, ..case.clone() }))
                })),
            },
        ]
    }

    fn search(jobs: usize, budget: Budget<'_>) -> (Sum, u64, BTreeMap<String, u64>, End) {
        let case = Sum { terms: (0..100).collect(), least: 1_000 };
        let mut search = Search::new(&Arithmetic, (case, 10_000), jobs, budget);
        search.reduce(&passes());
        (search.best().clone(), search.runs(), search.others().clone(), search.end())
    }

    #[test]
    fn what_is_left_is_what_it_takes_and_no_more() {
        let (best, runs, others, end) = search(1, Budget::default());
        assert_eq!(best, Sum { terms: vec![7, 11], least: 5 });
        assert!(runs < 200, "{runs}");
        assert!(others["seven alone"] > 0);
        assert_eq!(end, End::Shortest);
    }

    #[test]
    fn threads_change_nothing_but_the_time_it_takes() {
        for runs_max in [0, 1, 7, 23, 60, u64::MAX] {
            let budget = Budget { runs_max, ..Budget::default() };
            assert_eq!(search(1, budget), search(4, budget), "{runs_max} runs");
        }
        let (_, runs, _, end) = search(2, Budget { runs_max: 23, ..Budget::default() });
        assert_eq!((runs, end), (23, End::Spent));
        // Taking the fastest candidate instead would give another result on each machine.
    }

    #[test]
    fn the_cost_of_all_runs_is_limited() {
        let all = search(1, Budget::default()).1;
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
        let mut search = Search::new(&Arithmetic, (case.clone(), 40), 2, budget);
        search.reduce(&passes());
        assert_eq!((search.best(), search.runs(), search.end()), (&case, 0, End::Stopped));
    }
}
