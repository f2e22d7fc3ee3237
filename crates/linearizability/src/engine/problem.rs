//! A part of a history, prepared for a search.

use crate::Operation;

/// The operations of one part by time of call, and their events in order.
#[derive(Debug, Clone, Default)]
pub(crate) struct Problem {
    /// The call times.
    pub(crate) call: Vec<i64>,
    /// The return times. `i64::MAX` for pending operations.
    pub(crate) returned: Vec<i64>,
    /// Whether each operation is pending.
    pub(crate) pending: Vec<bool>,
    /// Calls and returns in order. Equal times have the calls first, because intervals are closed.
    pub(crate) events: Vec<Event>,
    /// The number of completed operations.
    pub(crate) required: usize,
    /// The largest number of open operations. Pending ones stay open.
    pub(crate) open_max: usize,
}

/// A call or a return.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Event(u32);

impl Event {
    fn call(operation: u32) -> Self {
        Self(operation << 1)
    }

    fn returned(operation: u32) -> Self {
        Self(operation << 1 | 1)
    }

    /// The position of the operation in the problem.
    pub(crate) fn operation(self) -> usize {
        (self.0 >> 1) as usize
    }

    /// Whether this is a return.
    pub(crate) fn is_return(self) -> bool {
        self.0 & 1 == 1
    }
}

impl Problem {
    /// Prepares `operations`, which are sorted by time of call.
    pub(crate) fn new<I, O>(operations: &[&Operation<I, O>]) -> Self {
        Self::with_pending(operations, |place| operations[place].is_pending())
    }

    /// Like [`Problem::new`], but `is_pending` decides which operations are pending.
    pub(crate) fn with_pending<I, O>(
        operations: &[&Operation<I, O>],
        is_pending: impl Fn(usize) -> bool,
    ) -> Self {
        let mut problem = Self::default();
        for (place, operation) in operations.iter().enumerate() {
            let is_pending = is_pending(place);
            problem.call.push(operation.call);
            problem.returned.push(if is_pending { i64::MAX } else { operation.returned() });
            problem.pending.push(is_pending);
            problem.required += usize::from(!is_pending);
        }
        assert!(problem.call.is_sorted());
        let touched = problem.arrange();
        problem.order_processes(operations, &touched);
        problem
    }

    /// Separates the last call at each time from earlier returns of its process at that time.
    ///
    /// Times cannot express this for two calls at one time without a false order between their
    /// processes. So the other calls stay concurrent with all returns.
    fn order_processes<I, O>(&mut self, operations: &[&Operation<I, O>], touched: &[usize]) {
        let mut pairs = Vec::new();
        for &place in touched {
            let call = self.events[place].operation();
            let returns = self.events[place + 1..].iter().take_while(|event| {
                event.is_return() && self.returned[event.operation()] == self.call[call]
            });
            let earlier = returns.map(|event| event.operation());
            let earlier = earlier.filter(|&other| operations[other].precedes(operations[call]));
            pairs.extend(earlier.map(|other| (other, call)));
        }
        if pairs.is_empty() {
            return;
        }
        // Each time becomes an even one for calls and an odd one for returns.
        let (mut last, mut now) = (i64::MIN, 0);
        for event in &self.events {
            let times = if event.is_return() { &mut self.returned } else { &mut self.call };
            let time = &mut times[event.operation()];
            if last < *time {
                (last, now) = (*time, now + 2);
            }
            *time = now + i64::from(event.is_return());
        }
        for (earlier, later) in pairs {
            self.returned[earlier] &= !1;
            self.call[later] |= 1;
        }
        self.events.clear();
        self.arrange();
    }

    /// Fills `events`. Returns the places of calls that have the time of a return.
    fn arrange(&mut self) -> Vec<usize> {
        let mut touched = Vec::new();
        let mut returns: Vec<(i64, u32)> = (0_u32..)
            .zip(&self.returned)
            .filter(|&(operation, _)| !self.pending[operation as usize])
            .map(|(operation, &at)| (at, operation))
            .collect();
        returns.sort_unstable();
        self.events.reserve_exact(self.call.len() + returns.len());
        let mut open = 0;
        let mut returns = returns.into_iter().peekable();
        for (operation, &call) in (0_u32..).zip(&self.call) {
            while let Some((_, earlier)) = returns.next_if(|&(at, _)| at < call) {
                self.events.push(Event::returned(earlier));
                open -= 1;
            }
            if returns.peek().is_some_and(|&(at, _)| at == call) {
                touched.push(self.events.len());
            }
            self.events.push(Event::call(operation));
            open += 1;
            self.open_max = self.open_max.max(open);
        }
        self.events.extend(returns.map(|(_, operation)| Event::returned(operation)));
        touched
    }

    /// The position of the first event at this time or later.
    pub(crate) fn position(&self, time: i64) -> usize {
        self.events.partition_point(|event| {
            let times = if event.is_return() { &self.returned } else { &self.call };
            times[event.operation()] < time
        })
    }

    /// The number of operations.
    pub(crate) fn len(&self) -> usize {
        self.call.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Completion;

    #[test]
    fn calls_come_before_the_returns_of_the_same_moment() {
        let operation = |process, call, at: Option<i64>| Operation {
            id: process,
            process,
            call,
            input: (),
            completion: at.map(|at| Completion { at, output: () }),
        };
        let operations =
            [operation(0, 0, Some(5)), operation(1, 1, None), operation(2, 5, Some(5))];
        let problem = Problem::new(&operations.iter().collect::<Vec<_>>());
        let events: Vec<(usize, bool)> =
            problem.events.iter().map(|event| (event.operation(), event.is_return())).collect();
        assert_eq!(events, [(0, false), (1, false), (2, false), (0, true), (2, true)]);
        assert_eq!(problem.required, 2);
    }
}
