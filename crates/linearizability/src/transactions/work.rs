//! Counts the work of searches, so that a budget ends them at the same place on every machine.

use crate::{Budget, Resource};

/// The units of work in one step of a [`Budget`]. A unit is about one visit of an edge.
const UNITS_PER_STEP: u64 = 32;

/// The units between two calls of [`Budget::stop`].
const STOP_PERIOD: u64 = 1 << 16;

/// The work that a search gets although it was not asked for: this much, which takes some
/// hundredths of a second, and this fraction of the work of the verdict.
const SPARE_UNITS: u64 = 12_000_000;
const SPARE_DIVISOR: u64 = 16;

/// How much of the budget a search gets that was not asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effort {
    None,
    Fraction,
    Whole,
}

#[derive(Debug, Clone)]
pub(super) struct Work<'a> {
    pub(super) budget: Budget<'a>,
    pub(super) effort: Effort,
    /// Whether a search that was not asked for ended early.
    pub(super) was_cut: bool,
    done: u64,
    /// The part of `done` that was not asked for.
    spent: u64,
    is_spare: bool,
    limit: u64,
    asked_at: u64,
}

impl<'a> Work<'a> {
    pub(super) const fn new(budget: Budget<'a>) -> Self {
        let limit = budget.steps.saturating_mul(UNITS_PER_STEP);
        let (effort, was_cut, is_spare) = (Effort::Fraction, false, false);
        Self { budget, effort, was_cut, done: 0, spent: 0, is_spare, limit, asked_at: 0 }
    }

    pub(super) const fn add(&mut self, units: usize) {
        self.done += units as u64;
    }

    /// The steps that are left.
    pub(super) const fn steps_left(&self) -> u64 {
        self.limit.saturating_sub(self.done) / UNITS_PER_STEP
    }

    /// Whether a search may go on.
    pub(super) fn check(&mut self) -> Result<(), Resource> {
        if self.done > self.limit {
            return Err(Resource::Steps);
        }
        if self.done - self.asked_at >= STOP_PERIOD {
            self.check_stop()?;
            self.asked_at = self.done;
        }
        Ok(())
    }

    /// Asks the caller whether to stop.
    pub(super) fn check_stop(&self) -> Result<(), Resource> {
        if self.budget.stop.is_some_and(|stop| stop()) { Err(Resource::Time) } else { Ok(()) }
    }

    /// Lets a search use a fraction of what is left.
    pub(super) fn fraction<T>(&mut self, divisor: u64, search: impl FnOnce(&mut Self) -> T) -> T {
        let limit = self.limit;
        self.limit = limit.min(self.done + limit.saturating_sub(self.done) / divisor);
        let found = search(self);
        self.limit = limit;
        found
    }

    /// Runs a search that was not asked for. It takes nothing from the budget of a verdict.
    pub(super) fn spare<T>(
        &mut self,
        search: impl FnOnce(&mut Self) -> Result<T, Resource>,
    ) -> Option<T> {
        let (limit, begin) = (self.limit, self.done);
        let whole = self.budget.steps.saturating_mul(UNITS_PER_STEP);
        let share = SPARE_UNITS + (begin - self.spent) / SPARE_DIVISOR;
        self.limit = begin.saturating_add(match self.effort {
            Effort::None => 0,
            Effort::Fraction => whole.min(share),
            Effort::Whole => whole,
        });
        let is_nested = std::mem::replace(&mut self.is_spare, true);
        let found = search(self);
        (self.is_spare, self.limit) = (is_nested, limit);
        if !is_nested {
            self.spent += self.done - begin;
            self.limit = limit.saturating_add(self.done - begin);
        }
        self.was_cut |= found.is_err();
        found.ok()
    }
}
