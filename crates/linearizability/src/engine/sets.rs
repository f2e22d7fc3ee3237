//! Decides a set that only grows, in one pass.
//!
//! Reads must be ordered by inclusion. So each element has its place: after the last read without
//! it and before the first one with it. What remains is the order of time, and the latest call so
//! far decides it.

use super::problem::Problem;
use super::zones::{Core, Zones};
use crate::SetStep;

/// No read, or no operation.
const NONE: u32 = u32::MAX;

#[derive(Debug, Clone, Copy)]
struct Element {
    /// The add with the earliest call.
    add: u32,
    /// The place of the first read with the element.
    first_read: u32,
}

/// Decides `problem`, whose operations have these steps.
pub(crate) fn decide(problem: &Problem, steps: &[SetStep]) -> Zones {
    let (mut elements, is_exact) = elements(steps);
    let mut reads: Vec<(u32, &[u32])> = (0_u32..)
        .zip(steps)
        .filter_map(|(operation, step)| match step {
            SetStep::Read(elements) => Some((operation, &elements[..])),
            SetStep::Add(_) | SetStep::Nothing => None,
        })
        .collect();
    reads.sort_by_key(|(operation, elements)| (elements.len(), *operation));
    let places = match order_reads(&reads, &mut elements) {
        Ok(places) => places,
        Err(core) => return Zones::Impossible(core),
    };
    let read = |((operation, _), place): (&(u32, &[u32]), &u32)| (2 * place + 1, *operation);
    let mut order: Vec<(u32, u32)> = reads.iter().zip(&places).map(read).collect();
    for (operation, step) in (0_u32..).zip(steps) {
        let SetStep::Add(element) = step else { continue };
        let element = elements[*element as usize];
        if element.first_read != NONE && element.add == operation {
            order.push((2 * element.first_read, operation));
        } else if !problem.pending[operation as usize] {
            // No read shows it, so it is last.
            order.push((NONE, operation));
        }
    }
    order.sort_unstable();
    match keep_time(problem, &order) {
        None => Zones::Order(order.into_iter().map(|(_, operation)| operation).collect()),
        Some(_) if !is_exact => Zones::Undecided,
        Some([early, late]) => {
            // A read between two adds shows their order.
            let is_between = |place: u32| early.0 < place && place < late.0;
            let between = reads.iter().zip(&places).find(|(_, place)| is_between(2 * **place + 1));
            let mut core = vec![early.1, late.1];
            core.extend(between.map(|((operation, _), _)| *operation));
            Zones::Impossible(core)
        }
    }
}

/// The elements, and whether each of them has only one add.
fn elements(steps: &[SetStep]) -> (Vec<Element>, bool) {
    let mut elements: Vec<Element> = Vec::new();
    let mut is_exact = true;
    let blank = Element { add: NONE, first_read: NONE };
    for (operation, step) in (0_u32..).zip(steps) {
        let numbers = match step {
            SetStep::Add(element) => std::slice::from_ref(element),
            SetStep::Read(elements) => &elements[..],
            SetStep::Nothing => &[],
        };
        let count = numbers.iter().max().map_or(0, |last| *last as usize + 1);
        elements.resize(elements.len().max(count), blank);
        if let SetStep::Add(element) = step {
            let add = &mut elements[*element as usize].add;
            is_exact &= *add == NONE;
            *add = (*add).min(operation);
        }
    }
    (elements, is_exact)
}

/// Finds the place of each read, and the first read of each element. Equal reads have one place.
fn order_reads(reads: &[(u32, &[u32])], elements: &mut [Element]) -> Result<Vec<u32>, Core> {
    let mut places: Vec<u32> = Vec::with_capacity(reads.len());
    let mut before: Option<(u32, &[u32])> = None;
    for &(operation, read) in reads {
        let mut old = 0;
        for element in read {
            let element = elements[*element as usize];
            if element.add == NONE {
                return Err(vec![operation]);
            }
            old += usize::from(element.first_read != NONE);
        }
        let mut place = places.last().copied().unwrap_or(0);
        if let Some((other, smaller)) = before {
            if old < smaller.len() {
                return Err(vec![other, operation]);
            }
            place += u32::from(smaller.len() < read.len());
        }
        for element in read {
            let first = &mut elements[*element as usize].first_read;
            *first = place.min(*first);
        }
        before = Some((operation, read));
        places.push(place);
    }
    Ok(places)
}

/// The first operation that returned before the call of one with an earlier place, after that one.
/// Both have their places.
fn keep_time(problem: &Problem, order: &[(u32, u32)]) -> Option<[(u32, u32); 2]> {
    let mut latest: Option<(u32, u32)> = None;
    let mut group: Option<(u32, u32)> = None;
    let call = |it: (u32, u32)| problem.call[it.1 as usize];
    for &next in order {
        if group.is_some_and(|group| group.0 < next.0) {
            latest = [latest, group].into_iter().flatten().max_by_key(|it| call(*it));
            group = None;
        }
        if let Some(latest) = latest
            && problem.returned[next.1 as usize] < call(latest)
        {
            return Some([latest, next]);
        }
        if group.is_none_or(|group| call(group) < call(next)) {
            group = Some(next);
        }
    }
    None
}
