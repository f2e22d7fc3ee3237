//! Builds wait-for graphs for a cluster of two machines, `app-0` and `db-0`.
//!
//! Unless a test says otherwise, a process runs on `app-0`, and a wait is long and has no timeout.

use std::net::Ipv4Addr;

use protosim_engine::engine::Time;
use protosim_kernel::platform::Frame;
use protosim_kernel::{
    BlockedCall, ConnectionStatus, Job, ProcessStatus, Resource, ThreadStatus, WaitTarget,
};

use crate::Expectation;
use crate::graph::{Graph, MachineStatus, Node, Process};
use crate::stack::{Origin, Stack};
use crate::thread::{Holder, Lock, Thread, ThreadId, Wait, connections};

const SECOND: u64 = 1_000_000_000;
/// A wait that begins after this second is a short one.
pub(crate) const CUTOFF: u64 = 10;
const COMMAND: Job = Job(1);
const ADDRESSES: [Ipv4Addr; 2] = [Ipv4Addr::new(10, 0, 0, 1), Ipv4Addr::new(10, 0, 0, 2)];

/// A stack of these functions, innermost first. The prefixes `std_` and `lib_` set their origins.
pub(crate) fn stack(functions: &str) -> Stack {
    let frame =
        |name: &str| Frame { function: name.into(), file: "/src/a.c".into(), line: Some(7) };
    let origin = |frame: &Frame| match frame.function.split_once('_') {
        Some(("std", _)) => Origin::Runtime,
        Some(("lib", _)) => Origin::Library,
        _ => Origin::Own,
    };
    Stack::new(functions.split(' ').map(frame).collect(), origin)
}

pub(crate) fn mutex(address: u64, holder: Holder) -> Wait {
    Wait::Lock(Lock { holder, ..Lock::new("mutex", Some(address)) })
}

pub(crate) fn held_by(tid: u32) -> Wait {
    mutex(tid.into(), Holder::Recorded(ThreadId::Kernel(tid)))
}

pub(crate) fn queue() -> Wait {
    Wait::Notification("a queue".to_owned())
}

/// The client's and the server's end of a connection from `app-0` to `db-0`. Its request has been
/// unanswered since second 2.
pub(crate) fn request() -> [Resource; 2] {
    [(ADDRESSES[1], 5432, 1, 2), (ADDRESSES[0], 40_000, 2, 1)].map(
        |(peer, port, own_tag, peer_tag)| {
            Resource::Connection(ConnectionStatus {
                peer: (peer, port).into(),
                is_outgoing: port == 5432,
                is_established: true,
                silent_since: 2 * SECOND,
                is_unanswered: true,
                own_tag,
                peer_tag,
            })
        },
    )
}

/// A thread that has waited since second 1.
pub(crate) fn thread(tid: u32, wait: Wait, functions: &str) -> Thread {
    let call =
        BlockedCall { name: "futex", since: SECOND, has_timeout: false, target: WaitTarget::Other };
    let status = ThreadStatus { tid, name: "shop".to_owned(), call: Some(call) };
    Thread { wait, stack: stack(functions), ..Thread::new(0, &status) }
}

impl Thread {
    pub(crate) fn since_second(mut self, second: u64) -> Self {
        self.call.as_mut().unwrap().since = second * SECOND;
        self
    }

    pub(crate) fn with_timeout(mut self) -> Self {
        self.call.as_mut().unwrap().has_timeout = true;
        self
    }
}

/// A long-running process. Its first thread is the main thread.
pub(crate) fn server(threads: impl IntoIterator<Item = Thread>) -> Process {
    let mut threads = Vec::from_iter(threads);
    threads[0].is_main = true;
    let status =
        |thread: &Thread| ThreadStatus { tid: tid(thread), name: String::new(), call: None };
    let status = ProcessStatus {
        pid: tid(&threads[0]),
        job: Job(0),
        program: "/bin/shop".to_owned(),
        handled_signals: Vec::new(),
        files: [].into(),
        threads: threads.iter().map(status).collect(),
    };
    Process { machine: 0, status, threads }
}

/// A process for whose exit the test is waiting.
pub(crate) fn command(threads: impl IntoIterator<Item = Thread>) -> Process {
    let mut process = server(threads);
    process.status.job = COMMAND;
    process
}

impl Process {
    pub(crate) fn on_db(self) -> Self {
        Self { machine: 1, ..self }
    }

    pub(crate) fn with_file(mut self, file: &Resource) -> Self {
        self.status.files.insert(3, file.clone());
        self
    }
}

pub(crate) fn graph(processes: impl IntoIterator<Item = Process>) -> Graph<'static> {
    let processes = Vec::from_iter(processes);
    let machine = |index: usize, name, group| {
        let local = processes.iter().filter(|process| process.machine == index);
        let files = local.flat_map(|process| process.status.files.values());
        MachineStatus {
            name,
            group,
            addresses: vec![ADDRESSES[index]],
            is_suspect: true,
            expectations: [(COMMAND, Expectation::Exits)].into(),
            clock_offset: 0,
            connections: connections(files).copied().collect(),
        }
    };
    let machines = vec![machine(0, "app-0", "app"), machine(1, "db-0", "db")];
    Graph::new(machines, processes, Time::from_ns(CUTOFF * SECOND))
}

fn tid(thread: &Thread) -> u32 {
    let ThreadId::Kernel(tid) = thread.id else { panic!("expected a kernel thread") };
    tid
}

pub(crate) fn tids(nodes: &[Node<'_>]) -> Vec<u32> {
    nodes.iter().map(|node| tid(node.thread)).collect()
}
