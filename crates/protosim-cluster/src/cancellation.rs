//! Applies the cancellation of a cluster to the present task of one worker.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use protosim_engine::engine::Span;
use protosim_engine::run::{Cancellation, Runs};
use protosim_linux::{Cancel, coarse_time};

/// The real time at which the work that has a limit began. `None` while there is no such work.
pub(crate) type Timer = Rc<Cell<Option<Duration>>>;

#[derive(Debug)]
pub(crate) struct TaskCancellation {
    shared: Cancellation,
    task: Cell<Runs>,
    limit: RefCell<Option<(Timer, Span)>>,
    has_struck: Cell<bool>,
}

impl TaskCancellation {
    pub(crate) const fn new(shared: Cancellation) -> Self {
        Self {
            shared,
            task: Cell::new(Runs::All),
            limit: RefCell::new(None),
            has_struck: Cell::new(false),
        }
    }

    pub(crate) fn begin(&self, task: Runs) {
        self.task.set(task);
        self.has_struck.set(false);
    }

    /// Also ends the task when a timer shows this much, until another call lifts the limit.
    pub(crate) fn limit(&self, limit: Option<(Timer, Span)>) {
        self.limit.replace(limit);
    }

    fn is_late(&self) -> bool {
        let Some((timer, limit)) = &*self.limit.borrow() else { return false };
        timer.get().is_some_and(|start| coarse_time() > start + Duration::from_nanos(limit.as_ns()))
    }

    /// Whether all tasks of its kind must end.
    pub(crate) fn is_shared(&self) -> bool {
        self.shared.covers(self.task.get())
    }

    /// Whether any part of the task has been told to end. Nothing that it has found counts then: a
    /// run would differ from a twin that was cut off, for example.
    pub(crate) const fn has_struck(&self) -> bool {
        self.has_struck.get()
    }
}

impl Cancel for TaskCancellation {
    fn is_cancelled(&self) -> bool {
        if self.is_shared() || self.is_late() {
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
