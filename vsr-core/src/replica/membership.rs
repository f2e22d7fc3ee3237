//! Changes of the members: replacing, removing and adding replicas, one at a time (VR Revisited 7).
//!
//! A replica that has lost its disk no longer knows what it has promised and acknowledged. If it
//! continued with an empty disk, a quorum of such replicas could lose committed operations. So each
//! disk has a random identity, each log header names the disks whose votes count, and a replica
//! with a new disk joins like this:
//!
//! 1. It fetches the log and the state, and votes for nothing. Instead it sends `Join`.
//! 2. When it has stored the root and almost the whole log, the primary prepares an entry that
//!    names the new disk, if the log still names the disk that it replaces. From this entry on, no
//!    vote of the old disk counts. As the new one does not vote yet, a quorum of the other replicas
//!    must acknowledge the entry, and with it all earlier ones.
//! 3. When the replica has executed this entry, or another replica that has executed it replies
//!    with `Joined`, it notes in its superblock that it is a member. It first enters the view of
//!    that other replica.
//!
//! A view change that counts the old disk cannot miss the entry: any quorum with the old disk has a
//! replica in common with the quorum that committed the entry. So the selected log has the entry,
//! and the promise of the old disk is dropped.
//!
//! An operator may also remove a replica, and a replica with a new disk may take its place later.
//! This needs two entries. A majority of the old members commits the first one, and a majority of
//! the new ones all later entries. Any two such majorities have a replica in common, because only
//! one member changes at a time. The first entry is alone in the pipeline. The second one has no
//! other effect than to show that the first one is committed: a removed replica stops only then,
//! because its acknowledgement may be needed before.
//!
//! Deviation: in the paper, a new group of replicas starts a new epoch. Here all replicas keep
//! their numbers, and requests continue.

use alloc::sync::Arc;

use super::{Primary, Replica, ignore};
use crate::header::{Header, Operation};
use crate::io::{Effects, Event, Halt, Ignored, Status};
use crate::message::{Command, Join, Removal};
use crate::number::{ClusterId, DiskId, OpNumber, ReplicaIndex, ViewNumber};
use crate::quorum::{Quorums, ReplicaSet};
use crate::standing::{Change, Standing};
use crate::state_machine::StateMachine;
use crate::time::{Duration, Instant};
use crate::timeout::Timeout;

/// What a primary remembers while it waits for a quorum to confirm a removal.
#[derive(Clone, Copy, Debug)]
pub(super) struct RemovalRequest {
    /// The newest heartbeat when the operator asked.
    heartbeat: Instant,
    /// The commit number at that time.
    committed: OpNumber,
    /// The replicas that have restarted with distrust since. Their confirmations are void.
    distrusted: ReplicaSet,
}

impl<S: StateMachine> Replica<S> {
    /// The disk with which `replica` takes part. `None` if it was removed.
    #[must_use]
    pub fn member(&self, replica: ReplicaIndex) -> Option<DiskId> {
        let header = self.journal.header(self.commit_min)?;
        (!header.excludes(replica)).then(|| header.disks[replica.index()])
    }

    /// The replicas that were not removed from the cluster.
    #[must_use]
    pub fn members(&self) -> ReplicaSet {
        let count = self.configuration.replica_count;
        ReplicaSet::of(|replica| replica.get() < count && self.member(replica).is_some())
    }

    /// Whether the votes and acknowledgements of this replica count. They do not before it has read
    /// its disk and found its cluster, and while its disk is distrusted or has not joined.
    #[must_use]
    pub fn votes(&self) -> bool {
        let has_cluster = self.status() != Status::Recovering && !self.cluster().is_none();
        has_cluster && self.is_member()
    }

    /// Whether the log names no other member, which could take over.
    pub(super) fn is_alone(&self) -> bool {
        self.configuration.quorums_after(self.journal.head()).replica_count() == 1
    }

    /// Whether another replica may have the data that this one has lost. A member that is being
    /// removed has it too.
    pub(super) fn has_peer(&self) -> bool {
        let head = self.journal.head();
        let (before, after) =
            (self.configuration.quorums_at(head), self.configuration.quorums_after(head));
        let mut peers = before.members().either(after.members());
        peers.remove(self.me);
        peers != ReplicaSet::EMPTY
    }

