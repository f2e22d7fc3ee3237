//! Replays a fixed order on a model whose steps may lead to several states.
//!
//! One sequence of states suffices, so this is a depth-first search. It tries the states in the
//! order in which the model returns them.

use super::{Pending, deduplicate};
use crate::engine::{Meter, ModelCost};
use crate::hash::Map;
use crate::{Model, Operation, Resource};

/// Why the search has ended without a sequence of states.
#[derive(Debug, Clone, Copy)]
pub(super) struct Stuck {
    /// The position of the first operation that no sequence has passed.
    pub(super) place: usize,
    /// The budget that ran out. `None` if there is no sequence.
    pub(super) resource: Option<Resource>,
}

/// A state from which an operation leads to several states.
struct Fork<S> {
    place: usize,
    state: S,
    /// The states that were not tried, last to first. Most forks never need them, so they are only
    /// computed when the first state has failed.
    others: Option<Vec<S>>,
}

/// The search.
pub(super) struct Branches<'a, M: Model> {
    model: &'a M,
    operations: Vec<&'a Operation<M::Input, M::Output>>,
    pending: Pending,
    forks: Vec<Fork<M::State>>,
    /// For each position, the states that are known to fail there.
    failed: Map<usize, Map<M::State, ()>>,
    /// The memory of failed states and of those that wait in forks.
    bytes: usize,
    cost: ModelCost,
}

impl<'a, M: Model> Branches<'a, M> {
    pub(super) fn new(
        model: &'a M,
        operations: Vec<&'a Operation<M::Input, M::Output>>,
        pending: Pending,
    ) -> Self {
        let (forks, failed, cost) = Default::default();
        Self { model, operations, pending, forks, failed, bytes: 0, cost }
    }

    /// Finds a sequence from `state`. Returns the positions of the pending operations that it
    /// leaves out.
    pub(super) fn run(
        mut self,
        mut state: M::State,
        meter: &mut Meter<'_>,
    ) -> Result<Vec<usize>, Stuck> {
        let (mut place, mut farthest, mut left_out) = (0, 0, Vec::new());
        while let Some(operation) = self.operations.get(place) {
            farthest = farthest.max(place);
            let stuck = |resource| Stuck { place: farthest, resource };
            meter.step();
            self.cost.charge(meter);
            meter.check(self.bytes).map_err(|resource| stuck(Some(resource)))?;
            let may_fail = self.pending == Pending::MayFail && operation.is_pending();
            let has_failed = self.failed.get(&place).is_some_and(|it| it.contains_key(&state));
            let mut next = if has_failed { Vec::new() } else { self.step(place, &state) };
            if next.len() > 1 {
                let state = std::mem::replace(&mut state, next.swap_remove(0));
                self.forks.push(Fork { place, state, others: None });
            } else if let Some(after) = next.pop() {
                state = after;
            } else if may_fail && !has_failed {
                left_out.push(place);
            } else {
                self.fail(place, state);
                (place, state) = self.backtrack().ok_or_else(|| stuck(None))?;
                left_out.truncate(left_out.partition_point(|other| *other < place));
            }
            place += 1;
        }
        Ok(left_out)
    }

    fn step(&mut self, place: usize, state: &M::State) -> Vec<M::State> {
        let (operation, mut next) = (self.operations[place], Vec::new());
        self.model.step(state, &operation.input, operation.output(), &mut next);
        self.cost.record(next.len());
        next
    }

    fn size(&self, state: &M::State) -> usize {
        size_of::<M::State>() + self.model.state_size(state)
    }

    fn fail(&mut self, place: usize, state: M::State) {
        let size = self.size(&state);
        if self.failed.entry(place).or_default().insert(state, ()).is_none() {
            self.bytes += size;
        }
    }

    /// The latest fork that has another state: its position, and that state.
    fn backtrack(&mut self) -> Option<(usize, M::State)> {
        loop {
            let Fork { place, state, others } = self.forks.pop()?;
            let mut others = others.unwrap_or_else(|| {
                let mut others = self.step(place, &state);
                deduplicate(&mut others);
                others.reverse();
                others.pop();
                self.bytes += others.iter().map(|other| self.size(other)).sum::<usize>();
                others
            });
            let Some(after) = others.pop() else {
                self.fail(place, state);
                continue;
            };
            self.bytes -= self.size(&after);
            self.forks.push(Fork { place, state, others: Some(others) });
            return Some((place, after));
        }
    }
}
