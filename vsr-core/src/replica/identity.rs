//! Which messages this replica accepts: only those of its own cluster.
//!
//! The disks of a new cluster are formatted one by one, so they know nothing of each other. The
//! replicas begin with a view change. The primary makes the root of the log from the disks in the
//! promises, and the root names the cluster: see [`Header::found`]. As after every view change, the
//! root is certain when a quorum has the log of the view, and only then the primary prepares the
//! first operation. So a log with an operation belongs to its cluster for good, and an empty one
//! may still get another root.
//!
//! An initial member that the root does not name is a member like the others: it has forgotten
//! nothing, because it has its first disk. The primary adds that disk to the log when it hears from
//! it.

use super::Replica;
use crate::header::{Disks, Header};
use crate::io::{Effects, Halt, Ignored, Status};
use crate::message::{Command, Message, StartView};
use crate::number::{ClusterId, OpNumber};
use crate::state_machine::StateMachine;

impl<S: StateMachine> Replica<S> {
    /// The cluster of this replica. `NONE` until it has found one.
    #[must_use]
    pub const fn cluster(&self) -> ClusterId {
        self.journal.root().cluster
    }

    /// The cluster that this one has replaced, or `NONE`: see [`Inherited`](crate::Inherited).
    #[must_use]
    pub fn ancestor(&self) -> ClusterId {
        self.journal.root().ancestor()
    }

    /// The disks that have founded the cluster. `NONE` for each replica that took no part.
    #[must_use]
    pub const fn first_disks(&self) -> &Disks {
        &self.journal.root().disks
    }

    /// Whether the log has no operation yet, so that another root may replace its root.
    pub(super) fn is_log_empty(&self) -> bool {
        self.journal.op() == OpNumber::ZERO
    }

    /// Whether `root` may belong to the replicas of this one. All roots that the same replicas
    /// propose have a disk in common, because each names a quorum.
    fn is_related(&self, root: &Header) -> bool {
        let mut disks = self.first_disks().iter().zip(root.disks);
        self.cluster().is_none() || disks.any(|(own, other)| *own == other && !other.is_none())
    }

    /// The cluster in the envelope of `command`.
    pub(super) fn cluster_for(&self, command: &Command) -> ClusterId {
        let asks_any_cluster = if matches!(command, Command::Join(_)) {
            !self.has_stored_cluster()
        } else {
            matches!(command, Command::GetView(_) | Command::Recovery(_)) && self.is_log_empty()
        };
        if asks_any_cluster { ClusterId::NONE } else { self.cluster() }
    }

    /// Whether this replica will still know its cluster after a restart, and has no reason to doubt
    /// it. During its first view change, it has the root only in memory.
    fn has_stored_cluster(&self) -> bool {
        let stored = &self.superblock.as_ref().expect("the superblock was read").durable().root;
        stored == self.journal.root() && (self.status() == Status::Normal || !self.is_log_empty())
    }

    /// Whether this replica may tell a client its cluster. A client without a cluster waits for a
    /// quorum. Any other client fails at the first contradiction, so the root must be certain.
    pub(super) fn may_introduce(&self, known: ClusterId) -> bool {
        let is_confirmed = self.is_primary() && self.primary.founded_at.is_none();
        // A new disk may follow a deposed primary, whose root its predecessor has voted against.
        let is_durable = self.status() == Status::Normal && self.is_member();
        !self.is_log_empty() || is_confirmed || is_durable && known.is_none()
    }

    /// Handles a message of another cluster, which may have been founded without this replica.
    #[cold]
    pub(super) fn notice_other_cluster(&mut self, message: &Message, effects: &mut Effects) {
        if self.is_log_empty() && matches!(message.command, Command::Commit(_)) {
            self.request_view(message.from, message.view, effects);
        }
    }

    /// Why a message of another cluster, or of a replica without a cluster, is ignored.
    pub(super) fn ignores_cluster(&self, message: &Message) -> Option<Ignored> {
        if message.cluster == self.cluster() {
            return None;
        }
        let is_allowed = match &message.command {
            // A replica that is not sure of its cluster asks for the log, and for its place.
            Command::GetView(_) | Command::Join(_) | Command::Recovery(_) => {
                message.cluster.is_none()
            }
            // An initial member may have missed the root, or have another one.
            Command::DoViewChange(promise) => {
                message.cluster.is_none() || self.is_related(&promise.root)
            }
            Command::StartView(start) => self.is_log_empty() && self.is_related(&start.root),
            Command::StartViewChange => {
                self.is_log_empty()
                    || self.journal.head().disks[message.from.index()] == message.disk
            }
            Command::RecoveryResponse(_) => self.is_log_empty(),
            // The others may have removed an initial member before it has learned their root.
            Command::Joined(committed) => {
                let is_removed =
                    committed.excludes(self.me) && committed.names(self.me, self.disk());
                is_removed && self.is_log_empty() && self.is_related(committed)
            }
            Command::Prepare(_)
            | Command::PrepareOk(_)
            | Command::Commit(_)
            | Command::CommitOk(_)
            | Command::Remove(_)
            | Command::GetState(_)
            | Command::NewState(_)
            | Command::GetHeaders(_)
            | Command::Headers(_)
            | Command::GetPrepare(_)
            | Command::Repaired(_)
            | Command::GetCheckpoint(_)
            | Command::Checkpoint(_)
            | Command::Forward(_) => false,
        };
        (!is_allowed).then_some(Ignored::OtherCluster)
    }

    /// Halts if this disk was formatted for a new cluster, and meets one that knows another disk in
    /// its place. Returns whether it does.
    pub(super) fn halt_if_unknown(&mut self, start: &StartView, effects: &mut Effects) -> bool {
        let own = self.superblock_newest();
        // A disk that has joined is unknown only to logs from before that, which may arrive late.
        let has_joined = own.joined > OpNumber::ZERO;
        let is_first_meeting = !has_joined && (own.is_new || own.root != start.root);
        let head = start.headers.last().unwrap_or(&start.root);
        let is_unknown = is_first_meeting && self.is_member() && !head.names(self.me, own.disk);
        if is_unknown {
            self.halt(Halt::UnknownDisk, effects);
        }
        is_unknown
    }

    /// Begins the log with `root`, if it had another one. The log is empty then.
    pub(super) fn begin_with(&mut self, root: &Header) {
        if self.journal.root() != root {
            self.journal.set_root(root);
        }
    }

    /// Prepares the first operations of a log when a quorum has its root.
    pub(super) fn confirm_root(&mut self, effects: &mut Effects) {
        let confirmed = self.confirmed_heartbeat();
        if self.primary.founded_at.take_if(|founded_at| confirmed > *founded_at).is_some() {
            self.prepare_queued(effects);
        }
    }
}
