//! The engines that decide a part of a history.

pub(crate) mod lazy;
pub(crate) mod plain;
pub(crate) mod problem;
pub(crate) mod queue_space;
pub(crate) mod queues;
pub(crate) mod race;
pub(crate) mod sets;
pub(crate) mod space;
pub(crate) mod stack_space;
pub(crate) mod stacks;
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
    /// The largest number of states that one step of the model has led to.
    pub(crate) fan_out: usize,
    /// The memory limit of one engine.
    pub(crate) bytes_max: usize,
    budget: Budget<'a>,
    checked_at: u64,
}

/// The number of steps between two checks of the time.
const STOP_PERIOD: u64 = 1 << 8;

impl<'a> Meter<'a> {
    pub(crate) fn new(budget: &Budget<'a>) -> Self {
        Self { steps: 0, fan_out: 0, bytes_max: budget.bytes, budget: *budget, checked_at: 0 }
    }

    /// Runs `search` with at most `steps` of the remaining steps.
    pub(crate) fn within<T>(&mut self, steps: u64, search: impl FnOnce(&mut Self) -> T) -> T {
        let budget = Budget { steps: steps.min(self.left()), ..self.budget };
        let mut part = Self { steps: 0, budget, checked_at: 0, ..*self };
        let found = search(&mut part);
        (self.steps, self.fan_out) = (self.steps + part.steps, part.fan_out);
        found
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

/// The cost of a model with large states or many next states, until it is charged to a [`Meter`].
///
/// A model often builds many states and returns only those that match the output. So each call
/// costs as much as the widest recent one.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ModelCost {
    recent: u64,
    widest: usize,
    owed: u64,
}

/// The steps for each further state. Building and hashing it takes longer than a step of a search.
const STATE_STEPS: u64 = 4;

/// Copying and hashing this much of a state takes about as long as one step.
const STEP_BYTES: usize = 128;

/// Each call forgets this fraction of the recent width.
const FORGETTING: u64 = 16;

impl ModelCost {
    /// Counts a call of the model that returned this number of states.
    pub(crate) fn record(&mut self, states: usize) {
        let remembered = self.recent - self.recent.div_ceil(FORGETTING);
        self.recent = remembered.max(states.saturating_sub(1) as u64);
        self.widest = self.widest.max(states);
        self.owed += self.recent * STATE_STEPS;
    }

    /// Counts the copy of a state with this heap memory.
    pub(crate) fn copy(&mut self, bytes: usize) {
        self.owed += (bytes / STEP_BYTES) as u64;
    }

    /// Counts the reuse of states that an earlier call returned.
    pub(crate) fn reuse(&mut self, states: usize) {
        self.owed += states as u64 / STATE_STEPS;
    }

    /// Moves the cost so far to `meter`.
    pub(crate) fn charge(&mut self, meter: &mut Meter<'_>) {
        meter.steps += std::mem::take(&mut self.owed);
        meter.fan_out = meter.fan_out.max(self.widest);
    }
}
