//! Which messages this replica accepts: only those of its own cluster, and no votes of a disk that
//! went back in time.
//!
//! **A new cluster.** Its disks are formatted one by one, so they know nothing of each other. The
//! replicas begin with a view change. The primary makes the root of the log from the disks in the
//! promises, and the root names the cluster: see [`Header::found`]. As after every view change, the
//! root is certain when a quorum has the log of the view, and only then the primary prepares the
//! first operation. So a log with an operation belongs to its cluster for good, and an empty one
//! may still get another root. A replica that starts later finds that the root names no disk for
//! it, and joins like one with a new disk. So does a replica whose root has reached no quorum: the
//! heartbeats of the others make it ask for their root.
//!
//! **A disk that went back in time.** An old copy of a disk, or one that has lost writes, has
//! forgotten promises and acknowledgements. Each message has the view and the log that are durable
//! at its sender, and its last starts. The receiver remembers them. If a later start began with
//! less, or if the remembered start is not one of its own, the disk went back. The receiver then
//! ignores its votes, and tells it. The replica gives its disk a new identity and joins again, as
//! with a new disk. It keeps its data until it has the log of the others.
//!
//! This cannot find every old copy: the others may have been down since the copy was made. Or
//! the copy promises a later view and restarts before they hear from it, so that it finds more.

use super::{Replica, ignore};
use crate::header::{Disks, Header};
use crate::io::{Effects, Event, Halt, Ignored, Status};
use crate::jitter::Jitter;
use crate::message::{Command, LOG_END_UNKNOWN, Message, PeerState, StartView};
use crate::number::{ClusterId, DiskId, OpNumber, ReplicaIndex, StartId, ViewNumber};
use crate::state_machine::StateMachine;
use crate::superblock::LastSeen;
use crate::timeout::Timeout;

