//! Stalls in the words of the program: where a thread stood, and what overtook it.

use protosim_engine::engine::Span;
use protosim_engine::faults::Fault;
use protosim_engine::format;
use protosim_kernel::{HeldAt, HeldThread, Overtaker};
use protosim_linux::CodeLocation;

use crate::machine::Node;
use crate::scenario::Scenario;

const FRAMES: usize = 8;
const OVERTAKERS: usize = 4;
const CALLS: usize = 6;

/// The frames of these sources lie between a user's code and an instruction, and explain nothing.
const LIBRARY_SOURCES: [&str; 3] = ["(/rustc/", "/lib/rustlib/", "(/usr/include/"];

/// Whether the holds of a run are recorded. Among the hundreds that a seed draws, the last ones
/// would explain nothing. Only a user names a function or a line.
pub(super) fn are_recorded(scenario: &Scenario) -> bool {
    let repeats = |it: &Fault| {
        let Fault::Stall { places, times, at, .. } = it else { return false };
        let is_named =
            at.as_ref().is_some_and(|at| matches!(at.parse(), Ok(CodeLocation::Named(_))));
        places.is_some() || *times > 1 && !is_named
    };
    scenario.shrunk_from.is_some()
        || !scenario.steps.iter().filter_map(|step| step.action.fault()).any(repeats)
}

/// A paragraph for each of the last holds on a machine.
pub(super) fn paragraphs(node: &Node) -> String {
    let (kernel, machine) = (&node.machine.kernel, &node.supervisor().config.name);
    let mut text = String::new();
    for HeldThread { thread, at, span, stack, script, others, .. } in kernel.held_threads() {
        let span = format::seconds(Span::from_ns(*span));
        let call = if let HeldAt::Call(_) = at { format!(" {at}") } else { String::new() };
        text += &format!("\n\nOn {machine}, {thread} was held for {span}{call} in:\n");
        text.extend(frames(kernel.describe(stack), script).map(|frame| format!("\n    {frame}")));
        let mut others: Vec<_> = others.iter().collect();
        others.sort_by_key(|other| (other.change.is_none(), other.calls.is_empty()));
        text += if others.is_empty() { "" } else { "\n\nIt was overtaken by:\n" };
        text.extend(others.iter().take(OVERTAKERS).map(|other| format!("\n    {}", deeds(other))));
        if others.len() > OVERTAKERS {
            text += &format!("\n    and {} more", others.len() - OVERTAKERS);
        }
    }
    text
}

/// The frames that say most. Those of a script replace those of its interpreter.
fn frames(mut native: Vec<String>, script: &[String]) -> impl Iterator<Item = String> {
    let is_interpreter = |it: &String| !script.is_empty() && it.to_lowercase().contains("python");
    native.truncate(native.iter().position(is_interpreter).unwrap_or(usize::MAX));
    let is_telling = |it: &String| {
        !it.starts_with("??") && !LIBRARY_SOURCES.iter().any(|source| it.contains(source))
    };
    if native.iter().chain(script).any(is_telling) {
        native.retain(is_telling);
    }
    native.into_iter().take(FRAMES).chain(script.iter().take(FRAMES).cloned())
}

fn deeds(Overtaker { thread, calls, change, .. }: &Overtaker) -> String {
    let number = |it: u64| if it < 1 << 20 { it.to_string() } else { format!("{it:#x}") };
    let change = change.map(|(old, new)| {
        format!(
            "changed the value that it was about to use from {} to {}",
            number(old),
            number(new)
        )
    });
    let calls = (!calls.is_empty())
        .then(|| format!("called {}", calls[..calls.len().min(CALLS)].join(", ")));
    let deeds: Vec<_> = change.into_iter().chain(calls).collect();
    if deeds.is_empty() {
        thread.clone()
    } else {
        format!("{thread}, which {}", deeds.join(", and "))
    }
}
