//! The interface of a replica: its inputs and its effects.
//!
//! The caller performs the effects in order. Writes may complete asynchronously. If a message
//! depends on a write, the replica sends it only after the write has completed.

use alloc::sync::Arc;
use alloc::vec::{Drain, Vec};
use core::ops::Range;

use crate::configuration::SECTOR_SIZE;
use crate::message::{ClientMessage, Message, Request};
use crate::number::{ClientId, Incarnation, OpNumber, ReplicaIndex, Session, ViewNumber};

/// The input of a replica.
#[derive(Clone, Debug)]
pub enum Input<'a> {
    /// Starts the replica. It is always the first input, and only the first.
    Start,
    /// A message of another replica.
    Message(Message),
    /// A message of a client.
    Request(Arc<Request>),
    /// A write has finished.
    Written {
        /// The token of the write.
        token: Token,
        /// Whether the bytes are durable.
        result: Result<(), DiskError>,
    },
    /// A read has finished.
    Read {
        /// The token of the read.
        token: Token,
        /// All requested bytes. Bytes that were never written are zero.
        result: Result<&'a [u8], ReadError>,
    },
    /// The wall clock in nanoseconds, since an epoch that all replicas share.
    ClockSample(u64),
    /// The time of [`crate::Replica::deadline`] has passed.
    Deadline,
    /// The caller will stop the replica soon. A primary passes its view to a backup. It still has
    /// to run until it is in normal operation in a later view: only then has it forwarded all
    /// waiting requests. A backup hands over the first view that it wins later.
    Drain,
    /// An operator wants to remove a replica from the cluster. Any replica passes this to the
    /// primary. The operator repeats it until [`crate::Replica::members`] shows the result: the
    /// message may be lost, and the others may have no quorum without the replica.
    Remove(ReplicaIndex),
}

/// The effect of a replica's step.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Sends a message to another replica. It may be lost, late, duplicated or out of order.
    Send {
        /// The receiver. It is never the sender.
        to: ReplicaIndex,
        /// The content. [`wire`](crate::wire) encodes it for the network.
        message: Message,
    },
    /// Sends a message to a client.
    Reply {
        /// The receiver.
        to: ClientId,
        /// The content. [`wire`](crate::wire) encodes it for the network.
        message: ClientMessage,
    },
    /// Writes whole sectors to the disk. The caller reports with [`Input::Written`] when they are
    /// durable.
    Write {
        /// The token of the write. No other active read or write has it.
        token: Token,
        /// The part of the disk that the offset refers to.
        zone: Zone,
        /// The offset in the zone.
        offset: u64,
        /// The bytes: see [`Effects::drain`].
        bytes: Range<usize>,
    },
    /// Reads from the disk.
    Read {
        /// The token of the read. No other active read or write has it.
        token: Token,
        /// The part of the disk that the offset refers to.
        zone: Zone,
        /// The offset in the zone.
        offset: u64,
        /// The number of bytes.
        size: u32,
    },
    /// Reports an event for traces, triggers and counters. Callers may ignore it.
    Event(Event),
}

/// Identifies an active read or write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// The zones of a replica's disk. Each can be a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Zone {
    /// The copies of the superblock.
    Superblock,
    /// The ring of redundant headers.
    Headers,
    /// The ring of prepares.
    Prepares,
    /// The newest checkpoint, and the one that is being written. The zone grows as needed.
    Snapshots,
}

/// A failed write or flush.
///
/// The bytes on disk may be old, new, or a mix of both, so the replica halts. The next start must
/// read them from the device, not from a cache: a cache may still hold bytes that never became
/// durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskError;

/// The reason why a read returned no bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadError {
    /// The bytes could not be read now. This does not show whether they are intact, so the replica
    /// reads them again. An unknown cause belongs here.
    Failed,
    /// The device reports that a sector is damaged: a medium error. Its bytes are lost, and reads
    /// fail until the sector is written again. The replica fetches the data from its peers.
    Unreadable,
}

