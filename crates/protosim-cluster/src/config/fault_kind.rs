//! The groups of faults that a test can allow.

use protosim_engine::faults::Fault;
use schemars::JsonSchema;
use serde::Deserialize;

/// A group of faults that seeds may draw.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum FaultKind {
    /// `SIGKILL`. What the programs have written stays in the page cache.
    Kill,
    /// `SIGTERM`, and a start some time later.
    Terminate,
    /// A machine loses its memory, and some of what was not synced.
    PowerLoss,
    /// A restart with the other version, if there is one.
    Upgrade,
    /// A whole machine is suspended or slowed down.
    Pause,
    /// Single threads are suspended before a system call.
    Stall,
    /// Clocks drift, and wall clocks jump.
    Clock,
    /// Disks are slow or hang. With the profile `harsh-disk`, they also fail and fill up.
    Disk,
    /// A sector becomes corrupt. Only the profile `harsh-disk` has it.
    Decay,
    /// Links are cut, in one direction or in both.
    Partition,
    /// Packets are lost, duplicated, delayed and reordered.
    Packets,
    /// A machine loses its connections and takes no new ones, but keeps its data.
    Outage,
    /// Lookups are slow or fail, and names move. Only a cluster with `[dns]` has it.
    Dns,
    /// Packets and threads are a little late, as on a busy computer. Nothing breaks.
    Delay,
}

impl FaultKind {
    /// Those that stop a server.
    pub(crate) const STOPS: [Self; 3] = [Self::Kill, Self::Terminate, Self::PowerLoss];

    /// All kinds.
    pub const ALL: [Self; 14] = [
        Self::Kill,
        Self::Terminate,
        Self::PowerLoss,
        Self::Upgrade,
        Self::Pause,
        Self::Stall,
        Self::Clock,
        Self::Disk,
        Self::Decay,
        Self::Partition,
        Self::Packets,
        Self::Outage,
        Self::Dns,
        Self::Delay,
    ];

    /// The group of a fault in the key `faults`. `None` if programs cannot have it.
    pub(crate) const fn of(fault: &Fault) -> Option<Self> {
        Some(match fault {
            Fault::Kill { .. } => Self::Kill,
            Fault::Terminate { .. } => Self::Terminate,
            Fault::Upgrade { .. } => Self::Upgrade,
            Fault::Crash { .. } | Fault::PowerLoss { .. } => Self::PowerLoss,
            Fault::Pause { .. } | Fault::Sleep { .. } | Fault::SlowProcess { .. } => Self::Pause,
            Fault::Stall { .. } => Self::Stall,
            Fault::Partition { .. } | Fault::Cut { .. } | Fault::Isolate { .. } => Self::Partition,
            Fault::Rates { .. } | Fault::Hold { .. } | Fault::Lose { .. } | Fault::Delay {} => {
                Self::Packets
            }
            Fault::Skew { .. }
            | Fault::WallAhead { .. }
            | Fault::WallBack { .. }
            | Fault::WallSet { .. } => Self::Clock,
            Fault::SlowDisk { .. }
            | Fault::HangDisk { .. }
            | Fault::FailFlush { .. }
            | Fault::WriteError { .. }
            | Fault::ReadError { .. }
            | Fault::FullDisk { .. } => Self::Disk,
            Fault::Decay { .. } => Self::Decay,
            Fault::Outage { .. } => Self::Outage,
            Fault::SlowDns { .. } | Fault::FailDns { .. } | Fault::MoveName { .. } => Self::Dns,
            Fault::Restart { .. }
            | Fault::Heal {}
            | Fault::Drain { .. }
            | Fault::Rot { .. }
            | Fault::LoseWrite { .. }
            | Fault::MisdirectWrite { .. }
            | Fault::Misread { .. }
            | Fault::WipeDisk { .. }
            | Fault::ReplaceDisk { .. }
            | Fault::CopyDisk { .. }
            | Fault::RestoreDisk { .. } => return None,
        })
    }
}
