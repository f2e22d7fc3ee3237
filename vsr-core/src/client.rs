//! The client's side of the protocol (VR Revisited 4.1). Like the replica, it performs no I/O.
//!
//! A client registers a session, has at most one open request, and repeats it until it receives a
//! reply. It sends a request to the primary of the newest view that it knows. The first retry also
//! goes to the next primary, and later ones go to all replicas. If a backup sent the last reply,
//! every attempt includes that backup, because the primary may be unreachable.
//!
//! A client that does not know the cluster first asks all replicas. It believes a majority, because
//! the address of a replica may belong to another cluster by now. A cluster whose other replicas
//! were removed looks exactly like a foreign one whose neighbors are slow. So the client never
//! guesses: it reports [`ClientEffect::Unconfirmed`], and its user names the cluster.
//!
//! Only the primary answers reads. If it does not, the client sends the operation through the log,
//! where any replica can help.

use alloc::sync::Arc;
use alloc::vec::{Drain, Vec};

use crate::checksum::Checksum;
use crate::configuration::Configuration;
use crate::header::Operation;
use crate::jitter::Jitter;
use crate::message::{
    ClientMessage, Eviction, Introduction, NewView, Refusal, RefusalReason, Reply, Request,
};
use crate::number::{
    ClientId, ClusterId, OpNumber, REPLICA_COUNT_MAX, ReplicaIndex, RequestNumber, Session,
    ViewNumber,
};
use crate::quorum::{Quorums, ReplicaSet};
use crate::time::{Duration, Instant};

#[cfg(test)]
mod tests;

/// The number of retries that double the timeout.
const DOUBLINGS_MAX: u32 = 3;

/// How often a client asks silent addresses again before it reports an unconfirmed cluster.
const UNCONFIRMED_AFTER: u32 = 3;

/// What can make a [`Client`] take a step.
#[derive(Clone, Debug)]
pub enum ClientInput {
    /// Requests an operation. The next one may follow after [`ClientEffect::Completed`].
    Submit(Arc<[u8]>),
    /// Requests an operation that changes nothing. It does not go through the log if
    /// [`StateMachine::read`](crate::state_machine::StateMachine::read) supports it. The result is
    /// linearizable, as with [`ClientInput::Submit`].
    Read(Arc<[u8]>),
    /// A message of a replica.
    Message(ClientMessage),
    /// The time of [`Client::deadline`] has passed.
    Deadline,
}

/// The effect of a client's step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientEffect {
    /// Sends a request. It may be lost, late, duplicated or out of order.
    Send {
        /// The receiver.
        to: ReplicaIndex,
        /// The request. Copies differ only in their view.
        request: Arc<Request>,
    },
    /// The session is open.
    Registered {
        /// The session: the op-number of its registration.
        session: Session,
    },
    /// The operation was executed exactly once.
    Completed {
        /// The number of the request. The first one of a session is 1.
        request: RequestNumber,
        /// The result of the state machine.
        result: Arc<[u8]>,
        /// The state at the time of the reply has all operations up to this one. These are at least
        /// all that were acknowledged before the request.
        op: OpNumber,
    },
    /// The session was evicted, and this client cannot continue. Create a new one.
    Evicted {
        /// The former session.
        session: Session,
        /// The open request. It may have been executed, so repeating it in a new session may
        /// execute it twice.
        unanswered: Option<RequestNumber>,
    },
    /// The cluster is overloaded, or has no free session. The client waits longer than usual, and
    /// tries again. A caller with other work to shed can shed it now.
    Busy,
    /// The address of a replica belongs to another cluster, which has refused the request.
    OtherCluster {
        /// The replica that was expected there.
        replica: ReplicaIndex,
        /// The other cluster.
        cluster: ClusterId,
    },
    /// The client does not know its cluster. This one has a quorum of its own members, but no
    /// majority of the addresses confirms it. Either its other replicas were removed, or it is a
    /// foreign one. Nothing was executed. The client keeps asking, and repeats this effect.
    Unconfirmed {
        /// The cluster that has answered. If it is the right one, create a client for it.
        cluster: ClusterId,
    },
    /// The client ignored an input.
    Ignored(ClientIgnored),
}

