//! The facts that are certain about a run. They follow from packets, disk bytes, replies and calls
//! of the service, never from the events that replicas report.
//!
//! The cost of an observation does not depend on the length of the run. Memory grows with the log,
//! unless old operations are pruned: see [`GroundTruth::prune`].

mod checkpoint_zone;
mod clients;
mod disk;
mod log;
mod phase;

pub(super) use clients::{Clients, ExpectedReply, Waiting, sessions_checksum};
pub(super) use disk::{Disk, EntryId, SuperblockState, body_in, entry_in};
pub(super) use log::{
    Claim, Committed, Effect, Evidence, Execution, ExpectedCheckpoint, Log, RequestFacts, describe,
};
pub(super) use phase::Phase;

use vsr_core::checksum::Checksum;
use vsr_core::configuration::Configuration;
use vsr_core::header::{Disks, Header};
use vsr_core::number::{ClusterId, DiskId, OpNumber, ReplicaIndex, ViewNumber};
use vsr_core::quorum::{Quorums, ReplicaSet};

use super::Finding;
use super::property::Property;
use crate::cluster::bootstrap;
use protosim_engine::engine::time::Time;
use protosim_engine::run::{Description, Part};

/// Everything that is certain about a cluster.
#[derive(Debug)]
pub(super) struct GroundTruth {
    pub(super) configuration: Configuration,
    /// The root of the log in the newest view that any disk has, and this view. Only an empty log
    /// may get another root.
    pub(super) root: (Header, ViewNumber),
    /// The header of the last committed entry that changed the members.
    pub(super) members: Header,
    /// The time of the current observation.
    pub(super) now: Time,
    /// When all replicas were last down at once.
    pub(super) all_down_at: Option<Time>,
    pub(super) log: Log,
    pub(super) replicas: Vec<ReplicaFacts>,
    pub(super) clients: Clients,
    /// The phase without faults, if one has begun.
    pub(super) phase: Option<Phase>,
    /// The replicas that do not trust their disks when they restart.
    pub(super) distrusted: ReplicaSet,
    /// Whether faults may destroy all copies of an entry.
    pub(super) is_beyond_budget: bool,
    /// Whether nothing disturbs the replicas until the faults stop.
    pub(super) is_undisturbed: bool,
    /// How many operations before the oldest checkpoint are kept at least; `None` keeps all.
    pub(super) kept_ops: Option<u64>,
}

/// Everything that is certain about one replica.
#[derive(Debug, Default)]
pub(super) struct ReplicaFacts {
    pub(super) disk: Disk,
    /// The disk before, until the cluster has accepted the new one. Its acknowledgements and
    /// promises still count, and those of the new disk do not.
    lost_disk: Option<Box<Disk>>,
    /// The identity of the disk, if it is an old copy of one that took part.
    old_copy: DiskId,
    /// The identities of the disks on which the replica has restarted.
    pub(super) started_disks: Vec<DiskId>,
    /// The newest checkpoint that was ever intact on any disk of the replica.
    checkpoint_max: OpNumber,
    /// How many operations this incarnation has applied to its service, those in its checkpoint
    /// included.
    pub(super) applied: usize,
    /// The last entry that any incarnation has acknowledged in the newest view.
    pub(super) acknowledged: Option<Acknowledged>,
    pub(super) is_up: bool,
    /// Whether this incarnation does not trust its disk, and has not asked to join yet.
    pub(super) is_distrusted: bool,
    pub(super) booted_at: Time,
    /// How many writes are in flight.
    pub(super) writes_in_flight: u32,
    /// Where the replica's state is wrong, if a fault has ever changed it outside the log.
    pub(super) wrong_state: Option<WrongIn>,
    /// Whether this incarnation has sent anything.
    pub(super) has_sent: bool,
    /// The view of the last message that shows normal status, in this incarnation and phase.
    pub(super) normal_view: Option<ViewNumber>,
}

/// An entry that a replica has acknowledged, and with it all entries before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Acknowledged {
    pub(super) view: ViewNumber,
    pub(super) op: OpNumber,
    pub(super) checksum: Checksum,
}

/// The place of a wrong state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WrongIn {
    /// Only in memory, if at all.
    Memory,
    /// In the newest checkpoint too.
    Checkpoint,
}

impl ReplicaFacts {
    /// Whether the replica has an old copy of this disk.
    pub(super) fn is_outdated(&self, disk: DiskId) -> bool {
        !disk.is_none() && disk == self.old_copy
    }

