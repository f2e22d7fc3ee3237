//! Why two dumps of a store are compared. The cause names the property that a difference violates.
//!
//! Each dump that is taken for a comparison carries its cause, which also decides how many of the
//! latest commands it may lack.

use protosim_cluster::config::FaultKind;
use protosim_engine::faults::Fault;

/// Violated when a restart changes the state.
const SAME_AFTER_RESTART: &str = "same-after-restart";

/// Violated when an upgrade changes the state.
const SAME_AFTER_UPGRADE: &str = "same-after-upgrade";

/// Violated when a restored backup differs from the state at the time of the backup.
const SAME_AFTER_RESTORE: &str = "same-after-restore";

/// Violated when a replica does not reach the primary's state within `recovery`.
const REPLICAS_CONVERGE: &str = "replicas-converge";

/// Violated when an acknowledged command is lost, or a command is lost while a later one survives.
/// Also when the final state differs from that of the same commands without faults.
pub(super) const DURABLE: &str = "durable";

/// An event that should not have changed the state.
///
/// The first four are ordered by how much they may lose. After several stops, the greatest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    Restart,
    Upgrade,
    Kill,
    PowerLoss,
    /// The restore of a backup. The number says at which of the run's recorded moments it began.
    Restore(usize),
    /// Replication to the server with this number.
    Replica(u8),
    /// All faults of the primary together, at the end of the run.
    Faults,
}

impl Cause {
    /// The property that a difference violates.
    pub(crate) const fn property(self) -> &'static str {
        match self {
            Self::Restart | Self::Kill | Self::PowerLoss => SAME_AFTER_RESTART,
            Self::Upgrade => SAME_AFTER_UPGRADE,
            Self::Restore(_) => SAME_AFTER_RESTORE,
            Self::Replica(_) => REPLICAS_CONVERGE,
            Self::Faults => DURABLE,
        }
    }

    /// Whether the store had no chance to save its state.
    pub(crate) const fn is_abrupt(self) -> bool {
        matches!(self, Self::Kill | Self::PowerLoss)
    }

    /// `None` unless the fault stops a server.
    pub(crate) fn of(fault: &Fault) -> Option<Self> {
        let kind = FaultKind::of(fault)?;
        let causes = [
            (FaultKind::Terminate, Self::Restart),
            (FaultKind::Upgrade, Self::Upgrade),
            (FaultKind::Kill, Self::Kill),
            (FaultKind::PowerLoss, Self::PowerLoss),
        ];
        causes.into_iter().find(|(stop, _)| *stop == kind).map(|(_, cause)| cause)
    }
}