/// The reason why a client ignored an input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum ClientIgnored {
    /// The message belongs to another cluster.
    WrongCluster,
    /// The cluster has no such replica.
    WrongReplica,
    /// The message is for another client.
    WrongClient,
    /// The message belongs to another session.
    WrongSession,
    /// There is no open request. The reply is usually a duplicate.
    WrongRequest,
    /// The reply belongs to another request with the same number.
    WrongRequestChecksum,
    /// The checksum does not match the fields.
    WrongChecksum,
    /// The eviction comes from a view that has ended.
    OlderView,
    /// There is an open request already. The operation was not accepted.
    Busy,
    /// The session was evicted. The operation was not accepted.
    Evicted,
    /// The operation exceeds the configured size. It was not accepted.
    TooLarge,
}

/// The ordered effects of a step. The caller owns the list and reuses it.
#[derive(Debug, Default)]
pub struct ClientEffects(Vec<ClientEffect>);

impl ClientEffects {
    /// An empty list.
    #[must_use]
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// Removes all effects, in order.
    pub fn drain(&mut self) -> Drain<'_, ClientEffect> {
        self.0.drain(..)
    }

    /// All effects, in order.
    #[must_use]
    pub fn as_slice(&self) -> &[ClientEffect] {
        &self.0
    }

    fn push(&mut self, effect: ClientEffect) {
        self.0.push(effect);
    }
}

/// A client: a function from inputs to effects.
///
/// It sends nothing before its first deadline or operation.
#[derive(Debug)]
pub struct Client {
    configuration: Configuration,
    /// `NONE` until the client knows its cluster.
    cluster: ClusterId,
    /// The cluster and the view of each replica, as far as the replicas have said them.
    introduced: [(ClusterId, ViewNumber); REPLICA_COUNT_MAX as usize],
    /// A cluster with a quorum of its members among the replicas in `introduced`, or `NONE`.
    unconfirmed: ClusterId,
    id: ClientId,
    jitter: Jitter,
    /// The newest view in a reply.
    view: ViewNumber,
    /// The sender of the last reply.
    replier: ReplicaIndex,
    state: State,
}

/// The state of a client.
#[derive(Debug)]
enum State {
    /// The client has sent nothing.
    New,
    /// The registration is open. An operation may wait for it.
    Registering { flight: Flight, waiting: Option<(Operation, Arc<[u8]>)> },
    /// The client has a session and no open request.
    Idle(Receipt),
    /// The client has a session and an open request.
    Waiting { receipt: Receipt, flight: Flight },
    /// The session was evicted.
    Evicted,
}

/// A session and its last reply.
#[derive(Clone, Copy, Debug)]
struct Receipt {
    session: Session,
    /// The last request. The registration is 0.
    request: RequestNumber,
    /// The checksum of the last reply to a logged request. The next request contains it.
    checksum: Checksum,
}

/// An open request.
#[derive(Debug)]
struct Flight {
    request: Arc<Request>,
    /// The number of retries after silence.
    retries: u32,
    /// The number of refusals by a busy replica.
    refusals: u32,
    /// Whether the last attempt was refused. The next one goes to the same replicas.
    is_refused: bool,
    /// The time of the next retry.
    retry_at: Instant,
}

impl Client {
    /// A new client of `cluster`. If that is `NONE`, the client asks the replicas.
    ///
    /// `id` must be random for every client process. A client with the identifier of an earlier one
    /// would accept replies to requests that it never sent. `seed` is the only source of
    /// randomness.
    ///
    /// # Panics
    ///
    /// When the configuration or `id` is invalid.
    #[must_use]
    pub fn new(configuration: Configuration, cluster: ClusterId, id: ClientId, seed: u64) -> Self {
        assert!(configuration.validate().is_ok());
        assert!(id != ClientId::NONE);
        let jitter = Jitter::new(seed);
        let view = ViewNumber::ZERO;
        let replier = configuration.primary(view);
        let introduced = [(ClusterId::NONE, view); _];
        let (unconfirmed, state) = (ClusterId::NONE, State::New);
        Self { configuration, cluster, introduced, unconfirmed, id, jitter, view, replier, state }
    }

