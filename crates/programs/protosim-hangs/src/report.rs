//! Describes a hang: a few lines for each wait, and then the stacks.

use std::collections::BTreeSet;

use protosim_engine::engine::Time;
use protosim_engine::format;
use protosim_engine::run::{ListItem, Part};
use protosim_kernel::{ConnectionStatus, Resource};

use crate::culprit::{Culprits, Evidence};
use crate::graph::{Graph, Node};
use crate::runtime::is_event_loop;
use crate::stack::{Origin, Stack, abbreviated};
use crate::thread::{Holder, Lock, Thread, ThreadId, Wait};

/// The most waits in one list. A cycle is always shown in full.
const MAX_WAITS: usize = 4;
/// How many frames are shown inside the user's innermost function, and from that function outwards.
const INNER_FRAMES: usize = 6;
const OUTER_FRAMES: usize = 6;

pub(crate) fn parts<'a>(graph: &'a Graph<'a>, culprits: &Culprits<'a>) -> Vec<Part> {
    let mut shown = Vec::new();
    let items = list(graph, &culprits.nodes, &mut shown);
    let mut parts = vec![Part::List { title: Some(heading(culprits).to_owned()), items }];

    if culprits.evidence == Evidence::HalfOpen {
        let remedy =
            "To notice a dead connection, set a read timeout, a heartbeat or a TCP keepalive.";
        parts.push(Part::prose(remedy));
    }

    let mut printed = Vec::new();
    // An idle loop of asyncio has the same stack in every program. Its tasks are listed instead.
    for node in shown.iter().filter(|node| !is_idle_event_loop(node.thread)) {
        let frames = frames(&node.thread.stack);
        if !frames.is_empty() && !printed.contains(&frames) {
            printed.push(frames.clone());
            let title = format!("Stack of {} on {}:", label(node.thread.id), node.machine.name);
            parts.push(Part::Stack { title, frames });
        }
    }

    let others = list(graph, &culprits.others, &mut shown);
    if !others.is_empty() {
        parts.push(Part::List { title: Some("Also waiting:".to_owned()), items: others });
    }

    let mut holders = shown.iter().filter_map(|node| Some(node.thread.lock()?.holder));
    if let Some(Holder::Inferred { reason, .. }) =
        holders.find(|holder| matches!(holder, Holder::Inferred { .. }))
    {
        parts.push(Part::prose(format!(
            "These locks do not record their holders. Each probable holder is inferred:\n{reason}."
        )));
    }
    parts
}

fn is_idle_event_loop(thread: &Thread) -> bool {
    let mut inner = thread.stack.frames.iter().take_while(|(_, origin)| *origin == Origin::Runtime);
    matches!(thread.wait, Wait::Events(_)) && inner.any(is_event_loop)
}

fn heading(Culprits { evidence, nodes, .. }: &Culprits<'_>) -> &'static str {
    let mut locks = nodes.iter().filter_map(|node| node.thread.lock());
    let is_inferred = locks.any(|lock| matches!(lock.holder, Holder::Inferred { .. }));
    let addresses: BTreeSet<_> = nodes
        .iter()
        .filter(|node| node.is_sibling(nodes[0]))
        .filter_map(|node| node.thread.lock()?.address)
        .collect();
    match evidence {
        Evidence::Lock if addresses.len() > 1 => "Blocked on several locks, perhaps in a deadlock:",
        Evidence::Deadlock if is_inferred => "Probable deadlock:",
        Evidence::Deadlock => "Deadlock:",
        Evidence::AbandonedLock => "Stuck on an abandoned lock:",
        Evidence::HalfOpen => "Stuck on a half-open connection:",
        Evidence::Lock | Evidence::BlockedServer | Evidence::NoReply | Evidence::BlockedCommand => {
            "Blocked:"
        }
        Evidence::BlockedEventLoop => "A blocking call has stopped an event loop:",
        Evidence::UnfinishedCommand => "Not finished:",
        Evidence::LongWait => "Waiting for a long time, but perhaps only idle:",
    }
}

/// Describes the waits of `nodes` and of their blockers, and adds those threads to `shown`.
fn list<'a>(graph: &'a Graph<'a>, nodes: &[Node<'a>], shown: &mut Vec<Node<'a>>) -> Vec<ListItem> {
    let limit = shown.len() + MAX_WAITS;
    let mut items = Vec::new();
    for &node in nodes {
        // A whole thread pool often waits at the same line, for the same thing.
        let is_repeat = shown.iter().any(|other| {
            other.is_sibling(node)
                && other.thread.stack.site() == node.thread.stack.site()
                && object(graph, *other) == object(graph, node)
        });
        if is_repeat || shown.len() >= limit {
            continue;
        }
        for link in graph.chain(node) {
            if !shown.contains(&link) {
                shown.push(link);
                items.push(entry(graph, link));
            }
        }
    }
    let omitted = nodes.iter().filter(|node| !shown.contains(node)).count();
    if omitted > 0 {
        items.push(ListItem::new(format::counted(omitted as u64, "more thread")));
    }
    items
}

