//! The packets that travel between machines: TCP segments, UDP datagrams and ICMP errors.
//!
//! They are structured values, and not bytes in wire format. The simulator's network delays, loses
//! and splits them. It can also answer in place of a machine, with methods such as
//! [`Packet::refusal`].

use std::net::Ipv4Addr;
use std::num::NonZeroU16;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// A packet between two machines.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Packet {
    /// The sender.
    pub from: Ipv4Addr,
    /// The receiver. A multicast or broadcast address stands for all other machines.
    pub to: Ipv4Addr,
    /// The ports of the sender and of the receiver.
    pub(super) ports: (u16, u16),
    pub(super) body: Body,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Body {
    Segment(Segment),
    Datagram(Vec<u8>, Marks),
    /// The answer to a datagram that no socket has taken.
    PortUnreachable,
    /// The error that a machine gives itself if no host has the address of its SYN with this tag.
    HostUnreachable {
        tag: u32,
    },
}

impl Body {
    /// The bytes that a program has sent.
    pub(super) fn data(&self) -> &[u8] {
        match self {
            Self::Segment(Segment { data, .. }) | Self::Datagram(data, _) => data,
            Self::PortUnreachable | Self::HostUnreachable { .. } => &[],
        }
    }

    /// Whether a program will read it: a datagram, some data of a stream, or the end of that.
    pub(super) fn is_message(&self) -> bool {
        match self {
            Self::Segment(segment) => !segment.data.is_empty() || segment.control == Control::Fin,
            Self::Datagram(..) => true,
            Self::PortUnreachable | Self::HostUnreachable { .. } => false,
        }
    }
}

/// The fields of an IP header that a sender chooses and a receiver can ask for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Marks {
    pub(super) hop_limit: u8,
    /// The type of service (TOS), or the traffic class of IPv6.
    pub(super) class: u8,
}

impl Marks {
    pub(super) const DEFAULT: Self = Self { hop_limit: 64, class: 0 };
}

/// A TCP segment. Offsets count the bytes of one direction from zero, and its FIN as one more.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Segment {
    pub(super) control: Control,
    /// The initial sequence numbers of the sender and the receiver. They identify the connection.
    pub(super) tags: (u32, u32),
    /// The offset of the first byte of `data`.
    pub(super) offset: u64,
    /// The next offset that the sender expects from the other side.
    pub(super) acknowledged: u64,
    /// How many bytes after `acknowledged` the sender has room for.
    pub(super) window: u32,
    pub(super) urgency: Urgency,
    /// The distance from `offset` to the end of urgent data, which may be in a later segment.
    pub(super) urgent_pointer: Option<NonZeroU16>,
    pub(super) data: Vec<u8>,
}

/// The purpose of a TCP segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Control {
    /// Requests a connection.
    Syn,
    /// Accepts a connection.
    SynAck,
    /// Acknowledges data, and may carry some.
    #[default]
    Ack,
    /// An acknowledgement which says that later bytes have arrived, as a selective one does.
    Gap,
    /// Asks for an acknowledgement: a keepalive, or a probe of a closed window.
    Probe,
    /// Ends the sender's stream.
    Fin,
    /// Aborts the connection.
    Reset,
}

/// What the sender loses by a late acknowledgement. Linux sends many at once that no program can
/// notice. Each would cost an event, so the receiver is told which ones matter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Urgency {
    #[default]
    None,
    /// The sender holds back small segments until the acknowledgement arrives.
    Nagle,
    /// The sender runs out of room, or has repeated the segment.
    Stalled,
}

impl Segment {
    pub(super) const fn sender_tag(&self) -> u32 {
        self.tags.0
    }

    pub(super) const fn receiver_tag(&self) -> u32 {
        self.tags.1
    }

    /// The answer of a machine that does not know the connection.
    pub(super) fn reset(&self) -> Self {
        let acknowledged = self.offset + self.data.len() as u64;
        let tags = (self.receiver_tag(), self.sender_tag());
        let offset = self.acknowledged;
        Self { control: Control::Reset, tags, offset, acknowledged, ..Self::default() }
    }
}

