//! Stalls in the words of the program: where a thread stood, and what overtook it.

use protosim_engine::engine::Span;
use protosim_engine::format;
use protosim_kernel::{HeldAt, HeldThread, Overtaker};

use crate::machine::Node;

/// With more stalls in a scenario, the last holds are seldom the cause, and they are not recorded.
pub(super) const STALLS_MAX: usize = 4;

const FRAMES: usize = 8;
const OVERTAKERS: usize = 4;
const CALLS: usize = 6;

/// The frames of these sources lie between a user's code and an instruction, and explain nothing.
const LIBRARY_SOURCES: [&str; 3] = ["(/rustc/", "/lib/rustlib/", "(/usr/include/"];

/// A paragraph for each of the last holds on a machine.
pub(super) fn paragraphs(node: &Node) -> String {
    let (kernel, machine) = (&node.machine.kernel, &node.supervisor().config.name);
    let mut text = String::new();
    for HeldThread { thread, at, span, stack, others, .. } in kernel.held_threads() {
        let span = format::seconds(Span::from_ns(*span));
        let call = if let HeldAt::Call(_) = at { format!(" {at}") } else { String::new() };
        text += &format!("\n\nOn {machine}, {thread} was held for {span}{call} in:\n");
        let mut frames = kernel.describe(stack);
        frames.retain(|frame| !LIBRARY_SOURCES.iter().any(|source| frame.contains(source)));
        text.extend(frames.iter().take(FRAMES).map(|frame| format!("\n    {frame}")));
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
