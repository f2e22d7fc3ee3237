//! A run of a suite without faults, with a record of its traffic.
//!
//! `protosim init` shows it to the user, and sweeps aim their faults with it. *Traffic* is a packet
//! with data, or a request for a connection.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::sync::{Arc, mpsc};

use protosim_cluster::machine::Machine;
use protosim_cluster::observer::{PacketStage, RunEvent, Transit};
use protosim_cluster::tap::Tap;
use protosim_cluster::{Cluster, World};
use protosim_engine::engine::{NodeIndex, NodeSet, Seed, Span, Time};
use protosim_engine::run::Outcome;
use protosim_engine::scenario::{Overrides, Profile};
use protosim_traffic::http::Head;

use super::contacts::{Contact, is_traffic};
use super::results::{Test, TestStatus};
use super::targeting::Selection;
use super::workload::{NAME, runners};

/// What a suite does without faults.
#[derive(Debug)]
pub struct CalmRun {
    /// Its verdict and its length.
    pub outcome: Outcome,
    record: Record,
}

/// The servers that some tests use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reach {
    /// Those to which the tests send.
    pub direct: NodeSet,
    /// Those and all others to which they send meanwhile, such as the database of a web server.
    pub all: NodeSet,
}

/// One packet of traffic.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sent {
    pub(super) at: Time,
    pub(super) from: NodeIndex,
    pub(super) to: NodeIndex,
    /// Whether a trigger on `Data` counts it.
    pub(super) is_data: bool,
}

#[derive(Debug, Default)]
struct Record {
    clients: NodeSet,
    traffic: Vec<Sent>,
    machines: BTreeMap<Ipv4Addr, NodeIndex>,
    writes_over_http: bool,
    /// The ports to which servers send.
    backend_ports: BTreeSet<u16>,
    tests: Vec<Test>,
    contacts: Vec<Contact>,
}

impl CalmRun {
    /// Runs these `tests` of the cluster's suite, or all if the list is empty.
    #[must_use]
    pub fn of(cluster: &Arc<Cluster>, tests: &[String]) -> Self {
        let calm = Overrides { profile: Profile::Calm, ..Overrides::default() };
        let mut scenario = cluster.draw(Seed::new(0), &calm);
        Selection { tests: tests.to_vec() }.store(&mut scenario);

        let (result, receiver) = mpsc::channel();
        let record = Record { clients: cluster.config.clients_of(NAME), ..Record::default() };
        let outcome = cluster.run_tapped(&scenario, Box::new(TrafficTap { record, result }));
        Self { outcome, record: receiver.try_recv().unwrap_or_default() }
    }

    /// The numbers of tests that have passed, failed and been skipped.
    #[must_use]
    pub fn test_counts(&self) -> [usize; 3] {
        let mut counts = [0; 3];
        let [passed, failed, skipped] = &mut counts;
        for test in &self.record.tests {
            match test.status {
                TestStatus::Passed => *passed += 1,
                TestStatus::Failed(_) | TestStatus::Running => *failed += 1,
                TestStatus::Skipped => *skipped += 1,
            }
        }
        counts
    }

    /// From the first to the last traffic of the suite. `None` if it has none.
    #[must_use]
    pub fn window(&self) -> Option<RangeInclusive<Time>> {
        let clients = self.record.clients;
        let is_own = |sent: &&Sent| clients.contains(sent.from) || clients.contains(sent.to);
        Some(self.traffic().iter().find(is_own)?.at..=self.traffic().iter().rfind(is_own)?.at)
    }

    /// The servers that the whole suite uses.
    #[must_use]
    pub fn reach(&self) -> Reach {
        let own = self.traffic().iter().filter(|sent| self.record.clients.contains(sent.from));
        self.follow(own.map(|sent| sent.to), self.traffic())
    }

    /// The tests that are known to use a server, in their order.
    #[must_use]
    pub fn network_tests(&self) -> Vec<(&str, Reach)> {
        let Record { traffic, machines, contacts, .. } = &self.record;
        let position = |time| traffic.partition_point(|sent| sent.at < time);
        let mut tests = Vec::new();
        for (index, contact) in contacts.iter().enumerate() {
            let end = contacts.get(index + 1).map_or(Time::MAX, |next| next.first_packet);
            let direct = contact.addresses.iter().filter_map(|address| machines.get(address));
            let meanwhile = &traffic[position(contact.first_packet)..position(end)];
            let reach = self.follow(direct.copied(), meanwhile);
            if !reach.direct.is_empty() {
                tests.push((contact.test.as_str(), reach));
            }
        }
        tests
    }

    /// The last test that has begun to use the network by this time.
    pub(super) fn test_at(&self, time: Time) -> Option<&String> {
        let contact = self.record.contacts.iter().rfind(|contact| contact.first_packet <= time)?;
        Some(&contact.test)
    }

    /// Whether the suite sends a request such as `POST` to a server.
    #[must_use]
    pub const fn writes_over_http(&self) -> bool {
        self.record.writes_over_http
    }

    /// Whether a server sends to this port of another machine.
    #[must_use]
    pub fn has_backend_on(&self, port: u16) -> bool {
        self.record.backend_ports.contains(&port)
    }

    /// The traffic among all machines, in order.
    pub(super) fn traffic(&self) -> &[Sent] {
        &self.record.traffic
    }

    /// Follows `traffic` from the `first` servers on.
    fn follow(&self, first: impl Iterator<Item = NodeIndex>, traffic: &[Sent]) -> Reach {
        let direct = first.map(NodeSet::only).fold(NodeSet::EMPTY, NodeSet::union);
        let mut all = direct;
        for sent in traffic {
            if all.contains(sent.from) && !self.record.clients.contains(sent.to) {
                all.insert(sent.to);
            }
        }
        Reach { direct, all }
    }
}

/// Fills a record on the thread of the run, and sends it back.
#[derive(Debug)]
struct TrafficTap {
    record: Record,
    result: mpsc::Sender<Record>,
}

impl Tap for TrafficTap {
    fn records_boot(&self) -> bool {
        false
    }

    fn records_syscalls(&self) -> bool {
        false
    }

    fn restart(&mut self) {
        self.record = Record { clients: self.record.clients, ..Record::default() };
    }

    /// A cold run shows its boot anyway, and must give the same record.
    fn end_boot(&mut self, _: Span) {
        self.restart();
    }

    fn observe(&mut self, at: Time, event: &RunEvent<'_>) {
        let RunEvent::Packet(PacketStage::Sent, Transit { from, to, packet, .. }) = *event else {
            return;
        };
        if !is_traffic(packet) {
            return;
        }
        let record = &mut self.record;
        record.traffic.push(Sent { at, from, to, is_data: packet.continues_connection() });
        record.machines.insert(packet.to, to);
        if record.clients.contains(from) {
            record.writes_over_http |= Head::of(packet.data()).is_some_and(Head::is_write);
        } else {
            let (_, port) = packet.ports();
            record.backend_ports.insert(port);
        }
    }

    fn end_run(&mut self, world: &World) {
        if let Some(runner) = runners(self.record.clients, world).next() {
            self.record.tests = runner.tests(false);
            self.record.contacts.clone_from(&runner.contacts.all);
        }
    }

    fn finish(self: Box<Self>, _: Vec<Machine>) {
        self.result.send(self.record).ok();
    }
}
