//! The HTTP server at which a test suite orders faults. Its packets do not cross the network.

use std::collections::{BTreeMap, VecDeque};
use std::net::Ipv4Addr;

use protosim_kernel::Packet;

pub(crate) const CONTROL_NAME: &str = "protosim";
pub(super) const CONTROL_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 252);

#[derive(Clone, Debug, Default)]
pub(crate) struct Control {
    /// The incomplete first lines of requests, by the port of the client.
    lines: BTreeMap<u16, Vec<u8>>,
    /// The paths of the requests that wait for their responses, each with its packet.
    waiting: VecDeque<(String, Packet)>,
    /// The number of responses so far.
    pub(crate) answered: u32,
}

impl Control {
    /// Takes a packet of the suite, and returns its acknowledgement.
    pub(super) fn receive(&mut self, packet: &Packet) -> Option<Packet> {
        let (port, _) = packet.ports();
        if !packet.continues_connection() {
            self.lines.insert(port, Vec::new());
        } else if let Some(line) = self.lines.get_mut(&port) {
            line.extend(packet.data());
            if line.contains(&b'\n') {
                let path =
                    String::from_utf8_lossy(line).split_whitespace().nth(1).map(str::to_owned);
                self.waiting.push_back((path.unwrap_or_default(), packet.clone()));
                self.lines.remove(&port);
            }
        }
        packet.acknowledgement(None)
    }

    /// The path of the oldest request without a response.
    pub(crate) fn request(&self) -> Option<&str> {
        self.waiting.front().map(|(path, _)| &**path)
    }

    /// The response to that request.
    pub(super) fn respond(&mut self, result: Result<(), String>) -> Option<Packet> {
        let (_, packet) = self.waiting.pop_front()?;
        self.answered += 1;
        let (status, body) = result.map_or_else(
            |reason| ("400 Bad Request", reason + "\n"),
            |()| ("200 OK", String::new()),
        );
        let length = body.len();
        let text = format!(
            "HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
        );
        packet.acknowledgement(Some(text.into_bytes()))
    }
}
