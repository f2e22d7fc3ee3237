//! Decides whether a `skip-time` was fair to the jobs of a run.
//!
//! Seeds draw only fair skips. But a user, or the shrinker, could remove the steps around one, and a
//! correct program would then lose jobs to expired leases and records.

use protosim_cluster::history::Entry;
use protosim_cluster::time_skip::CATCH_UP;
use protosim_engine::engine::{Span, Time};

use super::ledger::{SUBMIT, job_of};

/// Why the skip at this time may itself have broken jobs, if it may. `listings` are the commands
/// that list the finished ones.
pub(super) fn unfairness(
    skip: Time,
    entries: &[Entry],
    within: Span,
    listings: &[String],
) -> Option<String> {
    let start = |entry: &Entry| Time::from_ns(entry.call.unsigned_abs());
    // Probes are repeated until one is done, so they need no time to catch up.
    let is_job = |entry: &&Entry| {
        entry.input.function() == SUBMIT
            && job_of(&entry.input).is_some_and(|job| job.round().is_none())
    };
    let submissions = entries.iter().filter(is_job).map(start);
    let last = submissions.filter(|at| *at < skip.plus(CATCH_UP)).max()?;
    let quiet = last.plus(within)..skip;
    let has_run = |command: &String| {
        entries
            .iter()
            .any(|entry| entry.input.function() == command && quiet.contains(&start(entry)))
    };
    if listings.iter().all(has_run) {
        return None;
    }
    Some(format!(
        "`skip-time` itself may have broken jobs: wait for {within} and request `{}` before it, \
         and wait for {CATCH_UP} after it",
        listings.join("` and `")
    ))
}
