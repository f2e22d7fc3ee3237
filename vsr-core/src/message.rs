//! The messages, with the names of the paper (VR Revisited 4 and 5). Bodies are shared, so clones
//! are cheap.

use alloc::boxed::Box;
use alloc::sync::Arc;

use crate::checksum::Checksum;
use crate::header::{Entry, Header, Operation};
use crate::number::{
    ClientId, ClusterId, DiskId, Nonce, OpNumber, ReplicaIndex, RequestNumber, Session, ViewNumber,
};
use crate::quorum::ReplicaSet;
use crate::time::Instant;
use crate::timeline::Timelines;

/// A message between replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The cluster of the sender. Other clusters reject the message. `NONE` if the sender has not
    /// found its cluster yet.
    pub cluster: ClusterId,
    /// The sender.
    pub from: ReplicaIndex,
    /// The disk of the sender.
    pub disk: DiskId,
    /// The view of the sender. It is durable there, so the sender never returns to an older one.
    pub view: ViewNumber,
    /// The sender's [`Configuration::agreement`](crate::configuration::Configuration::agreement).
    pub agreement: u32,
    /// The wall clock of the sender in nanoseconds.
    pub clock: u64,
    /// The content.
    pub command: Command,
}

/// The content of a message between replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Appends an entry (4.1, step 3).
    Prepare(Prepare),
    /// Acknowledges that an entry and all earlier ones are durable at the sender (4.1, step 4).
    PrepareOk(PrepareOk),
    /// The heartbeat of the primary, with its commit number (4.1, step 6).
    Commit(Commit),
    /// The reply to a heartbeat. It shows the primary that it still has a quorum.
    CommitOk(CommitOk),
    /// A replica with a new disk asks to become a member. It replies to heartbeats with this.
    Join(Join),
    /// The reply to [`Command::Join`] after the cluster has accepted the disk: the header of an
    /// executed entry that names it. A replica that was removed gets the header of an entry that
    /// says so.
    Joined(Arc<Header>),
    /// A replica that does not trust its disk asks which others work (4.3, step 1).
    Recovery(Nonce),
    /// The reply to [`Command::Recovery`], from a replica that votes (4.3, step 2).
    RecoveryResponse(RecoveryResponse),
    /// Asks the primary to remove a replica.
    Remove(Removal),
    /// A vote to leave the view of the envelope (4.2, step 1).
    StartViewChange,
    /// The promise to acknowledge nothing of older views, with the sender's log (4.2, step 2).
    DoViewChange(Arc<DoViewChange>),
    /// The log of the new view (4.2, step 4).
    StartView(Arc<StartView>),
    /// Requests the log of a view.
    GetView(GetView),
    /// Requests the operations after the sender's head, in the same view (5.2).
    GetState(GetState),
    /// The reply to [`Command::GetState`] (5.2).
    NewState(NewState),
    /// Requests the headers before a known one.
    GetHeaders(GetHeaders),
    /// The reply to [`Command::GetHeaders`].
    Headers(Arc<[Header]>),
    /// Requests one entry by its checksum.
    GetPrepare(GetPrepare),
    /// The reply to [`Command::GetPrepare`]. It is never treated as a [`Command::Prepare`].
    Repaired(Arc<Entry>),
    /// Requests a piece of a checkpoint.
    GetCheckpoint(GetCheckpoint),
    /// The reply to [`Command::GetCheckpoint`], and to any request for data that only a checkpoint
    /// still has.
    Checkpoint(Arc<CheckpointPiece>),
    /// A client's request that a backup forwards to the primary, at most once.
    Forward(Arc<Request>),
}

/// An entry from the primary of the envelope's view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prepare {
    /// The entry. Its own view is older if it survived a view change.
    pub entry: Arc<Entry>,
    /// The commit number of the primary (k).
    pub commit: OpNumber,
}

/// An acknowledgement. It counts only in the envelope's view, and only for the entry with this
/// checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PrepareOk {
    /// The operation.
    pub op: OpNumber,
    /// The checksum of the entry's header.
    pub checksum: Checksum,
    /// The newest durable checkpoint of the sender, or 0.
    pub checkpoint: OpNumber,
}

