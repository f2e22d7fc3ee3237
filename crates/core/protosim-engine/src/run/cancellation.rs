//! Ends runs from another thread, when a time limit expires or the user presses Ctrl-C.
//!
//! Only a system with costly runs needs to look at this. Its cancelled runs have no verdict, so a
//! run that already looks wrong leaves a [`Suspicion`] behind.

#![expect(clippy::disallowed_types, reason = "the threads of a search share its suspicions")]

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use serde::{Deserialize, Serialize};

use super::{Controls, Purpose};

/// What looked wrong in a run that was cancelled before its verdict.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Suspicion {
    /// The seed of the run.
    pub seed: u64,
    /// A sentence about the run, such as `seed 1 was still waiting for job 7700003, for 74 s`.
    pub text: String,
}

/// The runs that are cancelled together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Runs {
    /// Seeds, with their surveys and repetitions. A survey is not made again, so a seed that had not
    /// ended by then must never be drawn afterwards.
    Search,
    /// The runs of [`Self::Search`] in which nothing looks wrong so far.
    Unsuspected,
    /// The [trials](Controls::is_trial) that shrink and explain a failure.
    Trials,
    /// All runs, including the first boot and the runs that write a report.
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
    guards: Arc<[AtomicU32; 4]>,
    suspicions: Arc<Mutex<Vec<Suspicion>>>,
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
        has_guard(runs)
            || has_guard(Runs::All)
            || runs == Runs::Unsuspected && has_guard(Runs::Search)
    }

    /// Notes that a cancelled run has left this suspicion unresolved.
    pub fn add_suspicion(&self, suspicion: Suspicion) {
        self.suspicions.lock().unwrap_or_else(PoisonError::into_inner).push(suspicion);
    }

    /// The unresolved suspicions so far, by their seeds.
    #[must_use]
    pub fn suspicions(&self) -> Vec<Suspicion> {
        let mut all = self.suspicions.lock().unwrap_or_else(PoisonError::into_inner).clone();
        all.sort();
        all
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
