//! Python stack traces, for the reports about threads that are paused or stuck.
//!
//! CPython's frame layout changes with each version, but every version prints a traceback on a
//! fatal error. So a throwaway copy of the process is made to call `Py_FatalError`, and its output
//! is parsed. For anything beyond a stack, an [`Interpreter`] runs a script in a copy of the machine.

use super::State;
use super::runtime::invoke;
use super::tracee::Tracee;
use crate::call::Call;
use crate::platform::{Frame, Registers, Turn};

const FATAL_ERROR: &str = "Py_FatalError";

/// The heading of the caller's frames. Those of other threads come before and after them.
const HEADING: &str = "Current thread";

/// The cost of a stack is counted in system calls, because CPython 3.8 makes one for each character.
/// Copying the process takes about as long as this many.
const COST_OF_COPY: u32 = 1_000;

/// The records of one run end at this cost, which is about ten seconds. A run with thousands of holds
/// would otherwise take minutes.
const RECORDS_COST_MAX: u32 = 500_000;

/// Whether the stacks of this run have been too costly to record more of them.
pub(super) const fn is_over_budget(call: &Call<'_>) -> bool {
    call.kernel.scheduler.cost_of_stacks >= RECORDS_COST_MAX
}

/// The frames of the caller, innermost first. Empty for other programs.
pub(super) fn stack(call: &mut Call<'_>) -> Vec<Frame> {
    let Some(function) = call.platform.export(call.space, FATAL_ERROR) else { return Vec::new() };
    let turn = Turn::new(call.kernel.clocks, call.kernel.seed);
    let mut cost = COST_OF_COPY;
    let output = Tracee::of(call, Some(turn)).output_of(function, |output| {
        cost += 1;
        // An empty line ends the frames of each thread.
        output.ends_with(b"\n\n") && String::from_utf8_lossy(output).contains(HEADING)
    });
    let total = &mut call.kernel.scheduler.cost_of_stacks;
    *total = total.saturating_add(cost);
    let output = String::from_utf8_lossy(&output);

    // Each frame below the heading has the form `  File "app.py", line 12 in handle`.
    let lines = output.lines().skip_while(|line| !line.starts_with(HEADING)).skip(1);
    let frame = |line: &str| {
        let (file, rest) = line.strip_prefix("  File \"")?.split_once("\", line ")?;
        let (line, function) = rest.split_once(" in ")?;
        Some(Frame {
            function: function.to_owned(),
            file: file.to_owned(),
            line: line.parse().ok(),
        })
    };
    // While any thread runs a finalizer for the garbage collector, a remark precedes the frames.
    lines.skip_while(|line| line.trim() == "Garbage-collecting").map_while(frame).collect()
}

/// The addresses of the functions with which any thread can run Python code.
pub(super) struct Interpreter {
    take_lock: u64,
    run_string: u64,
}

impl Interpreter {
    /// `None` unless the caller's process is CPython.
    pub(super) fn of(call: &mut Call<'_>) -> Option<Self> {
        Some(Self {
            take_lock: call.platform.export(call.space, "PyGILState_Ensure")?,
            run_string: call.platform.export(call.space, "PyRun_SimpleString")?,
        })
    }

    /// Makes the caller run a `script` in its next turn. It can never go back to what it was doing.
    /// Returns `None` if the interpreter's lock is not free.
    pub(super) fn start_script(&self, call: &mut Call<'_>, script: &str) -> Option<()> {
        invoke::integer(call, self.take_lock, &[])?;

        let text = [script.as_bytes(), &[0]].concat();
        let mut registers = call.thread().registers;
        let address =
            registers[Registers::SP].checked_sub(invoke::SCRATCH_DEPTH + text.len() as u64)?;
        call.write(address, &text).ok()?;
        registers[Registers::SP] = address;
        registers.enter_function(self.run_string);
        registers[Registers::C_ARGUMENTS[0]] = address;
        call.thread().registers = registers;
        call.thread().state = State::Running { from: 0 };
        Some(())
    }
}