/// Identifies a checkpoint in the whole cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckpointId {
    /// The operation after which the state was taken; 0 for no checkpoint.
    pub op: OpNumber,
    /// The checksum of all of the checkpoint's bytes.
    pub checksum: Checksum,
    /// The checksum of the header of that operation. It identifies all operations up to it.
    pub history: Checksum,
}

/// The heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The commit number (k).
    pub commit: OpNumber,
    /// The checksum of the entry at `commit`.
    pub checksum: Checksum,
    /// Names the heartbeat: its time on the primary's clock, and later than all earlier ones. A
    /// backup ignores older heartbeats.
    pub sent_at: Instant,
    /// The newest checkpoint that the primary has in common with a majority.
    pub checkpoint: CheckpointId,
}

/// The reply to a replica that does not trust its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecoveryResponse {
    /// The nonce of the request.
    pub nonce: Nonce,
    /// The members of the cluster. An old copy may know others.
    pub members: ReplicaSet,
}

/// The reply to a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommitOk {
    /// The time in the heartbeat.
    pub sent_at: Instant,
    /// The newest checkpoint that is durable at the sender.
    pub checkpoint: CheckpointId,
    /// The sender has the whole log up to this operation durably.
    pub op: OpNumber,
    /// The sender will stop soon, so it should not lead.
    pub will_stop: bool,
}

/// A request to accept the disk of the sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Join {
    /// The disk that the sender's disk replaces. If the log names another one, the request is old.
    pub replaces: DiskId,
    /// The sender has the whole log up to this operation durably.
    pub op: OpNumber,
}

/// A request to remove a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Removal {
    /// The position in the cluster of the replica to remove, starting at 0.
    pub replica: ReplicaIndex,
    /// The disk of the replica to remove. If it has joined again with a new one, the request is
    /// old.
    pub disk: DiskId,
}

/// A promise with the log that it covers. It is sent only when the promise is durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DoViewChange {
    /// The log view (v'): the last view in which the sender was in normal operation. Its log
    /// belongs to that view.
    pub log_view: ViewNumber,
    /// The head of the sender's log (n). All entries up to it are or were durable there.
    pub op: OpNumber,
    /// The greatest operation that the sender knows to be committed (k). It may exceed `op`.
    pub commit: OpNumber,
    /// As in [`PrepareOk::checkpoint`].
    pub checkpoint: OpNumber,
    /// The corrupt entries among `headers`, as bits. The lowest bit is the first header. The sender
    /// cannot supply a corrupt entry, but may have acknowledged it, so a set bit is no nack.
    pub spoiled: u64,
    /// The last entry that the sender may have acknowledged in its log view. Its disk has lost the
    /// entries after `op`, and it sends no nacks for them. Equal to `op` unless the end of its log
    /// is unknown.
    pub reach: OpNumber,
    /// The headers of the last entries up to `op`, oldest first (l). At most a pipeline of them,
    /// because older entries are committed.
    pub headers: Box<[Header]>,
    /// The sender's disk.
    pub disk: DiskId,
    /// The root of the sender's log. Without a cluster, the sender has none yet.
    pub root: Header,
    /// The last timelines of what the sender knows to be committed.
    pub timelines: Timelines,
}

/// The log of a view, from a replica in normal operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartView {
    /// The root of the log.
    pub root: Header,
    /// The head of the log (n).
    pub op: OpNumber,
    /// The commit number (k).
    pub commit: OpNumber,
    /// The headers of the last entries up to `op`, oldest first (l). At most a pipeline of them.
    pub headers: Box<[Header]>,
    /// The nonce of the request that this replies to, if any.
    pub nonce: Option<Nonce>,
    /// The last timelines of what the sender knows to be committed.
    pub timelines: Timelines,
}

/// A request for the log of a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GetView {
    /// The requested view. The envelope has the sender's own view, which may be older.
    pub view: ViewNumber,
    /// A number that the reply repeats.
    pub nonce: Nonce,
}

/// A request for the operations after `op` in the envelope's view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GetState {
    /// The sender's head.
    pub op: OpNumber,
}

