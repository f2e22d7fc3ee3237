//! The methods that explain a hang. None of them changes a run.

use super::Machine;
use crate::net::{ConnectionStatus, Packet, SlowTimer, resource};
use crate::process::inspection::Inspection;
use crate::process::waits::{self, ProcessStatus};

impl Machine {
    /// All live processes, with what each of their threads is waiting for.
    #[must_use]
    pub fn processes(&self) -> Vec<ProcessStatus> {
        waits::processes(&self.kernel)
    }

    /// This machine's ends of all TCP connections that can still carry data.
    #[must_use]
    pub fn connections(&self) -> Vec<ConnectionStatus> {
        resource::connections(&self.kernel)
    }

    /// The keepalives and the backed-off retransmissions of its TCP connections.
    #[must_use]
    pub fn slow_timers(&self) -> Vec<SlowTimer> {
        resource::slow_timers(&self.kernel)
    }

    /// The timeout in nanoseconds of the call that waits for the connection of an incoming TCP
    /// segment. `None` if no call waits for it, or if that call would wait forever.
    #[must_use]
    pub fn socket_timeout(&self, segment: &Packet) -> Option<u64> {
        waits::socket_timeout(&self.kernel, segment)
    }

    /// Forks the machine, to look at stacks and memory.
    pub fn inspect(&mut self) -> Inspection {
        Inspection::of(&self.kernel, &mut *self.platform)
    }
}
