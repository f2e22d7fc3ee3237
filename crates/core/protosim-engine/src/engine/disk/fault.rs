//! The disk faults that the injector can request.
//!
//! The injector translates the faults of a scenario into these, and the disk model carries them
//! out. Only the sectors that the system must be able to lose *may become corrupt*, so the model
//! can refuse a fault.

use serde::{Deserialize, Serialize};

use crate::engine::Zone;
use crate::engine::random::Dice;

/// The slowness of a disk in good health, in percent.
pub const ORDINARY: u64 = 100;

/// The slowness of a disk that completes nothing.
pub const HUNG: u64 = u64::MAX;

/// An instant fault of one node's disk. Active faults are a [`DiskFailureMode`].
#[derive(Clone, Copy, Debug)]
pub enum DiskFault {
    /// Sectors become corrupt.
    Corrupt {
        /// The zone of the sectors.
        zone: Zone,
        /// Selects the sectors.
        target: CorruptionTarget,
        /// What happens to the sectors.
        how: Corruption,
        /// Decides the details, such as the bit that flips.
        dice: Dice,
    },
    /// The newest write under way in the zone has this fault.
    NewestWrite(Zone, WriteFault),
    /// All writes under way fail.
    FailFlush,
    /// The disk of a node that is down becomes empty.
    Wipe,
    /// The disk of a node that is down is replaced by a newly formatted one.
    Replace,
    /// A copy is made for [`Self::Restore`].
    Copy,
    /// The disk of a node that is down goes back to its last copy.
    Restore,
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
    #[must_use]
    pub const fn is_silent(self) -> bool {
        matches!(self, Self::Lost | Self::Misdirected)
    }
}

/// The sector to corrupt, among those that may become corrupt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", rename_all_fields = "kebab-case", deny_unknown_fields)]
pub enum CorruptionTarget {
    /// A sector of the last durable write.
    LastWritten,
    /// Any sector that was ever written.
    Anywhere,
    /// All sectors of a range of bytes.
    At {
        /// The address of the first byte within the zone.
        offset: u64,
        /// The number of bytes.
        size: u64,
    },
}

/// A kind of corruption.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Corruption {
    /// One bit is flipped.
    Bit,
    /// The sector holds random bytes.
    Sector,
    /// Reads fail until the whole sector is written. So do writes to a part of it.
    Unreadable,
}

/// The active faults of a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskFailureMode {
    /// The fault of all writes.
    pub writes: Option<WriteFault>,
    /// The bytes that programs can still allocate under [`WriteFault::Full`].
    pub free: u32,
    /// Whether all reads fail.
    pub reads: bool,
    /// Whether reads of sectors that may become corrupt return one sector from the wrong place.
    pub misreads: bool,
}

impl DiskFailureMode {
    /// The combination. For writes the fault of `other` wins.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            writes: other.writes.or(self.writes),
            free: if other.writes.is_some() { other.free } else { self.free },
            reads: self.reads || other.reads,
            misreads: self.misreads || other.misreads,
        }
    }
}
