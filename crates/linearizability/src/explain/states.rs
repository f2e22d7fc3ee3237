//! The states of a model behind the values of its register.

use super::number;
use crate::engine::zones::{sees, writes};
use crate::hash::Map;
use crate::part::Part;
use crate::{Model, RegisterView};
use std::collections::{BTreeMap, BTreeSet};

/// The positions of operations in a part, from their indices in the history.
pub(super) fn places<M: Model>(part: &Part<'_, M>, indices: &[usize]) -> Vec<u32> {
    let places: Map<u32, u32> = part.indices.iter().copied().zip(0..).collect();
    indices.iter().map(|&index| places[&number(index)]).collect()
}

/// The state for each wanted value, if an order leads to it.
///
/// `order` is valid for the model and for its register, so each of its values is a state. Other
/// values follow by one more operation.
pub(super) fn of_register<M: Model>(
    (part, case): (&Part<'_, M>, Option<&M::State>),
    order: &[u32],
    view: &RegisterView,
    wanted: &BTreeSet<u32>,
) -> BTreeMap<u32, M::State> {
    let mut state = part.initial(case);
    let mut value = view.initial;
    let mut states = BTreeMap::from([(value, state.clone())]);
    let mut next = Vec::new();
    for &place in order {
        let operation = part.operations[place as usize];
        next.clear();
        part.model.step(&state, &operation.input, operation.output(), &mut next);
        let (Some(after), Some(written)) = (next.pop(), writes(view.steps[place as usize])) else {
            continue;
        };
        (state, value) = (after, written);
        if wanted.contains(&value) {
            states.entry(value).or_insert_with(|| state.clone());
        }
    }
    states.insert(value, state);
    for (operation, step) in part.operations.iter().zip(&view.steps) {
        // A read can show an unknown initial value.
        if let Some(value) = writes(*step).or_else(|| sees(*step))
            && wanted.contains(&value)
            && !states.contains_key(&value)
        {
            next.clear();
            for state in states.values() {
                part.model.step(state, &operation.input, operation.output(), &mut next);
            }
            states.extend(next.pop().map(|state| (value, state)));
        }
    }
    states
}
