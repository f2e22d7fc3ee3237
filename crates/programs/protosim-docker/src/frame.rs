//! An Ethernet frame on one of the project's bridges.

use std::net::Ipv4Addr;
use std::ops::Range;

use etherparse::{LinkSlice, NetSlice, PacketBuilder, SlicedPacket, TcpHeader, TransportSlice};
use protosim_linux::packet_socket::OFFLOAD_HEADER;

const TIME_TO_LIVE: u8 = 64;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Address {
    pub(crate) mac: [u8; 6],
    pub(crate) ip: Ipv4Addr,
    pub(crate) port: u16,
}

/// Where a frame comes from, and where it goes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Route {
    /// The index of the frame's bridge.
    pub(crate) network: usize,
    pub(crate) from: Address,
    pub(crate) to: Address,
}

#[derive(Clone, Debug)]
pub(crate) struct Frame {
    /// The frame as a packet socket has it, with the offload header.
    pub(crate) bytes: Vec<u8>,
    pub(crate) route: Route,
    pub(crate) tcp: Option<TcpHeader>,
    data: Range<usize>,
}

impl Frame {
    /// `None` unless it is IPv4.
    pub(crate) fn parse(network: usize, bytes: Vec<u8>) -> Option<Self> {
        let packet = SlicedPacket::from_ethernet(bytes.get(OFFLOAD_HEADER..)?).ok()?;
        let Some(LinkSlice::Ethernet2(ethernet)) = &packet.link else { return None };
        let Some(NetSlice::Ipv4(ip)) = &packet.net else { return None };
        let mut from = Address { mac: ethernet.source(), ip: ip.header().source_addr(), port: 0 };
        let mut to =
            Address { mac: ethernet.destination(), ip: ip.header().destination_addr(), port: 0 };

        let mut tcp = None;
        let mut length = 0;
        if let Some(TransportSlice::Tcp(segment)) = &packet.transport {
            from.port = segment.source_port();
            to.port = segment.destination_port();
            length = segment.payload().len();
            tcp = Some(segment.to_header());
        } else if let Some(TransportSlice::Udp(datagram)) = &packet.transport {
            from.port = datagram.source_port();
            to.port = datagram.destination_port();
            length = datagram.payload().len();
        }
        drop(packet);
        // Virtual interfaces add no padding.
        let data = bytes.len() - length..bytes.len();
        Some(Self { bytes, route: Route { network, from, to }, tcp, data })
    }

    pub(crate) fn data(&self) -> &[u8] {
        &self.bytes[self.data.clone()]
    }

    /// Whether the frame requests a connection.
    pub(crate) fn is_syn(&self) -> bool {
        self.tcp.as_ref().is_some_and(|tcp| tcp.syn && !tcp.ack)
    }

    /// The sequence number that follows this segment.
    pub(crate) fn end(&self) -> Option<u32> {
        let tcp = self.tcp.as_ref()?;
        let length = u32::try_from(self.data.len()).ok()? + u32::from(tcp.syn) + u32::from(tcp.fin);
        Some(tcp.sequence_number.wrapping_add(length))
    }

    /// The answer of a host that does not know the connection.
    pub(crate) fn refusal(&self) -> Option<Self> {
        let tcp = self.tcp.as_ref().filter(|tcp| !tcp.rst)?;
        let back = Route { from: self.route.to, to: self.route.from, ..self.route };
        let header = TcpHeader {
            rst: true,
            ack: true,
            sequence_number: tcp.acknowledgment_number,
            acknowledgment_number: self.end()?,
            ..TcpHeader::default()
        };
        Some(back.segment(header, &[]))
    }
}

impl Route {
    /// Forges a segment. The route supplies the ports of its header.
    pub(crate) fn segment(self, header: TcpHeader, data: &[u8]) -> Frame {
        let Self { network, from, to } = self;
        let mut bytes = vec![0; OFFLOAD_HEADER];
        PacketBuilder::ethernet2(from.mac, to.mac)
            .ipv4(from.ip.octets(), to.ip.octets(), TIME_TO_LIVE)
            .tcp_header(TcpHeader { source_port: from.port, destination_port: to.port, ..header })
            .write(&mut bytes, data)
            .expect("the segment is small");
        Frame::parse(network, bytes).expect("it was just built")
    }
}
