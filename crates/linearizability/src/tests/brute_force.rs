//! Tries all orders without any reduction. It uses only the model of the crate.

use crate::{History, Model, Operation};

/// Whether any order explains the history.
pub(crate) fn is_linearizable<M: Model>(model: &M, history: &History<M::Input, M::Output>) -> bool {
    let mut keys: Vec<M::Key> =
        history.operations().iter().map(|operation| model.key(&operation.input)).collect();
    keys.sort();
    keys.dedup();
    keys.iter().all(|key| {
        let mut left: Vec<&Operation<M::Input, M::Output>> = history
            .operations()
            .iter()
            .filter(|operation| model.key(&operation.input) == *key)
            .collect();
        any_order(model, &model.initial(key), &mut left)
    })
}

/// Whether the operations at `kept` have no order, even if each other operation of their key may be
/// left out.
pub(crate) fn contradict<M: Model>(
    model: &M,
    history: &History<M::Input, M::Output>,
    kept: &[usize],
) -> bool {
    let operations = history.operations();
    let key = model.key(&operations[kept[0]].input);
    let left: Vec<Selected<'_, M>> = (0..operations.len())
        .map(|index| (&operations[index], kept.contains(&index) && !operations[index].is_pending()))
        .filter(|(operation, _)| model.key(&operation.input) == key)
        .collect();
    !any_selection(model, &model.initial(&key), &left)
}

/// An operation, and whether it is required.
type Selected<'a, M> = (&'a Operation<<M as Model>::Input, <M as Model>::Output>, bool);

/// Whether some order has all required operations, and any others.
fn any_selection<M: Model>(model: &M, state: &M::State, left: &[Selected<'_, M>]) -> bool {
    left.iter().all(|(_, required)| !required)
        || left.iter().any(|&(chosen, _)| {
            let is_late =
                |(other, _): &Selected<'_, M>| other.id == chosen.id || other.precedes(chosen);
            let (late, rest): (Vec<_>, Vec<_>) = left.iter().copied().partition(is_late);
            let mut next = Vec::new();
            model.step(state, &chosen.input, chosen.output(), &mut next);
            late.iter().all(|(other, required)| other.id == chosen.id || !required)
                && next.iter().any(|after| any_selection(model, after, &rest))
        })
}

fn any_order<M: Model>(
    model: &M,
    state: &M::State,
    left: &mut Vec<&Operation<M::Input, M::Output>>,
) -> bool {
    if left.iter().all(|operation| operation.is_pending()) {
        return true;
    }
    for index in 0..left.len() {
        let operation = left[index];
        if left.iter().any(|other| other.precedes(operation)) {
            continue;
        }
        let mut next = Vec::new();
        model.step(state, &operation.input, operation.output(), &mut next);
        left.remove(index);
        let found = next.iter().any(|after| any_order(model, after, left));
        left.insert(index, operation);
        if found {
            return true;
        }
    }
    false
}
