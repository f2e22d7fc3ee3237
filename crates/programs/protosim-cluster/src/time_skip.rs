//! The fault `skip-time`: all clocks of the cluster advance together, and nothing runs meanwhile.
//!
//! The engine's time does not move, so no deadline of a workload or a checker is affected. Each
//! machine adds the skipped time to its own clocks at its next step.
//!
//! A skip stands for an idle period, but no program can send its heartbeats during it. So a
//! *catch-up period* follows, in which servers may complain or exit, and are restarted.

use std::time::UNIX_EPOCH;

use protosim_engine::engine::{Span, WallTime};
use protosim_engine::faults::Fault;

/// The length of the catch-up period.
pub const CATCH_UP: Span = Span::from_secs(60);

/// The longest skip: ten years.
pub const SKIP_MAX: Span = Span::from_secs(3_650 * 24 * 3_600);

/// The time that a valid fault skips if it begins at `now`.
pub(crate) fn length(fault: &Fault, now: WallTime) -> Span {
    let Fault::SkipTime { by, to } = fault else { return Span::ZERO };
    match to.as_deref().and_then(parse) {
        Some(target) => Span::from_ns(target.as_ns().saturating_sub(now.as_ns())),
        None => by.unwrap_or_default(),
    }
}

/// Why this fault is invalid, if it is a `skip-time`.
pub(crate) fn invalid_fault(fault: &Fault) -> Option<String> {
    let Fault::SkipTime { by, to } = fault else { return None };
    let message = match (by, to) {
        (None, None) | (Some(_), Some(_)) => "`skip-time` needs either `by` or `to`",
        (Some(by), None) if *by > SKIP_MAX => "`by` exceeds the maximum of ten years",
        (None, Some(to)) if parse(to).is_none() => {
            "`to` must be a time in UTC, such as \"2026-01-31T23:59:00Z\""
        }
        (Some(_), None) | (None, Some(_)) => return None,
    };
    Some(message.to_owned())
}

/// Reads a time in UTC, such as `2026-01-31T23:59:59Z`.
pub fn parse(text: &str) -> Option<WallTime> {
    let since_1970 = humantime::parse_rfc3339(text).ok()?.duration_since(UNIX_EPOCH).ok()?;
    // This ends in 2106, which keeps all clocks far from an overflow.
    let seconds = u32::try_from(since_1970.as_secs()).ok()?;
    Some(WallTime::ZERO.plus(Span::from_secs(seconds.into())))
}