/// The next operations in the envelope's view, from a replica in normal operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewState {
    /// Consecutive entries, oldest first.
    pub entries: Arc<[Arc<Entry>]>,
    /// The commit number (k).
    pub commit: OpNumber,
}

/// A request for a range of headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GetHeaders {
    /// The first requested operation.
    pub op_min: OpNumber,
    /// The last requested operation.
    pub op_max: OpNumber,
    /// The checksum of the header at `op_max`. Only a log with this header can reply.
    pub checksum: Checksum,
}

/// A request for one entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GetPrepare {
    /// The entry's operation number.
    pub op: OpNumber,
    /// The checksum of the entry's header, so that no other entry with this number is taken for it.
    pub checksum: Checksum,
}

/// A request for a piece of a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GetCheckpoint {
    /// The operation of the checkpoint. A later one is useful too.
    pub op: OpNumber,
    /// The checksum of the checkpoint, or 0 if the sender knows none.
    pub checksum: Checksum,
    /// The part of the checkpoint: 0 for the index, or a page number plus 1.
    pub part: u32,
    /// The offset of the requested piece in that part.
    pub offset: u32,
}

impl GetCheckpoint {
    /// A request for any checkpoint of `op` or later. The reply is the first piece of its index.
    #[must_use]
    pub const fn any(op: OpNumber) -> Self {
        Self { op, checksum: Checksum::ZERO, part: 0, offset: 0 }
    }
}

/// A piece of a checkpoint, with the description of the checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckpointPiece {
    /// The header of the last operation in the checkpoint.
    pub header: Header,
    /// The checksum of the checkpoint.
    pub checksum: Checksum,
    /// The part of the checkpoint: 0 for the index, or a page number plus 1.
    pub part: u32,
    /// The size of that part in bytes.
    pub size: u32,
    /// The offset of the piece in that part.
    pub offset: u32,
    /// The piece itself, which begins at `offset`.
    pub bytes: Box<[u8]>,
}

/// A client's request (4.1, step 1).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The cluster. `NONE` if the client does not know it yet.
    pub cluster: ClusterId,
    /// The sender, by the identity that it drew at its start.
    pub client: ClientId,
    /// The session, or 0 to register.
    pub session: Session,
    /// The number in the session. It increases with each request. A registration is 0.
    pub request: RequestNumber,
    /// The checksum of the last reply to a logged request. It proves that the client has received
    /// that reply. 0 for a registration.
    pub parent: Checksum,
    /// The newest view that the client knows.
    pub view: ViewNumber,
    /// The checksum of client, session, request, parent and body. It is equal in every copy,
    /// whatever the view.
    pub checksum: Checksum,
    /// [`Operation::Register`], [`Operation::Apply`] or [`Operation::Read`].
    pub operation: Operation,
    /// The operation.
    pub body: Arc<[u8]>,
}

impl Request {
    /// Computes the checksum of these fields.
    #[must_use]
    pub fn checksum_of(
        client: ClientId,
        session: Session,
        request: RequestNumber,
        parent: Checksum,
        operation: Operation,
        body: &[u8],
    ) -> Checksum {
        let mut bytes = [0; 65];
        bytes[..16].copy_from_slice(&client.get().to_le_bytes());
        bytes[16..24].copy_from_slice(&session.get().to_le_bytes());
        bytes[24..32].copy_from_slice(&request.get().to_le_bytes());
        bytes[32..48].copy_from_slice(&parent.get().to_le_bytes());
        bytes[48..64].copy_from_slice(&Checksum::of(body).get().to_le_bytes());
        bytes[64] = operation.code();
        Checksum::of(&bytes)
    }
}

/// A message from a replica to a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientMessage {
    /// The reply to a request in the log (4.1, step 5).
    Reply(Arc<Reply>),
    /// The reply to an [`Operation::Read`].
    ReadReply(Arc<Reply>),
    /// The replica has not accepted the request.
    Refusal(Refusal),
    /// Another replica leads the view of this message. It comes from a primary that has handed over
    /// its view, so that clients don't wait for it.
    NewView(NewView),
    /// The session was evicted, and the client must register again.
    Eviction(Eviction),
    /// The reply to a request that names another cluster than that of the replica, or none.
    Introduction(Introduction),
}

