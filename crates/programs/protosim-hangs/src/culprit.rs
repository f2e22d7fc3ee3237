//! Picks the threads that explain a hang.
//!
//! Most threads of a healthy server are blocked for minutes too: on condition variables, on idle
//! connections, and even on the mutex of a work queue. So a long wait proves nothing by itself. It
//! counts if it cannot end, or if the test or a client is waiting for its process.

use protosim_engine::engine::Time;
use protosim_kernel::Resource;

use crate::graph::{Graph, Node};
use crate::runtime::{PYTHON_FUTURE, is_event_loop};
use crate::stack::Origin;
use crate::thread::{Holder, Lock, ThreadId, Wait, connections};
use crate::{Certainty, Expectation};

/// Parts of the names of the functions that call Go's HTTP and gRPC handlers.
const GO_HANDLERS: &[&str] = &[".ServeHTTP", ".processUnaryRPC"];

/// The reason to suspect a thread, strongest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Evidence {
    /// The thread is part of a cycle.
    Deadlock,
    /// The holder of the thread's lock no longer exists.
    AbandonedLock,
    /// The peer no longer has the thread's connection.
    HalfOpen,
    /// The thread waits for a lock, although it has work to do.
    Lock,
    /// The thread blocks a server that has work to do.
    BlockedServer,
    /// The thread belongs to a command, and waits for a server.
    NoReply,
    /// The thread belongs to a command, and waits for something other than a server.
    BlockedCommand,
    /// The thread blocks inside a task of asyncio, and so stops all other tasks.
    BlockedEventLoop,
    /// The thread belongs to a command, but only sleeps, polls, or waits for its own threads.
    UnfinishedCommand,
    /// The thread has waited for long in the user's code or for a library's lock, which an idle
    /// thread may do too.
    LongWait,
}

impl Evidence {
    pub(crate) const fn certainty(self) -> Certainty {
        match self {
            Self::Deadlock | Self::AbandonedLock | Self::HalfOpen => Certainty::Stuck,
            Self::Lock
            | Self::BlockedServer
            | Self::NoReply
            | Self::BlockedCommand
            | Self::BlockedEventLoop => Certainty::Likely,
            Self::UnfinishedCommand | Self::LongWait => Certainty::Possible,
        }
    }
}

pub(crate) struct Culprits<'a> {
    pub(crate) evidence: Evidence,
    /// A cycle in its order, or else all threads with this evidence, longest wait first. A
    /// blocked command also has its polling threads here, and begins with its main thread. Never
    /// empty.
    pub(crate) nodes: Vec<Node<'a>>,
    /// Threads with weaker evidence, which are often the victims.
    pub(crate) others: Vec<Node<'a>>,
}

pub(crate) fn find<'a>(graph: &'a Graph<'a>) -> Option<Culprits<'a>> {
    let candidates = graph.nodes().filter(|node| node.machine.is_suspect);
    let mut ranked: Vec<_> =
        candidates.filter_map(|node| Some((evidence(graph, node)?, node))).collect();
    ranked.sort_by_key(|(evidence, node)| {
        (*evidence, node.thread.stack.origin() != Origin::Own, node.since().unwrap_or(Time::MAX))
    });

    let &(evidence, first) = ranked.first()?;
    let mut nodes = if evidence == Evidence::Deadlock {
        graph.chain(first)
    } else {
        // Threads in the user's code displace the background threads of libraries.
        let origin = first.thread.stack.origin();
        let equals = ranked
            .iter()
            .filter(|(other, node)| *other == evidence && node.thread.stack.origin() >= origin);
        equals.map(|(_, node)| *node).collect()
    };
    if evidence == Evidence::BlockedCommand {
        add_pollers(&mut nodes, &ranked);
    }

    ranked.retain(|(other, node)| {
        other.certainty() != Certainty::Possible
            && node.thread.stack.origin() == Origin::Own
            && !nodes.contains(node)
    });
    let mut others = Vec::from_iter(ranked.into_iter().map(|(_, node)| node));
    let siblings = graph.nodes().filter(|node| node.is_sibling(first) && !nodes.contains(node));
    others.extend(siblings.filter(|node| may_be_awaited(*node, evidence)));
    Some(Culprits { evidence, nodes, others })
}

