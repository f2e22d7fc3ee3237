//! Lists the processes of all jobs, so that a fault can choose one.

use crate::event::Job;
use crate::kernel::Kernel;

/// A live process of a job.
#[derive(Clone, Copy, Debug)]
pub struct Member<'a> {
    /// The process ID.
    pub pid: u32,
    /// The job that the process belongs to.
    pub job: Job,
    /// The path of the process's executable.
    pub program: &'a str,
    /// The executable that has forked the process. Empty for the first process of its job.
    pub forked_from: &'a str,
    /// The monotonic clock at the process's start.
    pub started: u64,
}

pub(crate) fn all(kernel: &Kernel) -> impl Iterator<Item = Member<'_>> {
    kernel.tasks.processes.iter().map(|(&pid, process)| Member {
        pid,
        job: process.job,
        program: &process.program,
        forked_from: &process.forked_from,
        started: process.started,
    })
}
