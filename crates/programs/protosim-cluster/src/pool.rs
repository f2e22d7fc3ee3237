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

/// Work for a worker. It gets that worker's state, whose type only `Pool::run` knows.
type Task = Box<dyn FnOnce(&mut Option<Box<dyn Any>>) + Send>;

/// The worker threads of a cluster. Dropping the pool ends them.
#[derive(Debug, Default)]
pub(crate) struct Pool {
    workers: Mutex<Vec<WorkerHandle>>,
}

#[derive(Debug)]
struct WorkerHandle {
    queue: Sender<Task>,
    unfinished_tasks: usize,
    /// The affinity of the latest task that was queued for this worker.
    affinity: Option<String>,
}

/// Locks a mutex. A panic under it has ended a sweep already.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Pool {
    /// Runs `task` on the worker with the least work, and waits for its result. There are only as
    /// many workers as tasks at a time, and at most `max_workers`. Each one's state is empty at
    /// first. Tasks with the same `affinity` stay on one worker if possible.
    pub(crate) fn run<S: 'static, T: Send + 'static>(
        &self,
        max_workers: usize,
        affinity: Option<String>,
        task: impl FnOnce(&mut Option<S>) -> T + Send + 'static,
    ) -> T {
        let (sender, result) = channel();
        let task: Task = Box::new(move |state| {
            let state = state.get_or_insert_with(|| Box::new(None::<S>)).downcast_mut();
            sender.send(task(state.expect("a pool has one type of state"))).ok();
        });
        let worker = self.submit(max_workers, affinity, task);
        let result = result.recv().expect("the worker has panicked");
        lock(&self.workers)[worker].unfinished_tasks -= 1;
        result
    }

    /// Queues a task, and returns the index of its worker.
    fn submit(&self, max_workers: usize, affinity: Option<String>, task: Task) -> usize {
        let mut workers = lock(&self.workers);
        if workers.len() < max_workers.max(1)
            && workers.iter().all(|worker| worker.unfinished_tasks > 0)
        {
            let (sender, tasks) = channel::<Task>();
            let work = move || {
                let mut state = None;
                for task in tasks {
                    task(&mut state);
                }
            };
            // This lets the worker handle system calls inside the programs' own processes.
            thread::spawn(|| protosim_linux::migrating(work));
            workers.push(WorkerHandle { queue: sender, unfinished_tasks: 0, affinity: None });
        }

        let least_busy = workers
            .iter_mut()
            .enumerate()
            .min_by_key(|(_, worker)| (worker.unfinished_tasks, worker.affinity != affinity));
        let (index, worker) = least_busy.expect("there is at least one worker");
        worker.unfinished_tasks += 1;
        worker.affinity = affinity;
        // If the worker has panicked, the caller finds out when it waits for the result.
        worker.queue.send(task).ok();
        index
    }
}
