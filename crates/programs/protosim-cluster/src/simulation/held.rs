//! Explains a race condition in the message of a failure.
//!
//! The fault `stall` *holds* one thread while the others run. This file reports the stack of the
//! held thread, and what the threads that *overtook* it did meanwhile.

use protosim_engine::engine::Span;
use protosim_engine::faults::Fault;
use protosim_engine::format;
use protosim_engine::run::{ListItem, Part};
use protosim_kernel::platform::{Activation, Location};
use protosim_kernel::{HeldAt, HeldThread, Machine, Overtaker};
use protosim_linux::CodeLocation;

use crate::config::Faults;
use crate::machine::Node;
use crate::scenario::Scenario;

const MAX_FRAMES: usize = 8;
const MAX_OVERTAKERS: usize = 4;
const MAX_CALLS: usize = 6;
const MAX_CALL_SITES: usize = 3;

/// Linux may wake any thread this late.
const BRIEF_HOLD: Span = Span::from_us(50);

/// The C library makes these system calls in each new thread, so they explain nothing.
const CALLS_OF_NEW_THREADS: [&str; 2] = ["rseq", "set_robust_list"];

/// What a report says instead of the frames of that runtime.
pub(super) const GO_RUNTIME: &str = "Go's runtime";

/// The frames of these sources lie between a user's code and an instruction, and explain nothing.
const LIBRARY_SOURCES: [&str; 3] = ["(/rustc/", "/lib/rustlib/", "(/usr/include/"];

/// The packages of Go and Java that lie between a user's code and a system call.
const LIBRARY_PACKAGES: [&str; 15] = [
    "bufio.",
    "fmt.",
    "internal/",
    "java.",
    "jdk.",
    "log.",
    "net.",
    "org.junit.",
    "os.",
    "runtime.",
    "runtime/",
    "sync.",
    "syscall.",
    "testing.",
    "time.",
];

/// The substrings that mark a bare address, and the sources of Python, of our plugins and of
/// Node.js.
const FOREIGN_SOURCES: [&str; 6] =
    ["+0x", "/lib/python", "/lib64/python", "(<frozen ", "/run/protosim/", "/out/../"];

/// Whether the holds of a run are recorded. Among the hundreds that a seed draws, the last ones
/// would explain nothing. Only a user names a function or a line.
pub(super) fn are_recorded(scenario: &Scenario) -> bool {
    let repeats = |fault: &Fault| {
        let Fault::Stall { places, times, at, .. } = fault else { return false };
        let is_named =
            at.as_ref().is_some_and(|at| matches!(at.parse(), Ok(CodeLocation::Named(_))));
        places.is_some() || *times > 1 && !is_named
    };
    scenario.shrunk_from.is_some()
        || !scenario.steps.iter().filter_map(|step| step.action.fault()).any(repeats)
}

