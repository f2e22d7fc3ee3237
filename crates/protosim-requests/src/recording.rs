//! Watches a fault-free run of the suite, and keeps its HTTP requests with their statements.
//!
//! A statement belongs to the request that began last. That can be wrong if tests run in parallel,
//! but it only guides the choice of pairs, and never decides a verdict.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddrV4;
use std::rc::Rc;

use protosim_cluster::experiment::Proxy;
use protosim_cluster::machine::{Machine, Message};
use protosim_databases::wire::{ConnectionId, Event, Statement};
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_kernel::{Control, Packet, Transport};

use crate::http::{NotHttp, Request, Response};

/// Some frameworks commit just after they have responded.
const AFTERMATH: Span = Span::from_ms(50);

/// How TLS and HTTP/2 begin.
const UNREADABLE: [&[u8]; 2] = [b"\x16\x03", b"PRI * HTTP/2"];

/// A request of the suite, and what came of it.
#[derive(Clone, Debug)]
pub(crate) struct Exchange {
    pub(crate) request: Rc<Request>,
    pub(crate) server: SocketAddrV4,
    /// When its first byte arrived.
    pub(crate) began: Time,
    ended: Option<Time>,
    pub(crate) status: Option<u16>,
    pub(crate) statements: Vec<Statement>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Recording {
    pub(crate) exchanges: Vec<Exchange>,
    /// The statements that the suite has sent to a database itself.
    pub(crate) direct: Vec<(Time, Statement)>,
    /// Whether the suite has used TLS or HTTP/2.
    pub(crate) has_unreadable: bool,
    /// The servers that other servers have called, and those of them that were called with HTTP.
    pub(crate) backends: BTreeSet<NodeIndex>,
    pub(crate) web_servers: BTreeSet<NodeIndex>,
    /// The wall clock during the suite, in seconds.
    pub(crate) unix_time: u64,
}

/// One direction of a connection.
#[derive(Clone, Debug, Default)]
struct Stream {
    unparsed: Vec<u8>,
    received: u64,
    /// Segments that have overtaken others, by offset.
    early: BTreeMap<u64, Vec<u8>>,
}

impl Stream {
    fn push(&mut self, packet: &Packet) {
        let Some((_, end)) = packet.stream_position() else { return };
        if !packet.data().is_empty() {
            self.early.insert(end - packet.data().len() as u64, packet.data().to_vec());
        }
        while let Some(entry) = self.early.first_entry()
            && let Some(known) = self.received.checked_sub(*entry.key())
        {
            let data = entry.remove();
            let new = data.get(usize::try_from(known).unwrap_or(usize::MAX)..).unwrap_or_default();
            self.unparsed.extend(new);
            self.received += new.len() as u64;
        }
    }
}

#[derive(Clone, Debug, Default)]
struct Connection {
    requests: Stream,
    responses: Stream,
    began: Time,
    /// The indexes of its exchanges without a response.
    waiting: VecDeque<usize>,
    has_other_protocol: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Recorder {
    pub(crate) recording: Recording,
    /// The number of servers. The clients follow them.
    servers: u8,
    connections: BTreeMap<ConnectionId, Connection>,
}

impl Recorder {
    pub(crate) fn new(servers: u8) -> Self {
        Self { recording: Recording::default(), servers, connections: BTreeMap::new() }
    }

    fn on_request_bytes(&mut self, now: Time, id: ConnectionId, packet: &Packet) {
        let connection = self.connections.entry(id).or_default();
        if connection.has_other_protocol {
            return;
        }
        if connection.requests.unparsed.is_empty() {
            connection.began = now;
        }
        connection.requests.push(packet);
        let bytes = &mut connection.requests.unparsed;
        loop {
            let request = match Request::parse(bytes) {
                Ok(Some(request)) => Rc::new(request),
                Ok(None) => return,
                Err(NotHttp) => break,
            };
            bytes.drain(..request.bytes.len());
            connection.waiting.push_back(self.recording.exchanges.len());
            self.recording.exchanges.push(Exchange {
                request,
                server: packet.header().to,
                began: connection.began,
                ended: None,
                status: None,
                statements: Vec::new(),
            });
        }
        connection.has_other_protocol = true;
        self.recording.has_unreadable |= UNREADABLE.iter().any(|start| bytes.starts_with(start));
    }

    fn on_response_bytes(&mut self, now: Time, id: ConnectionId, packet: &Packet) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        if connection.has_other_protocol {
            return;
        }
        connection.responses.push(packet);
        let has_ended = matches!(
            packet.header().transport,
            Transport::Tcp { control: Control::Fin | Control::Reset, .. }
        );
        let bytes = &mut connection.responses.unparsed;
        while let Some(index) = connection.waiting.front() {
            let exchange = &mut self.recording.exchanges[*index];
            // A client may hang up as soon as it has the status.
            if let Some(response) = Response::parse(bytes, &exchange.request, true) {
                exchange.status = Some(response.status);
                exchange.ended = Some(now);
            }
            let Some(response) = Response::parse(bytes, &exchange.request, has_ended) else {
                break;
            };
            bytes.drain(..response.length);
            connection.waiting.pop_front();
        }
    }
}

impl Proxy for Recorder {
    fn on_packet(
        &mut self,
        node: NodeIndex,
        machine: &mut Machine,
        message: Message,
    ) -> Vec<Message> {
        let now = Time::from_ns(machine.now);
        let packet = &message.packet;
        let is_from_client = message.sender.number() >= self.servers;
        for event in message.decoded() {
            let Event::Statement(statement) = event else { continue };
            if is_from_client {
                self.recording.direct.push((now, statement.clone()));
            } else if let Some(last) = self.recording.exchanges.last_mut()
                && last.ended.is_none_or(|ended| now < ended.plus(AFTERMATH))
            {
                last.statements.push(statement.clone());
            }
        }
        if let Some(id) = ConnectionId::of(packet) {
            if node.number() >= self.servers {
                self.on_response_bytes(now, id, packet);
            } else if is_from_client && !packet.data().is_empty() {
                self.recording.unix_time = machine.kernel.clocks().realtime / 1_000_000_000;
                self.on_request_bytes(now, id, packet);
            } else if !packet.data().is_empty()
                && machine.kernel.is_listening(packet.header().to.port())
            {
                self.recording.backends.insert(node);
                if Request::parse(packet.data()).is_ok() {
                    self.recording.web_servers.insert(node);
                }
            }
        }
        vec![message]
    }
}

impl Recording {
    /// Says why there is nothing to race, and what to do about it.
    pub(crate) fn why_useless(&self) -> String {
        let remedy = "Send its requests to the running server: docs/guides/test-clients.md shows \
                      how for Django, FastAPI, Rails and Express";
        if self.has_unreadable {
            "the suite uses HTTPS or HTTP/2, which cannot be recorded. Give it a plain http:// \
             address of the application"
                .to_owned()
        } else if !self.exchanges.is_empty() {
            format!(
                "none of the suite's HTTP requests ({}) was a write that succeeded, apart from \
                 resets of the database. Run tests that change data",
                self.exchanges.len()
            )
        } else if self.direct.is_empty() {
            format!(
                "the suite sent no HTTP request to a server. It probably calls the application \
                 in its own process. {remedy}"
            )
        } else {
            format!(
                "the suite sent no HTTP request to a server, but used the database itself. So it \
                 calls the application in its own process. {remedy}"
            )
        }
    }
}