/// Whether the culprits with this `evidence` may be waiting for a thread that looks idle.
fn may_be_awaited(node: Node<'_>, evidence: Evidence) -> bool {
    match (evidence, &node.thread.wait) {
        // The thread needs a result from the blocked loop.
        (Evidence::BlockedEventLoop, Wait::Notification(what)) => what == PYTHON_FUTURE,
        // A test waits for its own server to stop.
        (Evidence::BlockedCommand, Wait::File(Resource::Listener { .. })) => {
            node.thread.stack.origin() == Origin::Own
        }
        _ => false,
    }
}

/// A command that polls forever never waits long, so its idle helpers would get all the blame.
/// They stay in the list, because it may be polling for one of them.
fn add_pollers<'a>(blocked: &mut Vec<Node<'a>>, ranked: &[(Evidence, Node<'a>)]) {
    let first = blocked[0];
    let is_main = |node: &Node<'a>| node.is_sibling(first) && node.thread.is_main;
    if !blocked.iter().any(is_main) {
        for &(evidence, node) in ranked {
            let is_polling = matches!(node.thread.wait, Wait::Sleep) || node.thread.has_timeout();
            if evidence == Evidence::UnfinishedCommand && node.is_sibling(first) && is_polling {
                blocked.push(node);
            }
        }
    }
    blocked.sort_by_key(|node| !is_main(node));
}

fn evidence<'a>(graph: &'a Graph<'a>, node: Node<'a>) -> Option<Evidence> {
    if is_deadlocked(graph, node) {
        return Some(Evidence::Deadlock);
    }
    if has_waited_long(graph, node) {
        let of_loop = blocks_event_loop(node).then_some(Evidence::BlockedEventLoop);
        if let Some(evidence) = evidence_of_long_wait(graph, node).into_iter().chain(of_loop).min()
        {
            return Some(evidence);
        }
    }
    let is_command = node.expectation() == Some(Expectation::Exits);
    // The stack of a task ends before the user's code that has started its event loop.
    let stack = &node.thread.stack;
    let is_own = stack.origin() == Origin::Own || stack.frames.last().is_some_and(is_event_loop);
    (is_command && is_own).then_some(Evidence::UnfinishedCommand)
}

/// Whether a task or a callback of asyncio waits for another thread. A command is blamed for such
/// waits by its own rules.
fn blocks_event_loop(node: Node<'_>) -> bool {
    let thread = node.thread;
    node.expectation() != Some(Expectation::Exits)
        && matches!(thread.wait, Wait::Lock(_) | Wait::Notification(_) | Wait::Join(_))
        && thread.stack.frames.iter().any(is_event_loop)
}

/// A wait of unknown length counts as long.
pub(crate) fn has_waited_long(graph: &Graph<'_>, node: Node<'_>) -> bool {
    !matches!(node.thread.wait, Wait::Nothing)
        && node.since().is_none_or(|since| graph.is_long_ago(since))
}

fn is_deadlocked<'a>(graph: &'a Graph<'a>, node: Node<'a>) -> bool {
    let chain = graph.chain(node);
    if chain.last().and_then(|last| graph.blocker(*last)) != Some(node) {
        return false;
    }
    // A process that reads from its own pipe is usually waiting for its signal handler.
    if chain.len() == 1 && matches!(node.thread.wait, Wait::File(_)) {
        return false;
    }
    // Both ends of a healthy connection wait while a packet is under way.
    chain.iter().all(|member| {
        !member.thread.has_timeout()
            && (member.thread.lock().is_some() || has_waited_long(graph, *member))
    })
}

