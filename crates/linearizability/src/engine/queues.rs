//! Decides a first-in-first-out queue by sorting (Henzinger, Sezgin and Vafeiadis 2013).
//!
//! Each value has an interval for its enqueue and one for its dequeue. Value `x` must come before
//! `y` if its enqueue returned before that of `y` was called, or likewise for their dequeues. Every
//! contradiction involves only two values, so a greedy order decides. Concurrent enqueues stay
//! unordered until a dequeue needs their order.
//!
//! Extensions: a dequeue that found the queue empty separates the values into earlier and later
//! ones. A pending dequeue may have removed a value that blocks others. With repeated values, the
//! dequeue of each one is a guess, which can prove an order but not a contradiction.

use super::problem::Problem;
use super::zones::{Core, Zones};
use crate::QueueStep;
use crate::hash::ByValue;
use std::collections::VecDeque;

/// `NEVER` is the time of an event that does not happen. `LATE` is the time of an event that may
/// happen at any later time.
const NEVER: i64 = i64::MAX;
const LATE: i64 = i64::MAX - 1;

/// A value in the queue.
#[derive(Debug, Clone, Copy)]
struct Item {
    enqueue: u32,
    dequeue: Option<u32>,
    /// The interval of the enqueue. It ends before the dequeue returns.
    enqueued: (i64, i64),
    /// The interval of the dequeue. It begins after the call of the enqueue.
    dequeued: (i64, i64),
    /// Whether the value was enqueued once, so that the dequeue is certain.
    is_unique: bool,
}

/// The enqueues of one value.
#[derive(Debug, Clone, Copy, Default)]
struct Enqueues {
    count: u32,
    /// The first one that has no dequeue yet.
    next: Option<u32>,
}

/// The operations of a queue.
#[derive(Debug, Default)]
struct Operations {
    items: Vec<Item>,
    /// Dequeues that found nothing, by call.
    empties: Vec<u32>,
    /// Pending dequeues, by call.
    pending: Vec<u32>,
    /// Whether each value was enqueued once.
    is_exact: bool,
}

/// Decides `problem`, whose operations have these steps.
pub(crate) fn decide(problem: &Problem, steps: &[QueueStep]) -> Zones {
    let sorted = Operations::new(problem, steps).and_then(|mut operations| {
        let is_exact = operations.is_exact;
        if !is_exact {
            // Unique values can prove a contradiction, whatever the repeated ones do.
            let is_certain = |item: &&Item| item.is_unique && item.dequeue.is_some();
            let items: Vec<Item> = operations.items.iter().filter(is_certain).copied().collect();
            sort(&items)?;
        }
        let order = operations.remove_blockers(problem).and_then(|()| operations.arrange(problem));
        order.map_err(|core| core.filter(|_| is_exact))
    });
    match sorted {
        Ok(order) if holds(problem, steps, &order) => Zones::Order(order),
        Err(Some(core)) => Zones::Impossible(core),
        Ok(_) | Err(None) => Zones::Undecided,
    }
}

impl Operations {
    /// Finds the dequeue of each value. An error without operations means that a guess failed.
    fn new(problem: &Problem, steps: &[QueueStep]) -> Result<Self, Option<Core>> {
        let mut operations = Self { is_exact: true, ..Self::default() };
        let mut enqueues: ByValue<Enqueues> = ByValue::new(steps.len());
        // For each enqueue, the next one of the same value.
        let mut later = vec![None; problem.len()];
        for (operation, step) in steps.iter().enumerate().rev() {
            if let QueueStep::Enqueue(value) = step {
                let same = enqueues.of(*value);
                let number = u32::try_from(operation).expect("a history is indexed in 31 bits");
                later[operation] = same.next.replace(number);
                same.count += 1;
                operations.is_exact &= same.count == 1;
            }
        }
        let mut dequeue_of = vec![None; problem.len()];
        for (operation, step) in (0_u32..).zip(steps) {
            match step {
                QueueStep::Dequeue(value) => {
                    let next = &mut enqueues.of(*value).next;
                    let Some(enqueue) = *next else {
                        // There are more dequeues of this value than enqueues.
                        let is_same = |other: &u32| steps[*other as usize] == *step;
                        return Err(Some((0..=operation).filter(is_same).collect()));
                    };
                    *next = later[enqueue as usize];
                    dequeue_of[enqueue as usize] = Some(operation);
                }
                QueueStep::Empty => operations.empties.push(operation),
                QueueStep::Unknown => operations.pending.push(operation),
                QueueStep::Enqueue(_) => {}
            }
        }
        for (enqueue, step) in (0_u32..).zip(steps) {
            let (index, dequeue) = (enqueue as usize, dequeue_of[enqueue as usize]);
            if !matches!(step, QueueStep::Enqueue(_)) || problem.pending[index] && dequeue.is_none()
            {
                continue;
            }
            let is_unique =
                matches!(step, QueueStep::Enqueue(value) if enqueues.of(*value).count == 1);
            let (call, returned) = (problem.call[index], problem.returned[index]);
            let dequeued = dequeue.map_or((NEVER, NEVER), |dequeue| {
                let dequeue = dequeue as usize;
                (problem.call[dequeue].max(call), problem.returned[dequeue])
            });
            if call > dequeued.1 {
                let core = dequeue.into_iter().chain([enqueue]).collect();
                return Err(is_unique.then_some(core));
            }
            let enqueued = (call, returned.min(dequeued.1));
            operations.items.push(Item { enqueue, dequeue, enqueued, dequeued, is_unique });
        }
        operations.items.sort_by_key(|item| (item.enqueued.1, item.enqueue));
        Ok(operations)
    }

