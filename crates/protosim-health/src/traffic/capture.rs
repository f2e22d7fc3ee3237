//! Records the beginning of each packet with data that one server sends to another.

use std::collections::BTreeMap;

use protosim_cluster::Branch;
use protosim_cluster::workload::Recorder;
use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_engine::run::Ended;
use protosim_kernel::{Packet, Transport};

/// Enough to find a command behind a few others in a pipeline.
const SNAP_LENGTH: usize = 1024;

/// Packets that follow each other more closely are parts of one message.
const MESSAGE_GAP: Span = Span::from_ms(45);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Endpoint {
    pub(super) node: NodeIndex,
    pub(super) port: u16,
}

/// How a packet relates to the previous one on its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Position {
    /// The capture has no earlier one.
    First,
    /// That one came from the other end.
    AfterPeer,
    /// That one came from the same end, a while ago.
    AfterPause,
    /// Both are parts of one message.
    Continuation,
}

#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) at: Time,
    pub(super) from: Endpoint,
    pub(super) to: Endpoint,
    pub(super) position: Position,
    pub(super) is_datagram: bool,
    pub(super) data: Vec<u8>,
}

#[derive(Clone, Debug)]
struct Capture {
    servers: NodeSet,
    messages: Vec<Message>,
    /// The sender and the time of each connection's last packet.
    latest: BTreeMap<[Endpoint; 2], (Endpoint, Time)>,
}

impl Recorder for Capture {
    fn packet_sent(&mut self, now: Time, from: NodeIndex, to: NodeIndex, packet: &Packet) {
        let data = packet.data();
        if data.is_empty() || !self.servers.contains(from) || !self.servers.contains(to) {
            return;
        }
        let (from_port, to_port) = packet.ports();
        let from = Endpoint { node: from, port: from_port };
        let to = Endpoint { node: to, port: to_port };
        let position = match self.latest.insert([from.min(to), from.max(to)], (from, now)) {
            None => Position::First,
            Some((sender, _)) if sender != from => Position::AfterPeer,
            Some((_, at)) if now.since(at) >= MESSAGE_GAP => Position::AfterPause,
            Some(_) => Position::Continuation,
        };
        self.messages.push(Message {
            at: now,
            from,
            to,
            position,
            is_datagram: packet.header().transport == Transport::Udp,
            data: data[..data.len().min(SNAP_LENGTH)].to_vec(),
        });
    }
}

/// Lets `span` pass, and returns what the servers have sent each other.
pub(super) fn messages(branch: &mut Branch, span: Span) -> Result<Vec<Message>, Ended> {
    let servers = NodeSet::first(branch.config().names.servers);
    let capture = Capture { servers, messages: Vec::new(), latest: BTreeMap::new() };
    Ok(branch.record(capture, span)?.messages)
}
