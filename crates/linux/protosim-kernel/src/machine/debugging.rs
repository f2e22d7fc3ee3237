//! The methods that the debugger and the interactive shell use.

use std::cell::RefCell;
use std::rc::Rc;

use super::Machine;
use crate::process::{Core, Tracer};
use crate::terminal::user;

impl Machine {
    /// Reports all later turns to `tracer`, which does not change them. Forks do not inherit it.
    pub fn set_tracer(&mut self, tracer: Rc<RefCell<Tracer>>) {
        self.kernel.scheduler.tracer = Some(tracer);
    }

    /// The number of turns so far.
    #[must_use]
    pub const fn turns(&self) -> u64 {
        self.kernel.scheduler.turns
    }

    /// The process of the next [`Event::Crashed`](crate::Event::Crashed) of the last step.
    pub fn take_core(&mut self) -> Option<Core> {
        self.kernel.scheduler.cores.pop_front()
    }

    /// From now on, programs find the host's file wherever the machine's image has none.
    pub const fn add_host_tools(&mut self) {
        self.kernel.fs.has_host_tools = true;
    }

    /// Types on the [user's terminal](crate::Command::terminal).
    pub fn type_keys(&mut self, keys: &[u8]) {
        user::type_keys(&mut self.kernel, keys);
    }

    /// What that terminal has shown since the last call.
    pub fn take_screen(&mut self) -> Vec<u8> {
        user::take_screen(&mut self.kernel)
    }

    /// Whether a program waits for input from that terminal.
    #[must_use]
    pub fn awaits_keys(&self) -> bool {
        user::awaits_keys(&self.kernel)
    }
}
