//! The event queue: ordered by time, and by insertion at equal times.
//!
//! It consists of two timing wheels with 4096 slots each, and a heap. A slot of the fine wheel
//! covers 4 µs, the wheel 17 ms. A slot of the coarse wheel covers 17 ms, the wheel one minute.
//! Later events are in the heap. A slot is an unsorted list, which is sorted when its time comes.
//! After warm-up nothing is allocated.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::time::Time;

/// A slot covers `1 << FINE` nanoseconds in the fine wheel and `1 << COARSE` in the coarse one. The
/// heap holds all entries outside the current `1 << FAR` nanoseconds.
const FINE: u32 = 12;
const SLOT_BITS: u32 = 12;
const COARSE: u32 = FINE + SLOT_BITS;
const FAR: u32 = COARSE + SLOT_BITS;
const SLOTS: usize = 1 << SLOT_BITS;

/// The end of a linked list.
const NONE: u32 = u32::MAX;

/// A priority queue, ordered by time and then by insertion.
///
/// Invariants: no entry is older than the last one removed. `due` holds exactly the entries up to
/// the end of the fine slot `cursor`.
#[derive(Clone, Debug)]
pub struct Queue<T: Copy> {
    /// The entries of the slot at the cursor, in descending order.
    due: Vec<Entry<T>>,
    fine: Wheel,
    coarse: Wheel,
    far: BinaryHeap<Reverse<Far>>,
    /// The entries of both wheels and the heap. Free places form the list `free`.
    entries: Vec<Linked<T>>,
    free: u32,
    /// The fine slot that `due` covers, counted from time zero.
    cursor: u64,
    sequence: u64,
    length: usize,
    now: Time,
}

#[derive(Clone, Copy, Debug)]
struct Entry<T> {
    time: Time,
    sequence: u64,
    event: T,
}

impl<T> Entry<T> {
    const fn order(&self) -> (Time, u64) {
        (self.time, self.sequence)
    }
}

#[derive(Clone, Copy, Debug)]
struct Linked<T> {
    entry: Entry<T>,
    next: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Far {
    time: Time,
    sequence: u64,
    entry: u32,
}

impl<T: Copy> Default for Queue<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T: Copy> Queue<T> {
    /// An empty queue at time zero.
    #[must_use]
    pub fn new() -> Self {
        Self {
            due: Vec::new(),
            fine: Wheel::new(),
            coarse: Wheel::new(),
            far: BinaryHeap::new(),
            entries: Vec::new(),
            free: NONE,
            cursor: 0,
            sequence: 0,
            length: 0,
            now: Time::ZERO,
        }
    }

    /// The number of entries.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.length
    }

    /// Whether the queue is empty.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// Schedules `event` at `time`. Ties pop in insertion order.
    ///
    /// # Panics
    /// If `time` is before the last entry removed.
    pub fn push(&mut self, time: Time, event: T) {
        assert!(time >= self.now);
        let entry = Entry { time, sequence: self.sequence, event };
        self.sequence += 1;
        self.length += 1;
        self.place(entry);
    }

    /// Removes the next entry if its time is at most `limit`.
    pub fn pop_until(&mut self, limit: Time) -> Option<(Time, T)> {
        if self.due.is_empty() {
            self.advance(limit);
        }
        let next = self.due.pop_if(|next| next.time <= limit)?;
        self.now = next.time;
        self.length -= 1;
        Some((next.time, next.event))
    }

    /// The cursor's slot in the wheel with slots of `1 << shift` nanoseconds.
    const fn cursor_slot(&self, shift: u32) -> usize {
        slot_of(self.cursor << FINE, shift)
    }

    fn place(&mut self, entry: Entry<T>) {
        let ns = entry.time.as_ns();
        let ahead = self.cursor << FINE;
        if ns >> FINE <= self.cursor {
            let place = self.due.partition_point(|other| other.order() > entry.order());
            self.due.insert(place, entry);
            return;
        }
        let index = self.link(entry);
        if ns >> COARSE == ahead >> COARSE {
            let head = self.fine.swap(slot_of(ns, FINE), index);
            self.entries[index as usize].next = head;
        } else if ns >> FAR == ahead >> FAR {
            let head = self.coarse.swap(slot_of(ns, COARSE), index);
            self.entries[index as usize].next = head;
        } else {
            self.far.push(Reverse(Far {
                time: entry.time,
                sequence: entry.sequence,
                entry: index,
            }));
        }
    }

    /// Stores an entry and returns its index.
    fn link(&mut self, entry: Entry<T>) -> u32 {
        let index = self.free;
        if let Some(linked) = self.entries.get_mut(index as usize) {
            self.free = linked.next;
            *linked = Linked { entry, next: NONE };
            index
        } else {
            self.entries.push(Linked { entry, next: NONE });
            u32::try_from(self.entries.len() - 1)
                .expect("fewer than four billion things are to happen")
        }
    }

    fn unlink(&mut self, index: u32) -> (Entry<T>, u32) {
        let linked = &mut self.entries[index as usize];
        let (entry, next) = (linked.entry, linked.next);
        linked.next = self.free;
        self.free = index;
        (entry, next)
    }

