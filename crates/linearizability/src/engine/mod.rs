//! The engines that decide a part of a history.

pub(crate) mod lazy;
pub(crate) mod plain;
pub(crate) mod problem;
pub(crate) mod queue_space;
pub(crate) mod queues;
pub(crate) mod race;
pub(crate) mod sets;
pub(crate) mod space;
pub(crate) mod zones;

use crate::{Budget, Resource};

/// The result of an engine. Operations are positions in the problem.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// An order that explains everything.
    Order(Vec<u32>),
    /// No order exists.
    Impossible {
        /// A contradictory set of operations, if the engine knows one.
        core: Option<Vec<u32>>,
        /// The number of explained returns, if the engine counts them.
        level: Option<usize>,
    },
    /// A budget ran out.
    Exhausted {
        /// The budget.
        resource: Resource,
        /// The largest number of operations that any order explained.
        placed: usize,
    },
}

/// The state of a paused search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Progress {
    /// An order that explains everything.
    Order(Vec<u32>),
    /// No order exists. The search ended at this return.
    Impossible(Option<usize>),
    /// The search is paused.
    Paused,
}

/// Counts steps and memory.
#[derive(Debug, Clone)]
pub(crate) struct Meter<'a> {
    /// The number of attempts to place an operation.
    pub(crate) steps: u64,
    /// The memory limit of one engine.
    pub(crate) bytes_max: usize,
    budget: Budget<'a>,
    checked_at: u64,
}

/// The number of steps between two checks of the time.
const STOP_PERIOD: u64 = 1 << 8;

impl<'a> Meter<'a> {
    pub(crate) fn new(budget: &Budget<'a>) -> Self {
        Self { steps: 0, bytes_max: budget.bytes, budget: *budget, checked_at: 0 }
    }

    /// A meter for the next `steps` steps, or for the remaining ones.
    pub(crate) fn part(&self, steps: u64) -> Self {
        let steps = steps.min(self.left());
        let budget = Budget { steps, ..self.budget };
        Self { steps: 0, bytes_max: self.bytes_max, budget, checked_at: 0 }
    }

    /// The remaining steps.
    pub(crate) fn left(&self) -> u64 {
        self.budget.steps.saturating_sub(self.steps)
    }

    /// Counts one step.
    pub(crate) fn step(&mut self) {
        self.steps += 1;
    }

    /// Whether a search with this memory may continue.
    pub(crate) fn check(&mut self, bytes: usize) -> Result<(), Resource> {
        if self.steps >= self.budget.steps {
            return Err(Resource::Steps);
        }
        if bytes > self.bytes_max {
            return Err(Resource::Bytes);
        }
        if self.steps - self.checked_at >= STOP_PERIOD {
            self.checked_at = self.steps;
            return self.check_stop();
        }
        Ok(())
    }

    /// Asks the caller whether to stop.
    pub(crate) fn check_stop(&self) -> Result<(), Resource> {
        match self.budget.stop {
            Some(stop) if stop() => Err(Resource::Time),
            Some(_) | None => Ok(()),
        }
    }
}
