//! The methods that keep a process alive after its test, to see which of its threads never end.

use super::Machine;
use crate::event::Job;
use crate::process::exit_gate::{self, ExitGate};

impl Machine {
    /// Stops the thread of the job's first process that calls this `function`, such as `exit`, until
    /// [`Self::open_exit_gate`]. The other threads go on.
    pub fn close_exit_gate(&mut self, job: Job, function: &str) {
        let place = self.platform.place(function);
        self.kernel.scheduler.exit_gate = Some(ExitGate { job, place, arrival: None });
    }

    /// The ID of the thread that waits at that gate, if one does.
    #[must_use]
    pub fn thread_at_exit_gate(&self) -> Option<u32> {
        Some(self.kernel.scheduler.exit_gate?.arrival?.tid)
    }

    /// The number of goroutines in its process, including those of the runtime. `None` if the program is
    /// not written in Go.
    pub fn goroutines_at_exit_gate(&mut self) -> Option<u32> {
        exit_gate::count_goroutines(&mut self.kernel, &mut *self.platform)
    }

    /// Lets the process exit.
    pub fn open_exit_gate(&mut self) {
        exit_gate::open(&mut self.kernel);
    }

    /// The thread that has last waited for an [answer](Self::answer), as a test runner's plugin does.
    #[must_use]
    pub const fn thread_awaiting_answer(&self) -> Option<u32> {
        self.kernel.consoles.answer_reader
    }

    /// The IDs of the other threads in the process of a thread.
    #[must_use]
    pub fn siblings(&self, tid: u32) -> Vec<u32> {
        self.kernel.tasks.siblings(tid)
    }
}
