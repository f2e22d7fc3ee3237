//! What the checks of all workloads share.

/// When an operation ran, and how it ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) line: u64,
    pub(crate) process: u64,
    pub(crate) call: i64,
    /// `i64::MAX` unless the operation succeeded.
    pub(crate) returned: i64,
    /// Whether the operation certainly had no effect.
    pub(crate) has_failed: bool,
}

/// A function that is called regularly. A check ends when it returns true.
pub(super) type Stop<'a> = &'a (dyn Fn() -> bool + Sync);

/// Why there is no verdict after [`Stop`].
pub(super) const STOPPED: &str = "the budget of time ran out";

/// Takes the name and the reason of a finding.
pub(super) type Report<'a> = &'a mut dyn FnMut(&'static str, String);
