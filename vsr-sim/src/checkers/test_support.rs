//! Builds observations of a small cluster, correct by default, used by the tests of the checkers.

mod echo;

pub(super) use echo::Echo;

use std::sync::Arc;

use vsr_core::checkpoint::Checkpoint;
use vsr_core::checksum::Checksum;
use vsr_core::client_table::{ClientTable, SessionRecord};
use vsr_core::configuration::{Configuration, SECTOR_SIZE};
use vsr_core::header::{Entry, Header, Operation};
use vsr_core::io::Zone;
use vsr_core::message::{
    CheckpointId, ClientMessage, Command, Commit, DoViewChange, Eviction, Message, Prepare,
    PrepareOk, Reply, Request, StartView,
};
use vsr_core::number::{ClientId, OpNumber, ReplicaIndex, RequestNumber, Session, ViewNumber};
use vsr_core::superblock::{CheckpointRecord, Superblock};
use vsr_core::time::Instant;
use vsr_core::timeline::Timelines;
use vsr_core::wire::Frame;

use crate::cluster::bootstrap::{self, FIRST_DISKS};

use super::observer::{Checkers, Delivery, DiskBytes};
use protosim_engine::engine::disk::{DiskIncidentKind, Resolution};
use protosim_engine::engine::time::{Span, Time};
use vsr_core::message::CommitOk;
use vsr_core::quorum::ReplicaSet;

use super::time_bounds::Environment;

/// Small delays and a short log.
pub(super) const ENVIRONMENT: Environment = Environment {
    packet_delay: Span::from_ms(5),
    write_latency: Span::from_ms(1),
    read_latency: Span::from_ms(1),
    clock_slow_ppm: 0,
    clients: 1,
    operations: 10,
};

/// A core of these replicas.
pub(super) fn core(members: &[u8]) -> ReplicaSet {
    let mut core = ReplicaSet::EMPTY;
    for member in members {
        core.insert(r(*member));
    }
    core
}

/// The record of a checkpoint without pages whose index is in `sector`.
pub(super) fn record_at(sector: u32, checkpoint: &Checkpoint) -> CheckpointRecord {
    CheckpointRecord {
        header: *checkpoint.header(),
        checksum: checkpoint.checksum(),
        size: checkpoint.size(),
        index_size: checkpoint.size(),
        index: sector,
        end: sector + 1,
        places: Checksum::of(&[]),
    }
}

/// Each checkpoint has its own place. That of op 3 is the first one.
fn sector_of(checkpoint: &Checkpoint) -> u32 {
    u32::try_from(checkpoint.op().minus(3).get()).unwrap()
}

/// A cluster that exists only as observations. r0 is the primary of view 0, and one client has the
/// session that op 1 opened.
pub(super) struct TestCluster {
    pub(super) checkers: Checkers<Echo>,
    pub(super) configuration: Configuration,
    pub(super) now: Time,
    /// The correct log, beginning with op 1.
    pub(super) log: Vec<Arc<Entry>>,
    sequence: u64,
    applied: [u128; 7],
}

pub(super) const CLIENT: ClientId = ClientId::new(0xc1);

pub(super) const fn r(index: u8) -> ReplicaIndex {
    ReplicaIndex::new(index)
}

pub(super) const fn v(number: u64) -> ViewNumber {
    ViewNumber::new(number)
}

impl TestCluster {
    /// A cluster in which the client has registered: op 1 is on all disks and answered.
    pub(super) fn of(replica_count: u8) -> Self {
        let mut cluster = Self::silent(replica_count);
        let register = cluster.request_of(CLIENT, 0, b"");
        let entry = cluster.append(0, &register);
        cluster.reply(0, 0, &entry, b"");
        assert_eq!(cluster.found(), None);
        cluster
    }

    /// A cluster in which nothing has happened.
    pub(super) fn silent(replica_count: u8) -> Self {
        let configuration = Configuration::of(replica_count);
        Self {
            checkers: Checkers::new(&configuration, Echo::default()),
            configuration,
            now: Time::from_ns(1_000_000),
            log: Vec::new(),
            sequence: 1,
            applied: [0; 7],
        }
    }

