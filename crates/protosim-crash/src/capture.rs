//! `replay --logs` and `--strace`: writes what the programs of a trial print and call.

use std::cell::RefCell;
use std::rc::Rc;

use protosim_debugger::Sink;
use protosim_engine::engine::Time;
use protosim_engine::format::time;

use crate::options::Program;

#[derive(Debug)]
struct Sinks {
    logs: Sink,
    strace: Sink,
}

/// The destinations, and the name with which one program's lines begin.
#[derive(Clone, Debug)]
pub(crate) struct Capture {
    sinks: Rc<RefCell<Sinks>>,
    name: &'static str,
}

impl Capture {
    /// The capture of the command, or `None` if the user has asked for none.
    pub(crate) fn new(logs: Sink, strace: Sink) -> Option<Self> {
        if !logs.is_open() && !strace.is_open() {
            return None;
        }
        Some(Self { sinks: Rc::new(RefCell::new(Sinks { logs, strace })), name: "command" })
    }

    /// The capture of a program that runs after the fault.
    pub(crate) fn named(&self, program: Program) -> Self {
        Self { sinks: Rc::clone(&self.sinks), name: program.name_after_fault() }
    }

    pub(crate) fn log(&self, now: u64, line: &str) {
        self.sinks.borrow_mut().logs.write(self.prefixed(now, line).as_bytes());
    }

    pub(crate) fn call(&self, now: u64, line: &str) {
        self.sinks.borrow_mut().strace.write(self.prefixed(now, line).as_bytes());
    }

    fn prefixed(&self, now: u64, line: &str) -> String {
        format!("{} {} {line}\n", time(Time::from_ns(now)), self.name)
    }
}
