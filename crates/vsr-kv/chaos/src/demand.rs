//! A cluster states which of its nodes must answer, and its watchers read that.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crate::node::NODES;

/// The nodes that must answer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Demand(Arc<Mutex<Nodes>>);

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Nodes {
    pub(crate) must_answer: [bool; NODES],
    /// The time of the last change of the cluster.
    pub(crate) since: Duration,
}

impl Demand {
    /// States which nodes must answer from now on.
    pub(crate) fn set(&self, must_answer: [bool; NODES], now: Duration) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Nodes { must_answer, since: now };
    }

    pub(crate) fn get(&self) -> Nodes {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