/// The remembered view of a disk that went back in time. Each later start finds less, until the
/// disk has another identity.
const NEVER_REACHED: ViewNumber = ViewNumber::new(u64::MAX);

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

    /// The first disks of the cluster. All are `NONE` until it is founded.
    #[must_use]
    pub const fn first_disks(&self) -> &Disks {
        &self.journal.root().disks
    }

    /// Whether the log has no operation yet, so that another root may replace its root.
    pub(super) fn is_log_empty(&self) -> bool {
        self.journal.op() == OpNumber::ZERO
    }

    /// `end`, the end of the log on this disk, as far as it belongs to the view of this replica.
    ///
    /// [`Message::durable`] must not be greater than what a restart would find. So it leaves out
    /// entries with a single copy, which may become corrupt. [`Message::found`] contains them.
    pub(super) fn end_in_view(&self, end: OpNumber) -> OpNumber {
        let durable = self.superblock.as_ref().expect("the superblock was read").durable();
        if durable.is_new || durable.log_view < durable.view {
            OpNumber::ZERO
        } else if self.uncertain_head.is_some() {
            LOG_END_UNKNOWN
        } else {
            end
        }
    }

    /// Whether `root` may replace the root of this log. All roots that the same replicas propose
    /// have a disk in common, because each names a quorum.
    fn may_begin_with(&self, root: &Header) -> bool {
        let mut disks = self.first_disks().iter().zip(root.disks);
        let is_related = disks.any(|(own, other)| *own == other && !other.is_none());
        self.is_log_empty() && (self.cluster().is_none() || is_related)
    }

    /// The cluster in the envelope of `command`.
    pub(super) fn cluster_for(&self, command: &Command) -> ClusterId {
        let asks_any_cluster = matches!(command, Command::GetView(_) | Command::Join(_));
        if asks_any_cluster && self.is_log_empty() { ClusterId::NONE } else { self.cluster() }
    }

    /// Whether this replica may tell a client its cluster. A client without a cluster waits for a
    /// quorum. Any other client fails at the first contradiction, so the root must be certain.
    pub(super) fn may_introduce(&self, known: ClusterId) -> bool {
        let is_confirmed = self.is_primary() && self.primary.founded_at.is_none();
        let is_durable = self.status() == Status::Normal;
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
        // A founder may have missed the root, or have another one.
        let is_founder = self.has_vote(message.from, message.disk);
        let is_allowed = match &message.command {
            // A replica that is not sure of its cluster asks for the log, and for its place.
            Command::GetView(_) | Command::Join(_) => message.cluster.is_none(),
            Command::DoViewChange(promise) => {
                message.cluster.is_none() || is_founder || self.may_begin_with(&promise.root)
            }
            Command::StartView(start) => self.may_begin_with(&start.root),
            Command::StartViewChange => is_founder || self.is_log_empty(),
            Command::Prepare(_)
            | Command::PrepareOk(_)
            | Command::Commit(_)
            | Command::CommitOk(_)
            | Command::Joined(_)
            | Command::Outdated(_)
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

    /// Compares the sender with what this replica remembers of it. Returns whether its disk went
    /// back in time, and tells the sender so.
    pub(super) fn is_outdated(&mut self, message: &Message, effects: &mut Effects) -> bool {
        let Message { from, disk, start, history, view, durable, found, .. } = *message;
        // Nothing depends on a disk that does not vote.
        if self.journal.head().disks[from.index()] != disk || disk.is_none() {
            return false;
        }
        let known = self.peers[from.index()];
        let is_other = known.disk == disk && !history.may_contain(start, known.start);
        let seen = LastSeen { disk, start, view, op: durable };
        let is_outdated = is_other || !self.remember(from, seen, found, effects);
        if is_outdated {
            self.send(from, Command::Outdated(start), effects);
        }
        if is_outdated && start.number() > known.start.number() && known.view < NEVER_REACHED {
            // It may restart before it knows this, and find the views that it has entered since.
            self.peers[from.index()].view = NEVER_REACHED;
            self.write_version(|_| {}, effects);
        }
        is_outdated
    }

    /// Remembers what a replica has, and `found` when its start began. Returns false if it had more
    /// before that start.
    fn remember(
        &mut self,
        replica: ReplicaIndex,
        seen: LastSeen,
        found: (ViewNumber, OpNumber),
        effects: &mut Effects,
    ) -> bool {
        let known = &mut self.peers[replica.index()];
        if known.disk != seen.disk {
            *known = LastSeen { disk: seen.disk, start: seen.start, ..LastSeen::default() };
        }
        let has_less = found < (known.view, known.op);
        let has_restarted = seen.start != known.start;
        if has_restarted && (has_less || seen.start.number() <= known.start.number()) {
            return false;
        }
        known.start = seen.start;
        if (seen.view, seen.op) > (known.view, known.op) && seen.op != LOG_END_UNKNOWN {
            (known.view, known.op) = (seen.view, seen.op);
        }
        if has_restarted {
            // This replica may restart before it writes its superblock for another reason.
            self.write_version(|_| {}, effects);
        }
        true
    }

    /// What this primary knows of a replica, for the next heartbeat. All get their turn. Backups do
    /// not write to each other, so they would not notice that one of them went back in time.
    pub(super) fn next_peer(&mut self) -> PeerState {
        let next = (self.primary.last_peer + 1) % self.configuration.replica_count;
        self.primary.last_peer = next;
        let replica = ReplicaIndex::new(next);
        let LastSeen { disk, start, view, op } = self.peers[replica.index()];
        let disk = if view == self.view() { disk } else { DiskId::NONE };
        PeerState { replica, disk, start, durable: op }
    }

    /// Handles what the primary knows of another replica.
    pub(super) fn learn_peer(&mut self, peer: PeerState, effects: &mut Effects) {
        let PeerState { replica, disk, start, durable: op } = peer;
        let is_named = disk == self.journal.head().disks[replica.index()];
        if is_named && !disk.is_none() && replica != self.me {
            let view = self.view();
            self.remember(replica, LastSeen { disk, start, view, op }, (view, op), effects);
        }
    }

    /// Another replica remembers more of this disk than it has. The replica takes part again like
    /// one with a new disk. It does not need the end of its old log for that, but keeps all data.
    #[cold]
    pub(super) fn on_outdated(
        &mut self,
        from: ReplicaIndex,
        start: StartId,
        effects: &mut Effects,
    ) {
        if start != self.start || self.is_disk_renewed {
            ignore(from, Ignored::NotAskedFor, effects);
            return;
        }
        self.is_disk_renewed = true;
        effects.event(Event::Outdated { from });
        let disk = self.draw_disk();
        self.write_version(|version| (version.disk, version.is_joining) = (disk, true), effects);
        self.votes.clear();
        if self.is_primary() {
            self.wait_for_next_primary();
        }
        self.ask_all_to_join(effects);
    }

    /// Leads no longer, because the disk does not count any more.
    pub(super) fn wait_for_next_primary(&mut self) {
        self.step_down();
        self.timers.start(Timeout::SuspectPrimary, self.now);
    }

    /// Another identity for the disk of this replica. It is random, because the seed is.
    fn draw_disk(&self) -> DiskId {
        DiskId::new(Jitter::new(self.drawn ^ self.disk().get()).next())
    }

    /// A replica meets a cluster that it was never part of. Returns whether it can take part.
    pub(super) fn meets_cluster(&mut self, start: &StartView, effects: &mut Effects) -> bool {
        let own = self.superblock_newest();
        if !own.is_new && own.root == start.root || own.is_joining {
            return true;
        }
        let head = start.headers.last().unwrap_or(&start.root);
        let named = head.disks[self.me.index()];
        if named.is_none() {
            self.write_version(|version| version.is_joining = true, effects);
        } else if named != own.disk {
            self.halt(Halt::UnknownDisk, effects);
            return false;
        }
        true
    }

    /// Takes a certain root from the log of an older view. This replica cannot return to that view,
    /// and without the root the cluster would not follow it.
    pub(super) fn learn_root(&mut self, start: &StartView, effects: &mut Effects) {
        let is_certain = start.op > OpNumber::ZERO;
        let is_waiting = self.status() == Status::ViewChange && self.install.is_none();
        if is_certain
            && is_waiting
            && *self.journal.root() != start.root
            && self.meets_cluster(start, effects)
        {
            self.begin_with(&start.root);
            self.write_version(|version| version.root = start.root, effects);
        }
    }

    /// Whether the root of a new cluster should wait for the last replicas. Later, each of them
    /// would have to join on its own, and until then it does not count for a quorum.
    ///
    /// Their first promise is often lost, because their connections do not exist yet. So this waits
    /// until they have repeated it.
    pub(super) fn awaits_first_disks(&self, disks: &Disks) -> bool {
        let mut replicas = self.configuration.replicas();
        let patience = self.configuration.timeouts.resend_do_view_change;
        replicas.any(|replica| disks[replica.index()].is_none())
            && self.now.since(self.view_change_began) < patience.times(2)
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
