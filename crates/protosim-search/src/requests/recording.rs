//! Watches a fault-free run of the suite, and keeps its HTTP requests with their statements.
//!
//! A statement belongs to the request that began last. That can be wrong if tests run in parallel,
//! but it only guides the choice of pairs, and never decides a verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV4;
use std::rc::Rc;

use protosim_cluster::observer::{Alert, Observer, PacketStage, RunEvent, Transit};
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_traffic::http::{Conversation, Request};
use protosim_traffic::wire::{Engine, Event, Kind, Statement};
use protosim_traffic::{ConnectionId, Segment, Side};

/// Some frameworks commit just after they have responded.
const AFTERMATH: Span = Span::from_ms(50);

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

#[derive(Clone, Debug)]
pub(crate) struct Recorder {
    pub(crate) recording: Recording,
    /// The number of servers. The clients follow them.
    servers: u8,
    /// The suite's connections, each with the time at which its latest request began to arrive.
    conversations: BTreeMap<ConnectionId, (Conversation, Time)>,
}

impl Recorder {
    pub(crate) fn new(servers: u8) -> Self {
        Self { recording: Recording::default(), servers, conversations: BTreeMap::new() }
    }

    fn on_request_bytes(&mut self, now: Time, server: SocketAddrV4, segment: &Segment<'_>) {
        let (conversation, began) = self.conversations.entry(segment.connection()).or_default();
        if conversation.is_between_requests() {
            *began = now;
        }
        for request in conversation.read_requests(segment) {
            self.recording.exchanges.push(Exchange {
                request,
                server,
                began: *began,
                ended: None,
                status: None,
                statements: Vec::new(),
            });
        }
        self.recording.has_unreadable |= conversation.is_unreadable();
    }

    fn on_response_bytes(&mut self, now: Time, segment: &Segment<'_>) {
        let Some((conversation, _)) = self.conversations.get_mut(&segment.connection()) else {
            return;
        };
        for (request, status) in conversation.read_responses(segment) {
            let mut exchanges = self.recording.exchanges.iter_mut();
            if let Some(exchange) = exchanges.rfind(|other| Rc::ptr_eq(&other.request, &request)) {
                exchange.status = Some(status);
                exchange.ended = Some(now);
            }
        }
    }

    fn on_delivery(&mut self, now: Time, transit: Transit<'_>) {
        let Transit { from, to, packet, annotation, .. } = transit;
        let is_from_client = from.number() >= self.servers;
        for event in annotation.events() {
            let Event::Statement(statement) = event else { continue };
            if is_from_client {
                self.recording.direct.push((now, statement.clone()));
            } else if let Some(last) = self.recording.exchanges.last_mut()
                && last.ended.is_none_or(|ended| now < ended.plus(AFTERMATH))
            {
                last.statements.push(statement.clone());
            }
        }
        if packet.continues_connection()
            && let Some(segment) = Segment::of(packet)
        {
            if to.number() >= self.servers {
                self.on_response_bytes(now, &segment);
            } else if is_from_client && !packet.data().is_empty() {
                self.on_request_bytes(now, packet.header().to, &segment);
            } else if !packet.data().is_empty() && annotation.sender == Some(Side::Client) {
                self.recording.backends.insert(to);
                if Request::parse(packet.data()).is_ok() {
                    self.recording.web_servers.insert(to);
                }
            }
        }
    }
}

impl Observer for Recorder {
    fn observe(&mut self, now: Time, event: &RunEvent<'_>) -> Option<Alert> {
        if let RunEvent::Packet(PacketStage::Delivered, transit) = *event {
            self.on_delivery(now, transit);
        } else if let RunEvent::Step(_, node) = event {
            self.recording.unix_time = node.kernel().clocks().realtime / 1_000_000_000;
        }
        None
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

pub(crate) fn is_sql_write(statement: &Statement) -> bool {
    statement.kind == Kind::Write && statement.engine != Engine::Redis
}
