//! What the servers do inside their machines: which files they change, and which processes they have.

use protosim_engine::engine::{NodeIndex, NodeSet, Time};
use serde::{Deserialize, Serialize};

use crate::machine::{Event, Node};
use crate::observer::{Alert, Observer, PacketStage, RunEvent, Transit};

/// Records the distinct changes of files, and the processes that have company on their machine.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ServerLog {
    servers: NodeSet,
    /// By machine.
    counts: Vec<Counts>,
    /// The first of each kind on each machine, in order.
    pub changes: Vec<FileChange>,
    /// The processes, in the order in which they appear.
    pub processes: Vec<Process>,
    /// How many jobs have run through the module `protosim_job`, where faults can strike them.
    pub jobs_started: u64,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Counts {
    changes: u64,
    renames: u64,
    packets: u64,
}

/// The crash points of one machine whose texts differ at most in their numbers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FileChange {
    /// The machine.
    pub node: NodeIndex,
    /// The text of the first.
    pub text: String,
    /// The number that the first of these crash points has among all those of the machine, from 1.
    pub nth: u64,
    /// The number that the first of these crash points has among the renames, if it is a rename.
    pub nth_rename: Option<u64>,
}

/// A process that a machine can lose without losing all.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Process {
    /// The machine.
    pub node: NodeIndex,
    /// The process's rank by age, from 1.
    pub nth: u32,
    /// How many packets with data the machine had sent before the process appeared.
    pub packets_before: u64,
}

impl ServerLog {
    pub(crate) fn new(servers: NodeSet) -> Self {
        let counts = vec![Counts::default(); servers.count() as usize];
        Self { servers, counts, ..Self::default() }
    }

    /// Whether a server sends any data.
    pub fn sends_data(&self, node: NodeIndex) -> bool {
        self.counts.get(node.index()).is_some_and(|counts| counts.packets > 0)
    }

    fn on_event(&mut self, node: NodeIndex, event: &Event) {
        self.jobs_started += u64::from(matches!(event, Event::JobStarted(_)));
        let counts = &mut self.counts[node.index()];
        if let Event::CrashPoint(text) = event {
            counts.changes += 1;
            let is_same = |other: &FileChange| {
                other.node == node && without_numbers(&other.text).eq(without_numbers(text))
            };
            if self.changes.len() < CHANGES_MAX && !self.changes.iter().any(is_same) {
                let nth = counts.changes;
                self.changes.push(FileChange { node, text: text.clone(), nth, nth_rename: None });
            }
        } else if let Event::Renamed = event {
            counts.renames += 1;
            let is_this = |last: &&mut FileChange| last.node == node && last.nth == counts.changes;
            if let Some(change) = self.changes.last_mut().filter(is_this) {
                change.nth_rename = Some(counts.renames);
            }
        }
    }

    fn on_step(&mut self, node: NodeIndex, machine: &Node) {
        let members = machine.supervisor().service_processes(machine.kernel());
        let Some(oldest) = members.first() else { return };
        // The others die with the first process of their service.
        let is_sole_service = members.iter().all(|member| member.job == oldest.job);
        for (nth, _) in (1..).zip(&members).skip(usize::from(is_sole_service)) {
            if !self.processes.iter().any(|known| known.node == node && known.nth == nth) {
                let packets_before = self.counts[node.index()].packets;
                self.processes.push(Process { node, nth, packets_before });
            }
        }
    }
}

/// Files with random names would make the list endless.
const CHANGES_MAX: usize = 256;

/// The words of a text that have no digits.
fn without_numbers(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|letter: char| !letter.is_alphanumeric());
    words.filter(|word| !word.contains(char::is_numeric))
}

impl Observer for ServerLog {
    fn observe(&mut self, _: Time, event: &RunEvent<'_>) -> Option<Alert> {
        if let RunEvent::Machine { node, event, .. } = *event
            && self.servers.contains(node)
        {
            self.on_event(node, event);
        } else if let RunEvent::Step(node, machine) = *event
            && self.servers.contains(node)
        {
            self.on_step(node, machine);
        } else if let RunEvent::Packet(PacketStage::Sent, Transit { from, packet, .. }) = *event
            && self.servers.contains(from)
            && !packet.data().is_empty()
        {
            self.counts[from.index()].packets += 1;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_that_differ_only_in_numbers_are_one() {
        let node = NodeIndex::new(0);
        let mut log = ServerLog::new(NodeSet::only(node));
        for number in [7, 8] {
            log.on_event(node, &Event::CrashPoint(format!("after `write` of /data/{number}.log")));
            log.on_event(node, &Event::CrashPoint(format!("after `rename` of /data/t{number}")));
            log.on_event(node, &Event::Renamed);
        }
        log.on_event(node, &Event::CrashPoint("after `rename` of /data/index".to_owned()));
        log.on_event(node, &Event::Renamed);
        let found =
            Vec::from_iter(log.changes.iter().map(|change| (change.nth, change.nth_rename)));
        assert_eq!(found, [(1, None), (2, Some(1)), (5, Some(3))]);
    }
}