    /// The disk of this replica.
    pub(super) fn disk(&self) -> DiskId {
        self.superblock_newest().disk
    }

    /// Whether votes of `from` with this disk count.
    pub(super) fn has_vote(&self, from: ReplicaIndex, disk: DiskId) -> bool {
        self.journal.head().names(from, disk)
    }

    /// Asks the primary to accept the disk of this replica, once its identity is durable.
    pub(super) fn ask_to_join(&self, primary: ReplicaIndex, effects: &mut Effects) {
        match self.standing {
            Standing::Distrusted(_) => {
                // Between a new identity and the join, the cluster survives one lost disk less. So
                // the replica catches up first.
                if self.journal.durable() >= self.known_committed(self.backup.primary_commit) {
                    self.send_recovery(effects);
                }
            }
            Standing::Joining | Standing::Accepted => {
                let replaces = self.journal.head().disks[self.me.index()];
                let join = Join { replaces, op: self.journal.durable() };
                self.send(primary, Command::Join(join), effects);
            }
            Standing::Starting | Standing::Renaming | Standing::Member | Standing::Halted(_) => {}
        }
    }

    /// Asks all others after silence of the primary, which may need this replica for its quorum.
    #[cold]
    pub(super) fn ask_all_to_join(&mut self, effects: &mut Effects) {
        if matches!(self.standing, Standing::Distrusted(_)) {
            self.send_recovery(effects);
        } else {
            let others = self.configuration.replicas().filter(|replica| *replica != self.me);
            others.for_each(|replica| self.ask_to_join(replica, effects));
        }
        if self.status() == Status::Normal {
            self.timers.start(Timeout::SuspectPrimary, self.now);
        }
    }

    /// Handles a request to accept a new disk.
    #[cold]
    pub(super) fn on_join(
        &mut self,
        (from, disk): (ReplicaIndex, DiskId),
        (cluster, view): (ClusterId, ViewNumber),
        join: Join,
        effects: &mut Effects,
    ) {
        // After a restart, the next view may need this replica before anything can be executed.
        let committed = self.journal.header(self.commit_max.min(self.journal.op()));
        if let Some(header) = committed.filter(|it| it.disks[from.index()] == disk) {
            self.send(from, Command::Joined(Arc::new(*header)), effects);
            return;
        }
        if self.leads_earlier_view(view) {
            self.follow_non_voter(view, effects);
            return;
        }
        if let Some(reason) = self.ignores_join((from, disk), (cluster, view), join) {
            ignore(from, reason, effects);
            return;
        }
        self.primary.joining = Some((from, disk));
        self.prepare_queued(effects);
    }

    /// Whether this replica leads a view before `view`. One that has stepped down has probably just
    /// missed the later view.
    pub(super) fn leads_earlier_view(&self, view: ViewNumber) -> bool {
        view > self.view() && self.is_primary() && !self.primary.has_stepped_down
    }

    /// Leads the cluster past `view`, in which a replica without a vote has restarted. It may be
    /// alone there, and cannot return to this view, so it could never catch up.
    pub(super) fn follow_non_voter(&mut self, view: ViewNumber, effects: &mut Effects) {
        self.transition_to_view_change(self.view_after(view), effects);
    }

    /// Adds the disk of an initial member to the log if the root lacks it: that of a backup that
    /// has just replied, or the own one. From then on, no other disk can pass for it.
    pub(super) fn name_initial_member(
        &mut self,
        from: ReplicaIndex,
        disk: DiskId,
        effects: &mut Effects,
    ) {
        let head = self.journal.head();
        let is_unnamed = |(replica, _): &(ReplicaIndex, DiskId)| {
            head.disks[replica.index()].is_none() && !head.removed.contains(*replica)
        };
        let unnamed = [(from, disk), (self.me, self.disk())].into_iter().find(is_unnamed);
        if unnamed.is_some() && self.is_primary() {
            self.primary.joining = unnamed;
            self.prepare_queued(effects);
        }
    }

    /// Handles the header of a committed entry that names the disk of this replica, or removes it.
    #[cold]
    pub(super) fn on_joined(
        &mut self,
        view: ViewNumber,
        committed: &Header,
        effects: &mut Effects,
    ) {
        let own = self.superblock_newest();
        let names_new_disk = own.is_joining && committed.disks[self.me.index()] == own.disk;
        if names_new_disk && view > self.view() {
            // The lost disk may have led a view in between. As a member in an earlier view, this
            // replica could begin that view a second time, with another log.
            self.transition_to_view_change(view, effects);
        }
        if !self.is_member() || committed.excludes(self.me) {
            self.learn_membership(committed, effects);
        }
    }

