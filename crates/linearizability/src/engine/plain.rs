//! Depth-first search with memoization of placed operations and state (Wing and Gong, Lowe,
//! Porcupine).
//!
//! It has no further reductions, so it is the fastest search while it rarely backtracks. Benchmarks
//! and tests compare the other engines with it.

use super::problem::{Event, Problem};
use super::space::{Space, hash_configuration, toggle};
use super::{Meter, Outcome};
use crate::Resource;
use hashbrown::HashTable;

/// The number of steps between two checks of the budget.
const CHECK_PERIOD: u64 = 32;

/// Frontiers are used if the bits of all operations take more words than this, and than a frontier.
const WORDS_MAX: usize = 16;

/// A placed operation, with the data for backtracking.
#[derive(Debug, Clone, Copy)]
struct Choice {
    operation: u32,
    /// The index of the chosen successor state.
    alternative: usize,
    /// The previous state.
    state: u32,
}

/// The search. It can be continued with a larger budget.
///
/// Unexplained events are a doubly linked list, so that removing and restoring an operation is
/// cheap. A memorized configuration takes one bit for each operation. In a long part, it has
/// only its *frontier* instead: the unexplained events up to the first return.
#[derive(Debug)]
pub(crate) struct Plain<'a> {
    problem: &'a Problem,
    /// Whether only failed configurations are memorized. Other checkers memorize all.
    is_lazy: bool,
    /// The number of initial states that have no order.
    refuted: usize,
    /// The current state, event and successor.
    state: u32,
    place: usize,
    alternative: usize,
    /// The positions of each operation's call and return among the events.
    places: Vec<(usize, Option<usize>)>,
    /// The next and the previous event. Entry `events.len()` is the head.
    next: Vec<usize>,
    previous: Vec<usize>,
    path: Vec<Choice>,
    placed: Vec<u64>,
    placed_hash: u64,
    placed_max: usize,
    /// The number of memorized configurations when the longest order grew.
    failures_before: usize,
    required_left: usize,
    memo: HashTable<u32>,
    /// The memoized configurations, each with either its set or its frontier.
    has_frontiers: bool,
    sets: Vec<u64>,
    frontiers: Vec<Event>,
    frontier_ends: Vec<usize>,
    states: Vec<u32>,
    hashes: Vec<u64>,
}

impl<'a> Plain<'a> {
    pub(crate) fn new<S: Space>(problem: &'a Problem, space: &S, is_lazy: bool) -> Self {
        let initial = space.initial()[0];
        let count = problem.events.len();
        let mut places = vec![(0, None); problem.len()];
        for (place, event) in problem.events.iter().enumerate() {
            match event.is_return() {
                true => places[event.operation()].1 = Some(place),
                false => places[event.operation()].0 = place,
            }
        }
        let words = problem.len().div_ceil(64);
        let mut search = Self {
            problem,
            is_lazy,
            refuted: 0,
            state: initial,
            place: count,
            alternative: 0,
            places,
            next: (1..=count).chain([0]).collect(),
            previous: [count].into_iter().chain(0..count).collect(),
            path: Vec::new(),
            placed: vec![0; words],
            placed_hash: 0,
            placed_max: 0,
            failures_before: 0,
            required_left: problem.required,
            memo: HashTable::new(),
            has_frontiers: is_lazy && words > WORDS_MAX.max(problem.open_max / 2),
            sets: Vec::new(),
            frontiers: Vec::new(),
            frontier_ends: Vec::new(),
            states: Vec::new(),
            hashes: Vec::new(),
        };
        if is_lazy {
            // Pending reads change nothing.
            let is_read = |operation: &usize| space.is_read(space.class(*operation));
            let pending = (0..problem.len()).filter(|&operation| problem.pending[operation]);
            for operation in pending.filter(is_read) {
                let (call, _) = search.places[operation];
                search.unlink(call);
            }
        } else {
            search.remember(initial);
        }
        search.place = search.next[count];
        search
    }

    /// Searches until there is a result, the budget runs out, or more than `failures_max`
    /// configurations fail before the longest order grows.
    pub(crate) fn run<S: Space>(
        &mut self,
        space: &mut S,
        failures_max: usize,
        meter: &mut Meter<'_>,
    ) -> Outcome {
        match self.search(space, failures_max, meter) {
            Ok(true) => Outcome::Order(self.path.iter().map(|choice| choice.operation).collect()),
            Ok(false) => Outcome::Impossible { core: None, level: None },
            Err(resource) => Outcome::Exhausted { resource, placed: self.placed_max },
        }
    }

