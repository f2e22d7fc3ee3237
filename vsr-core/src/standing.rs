//! Whether a replica may vote. That changes only in this file, by one table of transitions.
//!
//! ```text
//!                 ┌──► Distrusted ──► Renaming
//!                 │                      │
//!                 │                      ▼
//!    Starting ────┼─────────────────► Joining ──► Accepted
//!                 │                                  │
//!                 │                                  ▼
//!                 └──────────────────────────────► Member          any state ──► Halted
//! ```

use crate::io::Halt;
use crate::quorum::ReplicaSet;

/// The place of a replica in its cluster. Only a [`Standing::Member`] acknowledges entries, votes
/// and makes promises. A replica on its way there already follows the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The replica has not read its superblock yet.
    Starting,
    /// The replica's disk may be an old copy. It asks the others whether they have a quorum without
    /// it, and these have replied.
    Distrusted(ReplicaSet),
    /// The replica writes a new identity to its disk, which voids all votes under the old one.
    Renaming,
    /// The replica's disk has a new identity, and it asks the primary to name that in the log.
    Joining,
    /// A committed entry names the replica's disk. The replica notes that in its superblock.
    Accepted,
    /// The replica's votes count.
    Member,
    /// The replica has stopped for this reason, for example because it was removed.
    Halted(Halt),
}

/// An event that changes the standing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// The superblock is that of a member, and the replica trusts it.
    ReadMember,
    /// The superblock is that of a disk that has not joined yet, and the replica trusts it.
    ReadNewcomer,
    /// The superblock was read, but the replica does not trust it.
    ReadWithDistrust,
    /// A quorum of the others works without this replica.
    QuorumReplied,
    /// A committed entry names the disk.
    Named,
    /// The newest identity of the disk is durable, and so is the note of whether it has joined.
    Stored,
    Halt(Halt),
}

impl Standing {
    pub(crate) const fn is_halted(self) -> bool {
        matches!(self, Self::Halted(_))
    }

    /// The standing after `change`.
    ///
    /// # Panics
    ///
    /// When that change cannot happen in this standing.
    #[expect(clippy::match_same_arms, reason = "each arm is one row of the table")]
    pub(crate) fn after(self, change: Change) -> Self {
        match (self, change) {
            (Self::Halted(_), _) => self,
            (_, Change::Halt(halt)) => Self::Halted(halt),

            (Self::Starting, Change::ReadMember) => Self::Member,
            (Self::Starting, Change::ReadNewcomer) => Self::Joining,
            (Self::Starting, Change::ReadWithDistrust) => Self::Distrusted(ReplicaSet::EMPTY),

            (Self::Distrusted(_), Change::QuorumReplied) => Self::Renaming,
            (Self::Renaming, Change::Stored) => Self::Joining,
            (Self::Joining, Change::Named) => Self::Accepted,
            (Self::Accepted, Change::Stored) => Self::Member,

            // An old copy may have been made while its disk was joining.
            (Self::Distrusted(_), Change::Named) | (_, Change::Stored) => self,
            _ => panic!("{change:?} cannot happen to a replica that is {self:?}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(changes: &[Change]) -> Standing {
        changes.iter().fold(Standing::Starting, |standing, change| standing.after(*change))
    }

    #[test]
    fn old_copy_votes_only_after_its_new_identity_has_joined() {
        use Change::{Named, QuorumReplied, ReadWithDistrust, Stored};
        let changes = [ReadWithDistrust, Named, Stored, QuorumReplied, Stored, Named, Stored];
        for count in 0..changes.len() {
            assert_ne!(after(&changes[..count]), Standing::Member);
        }
        assert_eq!(after(&changes), Standing::Member);
    }

    #[test]
    fn first_reason_for_a_halt_stays() {
        let removed = Change::Halt(Halt::Removed);
        let failed = Change::Halt(Halt::DiskFailed);
        let changes = [Change::ReadNewcomer, Change::Named, removed, Change::Stored, failed];
        assert_eq!(after(&changes), Standing::Halted(Halt::Removed));
    }
}
