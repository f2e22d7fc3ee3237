//! The requests of all clients, and a client table that follows from the committed log alone.
//!
//! Each client has one request in flight at a time, so only its newest request is kept.

use std::collections::BTreeMap;

use vsr_core::checksum::Checksum;
use vsr_core::header::{Header, Operation};
use vsr_core::message::{Reply, Request};
use vsr_core::number::{ClientId, OpNumber, RequestNumber, Session, ViewNumber};

use super::log::{Effect, Execution, OpFacts, RequestFacts};
use protosim_engine::engine::time::Time;

/// The checksum of a list of sessions in the order of their clients.
pub(in super::super) fn sessions_checksum(
    sessions: impl Iterator<Item = (ClientId, Session, RequestNumber)>,
) -> Checksum {
    let mut bytes = Vec::new();
    for (client, session, request) in sessions {
        bytes.extend_from_slice(&client.get().to_le_bytes());
        bytes.extend_from_slice(&session.get().to_le_bytes());
        bytes.extend_from_slice(&request.get().to_le_bytes());
    }
    Checksum::of(&bytes)
}

/// A request as its client first sent it.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct SentRequest {
    pub(in super::super) session: Session,
    pub(in super::super) request: RequestNumber,
    pub(in super::super) checksum: Checksum,
    /// The checksum of the operation's bytes.
    pub(in super::super) body: Checksum,
}

/// The required content of the reply to a committed operation.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct ExpectedReply {
    pub(in super::super) header: Header,
    pub(in super::super) effect: Effect,
    pub(in super::super) execution: Option<Execution>,
    /// The checksum of the result in the first reply, and the view that it was sent in.
    pub(in super::super) replied: Option<(Checksum, ViewNumber)>,
}

impl ExpectedReply {
    /// The expected reply to a request in a committed entry.
    pub(in super::super) const fn of(request: &RequestFacts) -> Self {
        let RequestFacts { header, effect, execution, replied } = *request;
        Self { header, effect, execution, replied }
    }
}

#[derive(Clone, Copy, Debug)]
struct OpenSession {
    session: Session,
    /// The last request that was executed.
    request: RequestNumber,
    /// The operation that executed the session's last request.
    active_in: OpNumber,
    /// When that was committed.
    active_at: Time,
}

/// A session that a registration has evicted.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct Evicted {
    pub(in super::super) client: ClientId,
    /// When the session's last request was committed.
    pub(in super::super) active_at: Time,
    /// The operation of the registration.
    pub(in super::super) by: OpNumber,
}

#[derive(Debug, Default)]
struct ClientFacts {
    /// The newest request.
    sent: Option<SentRequest>,
    /// When the newest request was first sent.
    sent_at: Time,
    /// When the newest request was first sent, if the client still waits for the reply.
    waits_since: Option<Time>,
    /// The checksum of the result in the first reply to that request that reached the client.
    received: Option<Checksum>,
    session: Option<OpenSession>,
    /// The last executed request, even if its session was evicted. A client has only one session.
    executed: RequestNumber,
    /// The last operation with a reply when the newest request was first sent.
    known: OpNumber,
    /// The reply to the last executed request, once its operation was pruned.
    last_reply: Option<ExpectedReply>,
}

/// A request that has no reply yet.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct Waiting {
    pub(in super::super) client: ClientId,
    pub(in super::super) sent: SentRequest,
    pub(in super::super) since: Time,
}

/// All clients that ever sent a request.
#[derive(Debug, Default)]
pub(in super::super) struct Clients {
    clients: BTreeMap<ClientId, ClientFacts>,
    session_count: u32,
    last_evicted: Option<Evicted>,
    /// The last operation with a reply to any client.
    replied: OpNumber,
}

impl Clients {
    /// Keeps the expected replies to an operation that is about to be pruned. A replica may still
    /// resend them.
    pub(super) fn keep_replies(&mut self, known: &OpFacts) {
        for request in known.requests() {
            if matches!(request.effect, Effect::Registered | Effect::Applied)
                && let Some(facts) = self.clients.get_mut(&request.header.client)
            {
                facts.last_reply = Some(ExpectedReply::of(request));
            }
        }
    }

    /// The expected reply to `client` for the pruned operation `op`, if `op` is the last pruned
    /// operation of the client.
    pub(in super::super) fn pruned_reply_mut(
        &mut self,
        client: ClientId,
        op: OpNumber,
    ) -> Option<&mut ExpectedReply> {
        let reply = self.clients.get_mut(&client)?.last_reply.as_mut();
        reply.filter(|reply| reply.header.op == op)
    }

    /// The number of open sessions.
    pub(in super::super) const fn session_count(&self) -> u32 {
        self.session_count
    }

    /// The last session that was evicted.
    pub(in super::super) const fn last_evicted(&self) -> Option<Evicted> {
        self.last_evicted
    }

    /// Records a request that a client sends. Returns false if it has sent the request before. A
    /// client sends some requests to several replicas at once, which counts as one.
    pub(in super::super) fn record_request(&mut self, request: &Request, now: Time) -> bool {
        let facts = self.clients.entry(request.client).or_default();
        if facts.sent.is_some_and(|sent| sent.request >= request.request) {
            return facts.sent_at == now;
        }
        facts.sent_at = now;
        facts.sent = Some(SentRequest {
            session: request.session,
            request: request.request,
            checksum: request.checksum,
            body: Checksum::of(&request.body),
        });
        facts.known = self.replied;
        facts.waits_since = Some(now);
        facts.received = None;
        true
    }

