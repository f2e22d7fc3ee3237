//! Allocates process IDs, and decides who process 1 is.
//!
//! On a plain machine, process 1 is built in and never runs. A container gets a new PID namespace at
//! each start, so its IDs repeat, and its command may be process 1. See `pid_namespaces(7)`.

use super::{INIT, Pid, Tasks};
use crate::config::PidNamespace;
use crate::event::Job;

/// Low IDs belong to the system on a real machine too.
const FIRST_ON_MACHINE: Pid = 100;

/// The threads of the container runtime use up the IDs before this one.
const FIRST_IN_CONTAINER: Pid = 7;

/// How a parent in an outer namespace appears.
const OUTSIDE: Pid = 0;

impl Tasks {
    /// The lowest ID that the next thread or process can get.
    pub(crate) const fn next_pid(&self) -> Pid {
        let first = if self.container.is_some() { FIRST_IN_CONTAINER } else { FIRST_ON_MACHINE };
        first + self.created
    }

    pub(super) fn new_pid(&mut self) -> Pid {
        loop {
            let pid = self.next_pid();
            self.created += 1;
            // A debugging shell outlives the restart of its container.
            if self.find(pid).is_none() {
                return pid;
            }
        }
    }

    /// The ID of the first process of a job, and that of its parent.
    pub(super) fn ids_of_leader(&mut self, job: Job, namespace: PidNamespace) -> (Pid, Pid) {
        if namespace == PidNamespace::Existing || self.is_alive(INIT) {
            let parent = if self.container.is_some() { OUTSIDE } else { INIT };
            return (self.new_pid(), parent);
        }

        self.container = Some(job);
        self.created = 0;
        if namespace == PidNamespace::New { (INIT, OUTSIDE) } else { (self.new_pid(), INIT) }
    }

    /// Whether this is process 1, and no program has that ID.
    pub(crate) fn is_built_in(&self, pid: Pid) -> bool {
        pid == INIT && !self.is_alive(INIT)
    }

    /// The first process of the container's command, while that runs.
    pub(crate) fn container_command(&self) -> Option<Pid> {
        self.job_leader(self.container?)
    }

    /// Keeps process 1 from noticing that the simulator kills an orphan. PostgreSQL, for one, would
    /// take that for the crash of a backend.
    pub(crate) fn disown(&mut self, pid: Pid) {
        let process = self.process(pid);
        if process.parent == INIT {
            process.parent = OUTSIDE;
        }
    }
}