    /// The newest checkpoint that was ever intact here. Slots may be reused because of it, even if
    /// the disk is lost afterwards.
    pub(super) fn checkpoint_max(&self) -> OpNumber {
        self.checkpoint_max.max(self.disk.checkpoint_max())
    }
}

impl GroundTruth {
    pub(super) fn new(configuration: &Configuration) -> Self {
        let replica = |_| ReplicaFacts {
            disk: Disk::new(configuration),
            is_up: true,
            ..ReplicaFacts::default()
        };
        Self {
            configuration: *configuration,
            root: (bootstrap::root(), ViewNumber::ZERO),
            members: bootstrap::root(),
            now: Time::ZERO,
            all_down_at: None,
            log: Log::new(configuration),
            replicas: configuration.replicas().map(replica).collect(),
            clients: Clients::default(),
            phase: None,
            distrusted: ReplicaSet::EMPTY,
            is_beyond_budget: false,
            is_undisturbed: false,
            kept_ops: None,
        }
    }

    /// Drops the oldest operations of a long run.
    ///
    /// No replica needs an operation that lies more than two lengths of the log before the oldest
    /// checkpoint that any replica may restart from. Only the last reply to each client may still
    /// be resent. A replica that is down or isolated delays pruning. A replica without a superblock
    /// does not, because it takes part in nothing.
    pub(super) fn prune(&mut self) {
        let Some(kept) = self.kept_ops else { return };
        let oldest = |replica: &ReplicaFacts| {
            let disk = &replica.disk;
            (disk.superblock().sequence > 0).then(|| disk.restart_checkpoints().into_iter().min())
        };
        let oldest = self.replicas.iter().filter_map(oldest).flatten().min().unwrap_or_default();
        let margin = kept.max(2 * u64::from(self.configuration.slots));
        let end = oldest.get().saturating_sub(margin).min(self.log.commit().get());
        while self.log.first_op().get() < end {
            self.clients.keep_replies(&self.log.prune_first());
        }
    }

    pub(super) fn replica(&self, replica: ReplicaIndex) -> &ReplicaFacts {
        &self.replicas[replica.index()]
    }

    pub(super) fn replica_mut(&mut self, replica: ReplicaIndex) -> &mut ReplicaFacts {
        &mut self.replicas[replica.index()]
    }

    /// The newest superblock that `replica` knows.
    pub(super) fn superblock(&self, replica: ReplicaIndex) -> &SuperblockState {
        self.replica(replica).disk.superblock()
    }

    /// Replaces the disk of a replica.
    pub(super) fn replace_disk(&mut self, replica: ReplicaIndex) {
        let before = std::mem::take(self.replica_mut(replica));
        *self.replica_mut(replica) = ReplicaFacts {
            disk: Disk::new(&self.configuration),
            checkpoint_max: before.checkpoint_max(),
            lost_disk: before.lost_disk.or_else(|| Some(Box::new(before.disk))),
            started_disks: before.started_disks,
            ..ReplicaFacts::default()
        };
    }

    /// Records that the new disk of a replica has its first content, which may be an old copy.
    pub(super) fn disk_filled(&mut self, replica: ReplicaIndex) {
        let SuperblockState { disk, sequence, .. } = *self.superblock(replica);
        let known = self.replica_mut(replica);
        // A copy may be from before the first start of its disk, which may have taken another
        // identity since.
        let is_first = bootstrap::FIRST_DISKS[replica.index()] == disk;
        if sequence > 1 || is_first || known.started_disks.contains(&disk) {
            known.old_copy = disk;
        }
    }

    /// Records the root that `replica` has written to its superblock.
    pub(super) fn record_root(&mut self, replica: ReplicaIndex) {
        let disk = &self.replicas[replica.index()].disk;
        let SuperblockState { log_view, is_new, .. } = *disk.superblock();
        if let Some(root) = disk.root()
            && !is_new
            && log_view >= self.root.1
            && self.log.newest().1 == OpNumber::ZERO
            && self.log.commit() == OpNumber::ZERO
        {
            (self.root, self.members) = ((*root, log_view), *root);
        }
    }

    /// Records that the log names these disks. Returns whether one of them is new.
    pub(super) fn accept_disks(&mut self, disks: &Disks) -> bool {
        let mut is_new = false;
        for (replica, disk) in self.replicas.iter_mut().zip(disks) {
            if replica.disk.superblock().disk == *disk && !replica.is_outdated(*disk) {
                is_new |= replica.lost_disk.take().is_some();
            }
        }
        is_new
    }

