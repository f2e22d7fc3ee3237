//! The loop behind every search: threads run the items of a list, and one consumer gets the results
//! in the order of the list. So no result depends on the number of threads, or on their speed.

#![expect(clippy::disallowed_types, reason = "the threads take items from one list")]

use std::ops::ControlFlow;
use std::sync::Mutex;
use std::sync::mpsc::sync_channel;
use std::thread;

/// How many results of each thread may wait for an earlier one that is slow.
const BACKLOG: usize = 1_024;

/// The default number of threads.
#[must_use]
pub fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// Applies `work` to `items` on `jobs` threads, each with its own memory from `init`.
///
/// The calling thread passes the results to `consume`. If that breaks, later results are dropped.
///
/// # Panics
///
/// When `work` panics.
pub fn in_order<T, M, R: Send, B>(
    mut items: impl Iterator<Item = T> + Send,
    jobs: usize,
    init: impl Fn() -> M + Sync,
    work: impl Fn(&mut M, T) -> R + Sync,
    mut consume: impl FnMut(R) -> ControlFlow<B>,
) -> ControlFlow<B> {
    if jobs <= 1 {
        let mut memory = init();
        return items.try_for_each(|item| consume(work(&mut memory, item)));
    }
    // Each item reserves a slot for its result. The channel closes with the last item, or when the
    // consumer has had enough.
    let (reserve, slots) = sync_channel(jobs * BACKLOG);
    let source = Mutex::new(items.fuse());
    thread::scope(|scope| {
        for _ in 0..jobs {
            let (source, init, work, reserve) = (&source, &init, &work, reserve.clone());
            let take = move || {
                let mut items = source.lock().ok()?;
                let item = items.next()?;
                let (fill, slot) = sync_channel(1);
                reserve.send(slot).ok()?;
                Some((item, fill))
            };
            scope.spawn(move || {
                let mut memory = init();
                while let Some((item, fill)) = take() {
                    fill.send(work(&mut memory, item)).ok();
                }
            });
        }
        drop(reserve);
        slots.into_iter().map_while(|slot| slot.recv().ok()).try_for_each(consume)
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn results_keep_their_order_and_end_with_a_break() {
        // The first item cannot end before the second one has ended, and the third one has begun.
        let (barrier, mut results) = (Barrier::new(2), Vec::new());
        let work = |(): &mut (), item: u64| {
            if item == 0 || item == 2 {
                barrier.wait();
            }
            item
        };
        let consume = |item| {
            results.push(item);
            if item == 4 { ControlFlow::Break(item) } else { ControlFlow::Continue(()) }
        };
        assert_eq!(in_order(0..u64::MAX, 2, || (), work, consume), ControlFlow::Break(4));
        assert_eq!(results, [0, 1, 2, 3, 4]);
    }

    #[test]
    #[should_panic(expected = "a scoped thread panicked")]
    fn panic_of_one_thread_ends_all() {
        let work = |(): &mut (), item: u64| assert_ne!(item, 7);
        let _flow = in_order(0..u64::MAX, 3, || (), work, ControlFlow::<()>::Continue);
    }
}
