//! Makes the events of a small cluster for unit tests, without simulating it.

use std::net::SocketAddrV4;
use std::sync::Arc;

use protosim_cluster::config::{MachineConfig, address};
use protosim_cluster::machine::Event;
use protosim_cluster::observer::{Observer, PacketStage, RunEvent, Transit};
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_kernel::{Packet, TcpClient};
use protosim_traffic::{Segment, Traffic};

pub(crate) const WEB: NodeIndex = NodeIndex::new(0);
pub(crate) const APP: NodeIndex = NodeIndex::new(1);
pub(crate) const DB: NodeIndex = NodeIndex::new(2);

/// A port below the ephemeral range, and one within it.
pub(crate) const PORTS: [u16; 2] = [8000, 50_051];

pub(crate) fn machines() -> Vec<Arc<MachineConfig>> {
    ["web", "app", "db"].map(|name| Arc::new(MachineConfig::server(name, name))).into()
}

/// Delivers each packet at once, and shows it to one observer.
pub(crate) struct Network<O> {
    pub(crate) observer: O,
    pub(crate) now: Time,
    traffic: Traffic,
    last_port: u16,
}

impl<O: Observer> Network<O> {
    pub(crate) fn new(observer: O) -> Self {
        // Clients use low ports, so that a guess from the port would be wrong.
        Self { observer, now: Time::ZERO, traffic: Traffic::default(), last_port: 1024 }
    }

    pub(crate) fn wait(&mut self, span: Span) {
        self.now = self.now.plus(span);
    }

    pub(crate) fn log(&mut self, node: NodeIndex, line: &str) {
        let event = &Event::Logged(line.to_owned());
        self.observer.observe(self.now, &RunEvent::Machine { node, name: "", event });
    }

    /// Tries to connect to a closed port.
    pub(crate) fn refuse(&mut self, from: NodeIndex, to: NodeIndex, port: u16) {
        let (_, syn) = self.connect(from, to, port, "");
        self.send(&syn.refusal().unwrap());
    }

    /// Sends a request on a new connection, and returns its packet.
    pub(crate) fn request(
        &mut self,
        from: NodeIndex,
        to: NodeIndex,
        port: u16,
        text: &str,
    ) -> Packet {
        let (mut client, syn) = self.connect(from, to, port, text);
        let syn_ack = syn.acknowledgement(None).unwrap();
        self.send(&syn_ack);
        let request = client.receive(&syn_ack).remove(0);
        self.send(&request);
        request
    }

    /// Answers a request, and closes the server's end of its connection.
    pub(crate) fn reply(&mut self, request: &Packet, text: &str) {
        self.send(&request.acknowledgement(Some(text.into())).unwrap());
    }

    pub(crate) fn send(&mut self, packet: &Packet) {
        let [from, to] = [packet.from, packet.to]
            .map(|ip| NodeIndex::first(3).find(|node| address(node.number()) == ip).unwrap());
        let segment = Segment::of(packet).unwrap();
        let annotation = &self.traffic.observe(self.now, &segment, &|text| text);
        let transit = Transit { from, to, sent: self.now, packet, annotation };
        for stage in [PacketStage::Sent, PacketStage::Delivered] {
            self.observer.observe(self.now, &RunEvent::Packet(stage, transit));
        }
    }

    fn connect(
        &mut self,
        from: NodeIndex,
        to: NodeIndex,
        port: u16,
        text: &str,
    ) -> (TcpClient, Packet) {
        self.last_port += 1;
        let local = SocketAddrV4::new(address(from.number()), self.last_port);
        let remote = SocketAddrV4::new(address(to.number()), port);
        let (client, syn) = TcpClient::connect(local, remote, text.into());
        self.send(&syn);
        (client, syn)
    }
}
