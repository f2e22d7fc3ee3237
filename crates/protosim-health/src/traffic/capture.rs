//! Records the beginning of each packet with data that one server sends to another.

use protosim_cluster::Branch;
use protosim_cluster::workload::Recorder;
use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_engine::run::Ended;
use protosim_kernel::{Packet, Transport};

/// Enough to find a command behind a few others in a pipeline.
const SNAP_LENGTH: usize = 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Endpoint {
    pub(super) node: NodeIndex,
    pub(super) port: u16,
}

#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) at: Time,
    pub(super) from: Endpoint,
    pub(super) to: Endpoint,
    pub(super) is_datagram: bool,
    pub(super) data: Vec<u8>,
}

#[derive(Clone, Debug)]
struct Capture {
    servers: NodeSet,
    messages: Vec<Message>,
}

impl Recorder for Capture {
    fn packet_sent(&mut self, now: Time, from: NodeIndex, to: NodeIndex, packet: &Packet) {
        let data = packet.data();
        if data.is_empty() || !self.servers.contains(from) || !self.servers.contains(to) {
            return;
        }
        let (from_port, to_port) = packet.ports();
        self.messages.push(Message {
            at: now,
            from: Endpoint { node: from, port: from_port },
            to: Endpoint { node: to, port: to_port },
            is_datagram: packet.header().transport == Transport::Udp,
            data: data[..data.len().min(SNAP_LENGTH)].to_vec(),
        });
    }
}

/// Lets `span` pass, and returns what the servers have sent each other.
pub(super) fn messages(branch: &mut Branch, span: Span) -> Result<Vec<Message>, Ended> {
    let servers = NodeSet::first(branch.config().names.servers);
    Ok(branch.record(Capture { servers, messages: Vec::new() }, span)?.messages)
}
