//! The state of a replica as other threads see it, and the reason for its end.

use vsr_core::io::{Halt, Status};
use vsr_core::number::{ClusterId, OpNumber, ViewNumber};
use vsr_core::quorum::ReplicaSet;

/// The visible state of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct State {
    /// The replica's cluster. `NONE` until it has found one.
    pub cluster: ClusterId,
    /// Whether the replica works normally, changes its view or recovers.
    pub status: Status,
    /// The replica's latest view, which may not have started yet.
    pub view: ViewNumber,
    /// Whether the replica leads the view.
    pub is_primary: bool,
    /// The head of the replica's log.
    pub op: OpNumber,
    /// The last executed operation.
    pub commit: OpNumber,
    /// The last operation in the replica's durable checkpoint.
    pub checkpoint: OpNumber,
    /// The number of client sessions.
    pub sessions: u32,
    /// The replicas that were not removed from the cluster.
    pub members: ReplicaSet,
    /// Whether the replica counts for the majority. If it does not for long, the cluster survives
    /// fewer crashes than it should, and an operator must act.
    pub votes: bool,
    /// The members that refuse the messages of this replica, because their addresses belong to
    /// another cluster, or because it was formatted differently. The log has their reasons.
    pub refused_by: ReplicaSet,
    /// The replicas, members or not, whose addresses answer for another cluster. Clients that have
    /// the same addresses would then see two states, so a server should refuse them.
    ///
    /// `None` while this is unknown, because the transport has not [greeted] each address yet.
    ///
    /// [greeted]: crate::transport::Inbox::greeted
    pub foreign: Option<ReplicaSet>,
}

/// The reason why a node has ended by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Ended {
    /// The replica has halted.
    #[error("the replica has halted ({0:?}): {text}", text = explain(*.0))]
    Halted(Halt),
    /// Another cluster has replaced the one of this replica.
    #[error(
        "an operator has restored the cluster without this node, and it is cluster {0} now. Create \
         files with `replace` in another directory, and keep the old ones until nothing is missing"
    )]
    Superseded(ClusterId),
    /// The replica or its service has panicked. This is a bug.
    #[error("the replica has panicked")]
    Panicked,
}

/// The meaning of a halt and its remedy.
const fn explain(halt: Halt) -> &'static str {
    match halt {
        Halt::OutOfSpace => "the state exceeds snapshot_size_max. Start with a larger value",
        Halt::WrongDisk => "the disk belongs to another replica",
        Halt::LogDamaged | Halt::CheckpointDamaged => {
            "data on the disk is corrupt, and no other replica could send it. Start the others first"
        }
        Halt::DiskFailed => {
            "the disk failed, but nothing is known to be lost. Check it and its free space, then start again"
        }
        Halt::LogLost => "an acknowledged operation is intact on no replica. Restore a backup",
        Halt::OtherFormat => "another version of the program wrote the disk. Use that version",
        Halt::DiskLost => "the disk is empty or was erased. Format a replacement",
        Halt::Replaced => "a new disk has replaced this one",
        Halt::UnknownDisk => {
            "the cluster has another disk for this replica. If it was lost, format a replacement"
        }
        Halt::Forked => {
            "an old copy of a disk was trusted, and the others went on without operations that \
             this replica has. Both sides may have writes that the other one lacks. Keep this \
             disk: it may be their last copy"
        }
        Halt::Removed => "an operator has removed the replica. It can join again with a new disk",
        Halt::Diverged => {
            "the state differs from the majority. Check the machine, clear the checkpoints and start again"
        }
        Halt::Undecodable => {
            "the log has an operation that this version of the service cannot decode. Nothing is \
             lost: start a version that knows the operation. Change the type of the operations \
             only by adding variants at the end of an enum"
        }
        Halt::ReplicaCountDiffers
        | Halt::SlotsDiffer
        | Halt::BodySizeDiffers
        | Halt::PipelineDiffers
        | Halt::CheckpointIntervalDiffers => "the disk was formatted with another configuration",
        _ => "this release does not know the cause",
    }
}
