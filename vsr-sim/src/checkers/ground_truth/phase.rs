//! The period in which a cluster must make progress.

use vsr_core::number::ViewNumber;
use vsr_core::quorum::ReplicaSet;

use crate::checkers::time_bounds::Bounds;
use protosim_engine::engine::time::{Span, Time};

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
    /// The view in which all of the core is normal now, and since when.
    pub(in super::super) stable: Option<(ViewNumber, Time)>,
}

impl Phase {
    pub(in super::super) const fn new(
        began: Time,
        core: ReplicaSet,
        bounds: Bounds,
        is_idle: bool,
    ) -> Self {
        Self { began, core, bounds, is_idle, converged_at: None, stable: None }
    }

    /// If work that waits since `since` is overdue at `now`: the time that it had for that.
    pub(in super::super) fn exceeded(&self, bound: Span, since: Time, now: Time) -> Option<Span> {
        let in_view = Span::from_ns(bound.as_ns() - self.bounds.view_changes.as_ns());
        let in_view = self.stable.map(|(_, stable)| stable.max(since).plus(in_view));
        let due = since.plus(bound).min(in_view.unwrap_or(Time::MAX));
        (now > due).then(|| due.since(since))
    }

    /// When the last bound expires.
    pub(in super::super) fn ends(&self) -> Time {
        self.began.plus(self.bounds.longest())
    }
}
