//! Finds the first operation that has no valid place in any order.

use crate::engine::{Meter, Outcome};
use crate::part::{Engine, Part, sort_by_time};
use crate::{Budget, Model, Operation, Resource};

/// The completed operations of a part by time of return.
pub(super) fn returns<M: Model>(part: &Part<'_, M>) -> Vec<u32> {
    let operations = &part.operations;
    let completed = (0..).zip(operations).filter(|(_, operation)| !operation.is_pending());
    let mut returns: Vec<u32> = completed.map(|(place, _)| place).collect();
    sort_by_time(&mut returns, &|place| (operations[place as usize].returned(), 0));
    returns
}

/// The position of a contradiction among the returns of a part.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Position {
    /// This many returns have an order.
    pub(super) good: usize,
    /// This many have none. It is one more than `good`, unless the budget ran out.
    pub(super) bad: usize,
    /// The order for `good` returns.
    pub(super) longest: Vec<u32>,
    /// Operations that contradict each other before `bad` returns, if an engine knows them.
    pub(super) core: Vec<u32>,
}

/// Decides the first `length` returns with the calls before them.
fn decide_prefix<M: Model>(
    part: &Part<'_, M>,
    returns: &[u32],
    length: usize,
    meter: &mut Meter<'_>,
) -> Outcome {
    let Some(&last) = length.checked_sub(1).and_then(|last| returns.get(last)) else {
        return Outcome::Order(Vec::new());
    };
    let until = part.operations[last as usize].returned();
    let count = part.operations.partition_point(|operation| operation.call <= until);
    let mut is_open = vec![true; count];
    for &place in &returns[..length] {
        is_open[place as usize] = false;
    }
    let open: Vec<Operation<M::Input, M::Output>> = (0..count)
        .filter(|&place| is_open[place])
        .map(|place| Operation { completion: None, ..part.operations[place].clone() })
        .collect();
    let mut open = open.iter();
    let operations = (0..count)
        .map(|place| if is_open[place] { open.next() } else { Some(part.operations[place]) })
        .map(|operation| operation.expect("one for each open operation"))
        .collect();
    let prefix = Part { model: part.model, key: part.key.clone(), operations, indices: Vec::new() };
    prefix.decide(Engine::Auto, meter)
}

/// Finds the position of a contradiction, starting near `hint` returns. `core` contradicts itself
/// before that many.
pub(super) fn locate<M: Model>(
    part: &Part<'_, M>,
    returns: &[u32],
    hint: usize,
    core: Vec<u32>,
    budget: &Budget<'_>,
) -> Position {
    let mut meter = Meter::new(budget);
    let mut found = Position { good: 0, bad: returns.len(), longest: Vec::new(), core };
    // The lengths that the budget could not decide. They are one range, because every other length
    // between the bounds is tried only outside of it.
    let mut undecided: Option<(usize, usize)> = None;
    let mut stride = 1;
    let mut next = hint.clamp(1, found.bad) - 1;
    loop {
        let length = match undecided {
            None if found.good + 1 >= found.bad => return found,
            None => next.clamp(found.good + 1, found.bad - 1),
            Some((_, last)) if last + 1 < found.bad => usize::midpoint(last + 1, found.bad),
            Some((first, _)) if found.good + 1 < first => usize::midpoint(found.good, first),
            Some(_) => return found,
        };
        // One attempt must leave enough steps for the others.
        let attempt = |meter: &mut Meter<'_>| decide_prefix(part, returns, length, meter);
        let outcome = meter.within(meter.left() / 4, attempt);
        match outcome {
            Outcome::Impossible { core, .. } => {
                found.bad = length;
                if core.is_some() || length < hint {
                    found.core = core.unwrap_or_default();
                }
                undecided = undecided.filter(|range| range.1 < length);
                next = length.saturating_sub(stride);
            }
            Outcome::Order(order) => {
                (found.good, found.longest) = (length, order);
                undecided = undecided.filter(|range| range.0 > length);
                next = length + stride;
            }
            Outcome::Exhausted { resource: Resource::Time, .. } => return found,
            Outcome::Exhausted { .. } => {
                let (first, last) = undecided.unwrap_or((length, length));
                undecided = Some((first.min(length), last.max(length)));
            }
        }
        stride *= 2;
        // Binary search is fastest once the bounds are close.
        if found.bad - found.good <= stride {
            next = usize::midpoint(found.good, found.bad);
        }
    }
}
