//! Decides a stack with unique values without a search (Abdulla and others 2025).
//!
//! A value is certainly on the stack from the return of its push to the call of its pop. These
//! intervals form *runs* without a hole. The stack is never empty during a run, so one value is at
//! its bottom all the time: any whose push can come first and whose pop can come last. Without that
//! value, the run falls apart into smaller ones.
//!
//! Extensions: a pop that found nothing needs a hole between runs, and so does the push of a value
//! that is never popped. If there is no such hole, a pending pop must have removed the value. Which
//! pop did is a guess, which can prove an order but not a contradiction.
//!
//! Times are positions of events, and gap `g` lies between event `g` and the next one.

mod coverage;

use super::problem::Problem;
use super::zones::{Core, Zones};
use crate::QueueStep;
use crate::hash::ByValue;
use coverage::Coverage;

/// The number of guesses about pending pops. Each guess can leave further values without a hole.
const ROUNDS_MAX: usize = 8;

/// The largest number of operations that are reported as a contradiction.
const CORE_MAX: usize = 14;

/// An operation with the positions of its call and its return.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Span {
    call: usize,
    returned: usize,
    operation: u32,
}

/// A value with its push and its pop.
#[derive(Debug, Clone, Copy)]
struct Item {
    push: Span,
    pop: Span,
}

/// The order of operations within one gap.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Turn {
    /// A pop that ends a run. The bottom value is found first, and popped last.
    Pop(std::cmp::Reverse<usize>),
    Empty,
    /// A push directly before its pop, that pop, or the push of a value that stays.
    Alone(usize),
    /// A push that begins a run.
    Push(usize),
}

/// The gap and the turn of each operation.
type Places = Vec<(usize, Turn, u32)>;

/// The operations of a stack.
#[derive(Debug, Default)]
struct Operations {
    /// The values that completed pops returned.
    items: Vec<Item>,
    /// The completed pushes of all other values.
    unpopped: Vec<Span>,
    empties: Vec<Span>,
    /// Pending pops, by call.
    pending: Vec<Span>,
    gaps: usize,
}

/// Decides `problem`, whose operations have these steps.
pub(crate) fn decide(problem: &Problem, steps: &[QueueStep]) -> Zones {
    let order = Operations::new(problem, steps).and_then(Operations::order);
    match order {
        Ok(order) => Zones::Order(order),
        Err(Some(core)) if core.len() <= CORE_MAX => Zones::Impossible(core),
        Err(Some(_)) => Zones::Impossible(Core::new()),
        Err(None) => Zones::Undecided,
    }
}

impl Operations {
    /// Finds the pop of each value. An error without operations means that values repeat.
    fn new(problem: &Problem, steps: &[QueueStep]) -> Result<Self, Option<Core>> {
        let blank = |operation| Span { call: 0, returned: usize::MAX, operation };
        let mut spans: Vec<Span> = (0..).take(problem.len()).map(blank).collect();
        for (position, event) in problem.events.iter().enumerate() {
            let span = &mut spans[event.operation()];
            *if event.is_return() { &mut span.returned } else { &mut span.call } = position;
        }
        // The push and the pop of each value.
        let mut values: ByValue<(Option<u32>, Option<u32>)> = ByValue::new(steps.len());
        for (operation, step) in (0..).zip(steps) {
            if let QueueStep::Enqueue(value) = step
                && values.of(*value).0.replace(operation).is_some()
            {
                return Err(None);
            }
        }
        let mut operations = Self { gaps: problem.events.len() + 1, ..Self::default() };
        for (&span, step) in spans.iter().zip(steps) {
            match step {
                QueueStep::Dequeue(value) => {
                    let (push, pop) = values.of(*value);
                    let push = spans[push.ok_or_else(|| vec![span.operation])? as usize];
                    if pop.is_some() || span.returned < push.call {
                        let core = [push.operation, span.operation].into_iter().chain(*pop);
                        return Err(Some(core.collect()));
                    }
                    *pop = Some(span.operation);
                    operations.items.push(Item { push, pop: span });
                }
                QueueStep::Empty => operations.empties.push(span),
                QueueStep::Unknown => operations.pending.push(span),
                QueueStep::Enqueue(_) => {}
            }
        }
        let is_unpopped = |(span, step): &(&Span, &QueueStep)| {
            span.returned != usize::MAX
                && matches!(step, QueueStep::Enqueue(value) if values.of(*value).1.is_none())
        };
        operations.unpopped = spans.iter().zip(steps).filter(is_unpopped).map(|it| *it.0).collect();
        Ok(operations)
    }

