//! The methods that measure what programs consume, and find the code that is responsible.

use super::Machine;
use crate::process::call_stacks::{CallStack, CallStacks};
use crate::process::usage::{self, ProcessUsage};

impl Machine {
    /// The resources of all processes, including zombies.
    #[must_use]
    pub fn usage(&self) -> Vec<ProcessUsage> {
        usage::of_all(&self.kernel)
    }

    /// How many nanoseconds threads have spent on syscalls, or have been slowed down for polling.
    /// On a real computer, they would have used a core for all that time.
    #[must_use]
    pub const fn busy_time(&self) -> u64 {
        self.kernel.scheduler.busy_time()
    }

    /// Records the stacks of the next `limit` syscalls with one of these names, or with any.
    pub fn record_call_stacks(&mut self, names: Option<&'static [&'static str]>, limit: usize) {
        self.kernel.scheduler.call_stacks = CallStacks { names, limit, recorded: Vec::new() };
    }

    /// Ends that recording, and returns it.
    pub fn take_call_stacks(&mut self) -> Vec<CallStack> {
        std::mem::take(&mut self.kernel.scheduler.call_stacks).recorded
    }
}