    /// Handles one input. `now` must not decrease. The effects are appended to `effects`.
    pub fn step(&mut self, now: Instant, input: ClientInput, effects: &mut ClientEffects) {
        match input {
            ClientInput::Submit(body) => self.on_submit(now, Operation::Apply, body, effects),
            ClientInput::Read(body) => self.on_submit(now, Operation::Read, body, effects),
            ClientInput::Message(ClientMessage::Reply(reply) | ClientMessage::ReadReply(reply)) => {
                self.on_reply(now, &reply, effects);
            }
            ClientInput::Message(ClientMessage::Refusal(refusal)) => {
                self.on_refusal(now, &refusal, effects);
            }
            ClientInput::Message(ClientMessage::NewView(new)) => self.on_new_view(&new, effects),
            ClientInput::Message(ClientMessage::Eviction(eviction)) => {
                self.on_eviction(&eviction, effects);
            }
            ClientInput::Message(ClientMessage::Introduction(introduction)) => {
                self.on_introduction(now, &introduction, effects);
            }
            ClientInput::Deadline => self.on_deadline(now, effects),
        }
    }

    /// The latest time for the next [`ClientInput::Deadline`].
    #[must_use]
    pub const fn deadline(&self) -> Option<Instant> {
        match &self.state {
            State::New => Some(Instant::ZERO),
            State::Registering { flight, .. } | State::Waiting { flight, .. } => {
                Some(flight.retry_at)
            }
            State::Idle(_) | State::Evicted => None,
        }
    }

    /// The identifier of this client.
    #[must_use]
    pub const fn id(&self) -> ClientId {
        self.id
    }

    /// The cluster, if the client knows it.
    #[must_use]
    pub const fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The newest view in a reply.
    #[must_use]
    pub const fn view(&self) -> ViewNumber {
        self.view
    }

    /// The session, if there is one.
    #[must_use]
    pub const fn session(&self) -> Option<Session> {
        match &self.state {
            State::Idle(receipt) | State::Waiting { receipt, .. } => Some(receipt.session),
            State::New | State::Registering { .. } | State::Evicted => None,
        }
    }

    /// Whether the client would accept an operation now.
    #[must_use]
    pub const fn is_ready(&self) -> bool {
        match &self.state {
            State::New | State::Idle(_) | State::Registering { waiting: None, .. } => true,
            State::Registering { waiting: Some(_), .. }
            | State::Waiting { .. }
            | State::Evicted => false,
        }
    }

    /// The longest time between two retries of any client. Bounds on progress must allow for it.
    #[must_use]
    pub const fn retry_wait_max(configuration: &Configuration) -> Duration {
        let longest = configuration.timeouts.retry_request.times(1 << DOUBLINGS_MAX);
        // Jitter adds up to one half.
        Duration::from_ns(longest.as_ns().saturating_add(longest.as_ns() / 2))
    }

    fn on_submit(
        &mut self,
        now: Instant,
        operation: Operation,
        body: Arc<[u8]>,
        effects: &mut ClientEffects,
    ) {
        if let Some(reason) = self.ignores_submit(&body) {
            effects.push(ClientEffect::Ignored(reason));
            return;
        }
        match &mut self.state {
            State::New => {
                self.register(now, effects);
                let State::Registering { waiting, .. } = &mut self.state else {
                    unreachable!("`register` sets this state")
                };
                *waiting = Some((operation, body));
            }
            State::Registering { waiting, .. } => {
                assert!(waiting.is_none());
                *waiting = Some((operation, body));
            }
            State::Idle(receipt) => {
                let receipt = *receipt;
                self.send_next(now, receipt, operation, body, effects);
            }
            State::Waiting { .. } | State::Evicted => {
                unreachable!("`ignores_submit` rejects these states")
            }
        }
    }

    fn ignores_submit(&self, operation: &[u8]) -> Option<ClientIgnored> {
        if matches!(self.state, State::Evicted) {
            return Some(ClientIgnored::Evicted);
        }
        if !self.is_ready() {
            return Some(ClientIgnored::Busy);
        }
        // Every replica would ignore the request, and the client would repeat it forever.
        match u32::try_from(operation.len()) {
            Ok(size) if size <= self.configuration.body_size_max => None,
            Ok(_) | Err(_) => Some(ClientIgnored::TooLarge),
        }
    }

