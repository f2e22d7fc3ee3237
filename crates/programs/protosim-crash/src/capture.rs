//! `replay --logs` and `--strace`: collects what the programs of a trial print and call.
//!
//! The files are written only after the replay. They are often in the directory under test, which
//! must not change during a simulation.

use std::cell::RefCell;
use std::rc::Rc;

use protosim_engine::engine::Time;
use protosim_engine::format::time;

use crate::options::Program;

/// The lines of all programs.
#[derive(Debug, Default)]
pub(crate) struct Transcript {
    pub(crate) logs: String,
    pub(crate) strace: String,
}

/// The transcript, and the name with which one program's lines begin.
#[derive(Clone, Debug)]
pub(crate) struct Capture {
    transcript: Rc<RefCell<Transcript>>,
    name: &'static str,
}

impl Capture {
    /// The capture of the command.
    pub(crate) fn new() -> Self {
        Self { transcript: Rc::default(), name: "command" }
    }

    /// The capture of a program that runs after the fault.
    pub(crate) fn named(&self, program: Program) -> Self {
        Self { transcript: Rc::clone(&self.transcript), name: program.name_after_fault() }
    }

    pub(crate) fn log(&self, now: u64, line: &str) {
        self.transcript.borrow_mut().logs += &self.prefixed(now, line);
    }

    pub(crate) fn call(&self, now: u64, line: &str) {
        self.transcript.borrow_mut().strace += &self.prefixed(now, line);
    }

    /// Removes and returns the lines so far.
    pub(crate) fn take(&self) -> Transcript {
        self.transcript.take()
    }

    fn prefixed(&self, now: u64, line: &str) -> String {
        format!("{} {} {line}\n", time(Time::from_ns(now)), self.name)
    }
}