    /// Lets pending dequeues remove the values that would block others.
    fn remove_blockers(&mut self, problem: &Problem) -> Result<(), Option<Core>> {
        // For each call of an enqueue or of an empty dequeue: the earliest time at which everything
        // before it must be gone, and the operations that require it.
        let required = self.items.iter().filter_map(|item| {
            let dequeue = item.dequeue?;
            Some((item.enqueued.0, item.dequeued.1, [item.enqueue, dequeue]))
        });
        let empties = self.empties.iter().map(|&empty| {
            let index = empty as usize;
            (problem.call[index], problem.returned[index], [empty, empty])
        });
        let mut deadlines: Vec<(i64, i64, [u32; 2])> = required.chain(empties).collect();
        deadlines.sort_unstable();
        for place in (1..deadlines.len()).rev() {
            let (later, by) = (deadlines[place].1, deadlines[place].2);
            if later < deadlines[place - 1].1 {
                (deadlines[place - 1].1, deadlines[place - 1].2) = (later, by);
            }
        }
        let mut blockers: Vec<(i64, usize, [u32; 2])> = Vec::new();
        for (place, item) in self.items.iter().enumerate() {
            let next = deadlines.partition_point(|deadline| deadline.0 <= item.enqueued.1);
            if let (None, Some(&(_, deadline, by))) = (item.dequeue, deadlines.get(next)) {
                blockers.push((deadline, place, by));
            }
        }
        blockers.sort_unstable();
        let mut pending = self.pending.iter();
        for (count, &(deadline, place, _)) in blockers.iter().enumerate() {
            let dequeue =
                pending.next().filter(|&&dequeue| problem.call[dequeue as usize] <= deadline);
            let Some(&dequeue) = dequeue else {
                let mut core: Core = blockers[..=count]
                    .iter()
                    .flat_map(|&(_, place, by)| [self.items[place].enqueue, by[0], by[1]])
                    .collect();
                core.sort_unstable();
                core.dedup();
                return Err(Some(core));
            };
            let item = &mut self.items[place];
            item.dequeue = Some(dequeue);
            item.dequeued = (problem.call[dequeue as usize].max(item.enqueued.0), LATE);
        }
        Ok(())
    }

    /// Orders all operations.
    fn arrange(&self, problem: &Problem) -> Result<Vec<u32>, Option<Core>> {
        let mut order = Vec::with_capacity(problem.len());
        let (mut start, mut now) = (0, i64::MIN);
        // The latest call of a dequeue among the values before `end`.
        let (mut end, mut latest) = (0, i64::MIN);
        for &empty in &self.empties {
            let (call, returned) = (problem.call[empty as usize], problem.returned[empty as usize]);
            // If a value is gone before this operation, so are those that were enqueued before its
            // dequeue was called.
            while let Some(item) = self.items.get(end)
                && item.enqueued.1 < latest.max(call)
            {
                latest = latest.max(item.dequeued.0);
                end += 1;
            }
            if latest > returned {
                // A pending dequeue may have removed another value.
                let is_certain = self.pending.is_empty();
                return Err(is_certain.then(|| self.cover(empty, call, returned)));
            }
            if start < end {
                now = now.max(merge(&sort(&self.items[start..end])?, now, &mut order));
                start = end;
            }
            now = now.max(call);
            order.push(empty);
        }
        merge(&sort(&self.items[start..])?, now, &mut order);
        Ok(order)
    }

