//! The event queue: ordered by time, and by insertion at equal times.
//!
//! Virtual time does not tick. To advance it, the event loop pops an entry and jumps
//! to its time. The sequence number keeps ties independent of the heap's layout and of the events'
//! contents.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::time::Time;

/// A priority queue, ordered by time and then by insertion.
///
/// Invariant: no entry is older than the last one removed.
#[derive(Clone, Debug)]
pub struct Queue<T> {
    /// Each event with its time, and the number of earlier insertions.
    heap: BinaryHeap<Reverse<(Time, u64, T)>>,
    sequence: u64,
    /// The time of the last entry that was removed.
    now: Time,
}

impl<T: Ord> Default for Queue<T> {
    fn default() -> Self {
        Self { heap: BinaryHeap::new(), sequence: 0, now: Time::ZERO }
    }
}

impl<T: Ord> Queue<T> {
    /// The number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.heap.len()
    }

    /// Whether the queue is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.heap.is_empty()
    }

    /// Schedules `event` at `time`. Ties pop in insertion order.
    ///
    /// # Panics
    /// If `time` is before the last entry removed.
    pub fn push(&mut self, time: Time, event: T) {
        assert!(time >= self.now);
        self.heap.push(Reverse((time, self.sequence, event)));
        self.sequence += 1;
    }

    /// Removes the next entry if its time is at most `limit`.
    pub fn pop_until(&mut self, limit: Time) -> Option<(Time, T)> {
        let Reverse((next, ..)) = self.heap.peek()?;
        if *next > limit {
            return None;
        }

        let Reverse((time, _, event)) = self.heap.pop()?;
        self.now = time;
        Some((time, event))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;
    use crate::engine::{Seed, Span};

    /// The reference implementation: a sorted list.
    #[derive(Default)]
    struct Model(VecDeque<(Time, u32)>);

    impl Model {
        fn push(&mut self, time: Time, event: u32) {
            self.0.insert(self.0.partition_point(|(other, _)| *other <= time), (time, event));
        }

        fn pop_until(&mut self, limit: Time) -> Option<(Time, u32)> {
            self.0.front().filter(|(time, _)| *time <= limit)?;
            self.0.pop_front()
        }
    }

    /// Entries are up to hours ahead, and limits fall between them and far beyond.
    #[test]
    fn queue_orders_like_a_sorted_list() {
        for seed in 0..200 {
            let mut queue = Queue::default();
            let mut stream = Seed::new(seed).stream("queue");
            let mut model = Model::default();
            let mut now = Time::ZERO;
            let reach = stream.magnitude(1, 1 << 45);
            for event in 0..2_000 {
                if stream.chance_ppm(550_000) {
                    let distance = stream.within(0, 45).min(reach.ilog2().into());
                    let distance = Span::from_ns(stream.below(1 << distance));
                    queue.push(now.plus(distance), event);
                    model.push(now.plus(distance), event);
                } else {
                    let limit = now.plus(Span::from_ns(stream.magnitude(1, reach)));
                    for _ in 0..stream.below(4) {
                        let expected = model.pop_until(limit);
                        assert_eq!(queue.pop_until(limit), expected, "seed {seed} thing {event}");
                        now = expected.map_or(now, |(time, _)| time);
                    }
                    if model.0.front().is_none_or(|(time, _)| *time > limit) {
                        now = limit;
                    }
                }
                assert_eq!(queue.len(), model.0.len());
            }
            while let Some(expected) = model.pop_until(Time::MAX) {
                assert_eq!(queue.pop_until(Time::MAX), Some(expected), "seed {seed}");
            }
            assert!(queue.is_empty());
        }
    }

    #[test]
    fn queue_accepts_the_maximum_time() {
        let mut queue = Queue::default();
        queue.push(Time::MAX, 'z');
        queue.push(Time::from_ns(5), 'a');
        queue.push(Time::MAX, 'y');
        assert_eq!(queue.pop_until(Time::from_ns(4)), None);
        assert_eq!(queue.pop_until(Time::MAX), Some((Time::from_ns(5), 'a')));
        assert_eq!(queue.pop_until(Time::MAX), Some((Time::MAX, 'z')));
        assert_eq!(queue.pop_until(Time::MAX), Some((Time::MAX, 'y')));
        assert_eq!(queue.pop_until(Time::MAX), None);
    }
}
