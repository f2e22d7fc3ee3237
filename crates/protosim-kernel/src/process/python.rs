//! Python stack traces, for the reports about threads that are paused or stuck.
//!
//! CPython's frame layout changes with each version, but every version prints a traceback on a
//! fatal error. So a throwaway copy of the process is made to call `Py_FatalError`, and its output
//! is parsed.

use super::tracee::Tracee;
use crate::call::Call;
use crate::platform::{Frame, Turn};

const FATAL_ERROR: &str = "Py_FatalError";

/// The frames of the caller, innermost first. Empty for other programs.
pub(super) fn stack(call: &mut Call<'_>) -> Vec<Frame> {
    let Some(function) = call.platform.export(call.space, FATAL_ERROR) else { return Vec::new() };
    let turn = Turn::new(call.kernel.clocks, call.kernel.seed);
    let output = Tracee::of(call, Some(turn)).output_of(function);
    let output = String::from_utf8_lossy(&output);

    // Each frame below the heading has the form `  File "app.py", line 12 in handle`.
    let lines = output.lines().skip_while(|line| !line.starts_with("Current thread")).skip(1);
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