    fn on_reply(&mut self, now: Instant, reply: &Reply, effects: &mut ClientEffects) {
        if let Some(reason) = self.ignores_reply(reply) {
            effects.push(ClientEffect::Ignored(reason));
            return;
        }
        self.view = self.view.max(reply.view);
        self.replier = reply.from;
        let receipt =
            Receipt { session: reply.session, request: reply.request, checksum: reply.checksum };
        match core::mem::replace(&mut self.state, State::Idle(receipt)) {
            State::Registering { waiting, .. } => {
                effects.push(ClientEffect::Registered { session: reply.session });
                if let Some((operation, body)) = waiting {
                    self.send_next(now, receipt, operation, body, effects);
                }
            }
            State::Waiting { receipt: before, flight } => {
                assert!(before.session == receipt.session);
                assert!(before.request < receipt.request);
                if flight.request.operation == Operation::Read {
                    // The replicas don't know about this reply.
                    self.state = State::Idle(Receipt { checksum: before.checksum, ..receipt });
                }
                let (request, result, op) = (reply.request, Arc::clone(&reply.result), reply.op);
                effects.push(ClientEffect::Completed { request, result, op });
            }
            State::New | State::Idle(_) | State::Evicted => {
                unreachable!("`ignores_reply` rejects these states")
            }
        }
    }

    fn ignores_reply(&self, reply: &Reply) -> Option<ClientIgnored> {
        if let Some(reason) = self.ignores_envelope(reply.cluster, reply.from, reply.client) {
            return Some(reason);
        }
        let Reply { client, session, request, op, .. } = *reply;
        if reply.checksum != Reply::checksum_of(client, session, request, op, &reply.result) {
            return Some(ClientIgnored::WrongChecksum);
        }
        let (flight, session) = match &self.state {
            State::New | State::Idle(_) | State::Evicted => {
                return Some(ClientIgnored::WrongRequest);
            }
            // The op-number of a registration names its session.
            State::Registering { flight, .. } => (flight, Session::new(op.get())),
            State::Waiting { receipt, flight } => (flight, receipt.session),
        };
        if reply.session != session || session == Session::ZERO {
            return Some(ClientIgnored::WrongSession);
        }
        if reply.request != flight.request.request {
            return Some(ClientIgnored::WrongRequest);
        }
        if reply.request_checksum != flight.request.checksum {
            return Some(ClientIgnored::WrongRequestChecksum);
        }
        None
    }

    /// Checks every message of a replica.
    const fn ignores_envelope(
        &self,
        cluster: ClusterId,
        from: ReplicaIndex,
        client: ClientId,
    ) -> Option<ClientIgnored> {
        if cluster.get() != self.cluster.get() {
            return Some(ClientIgnored::WrongCluster);
        }
        if from.get() >= self.configuration.replica_count {
            return Some(ClientIgnored::WrongReplica);
        }
        if client.get() != self.id.get() {
            return Some(ClientIgnored::WrongClient);
        }
        None
    }

    /// The next request goes to the primary of the new view. The old primary forwards an open one.
    fn on_new_view(&mut self, new: &NewView, effects: &mut ClientEffects) {
        if let Some(reason) = self.ignores_envelope(new.cluster, new.from, new.client) {
            effects.push(ClientEffect::Ignored(reason));
        } else if new.view > self.view {
            self.view = new.view;
            self.replier = self.configuration.primary(new.view);
        }
    }

