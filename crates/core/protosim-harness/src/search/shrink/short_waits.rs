//! Shrinks a failure of real programs with short waits, and confirms the result with the real ones.
//!
//! A run proves that a job is lost, or that a server never recovers, by waiting for minutes of
//! virtual time. That can be most of its cost. With a short wait, a system that is merely slow fails
//! in the same way, and the search may drift to such a scenario. So its results are only *drafts*
//! until they have failed with the real waits. If one does not, the search goes back to the last
//! confirmed scenario, and waits longer.

use std::cell::{Cell, RefCell};
use std::sync::atomic::{AtomicBool, Ordering};

use protosim_engine::engine::Span;
use protosim_engine::scenario::Scenario;

use super::remove::fault_indexes;
use super::search::{Budget, Progress, Reducible as _, Search, Trial};
use super::{SameFailure, fragile};

/// The waits to try, as multiples of the system's timeout.
const WAITS: [u64; 2] = [8, 48];

/// Short waits must save this share of a run's events to be worth the confirmations.
const SAVING_MIN_PERCENT: u64 = 25;

/// A draft is confirmed after about this many runs. That bounds what a drift or a kill can waste.
const CONFIRM_EVERY: u64 = 32;

/// A draft that has lost this many faults is confirmed at once, since it may have lost the cause.
const FAULTS_DROPPED_MAX: usize = 8;

/// Runs all passes. `length` is the virtual time of the original run. The result is `search.best`,
/// which fails with the real waits.
pub(super) fn reduce(search: &mut Search<'_, SameFailure>, length: Span) {
    let real = search.subject;
    let timeout = real.system.suspicion(&search.best);
    for wait in WAITS.map(|factor| timeout.times(factor)) {
        // A run that ends soon after its faults has not waited for long.
        if length <= search.best.duration.plus(wait) || (search.budget.is_over)() {
            break;
        }
        let hasty = SameFailure { system: real.system.waiting_at_most(wait), ..real.clone() };
        let (trial, cost) = hasty.run(&mut hasty.runner(), &search.best, u64::MAX);
        if trial != Trial::Same {
            tracing::debug!(%wait, "the failure needs longer waits");
            continue;
        }
        if cost * 100 > search.cost * (100 - SAVING_MIN_PERCENT) {
            tracing::debug!(%wait, "short waits save too little");
            break;
        }
        tracing::debug!(%wait, "shrinking with short waits");
        if reduce_drafts(search, &hasty, cost) {
            return;
        }
        tracing::debug!(%wait, "the real waits do not confirm the draft");
    }
    fragile::reduce(&real.system, search);
}

/// Searches with `hasty`, for which the best scenario has this `cost`, and passes the drafts on to
/// `confirmed`. Returns false if that has rejected one.
fn reduce_drafts(confirmed: &mut Search<'_, SameFailure>, hasty: &SameFailure, cost: u64) -> bool {
    let Search { budget, jobs, runs, spent, on_progress, .. } = *confirmed;
    let start = confirmed.best.clone();
    let confirmed = RefCell::new(confirmed);
    let is_rejected = AtomicBool::new(false);
    let confirmation_due = Cell::new(runs + CONFIRM_EVERY);
    let on_draft = |progress: Progress<'_, Scenario>| {
        let mut confirmed = confirmed.borrow_mut();
        confirmed.runs = progress.runs;
        let [before, now] = [&confirmed.best, progress.best].map(|case| fault_indexes(case).len());
        let is_due = progress.runs >= confirmation_due.get() || now + FAULTS_DROPPED_MAX <= before;
        if progress.has_improved && is_due {
            confirmation_due.set(progress.runs + CONFIRM_EVERY);
            is_rejected.store(!confirmed.adopt(progress.best), Ordering::Relaxed);
        } else {
            // The caller saves each improvement, and a draft must not end up in a file.
            on_progress(Progress { has_improved: false, ..progress });
        }
    };
    let is_over = || is_rejected.load(Ordering::Relaxed) || (budget.is_over)();

    let mut drafts = Search::new(hasty, start, cost, jobs, Budget { is_over: &is_over, ..budget });
    drafts.runs = runs;
    drafts.spent = spent;
    drafts.on_progress = &on_draft;
    fragile::reduce(&hasty.system, &mut drafts);

    // The other failures of drafts are dropped, because the short waits may have caused them.
    let mut confirmed = confirmed.borrow_mut();
    confirmed.spent = drafts.spent;
    if is_rejected.load(Ordering::Relaxed) {
        return false;
    }
    let is_confirmed = confirmed.best == drafts.best || confirmed.adopt(&drafts.best);
    if is_confirmed {
        confirmed.end = drafts.end;
    }
    is_confirmed
}