    fn ignores_join(
        &self,
        (from, disk): (ReplicaIndex, DiskId),
        (cluster, view): (ClusterId, ViewNumber),
        join: Join,
    ) -> Option<Ignored> {
        if let Some(reason) = self.ignores_unless_normal_in(view) {
            return Some(reason);
        }
        if !self.is_primary() {
            return Some(Ignored::NotPrimary);
        }
        let named = self.journal.head().disks[from.index()];
        if named != join.replaces || named == disk {
            return Some(Ignored::OtherDisk);
        }
        // After a restart, a disk without the root would ignore the members that need its vote, and
        // only a replica in normal operation sends the root.
        if cluster.is_none() {
            return Some(Ignored::Gap);
        }
        // The cluster needs the new replica soon, and not only after a long state transfer.
        if self.known_committed(self.commit_max) > join.op {
            return Some(Ignored::Gap);
        }
        None
    }

    /// Handles an operator's request to remove `replica`: passes it to the primary.
    #[cold]
    pub(super) fn on_remove(&mut self, replica: ReplicaIndex, effects: &mut Effects) {
        let Some(disk) = self.member(replica).filter(|_| !self.standing.is_halted()) else {
            return;
        };
        let removal = Removal { replica, disk };
        if self.is_primary() {
            self.on_removal(self.me, self.view(), removal, effects);
        } else if self.status() == Status::Normal {
            let primary = self.configuration.primary(self.view());
            self.send(primary, Command::Remove(removal), effects);
        }
    }

    /// Handles a request to remove a replica. A primary cannot remove itself, so it first passes
    /// its view to another replica.
    #[cold]
    pub(super) fn on_removal(
        &mut self,
        from: ReplicaIndex,
        view: ViewNumber,
        removal: Removal,
        effects: &mut Effects,
    ) {
        if let Some(reason) = self.ignores_removal(view, removal) {
            ignore(from, reason, effects);
        } else if removal.replica != self.me {
            self.primary.removing = Some(removal.replica);
            self.prepare_queued(effects);
        } else if self.primary.draining_since.is_none() {
            self.drain_for_removal(effects);
        }
    }

    fn ignores_removal(&mut self, view: ViewNumber, removal: Removal) -> Option<Ignored> {
        if let Some(reason) = self.ignores_unless_normal_in(view) {
            return Some(reason);
        }
        if !self.is_primary() || self.primary.has_stepped_down {
            return Some(Ignored::NotPrimary);
        }
        let head = self.journal.head();
        if head.removed.contains(removal.replica)
            || head.disks[removal.replica.index()] != removal.disk
        {
            return Some(Ignored::OtherDisk);
        }
        let mut others = self.configuration.quorums_after(head).members();
        others.remove(removal.replica);
        let is_needed = others.count() == 0 || !self.is_confirmed_by(&Quorums::among(others));
        is_needed.then_some(Ignored::Needed)
    }

    /// Whether a quorum can store operations: since the request for a removal, it has replied to a
    /// heartbeat and made all operations durable that were committed then. The operator repeats the
    /// request, and its time is forgotten when it is old.
    fn is_confirmed_by(&mut self, quorums: &Quorums) -> bool {
        let newest = RemovalRequest {
            heartbeat: self.primary.heartbeat,
            committed: self.commit_max,
            distrusted: ReplicaSet::EMPTY,
        };
        let timeout = self.configuration.timeouts.check_quorum;
        let asked = self.primary.removal_asked;
        let asked = asked.filter(|asked| newest.heartbeat.since(asked.heartbeat) <= timeout);
        let asked = *self.primary.removal_asked.insert(asked.unwrap_or(newest));
        let Primary { acked_heartbeat, durable, .. } = &self.primary;
        let can_store = |replica: ReplicaIndex| {
            acked_heartbeat[replica.index()] > asked.heartbeat
                && durable[replica.index()] >= asked.committed
                && !asked.distrusted.contains(replica)
        };
        quorums.is_replication_quorum(ReplicaSet::of(|it| it == self.me || can_store(it)))
    }