/// The status of a replica (VR Revisited 4).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The replica reads its disk after a start and ignores everything else.
    Recovering,
    /// The replica handles requests.
    Normal,
    /// The replica is in a view change.
    ViewChange,
}

/// An event that a replica reports about itself. Logs, counters and traces use it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// The replica has read its disk and participates.
    Started {
        /// The number of the start.
        incarnation: Incarnation,
        /// The last entry of the replica's log.
        op: OpNumber,
    },
    /// The status or the view has changed.
    StatusChanged {
        /// The new status.
        status: Status,
        /// The current view.
        view: ViewNumber,
        /// The last view in which the replica had normal status.
        log_view: ViewNumber,
    },
    /// A primary has appended an operation.
    Prepared {
        /// The operation.
        op: OpNumber,
    },
    /// An entry and all earlier ones are durable here.
    Durable {
        /// The operation.
        op: OpNumber,
    },
    /// An operation is committed and executed here.
    Committed {
        /// The operation.
        op: OpNumber,
    },
    /// The log was truncated.
    Truncated {
        /// The new last operation.
        op: OpNumber,
    },
    /// An operation is missing here.
    GapFound {
        /// The first missing operation.
        op: OpNumber,
    },
    /// A missing operation has arrived from a peer.
    GapFilled {
        /// The operation.
        op: OpNumber,
    },
    /// The replica votes to leave its view, because it has lost its primary or its quorum, or
    /// because a view change does not finish.
    Voted {
        /// The view to leave.
        view: ViewNumber,
    },
    /// A primary has stepped down, because no quorum replies to it or its disk delays committed
    /// operations.
    SteppedDown {
        /// The view that the primary led.
        view: ViewNumber,
        /// Whether a quorum replies. Then its disk is the cause.
        has_quorum: bool,
    },
    /// A primary will stop soon, and passes its view to a backup that has the whole log.
    HandedOver {
        /// The view that the backup leads.
        view: ViewNumber,
    },
    /// This start does not trust its disk, and the others have a quorum without it. The disk gets a
    /// new identity, with which the replica joins.
    Rejoining,
    /// The log names the new disk of this replica, which votes from now on.
    Joined {
        /// An operation after which the disk is known to be a member.
        op: OpNumber,
    },
    /// A new primary has selected the log of its view.
    LogChosen {
        /// The view that starts with this log.
        view: ViewNumber,
        /// The replica that supplied the log.
        from: ReplicaIndex,
        /// The last operation of the log.
        op: OpNumber,
    },
    /// A checkpoint is durable, and the superblock names it.
    Checkpointed {
        /// The last operation in the checkpoint.
        op: OpNumber,
    },
    /// The replica starts to fetch a checkpoint from a peer.
    StateTransferBegun {
        /// The last operation in the checkpoint.
        op: OpNumber,
    },
    /// The state was restored from a checkpoint, after a start or a transfer.
    StateRestored {
        /// The last operation in the checkpoint.
        op: OpNumber,
    },
    /// After a start, an entry that was durable is corrupt. The replica will fetch it from a peer.
    CorruptionFound {
        /// The operation.
        op: OpNumber,
    },
    /// An intact copy of a corrupt entry has come from a peer, or from another read.
    CorruptionRepaired {
        /// The operation.
        op: OpNumber,
    },
    /// After a start, the disk does not show whether later entries were acknowledged.
    HeadUncertain {
        /// The last operation that may have been acknowledged.
        op: OpNumber,
    },
    /// The replica knows the end of its log again.
    HeadCertain {
        /// The last operation of the log.
        op: OpNumber,
    },
    /// After a start, the checkpoint is unreadable. The replica will fetch one from a peer.
    CheckpointCorrupt {
        /// The last operation in the checkpoint.
        op: OpNumber,
    },
    /// A primary found that the checkpoint of another replica differs from its own after the same
    /// operation. One of the two states is wrong. The primary prepares nothing until a majority
    /// agrees on a state.
    CheckpointDiffers {
        /// The last operation in the checkpoint.
        op: OpNumber,
        /// The other replica.
        from: ReplicaIndex,
    },
    /// A new session has evicted another one.
    SessionEvicted {
        /// The evicted session.
        session: Session,
    },
    /// The replica has halted and ignores everything from now on.
    Halted(Halt),
    /// The replica ignored a message.
    Ignored {
        /// The sender. `None` for a client.
        from: Option<ReplicaIndex>,
        /// The rule that the message did not meet.
        reason: Ignored,
    },
}

