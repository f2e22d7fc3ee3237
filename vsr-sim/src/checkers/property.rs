//! A property that a checker verifies, as reports name it.

use super::FindingKind;

/// A property and its violation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Property {
    /// The name in reports and machine output.
    pub(super) name: &'static str,
    pub(super) kind: FindingKind,
    /// The first sentence of a report.
    pub(super) violation: &'static str,
}

impl Property {
    /// Something that must never happen.
    pub(super) const fn safety(name: &'static str, violation: &'static str) -> Self {
        Self { name, kind: FindingKind::Safety, violation }
    }

    /// Something that must happen in time.
    pub(super) const fn liveness(name: &'static str, violation: &'static str) -> Self {
        Self { name, kind: FindingKind::NoProgress, violation }
    }

    /// A heuristic limit on waiting or on transfers.
    pub(super) const fn cost(name: &'static str, violation: &'static str) -> Self {
        Self { name, kind: FindingKind::Cost, violation }
    }
}
