//! Records the beginning of each packet with data that one server sends to another.

use protosim_cluster::Branch;
use protosim_cluster::observer::{Alert, Observer, PacketStage, RunEvent, Transit};
use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_engine::run::Ended;
use protosim_kernel::Transport;
use protosim_traffic::{Position, Side};

/// Enough to find a command behind a few others in a pipeline.
const SNAP_LENGTH: usize = 1024;

/// Packets that follow each other more closely are parts of one message.
const MESSAGE_GAP: Span = Span::from_ms(45);

#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) at: Time,
    pub(super) from: NodeIndex,
    pub(super) to: NodeIndex,
    pub(super) sender: Side,
    /// The port of the server.
    pub(super) port: u16,
    /// `None` for a retransmission.
    pub(super) position: Option<Position>,
    pub(super) is_datagram: bool,
    pub(super) data: Vec<u8>,
}

impl Message {
    pub(super) const fn server(&self) -> NodeIndex {
        match self.sender {
            Side::Client => self.to,
            Side::Server => self.from,
        }
    }

    /// Whether the message repeats or continues what its sender has just sent.
    pub(super) fn is_continuation(&self) -> bool {
        match self.position {
            None => true,
            Some(Position::AfterOwn(silence)) => silence < MESSAGE_GAP,
            Some(Position::First | Position::AfterPeer) => false,
        }
    }

    /// Whether the message's sender speaks again after a pause, without having been asked.
    pub(super) fn is_unsolicited(&self) -> bool {
        matches!(self.position, Some(Position::AfterOwn(_))) && !self.is_continuation()
    }
}

#[derive(Clone, Debug)]
pub(super) struct Capture {
    pub(super) servers: NodeSet,
    pub(super) messages: Vec<Message>,
}

impl Observer for Capture {
    fn observe(&mut self, now: Time, event: &RunEvent<'_>) -> Option<Alert> {
        let RunEvent::Packet(PacketStage::Sent, transit) = *event else { return None };
        let Transit { from, to, packet, annotation, .. } = transit;
        let data = packet.data();
        if data.is_empty() || !self.servers.contains(from) || !self.servers.contains(to) {
            return None;
        }
        let sender = annotation.sender?;
        let (from_port, to_port) = packet.ports();
        self.messages.push(Message {
            at: now,
            from,
            to,
            sender,
            port: if sender == Side::Server { from_port } else { to_port },
            position: annotation.position,
            is_datagram: packet.header().transport == Transport::Udp,
            data: data[..data.len().min(SNAP_LENGTH)].to_vec(),
        });
        None
    }
}

/// Lets `span` pass, and returns what the servers have sent each other.
pub(super) fn messages(branch: &mut Branch, span: Span) -> Result<Vec<Message>, Ended> {
    let servers = NodeSet::first(branch.config().names.servers);
    let capture = Capture { servers, messages: Vec::new() };
    Ok(branch.record(capture, span)?.messages)
}
