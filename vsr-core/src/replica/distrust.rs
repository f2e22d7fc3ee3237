//! The recovery protocol (VR Revisited 4.3), for a start that does not trust its disk: see
//! [`Configuration::distrusts_disk`](crate::configuration::Configuration::distrusts_disk).
//!
//! An old copy of a disk has forgotten promises and acknowledgements, and nothing on it shows that.
//! So the replica follows the others and votes for nothing. When a quorum of them has replied to
//! its `Recovery`, it gives its disk a new identity, and joins like one with a new disk: see
//! [`membership`](super::membership). It keeps its data, and fetches only what it lacks.
//!
//! Safety rests on the join alone. The replies protect availability: a new identity cannot be taken
//! back, so a replica takes one only while the others have a quorum without it. If a majority
//! restarts at once, all disks stay as they are, and an operator can start those with trust that
//! were not restored.
//!
//! Deviation: in the paper, the replies carry the log and end the recovery. Then a promise that is
//! still under way can count after its sender has forgotten it (Michael et al., "Recovering Shared
//! Objects Without Stable Storage", 2017). A new identity voids all such promises.

use super::{Replica, ignore};
use crate::io::{Effects, Event, Ignored, Status};
use crate::jitter::Jitter;
use crate::message::{Command, RecoveryResponse};
use crate::number::{DiskId, Nonce, ReplicaIndex, ViewNumber};
use crate::standing::{Change, Standing};
use crate::state_machine::StateMachine;

impl<S: StateMachine> Replica<S> {
    /// Asks all others whether they have a quorum without this replica.
    #[cold]
    pub(super) fn send_recovery(&self, effects: &mut Effects) {
        self.broadcast(&Command::Recovery(Nonce::new(self.drawn)), effects);
    }

    /// Replies if this replica votes and is in normal operation (4.3, step 2), but not to its own
    /// primary. Until the view changes, a removal that the primary has forgotten may still arrive.
    #[cold]
    pub(super) fn on_recovery(
        &mut self,
        (from, disk): (ReplicaIndex, DiskId),
        view: ViewNumber,
        nonce: Nonce,
        effects: &mut Effects,
    ) {
        let is_from_primary = from == self.configuration.primary(self.view());
        if self.was_removed(from, disk) {
            self.tell_removed(from, effects);
            // If the log names no disk for this place, the sender may have a new one, and may join.
            if self.journal.head().disks[from.index()] == disk {
                return;
            }
        }
        if self.leads_earlier_view(view) {
            self.follow_non_voter(view, effects);
        } else if self.status() == Status::Normal && self.is_member() && !is_from_primary {
            self.void_confirmation_of_removal(from);
            let members = self.configuration.quorums_after(self.journal.head()).members();
            self.send(
                from,
                Command::RecoveryResponse(RecoveryResponse { nonce, members }),
                effects,
            );
        } else {
            ignore(from, Ignored::NotHere, effects);
        }
    }

    /// Takes a new identity when a quorum has replied to this start (4.3, step 3).
    #[cold]
    pub(super) fn on_recovery_response(
        &mut self,
        from: ReplicaIndex,
        response: RecoveryResponse,
        effects: &mut Effects,
    ) {
        let is_asked = response.nonce.get() == self.drawn;
        let head = self.journal.head();
        let own = self.configuration.quorums_after(head);
        // The others reply to an initial member that was removed before the log named its disk,
        // because they cannot tell that disk from a new one.
        let is_removed = head.removed.contains(self.me)
            && head.disks[self.me.index()].is_none()
            && !self.superblock_newest().is_joining;
        let may_rejoin = is_asked && !is_removed;
        let (Standing::Distrusted(responders), true) = (&mut self.standing, may_rejoin) else {
            ignore(from, Ignored::NotAskedFor, effects);
            return;
        };
        // A reply with other members may hide a removal, after which this replica is needed.
        if response.members == own.members() {
            responders.insert(from);
        }
        if own.is_replication_quorum(*responders) {
            self.change_standing(Change::QuorumReplied);
            effects.event(Event::Rejoining);
            let disk = DiskId::new(Jitter::new(self.drawn ^ self.disk().get()).next());
            self.write_version(
                |version| (version.disk, version.is_joining) = (disk, true),
                effects,
            );
        }
    }
}
