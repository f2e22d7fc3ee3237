//! The disk's records of reads and writes that have not completed yet.
//!
//! The disk creates one when a node submits a request, and looks at it again when it is due. A
//! write can outlive its process, because a crash may keep it, lose it, tear it, or let it land
//! late.

use protosim_engine::engine::disk::{
    DiskIncident, DiskIncidentKind, Read, Resolution, Write, WriteFault,
};
use protosim_engine::engine::random::Dice;
use protosim_engine::engine::{DiskError, Time};

/// A write from its start until its process takes the result.
#[derive(Clone, Debug)]
pub(crate) struct PendingWrite {
    pub(crate) request: Write,
    /// When the disk completes the write, unless the disk hangs.
    pub(crate) due: Time,
    /// The source of all random decisions about the write: a hash of the seed and the write's
    /// identity.
    pub(crate) dice: Dice,
    pub(crate) state: WriteState,
    /// The fault that was set for this write alone.
    pub(crate) fault: Option<WriteFault>,
}

impl PendingWrite {
    /// The record, for traces and checkers, of a fault that affects all of the write.
    pub(crate) const fn incident(&self, kind: DiskIncidentKind) -> DiskIncident {
        let Write { node, zone, offset, ref bytes, .. } = self.request;
        DiskIncident { node, zone, offset, size: bytes.len() as u64, kind }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteState {
    UnderWay,
    /// The write's process crashed, but the write still reaches the disk at this time.
    Late(Time),
    /// The write completed, and its process hasn't taken the result yet.
    Done(Result<(), DiskError>),
    /// A crash resolved the write, so its completion has no effect.
    Over,
}

/// The result of looking at a write that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Finish {
    /// A crash resolved the write before.
    Over,
    /// The write isn't complete. Look again at this time.
    NotYet(Time),
    /// A late write reached the disk.
    Landed,
    /// The write was reported durable.
    Durable,
    /// The disk reported an error, and this much of the data remains.
    Failed(Resolution),
}

/// A read from its start until its process takes the result.
#[derive(Clone, Debug)]
pub(crate) struct PendingRead {
    pub(crate) request: Read,
    /// When the disk completes the read, unless the disk hangs.
    pub(crate) due: Time,
    pub(crate) dice: Dice,
}