    /// Handles the cluster of a replica. If the client did not know its cluster, it registers when
    /// a majority of its addresses has named the same one. A quorum of its members is not enough:
    /// a foreign cluster may have a single member.
    ///
    /// They must be in the same view. A root that a majority had in different views may still be
    /// replaced, like any entry of an earlier view.
    fn on_introduction(
        &mut self,
        now: Instant,
        introduction: &Introduction,
        effects: &mut ClientEffects,
    ) {
        let Introduction { cluster, from, view, client, members } = *introduction;
        if let Some(reason) = self.ignores_envelope(self.cluster, from, client) {
            effects.push(ClientEffect::Ignored(reason));
            return;
        }
        let (before, _) = core::mem::replace(&mut self.introduced[from.index()], (cluster, view));
        if !self.cluster.is_none() {
            // A replica whose root has reached no quorum may answer the first question late.
            let has_asked = self.introduced.iter().any(|(named, _)| *named == self.cluster);
            if cluster != self.cluster && !(has_asked && before.is_none()) {
                effects.push(ClientEffect::OtherCluster { replica: from, cluster });
            }
            return;
        }
        let same = ReplicaSet::of(|replica| self.introduced[replica.index()] == (cluster, view));
        let State::Registering { flight, .. } = &mut self.state else { return };
        if self.configuration.quorums().is_replication_quorum(same) {
            (self.cluster, self.view) = (cluster, view);
            let request = Arc::make_mut(&mut flight.request);
            (request.cluster, request.view) = (cluster, view);
            flight.retry_at = now.plus(wait(&self.configuration, &mut self.jitter, 0));
            send(&self.configuration, flight, self.replier, effects);
        } else if Quorums::among(members).is_replication_quorum(same) {
            self.unconfirmed = cluster;
        }
    }

    fn on_refusal(&mut self, now: Instant, refusal: &Refusal, effects: &mut ClientEffects) {
        let reason = self.ignores_envelope(refusal.cluster, refusal.from, refusal.client);
        if let Some(reason) = reason {
            effects.push(ClientEffect::Ignored(reason));
            return;
        }
        let (State::Registering { flight, .. } | State::Waiting { flight, .. }) = &mut self.state
        else {
            effects.push(ClientEffect::Ignored(ClientIgnored::WrongRequest));
            return;
        };
        if refusal.request_checksum != flight.request.checksum {
            effects.push(ClientEffect::Ignored(ClientIgnored::WrongRequestChecksum));
            return;
        }
        if flight.is_refused {
            effects.push(ClientEffect::Ignored(ClientIgnored::WrongRequest));
            return;
        }
        self.view = self.view.max(refusal.view);
        match refusal.reason {
            RefusalReason::Busy => {
                flight.refusals = flight.refusals.saturating_add(1);
                flight.is_refused = true;
                let attempts = flight.retries.saturating_add(flight.refusals);
                flight.retry_at = now.plus(wait(&self.configuration, &mut self.jitter, attempts));
                effects.push(ClientEffect::Busy);
            }
            RefusalReason::NotRead => self.send_through_log(now, effects),
        }
    }

    /// Sends an open read again, as the next logged request.
    fn send_through_log(&mut self, now: Instant, effects: &mut ClientEffects) {
        let State::Waiting { receipt, flight } = &self.state else { return };
        let receipt = Receipt { request: flight.request.request, ..*receipt };
        let body = Arc::clone(&flight.request.body);
        self.state = State::Idle(receipt);
        self.send_next(now, receipt, Operation::Apply, body, effects);
    }

    fn on_eviction(&mut self, eviction: &Eviction, effects: &mut ClientEffects) {
        if let Some(reason) = self.ignores_eviction(eviction) {
            effects.push(ClientEffect::Ignored(reason));
            return;
        }
        self.view = self.view.max(eviction.view);
        let unanswered = match core::mem::replace(&mut self.state, State::Evicted) {
            State::Waiting { flight, .. } => Some(flight.request.request),
            State::Idle(_) => None,
            State::New | State::Registering { .. } | State::Evicted => {
                unreachable!("only a client with a session can be evicted")
            }
        };
        effects.push(ClientEffect::Evicted { session: eviction.session, unanswered });
    }

    fn ignores_eviction(&self, eviction: &Eviction) -> Option<ClientIgnored> {
        let reason = self.ignores_envelope(eviction.cluster, eviction.from, eviction.client);
        if reason.is_some() {
            return reason;
        }
        if self.session() != Some(eviction.session) {
            return Some(ClientIgnored::WrongSession);
        }
        // A replica that missed a view may have missed the registration too. The current primary
        // will repeat an eviction.
        if eviction.view < self.view {
            return Some(ClientIgnored::OlderView);
        }
        None
    }

