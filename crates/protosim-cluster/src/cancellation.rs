//! Applies the cancellation of a cluster to the present task of one worker.

use std::cell::Cell;

use protosim_engine::run::{Cancellation, Runs};
use protosim_linux::Cancel;

#[derive(Debug)]
pub(crate) struct TaskCancellation {
    shared: Cancellation,
    task: Cell<Runs>,
    has_struck: Cell<bool>,
}

impl TaskCancellation {
    pub(crate) const fn new(shared: Cancellation) -> Self {
        Self { shared, task: Cell::new(Runs::All), has_struck: Cell::new(false) }
    }

    pub(crate) fn begin(&self, task: Runs) {
        self.task.set(task);
        self.has_struck.set(false);
    }

    /// Whether any part of the task has been told to end. Nothing that it has found counts then: a
    /// run would differ from a twin that was cut off, for example.
    pub(crate) const fn has_struck(&self) -> bool {
        self.has_struck.get()
    }
}

impl Cancel for TaskCancellation {
    fn is_cancelled(&self) -> bool {
        if self.shared.covers(self.task.get()) {
            self.has_struck.set(true);
        }
        self.has_struck()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_stays_cancelled_but_the_next_one_is_free() {
        let shared = Cancellation::default();
        let worker = TaskCancellation::new(shared.clone());
        let guard = shared.cancel(Runs::Trials);
        worker.begin(Runs::Trials);
        assert!(!worker.has_struck() && worker.is_cancelled());
        drop(guard);
        assert!(worker.is_cancelled());
        worker.begin(Runs::Trials);
        assert!(!worker.is_cancelled());
    }

    #[test]
    fn report_outlasts_the_limits_of_the_search_and_the_trials() {
        let shared = Cancellation::default();
        let worker = TaskCancellation::new(shared.clone());
        let _guards = [Runs::Search, Runs::Trials].map(|runs| shared.cancel(runs));
        assert!(!worker.is_cancelled());
        let _all = shared.cancel(Runs::All);
        assert!(worker.is_cancelled());
    }
}