impl Packet {
    /// The names of the kinds.
    pub const KINDS: &'static [&'static str] =
        &["Syn", "SynAck", "Data", "Ack", "Fin", "Reset", "Datagram", "Unreachable"];

    /// The nanoseconds after which Linux gives up resolving an address with ARP.
    pub const UNANSWERED_AFTER: u64 = 3_000_000_000;

    /// A datagram from port 0 to port 0, which no socket can send. It carries a message that the
    /// simulator itself passes on.
    #[must_use]
    pub const fn datagram(from: Ipv4Addr, to: Ipv4Addr, data: Vec<u8>) -> Self {
        Self { from, to, ports: (0, 0), body: Body::Datagram(data, Marks::DEFAULT) }
    }

    /// A datagram that answers this one.
    #[must_use]
    pub const fn reply(&self, data: Vec<u8>) -> Self {
        self.answer_with(Body::Datagram(data, Marks::DEFAULT))
    }

    /// A packet in the opposite direction.
    const fn answer_with(&self, body: Body) -> Self {
        let (from_port, to_port) = self.ports;
        Self { from: self.to, to: self.from, ports: (to_port, from_port), body }
    }

    /// Whether the packet is a TCP segment other than the first one of its connection.
    #[must_use]
    pub fn continues_connection(&self) -> bool {
        matches!(&self.body, Body::Segment(segment) if segment.control != Control::Syn)
    }

    /// Whether the packet aborts or refuses a TCP connection.
    #[must_use]
    pub fn is_reset(&self) -> bool {
        matches!(&self.body, Body::Segment(segment) if segment.control == Control::Reset)
    }

    /// An index into [`Self::KINDS`].
    #[must_use]
    pub fn kind(&self) -> u8 {
        match &self.body {
            Body::Segment(segment) => match segment.control {
                Control::Syn => 0,
                Control::SynAck => 1,
                _ if !segment.data.is_empty() => 2,
                Control::Ack | Control::Gap | Control::Probe => 3,
                Control::Fin => 4,
                Control::Reset => 5,
            },
            Body::Datagram(..) => 6,
            Body::PortUnreachable | Body::HostUnreachable { .. } => 7,
        }
    }

    /// The ports of the sender and of the receiver.
    #[must_use]
    pub const fn ports(&self) -> (u16, u16) {
        self.ports
    }

    /// The payload.
    #[must_use]
    pub fn data(&self) -> &[u8] {
        self.body.data()
    }

    /// For a TCP segment: what identifies its direction of its connection, and how many bytes of
    /// that end with its data. A retransmission does not end beyond an earlier segment.
    #[must_use]
    pub fn stream_position(&self) -> Option<((u32, u32), u64)> {
        let Body::Segment(Segment { tags, offset, data, .. }) = &self.body else { return None };
        Some((*tags, offset + data.len() as u64))
    }

    /// A hash of the whole packet.
    #[must_use]
    pub fn digest(&self) -> u64 {
        let (from_port, to_port) = self.ports;
        let mut words = [0; 9];
        words[0] = u64::from(self.from.to_bits()) << 32 | u64::from(self.to.to_bits());
        words[1] = u64::from(from_port) << 16 | u64::from(to_port);
        words[2] = self.kind().into();
        if let Body::Segment(segment) = &self.body {
            // The pointer shares a word, so that it affects only the digests of urgent segments.
            let urgent_pointer = segment.urgent_pointer.map_or(0, NonZeroU16::get);
            words[3..].copy_from_slice(&[
                u64::from(segment.sender_tag()) << 32 | u64::from(segment.receiver_tag()),
                segment.offset,
                segment.acknowledged,
                u64::from(urgent_pointer) << 32 | u64::from(segment.window),
                segment.control as u64,
                segment.urgency as u64,
            ]);
        }
        xxh3_64_with_seed(self.data(), xxh3_64(words.map(u64::to_le_bytes).as_flattened()))
    }

    /// What the sender should receive after [`Self::UNANSWERED_AFTER`], if no running machine has
    /// the address of the receiver. It makes `connect` fail with `EHOSTUNREACH`.
    #[must_use]
    pub fn unanswered(&self) -> Option<Self> {
        let Body::Segment(segment) = &self.body else { return None };
        if segment.control != Control::Syn {
            return None;
        }
        Some(self.answer_with(Body::HostUnreachable { tag: segment.sender_tag() }))
    }

    /// The answer of a machine that has no socket for this segment, if TCP has one.
    #[must_use]
    pub fn refusal(&self) -> Option<Self> {
        let Body::Segment(segment) = &self.body else { return None };
        // Answering a reset with a reset would never end.
        if segment.control == Control::Reset {
            return None;
        }
        Some(self.answer_with(Body::Segment(segment.reset())))
    }

    /// The FIN or the reset that the sender could have sent instead of this segment.
    #[must_use]
    pub fn replaced_by(&self, control: Control) -> Option<Self> {
        let Body::Segment(segment) = &self.body else { return None };
        let segment = Segment { control, urgent_pointer: None, data: Vec::new(), ..*segment };
        Some(Self { body: Body::Segment(segment), ..*self })
    }

    /// The answer of a TCP server without state, which accepts each connection and all its bytes.
    /// With a `response`, it sends that as its whole stream.
    #[must_use]
    pub fn acknowledgement(&self, response: Option<Vec<u8>>) -> Option<Self> {
        let Body::Segment(segment) = &self.body else { return None };
        let control = match segment.control {
            Control::Syn => Control::SynAck,
            _ if response.is_some() => Control::Fin,
            Control::Ack if segment.data.is_empty() => return None,
            Control::Ack | Control::Fin | Control::Probe => Control::Ack,
            Control::SynAck | Control::Gap | Control::Reset => return None,
        };

        let data = response.unwrap_or_default();
        let mut answer = Segment { control, window: u16::MAX.into(), data, ..segment.reset() };

        // Deriving the server's tag from the client's keeps it constant without any state.
        answer.tags = (!segment.sender_tag(), segment.sender_tag());
        if segment.control == Control::Fin {
            answer.acknowledged += 1;
        }
        Some(self.answer_with(Body::Segment(answer)))
    }

    /// Splits the packet's data into two segments, as a proxy or a smaller MTU would deliver it.
    /// `draw` decides where the first segment ends. Returns `None` if there is nothing to split.
    #[must_use]
    pub fn split(&self, draw: u64) -> Option<[Self; 2]> {
        let Body::Segment(whole) = &self.body else { return None };
        let length = whole.data.len() as u64;
        if length < 2 {
            return None;
        }

        let at = 1 + draw % (length - 1);
        let (first, second) = whole.data.split_at(at as usize);

        // A FIN stays with the second part.
        let first = Segment { control: Control::Ack, data: first.to_vec(), ..whole.clone() };
        let mut second = Segment { offset: whole.offset + at, data: second.to_vec(), ..*whole };
        if let Some(pointer) = whole.urgent_pointer {
            second.urgent_pointer = NonZeroU16::new(pointer.get().saturating_sub(at as u16));
        }
        Some([first, second].map(|part| Self { body: Body::Segment(part), ..*self }))
    }

    /// Whether `earlier` is a bare acknowledgement that this packet makes needless.
    pub(super) fn supersedes(&self, earlier: &Self) -> bool {
        let Body::Segment(new) = &self.body else { return false };
        let Body::Segment(old) = &earlier.body else { return false };
        let is_bare_ack = old.control == Control::Ack && old.data.is_empty();
        let is_same_connection = old.tags == new.tags && earlier.ports == self.ports;
        is_bare_ack && is_same_connection && new.control != Control::Reset
    }
}