/// Describes each of the last holds on a machine.
pub(super) fn parts(node: &Node, scenario: &Scenario) -> Vec<Part> {
    let kernel = &node.machine.kernel;
    let machine = &node.supervisor().config.name;
    let mut parts = Vec::from_iter(precedence(node, scenario).map(Part::prose));
    for HeldThread { thread, at, span, stack, script, others, .. } in kernel.held_threads() {
        let is_for_wait = matches!(at, HeldAt::Place(place)
            if Activation::named(place).is_some_and(Activation::is_wait_of_other_thread));
        // Such a schedule also holds the idle threads of Go, and any thread just before a wait ends.
        let is_brief = *span < BRIEF_HOLD.as_ns();
        if is_for_wait && (is_brief || is_in_go_runtime(&kernel.describe(stack))) {
            continue;
        }
        let span = format::seconds(Span::from_ns(*span));
        let mut text = format!("On {machine}, {thread} was held for {span}");
        if *at == HeldAt::Place(Activation::Start.name()) {
            parts.push(Part::prose(text + " before its first instruction."));
        } else {
            if let HeldAt::Call(_) = at {
                text += &format!(" {at}");
            } else if *at == HeldAt::Place(Activation::Wakeup.name()) {
                text += " when it woke up";
            } else if *at == HeldAt::Place(Activation::SyscallExit.name()) {
                text += " after a system call";
            } else if *at == HeldAt::Place(Activation::TimerExpiry.name()) {
                text += " when its timer expired";
            } else if *at == HeldAt::Place(Activation::ClockRead.name()) {
                text += " after it had read the clock";
            } else if *at == HeldAt::Place(Activation::Sync.name()) {
                text += " after a sync, as if the disk were slow,";
            } else if *at == HeldAt::Place(Activation::ChildWakeup.name()) {
                text += ", along with its whole process,";
            } else if *at == HeldAt::Place(Activation::Output.name()) {
                text += " after a write to its output, as if that pipe were full,";
            } else if is_for_wait {
                text += ", until a sleep or a timeout had ended,";
            }
            let native = kernel.describe(stack);
            let frames = if scenario.cluster.test.is_some() {
                own_frames(native, script)
            } else {
                frames(native, script).collect()
            };
            if frames.is_empty() {
                parts.push(Part::prose(text.trim_end_matches(',').to_owned() + "."));
            } else if is_in_go_runtime(&frames) {
                parts.push(Part::prose(format!("{text} in {GO_RUNTIME}.")));
            } else if scenario.cluster.test.is_some() && !is_own(&frames[0]) {
                parts.push(Part::prose(format!("{text} in {}.", frames[0])));
            } else {
                parts.push(Part::Stack { title: text + " in:", frames });
            }
        }

        // A thread that has changed the contested value is the most likely culprit.
        let mut others: Vec<_> = others.iter().collect();
        others.sort_by_key(|other| (other.change.is_none(), other.calls.is_empty()));
        let shown = others.iter().take(MAX_OVERTAKERS);
        let mut items = Vec::from_iter(shown.map(|other| overtaker(kernel, other)));
        if others.len() > MAX_OVERTAKERS {
            items.push(ListItem::new(format!("and {} more", others.len() - MAX_OVERTAKERS)));
        }
        if !items.is_empty() {
            parts.push(Part::List { title: Some("It was overtaken by:".to_owned()), items });
        }
    }
    // A directed schedule may hold one thread at the same place several times.
    parts.dedup();
    parts.extend(starvation(node, scenario).map(Part::prose));
    parts
}

/// Explains the order in which a directed schedule runs the threads of a test. That order alone may
/// cause the failure, without any hold.
fn precedence(node: &Node, scenario: &Scenario) -> Option<&'static str> {
    if !node.supervisor().config.is_client() {
        return None;
    }
    scenario.steps.iter().rev().find_map(|step| {
        let Fault::Stall { at: Some(place), .. } = step.action.fault()? else { return None };
        let moment = Activation::named(place).filter(|moment| moment.is_wait_of_other_thread())?;
        Some(if moment == Activation::OlderWaits {
            "This schedule prefers older threads, so work that the test hands to another thread \
             may be late."
        } else {
            "This schedule prefers newer threads, so a thread that is handed some work may finish it \
             before the sender continues."
        })
    })
}

/// Points out holds of a test's threads that are so long that a user may accept the failure.
fn starvation(node: &Node, scenario: &Scenario) -> Option<String> {
    let spans = node.machine.kernel.held_threads().iter().map(|held| held.span);
    let longest = Span::from_ns(spans.max().unwrap_or(0));
    let total = Span::from_ns(node.machine.kernel.time_held());
    if total <= Faults::ORDINARY_DELAY || !node.supervisor().config.is_client() {
        return None;
    }
    if longest <= Faults::ORDINARY_DELAY {
        let milliseconds = total.as_ns() / 1_000_000;
        return Some(format!(
            "The delays of the test's threads add up to {milliseconds} ms, as on an overloaded \
             computer. If a timeout has expired, it may just be too short for that."
        ));
    }
    // While other faults remain, the shrinker may have been interrupted before it came to this one.
    let is_only_cause = scenario.shrunk_from.is_some() && scenario.steps.len() == 1;
    let verb = if is_only_cause { "needs" } else { "follows" };
    let milliseconds = longest.as_ns() / 1_000_000;
    Some(format!(
        "This failure {verb} a long starvation: a thread did not run for {milliseconds} ms, as \
         on an overloaded computer. To accept that, lower `--max-delay` of `protosim test`, or \
         `faults.max_delay` in a file."
    ))
}

