//! The parts of a packet that the model reads. It may be simulated, recorded or real.

use protosim_kernel::{Control, Packet, Transport};

use crate::Side;

/// The start of `ip_local_port_range`.
const FIRST_EPHEMERAL_PORT: u16 = 32_768;

/// A TCP segment or a UDP datagram.
#[derive(Clone, Copy, Debug)]
pub struct Segment<'a> {
    /// The sender.
    pub from: Endpoint,
    /// The receiver.
    pub to: Endpoint,
    /// `None` for a datagram.
    pub control: Option<Control>,
    /// The offset in the sender's stream at which the data ends. Unless the data is decoded, a
    /// sequence number will do.
    pub end: u64,
    /// The payload.
    pub data: &'a [u8],
}

/// A socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The socket's port.
    pub port: u16,
    /// Tells sockets with the same port apart: an initial sequence number, or an address.
    pub tag: u32,
}

/// Identifies a connection. It is equal in both directions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectionId(u128);

impl ConnectionId {
    /// The connection of a TCP segment. A SYN has none yet.
    #[must_use]
    pub fn of(packet: &Packet) -> Option<Self> {
        if !packet.continues_connection() {
            return None;
        }
        Some(Segment::of(packet)?.connection())
    }
}

impl Endpoint {
    const fn bits(self) -> u128 {
        (self.port as u128) << 32 | self.tag as u128
    }
}

impl<'a> Segment<'a> {
    /// Reads a simulated packet. `None` for an ICMP error.
    #[must_use]
    pub fn of(packet: &'a Packet) -> Option<Self> {
        let (control, (tags, end)) = match packet.header().transport {
            // Unlike addresses, initial sequence numbers survive a NAT and the reuse of a port.
            Transport::Tcp { control, .. } => (Some(control), packet.stream_position()?),
            Transport::Udp => (None, ((packet.from.to_bits(), packet.to.to_bits()), 0)),
            Transport::PortUnreachable | Transport::HostUnreachable { .. } => return None,
        };
        let ports = packet.ports();
        let from = Endpoint { port: ports.0, tag: tags.0 };
        let to = Endpoint { port: ports.1, tag: tags.1 };
        Some(Self { from, to, control, end, data: packet.data() })
    }

    /// The segment's connection. The datagrams between two sockets count as one.
    #[must_use]
    pub const fn connection(&self) -> ConnectionId {
        let ends = [self.from.bits(), self.to.bits()];
        let lower = self.direction();
        ConnectionId(ends[lower] << 64 | ends[1 - lower])
    }

    /// Zero for one direction of its connection, and one for the other.
    pub(crate) const fn direction(&self) -> usize {
        (self.from.bits() > self.to.bits()) as usize
    }

    /// UDP has no handshake, so the ports must tell which end offers a service.
    pub(crate) const fn sender_of_datagram(&self) -> Option<Side> {
        if self.to.port < FIRST_EPHEMERAL_PORT {
            Some(Side::Client)
        } else if self.from.port < FIRST_EPHEMERAL_PORT {
            Some(Side::Server)
        } else {
            None
        }
    }
}

/// Compares sequence numbers, which wrap around.
#[must_use]
pub const fn is_after(new: u32, old: u32) -> bool {
    new.wrapping_sub(old).cast_signed() > 0
}

/// Whether a packet has data, or asks for a connection.
#[must_use]
pub fn is_traffic(packet: &Packet) -> bool {
    !packet.data().is_empty() || !packet.continues_connection()
}