/// The reason why a replica has halted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Halt {
    /// A checkpoint exceeds
    /// [`snapshot_size_max`](crate::configuration::Configuration::snapshot_size_max). The disk is
    /// intact, and the replica continues when it is started with a larger value.
    OutOfSpace,
    /// The disk belongs to another replica.
    WrongDisk,
    /// An entry that may have been acknowledged is unreadable, and no peer can send it.
    LogDamaged,
    /// The checkpoint is unreadable, and no peer can send one.
    CheckpointDamaged,
    /// A write or a flush failed, or reads failed for too long. Nothing on the disk is known to be
    /// lost, and the next start reads it again.
    DiskFailed,
    /// All replicas have promised the view, and none of them has an intact copy of an entry that
    /// may have been committed. Continuing could lose an acknowledged operation.
    LogLost,
    /// Another version of the code has written the disk in an unknown format. This replica has
    /// written nothing.
    OtherFormat,
    /// No copy of the superblock is valid: the disk was erased or replaced. The replica no longer
    /// knows its promises and acknowledgements, so it must not vote. See
    /// [`format_replacement`](crate::format_replacement).
    DiskLost,
    /// A new disk has taken the place of this one.
    Replaced,
    /// The disk was formatted for a new cluster, but the cluster is not new, and knows another disk
    /// of this replica. If that one was lost, see
    /// [`format_replacement`](crate::format_replacement).
    UnknownDisk,
    /// The others continue without operations that were committed here, because a disk went back in
    /// time and was trusted. Both sides may have operations that the other one lacks. This replica
    /// has overwritten none of its own, and its disk may have their last copy.
    Forked,
    /// The replica was removed from the cluster. It can join again with a new disk: see
    /// [`format_replacement`](crate::format_replacement).
    Removed,
    /// The state of this replica differs from the state of a majority after the same operations.
    /// Possible causes are faulty memory, a nondeterministic service, and replicas with different
    /// versions of the service.
    ///
    /// Remove the cause, clear [`Zone::Snapshots`], and start the replica again. It then fetches
    /// the state of another replica.
    Diverged,
    /// The disk was formatted for another
    /// [`replica_count`](crate::configuration::Configuration::replica_count).
    ReplicaCountDiffers,
    /// The disk was formatted with other [`slots`](crate::configuration::Configuration::slots).
    SlotsDiffer,
    /// The disk was formatted with another
    /// [`body_size_max`](crate::configuration::Configuration::body_size_max).
    BodySizeDiffers,
    /// The disk was formatted with another
    /// [`pipeline_max`](crate::configuration::Configuration::pipeline_max).
    PipelineDiffers,
    /// The disk was formatted with another
    /// [`checkpoint_interval`](crate::configuration::Configuration::checkpoint_interval).
    CheckpointIntervalDiffers,
    /// The service cannot decode a committed operation that the primary's service could decode. The
    /// disk is intact, and the replica continues with a service that knows the operation.
    Undecodable,
}

