//! Decides whom a replica asks for missing data, and repeats the requests after a timeout.
//!
//! The request depends on how much the replica knows:
//!
//! | It knows | Request | Module |
//! |---|---|---|
//! | that the log of its view goes on | `GetState`, by position | [`repair`](super::repair) |
//! | the checksum of an entry | `GetHeaders`, `GetPrepare` | [`log_install`](super::log_install), [`corruption`](super::corruption) |
//! | that no log has the entry any more | `GetCheckpoint` | [`state_transfer`](super::state_transfer) |
//!
//! One rule chooses the receiver of a request for the log. After a state transfer, it is the
//! [`LogSource`], until the replica has caught up or the source seems to be down. Otherwise the
//! replica goes on asking whoever has replied last, and tries a random peer after each timeout.

use super::Replica;
use super::log_install::Install;
use crate::io::{Effects, Status};
use crate::number::{OpNumber, ReplicaIndex};
use crate::state_machine::StateMachine;
use crate::timeout::Timeout;

/// The number of consecutive attempts without a reply after which a [`LogSource`] seems to be down.
const UNANSWERED_MAX: u32 = 6;

/// The replica that supplied the last checkpoint. It keeps the log after it for this replica: see
/// `pin_checkpoint`. Other replicas may only have a later checkpoint.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogSource {
    replica: ReplicaIndex,
    /// The operation of that checkpoint.
    checkpoint: OpNumber,
    /// The number of attempts since its last reply: see [`Replica::begin_attempt`].
    unanswered: u32,
    /// Whether this replica has asked for a later checkpoint since.
    pub(super) is_insufficient: bool,
}

impl LogSource {
    pub(super) const fn new(replica: ReplicaIndex, checkpoint: OpNumber) -> Self {
        Self { replica, checkpoint, unanswered: 0, is_insufficient: false }
    }
}

impl<S: StateMachine> Replica<S> {
    /// Requests again whatever is still missing. During a start, repeats failed reads.
    pub(super) fn on_repair_timeout(&mut self, effects: &mut Effects) {
        self.reread_corrupt(effects);
        if self.status() == Status::Recovering {
            self.repeat_failed_reads(effects);
            return;
        }
        if self.is_primary() {
            return;
        }

        let lacks_checkpoint = self.transfer.is_some() || self.lacks_room_to_install();
        if lacks_checkpoint {
            self.request_checkpoint_again(effects);
        }
        let lacks_log = self.lacks_log() && !self.relies_on_transfer();
        if (lacks_log || self.is_incomplete())
            && let Some(peer) = self.begin_attempt()
        {
            match self.status() {
                Status::Normal if lacks_log => self.probe_state(peer, effects),
                Status::ViewChange if lacks_log => self.request_install_again(peer, effects),
                Status::Normal | Status::ViewChange | Status::Recovering => {}
            }
            self.request_corrupt_entries(peer, effects);
            if !lacks_checkpoint {
                self.request_corrupt_state(peer, effects);
            }
        }
        if lacks_checkpoint || lacks_log || self.is_incomplete() {
            self.timers.back_off(Timeout::Repair, self.now);
        }
    }

    /// Whether the log of the view has, or may have, entries that this replica could store.
    fn lacks_log(&self) -> bool {
        match self.status() {
            Status::Normal => self.has_gap() || self.suspects_primary(),
            Status::ViewChange => self.install.is_some() && !self.lacks_room_to_install(),
            Status::Recovering => false,
        }
    }

    /// The receiver of a request that follows a reply of `supplier`.
    pub(super) fn peer_after(&self, supplier: ReplicaIndex) -> ReplicaIndex {
        self.log_source.map_or(supplier, |source| source.replica)
    }

    /// Chooses the receiver of requests that follow no reply, and gives up a source that has been
    /// silent for too many such attempts. `None` in a cluster of one.
    pub(super) fn begin_attempt(&mut self) -> Option<ReplicaIndex> {
        let is_asked = !self.awaits_own_disk();
        if let Some(source) = &mut self.log_source {
            source.unanswered += u32::from(is_asked);
        }
        self.log_source.take_if(|source| source.unanswered > UNANSWERED_MAX);
        self.log_source.map(|source| source.replica).or_else(|| self.random_peer())
    }

    /// A random other replica. A fixed order could ask only replicas that lack the same data.
    pub(super) fn random_peer(&mut self) -> Option<ReplicaIndex> {
        let others = self.configuration.replica_count - 1;
        if others == 0 {
            return None;
        }
        let pick = self.timers.jitter().below(u64::from(others));
        let pick = u8::try_from(pick).expect("below a number that fits");
        Some(ReplicaIndex::new(if pick >= self.me.get() { pick + 1 } else { pick }))
    }

    /// Handles entries or headers that `from` has supplied.
    pub(super) fn note_log_from(&mut self, from: ReplicaIndex) {
        if let Some(source) = self.log_source.as_mut().filter(|source| source.replica == from) {
            source.unanswered = 0;
        }
    }

    /// Forgets the source of the log if the log, which has just grown, lacks nothing that is known.
    /// Late entries from before its checkpoint do not show that the replica has caught up.
    pub(super) fn note_caught_up(&mut self) {
        let Some(source) = self.log_source else { return };
        if self.journal.op() > source.checkpoint && !self.has_gap() {
            self.log_source = None;
        }
    }

    /// Gives up the primary of a view that ends as the source of the log, if it has left a request
    /// unanswered. It is probably down, and the next view may need this replica at once.
    pub(super) fn forget_silent_primary(&mut self) {
        let primary = self.configuration.primary(self.view());
        if !self.awaits_own_disk() {
            self.log_source.take_if(|source| source.replica == primary && source.unanswered > 0);
        }
    }

    /// Whether the replica waits for its write of a fetched checkpoint, or of the log of a view. It
    /// expects no data from its source meanwhile, so the source does not count as silent.
    fn awaits_own_disk(&self) -> bool {
        let has_corrupt_entries = self.journal.wanted().next().is_some();
        self.checkpoints.is_writing_fetched()
            || self.install.as_ref().is_some_and(Install::awaits_disk) && !has_corrupt_entries
    }

    /// Whether another replica than `from` is about to supply the log after a fetched checkpoint.
    /// A late reply with a newer checkpoint is useless then.
    pub(super) fn awaits_log_of_another(&self, from: ReplicaIndex) -> bool {
        let Some(source) = self.log_source else { return false };
        let may_suffice = match self.status() {
            Status::Normal => true,
            // Behind a slow link, the reply to a request may only arrive in a later view change.
            Status::ViewChange if self.install.is_none() => !source.is_insufficient,
            Status::ViewChange => !self.lacks_room_to_install(),
            Status::Recovering => false,
        };
        may_suffice && source.replica != from
    }
}