    /// Whether this is the identity of another cluster.
    pub(super) fn is_foreign(&self, cluster: ClusterId) -> bool {
        !cluster.is_none() && cluster != self.members.cluster
    }

    /// Whether `replica` does not vote, because the log does not name its disk, or because it does
    /// not know yet that the log does. A replica with a removed disk does not join: it halts.
    pub(super) fn is_joining(&self, replica: ReplicaIndex) -> bool {
        let SuperblockState { disk, is_joining, .. } = *self.superblock(replica);
        let known = self.replica(replica);
        let needs_identity = known.is_distrusted || known.is_outdated(disk);
        is_joining
            || !disk.is_none() && !self.members.names(replica, disk)
            || needs_identity && !self.members.excludes(replica)
    }

    /// The disk whose acknowledgements and promises count for `replica`.
    pub(super) fn voting_disk(&self, replica: ReplicaIndex) -> &Disk {
        let known = self.replica(replica);
        known.lost_disk.as_deref().unwrap_or(&known.disk)
    }

    /// How many disks hold the entry intact, or in a checkpoint.
    pub(super) fn intact_copies(&self, entry: &EntryId) -> u8 {
        let copies = self.replicas.iter().filter(|replica| replica.disk.is_intact(entry));
        u8::try_from(copies.count()).expect("a cluster has at most seven replicas")
    }

    /// The replicas whose disks hold the entry or held it until it was corrupted. They must not
    /// send a nack for it.
    pub(super) fn bound_to(&self, entry: &EntryId) -> ReplicaSet {
        self.those(|replica| self.voting_disk(replica).is_bound_to(entry))
    }

    /// The replicas that `fits` accepts.
    pub(super) fn those(&self, fits: impl Fn(ReplicaIndex) -> bool) -> ReplicaSet {
        let count = self.configuration.replica_count;
        ReplicaSet::of(|replica| replica.get() < count && fits(replica))
    }

    /// The quorums among the current members.
    pub(super) fn quorums(&self) -> Quorums {
        self.configuration.quorums_after(&self.members)
    }

    /// Describes the disks that hold the entry.
    pub(super) fn copies_text(&self, entry: &EntryId) -> String {
        let named = |replica: ReplicaIndex| {
            let disk = self.voting_disk(replica);
            let corrupt = if disk.is_intact(entry) { "" } else { " (corrupt)" };
            disk.is_bound_to(entry).then(|| format!("{replica}{corrupt}"))
        };
        let names: Vec<String> = self.configuration.replicas().filter_map(named).collect();
        if names.is_empty() { "none".to_owned() } else { names.join(", ") }
    }

    /// Formats an entry for a report, by its checksum.
    pub(super) fn entry_text(&self, op: OpNumber, checksum: Checksum) -> String {
        let header = self.log.get(op).and_then(|known| known.header(checksum));
        header.map_or_else(|| format!("an unknown entry with checksum {checksum}"), describe)
    }

    /// Describes the first evidence of a commit.
    pub(super) fn committed_text(&self, op: OpNumber, committed: &Committed) -> String {
        let Committed { checksum, claim: Claim { view, by, evidence, .. }, at } = committed;
        let entry = self.entry_text(op, *checksum);
        format!("{by} committed {op} in {view} (evidence: {evidence} at {at}): {entry}")
    }

    /// The entry at `op` in the log of `replica`, as far as the replica can know.
    pub(super) fn entry_of(&self, replica: ReplicaIndex, op: OpNumber) -> Option<EntryId> {
        self.replica(replica).disk.known_entry(op).filter(|entry| entry.op == op)
    }

    /// The header of a committed operation, if it is still known.
    pub(super) fn committed_header(&self, op: OpNumber) -> Option<&Header> {
        self.log.get(op)?.committed_header()
    }

    /// A violation of `property`.
    ///
    /// `place` names the kind of observation, without numbers. `evidence` shows both sides of the
    /// contradiction.
    #[cold]
    #[inline(never)]
    pub(super) fn finding(&self, property: &Property, place: &str, evidence: &str) -> Box<Finding> {
        Box::new(Finding {
            kind: property.kind,
            property: property.name,
            test: None,
            place: place.to_owned(),
            message: Description::new(property.violation).with(Part::preformatted(evidence)),
            at: self.now,
        })
    }
}
