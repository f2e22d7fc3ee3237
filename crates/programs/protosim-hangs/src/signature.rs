//! Names a hang after the code locations of its waits, so that one bug has one signature.
//!
//! Thread IDs, addresses, times and replica numbers vary between seeds, and so do the threads that
//! queue up behind the culprit. None of them is part of a signature.

use std::collections::BTreeSet;

use crate::culprit::{Culprits, Evidence, has_waited_long};
use crate::graph::{Graph, Node};
use crate::stack::{abbreviated, file_name};
use crate::thread::Wait;

pub(crate) fn of<'a>(
    graph: &'a Graph<'a>,
    Culprits { evidence, nodes, .. }: &Culprits<'a>,
) -> String {
    let first = nodes[0];
    let siblings: Vec<_> = nodes.iter().copied().filter(|node| node.is_sibling(first)).collect();
    match evidence {
        Evidence::Deadlock => format!("deadlock in {}", sites(nodes)),
        Evidence::HalfOpen => {
            format!("half-open connection{} in {}", peer(graph, first), site(first))
        }
        Evidence::NoReply => {
            format!("unanswered request{} in {}", peer(graph, first), sites(&[first]))
        }
        Evidence::AbandonedLock | Evidence::Lock => of_lock(graph, &siblings),
        Evidence::BlockedServer | Evidence::BlockedEventLoop => format!("hang in {}", site(first)),
        // Any of a command's threads may be the one that matters.
        Evidence::BlockedCommand | Evidence::UnfinishedCommand | Evidence::LongWait => {
            format!("hang in {}", sites(&siblings))
        }
    }
}

/// All waits of an event loop have the same stack, so only their peers tell them apart.
fn peer(graph: &Graph<'_>, node: Node<'_>) -> String {
    if let Wait::Events(_) = node.thread.wait
        && let Some(connection) = node.thread.connection()
        && let Some(peer) = graph.peer(node, connection)
    {
        return format!(" to {}", peer.group);
    }
    String::new()
}

/// For threads of one process that wait for locks, without a known cycle.
fn of_lock<'a>(graph: &'a Graph<'a>, waiters: &[Node<'a>]) -> String {
    if let [_, .., holder] = graph.chain(waiters[0])[..]
        && has_waited_long(graph, holder)
    {
        return format!("lock held in {}", site(holder));
    }

    // Later waiters for the same lock are only victims.
    let mut seen = BTreeSet::new();
    let mut firsts = waiters.to_vec();
    firsts.retain(|node| {
        node.thread.lock().and_then(|lock| lock.address).is_none_or(|address| seen.insert(address))
    });
    // Several blocked locks suggest a cycle, whose signature should not depend on whether its
    // holders could be inferred.
    if seen.len() > 1 {
        return format!("deadlock in {}", sites(&firsts));
    }
    format!("lock wait in {}", sites(&firsts))
}

fn sites(nodes: &[Node<'_>]) -> String {
    let mut sites: BTreeSet<_> = nodes.iter().map(|node| site(*node)).collect();
    // One line for all waits may be in a helper that the whole program uses.
    if sites.len() == 1 {
        let callers: BTreeSet<_> = nodes
            .iter()
            .filter_map(|node| Some(node.thread.stack.caller()?.function.clone()))
            .collect();
        if !callers.is_empty() {
            sites = BTreeSet::from([format!("{}, called by {}", list(sites), list(callers))]);
        }
    }
    list(sites)
}

fn list(items: BTreeSet<String>) -> String {
    Vec::from_iter(items).join(" and ")
}

fn site(node: Node<'_>) -> String {
    match node.thread.stack.site() {
        // An offset changes with each build, so it serves only if there is no name.
        Some(frame) if frame.line.is_none() && frame.function != "??" => frame.function.clone(),
        Some(frame) => abbreviated(frame),
        None => format!("{} on {}", file_name(&node.process.status.program), node.machine.group),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::culprit::find;
    use crate::test_support::{CUTOFF, command, graph, held_by, mutex, queue, request, thread};
    use crate::thread::{Holder, Thread};

    fn signature(threads: impl IntoIterator<Item = Thread>) -> String {
        let graph = graph([command(threads)]);
        of(&graph, &find(&graph).unwrap())
    }

    #[test]
    fn deadlock_has_one_signature_whatever_its_ids_victims_and_known_holders() {
        let expected = "deadlock in audit (a.c:7) and refund (a.c:7)";
        let known = [thread(1, held_by(2), "refund"), thread(2, held_by(1), "audit")];
        assert_eq!(signature(known), expected);

        let with_victim = [
            thread(3, held_by(5), "browse"),
            thread(4, held_by(5), "refund"),
            thread(5, held_by(4), "audit"),
        ];
        assert_eq!(signature(with_victim), expected);

        let unknown = [
            thread(7, mutex(0xa, Holder::Unknown), "browse").since_second(5),
            thread(8, mutex(0xa, Holder::Unknown), "audit"),
            thread(9, mutex(0xb, Holder::Unknown), "refund"),
        ];
        assert_eq!(signature(unknown), expected);
    }

    #[test]
    fn waits_in_one_helper_are_distinguished_by_their_callers() {
        let cycle =
            [thread(1, held_by(2), "lock refund"), thread(2, held_by(1), "lock std_call audit")];
        assert_eq!(signature(cycle), "deadlock in lock (a.c:7), called by audit and refund");
    }

    #[test]
    fn lock_wait_is_named_after_a_holder_that_is_blocked_too() {
        let with_holder =
            |wait| signature([thread(1, held_by(2), "take"), thread(2, wait, "save")]);
        assert_eq!(with_holder(Wait::Sleep), "lock held in save (a.c:7)");
        assert_eq!(with_holder(Wait::Nothing), "lock wait in take (a.c:7)");
    }

    #[test]
    fn event_loop_without_a_site_is_named_after_machine_groups() {
        let [outgoing, _] = request();
        let event_loop = thread(1, Wait::Events(vec![outgoing]), "std_poll");
        assert_eq!(signature([event_loop]), "half-open connection to db in shop on app");
    }

    #[test]
    fn polling_loop_is_named_although_an_idle_helper_has_waited_longer() {
        for function in ["refund", "audit"] {
            let poller = thread(1, Wait::Sleep, function).since_second(CUTOFF + 1);
            let found = signature([poller, thread(2, queue(), "logger")]);
            assert!(found.contains(&format!("{function} (a.c:7)")), "{found}");
        }
    }
}
