//! Packets as IPv4 has them on the wire (RFC 791, 9293, 768 and 792).

use std::net::Ipv4Addr;

use super::packet::{Body, Control, Packet, Segment};

const ICMP: u8 = 1;
const TCP: u8 = 6;
const UDP: u8 = 17;

/// Windows after the handshake are in units of 2 to this power (RFC 7323).
const WINDOW_SCALE: u8 = 7;

impl Packet {
    /// The packet as IPv4 has it on the wire, for a capture.
    #[must_use]
    pub fn to_ipv4(&self) -> Vec<u8> {
        let Self { from, to, ports, .. } = *self;
        let back = (ports.1, ports.0);
        match &self.body {
            Body::Segment(segment) => ipv4(from, to, TCP, tcp(ports, segment)),
            Body::Datagram(data, _) => ipv4(from, to, UDP, udp(ports, data)),
            Body::PortUnreachable => {
                ipv4(from, to, ICMP, unreachable(3, &ipv4(to, from, UDP, udp(back, &[]))))
            }
            Body::HostUnreachable { tag } => {
                let syn = Segment { control: Control::Syn, tags: (*tag, 0), ..Segment::default() };
                ipv4(to, to, ICMP, unreachable(1, &ipv4(to, from, TCP, tcp(back, &syn))))
            }
        }
    }
}

fn tcp(ports: (u16, u16), segment: &Segment) -> Vec<u8> {
    const FIN: u8 = 1;
    const SYN: u8 = 2;
    const RST: u8 = 4;
    const PSH: u8 = 8;
    const ACK: u8 = 16;
    let number = |tag: u32, offset: u64| tag.wrapping_add(1).wrapping_add(offset as u32);
    let next = number(segment.tags.0, segment.offset);
    let acknowledged = number(segment.tags.1, segment.acknowledged);
    let push = if segment.data.is_empty() { 0 } else { PSH };
    let (flags, sequence, acknowledged) = match segment.control {
        Control::Syn => (SYN, segment.tags.0, 0),
        Control::SynAck => (SYN | ACK, segment.tags.0, acknowledged),
        Control::Ack | Control::Gap => (ACK | push, next, acknowledged),
        Control::Probe => (ACK, next.wrapping_sub(1), acknowledged),
        Control::Fin => (FIN | ACK | push, next, acknowledged),
        Control::Reset => (RST | ACK, next, acknowledged),
    };
    let (options, window): (&[u8], _) = match flags & SYN {
        0 => (&[], segment.window.div_ceil(1 << WINDOW_SCALE)),
        _ => (&[1, 3, 3, WINDOW_SCALE], segment.window),
    };
    [
        &ports.0.to_be_bytes()[..],
        &ports.1.to_be_bytes(),
        &sequence.to_be_bytes(),
        &acknowledged.to_be_bytes(),
        &[(20 + options.len() as u8) << 2, flags],
        &u16::try_from(window).unwrap_or(u16::MAX).to_be_bytes(),
        &[0; 4],
        options,
        &segment.data,
    ]
    .concat()
}

fn udp(ports: (u16, u16), data: &[u8]) -> Vec<u8> {
    let header = [ports.0, ports.1, 8 + data.len() as u16, 0].map(u16::to_be_bytes);
    [header.as_flattened(), data].concat()
}

fn unreachable(code: u8, cause: &[u8]) -> Vec<u8> {
    [&[3, code, 0, 0, 0, 0, 0, 0], cause].concat()
}

/// Fills in the checksum of `payload`, and puts a header before it.
fn ipv4(from: Ipv4Addr, to: Ipv4Addr, protocol: u8, mut payload: Vec<u8>) -> Vec<u8> {
    let addresses = [from.octets(), to.octets()].concat();
    let length = payload.len() as u16;
    let pseudo_header = [&addresses[..], &[0, protocol], &length.to_be_bytes()].concat();
    let (place, sum) = match protocol {
        TCP => (16, checksum(&pseudo_header, &payload)),
        UDP => (6, checksum(&pseudo_header, &payload)),
        _ => (2, checksum(&[], &payload)),
    };
    payload[place..place + 2].copy_from_slice(&sum);
    let [high, low] = (20 + length).to_be_bytes();
    let start = [0x45, 0, high, low, 0, 0, 0x40, 0, 64, protocol];
    [&start[..], &checksum(&start, &addresses), &addresses, &payload].concat()
}

/// The checksum of RFC 1071 over two parts, of which the first has an even length.
fn checksum(first: &[u8], second: &[u8]) -> [u8; 2] {
    let word = |pair: &[u8]| u64::from(pair[0]) << 8 | u64::from(*pair.get(1).unwrap_or(&0));
    let sum: u64 = first.chunks(2).chain(second.chunks(2)).map(word).sum();
    (!(((sum + 0xfffe) % 0xffff + 1) as u16)).to_be_bytes()
}