    fn search<S: Space>(
        &mut self,
        space: &mut S,
        failures_max: usize,
        meter: &mut Meter<'_>,
    ) -> Result<bool, Resource> {
        let head = self.problem.events.len();
        let (mut state, mut place, mut alternative) = (self.state, self.place, self.alternative);
        let mut successors = Vec::new();
        let mut check_at = meter.steps;
        while self.required_left > 0 {
            if meter.steps >= check_at {
                space.charge(meter);
                check_at = meter.steps + if self.is_lazy { CHECK_PERIOD } else { 1 };
                (self.state, self.place, self.alternative) = (state, place, alternative);
                meter.check(self.size() + space.size())?;
                if self.states.len() - self.failures_before > failures_max {
                    return Err(Resource::Steps);
                }
            }
            meter.step();
            let event = (place != head).then(|| self.problem.events[place]);
            if let Some(event) = event.filter(|event| !event.is_return()) {
                let operation = event.operation();
                successors.clear();
                space.step(state, space.class(operation), &mut successors);
                if let Some(&after) = successors.get(alternative) {
                    self.toggle(operation);
                    let is_new = if self.is_lazy {
                        !self.has_failed(after, operation)
                    } else {
                        self.remember(after)
                    };
                    if is_new {
                        self.place(operation, alternative, state);
                        state = after;
                        place = self.next[head];
                        alternative = 0;
                    } else {
                        self.toggle(operation);
                        alternative += 1;
                    }
                } else {
                    place = self.next[place];
                    alternative = 0;
                }
            } else {
                // An unexplained return or the end. No later operation may come first.
                if self.is_lazy && !self.path.is_empty() {
                    self.remember(state);
                }
                let Some(choice) = self.unplace() else {
                    self.refuted += 1;
                    let Some(&initial) = space.initial().get(self.refuted) else {
                        return Ok(false);
                    };
                    (state, place, alternative) = (initial, self.next[head], 0);
                    continue;
                };
                // If there is no order after a read that fits, there is none without it either.
                let operation = choice.operation as usize;
                let is_hopeless =
                    self.is_lazy && state == choice.state && space.is_read(space.class(operation));
                state = choice.state;
                place = if is_hopeless { head } else { self.places[operation].0 };
                alternative = choice.alternative + 1;
            }
        }
        Ok(true)
    }

    fn toggle(&mut self, operation: usize) {
        self.placed[operation / 64] ^= 1 << (operation % 64);
        self.placed_hash = toggle(self.placed_hash, operation);
    }

    fn place(&mut self, operation: usize, alternative: usize, state: u32) {
        let number = u32::try_from(operation).expect("a history is indexed in 31 bits");
        self.path.push(Choice { operation: number, alternative, state });
        if self.placed_max < self.path.len() {
            self.placed_max = self.path.len();
            self.failures_before = self.states.len();
        }
        let (call, returned) = self.places[operation];
        for place in [Some(call), returned].into_iter().flatten() {
            self.unlink(place);
        }
        self.required_left -= usize::from(!self.problem.pending[operation]);
    }

    fn unlink(&mut self, place: usize) {
        self.next[self.previous[place]] = self.next[place];
        self.previous[self.next[place]] = self.previous[place];
    }

    fn unplace(&mut self) -> Option<Choice> {
        let choice = self.path.pop()?;
        let operation = choice.operation as usize;
        self.toggle(operation);
        let (call, returned) = self.places[operation];
        for place in [returned, Some(call)].into_iter().flatten() {
            self.next[self.previous[place]] = place;
            self.previous[self.next[place]] = place;
        }
        self.required_left += usize::from(!self.problem.pending[operation]);
        Some(choice)
    }

    /// Whether the placed operations and `operation` are known to fail with this state.
    fn has_failed(&self, state: u32, operation: usize) -> bool {
        !self.memo.is_empty()
            && self.is_known(state, hash_configuration(state, self.placed_hash), Some(operation))
    }

    /// `placing` is an operation that counts as placed, although its events are still in the list.
    fn is_known(&self, state: u32, hash: u64, placing: Option<usize>) -> bool {
        let words = self.placed.len();
        let known = self.memo.find(hash, |&number| {
            let number = number as usize;
            if self.states[number] != state {
                return false;
            }
            if !self.has_frontiers {
                return self.sets[number * words..][..words] == self.placed[..];
            }
            let start = number.checked_sub(1).map_or(0, |last| self.frontier_ends[last]);
            let known = &self.frontiers[start..self.frontier_ends[number]];
            frontier(self.problem, &self.next, placing).eq(known.iter().copied())
        });
        known.is_some()
    }

    /// Memorizes this set of placed operations with this state. Returns whether it is new.
    fn remember(&mut self, state: u32) -> bool {
        let hash = hash_configuration(state, self.placed_hash);
        // A configuration fails only once, because it is not entered again.
        if !self.is_lazy && self.is_known(state, hash, None) {
            return false;
        }
        let number = u32::try_from(self.states.len()).expect("memory for 2^32 configurations");
        if self.has_frontiers {
            self.frontiers.extend(frontier(self.problem, &self.next, None));
            self.frontier_ends.push(self.frontiers.len());
        } else {
            self.sets.extend_from_slice(&self.placed);
        }
        self.states.push(state);
        self.hashes.push(hash);
        let hashes = &self.hashes;
        self.memo.insert_unique(hash, number, |&other| hashes[other as usize]);
        true
    }

    fn size(&self) -> usize {
        (self.sets.capacity() + self.frontier_ends.capacity()) * 8
            + self.frontiers.capacity() * 4
            + self.states.capacity() * 12
            + self.memo.capacity() * 6
    }
}

/// The unexplained events up to the first return, without those of `placing`. All other operations
/// that are called before that return are placed, and no later one is.
fn frontier(
    problem: &Problem,
    next: &[usize],
    placing: Option<usize>,
) -> impl Iterator<Item = Event> {
    let places = std::iter::successors(next.last(), |place| next.get(**place));
    let events = places.map_while(|place| problem.events.get(*place).copied());
    let mut is_over = false;
    events
        .filter(move |event| Some(event.operation()) != placing)
        .take_while(move |event| !std::mem::replace(&mut is_over, event.is_return()))
}
