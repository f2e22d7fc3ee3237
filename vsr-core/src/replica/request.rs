//! Client requests at any replica (VR Revisited 4.1, steps 1 to 3).

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Replica;
use crate::batch::{self, BATCHED_SIZE, LoggedRequest};
use crate::checksum::Checksum;
use crate::header::{Decoding, Entry, Header, Operation};
use crate::io::{Effect, Effects, Event, Ignored, Status};
use crate::message::{
    ClientMessage, Command, Eviction, Introduction, Prepare, Refusal, RefusalReason, Request,
};
use crate::number::{ClientId, OpNumber, ReplicaIndex, RequestNumber, Session, ViewNumber};
use crate::quorum::ReplicaSet;
use crate::state_machine::StateMachine;
use crate::timeout::Timeout;

/// The greatest timestamp that comes from the wall clock: 292 years after its epoch.
///
/// A later clock is wrong. The timestamp then increases by one nanosecond per operation, which
/// leaves enough values.
const TIMESTAMP_MOST: u64 = 1 << 63;

/// A request that a replica cannot handle yet.
#[derive(Clone, Debug)]
pub(super) struct QueuedRequest {
    pub(super) request: Arc<Request>,
    /// The backup that forwarded the request.
    pub(super) forwarder: Option<ReplicaIndex>,
}

/// The decision about a request, by the client table and the log.
enum Decision {
    /// Append the request to the log.
    Prepare,
    /// The client has a reply to its last request from a backup. Decide when that request is
    /// executed here too.
    Wait,
    /// The request was executed before. Send the stored reply.
    ReplyAgain,
    /// The request's session was evicted. Send an eviction.
    Evict,
    /// No session is free.
    Refuse,
    /// The request gets no reply, for this reason.
    Ignore(Ignored),
}

impl<S: StateMachine> Replica<S> {
    /// Handles a request from its client, or from the backup `forwarder`.
    pub(super) fn on_request(
        &mut self,
        request: Arc<Request>,
        forwarder: Option<ReplicaIndex>,
        effects: &mut Effects,
    ) {
        if let Some(reason) = self.ignores_request(&request, forwarder) {
            effects.event(Event::Ignored { from: forwarder, reason });
            if reason == Ignored::OtherCluster && self.may_introduce(request.cluster) {
                self.introduce(request.client, effects);
            }
            return;
        }
        if forwarder.is_none() {
            self.note_direct_copy(&request);
        }
        let queued = QueuedRequest { request, forwarder };
        if self.status() == Status::ViewChange || self.primary.has_stepped_down {
            self.keep_for_next_view(queued, effects);
            return;
        }
        let request = &queued.request;
        if request.operation == Operation::Read {
            if self.is_primary() {
                self.on_read_request(queued, effects);
            } else {
                self.forward(request, effects);
            }
            return;
        }
        match self.decide(request) {
            Decision::ReplyAgain => self.send_reply(request.client, effects),
            Decision::Evict => self.send_eviction(request, effects),
            // A backup may lag behind, so the primary decides about these requests.
            Decision::Prepare | Decision::Wait | Decision::Refuse | Decision::Ignore(_)
                if !self.is_primary() =>
            {
                self.forward(request, effects);
            }
            Decision::Prepare if self.has_room_for_requests() => self.prepare(request, effects),
            Decision::Prepare | Decision::Wait => self.enqueue(queued, effects),
            Decision::Refuse => self.refuse(&queued, RefusalReason::Busy, effects),
            Decision::Ignore(reason) => {
                effects.event(Event::Ignored { from: forwarder, reason });
            }
        }
    }

    /// A request that reaches this replica from its client too may be forwarded from here.
    fn note_direct_copy(&mut self, request: &Request) {
        let is_same = |queued: &&mut QueuedRequest| queued.request.checksum == request.checksum;
        if let Some(queued) = self.queue.iter_mut().find(is_same) {
            queued.forwarder = None;
        }
    }

    /// Forwards a client's request to the primary. The backup will also send the reply, because the
    /// primary may not reach the client.
    ///
    /// A request is forwarded at most once. Otherwise two replicas that take each other for the
    /// primary would forward it forever.
    fn forward(&mut self, request: &Arc<Request>, effects: &mut Effects) {
        let forwarded = &mut self.backup.forwarded;
        // Only the primary answers reads.
        if request.operation != Operation::Read && !forwarded.contains(&request.checksum) {
            if forwarded.len() as u64 >= u64::from(self.configuration.queue_max) {
                forwarded.pop_front();
            }
            forwarded.push_back(request.checksum);
        }
        let primary = self.configuration.primary(self.view());
        self.send(primary, Command::Forward(Arc::clone(request)), effects);
    }

