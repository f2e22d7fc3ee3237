//! The operator's view of the whole cluster, and the steps that all jobs share.

use std::io;

use vsr_core::jitter::Jitter;

use crate::connection::Connection;
use crate::machine::Machine;
use crate::promise::{eventually, note};
use crate::workload::GATE;

pub(crate) const NODES: usize = 3;

/// The writes that may be under way at one node. Each gets an entry of the log.
const WRITERS: u64 = 4;

const EXECUTES: &str = "a node with a majority executes commands";

#[derive(Debug)]
pub(crate) struct Operator {
    pub(crate) machines: [Machine; NODES],
    pub(crate) jitter: Jitter,
    /// The number of jobs so far.
    pub(crate) jobs: u32,
    /// How often the gate was closed or opened.
    gate: u32,
}

impl Operator {
    /// The operator of a cluster that runs `program`, with this value of `--nodes`.
    pub(crate) fn new(program: &str, nodes: &str) -> Self {
        let machines = std::array::from_fn(|index| Machine::new(program, index, nodes));
        Self { machines, jitter: Jitter::new(0), jobs: 0, gate: 0 }
    }

    pub(crate) const fn one_in(&mut self, count: u64) -> bool {
        self.jitter.below(count) == 0
    }

    /// The nodes in a random order.
    pub(crate) fn shuffled(&mut self) -> [usize; NODES] {
        let mut nodes = [0, 1, 2];
        nodes.sort_by_cached_key(|_| self.jitter.next());
        nodes
    }

    /// Stops a node, politely or not.
    pub(crate) fn stop(&mut self, node: usize) {
        if self.one_in(2) { self.machines[node].kill() } else { self.machines[node].terminate() }
    }

    /// Restarts a node, and waits until it has caught up.
    pub(crate) fn restart(&mut self, node: usize) {
        self.machines[node].terminate();
        self.machines[node].start();
        self.await_health();
    }

    /// Adds a stopped node with a new disk, and waits until it votes.
    pub(crate) fn replace(&mut self, node: usize) {
        self.machines[node].create("replace");
        self.machines[node].start();
        self.await_vote(node);
    }

    pub(crate) fn await_vote(&self, node: usize) {
        eventually("a node gets its vote while the others run", || {
            let info = self.machines[node].info()?;
            let is_member = info.text("members").contains(&node.to_string());
            require(info.number("votes") == 1 && is_member, || format!("{info:?}"))
        });
    }

    /// Sends a command to a node until it succeeds. It may be executed several times.
    pub(crate) fn call(&self, node: usize, command: &str) -> String {
        eventually(EXECUTES, || self.machines[node].call(command))
    }

    /// Waits until the cluster can lose any node.
    pub(crate) fn await_health(&self) {
        let mut commit = None;
        eventually("all nodes of a healthy cluster vote and catch up", || {
            if commit.is_none() {
                self.machines[0].call("INCR filler")?;
            }
            let infos = self.machines.iter().map(Machine::info).collect::<io::Result<Vec<_>>>()?;
            commit = commit.or_else(|| infos.iter().map(|info| info.number("commit")).max());
            infos.iter().try_for_each(|info| {
                let is_member = info.number("votes") == 1 && info.text("members") == "0,1,2";
                let is_same = info.text("cluster") == infos[0].text("cluster");
                let has_all = Some(info.number("commit")) >= commit;
                require(is_member && is_same && has_all, || format!("{info:?}"))
            })
        });
    }

    /// Closes the gate if it is open, and opens it otherwise.
    pub(crate) fn toggle_gate(&mut self, node: usize) {
        self.gate += 1;
        self.call(node, &format!("APPEND {GATE} {},", self.gate));
    }

    /// Once in `odds` calls, the log grows by `entries`. That costs as much as dozens of runs.
    pub(crate) fn sometimes_fill(&mut self, node: usize, odds: u64, entries: u64) {
        if self.one_in(odds) {
            note(&format!("the log grows by {entries} entries"));
            self.fill(node, entries);
        }
    }

    /// Lets the log grow by at least `entries`.
    pub(crate) fn fill(&self, node: usize, entries: u64) {
        let write = |count| eventually(EXECUTES, || write(&self.machines[node], count));
        let mut op = write(0);
        let end = op + entries;
        while op < end {
            op = write((end - op).min(100));
        }
    }
}

/// Writes about `count` times, and returns the number of the last entry of the log.
fn write(machine: &Machine, count: u64) -> io::Result<u64> {
    let open = |_| Connection::open(&machine.host);
    let mut connections = (0..WRITERS.min(count)).map(open).collect::<io::Result<Vec<_>>>()?;
    for _ in 0..count.div_ceil(WRITERS) {
        connections.iter_mut().try_for_each(|it| it.send(&["INCR filler"]))?;
        connections.iter_mut().try_for_each(|it| it.receive()?.text().map(drop))?;
    }
    Ok(machine.info()?.number("op"))
}

pub(crate) fn require(holds: bool, reason: impl FnOnce() -> String) -> io::Result<()> {
    if holds { Ok(()) } else { Err(io::Error::other(reason())) }
}
