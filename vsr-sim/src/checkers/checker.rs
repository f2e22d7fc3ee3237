//! The interface of a checker: one method for each kind of observation. By default, a method
//! reports nothing.

use vsr_core::checkpoint::Checkpoint;
use vsr_core::checksum::Checksum;
use vsr_core::header::Header;
use vsr_core::message::{Eviction, Message, Refusal, Reply};
use vsr_core::number::{ClientId, OpNumber, ReplicaIndex, RequestNumber, ViewNumber};
use vsr_core::superblock::CheckpointRecord;

use crate::cluster::recorded::ReadTime;
use protosim_engine::engine::time::Time;

use super::Finding;
use super::ground_truth::{
    Claim, EntryId, Execution, ExpectedCheckpoint, ExpectedReply, GroundTruth, RequestFacts,
    SuperblockState,
};

/// The result of a check. Boxed, because it is almost always `None`.
pub(super) type Judgement = Option<Box<Finding>>;

macro_rules! observations {
    ($($(#[$doc:meta])* fn $observe:ident($observed:ident: &$type:ty);)*) => {
        /// A checker. `facts` do not contain the observation yet, unless the method says otherwise.
        pub(super) trait Checker {
            $($(#[$doc])*
            #[inline]
            fn $observe(&mut self, facts: &GroundTruth, $observed: &$type) -> Judgement {
                let _ = (facts, $observed);
                None
            })*
        }

        /// Both checkers. The finding of the first one wins.
        impl<A: Checker, B: Checker> Checker for (A, B) {
            $(#[inline]
            fn $observe(&mut self, facts: &GroundTruth, $observed: &$type) -> Judgement {
                self.0.$observe(facts, $observed).or_else(|| self.1.$observe(facts, $observed))
            })*
        }
    };
}

observations! {
    /// A replica sends something to a replica or a client.
    fn sent(sent: &Sent);
    /// A replica sends a message to another replica.
    fn message_sent(message: &Message);
    /// A replica sends a message to another replica. Unlike `message_sent`, this observation
    /// includes the receiver.
    fn message_addressed(sent: &Delivered<'_>);
    /// A replica sends a reply to a committed operation.
    fn reply_sent(answer: &Answer<'_>);
    /// A replica answers a read without the log.
    fn read_reply_sent(reply: &Reply);
    /// A replica refuses a request.
    fn refusal_sent(refusal: &Refusal);
    /// A replica sends an eviction.
    fn eviction_sent(eviction: &Eviction);
    /// A message reached a replica that is up.
    fn message_delivered(delivered: &Delivered<'_>);
    /// A request reached a replica that is up, from its client or forwarded.
    fn request_delivered(delivered: &RequestDelivered);
    /// A client reported a result to its caller.
    fn result_returned(returned: &Returned);
    /// A message shows an entry of the log of a view.
    fn log_seen(entry: &LogEntry);
    /// An operation is committed. `facts` contain it.
    fn committed(committed: &NewlyCommitted<'_>);
    /// A request of the entry that was just committed, in the order of their execution. `facts`
    /// contain it.
    fn request_committed(committed: &RequestFacts);
    /// A replica executed a committed operation.
    fn executed(executed: &Executed<'_>);
    /// A replica replaced its state by that of the checkpoint that its superblock names.
    fn restored(restored: &Restored);
    /// A replica started to write an entry to its log.
    fn slot_write_started(write: &SlotWrite);
    /// A disk no longer holds an entry that was written to it. `facts` contain the change.
    fn entry_lost(lost: &LostEntry<'_>);
    /// A copy of a superblock was written. `facts` contain it.
    fn superblock_written(written: &SuperblockWritten<'_>);
    /// Bytes of a checkpoint were written.
    fn checkpoint_written(written: &CheckpointWritten<'_>);
    /// A superblock names an intact checkpoint that was not checked yet. `facts` contain it.
    fn checkpoint_named(named: &NamedCheckpoint<'_>);
    /// A replica completed a step.
    fn step_ended(step: &StepEnded<'_>);
}

/// Anything that a replica sends.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sent {
    pub(super) from: ReplicaIndex,
    pub(super) view: ViewNumber,
    /// The name of the message.
    pub(super) kind: &'static str,
    /// Whether only a replica in normal status sends such messages.
    pub(super) is_normal: bool,
}

/// A reply to a committed operation, and what it must contain.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answer<'a> {
    pub(super) reply: &'a Reply,
    pub(super) expected: &'a ExpectedReply,
}

/// A write to the zone of checkpoints.
#[derive(Clone, Copy, Debug)]
pub(super) struct CheckpointWritten<'a> {
    pub(super) replica: ReplicaIndex,
    pub(super) offset: u64,
    pub(super) bytes: &'a [u8],
}

/// A message and its receiver.
#[derive(Clone, Copy, Debug)]
pub(super) struct Delivered<'a> {
    pub(super) to: ReplicaIndex,
    pub(super) message: &'a Message,
    pub(super) sent: Time,
}

/// A request that reached a replica.
#[derive(Clone, Copy, Debug)]
pub(super) struct RequestDelivered {
    pub(super) to: ReplicaIndex,
    pub(super) client: ClientId,
    pub(super) request: RequestNumber,
}

/// A result as a client reports it to its caller.
#[derive(Clone, Copy, Debug)]
pub(super) struct Returned {
    pub(super) client: ClientId,
    /// The request that carried the caller's operation.
    pub(super) request: RequestNumber,
    /// The checksum of the result.
    pub(super) result: Checksum,
}

/// An entry in the log of a view, as a message shows it.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogEntry {
    pub(super) view: ViewNumber,
    pub(super) op: OpNumber,
    pub(super) checksum: Checksum,
    pub(super) by: ReplicaIndex,
    /// The name of the message.
    pub(super) kind: &'static str,
}

/// An operation, and the first evidence that it is committed.
#[derive(Clone, Copy, Debug)]
pub(super) struct NewlyCommitted<'a> {
    pub(super) header: &'a Header,
    pub(super) claim: &'a Claim,
}

/// A call of [`StateMachine::apply`](vsr_core::state_machine::StateMachine::apply) that returned.
#[derive(Clone, Copy, Debug)]
pub(super) struct Executed<'a> {
    pub(super) replica: ReplicaIndex,
    /// The header of the entry, with the fields of the request.
    pub(super) header: &'a Header,
    pub(super) execution: Execution,
    /// The outcome in the reference service.
    pub(super) reference: Option<Execution>,
}

/// A call of [`StateMachine::restore`](vsr_core::state_machine::StateMachine::restore) that
/// returned.
#[derive(Clone, Copy, Debug)]
pub(super) struct Restored {
    pub(super) replica: ReplicaIndex,
    /// The operation of the checkpoint.
    pub(super) op: OpNumber,
    /// The digest of the state, if the service has one.
    pub(super) digest: Option<u128>,
}

/// An entry that a disk held.
#[derive(Clone, Copy, Debug)]
pub(super) struct LostEntry<'a> {
    pub(super) replica: ReplicaIndex,
    pub(super) entry: &'a EntryId,
    /// The entry that the replica wrote over it, if it did.
    pub(super) replacement: Option<&'a EntryId>,
    /// How the entry was lost.
    pub(super) cause: &'static str,
}

/// A write to a copy of a superblock.
#[derive(Clone, Copy, Debug)]
pub(super) struct SuperblockWritten<'a> {
    pub(super) replica: ReplicaIndex,
    /// The newest version that all copies held before.
    pub(super) before: &'a SuperblockState,
    /// How the copy changed.
    pub(super) cause: &'static str,
}

/// A checkpoint that a superblock names, and what it must contain.
#[derive(Clone, Copy, Debug)]
pub(super) struct NamedCheckpoint<'a> {
    pub(super) replica: ReplicaIndex,
    pub(super) record: &'a CheckpointRecord,
    pub(super) checkpoint: &'a Checkpoint,
    pub(super) expected: &'a ExpectedCheckpoint,
}

/// A write to the ring of prepares.
#[derive(Clone, Copy, Debug)]
pub(super) struct SlotWrite {
    pub(super) replica: ReplicaIndex,
    /// The number of the slot in the ring.
    pub(super) slot: u64,
}

/// The end of a replica's step.
#[derive(Clone, Copy, Debug)]
pub(super) struct StepEnded<'a> {
    pub(super) replica: ReplicaIndex,
    pub(super) now: Time,
    /// What the clocks of the replica's machine show, in nanoseconds.
    pub(super) wall: u64,
    pub(super) monotonic: u64,
    /// The time that the replica's service got for a read in this step.
    pub(super) read: Option<ReadTime>,
    /// The entries that the replica has prepared in this step.
    pub(super) prepared: &'a [Header],
}