    fn ignores_request(
        &self,
        request: &Request,
        forwarder: Option<ReplicaIndex>,
    ) -> Option<Ignored> {
        if self.standing.is_halted() || self.status() == Status::Recovering {
            return Some(Ignored::Recovering);
        }
        if request.cluster != self.cluster() || self.cluster().is_none() {
            return Some(Ignored::OtherCluster);
        }
        if !is_well_formed(request) {
            return Some(Ignored::Misdirected);
        }
        if request.body.len() as u64 > u64::from(self.configuration.body_size_max) {
            return Some(Ignored::TooLarge);
        }
        let is_backup = self.status() == Status::Normal && !self.is_primary();
        if is_backup && forwarder.is_some() { Some(Ignored::NotPrimary) } else { None }
    }

    /// Decides about a request, according to the client table and the pipeline.
    fn decide(&self, request: &Request) -> Decision {
        if let Some(decision) = self.decide_in_progress(request) {
            return decision;
        }
        let Some(record) = self.client_table.get(request.client) else {
            return match request.operation {
                Operation::Register if self.has_room_for_session() => Decision::Prepare,
                Operation::Register => Decision::Refuse,
                Operation::Apply
                | Operation::Read
                | Operation::Batch
                | Operation::Reconfigure
                | Operation::Root => self.decide_without_session(request),
            };
        };
        if request.operation == Operation::Register {
            return if record.request == RequestNumber::ZERO
                && record.request_checksum == request.checksum
            {
                Decision::ReplyAgain
            } else {
                Decision::Ignore(Ignored::OldRequest)
            };
        }
        if request.session < record.session {
            return Decision::Evict;
        }
        if request.session > record.session {
            return Decision::Ignore(Ignored::NotNext);
        }
        if request.request < record.request {
            return Decision::Ignore(Ignored::OldRequest);
        }
        if request.request == record.request {
            return if request.checksum == record.request_checksum {
                Decision::ReplyAgain
            } else {
                Decision::Ignore(Ignored::NotNext)
            };
        }
        // Reads between two logged requests have numbers too.
        if request.parent == record.reply_checksum {
            Decision::Prepare
        } else {
            Decision::Ignore(Ignored::NotNext)
        }
    }

    /// Decides about a request whose session is not in the client table. The number of a session is
    /// the operation that opened it. If this replica has executed that operation, the session was
    /// evicted.
    fn decide_without_session(&self, request: &Request) -> Decision {
        let was_open = self.commit_min.get() >= request.session.get();
        if was_open { Decision::Evict } else { Decision::Ignore(Ignored::NotNext) }
    }

    /// Decides about a request if the pipeline or the queue has one of this client. This is derived
    /// from both, so a view change cannot leave it outdated.
    fn decide_in_progress(&self, request: &Request) -> Option<Decision> {
        if self.queue.iter().any(|queued| queued.request.client == request.client) {
            return Some(Decision::Ignore(Ignored::InProgress));
        }
        let last = self.unexecuted().filter(|logged| logged.client == request.client).last()?;
        let is_next = request.request > last.request;
        Some(if is_next { Decision::Wait } else { Decision::Ignore(Ignored::InProgress) })
    }