    /// Values that together were in the queue during the whole interval of an empty dequeue.
    fn cover(&self, empty: u32, call: i64, returned: i64) -> Core {
        let mut core = vec![empty];
        let mut covered = call;
        let mut items = self.items.iter().peekable();
        while covered <= returned {
            // The values of earlier rounds are gone before `covered`.
            let present = std::iter::from_fn(|| items.next_if(|item| item.enqueued.1 < covered));
            let Some(item) = present.max_by_key(|item| item.dequeued.0) else {
                break;
            };
            if item.dequeued.0 <= covered {
                break;
            }
            covered = item.dequeued.0;
            core.push(item.enqueue);
            core.extend(item.dequeue);
        }
        core.sort_unstable();
        core
    }
}

/// Sorts values so that each one may come before all later ones.
fn sort(items: &[Item]) -> Result<Vec<Item>, Option<Core>> {
    let by = |key: fn(&Item) -> i64| {
        let mut places: Vec<usize> = (0..items.len()).collect();
        places.sort_by_key(|&place| key(&items[place]));
        places
    };
    let enqueue_calls = by(|item| item.enqueued.0);
    let dequeue_calls = by(|item| item.dequeued.0);
    let enqueue_returns = by(|item| item.enqueued.1);
    let dequeue_returns = by(|item| item.dequeued.1);
    let mut is_sorted = vec![false; items.len()];
    // A value is ready when no remaining enqueue and no remaining dequeue must come before its own.
    let mut conditions = vec![0_u8; items.len()];
    let (mut enqueues, mut dequeues) = (0, 0);
    let (mut first, mut second) = (0, 0);
    let mut ready = VecDeque::new();
    let mut sorted = Vec::with_capacity(items.len());
    while sorted.len() < items.len() {
        while is_sorted[enqueue_returns[first]] {
            first += 1;
        }
        while is_sorted[dequeue_returns[second]] {
            second += 1;
        }
        let (early, late) = (enqueue_returns[first], dequeue_returns[second]);
        let mut allow = |place: usize| {
            conditions[place] += 1;
            if conditions[place] == 2 {
                ready.push_back(place);
            }
        };
        while let Some(&place) = enqueue_calls.get(enqueues)
            && items[place].enqueued.0 <= items[early].enqueued.1
        {
            allow(place);
            enqueues += 1;
        }
        while let Some(&place) = dequeue_calls.get(dequeues)
            && items[place].dequeued.0 <= items[late].dequeued.1
        {
            allow(place);
            dequeues += 1;
        }
        let Some(place) = ready.pop_front() else {
            // The first value was enqueued first, and the second one was dequeued first.
            let pair = [items[early], items[late]];
            let mut core: Core =
                pair.iter().flat_map(|item| [Some(item.enqueue), item.dequeue]).flatten().collect();
            core.sort_unstable();
            return Err(Some(core));
        };
        is_sorted[place] = true;
        sorted.push(items[place]);
    }
    Ok(sorted)
}

/// Appends the enqueues and dequeues of sorted values, each as early as possible after `now`.
/// Returns the time of the last one.
fn merge(items: &[Item], now: i64, order: &mut Vec<u32>) -> i64 {
    let mut last = now;
    let enqueues = items.iter().map(|item| {
        last = last.max(item.enqueued.0);
        (last, item.enqueue)
    });
    let enqueues: Vec<(i64, u32)> = enqueues.collect();
    let mut next = enqueues.iter().peekable();
    let mut dequeued = now;
    for (item, &(enqueued, _)) in items.iter().zip(&enqueues) {
        let Some(dequeue) = item.dequeue else { continue };
        dequeued = dequeued.max(item.dequeued.0).max(enqueued);
        while let Some(&(_, enqueue)) = next.next_if(|(at, _)| *at <= dequeued) {
            order.push(enqueue);
        }
        order.push(dequeue);
    }
    order.extend(next.map(|&(_, enqueue)| enqueue));
    last.max(dequeued)
}

/// Whether the order preserves real time and explains every result.
fn holds(problem: &Problem, steps: &[QueueStep], order: &[u32]) -> bool {
    let mut queue = VecDeque::new();
    let mut latest = i64::MIN;
    let mut required = problem.required;
    for &operation in order {
        let index = operation as usize;
        if problem.returned[index] < latest {
            return false;
        }
        latest = latest.max(problem.call[index]);
        required -= usize::from(!problem.pending[index]);
        let fits = match steps[index] {
            QueueStep::Enqueue(value) => {
                queue.push_back(value);
                true
            }
            QueueStep::Dequeue(value) => queue.pop_front() == Some(value),
            QueueStep::Empty => queue.is_empty(),
            QueueStep::Unknown => queue.pop_front().is_some(),
        };
        if !fits {
            return false;
        }
    }
    required == 0
}
