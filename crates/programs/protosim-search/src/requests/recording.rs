//! Watches a fault-free run of the suite, and keeps its HTTP requests with their statements.
//!
//! A statement belongs to the request that began last. That can be wrong if tests run in parallel,
//! but it only guides the choice of pairs, and never decides a verdict.
//!
//! Requests are packets to a server, or reports of a plugin in the suite's process.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV4;
use std::rc::Rc;

use protosim_cluster::config::Secrets;
use protosim_cluster::machine::Event as MachineEvent;
use protosim_cluster::observer::{Alert, Observer, PacketStage, RunEvent, Transit};
use protosim_cluster::suite::{RunnerVersion, UnattachedPlugin};
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_traffic::http::{Conversation, Request, Response};
use protosim_traffic::in_process::{self, Report};
use protosim_traffic::wire::{Engine, Event, Kind, SqliteSessions, Statement};
use protosim_traffic::{ConnectionId, Segment, Side};

/// Some frameworks commit just after they have responded.
const AFTERMATH: Span = Span::from_ms(50);

/// A test process is in the middle of its pause this long after it has reported a request.
pub(crate) const IN_PROCESS_DELAY: Span = Span::from_ns(in_process::PAUSE.as_ns() / 2);

/// Where the application runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Server {
    At(SocketAddrV4),
    InProcess,
}

/// A request of the suite, and what came of it.
#[derive(Clone, Debug)]
pub(crate) struct Exchange {
    pub(crate) request: Rc<Request>,
    pub(crate) server: Server,
    /// The name of the request's test, if a plugin knows it.
    pub(crate) test: Option<String>,
    /// When the request's first byte arrived.
    pub(crate) began: Time,
    ended: Option<Time>,
    pub(crate) status: Option<u16>,
    pub(crate) statements: Vec<Statement>,
    /// The SQLite databases of the request's statements.
    pub(crate) files: BTreeSet<String>,
}

impl Exchange {
    pub(super) const fn new(request: Rc<Request>, server: Server, began: Time) -> Self {
        Self {
            request,
            server,
            test: None,
            began,
            ended: None,
            status: None,
            statements: Vec::new(),
            files: BTreeSet::new(),
        }
    }

    /// After 307 or 308, the client sends the same request elsewhere.
    pub(crate) fn has_succeeded(&self) -> bool {
        self.status.is_some_and(|status| status < 307)
    }

    /// Whether the request's method promises to change nothing, and its statements keep that
    /// promise.
    pub(crate) fn is_reader(&self) -> bool {
        self.request.is_safe() && !self.statements.iter().any(is_sql_write)
    }

    /// Whether the request seems to have written nothing, like a form that shows an error.
    pub(crate) fn has_only_read(&self) -> bool {
        self.server == Server::InProcess
            && self.statements.iter().any(|statement| statement.engine != Engine::Redis)
            && self.statements.iter().all(|statement| statement.kind != Kind::Write)
    }

    /// The last moment at which the application has not seen the request yet.
    pub(crate) fn eve(&self) -> Time {
        match self.server {
            Server::At(_) => Time::from_ns(self.began.as_ns() - 1),
            Server::InProcess => self.began.plus(IN_PROCESS_DELAY),
        }
    }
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
    /// What a plugin could not record.
    pub(crate) omissions: BTreeSet<String>,
    /// The libraries that their plugin could not patch.
    pub(crate) unattached_plugins: BTreeSet<UnattachedPlugin>,
    /// The wall clock during the suite, in seconds.
    pub(crate) unix_time: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Recorder {
    pub(crate) recording: Recording,
    sqlite: SqliteSessions,
    /// The number of servers. The clients follow them.
    servers: u8,
    /// The suite's connections, each with the time at which its latest request began to arrive.
    conversations: BTreeMap<ConnectionId, (Conversation, Time)>,
}

impl Recorder {
    pub(crate) fn new(servers: u8) -> Self {
        Self {
            recording: Recording::default(),
            sqlite: SqliteSessions::default(),
            servers,
            conversations: BTreeMap::new(),
        }
    }

