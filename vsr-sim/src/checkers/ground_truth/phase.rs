//! The period in which a cluster must make progress.

use vsr_core::quorum::ReplicaSet;

use crate::checkers::time_bounds::Bounds;
use protosim::engine::time::Time;

/// A period without new faults.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct Phase {
    pub(in super::super) began: Time,
    /// The replicas that are healed and must make progress.
    pub(in super::super) core: ReplicaSet,
    pub(in super::super) bounds: Bounds,
    /// Whether clients have stopped.
    pub(in super::super) is_idle: bool,
    /// When all of the core was first normal in one view.
    pub(in super::super) converged_at: Option<Time>,
}

impl Phase {
    pub(in super::super) const fn new(
        began: Time,
        core: ReplicaSet,
        bounds: Bounds,
        is_idle: bool,
    ) -> Self {
        Self { began, core, bounds, is_idle, converged_at: None }
    }

    /// When the last bound expires.
    pub(in super::super) fn ends(&self) -> Time {
        self.began.plus(self.bounds.longest())
    }
}
