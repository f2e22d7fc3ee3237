//! The methods that measure what programs consume, and find the code that is responsible.

use super::Machine;
use crate::process::call_stacks::{CallStack, CallStacks};
use crate::process::scheduler::CALL_TIME;
use crate::process::shared_resources::{ResourceRecorder, ResourceUses};
use crate::process::usage::{self, ProcessUsage};

/// How often the programs of a machine have done things whose results can differ between runs.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    /// The threads that the programs have started.
    pub threads: u64,
    /// The child processes that the programs have started.
    pub processes: u64,
    /// The programs' calls of `bind`.
    pub binds: u64,
    /// The datagrams that the programs have sent, and the TCP segments with data or with the end of
    /// a stream.
    pub messages: u64,
    /// The number of `messages` that were for a socket on the same machine.
    pub local_messages: u64,
    /// The programs' attempts to open a TCP connection to a network that has no route.
    pub unroutable_connects: u64,
    /// The programs' requests for random bytes.
    pub entropy_reads: u64,
    /// The programs' readings of the wall clock.
    pub clock_reads: u64,
    /// The programs' calls of `fsync` and the like that have had to wait for the disk.
    pub syncs: u64,
    /// The time for which the programs have waited in the calls that `syncs` counts.
    pub sync_ns: u64,
}

impl Machine {
    /// Makes the machine fail when files, queues and output occupy more than `bytes` of the host's
    /// memory. Its programs never notice the limit.
    pub const fn limit_host_memory(&mut self, bytes: u64) {
        self.kernel.host_memory.limit = bytes;
    }

    /// The bytes that count towards the [limit](Self::limit_host_memory). They never decrease.
    #[must_use]
    pub const fn host_memory(&self) -> u64 {
        self.kernel.host_memory.used()
    }

    /// Sets how many bytes of the [limit](Self::limit_host_memory) other machines have taken.
    pub const fn set_host_memory_of_others(&mut self, bytes: u64) {
        self.kernel.host_memory.elsewhere = bytes;
    }

    /// What its programs have done so far.
    #[must_use]
    pub const fn totals(&self) -> Totals {
        self.kernel.scheduler.totals
    }

    /// The TCP ports to which a program has tried to connect in vain, and on which none has listened
    /// since.
    pub fn refusing_ports(&self) -> impl Iterator<Item = u16> {
        crate::net::refusing_ports(&self.kernel).iter().copied()
    }

    /// Begins to record what programs use that others could change. That includes environment
    /// variables and statics only `with_variables`.
    pub fn record_shared_resources(&mut self, with_variables: bool) {
        let recorder = ResourceRecorder { has_variables: with_variables, ..Default::default() };
        self.kernel.scheduler.resources = Some(recorder);
    }

    /// Makes that recording include environment variables and statics from now on.
    pub const fn record_variables_too(&mut self) {
        if let Some(recorder) = &mut self.kernel.scheduler.resources {
            recorder.has_variables = true;
        }
    }

    /// Ends that recording, and returns it.
    pub fn take_shared_resources(&mut self) -> ResourceUses {
        self.kernel.scheduler.resources.take().unwrap_or_default().uses
    }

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

    /// How many nanoseconds threads have spent on syscalls and on computing, but not on polling.
    #[must_use]
    pub const fn work_time(&self) -> u64 {
        self.kernel.scheduler.work_time()
    }

    /// How many nanoseconds have passed without a turn of any thread.
    #[must_use]
    pub const fn idle_time(&self) -> u64 {
        self.kernel.clocks.monotonic.saturating_sub(self.kernel.scheduler.turns * CALL_TIME)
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
