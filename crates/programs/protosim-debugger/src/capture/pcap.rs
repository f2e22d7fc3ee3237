//! Encodes simulated packets as IPv4, in the pcap file format of tcpdump and Wireshark.
//!
//! For `--pcap`, the recording writes `file_header` once, and then a `record` for each packet.
//! Simulated packets are structured values, so their wire format and checksums are made only here.

use std::net::Ipv4Addr;

use etherparse::icmpv4::DestUnreachableHeader;
use etherparse::{
    Icmpv4Type, IpHeaders, PacketBuilder, PacketBuilderStep, TcpHeader, TcpOptionElement,
};
use protosim_kernel::{Control, Header, Transport};

const TIME_TO_LIVE: u8 = 64;

/// After the handshake, windows are in units of 2 to this power (RFC 7323).
const WINDOW_SCALE: u8 = 7;

/// The start of a file. See pcap-savefile(5).
pub(super) fn file_header() -> Vec<u8> {
    const NANOSECOND_MAGIC: u32 = 0xa1b2_3c4d;
    const VERSION_2_4: u32 = 0x0004_0002;
    const RESERVED: u32 = 0;
    const SNAPSHOT_LENGTH: u32 = 1 << 18;
    /// Packets begin with their IP header.
    const LINKTYPE_RAW: u32 = 101;

    [NANOSECOND_MAGIC, VERSION_2_4, RESERVED, RESERVED, SNAPSHOT_LENGTH, LINKTYPE_RAW]
        .map(u32::to_le_bytes)
        .concat()
}

/// A packet with its timestamp and its length. `None` if it is too long for IPv4.
pub(super) fn record(unix_nanos: u64, header: Header, payload: &[u8]) -> Option<Vec<u8>> {
    const NANOS_PER_SECOND: u64 = 1_000_000_000;

    let bytes = encode(header, payload)?;
    // Nothing is truncated, so the captured length equals the original one.
    let length = bytes.len() as u64;
    let fields = [unix_nanos / NANOS_PER_SECOND, unix_nanos % NANOS_PER_SECOND, length, length];
    let fields = fields.map(|field| u32::try_from(field).unwrap_or(u32::MAX).to_le_bytes());
    Some([fields.as_flattened(), &bytes].concat())
}

fn encode(Header { from, to, transport }: Header, payload: &[u8]) -> Option<Vec<u8>> {
    let ip = ipv4(*from.ip(), *to.ip());
    // An ICMP error quotes the packet that caused it, which went the other way.
    let quote = |transport| encode(Header { from: to, to: from, transport }, &[]);

    let mut bytes = Vec::new();
    let written = match transport {
        Transport::Tcp { control, sequence, acknowledged, window, urgent_pointer } => {
            let mut tcp = TcpHeader::new(from.port(), to.port(), sequence, 0);
            tcp.acknowledgment_number = acknowledged;
            tcp.syn = matches!(control, Control::Syn | Control::SynAck);
            tcp.ack = control != Control::Syn;
            tcp.fin = control == Control::Fin;
            tcp.rst = control == Control::Reset;
            tcp.psh = !payload.is_empty();
            tcp.urg = urgent_pointer.is_some();
            tcp.urgent_pointer = urgent_pointer.unwrap_or(0);
            set_window(&mut tcp, window);
            ip.tcp_header(tcp).write(&mut bytes, payload)
        }
        Transport::Udp => ip.udp(from.port(), to.port()).write(&mut bytes, payload),
        Transport::PortUnreachable => {
            let error = Icmpv4Type::DestinationUnreachable(DestUnreachableHeader::Port);
            ip.icmpv4(error).write(&mut bytes, &quote(Transport::Udp)?)
        }
        Transport::HostUnreachable { sequence } => {
            let error = Icmpv4Type::DestinationUnreachable(DestUnreachableHeader::Host);
            let syn = Transport::Tcp {
                control: Control::Syn,
                sequence,
                acknowledged: 0,
                window: 0,
                urgent_pointer: None,
            };
            // No host has the other address, so the machine sends this error to itself.
            ipv4(*to.ip(), *to.ip()).icmpv4(error).write(&mut bytes, &quote(syn)?)
        }
    };
    written.ok()?;
    Some(bytes)
}

fn ipv4(from: Ipv4Addr, to: Ipv4Addr) -> PacketBuilderStep<IpHeaders> {
    PacketBuilder::ipv4(from.octets(), to.octets(), TIME_TO_LIVE)
}

/// A SYN announces the window scale, and all later segments use it.
fn set_window(tcp: &mut TcpHeader, bytes: u32) {
    let window = if tcp.syn {
        let options = [TcpOptionElement::Noop, TcpOptionElement::WindowScale(WINDOW_SCALE)];
        tcp.set_options(&options).expect("four bytes of options fit into a header");
        bytes
    } else {
        bytes.div_ceil(1 << WINDOW_SCALE)
    };
    tcp.window_size = u16::try_from(window).unwrap_or(u16::MAX);
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddrV4;

    use protosim_kernel::Packet;

    use super::*;

    fn hex(source_port: u16, transport: Transport, payload: &[u8]) -> String {
        let from = SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 1), source_port);
        let to = SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 2), 7000);
        let bytes = encode(Header { from, to, transport }, payload).unwrap();
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// tcpdump 4.99 decodes these bytes as they are meant, and finds their checksums correct.
    #[test]
    fn packets_have_the_wire_format() {
        let tcp = |control, acknowledged| Transport::Tcp {
            control,
            sequence: 0xf2ba_75f5,
            acknowledged,
            window: 1 << 17,
            urgent_pointer: None,
        };
        assert_eq!(
            hex(50_418, tcp(Control::Syn, 0), b""),
            "4500002c00004000400626ca0a0000010a000002\
             c4f21b58f2ba75f5000000006002ffff3ed7000001030307"
        );
        assert_eq!(
            hex(50_418, tcp(Control::Fin, 9), b"bye"),
            "4500002b00004000400626cb0a0000010a000002\
             c4f21b58f2ba75f5000000095019040087480000627965"
        );
        assert_eq!(
            hex(4000, Transport::Udp, b"odd"),
            "4500001f00004000401126cc0a0000010a0000020fa01b58000bed786f6464"
        );
        assert_eq!(
            hex(4000, Transport::PortUnreachable, b""),
            "4500003800004000400126c30a0000010a0000020303111900000000\
             4500001c00004000401126cf0a0000020a000001\
             1b580fa00008c0e3"
        );
        assert_eq!(
            hex(4000, Transport::HostUnreachable { sequence: 7 }, b""),
            "4500004800004000400126b20a0000020a0000020301112000000000\
             4500002c00004000400626ca0a0000020a000001\
             1b580fa00000000700000000600200005cd3000001030307"
        );
    }

    #[test]
    fn message_that_is_too_long_for_ipv4_has_no_record() {
        let header = Packet::datagram(Ipv4Addr::LOCALHOST, Ipv4Addr::LOCALHOST, vec![]).header();
        assert!(record(0, header, &vec![0; 65_507]).is_some());
        assert!(record(0, header, &vec![0; 65_508]).is_none());
    }
}