    /// The requests in the log that are not executed yet.
    pub(super) fn unexecuted(&self) -> impl Iterator<Item = LoggedRequest<'_>> {
        let ops = self.commit_min.next().get()..=self.journal.op().get();
        ops.filter_map(|op| self.journal.entry(OpNumber::new(op))).flat_map(|it| it.requests())
    }

    /// Keeps a request that arrives between two views.
    fn keep_for_next_view(&mut self, queued: QueuedRequest, effects: &mut Effects) {
        let (client, number) = (queued.request.client, queued.request.request);
        self.queue.retain(|it| it.request.client != client || it.request.request >= number);
        if self.queue.iter().any(|it| it.request.client == client) {
            let reason = Ignored::InProgress;
            effects.event(Event::Ignored { from: queued.forwarder, reason });
        } else if self.has_room_in_queue() {
            self.queue.push_back(queued);
        } else {
            // A refusal would keep the client waiting for this replica, which may be cut off.
            effects.event(Event::Ignored { from: queued.forwarder, reason: Ignored::Busy });
        }
    }

    fn has_room_in_queue(&self) -> bool {
        (self.queue.len() as u64) < u64::from(self.configuration.queue_max)
    }

    /// Adds a request to the queue of the primary. An overloaded primary refuses it, unless the
    /// client has waited for so long that it could lose its session.
    fn enqueue(&mut self, queued: QueuedRequest, effects: &mut Effects) {
        if self.has_room_in_queue() || self.could_lose_session(queued.request.client) {
            self.queue.push_back(queued);
        } else {
            self.refuse(&queued, RefusalReason::Busy, effects);
        }
    }

    /// Tells the client that its request was not accepted.
    #[cold]
    pub(super) fn refuse(
        &self,
        queued: &QueuedRequest,
        reason: RefusalReason,
        effects: &mut Effects,
    ) {
        let why = match reason {
            RefusalReason::Busy => Ignored::Busy,
            RefusalReason::NotRead => Ignored::NotRead,
        };
        effects.event(Event::Ignored { from: queued.forwarder, reason: why });
        let refusal = Refusal {
            cluster: self.cluster(),
            from: self.me,
            view: self.view(),
            client: queued.request.client,
            request_checksum: queued.request.checksum,
            reason,
        };
        let message = ClientMessage::Refusal(refusal);
        effects.push(Effect::Reply { to: queued.request.client, message });
    }

    /// Prepares waiting requests when there is space. Together, they take as few entries as
    /// possible.
    pub(super) fn prepare_queued(&mut self, effects: &mut Effects) {
        if self.primary.joining.is_some() || self.is_adding_or_removing() {
            self.prepare_members(effects);
        }
        while !self.queue.is_empty() && self.has_room_for_requests() && !self.standing.is_halted() {
            match &*self.take_batch() {
                [] => return,
                [request] => self.prepare(request, effects),
                requests => self.prepare_batch(requests, effects),
            }
        }
    }

    /// Takes the first requests of the queue that fit into one entry. A registration has an entry
    /// of its own, because the op-number names its session. An operation that the service cannot
    /// decode has its own entry too, because the header marks it as rejected.
    fn take_batch(&mut self) -> Vec<Arc<Request>> {
        let mut batch = Vec::new();
        let mut room = self.configuration.body_size_max as usize;
        while let Some(QueuedRequest { request, .. }) = self.queue.front() {
            let size = BATCHED_SIZE + request.body.len();
            let fits = size <= room
                && request.operation == Operation::Apply
                && self.state_machine.can_decode(&request.body) != Some(false);
            if !fits && !batch.is_empty() {
                break;
            }
            room = if fits { room - size } else { 0 };
            let Some(queued) = self.queue.pop_front() else { break };
            // The situation may have changed since the request was queued.
            match self.decide(&queued.request) {
                Decision::Prepare => batch.push(queued.request),
                Decision::Wait => {
                    self.queue.push_front(queued);
                    break;
                }
                Decision::ReplyAgain | Decision::Evict | Decision::Refuse | Decision::Ignore(_) => {
                }
            }
        }
        batch
    }

    fn prepare(&mut self, request: &Request, effects: &mut Effects) {
        let header = Header {
            request_checksum: request.checksum,
            client: request.client,
            session: request.session,
            request: request.request,
            ..self.empty_header(request.operation)
        };
        self.prepare_entry(header, &request.body, effects);
    }

    fn prepare_batch(&mut self, requests: &[Arc<Request>], effects: &mut Effects) {
        let mut body = Vec::new();
        requests.iter().for_each(|request| batch::put(request, &mut body));
        self.prepare_entry(self.empty_header(Operation::Batch), &body, effects);
    }

    /// The fields that the next entry has in common with the last one, without a request.
    pub(super) fn empty_header(&self, operation: Operation) -> Header {
        let Header { epoch, disks, removed, .. } = *self.journal.head();
        let root = Header::root(self.cluster());
        Header { operation, epoch, disks, removed, removed_before: removed, ..root }
    }

    /// Assigns the next op-number to an entry and starts to replicate it. `header` has the fields
    /// of the request.
    pub(super) fn prepare_entry(&mut self, header: Header, body: &[u8], effects: &mut Effects) {
        assert!(self.is_primary());
        assert!(self.has_room_in_pipeline());
        let entry = Arc::new(self.next_entry(header, body));
        let op = entry.header().op;
        self.primary.pipeline.push_back(ReplicaSet::EMPTY);
        effects.event(Event::Prepared { op });
        self.append(Arc::clone(&entry), effects);
        self.time_newest();
        let prepare = Prepare { entry, commit: self.commit_max };
        self.broadcast(&Command::Prepare(prepare), effects);
        self.timers.ensure(Timeout::ResendPrepare, self.now);
    }

    fn next_entry(&self, header: Header, body: &[u8]) -> Entry {
        assert!(
            body.len() <= self.configuration.body_size_max as usize,
            "the slot has no more room"
        );
        let head = self.journal.head();
        let mut header = Header {
            checksum_body: Checksum::of(body),
            parent: head.checksum,
            view: self.view(),
            op: head.op.next(),
            timestamp: self.next_timestamp(),
            size: u32::try_from(body.len()).expect("the size was checked before"),
            clients_max: self
                .decoding(&header, body)
                .in_clients_max(self.configuration.clients_max),
            begins_timeline: head.op == self.primary.first_op,
            ..header
        };
        header.seal();
        Entry::new(header, body).expect("the header describes this body")
    }

    /// Whether the service can decode the operations of a new entry. The first one decides, because
    /// a batch has no operation that the service cannot decode.
    fn decoding(&self, header: &Header, body: &[u8]) -> Decoding {
        let first = batch::requests(header, body).find(|it| it.operation == Operation::Apply);
        match first.and_then(|logged| self.state_machine.can_decode(logged.body)) {
            None => Decoding::Unchecked,
            Some(true) => Decoding::Accepted,
            Some(false) => Decoding::Rejected,
        }
    }

    /// The timestamp of an entry that is prepared now.
    pub(super) fn next_timestamp(&self) -> u64 {
        let wall = self.cluster_time();
        wall.min(TIMESTAMP_MOST).max(self.journal.head().timestamp.saturating_add(1))
    }

    /// Whether one more operation may be prepared. Requests wait for acknowledgements and for
    /// checkpoints.
    pub(super) fn has_room_in_pipeline(&self) -> bool {
        let depth = usize::try_from(self.configuration.pipeline_max).expect("a small number");
        self.primary.pipeline.len() < depth
            && self.primary.founded_at.is_none()
            && self.has_room_to_prepare()
            && self.primary.draining_since.is_none()
            && !self.primary.has_stepped_down
    }

    /// Whether a request may be prepared now. While a replica is added or removed, requests wait.
    fn has_room_for_requests(&self) -> bool {
        self.has_room_in_pipeline() && !self.is_adding_or_removing()
    }

    /// Tells a client to which cluster this replica belongs.
    #[cold]
    fn introduce(&self, client: ClientId, effects: &mut Effects) {
        let introduction = Introduction {
            cluster: self.cluster(),
            from: self.me,
            view: self.views.view_durable(),
            client,
            members: self.members(),
        };
        let message = ClientMessage::Introduction(introduction);
        effects.push(Effect::Reply { to: client, message });
    }

    #[cold]
    fn send_eviction(&self, request: &Request, effects: &mut Effects) {
        let eviction = Eviction {
            cluster: self.cluster(),
            from: self.me,
            view: self.view(),
            client: request.client,
            session: request.session,
        };
        let message = ClientMessage::Eviction(eviction);
        effects.push(Effect::Reply { to: request.client, message });
    }
}

/// Whether the fields of the request are consistent.
fn is_well_formed(request: &Request) -> bool {
    let is_registration = request.session == Session::ZERO
        && request.request == RequestNumber::ZERO
        && request.parent == Checksum::ZERO
        && request.body.is_empty();
    let fits = match request.operation {
        Operation::Root | Operation::Batch | Operation::Reconfigure => false,
        Operation::Register => is_registration,
        Operation::Apply | Operation::Read => {
            request.session > Session::ZERO && request.request > RequestNumber::ZERO
        }
    };
    fits && request.view < ViewNumber::new(u64::MAX)
        && request.checksum
            == Request::checksum_of(
                request.client,
                request.session,
                request.request,
                request.parent,
                request.operation,
                &request.body,
            )
}
