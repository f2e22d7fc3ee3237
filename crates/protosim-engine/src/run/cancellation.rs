//! Ends runs from another thread, when a time limit expires or the user presses Ctrl-C.
//!
//! Only a system with costly runs needs to look at this. Its cancelled runs have no verdict.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use super::{Controls, Purpose};

/// The runs that are cancelled together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Runs {
    /// Seeds, with their surveys and repetitions. A survey is not made again, so a seed that had not
    /// ended by then must never be drawn afterwards.
    Search,
    /// The [trials](Controls::is_trial) that shrink and explain a failure.
    Trials,
    /// All of them, including the first boot and the runs that write a report.
    All,
}

impl Runs {
    /// The smallest set that contains a run with these controls.
    #[must_use]
    pub const fn of(controls: &Controls) -> Self {
        if controls.is_trial {
            return Self::Trials;
        }
        match controls.purpose {
            Purpose::Survey
            | Purpose::Search
            | Purpose::Repeat
            | Purpose::Twin
            | Purpose::Audit
            | Purpose::Discarded => Self::Search,
            Purpose::Boot | Purpose::Shrink | Purpose::Explain => Self::All,
        }
    }
}

/// Says which runs of a system must end. Its clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Cancellation {
    /// The number of guards for each variant of [`Runs`].
    guards: Arc<[AtomicU32; 3]>,
}

impl Cancellation {
    /// Ends these runs, and all that begin while the guard exists.
    pub fn cancel(&self, runs: Runs) -> CancelGuard {
        self.guards[runs as usize].fetch_add(1, Ordering::SeqCst);
        CancelGuard { cancellation: self.clone(), runs }
    }

    /// Whether these runs must end.
    #[must_use]
    pub fn covers(&self, runs: Runs) -> bool {
        let has_guard = |runs: Runs| self.guards[runs as usize].load(Ordering::SeqCst) > 0;
        has_guard(runs) || has_guard(Runs::All)
    }
}

/// Keeps some runs cancelled.
#[derive(Debug)]
#[must_use = "dropping it withdraws the cancellation"]
pub struct CancelGuard {
    cancellation: Cancellation,
    runs: Runs,
}

impl Drop for CancelGuard {
    fn drop(&mut self) {
        self.cancellation.guards[self.runs as usize].fetch_sub(1, Ordering::SeqCst);
    }
}