fn evidence_of_long_wait(graph: &Graph<'_>, node: Node<'_>) -> Option<Evidence> {
    let thread = node.thread;
    let is_command = node.expectation() == Some(Expectation::Exits);
    let is_needed = is_command || holds_up_server(graph, node);
    let is_goroutine = matches!(thread.id, ThreadId::Goroutine(_));

    match &thread.wait {
        Wait::Nothing
        | Wait::Sleep
        | Wait::Join(_)
        | Wait::Children(_)
        | Wait::File(Resource::Listener { .. }) => return None,
        Wait::Lock(Lock { holder: Holder::Gone(_), .. }) => return Some(Evidence::AbandonedLock),
        // Idle goroutines wait on channels, never on locks.
        Wait::Lock(_) | Wait::FileLock { .. } if is_needed || is_goroutine => {
            return Some(Evidence::Lock);
        }
        // A server's event loop goes on serving, whatever happens to one of its connections.
        Wait::Events(files)
            if files.iter().any(|file| matches!(file, Resource::Listener { .. })) =>
        {
            return None;
        }
        Wait::Events(_) if thread.connection().is_none() => return None,
        Wait::Lock(_)
        | Wait::FileLock { .. }
        | Wait::Notification(_)
        | Wait::File(_)
        | Wait::Events(_) => {}
    }

    if let Some(connection) = thread.connection() {
        // A thread for each client is idle whenever that client is, and harms no other client.
        let blocks_other_clients = thread.is_main && is_needed;
        if !connection.is_outgoing && !blocks_other_clients {
            return None;
        }
        // Connection pools and peers keep background readers, which may linger unnoticed.
        let is_in_use = connection.is_unanswered
            || thread.is_main
            || !is_listening(node) && thread.stack.origin() == Origin::Own;
        if is_in_use && graph.is_half_open(node) {
            return Some(Evidence::HalfOpen);
        }
        if is_in_use && is_command {
            return Some(Evidence::NoReply);
        }
    }

    let origin = thread.stack.origin();
    if is_needed && (origin == Origin::Own || origin == Origin::Library && thread.is_main) {
        return Some(if is_command { Evidence::BlockedCommand } else { Evidence::BlockedServer });
    }
    let began_in_run = node.since().is_some_and(|since| since > Time::ZERO);
    let awaits_input = matches!(thread.wait, Wait::File(Resource::Other(_)));
    // The idle threads of libraries wait for events or notifications, and seldom for a lock.
    let is_notable = origin == Origin::Own || origin == Origin::Library && thread.lock().is_some();
    (is_notable && began_in_run && !awaits_input).then_some(Evidence::LongWait)
}

fn is_listening(node: Node<'_>) -> bool {
    node.process.status.files.values().any(|file| matches!(file, Resource::Listener { .. }))
}