    /// The name of the first violated property.
    pub(super) fn found(&self) -> Option<&'static str> {
        self.checkers.finding().map(|finding| finding.property)
    }

    pub(super) fn wait(&mut self, span: Span) {
        self.now = self.now.plus(span);
    }

    /// A client sends a request in the session that op 1 opened.
    pub(super) fn request_of(&mut self, client: ClientId, number: u64, body: &[u8]) -> Request {
        self.request_in(u64::from(number > 0), client, number, body)
    }

    pub(super) fn request_in(
        &mut self,
        session: u64,
        client: ClientId,
        number: u64,
        body: &[u8],
    ) -> Request {
        let operation = if number == 0 { Operation::Register } else { Operation::Apply };
        self.send_request(operation, Session::new(session), client, number, body)
    }

    /// The client requests an operation without the log.
    pub(super) fn read(&mut self, number: u64, body: &[u8]) -> Request {
        self.send_request(Operation::Read, Session::new(1), CLIENT, number, body)
    }

    fn send_request(
        &mut self,
        operation: Operation,
        session: Session,
        client: ClientId,
        number: u64,
        body: &[u8],
    ) -> Request {
        let number = RequestNumber::new(number);
        let parent = Checksum::ZERO;
        let checksum = Request::checksum_of(client, session, number, parent, operation, body);
        let request = Request {
            cluster: bootstrap::root().cluster,
            client,
            session,
            request: number,
            parent,
            view: v(0),
            checksum,
            operation,
            body: body.into(),
        };
        self.checkers.frame_sent(self.now, &Frame::Request(Arc::new(request.clone())));
        request
    }

    pub(super) fn request(&mut self, number: u64, body: &[u8]) -> Request {
        self.request_of(CLIENT, number, body)
    }

    /// The entry of `request` at `op` after `parent`.
    pub(super) fn entry_after(
        &self,
        view: u64,
        op: u64,
        parent: Checksum,
        request: &Request,
    ) -> Arc<Entry> {
        let mut header = bootstrap::root();
        header.view = v(view);
        header.op = OpNumber::new(op);
        header.parent = parent;
        header.client = request.client;
        header.session = request.session;
        header.request = request.request;
        header.request_checksum = request.checksum;
        header.operation = request.operation;
        header.checksum_body = Checksum::of(&request.body);
        header.size = u32::try_from(request.body.len()).unwrap();
        header.timestamp = op;
        header.clients_max = self.configuration.clients_max;
        header.seal();
        Arc::new(Entry::new(header, &request.body).unwrap())
    }

    pub(super) fn head(&self) -> Checksum {
        let root = bootstrap::root().checksum;
        self.log.last().map_or(root, |entry| entry.header().checksum)
    }

    /// Appends an entry to the correct log. No replica has it yet.
    pub(super) fn next(&mut self, view: u64, request: &Request) -> Arc<Entry> {
        let op = self.log.len() as u64 + 1;
        let entry = self.entry_after(view, op, self.head(), request);
        self.log.push(Arc::clone(&entry));
        entry
    }

    /// Appends an entry to the correct log, prepares it, and writes it to all disks. It is neither
    /// acknowledged nor committed.
    pub(super) fn append(&mut self, view: u64, request: &Request) -> Arc<Entry> {
        let entry = self.next(view, request);
        self.prepare(view, &entry, entry.header().op.get() - 1);
        for replica in self.configuration.replicas() {
            self.store(replica.get(), &entry);
        }
        entry
    }

    fn message(&self, from: u8, view: u64, command: Command) -> Message {
        Message {
            cluster: bootstrap::root().cluster,
            from: r(from),
            disk: FIRST_DISKS[usize::from(from)],
            view: v(view),
            clock: 0,
            agreement: self.configuration.agreement(),
            command,
        }
    }

    pub(super) fn send(&mut self, from: u8, view: u64, command: Command) {
        let message = self.message(from, view, command);
        self.checkers.frame_sent(self.now, &Frame::Message(message));
    }

    /// A replica addresses a message of view 0 to another one.
    pub(super) fn address(&mut self, from: u8, to: u8, command: Command) {
        let message = self.message(from, 0, command);
        self.checkers.message_addressed(self.now, &message, r(to));
    }

    /// A message that was sent at `sent` reaches the replica `to`.
    pub(super) fn deliver(&mut self, from: u8, to: u8, view: u64, command: Command, sent: Time) {
        let message = self.message(from, view, command);
        let frame = Frame::Message(message);
        let delivery = Delivery { to: Some(r(to)), sent, is_copy: false };
        self.checkers.frame_delivered(self.now, &frame, &delivery);
    }

    /// A request reaches a replica.
    pub(super) fn deliver_request(&mut self, to: u8, request: &Request) {
        let frame = Frame::Request(Arc::new(request.clone()));
        let delivery = Delivery { to: Some(r(to)), sent: self.now, is_copy: false };
        self.checkers.frame_delivered(self.now, &frame, &delivery);
    }

    /// A replica reports the client's session as evicted, or a `later` one that does not exist.
    pub(super) fn evict(&mut self, from: u8, later: u64) {
        let eviction = Eviction {
            cluster: bootstrap::root().cluster,
            from: r(from),
            view: v(0),
            client: CLIENT,
            session: Session::new(1 + later),
        };
        self.checkers
            .frame_sent(self.now, &Frame::ClientMessage(ClientMessage::Eviction(eviction)));
    }

    /// The primary of the view prepares the entry and states the commit number.
    pub(super) fn prepare(&mut self, view: u64, entry: &Arc<Entry>, commit: u64) {
        let primary = self.configuration.primary(v(view)).get();
        let prepare = Prepare { entry: Arc::clone(entry), commit: OpNumber::new(commit) };
        self.send(primary, view, Command::Prepare(prepare));
    }

    pub(super) fn ack(&mut self, from: u8, view: u64, entry: &Entry) {
        self.ack_with(from, view, entry, 0);
    }

    /// The replica acknowledges the entry and reports a checkpoint.
    pub(super) fn ack_with(&mut self, from: u8, view: u64, entry: &Entry, checkpoint: u64) {
        let Header { op, checksum, .. } = *entry.header();
        let checkpoint = OpNumber::new(checkpoint);
        self.send(from, view, Command::PrepareOk(PrepareOk { op, checksum, checkpoint }));
    }

    /// The primary of the view states that everything up to the entry is committed.
    pub(super) fn commit(&mut self, view: u64, entry: &Entry) {
        let primary = self.configuration.primary(v(view)).get();
        let Header { op, checksum, .. } = *entry.header();
        let sent_at = Instant::from_ns(self.now.as_ns());
        let checkpoint = CheckpointId::default();
        let commit = Commit { commit: op, checksum, sent_at, checkpoint };
        self.send(primary, view, Command::Commit(commit));
    }

    pub(super) fn start_view(&mut self, from: u8, view: u64, log: &[&Arc<Entry>], commit: u64) {
        let headers: Vec<Header> = log.iter().map(|entry| *entry.header()).collect();
        let start = StartView {
            root: bootstrap::root(),
            op: headers.last().map_or(OpNumber::ZERO, |header| header.op),
            commit: OpNumber::new(commit),
            headers: headers.into(),
            nonce: None,
            timelines: Timelines::default(),
        };
        self.send(from, view, Command::StartView(Arc::new(start)));
    }

    pub(super) fn do_view_change(
        &mut self,
        from: u8,
        view: u64,
        log_view: u64,
        log: &[&Arc<Entry>],
    ) {
        let headers: Vec<Header> = log.iter().map(|entry| *entry.header()).collect();
        let promise = DoViewChange {
            log_view: v(log_view),
            op: headers.last().map_or(OpNumber::ZERO, |header| header.op),
            commit: OpNumber::ZERO,
            checkpoint: OpNumber::ZERO,
            spoiled: 0,
            reach: headers.last().map_or(OpNumber::ZERO, |header| header.op),
            headers: headers.into(),
            disk: FIRST_DISKS[usize::from(from)],
            root: bootstrap::root(),
            timelines: Timelines::default(),
        };
        self.send(from, view, Command::DoViewChange(Arc::new(promise)));
    }

    /// The replica writes the entry to its disk.
    pub(super) fn store(&mut self, replica: u8, entry: &Entry) {
        let mut bytes = entry.header().encode().to_vec();
        bytes.extend_from_slice(entry.body());
        let slot = entry.header().op.get() % u64::from(self.configuration.slots);
        let offset = slot * self.configuration.prepare_slot_size();
        self.write(replica, Zone::Prepares, offset, &bytes);
    }

    /// A crash tears a write to the slot of `op`, which now holds `entry`.
    pub(super) fn tear(&mut self, replica: u8, op: u64, entry: &Entry) {
        let mut bytes = entry.header().encode().to_vec();
        bytes.extend_from_slice(entry.body());
        let slot = op % u64::from(self.configuration.slots);
        let offset = slot * self.configuration.prepare_slot_size();
        let found = DiskBytes { replica: r(replica), zone: Zone::Prepares, offset, bytes: &bytes };
        let resolution = Resolution::Torn { new: 1, old: 1 };
        self.checkers.write_resolved(self.now, &bytes, &found, resolution);
    }

    /// A fault destroys the entry on the replica's disk.
    pub(super) fn corrupt(&mut self, replica: u8, entry: &Entry) {
        let offset = entry.header().op.get() * self.configuration.prepare_slot_size();
        self.corrupt_record(replica, Zone::Prepares, offset);
    }

    fn corrupt_record(&mut self, replica: u8, zone: Zone, offset: u64) {
        let found = DiskBytes { replica: r(replica), zone, offset, bytes: &[0xaa; 512] };
        self.checkers.disk_fault(self.now, DiskIncidentKind::Randomized);
        self.checkers.record_corrupted(self.now, &found, DiskIncidentKind::Randomized);
    }

    pub(super) fn write(&mut self, replica: u8, zone: Zone, offset: u64, bytes: &[u8]) {
        let written = DiskBytes { replica: r(replica), zone, offset, bytes };
        self.checkers.write_completed(self.now, &written);
    }

    /// The replica writes the first copy of a superblock with these views.
    pub(super) fn promise(&mut self, replica: u8, view: u64, log_view: u64) {
        self.promise_on(&[0], replica, view, log_view);
    }

    /// The replica writes these copies of a superblock with these views.
    pub(super) fn promise_on(&mut self, copies: &[u32], replica: u8, view: u64, log_view: u64) {
        self.sequence += 1;
        let superblock = Superblock {
            sequence: self.sequence,
            view: v(view),
            log_view: v(log_view),
            is_new: false,
            ..Superblock::first(&self.configuration, r(replica), FIRST_DISKS[usize::from(replica)])
        };
        for copy in copies {
            let mut bytes = Vec::new();
            superblock.encode(*copy, &mut bytes);
            let offset = u64::from(*copy) * Superblock::copy_size(&self.configuration);
            self.write(replica, Zone::Superblock, offset, &bytes);
        }
    }

    /// A cluster of three whose log has eight slots, and the checkpoint that is due after op 3.
    pub(super) fn at_checkpoint() -> (Self, Checkpoint) {
        let mut configuration = Configuration::of(3);
        configuration.checkpoint_interval = 3;
        configuration.pipeline_max = 1;
        configuration.slots = 8;
        let mut cluster = Self::silent(3);
        cluster.configuration = configuration;
        cluster.checkers = Checkers::new(&configuration, Echo::default());
        let register = cluster.request_of(CLIENT, 0, b"");
        let entry = cluster.append(0, &register);
        cluster.reply(0, 0, &entry, b"");
        cluster.complete(1, b"one");
        cluster.complete(2, b"two");
        assert_eq!(cluster.found(), None);
        let checkpoint = cluster.checkpoint_with(b"two", b"2");
        (cluster, checkpoint)
    }

    /// A checkpoint of op 3 with this last reply to the client and this state of the service.
    pub(super) fn checkpoint_with(&self, result: &[u8], state: &[u8]) -> Checkpoint {
        let header = self.log[2].header();
        let mut table = ClientTable::default();
        let record = SessionRecord {
            session: Session::new(1),
            request: header.request,
            request_checksum: header.request_checksum,
            op: header.op,
            reply_checksum: Checksum::ZERO,
            result: result.into(),
        };
        table.record(CLIENT, record);
        self.checkpoint_of(&table, state)
    }

    pub(super) fn checkpoint_of(&self, table: &ClientTable, state: &[u8]) -> Checkpoint {
        let count = std::str::from_utf8(state).unwrap().parse().unwrap();
        Checkpoint::take(self.log[2].header(), &[], table, &mut Echo::of(count))
    }

    /// The replica writes the checkpoint and then names it in its superblock.
    pub(super) fn store_checkpoint(&mut self, replica: u8, checkpoint: &Checkpoint) {
        let offset = u64::from(sector_of(checkpoint)) * SECTOR_SIZE;
        self.write(replica, Zone::Snapshots, offset, checkpoint.index());
        self.name_checkpoint(replica, checkpoint);
    }

    /// The replica writes the first copy of a superblock that names the checkpoint.
    pub(super) fn name_checkpoint(&mut self, replica: u8, checkpoint: &Checkpoint) {
        self.sequence += 1;
        let superblock = Superblock {
            sequence: self.sequence,
            checkpoint: Some(record_at(sector_of(checkpoint), checkpoint)),
            is_new: false,
            ..Superblock::first(&self.configuration, r(replica), FIRST_DISKS[usize::from(replica)])
        };
        let mut bytes = Vec::new();
        superblock.encode(0, &mut bytes);
        self.write(replica, Zone::Superblock, 0, &bytes);
    }

    /// r1 and r2 promise this log of view 0 to `view`. Then r1, which leads the view, makes its log
    /// durable.
    pub(super) fn join(&mut self, view: u64, log: &[&Arc<Entry>]) {
        for replica in [1, 2] {
            self.promise(replica, view, 0);
            self.do_view_change(replica, view, 0, log);
        }
        self.promise(1, view, view);
    }

    /// A replica executes an operation correctly.
    pub(super) fn apply(&mut self, replica: u8, body: &[u8]) {
        let digest = self.applied[usize::from(replica)] + 1;
        self.apply_with(replica, body, body, digest);
    }

    pub(super) fn apply_with(&mut self, replica: u8, body: &[u8], reply: &[u8], digest: u128) {
        self.applied[usize::from(replica)] += 1;
        self.checkers.applied(self.now, r(replica), body, reply, Some(digest));
    }

    /// A replica replies to the request in the entry.
    pub(super) fn reply(&mut self, from: u8, view: u64, entry: &Entry, result: &[u8]) {
        let reply = self.reply_to(from, view, entry, result);
        self.send_reply(reply);
    }

    pub(super) fn reply_to(&self, from: u8, view: u64, entry: &Entry, result: &[u8]) -> Reply {
        let Header { client, request, request_checksum, op, .. } = *entry.header();
        let session = match entry.header().operation {
            Operation::Register => Session::new(op.get()),
            Operation::Root
            | Operation::Apply
            | Operation::Read
            | Operation::Batch
            | Operation::Reconfigure => entry.header().session,
        };
        Reply {
            cluster: bootstrap::root().cluster,
            from: r(from),
            view: v(view),
            client,
            session,
            request,
            request_checksum,
            op,
            checksum: Reply::checksum_of(client, session, request, op, result),
            result: result.into(),
        }
    }

    /// A replica answers a read from its state after `op`.
    pub(super) fn read_reply(&mut self, from: u8, read: &Request, op: OpNumber, result: &[u8]) {
        let Request { client, session, request, checksum, .. } = *read;
        let reply = Reply {
            cluster: bootstrap::root().cluster,
            from: r(from),
            view: v(0),
            client,
            session,
            request,
            request_checksum: checksum,
            op,
            checksum: Reply::checksum_of(client, session, request, op, result),
            result: result.into(),
        };
        let frame = Frame::ClientMessage(ClientMessage::ReadReply(Arc::new(reply)));
        self.checkers.frame_sent(self.now, &frame);
    }

    pub(super) fn send_reply(&mut self, reply: Reply) {
        let frame = Frame::ClientMessage(ClientMessage::Reply(Arc::new(reply)));
        self.checkers.frame_sent(self.now, &frame);
        let delivery = Delivery { to: None, sent: self.now, is_copy: false };
        self.checkers.frame_delivered(self.now, &frame, &delivery);
    }

    /// A request is prepared, stored, executed by all replicas, answered and committed.
    pub(super) fn complete(&mut self, number: u64, body: &[u8]) -> Arc<Entry> {
        let request = self.request(number, body);
        let entry = self.append(0, &request);
        for replica in 0..self.configuration.replica_count {
            self.apply(replica, body);
        }
        self.reply(0, 0, &entry, body);
        self.commit(0, &entry);
        entry
    }

    /// Advances the time until the phase is overdue.
    pub(super) fn overdue(&mut self) {
        self.now = self.checkers.phase_ends().unwrap().plus(Span::from_ms(1));
        self.checkers.check_overdue(self.now);
    }

    /// The members send messages that show normal status in the view.
    pub(super) fn heartbeat(&mut self, view: u64, members: &[u8]) {
        let last = Arc::clone(self.log.last().unwrap());
        for member in members {
            if self.configuration.primary(v(view)) == r(*member) {
                self.commit(view, &last);
            } else {
                let ok = CommitOk {
                    sent_at: Instant::ZERO,
                    checkpoint: CheckpointId::default(),
                    op: OpNumber::ZERO,
                    will_stop: false,
                };
                self.send(*member, view, Command::CommitOk(ok));
            }
        }
    }

    /// The replica crashes and restarts over the same disk.
    pub(super) fn restart(&mut self, replica: u8) {
        self.checkers.crashed(self.now, r(replica));
        self.checkers.booted(self.now, r(replica));
        self.applied[usize::from(replica)] = 0;
    }
}

#[test]
fn correct_cluster_has_no_findings() {
    for count in 1..=7 {
        let mut cluster = TestCluster::of(count);
        cluster.complete(1, b"one");
        cluster.complete(2, b"two");
        assert_eq!(cluster.found(), None);
        assert_eq!(cluster.checkers.committed(), OpNumber::new(3));
        assert_eq!(cluster.checkers.executed(), 2);
    }
}