/// A frame without a source line, or in the library of a language, is seldom the user's.
pub(super) fn is_own(frame: &str) -> bool {
    let is_foreign =
        FOREIGN_SOURCES.iter().chain(&LIBRARY_SOURCES).any(|text| frame.contains(text));
    // Tools such as pytest start from a generated script.
    let is_launcher =
        frame.starts_with("<module>") && frame.contains("/bin/") && !frame.contains(".py:");
    let is_library = LIBRARY_PACKAGES.iter().any(|package| frame.starts_with(package));
    !is_foreign && !is_unnamed(frame) && !is_launcher && !is_library
}

fn is_unnamed(frame: &str) -> bool {
    frame.starts_with("??") || frame.starts_with("0x")
}

/// Whether a stack belongs to Go's scheduler or its collector, rather than to any goroutine of a program.
pub(super) fn is_in_go_runtime(frames: &[String]) -> bool {
    let is_runtime =
        |frame: &String| frame.starts_with("runtime.") || frame.starts_with("internal/runtime/");
    // The stack of a new thread ends with an address that has no name.
    let mut named = frames.iter().filter(|frame| !is_unnamed(frame)).peekable();
    named.peek().is_some() && named.all(is_runtime)
}

/// The frames in the user's code, without those of the runtime and the test runner around them.
fn own_frames(native: Vec<String>, script: &[String]) -> Vec<String> {
    let all = if script.is_empty() { &native } else { script };
    let own: Vec<_> = all.iter().filter(|frame| is_own(frame)).take(MAX_FRAMES).cloned().collect();
    if own.is_empty() { frames(native, script).collect() } else { own }
}

/// The frames that say most. Those of a script replace those of its interpreter.
pub(super) fn frames(mut native: Vec<String>, script: &[String]) -> impl Iterator<Item = String> {
    // Java's interpreter is generated code, whose frames are bare addresses.
    let is_interpreter = |frame: &String| {
        !script.is_empty() && (frame.starts_with("0x") || frame.to_lowercase().contains("python"))
    };
    native.truncate(native.iter().position(is_interpreter).unwrap_or(usize::MAX));
    let is_informative = |frame: &String| {
        !frame.starts_with("??") && !LIBRARY_SOURCES.iter().any(|source| frame.contains(source))
    };
    if native.iter().chain(script).any(is_informative) {
        native.retain(is_informative);
    }
    native.into_iter().take(MAX_FRAMES).chain(script.iter().take(MAX_FRAMES).cloned())
}

/// What a thread has done during a hold, and where in the user's compiled code.
fn overtaker(kernel: &Machine, other: &Overtaker) -> ListItem {
    let site = |(name, stack): &(&str, Vec<Location>)| {
        let frames = kernel.describe(stack);
        // With debug information, CPython's own sources would look like the user's.
        if frames.iter().any(|frame| frame.starts_with("_PyEval")) {
            return None;
        }
        let frame = frames.iter().find(|frame| is_own(frame))?;
        Some(format!("{name} in {}", without_directory(frame)))
    };
    let details = other.calls.iter().filter_map(site).take(MAX_CALL_SITES).collect();
    ListItem { text: describe(other), details }
}

/// Shortens `serve (/src/bank.c:24)` to `serve (bank.c:24)`.
pub(super) fn without_directory(frame: &str) -> String {
    let Some((function, path)) = frame.rsplit_once(" (") else { return frame.to_owned() };
    format!("{function} ({}", path.rsplit('/').next().unwrap_or(path))
}

fn describe(Overtaker { thread, calls, change, .. }: &Overtaker) -> String {
    let mut actions = Vec::new();
    if let Some((old, new)) = *change {
        let [old, new] = [old, new].map(number);
        actions.push(format!("changed the value that it was about to use from {old} to {new}"));
    }
    let calls =
        calls.iter().map(|(name, _)| *name).filter(|call| !CALLS_OF_NEW_THREADS.contains(call));
    let calls = Vec::from_iter(calls.take(MAX_CALLS));
    if !calls.is_empty() {
        actions.push(format!("called {}", calls.join(", ")));
    }
    if actions.is_empty() {
        thread.clone()
    } else {
        format!("{thread}, which {}", actions.join(", and "))
    }
}

/// A large value is probably an address.
pub(super) fn number(value: u64) -> String {
    if value < 1 << 20 { value.to_string() } else { format!("{value:#x}") }
}