impl ClientMessage {
    /// The client that the message is for.
    #[must_use]
    pub fn client(&self) -> ClientId {
        match self {
            Self::Reply(reply) | Self::ReadReply(reply) => reply.client,
            Self::Refusal(refusal) => refusal.client,
            Self::NewView(new) => new.client,
            Self::Eviction(eviction) => eviction.client,
            Self::Introduction(introduction) => introduction.client,
        }
    }
}

/// The reply to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The identity of the sender's cluster.
    pub cluster: ClusterId,
    /// The sender.
    pub from: ReplicaIndex,
    /// The view of the sender. It tells the client which replica is primary.
    pub view: ViewNumber,
    /// The receiver.
    pub client: ClientId,
    /// The session. For a registration, the new session.
    pub session: Session,
    /// The number of the request.
    pub request: RequestNumber,
    /// Lets the client verify that the answer belongs to its open request.
    pub request_checksum: Checksum,
    /// The operation that executed the request. For a read, the last operation before it.
    pub op: OpNumber,
    /// The checksum of client, session, request, op and result. It is equal from every replica in
    /// every view.
    pub checksum: Checksum,
    /// The result of the state machine.
    pub result: Arc<[u8]>,
}

impl Reply {
    /// Computes the checksum of these fields.
    #[must_use]
    pub fn checksum_of(
        client: ClientId,
        session: Session,
        request: RequestNumber,
        op: OpNumber,
        result: &[u8],
    ) -> Checksum {
        let mut bytes = [0; 56];
        bytes[..16].copy_from_slice(&client.get().to_le_bytes());
        bytes[16..24].copy_from_slice(&session.get().to_le_bytes());
        bytes[24..32].copy_from_slice(&request.get().to_le_bytes());
        bytes[32..40].copy_from_slice(&op.get().to_le_bytes());
        bytes[40..].copy_from_slice(&Checksum::of(result).get().to_le_bytes());
        Checksum::of(&bytes)
    }
}

/// A view that has begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NewView {
    /// The identity of the sender's cluster.
    pub cluster: ClusterId,
    /// The sender.
    pub from: ReplicaIndex,
    /// The view of the sender.
    pub view: ViewNumber,
    /// The receiver.
    pub client: ClientId,
}

/// The refusal of a request. Another copy of the request may still be executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The identity of the sender's cluster.
    pub cluster: ClusterId,
    /// The sender.
    pub from: ReplicaIndex,
    /// The view of the sender.
    pub view: ViewNumber,
    /// The receiver.
    pub client: ClientId,
    /// Lets the client verify that the answer belongs to its open request.
    pub request_checksum: Checksum,
    /// Why the request was not accepted.
    pub reason: RefusalReason,
}

/// Why a replica does not accept a request now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RefusalReason {
    /// The cluster has more requests than it can serve, or no free session. The client waits, and
    /// tries again.
    Busy,
    /// The client must send the operation through the log. The service cannot answer it as a read,
    /// or the client would soon lose its session because it only reads.
    NotRead,
}

impl RefusalReason {
    /// The encoded reason.
    #[must_use]
    pub const fn code(self) -> u8 {
        match self {
            Self::Busy => 1,
            Self::NotRead => 2,
        }
    }

    /// Decodes a reason.
    #[must_use]
    pub const fn from_code(code: u8) -> Option<Self> {
        match code {
            1 => Some(Self::Busy),
            2 => Some(Self::NotRead),
            _ => None,
        }
    }
}

/// A replica says to which cluster it belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Introduction {
    /// The identity of the sender's cluster.
    pub cluster: ClusterId,
    /// The sender.
    pub from: ReplicaIndex,
    /// The view of the sender.
    pub view: ViewNumber,
    /// The receiver.
    pub client: ClientId,
    /// The members of the cluster. A quorum of them does not show that it is the right one.
    pub members: ReplicaSet,
}

/// The end of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Eviction {
    /// The identity of the sender's cluster.
    pub cluster: ClusterId,
    /// The sender.
    pub from: ReplicaIndex,
    /// The view of the sender.
    pub view: ViewNumber,
    /// The receiver.
    pub client: ClientId,
    /// The evicted session.
    pub session: Session,
}
