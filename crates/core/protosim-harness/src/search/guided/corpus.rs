//! The runs that a guided search keeps: for each abstract state, a short run that reaches it.
//!
//! Such a run is a *parent*, because branches begin in it. Each branch repeats the beginning of its
//! parent, so a way to a state is the better the fewer events it takes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use protosim_engine::engine::{NodeIndex, Stream, Time};
use protosim_engine::run::{StateId, Visit, Visits};
use protosim_engine::scenario::Scenario;

use super::parent::Parent;

/// The most parents that are kept. This bounds the memory of a long search.
pub(super) const PARENTS_MAX: usize = 20_000;

/// A state with at most this many visits may change its parent for a longer one. Other parents
/// differ in what the abstract state leaves out, and a bug may need that.
const RARE_VISITS: u64 = 32;

/// The range of the number of random states from which the best one is chosen.
const CANDIDATES: (u64, u64) = (4, 64);

/// Roughly the events of a branch after it has begun.
const BRANCH_EVENTS: u64 = 1_000;

/// A moment of a run at which a server has reached some state.
#[derive(Clone, Debug)]
pub(super) struct BranchPoint {
    pub(super) parent: Arc<Parent>,
    pub(super) at: Time,
    pub(super) server: NodeIndex,
}

/// What the search knows of one abstract state.
#[derive(Debug, Default)]
struct State {
    /// The number of runs that have visited the state, or were meant to.
    visits: u64,
    /// The fewest events in which a run has reached the state.
    events: u64,
    /// `None` while runs have reached the state only after their faults had stopped.
    point: Option<BranchPoint>,
}

/// The abstract states that a search has seen, and a way to each.
#[derive(Debug)]
pub(super) struct Corpus {
    /// The index in `states` of each [`StateId`].
    indexes: Vec<Option<u32>>,
    states: Vec<State>,
    /// By aspect: the indexes of the states that have a branch point.
    reachable: [Vec<usize>; StateId::ASPECTS],
    /// Each parent holds a copy, so that this counts them.
    parents: Arc<()>,
}

impl Default for Corpus {
    fn default() -> Self {
        Self {
            indexes: vec![None; StateId::COUNT],
            states: Vec::new(),
            reachable: Default::default(),
            parents: Arc::default(),
        }
    }
}

impl Corpus {
    /// The number of abstract states that runs have visited.
    pub(super) const fn states(&self) -> u64 {
        self.states.len() as u64
    }

    /// Counts the visits of a run that has passed. The run becomes the parent of each state that it
    /// reaches first or sooner. It comes from `file`, if an earlier search has saved it.
    pub(super) fn add(
        &mut self,
        scenario: &Scenario,
        file: Option<PathBuf>,
        visits: &Visits,
        stream: &mut Stream,
    ) {
        for state in &visits.in_recovery {
            self.count_visit(*state);
        }
        let branched = scenario.branches.last().map_or(Time::ZERO, |branch| branch.at);
        let is_full = Arc::strong_count(&self.parents) > PARENTS_MAX;
        let mut taken = Vec::new();
        for visit in &visits.under_faults {
            let index = self.count_visit(visit.state);
            let state = &self.states[index];
            let is_better = state.point.is_none() || visit.events < state.events;
            let is_another_way = visit.at > branched
                && state.visits <= RARE_VISITS
                && visit.events <= 2 * state.events;
            // A full corpus still takes a run in place of a parent that only this state needs.
            let frees_parent = |point: &BranchPoint| Arc::strong_count(&point.parent) == 1;
            let has_room = !is_full || state.point.as_ref().is_some_and(frees_parent);
            if has_room && (is_better || is_another_way && stream.below(2) == 0) {
                taken.push((index, visit));
            }
        }

        let Some((_, last)) = taken.last() else { return };
        let counter = Arc::clone(&self.parents);
        let parent = Arc::new(Parent::new(scenario, &visits.begun, last.at, file, counter));
        for (index, &Visit { state: id, server, at, events }) in taken {
            let state = &mut self.states[index];
            if state.point.is_none() {
                self.reachable[id.aspect()].push(index);
                state.events = events;
            }
            state.events = state.events.min(events);
            state.point = Some(BranchPoint { parent: Arc::clone(&parent), at, server });
        }
    }

    /// Returns the index of the state.
    fn count_visit(&mut self, state: StateId) -> usize {
        let index = *self.indexes[state.index()].get_or_insert_with(|| {
            self.states.push(State::default());
            u32::try_from(self.states.len() - 1).expect("there are few states")
        });
        self.states[index as usize].visits += 1;
        index as usize
    }

    /// Chooses where the next branch begins: in a state that is rare, and cheap to reach. `None` if
    /// the corpus is empty.
    pub(super) fn choose(&mut self, stream: &mut Stream) -> Option<BranchPoint> {
        // Each aspect gets the same share. Otherwise one with countless states would get all.
        let aspects: Vec<_> = self.reachable.iter().filter(|states| !states.is_empty()).collect();
        if aspects.is_empty() {
            return None;
        }
        let states = *stream.pick(&aspects);
        let count = stream.magnitude(CANDIDATES.0, CANDIDATES.1);
        let events_spent = |index: &usize| {
            let state = &self.states[*index];
            state.visits * (state.events + BRANCH_EVENTS)
        };
        let index = (0..count).map(|_| *stream.pick(states)).min_by_key(events_spent)?;
        // The branch may fail, or miss the state. It must not be chosen for ever then.
        self.states[index].visits += 1;
        self.states[index].point.clone()
    }

    /// All parents, in no particular order.
    pub(super) fn parents(&self) -> Vec<Arc<Parent>> {
        let points = self.states.iter().filter_map(|state| state.point.as_ref());
        let distinct: BTreeMap<_, _> =
            points.map(|point| (Arc::as_ptr(&point.parent), &point.parent)).collect();
        distinct.into_values().cloned().collect()
    }
}
