//! Registers whose initial value is unknown.

use super::{Zones, sees, writes};
use crate::engine::problem::Problem;
use crate::hash::Map;
use crate::{RegisterStep, RegisterView};

/// The initial values that are worth trying: if any value leads to an order, one of these does.
///
/// The first of several is a value that no operation has. The others are those that an operation
/// may have seen before any other one saw or replaced the initial value.
pub(crate) fn values(problem: &Problem, view: &RegisterView) -> Vec<u32> {
    if view.initial != RegisterView::UNKNOWN {
        return vec![view.initial];
    }
    let early = called_before(problem, view, |step| sees(step).or_else(|| writes(step)).is_some());
    let mut values = vec![view.values];
    // For each of these values, the earliest return of an operation that saw it.
    let mut seen: Map<u32, i64> = Map::default();
    for (step, &returned) in view.steps[..early].iter().zip(&problem.returned) {
        if let Some(value) = sees(*step) {
            values.extend((!seen.contains_key(&value)).then_some(value));
            let earliest = seen.entry(value).or_insert(returned);
            *earliest = returned.min(*earliest);
        }
    }
    for (step, &call) in view.steps.iter().zip(&problem.call) {
        if let Some(value) = writes(*step)
            && seen.get(&value).is_some_and(|returned| call <= *returned)
        {
            seen.remove(&value);
        }
    }
    // A value that was seen before any write of it must be the initial one.
    let is_certain = |value: &&u32| seen.get(*value).is_some_and(|returned| *returned < i64::MAX);
    match values.iter().find(is_certain) {
        Some(&value) => vec![value],
        None => values,
    }
}

/// Decides `problem` for all `values`. It uses the initial value of `view` as scratch space.
pub(crate) fn decide(problem: &Problem, view: &mut RegisterView, values: &[u32]) -> Zones {
    view.initial = values[0];
    let mut verdict = super::decide(problem, view);
    if values.len() == 1 || matches!(verdict, Zones::Order(_) | Zones::Undecided) {
        return verdict;
    }
    if let refuted @ Zones::Impossible(_) = super::decide(problem, &relax(problem, view, values)) {
        return refuted;
    }
    for &value in &values[1..] {
        view.initial = value;
        match super::decide(problem, view) {
            order @ Zones::Order(_) => return order,
            Zones::Impossible(_) => {}
            Zones::Undecided => verdict = Zones::Undecided,
        }
    }
    verdict
}

/// A register in which no operation needs one of `values` while the initial value may be there. If
/// that register has no order, no initial value helps.
fn relax(problem: &Problem, view: &RegisterView, values: &[u32]) -> RegisterView {
    let early = called_before(problem, view, |step| writes(step).is_some());
    let mut values = values.to_vec();
    values.sort_unstable();
    let mut relaxed = view.clone();
    for step in &mut relaxed.steps[..early] {
        if sees(*step).is_some_and(|value| values.binary_search(&value).is_ok()) {
            *step = writes(*step).map_or(RegisterStep::Nothing, RegisterStep::Write);
        }
    }
    relaxed
}

/// The number of operations that are called before the first one with such a step returns.
fn called_before(
    problem: &Problem,
    view: &RegisterView,
    is_such: impl Fn(RegisterStep) -> bool,
) -> usize {
    let mut returns = problem.events.iter().filter(|event| event.is_return());
    let first = returns.find(|event| is_such(view.steps[event.operation()]));
    let time = first.map_or(i64::MAX, |event| problem.returned[event.operation()]);
    problem.call.partition_point(|&call| call <= time)
}