    /// Orders all operations. An error without operations means that a guess failed.
    fn order(mut self) -> Result<Vec<u32>, Option<Core>> {
        let mut removed: Vec<Span> = Vec::new();
        for round in 0..ROUNDS_MAX {
            let is_certain = round == 0;
            let items = [&self.items[..], &self.remove(&mut removed)].concat();
            let (mut places, blockers) =
                self.arrange(&items).map_err(|core| is_certain.then_some(core))?;
            if blockers.is_empty() {
                places.sort_unstable();
                return Ok(places.into_iter().map(|(_, _, operation)| operation).collect());
            }
            if removed.len() + blockers.len() > self.pending.len() {
                return Err(is_certain.then(Core::new));
            }
            if is_certain {
                // No guess is better than the earliest pending pop for all values.
                let best = blockers.iter().map(|&push| Item { push, pop: self.pending[0] });
                let items: Vec<Item> = self.items.iter().copied().chain(best).collect();
                self.arrange(&items).map_err(|_| Core::new())?;
            }
            self.unpopped.retain(|push| blockers.binary_search(push).is_err());
            removed.extend(blockers);
        }
        Err(None)
    }

    /// Guesses which pending pop removed each of these values: a pop takes the latest value that
    /// waits for one, or else the next value that is pushed.
    fn remove(&self, pushes: &mut [Span]) -> Vec<Item> {
        pushes.sort_unstable_by_key(|push| push.returned);
        let mut pushes = pushes.iter().copied().peekable();
        let mut waiting = Vec::new();
        let item = |&pop: &Span| {
            waiting.extend(std::iter::from_fn(|| pushes.next_if(|push| push.returned < pop.call)));
            Some(Item { push: waiting.pop().or_else(|| pushes.next())?, pop })
        };
        self.pending.iter().map_while(item).collect()
    }

    /// Places `items`, the empty pops and the values that stay. Also returns the pushes of values
    /// that cannot stay, by call.
    fn arrange(&self, items: &[Item]) -> Result<(Places, Vec<Span>), Core> {
        let mut places = Places::with_capacity(2 * items.len());
        let mut lasting = Vec::with_capacity(items.len());
        for &Item { push, pop } in items {
            if push.returned < pop.call {
                lasting.push(Item { push, pop });
                continue;
            }
            for span in [push, pop] {
                places.push((push.call.max(pop.call), Turn::Alone(places.len()), span.operation));
            }
        }
        let ranges = lasting.iter().map(|item| item.push.returned..item.pop.call);
        let mut coverage = Coverage::new(self.gaps, ranges);
        let mut last_empty = 0;
        for empty in &self.empties {
            let gap = coverage.next_hole(empty.call);
            if gap >= empty.returned {
                let covers = |it: &&Item| it.push.returned < gap && empty.call < it.pop.call;
                let mut core = core_of(lasting.iter().filter(covers));
                core.push(empty.operation);
                return Err(core);
            }
            last_empty = last_empty.max(gap);
            places.push((gap, Turn::Empty, empty.operation));
        }
        let mut blockers = Vec::new();
        for push in &self.unpopped {
            match coverage.next_hole(push.call.max(last_empty)) {
                gap if gap < push.returned => {
                    places.push((gap, Turn::Alone(places.len()), push.operation));
                }
                _ => blockers.push(*push),
            }
        }
        nest(lasting, &mut coverage, &mut places)?;
        Ok((places, blockers))
    }
}

/// Removes the bottom value of the first run until no run is left.
fn nest(mut items: Vec<Item>, coverage: &mut Coverage, places: &mut Places) -> Result<(), Core> {
    items.sort_unstable_by_key(|item| item.push.call);
    let mut waiting = items.iter().peekable();
    // The remaining values whose pushes are open at the beginning of the first run.
    let mut open: Vec<&Item> = Vec::new();
    loop {
        let mut begin = open.iter().map(|item| item.push.returned).min().unwrap_or(usize::MAX);
        while let Some(item) = waiting.next_if(|item| item.push.call < begin) {
            begin = begin.min(item.push.returned);
            open.push(item);
        }
        if open.is_empty() {
            return Ok(());
        }
        let end = coverage.next_hole(begin);
        let is_in_run = |item: &&Item| item.push.returned < end;
        let is_bottom = |item: &&Item| is_in_run(item) && end < item.pop.returned;
        let Some(place) = open.iter().position(is_bottom) else {
            return Err(core_of(open.into_iter().chain(waiting).filter(is_in_run)));
        };
        let Item { push, pop } = open.swap_remove(place);
        coverage.remove(push.returned..pop.call);
        places.push((begin - 1, Turn::Push(places.len()), push.operation));
        places.push((end, Turn::Pop(std::cmp::Reverse(places.len())), pop.operation));
    }
}

fn core_of<'a>(items: impl Iterator<Item = &'a Item>) -> Core {
    items.flat_map(|item| [item.push.operation, item.pop.operation]).collect()
}