    /// Records a reply that reached its client.
    pub(in super::super) fn record_received(&mut self, reply: &Reply) {
        if let Some(facts) = self.clients.get_mut(&reply.client)
            && facts.sent.is_some_and(|sent| sent.request == reply.request)
        {
            facts.waits_since = None;
            facts.received.get_or_insert_with(|| Checksum::of(&reply.result));
        }
    }

    /// Records that a replica replies to the operation `op`.
    pub(in super::super) fn record_replied(&mut self, op: OpNumber) {
        self.replied = self.replied.max(op);
    }

    /// The last operation that any client may have known when `client` sent the request with this
    /// checksum, if that is its newest request.
    pub(in super::super) fn known_before(
        &self,
        client: ClientId,
        request_checksum: Checksum,
    ) -> Option<OpNumber> {
        let facts = self.clients.get(&client)?;
        facts.sent.filter(|sent| sent.checksum == request_checksum).map(|_| facts.known)
    }

    /// The checksum of the result in the reply to `request`, the newest request of `client`, if a
    /// reply has reached the client.
    pub(in super::super) fn reply_to(
        &self,
        client: ClientId,
        request: RequestNumber,
    ) -> Option<Checksum> {
        let facts = self.clients.get(&client)?;
        facts.received.filter(|_| facts.sent.is_some_and(|sent| sent.request == request))
    }

    /// Whether `request` is the next one to be executed in the client's open session.
    pub(in super::super) fn is_next(&self, client: ClientId, request: RequestNumber) -> bool {
        let open = self.clients.get(&client).and_then(|facts| facts.session);
        open.is_some_and(|open| open.request < request)
    }

    /// Records that a client no longer waits for a reply: it has crashed or was evicted.
    pub(in super::super) fn record_gone(&mut self, client: ClientId) {
        if let Some(facts) = self.clients.get_mut(&client) {
            facts.waits_since = None;
        }
    }

    /// Whether `session` is open, by the committed log.
    pub(in super::super) fn has_session(&self, client: ClientId, session: Session) -> bool {
        let facts = self.clients.get(&client);
        facts.and_then(|facts| facts.session).is_some_and(|own| own.session == session)
    }

    /// All requests that have no reply yet.
    pub(in super::super) fn waiting(&self) -> impl Iterator<Item = Waiting> + '_ {
        self.clients.iter().filter_map(|(client, facts)| {
            Some(Waiting { client: *client, sent: facts.sent?, since: facts.waits_since? })
        })
    }

    /// The newest request of a client.
    pub(in super::super) fn sent(&self, client: ClientId) -> Option<&SentRequest> {
        self.clients.get(&client)?.sent.as_ref()
    }

    /// Whether the newest request of any client has this body.
    pub(in super::super) fn is_requested(&self, body: Checksum) -> bool {
        self.clients.values().any(|facts| facts.sent.is_some_and(|sent| sent.body == body))
    }

    /// The checksum of all open sessions.
    pub(in super::super) fn sessions(&self) -> Checksum {
        let sessions = self.clients.iter().filter_map(|(client, facts)| {
            facts.session.map(|open| (*client, open.session, open.request))
        });
        sessions_checksum(sessions)
    }

    /// Applies a request of a committed entry to the client table.
    pub(in super::super) fn execute(&mut self, header: &Header, now: Time) -> Effect {
        match header.operation {
            Operation::Root | Operation::Read | Operation::Batch | Operation::Reconfigure => {
                Effect::Nothing
            }
            Operation::Register => self.register(header, now),
            Operation::Apply => self.apply(header, now),
        }
    }

    fn register(&mut self, header: &Header, now: Time) -> Effect {
        let has_session = |facts: &ClientFacts| facts.session.is_some();
        if self.clients.get(&header.client).is_some_and(has_session) {
            return Effect::Nothing;
        }
        while self.session_count >= header.clients_max {
            // The session that has executed nothing for longest is evicted.
            let sessions = self.clients.iter_mut().filter(|(_, facts)| facts.session.is_some());
            let idlest = sessions.min_by_key(|(_, facts)| facts.session.map(|open| open.active_in));
            let Some((&client, idlest)) = idlest else { break };
            let evicted =
                |open: OpenSession| Evicted { client, active_at: open.active_at, by: header.op };
            self.last_evicted = idlest.session.take().map(evicted);
            self.session_count -= 1;
        }
        let facts = self.clients.entry(header.client).or_default();
        let session = Session::new(header.op.get());
        facts.session = Some(OpenSession {
            session,
            request: RequestNumber::ZERO,
            active_in: header.op,
            active_at: now,
        });
        self.session_count += 1;
        Effect::Registered
    }

    fn apply(&mut self, header: &Header, now: Time) -> Effect {
        let Some(facts) = self.clients.get_mut(&header.client) else { return Effect::Nothing };
        if header.request <= facts.executed {
            return Effect::Repeated;
        }
        match &mut facts.session {
            Some(open) if open.session == header.session && open.request < header.request => {
                open.request = header.request;
                (open.active_in, open.active_at) = (header.op, now);
                facts.executed = header.request;
                Effect::Applied
            }
            Some(_) | None => Effect::Nothing,
        }
    }
}
