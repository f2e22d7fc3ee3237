//! Reads and writes under way.

use crate::engine::node::{Incarnation, NodeIndex};
use crate::engine::process::{DiskError, Token, Zone};
use crate::engine::random::Dice;
use crate::engine::time::Time;

/// A write under way.
#[derive(Clone, Debug)]
pub struct Write {
    /// The node of the disk.
    pub node: NodeIndex,
    /// The incarnation that requested it.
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
    /// The number of earlier writes to the same address.
    pub nth: u32,
    /// When the disk completes it, unless the disk hangs.
    pub(crate) due: Time,
    pub(super) dice: Dice,
    pub(crate) state: WriteState,
    /// The fault that was set for this write alone.
    pub(super) fault: Option<WriteFault>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteState {
    UnderWay,
    /// Its process crashed, but it still reaches the disk at this time.
    Late(Time),
    /// It completed, and its process hasn't taken the result yet.
    Done(Result<(), DiskError>),
    /// A crash resolved it, so its completion has no effect.
    Over,
}

/// A fault of one write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteFault {
    /// Nothing is written, but the write is reported durable.
    Lost,
    /// The write goes to the wrong place of its zone, but is reported durable.
    Misdirected,
    /// The write fails. Each of its sectors is old or new.
    Failed,
    /// The write fails because the disk is full. Nothing is written.
    Full,
}

impl WriteFault {
    /// Whether the write is reported durable nevertheless.
    pub(super) const fn is_silent(self) -> bool {
        matches!(self, Self::Lost | Self::Misdirected)
    }
}

/// A read under way.
#[derive(Clone, Debug)]
pub(crate) struct Read {
    pub(crate) node: NodeIndex,
    pub(crate) incarnation: Incarnation,
    pub(crate) token: Token,
    pub(crate) zone: Zone,
    pub(crate) offset: u64,
    pub(crate) size: u32,
    /// When the disk completes it, unless the disk hangs.
    pub(crate) due: Time,
    pub(super) dice: Dice,
}

/// The effect of a crash or a failure on a write under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolution {
    /// All of it is durable.
    Kept,
    /// None of it is durable.
    Lost,
    /// Some sectors are new and the others are old.
    Torn {
        /// The number of new sectors, at least one.
        new: u32,
        /// The number of old sectors, at least one.
        old: u32,
    },
    /// None of it is durable yet. It will reach the disk later, except for sectors that are written
    /// before.
    Late,
}

/// The result of looking at a write that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Finish {
    /// A crash resolved it before.
    Over,
    /// It isn't complete. Look again at this time.
    NotYet(Time),
    /// A late write reached the disk.
    Landed,
    /// It was reported durable.
    Durable,
    /// The disk reported an error, and this much of the data remains.
    Failed(Resolution),
}

impl Write {
    /// A new write.
    pub(crate) fn new(
        (node, incarnation): (NodeIndex, Incarnation),
        started: Time,
        token: Token,
        (zone, offset): (Zone, u64),
        bytes: Vec<u8>,
    ) -> Self {
        // The disk sets the dice.
        let dice = Dice::of(0, 0);
        Self {
            node,
            incarnation,
            token,
            zone,
            offset,
            bytes,
            started,
            nth: 0,
            due: started,
            dice,
            state: WriteState::UnderWay,
            fault: None,
        }
    }

    /// An incident that affects all of the write.
    pub(super) const fn incident(&self, kind: DiskIncidentKind) -> DiskIncident {
        let Self { node, zone, offset, .. } = *self;
        DiskIncident { node, zone, offset, size: self.bytes.len() as u64, kind }
    }
}

impl Read {
    /// A new read.
    pub(crate) const fn new(
        (node, incarnation): (NodeIndex, Incarnation),
        token: Token,
        (zone, offset, size): (Zone, u64, u32),
    ) -> Self {
        let (due, dice) = (Time::ZERO, Dice::of(0, 0));
        Self { node, incarnation, token, zone, offset, size, due, dice }
    }
}

/// A disk fault that took effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskIncident {
    /// The node of the disk.
    pub node: NodeIndex,
    /// The address space in which it happened.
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
