//! The loop behind a search: threads run the items of a list, and one consumer gets the results
//! in the order of the list. So no result depends on the number of threads, or on their speed.

#![expect(clippy::disallowed_types, reason = "the threads take items from one list")]

use std::any::Any;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Mutex;
use std::sync::mpsc::sync_channel;
use std::thread;

/// How many results of each thread may wait for an earlier one that is slow.
const BACKLOG: usize = 1_024;

/// How many results of each thread may be queued if their order does not matter. The limit is low
/// because all queued results still need time after the work has ended.
const UNORDERED_BACKLOG: usize = 64;

/// A value of any type on its way to another thread. The code of a channel is large, and would
/// otherwise be compiled again for each type of result.
struct Parcel(Box<dyn Any + Send>);

impl Parcel {
    fn of<T: Send + 'static>(value: T) -> Self {
        Self(Box::new(value))
    }

    fn open<T: 'static>(self) -> T {
        *self.0.downcast().expect("both ends of a channel agree on its type")
    }
}

/// The default number of threads.
#[must_use]
pub fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// Applies `work` to `items` on `jobs` threads, each with its own state from `init`.
///
/// The calling thread passes the results to `consume`. If that breaks, later results are dropped.
///
/// # Panics
///
/// When `work` panics.
pub fn in_order<T, M, R: Send + 'static, B>(
    mut items: impl Iterator<Item = T> + Send,
    jobs: usize,
    init: impl Fn() -> M + Sync,
    work: impl Fn(&mut M, T) -> R + Sync,
    mut consume: impl FnMut(R) -> ControlFlow<B>,
) -> ControlFlow<B> {
    if jobs <= 1 {
        let mut state = init();
        return items.try_for_each(|item| consume(work(&mut state, item)));
    }

    // Each item gets a slot: a channel for its one result. The consumer reads the slots in the order
    // of their reservation. When it stops, the next reservation fails, and that ends the workers.
    let (reserve, slots) = sync_channel(jobs * BACKLOG);
    let source = Mutex::new(items.fuse());
    thread::scope(|scope| {
        for _ in 0..jobs {
            let source = &source;
            let init = &init;
            let work = &work;
            let reserve = reserve.clone();
            let take = move || {
                let mut items = source.lock().ok()?;
                let item = items.next()?;
                // The lock is still held, so the slots are in the order of the items.
                let (fill, slot) = sync_channel::<Parcel>(1);
                reserve.send(slot).ok()?;
                Some((item, fill))
            };
            scope.spawn(move || {
                let mut state = init();
                while let Some((item, fill)) = take() {
                    fill.send(Parcel::of(work(&mut state, item))).ok();
                }
            });
        }

        // Without this, the channel of slots would stay open after the last worker has finished.
        drop(reserve);
        for slot in slots {
            // A slot stays empty only if its worker panicked. The scope passes that panic on.
            let Ok(result) = slot.recv() else { break };
            consume(result.open())?;
        }
        ControlFlow::Continue(())
    })
}

/// Calls `work` on `jobs` threads until it returns `None` on each, and passes the results to
/// `consume` as they come. This is for a search whose order depends on measured times anyway.
///
/// # Panics
///
/// When `work` panics.
pub fn unordered<M, R: Send + 'static>(
    jobs: usize,
    init: impl Fn() -> M + Sync,
    work: impl Fn(&mut M) -> Option<R> + Sync,
    mut consume: impl FnMut(R),
) {
    let results_of_thread = || {
        let mut state = init();
        let work = &work;
        std::iter::from_fn(move || work(&mut state))
    };
    if jobs <= 1 {
        return results_of_thread().for_each(consume);
    }
    let (sender, results) = sync_channel(jobs * UNORDERED_BACKLOG);
    thread::scope(|scope| {
        for sender in vec![sender; jobs] {
            scope.spawn(move || {
                let send_all = || {
                    results_of_thread()
                        .try_for_each(|result| sender.send(Parcel::of(thread::Result::Ok(result))))
                };
                if let Err(panic) = catch_unwind(AssertUnwindSafe(send_all)) {
                    sender.send(Parcel::of(thread::Result::<R>::Err(panic))).ok();
                }
            });
        }
        // A panic closes the channel, and that ends the other threads.
        for result in results {
            let result: thread::Result<R> = result.open();
            consume(result.unwrap_or_else(|panic| resume_unwind(panic)));
        }
    });
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn results_keep_their_order_and_end_with_a_break() {
        // The first item cannot end before the second one has ended, and the third one has begun.
        let barrier = Barrier::new(2);
        let mut results = Vec::new();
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
    fn unordered_results_do_not_wait_for_a_slow_one() {
        // The first item cannot end before the last one has been consumed.
        let barrier = Barrier::new(2);
        let items = Mutex::new(0..3);
        let mut results = Vec::new();
        let work = |(): &mut ()| {
            let item = items.lock().unwrap().next()?;
            if item == 0 {
                barrier.wait();
            }
            Some(item)
        };
        let consume = |item| {
            results.push(item);
            if item == 2 {
                barrier.wait();
            }
        };
        unordered(2, || (), work, consume);
        assert_eq!(results, [1, 2, 0]);
    }

    #[test]
    #[should_panic(expected = "a scoped thread panicked")]
    fn panic_of_one_thread_ends_all() {
        let work = |(): &mut (), item: u64| assert_ne!(item, 7);
        let _flow = in_order(0..u64::MAX, 3, || (), work, ControlFlow::<()>::Continue);
    }
}