    fn on_deadline(&mut self, now: Instant, effects: &mut ClientEffects) {
        match &mut self.state {
            State::New => self.register(now, effects),
            State::Registering { flight, .. } | State::Waiting { flight, .. } => {
                if now < flight.retry_at {
                    return;
                }
                if flight.request.operation == Operation::Read && !flight.is_refused {
                    // The primary may be down, or unable to reach this client.
                    self.send_through_log(now, effects);
                    return;
                }
                if !core::mem::take(&mut flight.is_refused) {
                    flight.retries = flight.retries.saturating_add(1);
                }
                if flight.request.view < self.view {
                    // The checksum does not cover the view, so the request stays the same.
                    Arc::make_mut(&mut flight.request).view = self.view;
                }
                let attempts = flight.retries.saturating_add(flight.refusals);
                flight.retry_at = now.plus(wait(&self.configuration, &mut self.jitter, attempts));
                send(&self.configuration, flight, self.replier, effects);
                let is_in_doubt = self.cluster.is_none() && !self.unconfirmed.is_none();
                if is_in_doubt && flight.retries > UNCONFIRMED_AFTER {
                    effects.push(ClientEffect::Unconfirmed { cluster: self.unconfirmed });
                }
            }
            State::Idle(_) | State::Evicted => {}
        }
    }

    /// Sends the registration. The client must not have sent anything before.
    fn register(&mut self, now: Instant, effects: &mut ClientEffects) {
        assert!(matches!(self.state, State::New));
        let receipt = Receipt {
            session: Session::ZERO,
            request: RequestNumber::ZERO,
            checksum: Checksum::ZERO,
        };
        let flight = self.launch(now, &receipt, Operation::Register, Arc::new([]), effects);
        self.state = State::Registering { flight, waiting: None };
    }

    /// Sends the next request of a session.
    fn send_next(
        &mut self,
        now: Instant,
        receipt: Receipt,
        operation: Operation,
        body: Arc<[u8]>,
        effects: &mut ClientEffects,
    ) {
        assert!(matches!(self.state, State::Idle(_)));
        let flight = self.launch(now, &receipt, operation, body, effects);
        self.state = State::Waiting { receipt, flight };
    }

    fn launch(
        &mut self,
        now: Instant,
        receipt: &Receipt,
        operation: Operation,
        body: Arc<[u8]>,
        effects: &mut ClientEffects,
    ) -> Flight {
        let is_registration = operation == Operation::Register;
        let request = if is_registration { receipt.request } else { receipt.request.next() };
        let (client, session, parent) = (self.id, receipt.session, receipt.checksum);
        let checksum = Request::checksum_of(client, session, request, parent, operation, &body);
        let request = Arc::new(Request {
            cluster: self.cluster,
            client,
            session,
            request,
            parent,
            view: self.view,
            checksum,
            operation,
            body,
        });
        let retry_at = now.plus(wait(&self.configuration, &mut self.jitter, 0));
        let flight = Flight { request, retries: 0, refusals: 0, is_refused: false, retry_at };
        send(&self.configuration, &flight, self.replier, effects);
        flight
    }
}

/// The timeout after this number of retries. It doubles up to a limit, and has jitter.
fn wait(configuration: &Configuration, jitter: &mut Jitter, retries: u32) -> Duration {
    let factor = 1 << retries.min(DOUBLINGS_MAX);
    jitter.around(configuration.timeouts.retry_request.times(factor))
}

/// Sends the request to the primary of its view and to the last replier, the first retry also to
/// the next primary, and later ones to all replicas. All must say to which cluster they belong.
fn send(
    configuration: &Configuration,
    flight: &Flight,
    replier: ReplicaIndex,
    effects: &mut ClientEffects,
) {
    let first = configuration.primary(flight.request.view);
    let second = configuration.primary(flight.request.view.next());
    for to in configuration.replicas() {
        let is_asked = match flight.retries {
            _ if flight.request.cluster.is_none() => true,
            0 => to == first || to == replier,
            1 => to == first || to == replier || to == second,
            _ => true,
        };
        if is_asked {
            effects.push(ClientEffect::Send { to, request: Arc::clone(&flight.request) });
        }
    }
}
