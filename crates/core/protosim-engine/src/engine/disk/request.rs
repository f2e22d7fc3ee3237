//! Disk requests and what becomes of them, as observers and reports see them.
//!
//! The event loop builds a `Read` or a `Write` from the effect of a process, and submits it to the
//! disk model. The *token* is the process's own ID for it, which comes back with the result. The
//! *incarnation* counts the node's earlier boots, so that no result reaches a restarted process.

use crate::engine::{Incarnation, NodeIndex, Time, Token, Zone};

/// The bytes of a disk with their offsets, from the first zone to the last. All others are zero.
pub type DiskContent = Vec<(Zone, u64, Vec<u8>)>;

/// A write that a process has requested.
#[derive(Clone, Debug)]
pub struct Write {
    /// The node of the disk.
    pub node: NodeIndex,
    /// The incarnation that requested the write.
    pub incarnation: Incarnation,
    /// The token of the process.
    pub token: Token,
    /// The address space that the offset refers to.
    pub zone: Zone,
    /// The address of the first byte within the zone.
    pub offset: u64,
    /// The data, which is not durable before the write completes.
    pub bytes: Vec<u8>,
    /// The time of the request.
    pub started: Time,
    /// The number of earlier writes to the same address. The disk model sets it.
    pub nth: u32,
}

/// A read that a process has requested.
#[derive(Clone, Copy, Debug)]
pub struct Read {
    /// The node of the disk.
    pub node: NodeIndex,
    /// The incarnation that requested the read.
    pub incarnation: Incarnation,
    /// The token of the process.
    pub token: Token,
    /// The address space that the offset refers to.
    pub zone: Zone,
    /// The address of the first byte within the zone.
    pub offset: u64,
    /// The number of bytes.
    pub size: u32,
}

/// The effect of a crash or a failure on a write under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolution {
    /// All of the write is durable.
    Kept,
    /// None of the write is durable.
    Lost,
    /// Some sectors are new and the others are old.
    Torn {
        /// The number of new sectors, at least one.
        new: u32,
        /// The number of old sectors, at least one.
        old: u32,
    },
    /// None of the write is durable yet. It will reach the disk later, except for sectors that are
    /// written before.
    Late,
}

/// A disk fault that took effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskIncident {
    /// The node of the disk.
    pub node: NodeIndex,
    /// The address space in which the fault happened.
    pub zone: Zone,
    /// The address of the first affected byte.
    pub offset: u64,
    /// The number of affected bytes.
    pub size: u64,
    /// What went wrong.
    pub kind: DiskIncidentKind,
}

/// The ways in which a disk can deviate from what it was asked to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskIncidentKind {
    /// A bit was flipped.
    BitFlipped,
    /// A sector was overwritten with random bytes.
    Randomized,
    /// A sector became unreadable.
    Unreadable,
    /// A write was lost, but reported durable.
    WriteLost,
    /// A write went to the wrong place, but was reported durable.
    WriteMisdirected,
    /// A misdirected write overwrote these bytes.
    Overwritten,
    /// A write reached the disk after its process had crashed.
    WriteLate,
    /// The disk answered a write with an error.
    WriteFailed,
    /// The disk answered a read with an error.
    ReadFailed,
    /// A read returned a sector from the wrong place.
    ReadMisdirected,
    /// The disk was replaced by an empty one.
    Wiped,
}
