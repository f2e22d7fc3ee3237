//! A TCP client without a machine, through which the simulator sends a request of its own.
//!
//! It has no timers and never retransmits, so it needs a network that loses nothing.

use std::net::SocketAddrV4;

use super::packet::{Body, Control, Packet, Segment, Urgency};

/// A client's initial sequence number. Each client has a port of its own, so all can use the same.
const TAG: u32 = 1;
const SEGMENT_MAX: u64 = 32 << 10;
const WINDOW: u32 = 4 << 20;

/// One connection, which sends its request and acknowledges all that it gets.
#[derive(Clone, Debug)]
pub struct TcpClient {
    local: SocketAddrV4,
    remote: SocketAddrV4,
    request: Vec<u8>,
    peer_tag: u32,
    sent: u64,
    response: Vec<u8>,
    has_peer_ended: bool,
}

impl TcpClient {
    /// Returns the client and its SYN.
    #[must_use]
    pub fn connect(local: SocketAddrV4, remote: SocketAddrV4, request: Vec<u8>) -> (Self, Packet) {
        let client = Self {
            local,
            remote,
            request,
            peer_tag: 0,
            sent: 0,
            response: Vec::new(),
            has_peer_ended: false,
        };
        let syn = client.packet(Control::Syn, Vec::new());
        (client, syn)
    }

    /// Whether this packet is for its connection.
    #[must_use]
    pub fn owns(&self, packet: &Packet) -> bool {
        packet.header().to == self.local
    }

    /// The bytes that have arrived.
    #[must_use]
    pub fn response(&self) -> &[u8] {
        &self.response
    }

    /// Whether the server has closed, reset or refused the connection.
    #[must_use]
    pub const fn has_peer_ended(&self) -> bool {
        self.has_peer_ended
    }

    /// Takes a packet that it [owns](Self::owns), and returns the packets to send.
    pub fn receive(&mut self, packet: &Packet) -> Vec<Packet> {
        let Body::Segment(segment) = &packet.body else { return Vec::new() };
        if segment.control == Control::Reset {
            self.has_peer_ended = true;
            return Vec::new();
        }
        self.peer_tag = segment.sender_tag();

        // A segment after a gap is dropped. The server will send it again.
        if let Some(known) = (self.response.len() as u64).checked_sub(segment.offset) {
            self.response.extend(segment.data.iter().skip(known as usize));
            self.has_peer_ended |= segment.control == Control::Fin;
        }

        let mut packets = Vec::new();
        let window_end = segment.acknowledged + u64::from(segment.window);
        let limit = window_end.min(self.request.len() as u64);
        while self.sent < limit {
            let end = limit.min(self.sent + SEGMENT_MAX);
            let data = self.request[self.sent as usize..end as usize].to_vec();
            packets.push(self.packet(Control::Ack, data));
            self.sent = end;
        }
        let needs_ack = segment.control != Control::Ack || !segment.data.is_empty();
        if packets.is_empty() && needs_ack {
            packets.push(self.packet(Control::Ack, Vec::new()));
        }
        packets
    }

    /// Drops the rest of the request, and returns the FIN.
    pub fn close(&mut self) -> Packet {
        let fin = self.packet(Control::Fin, Vec::new());
        self.request.clear();
        self.sent += 1;
        fin
    }

    fn packet(&self, control: Control, data: Vec<u8>) -> Packet {
        let segment = Segment {
            control,
            tags: (TAG, self.peer_tag),
            offset: self.sent,
            acknowledged: self.response.len() as u64 + u64::from(self.has_peer_ended),
            window: WINDOW,
            urgency: Urgency::Stalled,
            urgent_pointer: None,
            data,
        };
        Packet {
            from: *self.local.ip(),
            to: *self.remote.ip(),
            ports: (self.local.port(), self.remote.port()),
            body: Body::Segment(segment),
        }
    }
}
