//! What a run without faults shows. All searches share one, and `protosim init` describes it.
//!
//! Its seed is fixed, so a scenario that builds on it stays a function of its own seed.

mod servers;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;

use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_engine::run::{Finding, Verdict};
use protosim_traffic::http::Head;
use protosim_traffic::is_traffic;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use self::servers::{FileChange, Process, ServerLog};
use crate::observer::{Alert, Observer, PacketStage, RunEvent, Transit};
use crate::round_trips::RoundTrips;

/// What a cluster does without faults. Its serialized form is only for the cache, and has no findings.
#[derive(Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct CalmRun {
    /// The run's verdict. It is unknown for a drawn load, whose run stops before the verification.
    #[serde(skip)]
    pub verdict: Verdict,
    /// The findings after that of the verdict.
    #[serde(skip)]
    pub further: Vec<Finding>,
    /// The virtual time up to the verdict.
    pub length: Span,
    /// The distinct requests between the machines, if they are an application.
    pub round_trips: RoundTrips,
    /// The tests of the cluster's suite, if it has one.
    pub tests: Tests,
    /// Who has sent what.
    pub packets: PacketLog,
    /// The files and the processes of the servers.
    pub servers: ServerLog,
    /// The trusted servers that may restart although their faults do not say so, because they have
    /// kept their data through a restart. That holds only with the first settings.
    pub restartable: NodeSet,
    /// The values of `cluster.experiment` that are worth a seed each.
    pub experiments: Vec<Value>,
}

impl Default for CalmRun {
    fn default() -> Self {
        Self {
            verdict: Verdict::Unknown("the run has not ended".to_owned()),
            further: Vec::new(),
            length: Span::ZERO,
            round_trips: RoundTrips::default(),
            tests: Tests::default(),
            packets: PacketLog::default(),
            servers: ServerLog::default(),
            restartable: NodeSet::EMPTY,
            experiments: Vec::new(),
        }
    }
}

/// The tests of one run.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Tests {
    /// How many have passed.
    pub passed: usize,
    /// How many have failed, or not ended.
    pub failed: usize,
    /// How many the suite has skipped.
    pub skipped: usize,
    /// The tests that used the network, in the order in which they ran.
    pub contacts: Vec<Contact>,
}

/// A test that has used the network.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Contact {
    /// The test's name.
    pub test: String,
    /// When the test began to send.
    pub first_packet: Time,
    /// All addresses to which the test has sent.
    pub addresses: BTreeSet<Ipv4Addr>,
}

/// The servers that some tests use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reach {
    /// The servers to which the tests send packets directly.
    pub direct: NodeSet,
    /// The servers in `direct`, and all other servers that they contact during the tests, such as
    /// the database of a web server.
    pub all: NodeSet,
}

/// One packet of [traffic](is_traffic).
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Sent {
    /// When the packet has left.
    pub at: Time,
    /// The sender.
    pub from: NodeIndex,
    /// The receiver.
    pub to: NodeIndex,
    /// Whether a trigger on `Data` counts the packet.
    pub is_data: bool,
}

/// Records the [traffic](is_traffic) of a run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PacketLog {
    clients: NodeSet,
    traffic: Vec<Sent>,
    machines: BTreeMap<Ipv4Addr, NodeIndex>,
    writes_over_http: bool,
    /// The ports to which servers send.
    backend_ports: BTreeSet<u16>,
    /// The ports to which clients send.
    frontend_ports: BTreeSet<u16>,
}

impl CalmRun {
    /// From the first to the last traffic of the suite. `None` if it has none.
    #[must_use]
    pub fn window(&self) -> Option<RangeInclusive<Time>> {
        let clients = self.packets.clients;
        let is_own = |sent: &&Sent| clients.contains(sent.from) || clients.contains(sent.to);
        Some(self.traffic().iter().find(is_own)?.at..=self.traffic().iter().rfind(is_own)?.at)
    }

    /// The servers that the whole suite uses.
    #[must_use]
    pub fn reach(&self) -> Reach {
        let own = self.traffic().iter().filter(|sent| self.packets.clients.contains(sent.from));
        self.follow(own.map(|sent| sent.to), self.traffic())
    }

    /// The tests that are known to use a server, in their order.
    #[must_use]
    pub fn network_tests(&self) -> Vec<(&str, Reach)> {
        let PacketLog { traffic, machines, .. } = &self.packets;
        let contacts = &self.tests.contacts;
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
    pub fn test_at(&self, time: Time) -> Option<&String> {
        let contact = self.tests.contacts.iter().rfind(|contact| contact.first_packet <= time)?;
        Some(&contact.test)
    }

    /// Whether the suite sends a request such as `POST` to a server.
    #[must_use]
    pub const fn writes_over_http(&self) -> bool {
        self.packets.writes_over_http
    }

    /// Whether a server sends to this port of another machine.
    #[must_use]
    pub fn has_backend_on(&self, port: u16) -> bool {
        self.packets.backend_ports.contains(&port)
    }

    /// Whether a client sends to this port of a server.
    #[must_use]
    pub fn has_client_on(&self, port: u16) -> bool {
        self.packets.frontend_ports.contains(&port)
    }

    /// The traffic among all machines, in order.
    pub fn traffic(&self) -> &[Sent] {
        &self.packets.traffic
    }

    /// Follows `traffic` from the `first` servers on.
    fn follow(&self, first: impl Iterator<Item = NodeIndex>, traffic: &[Sent]) -> Reach {
        let direct = first.map(NodeSet::only).fold(NodeSet::EMPTY, NodeSet::union);
        let mut all = direct;
        for sent in traffic {
            if all.contains(sent.from) && !self.packets.clients.contains(sent.to) {
                all.insert(sent.to);
            }
        }
        Reach { direct, all }
    }
}

impl PacketLog {
    pub(crate) fn new(clients: NodeSet) -> Self {
        Self { clients, ..Self::default() }
    }
}

impl Observer for PacketLog {
    fn observe(&mut self, at: Time, event: &RunEvent<'_>) -> Option<Alert> {
        let RunEvent::Packet(PacketStage::Sent, Transit { from, to, packet, .. }) = *event else {
            return None;
        };
        if !is_traffic(packet) {
            return None;
        }
        self.traffic.push(Sent { at, from, to, is_data: packet.continues_connection() });
        self.machines.insert(packet.to, to);
        let (_, port) = packet.ports();
        if self.clients.contains(from) {
            self.frontend_ports.insert(port);
            self.writes_over_http |= Head::of(packet.data()).is_some_and(Head::is_write);
        } else {
            self.backend_ports.insert(port);
        }
        None
    }
}
