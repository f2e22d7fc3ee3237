//! The order of std's hash maps.
//!
//! The first hash map of a thread asks the system for random keys, and each further one changes
//! them a little. The simulator itself needs some, so the thread of a run has its keys before any
//! machine.

#![expect(clippy::disallowed_types, reason = "the services under test have hash maps")]

use std::hash::RandomState;

use crate::sys::entropy::without_entropy;

/// Gives this thread the same keys in each run.
pub(crate) fn begin_run() {
    without_entropy(|| drop(RandomState::new()));
}

/// Lets the seed decide the order of later hash maps on this thread.
pub(crate) fn vary(seed: u64) {
    (0..seed % 16).for_each(|_| drop(RandomState::new()));
}