    /// The in-process request that the application is handling.
    fn open_exchange(&mut self) -> Option<&mut Exchange> {
        let last = self.recording.exchanges.last_mut()?;
        (last.server == Server::InProcess && last.ended.is_none()).then_some(last)
    }

    fn on_report(&mut self, now: Time, report: &Report) {
        match report {
            Report::Request { message, test } => {
                let Ok(Some(request)) = Request::parse(&in_process::decode(message)) else {
                    self.recording.omissions.insert("requests that are not valid HTTP".to_owned());
                    return;
                };
                let exchange = Exchange::new(Rc::new(request), Server::InProcess, now);
                self.recording.exchanges.push(Exchange { test: test.clone(), ..exchange });
            }
            Report::Response { message, parameters, .. } => {
                let Some(exchange) = self.open_exchange() else { return };
                let response = Response::parse(message.as_bytes(), &exchange.request, true);
                exchange.status = response.map(|response| response.status);
                exchange.ended = Some(now);
                Rc::make_mut(&mut exchange.request).parameters.clone_from(parameters);
            }
            Report::Statement { connection, file, sql } => {
                let statement = self.sqlite.execute(*connection, sql);
                let Some(exchange) = self.open_exchange() else { return };
                exchange.statements.push(statement);
                exchange.files.insert(file.clone());
            }
            Report::Problem { reason } => {
                self.recording.omissions.insert(reason.clone());
            }
            Report::Unsupported { runner, version } => {
                let library = RunnerVersion { runner: runner.clone(), version: version.clone() };
                self.recording.unattached_plugins.insert(UnattachedPlugin::Requests(library));
            }
            Report::Error { .. }
            | Report::Finished { .. }
            | Report::Origin(_)
            | Report::Serving => {}
        }
    }

    fn on_request_bytes(&mut self, now: Time, server: SocketAddrV4, segment: &Segment<'_>) {
        let (conversation, began) = self.conversations.entry(segment.connection()).or_default();
        if conversation.is_between_requests() {
            *began = now;
        }
        for request in conversation.read_requests(segment) {
            self.recording.exchanges.push(Exchange::new(request, Server::At(server), *began));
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
        // While the suite's process handles a request, it is a server like any other.
        let is_from_client = from.number() >= self.servers && self.open_exchange().is_none();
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
        } else if let RunEvent::Machine { event: MachineEvent::Reported { data, .. }, .. } = event
            && let Some(report) = data.downcast_ref()
        {
            self.on_report(now, report);
        } else if let RunEvent::Step(_, node) = event {
            self.recording.unix_time = node.kernel().clocks().realtime / 1_000_000_000;
        }
        None
    }
}

impl Recording {
    /// Makes each segment of a path that has a secret a parameter, which its route shows as `*`.
    pub(super) fn hide_in_routes(&mut self, secrets: &Secrets) {
        for exchange in &mut self.exchanges {
            let segments = exchange.request.path().split('/');
            let secret = segments.filter(|segment| secrets.redacted(segment) != *segment);
            let secret = Vec::from_iter(secret.map(str::to_owned));
            if !secret.is_empty() {
                Rc::make_mut(&mut exchange.request).parameters.extend(secret);
            }
        }
    }

    /// Whether most writes go to an application in the suite's process. A suite may have both kinds,
    /// if only because one of them sets up a mock.
    pub(crate) fn is_in_process(&self) -> bool {
        let score = |is_in_process: bool| {
            let kind = |each: &&Exchange| (each.server == Server::InProcess) == is_in_process;
            let all = self.exchanges.iter().filter(kind);
            (all.clone().filter(|each| !each.request.is_safe()).count(), all.count())
        };
        score(true) > score(false)
    }

    /// Says why there is nothing to race, and what to do about it.
    pub(crate) fn why_useless(&self) -> String {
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
        } else {
            "the suite sent no HTTP request to a server, and none to a test client of Django, \
             Flask, Starlette or SuperTest. The command must not replace `PYTHONPATH` or \
             `NODE_OPTIONS`, which load protosim's plugins. For another framework, start it as a server, and \
             write a script with a few `curl` commands"
                .to_owned()
        }
    }
}

pub(crate) fn is_sql_write(statement: &Statement) -> bool {
    statement.kind == Kind::Write && statement.engine != Engine::Redis
}