/// Whether a long-running program has work that this thread may be holding up.
fn holds_up_server(graph: &Graph<'_>, node: Node<'_>) -> bool {
    let Node { thread, process, machine } = node;
    let files = || process.status.files.values();

    let is_starting = node.expectation() == Some(Expectation::BecomesReady);
    let has_backlog = files().any(|file| matches!(file, Resource::Listener { backlog: 1.. }));
    if thread.is_main && (is_starting || has_backlog || thread.lock().is_some()) {
        return true;
    }

    // If all threads wait for each other, no input can wake the process.
    let is_frozen = process.threads.iter().all(|other| {
        matches!(other.wait, Wait::Lock(_) | Wait::Notification(_) | Wait::Join(_))
            && other.call.is_some()
            && !other.has_timeout()
    });
    if is_frozen && node.since() > Some(Time::ZERO) {
        return true;
    }

    let requests = connections(files())
        .filter(|connection| !connection.is_outgoing && connection.is_unanswered);
    let Some(oldest_request) = requests.map(|request| request.silent_since).min() else {
        return false;
    };
    if !graph.is_long_ago(machine.time(oldest_request)) {
        return false;
    }
    match thread.since() {
        // A thread that was asleep before the request arrived is not working on it.
        Some(since) => since >= oldest_request,
        None => thread.lock().is_some() || thread.stack.mentions(GO_HANDLERS),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::graph::Process;
    use crate::test_support::{
        CUTOFF, command, graph, held_by, mutex, queue, request, server, thread, tids,
    };

    const LISTENER: Wait = Wait::File(Resource::Listener { backlog: 0 });

    fn blame(processes: impl IntoIterator<Item = Process>) -> Option<(Evidence, Vec<u32>)> {
        find(&graph(processes)).map(|culprits| (culprits.evidence, tids(&culprits.nodes)))
    }

    #[test]
    fn lock_cycle_is_a_deadlock_at_once_unless_it_has_a_timeout() {
        let waiter = |tid, holder| thread(tid, held_by(holder), "take").since_second(CUTOFF + 1);
        let with_victim = server([waiter(1, 2), waiter(2, 3), waiter(3, 2)]);
        assert_eq!(blame([with_victim]), Some((Evidence::Deadlock, vec![2, 3])));
        assert_eq!(blame([server([waiter(1, 2), waiter(2, 1).with_timeout()])]), None);
    }

    #[test]
    fn cycle_over_a_connection_is_a_deadlock_only_after_a_long_wait() {
        let both_read_since = |second| {
            let reader = |tid, end: &Resource| {
                server([thread(tid, Wait::File(end.clone()), "main").since_second(second)])
                    .with_file(end)
            };
            let [outgoing, incoming] = request();
            blame([reader(1, &outgoing), reader(2, &incoming).on_db()])
        };
        assert_eq!(both_read_since(CUTOFF), Some((Evidence::Deadlock, vec![1, 2])));
        assert_eq!(both_read_since(CUTOFF + 1), None);
    }

    #[test]
    fn idle_server_is_not_blamed() {
        let signal_pipe = Wait::File(Resource::Pipe { is_writer: false, partners: vec![4] });
        let pool = server([
            thread(1, LISTENER, "main"),
            thread(2, queue(), "worker").since_second(0),
            thread(3, queue(), "lib_worker"),
        ]);
        assert_eq!(blame([pool, server([thread(4, signal_pipe, "lib_wait")])]), None);
    }

    #[test]
    fn abandoned_lock_outranks_a_longer_wait_for_another_lock() {
        let process = command([
            thread(1, mutex(0xa, Holder::Unknown), "main"),
            thread(2, mutex(0xb, Holder::Gone(9)), "take").since_second(5),
        ]);
        assert_eq!(blame([process]), Some((Evidence::AbandonedLock, vec![2])));
    }

    #[test]
    fn request_is_half_open_only_if_the_peer_has_lost_the_connection() {
        let [outgoing, incoming] = request();
        let client = || command([thread(1, Wait::File(outgoing.clone()), "query")]);
        let db = || server([thread(2, Wait::Sleep, "main")]).on_db();
        assert_eq!(blame([client(), db()]), Some((Evidence::HalfOpen, vec![1])));
        assert_eq!(
            blame([client(), db().with_file(&incoming)]),
            Some((Evidence::NoReply, vec![1]))
        );
    }

    #[test]
    fn blocked_handler_outranks_its_client_and_a_thread_that_was_already_idle() {
        let [outgoing, incoming] = request();
        let db = server([
            thread(2, LISTENER, "main"),
            thread(3, queue(), "worker").since_second(1),
            thread(4, queue(), "handle").since_second(3),
        ]);
        let client = command([thread(1, Wait::File(outgoing), "query")]);
        let graph = graph([client, db.on_db().with_file(&incoming)]);
        let culprits = find(&graph).unwrap();
        assert_eq!(culprits.evidence, Evidence::BlockedServer);
        assert_eq!(tids(&culprits.nodes), [4]);
        assert_eq!(tids(&culprits.others), [1]);
    }

    #[test]
    fn polling_main_thread_is_listed_before_an_idle_helper() {
        let poller = thread(1, Wait::Sleep, "main").since_second(CUTOFF + 1);
        let process = command([poller, thread(2, queue(), "logger")]);
        assert_eq!(blame([process]), Some((Evidence::BlockedCommand, vec![1, 2])));
    }

    #[test]
    fn blocked_event_loop_is_listed_with_the_thread_that_awaits_a_future() {
        let future = Wait::Notification(PYTHON_FUTURE.to_owned());
        let worker = server([
            thread(1, Wait::Join(None), "std_join lib_stop std__run_once"),
            thread(2, queue(), "lib_feed"),
            thread(3, future, "std_result lib_report"),
            thread(4, Wait::Sleep, "lib_tick"),
        ]);
        let graph = graph([worker]);
        let culprits = find(&graph).unwrap();
        assert_eq!(culprits.evidence, Evidence::BlockedEventLoop);
        assert_eq!([tids(&culprits.nodes), tids(&culprits.others)], [[1], [3]]);
    }

    #[test]
    fn blocked_command_is_listed_with_its_own_server() {
        let graph = graph([command([thread(1, queue(), "test"), thread(2, LISTENER, "serve")])]);
        let culprits = find(&graph).unwrap();
        assert_eq!([tids(&culprits.nodes), tids(&culprits.others)], [[1], [2]]);
    }

    #[test]
    fn command_that_sleeps_in_the_task_of_a_library_is_unfinished() {
        let process = command([thread(1, Wait::Sleep, "lib_retry std__run_once")]);
        assert_eq!(blame([process]), Some((Evidence::UnfinishedCommand, vec![1])));
    }

    #[test]
    fn sleeping_command_may_only_be_slow() {
        let (evidence, _) = blame([command([thread(1, Wait::Sleep, "main")])]).unwrap();
        assert_eq!(evidence.certainty(), Certainty::Possible);
    }

    #[test]
    fn own_code_displaces_libraries_and_the_longest_wait_comes_first() {
        let waiter = |tid, function, second| {
            thread(tid, mutex(0xa, Holder::Unknown), function).since_second(second)
        };
        let process =
            command([waiter(1, "lib_flush", 1), waiter(2, "take", 5), waiter(3, "put", 3)]);
        assert_eq!(blame([process]), Some((Evidence::Lock, vec![3, 2])));
    }
}