/// The reason why a replica ignored a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Ignored {
    /// The message is invalid: it names a wrong replica, or has inconsistent fields.
    Misdirected,
    /// The sender belongs to another cluster, or has none yet.
    OtherCluster,
    /// The sender and this replica have committed different operations: see [`Halt::Forked`].
    Forked,
    /// The replica is reading its disk, or has halted.
    Recovering,
    /// The message belongs to an earlier view.
    OlderView,
    /// The message belongs to a later view.
    NewerView,
    /// Only the primary of the view may send the message.
    NotFromPrimary,
    /// Only the primary handles the message.
    NotPrimary,
    /// The replica is in a view change.
    ViewChange,
    /// The replica is not in a view change.
    NotViewChange,
    /// The vote or acknowledgement was counted before.
    AlreadyCounted,
    /// The log has the operation already. The replica acknowledges it again if it is durable.
    AlreadyPrepared,
    /// An earlier operation is missing, and the replica has requested it.
    Gap,
    /// The operation is too far ahead of the log.
    TooFarAhead,
    /// The replica did not request the message, or no longer needs it.
    NotAskedFor,
    /// The entries do not continue the log of this replica.
    BrokenChain,
    /// The replica does not have the requested data.
    NotHere,
    /// The heartbeat is old or a duplicate.
    OldHeartbeat,
    /// The queue is full, or all sessions are in use. The client receives a
    /// [`Refusal`](crate::message::Refusal) from a primary, and will retry.
    Busy,
    /// The service cannot answer the operation without a change of its state. The client receives a
    /// [`Refusal`](crate::message::Refusal).
    NotRead,
    /// The same request is already in the pipeline.
    InProgress,
    /// The request or its session is older than the last executed one.
    OldRequest,
    /// The request skips a number, contradicts an earlier one, or lacks the checksum of the last
    /// reply.
    NotNext,
    /// The operation or the checkpoint exceeds the configured size.
    TooLarge,
    /// The log is full until the next checkpoint is durable.
    LogFull,
    /// The replica is making a fetched checkpoint durable.
    StateTransfer,
    /// The disks of sender and receiver were formatted with different values. See
    /// [`Configuration::agreement`](crate::configuration::Configuration::agreement).
    OtherConfiguration,
    /// The log names another disk for the sender, or none: see [`Halt::Replaced`] and
    /// [`Halt::Removed`].
    OtherDisk,
    /// The replica cannot be removed now, because the others have no quorum without it.
    Needed,
}

/// The memory that [`Effects`] keeps between steps. Few steps write more.
const BYTES_KEPT: usize = 1 << 16;

/// The ordered effects of a step. The caller owns the list and reuses it.
#[derive(Debug, Default)]
pub struct Effects {
    list: Vec<Effect>,
    bytes: Vec<u8>,
}

impl Effects {
    /// An empty list.
    #[must_use]
    pub const fn new() -> Self {
        Self { list: Vec::new(), bytes: Vec::new() }
    }

    /// Removes all effects, in order, with the bytes of their [`Effect::Write`].
    #[inline]
    pub fn drain(&mut self) -> (Drain<'_, Effect>, &[u8]) {
        (self.list.drain(..), &self.bytes)
    }

    /// All effects, in order.
    #[must_use]
    #[inline]
    pub fn as_slice(&self) -> &[Effect] {
        &self.list
    }

    /// The bytes of a write.
    #[must_use]
    pub fn bytes(&self, range: Range<usize>) -> &[u8] {
        &self.bytes[range]
    }

    /// Discards the bytes of removed writes, and frees unusually large buffers.
    #[inline]
    pub(crate) fn begin(&mut self) {
        if self.list.is_empty() {
            self.bytes.clear();
            self.bytes.shrink_to(BYTES_KEPT);
        }
    }

    #[inline]
    pub(crate) fn push(&mut self, effect: Effect) {
        self.list.push(effect);
    }

    #[inline]
    pub(crate) fn event(&mut self, event: Event) {
        self.list.push(Effect::Event(event));
    }

    /// Adds a write of the bytes that `fill` appends, padded with zeros to whole sectors.
    pub(crate) fn write(
        &mut self,
        token: Token,
        zone: Zone,
        offset: u64,
        fill: impl FnOnce(&mut Vec<u8>),
    ) {
        let start = self.bytes.len();
        fill(&mut self.bytes);
        let size = ((self.bytes.len() - start) as u64).next_multiple_of(SECTOR_SIZE);
        let end = start + usize::try_from(size).expect("a write fits in memory");
        self.bytes.resize(end, 0);
        let bytes = start..end;
        self.list.push(Effect::Write { token, zone, offset, bytes });
    }
}
