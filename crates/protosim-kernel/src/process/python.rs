//! The Python functions that a thread of CPython is in.
//!
//! The layout of frames changes with each version. But each one prints them when it gives up, so a
//! copy of the process is made to do that.

use super::tracee::Tracee;
use crate::call::Call;
use crate::platform::Turn;

const GIVE_UP: &str = "Py_FatalError";

/// One line for each frame of the caller, innermost first. Empty for other programs.
pub(super) fn stack(call: &mut Call<'_>) -> Vec<String> {
    let Some(function) = call.platform.export(call.space, GIVE_UP) else { return Vec::new() };
    let turn = Turn::new(call.kernel.clocks, call.kernel.seed);
    let output = Tracee::of(call, Some(turn)).output_of(function);
    let output = String::from_utf8_lossy(&output);
    let lines = output.lines().skip_while(|line| !line.starts_with("Current thread")).skip(1);
    let frame = |line: &str| {
        let (file, rest) = line.strip_prefix("  File \"")?.split_once("\", line ")?;
        rest.split_once(" in ").map(|(line, function)| format!("{function} ({file}:{line})"))
    };
    lines.map_while(frame).collect()
}