fn entry(graph: &Graph<'_>, node: Node<'_>) -> ListItem {
    let thread = node.thread;
    let mut text = format!("{}: {} (`{}`)", node.machine.name, label(thread.id), thread.name);
    if let Some(site) = thread.stack.site() {
        text += &format!(" in {}", abbreviated(site));
    }
    let Some(object) = object(graph, node) else { return ListItem::new(text + " is running") };

    let mut wait = "waits".to_owned();
    // Every lock and condition is a futex, so that name would add nothing.
    if let Some(call) = thread.call.as_ref().filter(|call| call.name != "futex") {
        wait += &format!(" in `{}`", call.name);
    }
    wait += &format!(" for {object}");

    let mut details = Vec::new();
    match node.since() {
        Some(Time::ZERO) => details.push("since the boot".to_owned()),
        Some(since) => details.push(format!("since {}", format::time(since))),
        None => {}
    }
    // The timeout of an event loop may be a timerfd.
    if thread.call.is_some() && !thread.has_timeout() && !matches!(thread.wait, Wait::Events(_)) {
        details.push("without a timeout".to_owned());
    }
    if !details.is_empty() {
        wait += &format!(" ({})", details.join(", "));
    }
    let mut item = ListItem { text, details: vec![wait] };
    if graph.is_half_open(node) {
        let remark = "The peer has dropped that connection, and this end has not noticed.";
        item.details.push(remark.to_owned());
    }
    item
}

pub(crate) fn label(id: ThreadId) -> String {
    match id {
        ThreadId::Kernel(tid) => format!("thread {tid}"),
        ThreadId::Goroutine(id) => format!("goroutine {id}"),
    }
}

/// Completes the phrase "waits for". `None` if the thread is running.
fn object(graph: &Graph<'_>, node: Node<'_>) -> Option<String> {
    let thread = node.thread;
    Some(match &thread.wait {
        Wait::Nothing => return None,
        Wait::Sleep => "a timer or a signal".to_owned(),
        Wait::Lock(awaited) => lock(awaited, thread.id),
        Wait::Notification(what) => what.clone(),
        Wait::Join(Some(tid)) => format!("the exit of thread {tid}"),
        Wait::Join(None) => "other threads to finish".to_owned(),
        Wait::Children(pids) => format!("the exit of {}", processes(pids)),
        Wait::FileLock { path, holders } => {
            format!("a lock on {path}, held by {}", processes(holders))
        }
        Wait::File(Resource::Connection(awaited)) => connection(graph, node, awaited),
        Wait::File(Resource::Listener { .. }) => "a new connection".to_owned(),
        Wait::File(Resource::Pipe { is_writer: true, partners }) => {
            format!("room in a pipe to {}", processes(partners))
        }
        Wait::File(Resource::Pipe { is_writer: false, partners }) => {
            format!("data in a pipe from {}", processes(partners))
        }
        Wait::File(Resource::Other(what)) => (*what).to_owned(),
        Wait::Events(files) => match thread.connection() {
            Some(awaited) => connection(graph, node, awaited),
            None => format!("any of {} descriptors", files.len()),
        },
    })
}

fn processes(pids: &[u32]) -> String {
    if pids.is_empty() {
        return "an unknown process".to_owned();
    }
    let pids: Vec<_> = pids.iter().map(u32::to_string).collect();
    format!("process {}", pids.join(" or "))
}

fn lock(Lock { kind, address, variable, holder }: &Lock, waiter: ThreadId) -> String {
    let name = match (variable, address) {
        (Some(variable), _) => format!("the {kind} `{variable}`"),
        (None, Some(address)) => format!("the {kind} at {address:#x}"),
        (None, None) => format!("a {kind}"),
    };
    match *holder {
        Holder::Unknown => format!("{name}, whose holder is unknown"),
        Holder::Recorded(thread) if thread == waiter => format!("{name}, which it holds itself"),
        Holder::Recorded(thread) => format!("{name}, held by {}", label(thread)),
        Holder::Inferred { thread, .. } => format!("{name}, probably held by {}", label(thread)),
        Holder::Gone(tid) => {
            format!("{name}, held by thread {tid}, which is no longer in this process")
        }
    }
}