    /// Stops counting on `replica` for a removal, because it is about to give up its identity. The
    /// operator repeats the request, and the other replicas may still be enough then.
    pub(super) fn void_confirmation_of_removal(&mut self, replica: ReplicaIndex) {
        if let Some(asked) = &mut self.primary.removal_asked
            && !asked.distrusted.contains(replica)
        {
            asked.distrusted.insert(replica);
            self.primary.removing = None;
        }
    }

    /// Whether the log names `replica` as removed, with this disk.
    pub(super) fn was_removed(&self, replica: ReplicaIndex, disk: DiskId) -> bool {
        let head = self.journal.head();
        head.excludes(replica) && head.names(replica, disk)
    }

    /// Tells a replica that it was removed. It may be in a later view, where it can't learn this
    /// from the log.
    pub(super) fn tell_removed(&self, removed: ReplicaIndex, effects: &mut Effects) {
        let committed = self.journal.header(self.commit_max.min(self.journal.op()));
        if let Some(header) = committed.filter(|header| header.excludes(removed)) {
            self.send(removed, Command::Joined(Arc::new(*header)), effects);
        }
    }

    /// Whether a replica is being added or removed. Requests wait meanwhile.
    pub(super) fn is_adding_or_removing(&self) -> bool {
        let head = self.journal.head();
        let is_adding =
            self.primary.joining.is_some_and(|(replica, _)| head.removed.contains(replica));
        head.changes_members() || is_adding || self.primary.removing.is_some()
    }

    /// Prepares the next entry that has no request. The last such entry must be committed.
    pub(super) fn prepare_members(&mut self, effects: &mut Effects) {
        let mut uncommitted = self.commit_max.next().get()..=self.journal.op().get();
        let changes_members = |op| {
            let header = self.journal.header(OpNumber::new(op));
            header.is_none_or(|header| header.operation == Operation::Reconfigure)
        };
        let must_wait = self.is_adding_or_removing() && !self.primary.pipeline.is_empty();
        if !self.has_room_in_pipeline() || must_wait || uncommitted.any(changes_members) {
            return;
        }
        let mut header = self.empty_header(Operation::Reconfigure);
        if self.journal.head().changes_members() {
            self.prepare_entry(header, &[], effects);
            // From now on, a new member may be needed. It has not replied to a heartbeat yet.
            self.expect_replies_after(Duration::ZERO);
            return;
        }
        header.epoch += 1;
        let joining = self.primary.joining.take();
        if let Some((replica, disk)) = joining {
            header.disks[replica.index()] = disk;
            header.removed.remove(replica);
            // A removal that waits was confirmed by other members. The operator repeats it.
            (self.primary.removing, self.primary.removal_asked) = (None, None);
        } else if let Some(replica) = self.primary.removing.take() {
            header.removed.insert(replica);
        }
        self.prepare_entry(header, &[], effects);
        if let Some((replica, _)) = joining {
            self.primary.checkpoints[replica.index()] = OpNumber::ZERO;
            self.comparison.forget(replica);
        }
    }

    /// Learns from a committed header whether the disk of this replica is a member.
    pub(super) fn learn_membership(&mut self, committed: &Header, effects: &mut Effects) {
        let named = committed.disks[self.me.index()];
        let own = self.superblock_newest();
        let is_later = committed.op > own.joined;
        let is_initial = named.is_none() && !own.is_joining && is_later;
        let has_joined = matches!(self.standing, Standing::Accepted | Standing::Member);
        if has_joined && is_later && !committed.names(self.me, own.disk) {
            self.halt(Halt::Replaced, effects);
        } else if (named == own.disk || is_initial) && committed.excludes(self.me) {
            self.halt(Halt::Removed, effects);
        } else if named == own.disk && own.is_joining {
            let joined = committed.op;
            self.change_standing(Change::Named);
            self.write_version(
                |version| (version.is_joining, version.joined) = (false, joined),
                effects,
            );
            effects.event(Event::Joined { op: joined });
        }
    }

    /// The next view that a member leads.
    pub(super) fn view_after(&self, view: ViewNumber) -> ViewNumber {
        let members = self.configuration.quorums_after(self.journal.head()).members();
        let mut next = view.next();
        while members.count() > 0 && !members.contains(self.configuration.primary(next)) {
            next = next.next();
        }
        next
    }
}
