//! The HTTP server through which a suite injects faults, as in `curl protosim/kill/db`.
//!
//! Its packets never cross the network, so they arrive in order, and it needs no TCP stack. It only
//! queues the requests: `injection.rs` carries them out.

use std::collections::{BTreeMap, VecDeque};

use protosim_kernel::Packet;

/// The host name of the server.
pub(super) const CONTROL_HOST: &str = "protosim";

const MAX_HEADERS: usize = 64;

#[derive(Clone, Debug, Default)]
pub(super) struct Control {
    /// The bytes of the requests whose headers are incomplete, by the port of the client.
    partial: BTreeMap<u16, Vec<u8>>,
    waiting: VecDeque<Request>,
    /// The number of responses so far.
    pub(super) answered: u32,
}

/// A request without a response.
#[derive(Clone, Debug)]
struct Request {
    /// Empty if the request is malformed. It then gets the usage, like any unknown path.
    path: String,
    /// The packet that the response acknowledges.
    last_packet: Packet,
}

impl Control {
    /// Takes a packet of the suite, and returns its acknowledgement.
    pub(super) fn receive(&mut self, packet: &Packet) -> Option<Packet> {
        let (port, _) = packet.ports();
        if !packet.continues_connection() {
            self.partial.insert(port, Vec::new());
        } else if let Some(bytes) = self.partial.get_mut(&port) {
            bytes.extend(packet.data());
            if let Some(path) = parse_path(bytes) {
                self.waiting.push_back(Request { path, last_packet: packet.clone() });
                self.partial.remove(&port);
            }
        }
        packet.acknowledgement(None)
    }

    /// The path of the oldest request without a response.
    pub(super) fn request(&self) -> Option<&str> {
        self.waiting.front().map(|request| request.path.as_str())
    }

    /// The response to that request.
    pub(super) fn respond(&mut self, result: &Result<(), String>) -> Option<Packet> {
        let request = self.waiting.pop_front()?;
        self.answered += 1;
        let (status, body) = match result {
            Ok(()) => ("200 OK", String::new()),
            Err(reason) => ("400 Bad Request", format!("{reason}\n")),
        };
        let length = body.len();
        let text = format!(
            "HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
        );
        request.last_packet.acknowledgement(Some(text.into_bytes()))
    }
}

/// The path of a request, or `None` while its headers are incomplete.
fn parse_path(bytes: &[u8]) -> Option<String> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut request = httparse::Request::new(&mut headers);
    match request.parse(bytes) {
        Ok(httparse::Status::Partial) => None,
        Ok(httparse::Status::Complete(_)) => request.path.map(str::to_owned),
        Err(_) => Some(String::new()),
    }
}