    /// Moves the cursor to the next slot with entries, at most to the slot of `limit`.
    ///
    /// Beyond `limit`, new entries would have to be inserted into the sorted list `due`.
    fn advance(&mut self, limit: Time) {
        while self.due.is_empty() {
            let ahead = self.cursor << FINE;
            if let Some(slot) = self.fine.after(self.cursor_slot(FINE)) {
                let start = (ahead >> COARSE << COARSE) + ((slot as u64) << FINE);
                if start > limit.as_ns() {
                    return;
                }
                self.cursor = start >> FINE;
                self.take_due(slot);
            } else if let Some(slot) = self.coarse.after(self.cursor_slot(COARSE)) {
                let start = (ahead >> FAR << FAR) + ((slot as u64) << COARSE);
                if start > limit.as_ns() {
                    return;
                }
                self.cursor = start >> FINE;
                self.spread(slot);
            } else if !self.advance_far(limit) {
                return;
            }
        }
    }

    /// Moves all entries of a fine slot to `due`.
    fn take_due(&mut self, slot: usize) {
        let mut index = self.fine.take(slot);
        while index != NONE {
            let (entry, next) = self.unlink(index);
            self.due.push(entry);
            index = next;
        }
        if self.due.len() > 1 {
            self.due.sort_unstable_by_key(|entry| Reverse(entry.order()));
        }
    }

    /// Moves all entries of a coarse slot to the fine wheel.
    fn spread(&mut self, slot: usize) {
        let mut index = self.coarse.take(slot);
        while index != NONE {
            let (entry, next) = self.unlink(index);
            self.place(entry);
            index = next;
        }
    }

    /// Moves the next stretch of the heap to the wheels. Returns false if it is beyond `limit`.
    fn advance_far(&mut self, limit: Time) -> bool {
        let Some(Reverse(first)) = self.far.peek() else { return false };
        let stretch = first.time.as_ns() >> FAR;
        if stretch > limit.as_ns() >> FAR {
            return false;
        }
        self.cursor = stretch << (FAR - FINE);
        while let Some(Reverse(far)) = self.far.peek().copied()
            && far.time.as_ns() >> FAR == stretch
        {
            self.far.pop();
            let (entry, _) = self.unlink(far.entry);
            self.place(entry);
        }
        true
    }
}

#[expect(clippy::cast_possible_truncation, reason = "masked to the number of slots")]
const fn slot_of(ns: u64, shift: u32) -> usize {
    (ns >> shift) as usize & (SLOTS - 1)
}

/// The heads of 4096 linked lists, and a bit mask of those with entries.
#[derive(Clone, Debug)]
struct Wheel {
    heads: Box<[u32; SLOTS]>,
    filled: [u64; SLOTS / 64],
    /// A bit mask of the non-zero words of `filled`.
    words: u64,
}

impl Wheel {
    fn new() -> Self {
        Self { heads: Box::new([NONE; SLOTS]), filled: [0; SLOTS / 64], words: 0 }
    }

    /// Replaces the head of a list and returns the old one.
    #[inline]
    fn swap(&mut self, slot: usize, head: u32) -> u32 {
        self.filled[slot / 64] |= 1 << (slot % 64);
        self.words |= 1 << (slot / 64);
        std::mem::replace(&mut self.heads[slot], head)
    }

    /// Removes a whole list.
    #[inline]
    fn take(&mut self, slot: usize) -> u32 {
        self.filled[slot / 64] &= !(1 << (slot % 64));
        if self.filled[slot / 64] == 0 {
            self.words &= !(1 << (slot / 64));
        }
        std::mem::replace(&mut self.heads[slot], NONE)
    }

    /// The first slot after `slot` with entries.
    #[inline]
    fn after(&self, slot: usize) -> Option<usize> {
        let word = slot / 64;
        let rest = self.filled[word] & beyond(slot % 64);
        if rest != 0 {
            return Some(word * 64 + rest.trailing_zeros() as usize);
        }
        let words = self.words & beyond(word);
        (words != 0).then(|| {
            let word = words.trailing_zeros() as usize;
            word * 64 + self.filled[word].trailing_zeros() as usize
        })
    }
}

/// The bits above `bit`.
const fn beyond(bit: usize) -> u64 {
    (u64::MAX << bit) << 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::random::Seed;

    /// The reference implementation.
    #[derive(Default)]
    struct Model {
        heap: BinaryHeap<Reverse<(Time, u64, u32)>>,
        sequence: u64,
    }

    impl Model {
        fn push(&mut self, time: Time, event: u32) {
            self.heap.push(Reverse((time, self.sequence, event)));
            self.sequence += 1;
        }

        fn pop_until(&mut self, limit: Time) -> Option<(Time, u32)> {
            self.heap.peek().filter(|Reverse((time, ..))| *time <= limit)?;
            self.heap.pop().map(|Reverse((time, _, event))| (time, event))
        }
    }

    /// Compares the queue with a heap. Entries are up to hours ahead, and limits fall within slots,
    /// between them and far beyond.
    #[test]
    fn queue_orders_like_a_heap() {
        for seed in 0..200 {
            let mut queue = Queue::new();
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
                    if model.heap.peek().is_none_or(|Reverse((time, ..))| *time > limit) {
                        now = limit;
                    }
                }
                assert_eq!(queue.len(), model.heap.len());
            }
            while let Some(expected) = model.pop_until(Time::MAX) {
                assert_eq!(queue.pop_until(Time::MAX), Some(expected), "seed {seed}");
            }
            assert!(queue.is_empty());
        }
    }

    use crate::engine::time::Span;

    #[test]
    fn queue_accepts_the_maximum_time() {
        let mut queue = Queue::new();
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
