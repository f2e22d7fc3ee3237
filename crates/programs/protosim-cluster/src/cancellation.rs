//! Applies the cancellation of a cluster to the present task of one worker.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use protosim_engine::engine::Span;
use protosim_engine::run::{Cancellation, Runs};
use protosim_linux::{Cancel, coarse_time};

use crate::suspicion::Watchlist;

/// The real time at which the work that has a limit began. `None` while there is no such work.
pub(crate) type Timer = Rc<Cell<Option<Duration>>>;

#[derive(Debug)]
pub(crate) struct TaskCancellation {
    shared: Cancellation,
    task: Cell<Runs>,
    limit: RefCell<Option<(Timer, Span)>>,
    has_struck: Cell<bool>,
    /// Set if the task is a run of a search.
    watchlist: RefCell<Option<Rc<Watchlist>>>,
}

impl TaskCancellation {
    pub(crate) const fn new(shared: Cancellation) -> Self {
        Self {
            shared,
            task: Cell::new(Runs::All),
            limit: RefCell::new(None),
            has_struck: Cell::new(false),
            watchlist: RefCell::new(None),
        }
    }

    pub(crate) fn begin(&self, task: Runs) {
        self.task.set(task);
        self.has_struck.set(false);
        self.watchlist.take();
    }

    /// Spares the present task for as long as this watchlist finds it suspicious, if time allows.
    pub(crate) fn watch(&self, watchlist: Watchlist) {
        self.watchlist.replace(Some(Rc::new(watchlist)));
    }

    pub(crate) fn watchlist(&self) -> Option<Rc<Watchlist>> {
        self.watchlist.borrow().clone()
    }

    /// Ends the watch, and returns its watchlist.
    pub(crate) fn take_watchlist(&self) -> Option<Rc<Watchlist>> {
        self.watchlist.take()
    }

    fn is_suspicious(&self) -> bool {
        self.watchlist.borrow().as_ref().is_some_and(|watchlist| watchlist.is_suspicious())
    }

    /// Sets a time limit, which ends the task when a timer shows this much, until another call
    /// lifts the limit.
    pub(crate) fn limit(&self, limit: Option<(Timer, Span)>) {
        self.limit.replace(limit);
    }

    fn is_late(&self) -> bool {
        let Some((timer, limit)) = &*self.limit.borrow() else { return false };
        timer.get().is_some_and(|start| coarse_time() > start + Duration::from_nanos(limit.as_ns()))
    }

    /// Whether all tasks of its kind must end.
    pub(crate) fn is_shared(&self) -> bool {
        let task = self.task.get();
        self.shared.covers(task)
            || task == Runs::Search
                && self.shared.covers(Runs::Unsuspected)
                && !self.is_suspicious()
    }

    /// Whether any part of the task has been told to end. Nothing that it has found counts then: a
    /// run would differ from a twin that was cut off, for example.
    pub(crate) const fn has_struck(&self) -> bool {
        self.has_struck.get()
    }
}

impl Cancel for TaskCancellation {
    fn is_cancelled(&self) -> bool {
        if !self.has_struck() && (self.is_shared() || self.is_late() && !self.is_suspicious()) {
            self.has_struck.set(true);
            // Later signs could be effects of the cancellation itself.
            if let Some(suspicion) = self.take_watchlist().and_then(|watched| watched.suspicion()) {
                self.shared.add_suspicion(suspicion);
            }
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
