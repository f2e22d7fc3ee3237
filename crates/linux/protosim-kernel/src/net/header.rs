//! The header fields that a packet would have on a real network, for packet captures and traces.
//!
//! Simulated segments have no sequence numbers. They carry the initial numbers of both sides,
//! called *tags*, and 64-bit offsets that count from the first byte of each stream. This file
//! derives the wrapping 32-bit numbers that tools such as Wireshark expect.

use std::net::SocketAddrV4;

use super::packet::{Body, Control, Packet, Segment};

/// The addresses and the transport header of a [`Packet`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The sender.
    pub from: SocketAddrV4,
    /// The receiver.
    pub to: SocketAddrV4,
    /// The protocol above IP.
    pub transport: Transport,
}

/// A protocol above IP, with its header fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// A TCP segment.
    Tcp {
        /// The segment's purpose, from which the flags follow.
        control: Control,
        /// The sequence number.
        sequence: u32,
        /// The acknowledgement number.
        acknowledged: u32,
        /// The receive window in bytes.
        window: u32,
        /// The urgent pointer, if the URG flag is set.
        urgent_pointer: Option<u16>,
    },
    /// A UDP datagram.
    Udp,
    /// The ICMP error for a datagram that no socket has taken.
    PortUnreachable,
    /// The ICMP error for a SYN to an address that no host has.
    HostUnreachable {
        /// The sequence number of that SYN.
        sequence: u32,
    },
}

impl Packet {
    /// The header fields that it would have on a real network.
    #[must_use]
    pub const fn header(&self) -> Header {
        let (from_port, to_port) = self.ports;
        Header {
            from: SocketAddrV4::new(self.from, from_port),
            to: SocketAddrV4::new(self.to, to_port),
            transport: match &self.body {
                Body::Segment(segment) => tcp(segment),
                Body::Datagram(..) => Transport::Udp,
                Body::PortUnreachable => Transport::PortUnreachable,
                Body::HostUnreachable { tag } => Transport::HostUnreachable { sequence: *tag },
            },
        }
    }
}

const fn tcp(segment: &Segment) -> Transport {
    let (own_initial, peer_initial) = segment.tags;
    let next = sequence_number(own_initial, segment.offset);
    let sequence = match segment.control {
        Control::Syn | Control::SynAck => own_initial,
        // An old sequence number makes the peer answer.
        Control::Probe => next.wrapping_sub(1),
        Control::Ack | Control::Gap | Control::Fin | Control::Reset => next,
    };
    let acknowledged = if matches!(segment.control, Control::Syn) {
        0
    } else {
        sequence_number(peer_initial, segment.acknowledged)
    };
    let urgent_pointer = match (segment.urgent_pointer, segment.control) {
        (None, _) => None,
        // The pointer counts from the sequence number, which is one less in a probe.
        (Some(pointer), Control::Probe) => Some(pointer.get().saturating_add(1)),
        (Some(pointer), _) => Some(pointer.get()),
    };
    Transport::Tcp {
        control: segment.control,
        sequence,
        acknowledged,
        window: segment.window,
        urgent_pointer,
    }
}

/// The SYN takes the initial number, so the first byte has the next one.
const fn sequence_number(initial: u32, offset: u64) -> u32 {
    initial.wrapping_add(1).wrapping_add(offset as u32)
}