fn connection(graph: &Graph<'_>, node: Node<'_>, connection: &ConnectionStatus) -> String {
    let host = match graph.peer(node, connection) {
        Some(peer) => peer.name.to_owned(),
        None => connection.peer.ip().to_canonical().to_string(),
    };
    if connection.is_outgoing {
        format!("{host}:{}", connection.peer.port())
    } else {
        format!("a client on {host}")
    }
}

/// The frames around the user's innermost function.
fn frames(stack: &Stack) -> Vec<String> {
    let (inner, outer) = stack.frames.split_at(stack.site_index().unwrap_or(stack.frames.len()));
    let named = inner
        .iter()
        .filter(|(frame, _)| frame.function != "??" && !frame.function.starts_with("runtime."));
    let mut lines: Vec<_> = named.map(|(frame, _)| frame.to_string()).collect();
    // The two ends matter most: the operation that blocks, and the call that the user has made.
    if lines.len() > INNER_FRAMES + 1 {
        let middle = INNER_FRAMES / 2..lines.len() - INNER_FRAMES / 2;
        let gap = format!("... {} more frames", middle.len());
        lines.splice(middle, [gap]);
    }

    // The runtime's frames further out only start the thread.
    let callers = outer.iter().filter(|(_, origin)| *origin > Origin::Runtime);
    lines.extend(callers.take(OUTER_FRAMES).map(|(frame, _)| frame.to_string()));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::culprit::find;
    use crate::test_support::{command, graph, held_by, mutex, stack, thread};

    fn report(threads: impl IntoIterator<Item = Thread>) -> String {
        let graph = graph([command(threads.into_iter().map(|thread| thread.since_second(0)))]);
        let parts = parts(&graph, &find(&graph).unwrap());
        Vec::from_iter(parts.iter().map(Part::to_string)).join("\n\n")
    }

    #[test]
    fn deadlock_shows_its_cycle_then_the_stacks_and_then_its_victims() {
        let text = report([
            thread(1, held_by(2), "std_lock refund main"),
            thread(2, held_by(1), "audit"),
            thread(3, held_by(1), "browse").with_timeout(),
        ]);
        let expected = "\
Deadlock:

    app-0: thread 1 (`shop`) in refund (a.c:7)
        waits for the mutex at 0x2, held by thread 2 (since the boot, without a timeout)
    app-0: thread 2 (`shop`) in audit (a.c:7)
        waits for the mutex at 0x1, held by thread 1 (since the boot, without a timeout)

Stack of thread 1 on app-0:

    std_lock (/src/a.c:7)
    refund (/src/a.c:7)
    main (/src/a.c:7)

Stack of thread 2 on app-0:

    audit (/src/a.c:7)

Also waiting:

    app-0: thread 3 (`shop`) in browse (a.c:7)
        waits for the mutex at 0x1, held by thread 1 (since the boot)";
        assert_eq!(text, expected);
    }

    #[test]
    fn inferred_holder_makes_a_deadlock_probable_and_is_explained() {
        let holder = Holder::Inferred { thread: ThreadId::Kernel(2), reason: "it has a pointer" };
        let text =
            report([thread(1, mutex(0xa, holder), "refund"), thread(2, held_by(1), "audit")]);
        assert!(text.starts_with("Probable deadlock:"), "{text}");
        assert!(text.contains("probably held by thread 2"), "{text}");
        assert!(text.ends_with("is inferred:\nit has a pointer."), "{text}");
    }

    #[test]
    fn repeated_and_surplus_waits_are_only_counted_but_a_cycle_is_complete() {
        let pool = report((1..=6).map(|tid| thread(tid, mutex(0xa, Holder::Unknown), "take")));
        assert_eq!(pool.matches("waits for").count(), 1, "{pool}");
        assert!(pool.contains("5 more threads"), "{pool}");

        let many =
            report((1..=6).map(|tid| thread(tid, mutex(tid.into(), Holder::Unknown), "take")));
        assert_eq!(many.matches("waits for").count(), MAX_WAITS, "{many}");
        assert_eq!(many.matches("Stack of").count(), 1, "{many}");

        let cycle = report((1..=6).map(|tid| thread(tid, held_by(tid % 6 + 1), "take")));
        assert_eq!(cycle.matches("waits for").count(), 6, "{cycle}");
    }

    #[test]
    fn long_stack_keeps_the_blocking_call_and_the_frames_around_the_site() {
        let inner = "std_1 std_2 std_3 std_4 lib_5 lib_6 lib_7 lib_8";
        let lines = frames(&stack(&format!("{inner} site std_call a b c d e f")));
        let text = lines.join(" ").replace(" (/src/a.c:7)", "");
        assert_eq!(text, "std_1 std_2 std_3 ... 2 more frames lib_6 lib_7 lib_8 site a b c d e");
    }
}
