//! Collects system calls in memory. If two runs of one scenario differ, the runner compares their
//! logs to show where the nondeterminism begins.

use protosim_engine::engine::{Span, Time};
use protosim_engine::format;
use protosim_harness::report::event_at::SharedText;

use crate::observer::RunEvent;
use crate::tap::Tap;

/// Appends one line for each call to a shared buffer.
#[derive(Debug)]
pub(crate) struct SyscallLog {
    text: SharedText,
    is_booting: bool,
}

impl SyscallLog {
    pub(crate) const fn new(text: SharedText) -> Self {
        Self { text, is_booting: true }
    }
}

impl Tap for SyscallLog {
    fn records_boot(&self) -> bool {
        true
    }

    fn records_syscalls(&self) -> bool {
        true
    }

    fn restart(&mut self) {
        self.text.bytes().clear();
        self.is_booting = true;
    }

    fn end_boot(&mut self, _: Span) {
        self.is_booting = false;
    }

    fn observe(&mut self, now: Time, event: &RunEvent<'_>) {
        let RunEvent::Syscalls(machine, calls) = *event else { return };
        let phase = if self.is_booting { "boot " } else { "" };
        let name = &machine.supervisor.config.name;
        for call in calls {
            let line = format!("{phase}{} {name} {call}\n", format::time(now));
            self.text.bytes().extend_from_slice(line.as_bytes());
        }
    }
}
