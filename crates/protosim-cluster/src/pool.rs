//! Threads that keep their state from one task to the next.
//!
//! Real processes belong to the thread that has started them, and a boot can take seconds. But
//! sweeps run on many short-lived threads. So each run borrows a worker with its snapshots.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "workers are outside of all simulations"
)]

use std::any::Any;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;

type Task = Box<dyn FnOnce(&mut Option<Box<dyn Any>>) + Send>;

/// The queue of each worker, and the number of its tasks that have not ended. Dropping the pool
/// ends the workers.
#[derive(Debug, Default)]
pub(crate) struct Pool(Mutex<Vec<(Sender<Task>, usize)>>);

/// Locks a mutex. A panic under it has ended a sweep already.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Pool {
    /// Runs `task` on the worker with the least work, and waits for its result. There are only as
    /// many workers as tasks at a time, and at most `most`. Each one's state is empty at first.
    pub(crate) fn run<S: 'static, T: Send + 'static>(
        &self,
        most: usize,
        task: impl FnOnce(&mut Option<S>) -> T + Send + 'static,
    ) -> T {
        let (sender, result) = channel();
        let task: Task = Box::new(move |state| {
            let state = state.get_or_insert_with(|| Box::new(None::<S>)).downcast_mut();
            sender.send(task(state.expect("a pool has one type of state"))).ok();
        });
        let worker = self.submit(most, task);
        let result = result.recv().expect("the worker has panicked");
        lock(&self.0)[worker].1 -= 1;
        result
    }

    fn submit(&self, most: usize, task: Task) -> usize {
        let mut workers = lock(&self.0);
        if workers.len() < most.max(1) && workers.iter().all(|(_, tasks)| *tasks > 0) {
            let (sender, tasks) = channel::<Task>();
            let work = move || {
                let mut state = None;
                tasks.into_iter().for_each(|task| task(&mut state));
            };
            thread::spawn(|| protosim_linux::migrating(work));
            workers.push((sender, 0));
        }
        let least = workers.iter_mut().enumerate().min_by_key(|(_, (_, tasks))| *tasks);
        let (worker, (queue, tasks)) = least.expect("there is at least one worker");
        *tasks += 1;
        queue.send(task).ok();
        worker
    }
}
