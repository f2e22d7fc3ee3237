//! Handles halted replicas, and selects the replicas that must make progress after the faults have
//! stopped.

use vsr_core::header::{HEADER_SIZE, Header};
use vsr_core::io::{Halt, Status, Zone};
use vsr_core::quorum::ReplicaSet;

use super::phases::Run;
use crate::checkers::LogEnd;
use crate::cluster::budget::SLOTS_PER_HEADER_SECTOR;
use crate::cluster::node::{node_of, replica_at};
use crate::cluster::replica::zone_of;
use protosim_disk::SECTOR_SIZE;
use protosim_engine::engine::node::{Incarnation, NodeIndex, NodeSet};
use protosim_engine::run::Ended;
use protosim_engine::run::FindingKind;

/// How long a cluster beyond its fault budget runs after the faults have stopped, in view change
/// timeouts.
const WATCHED_TIMEOUTS: u64 = 12;

/// More operations than the clients of a run request after the faults have stopped.
const OPERATIONS_AFTER_FAULTS: u64 = 500;

impl Run<'_> {
    /// Restarts halted replicas as a supervisor would, and checks that their disks justify the
    /// halt.
    ///
    /// A replica that halted because of a failed disk or a lack of space is restarted: its disk may
    /// be readable then, or have more space. A replica that has lost its disk stays down.
    pub(super) fn handle_halted(&mut self) -> Result<(), Ended> {
        while let Some((node, halt)) = self.monitor_mut().take_halted() {
            let name = node.number();
            let (health, disk) = (self.monitor().disk_health(), self.driver.world.disk());
            let configuration = &self.driver.scenario.cluster.configuration();
            let is_lost = health.is_lost(node, configuration, disk);
            let is_beyond = !self.driver.scenario.budget.is_within();
            let is_excused = match halt {
                // The next start has more room, if the cluster is being upgraded.
                Halt::OutOfSpace => {
                    let cluster = &self.driver.scenario.cluster;
                    let room = cluster.configuration_after_restart().snapshot_size_max;
                    let is_first = self.driver.world.incarnation(node) == Incarnation::FIRST;
                    if !is_first || room <= cluster.snapshot_size {
                        let words = format!("r{name} has no room for a checkpoint of its state");
                        return Err(Ended::Budget(words));
                    }
                    true
                }
                Halt::DiskFailed => health.has_failed(node),
                Halt::DiskLost => health.cannot_read_superblock(node, configuration, disk),
                // Each replica that may have acknowledged the entry must have lost it.
                Halt::LogLost => {
                    let damaged = health.damaged_log().count();
                    is_beyond && damaged >= configuration.quorums().replication().into()
                }
                Halt::LogDamaged => is_beyond && health.damaged_log().contains(node),
                Halt::CheckpointDamaged => is_beyond && health.damaged_checkpoint().contains(node),
                Halt::Removed => replica_at(configuration, node)
                    .is_some_and(|replica| self.monitor().checkers().is_removed(replica)),
                Halt::Diverged => self.has_wrong_checkpoint(node),
                Halt::WrongDisk
                | Halt::Replaced
                | Halt::UnknownDisk
                | Halt::Forked
                | Halt::OtherFormat
                | Halt::ReplicaCountDiffers
                | Halt::SlotsDiffer
                | Halt::BodySizeDiffers
                | Halt::PipelineDiffers
                | Halt::CheckpointIntervalDiffers => false,
                _ => unreachable!("Clippy demands an arm for each variant"),
            };
            if !is_excused {
                let words = format!("r{name} halted ({halt:?}), but no fault justifies that");
                return self.broken(FindingKind::Safety, "halt", words);
            }
            if halt == Halt::Removed {
                self.core.remove(node);
            }
            let may_recover = matches!(halt, Halt::DiskFailed | Halt::DiskLost | Halt::OutOfSpace);
            if may_recover && !is_lost {
                self.driver.world.crash(node);
                let timeout = self.driver.scenario.cluster.timeouts.suspect_primary;
                self.pending_restarts.push((self.driver.world.now().plus(timeout), node));
            }
        }
        if self.is_healed {
            self.trust_good_disks();
        }
        self.restart_due();
        Ok(())
    }

    /// Restarts replicas whose delay after a halt has passed, unless a fault has restarted them or
    /// keeps them down.
    fn restart_due(&mut self) {
        let now = self.driver.world.now();
        for (_, node) in self.pending_restarts.extract_if(.., |(time, _)| *time <= now) {
            if !self.driver.progress.injector.is_kept_down(node) {
                self.driver.world.restart(node);
            }
        }
    }

    /// The replicas that must make progress: the first `size` ones in `order`, and as many more as
    /// it takes to repair their corrupt entries or to prove that these were never committed.
    ///
    /// A replica that is joining or leaving the cluster does not count. If it is healed with the
    /// others, it must finish joining. It is needed if there are not enough others, and otherwise
    /// `heals_learners` decides.
    pub(super) fn core_of(
        &self,
        order: &[NodeIndex],
        size: usize,
        heals_learners: bool,
    ) -> NodeSet {
        let whole = order.iter().copied().filter(|node| !self.is_out(*node));
        let (learners, members): (Vec<_>, Vec<_>) =
            whole.partition(|node| self.is_joining(*node) || self.is_leaving(*node));
        let mut core: NodeSet = members.iter().take(size).copied().collect();
        for node in members.iter().skip(size) {
            if self.can_make_progress(core) {
                break;
            }
            core.insert(*node);
        }
        let is_enough = members.len() >= size && self.can_make_progress(core);
        if heals_learners || !is_enough { core.union(learners.into_iter().collect()) } else { core }
    }

    /// Whether an operator removes the replica now, or may do so in the next phases.
    pub(super) fn is_leaving(&self, node: NodeIndex) -> bool {
        let cluster = &self.driver.scenario.cluster;
        let checkers = self.monitor().checkers();
        let soon = checkers.committed().plus(OPERATIONS_AFTER_FAULTS);
        let mut due = cluster.removal.into_iter().flat_map(|removal| removal.due(soon));
        replica_at(&cluster.configuration(), node)
            .is_some_and(|replica| checkers.has_first_disk(replica) && due.any(|it| it == replica))
    }

    /// Whether the replica has a new disk and does not vote yet.
    pub(super) fn is_joining(&self, node: NodeIndex) -> bool {
        let configuration = self.driver.scenario.cluster.configuration();
        let checkers = self.monitor().checkers();
        replica_at(&configuration, node).is_some_and(|replica| checkers.is_joining(replica))
    }

    /// Whether the newest checkpoint of the replica has a wrong state.
    pub(super) fn has_wrong_checkpoint(&self, node: NodeIndex) -> bool {
        let configuration = self.driver.scenario.cluster.configuration();
        let checkers = self.monitor().checkers();
        replica_at(&configuration, node).is_some_and(|it| checkers.has_wrong_checkpoint(it))
    }

    /// Whether the replica cannot take part: it was removed or is foreign, its memory is faulty, it
    /// has halted because of damaged data, or its disk was lost and not replaced.
    pub(super) fn is_out(&self, node: NodeIndex) -> bool {
        let takes_part = self.replica(node).is_some_and(|replica| {
            let replica = replica.replica();
            replica.halted().is_none() && replica.status() != Status::Recovering
        });
        let configuration = self.driver.scenario.cluster.configuration();
        let checkers = self.monitor().checkers();
        let was_removed = replica_at(&configuration, node)
            .is_some_and(|replica| checkers.is_removed(replica) && !checkers.is_joining(replica));
        let wrong_state = self.driver.scenario.cluster.wrong_state;
        // `handle_halted` has checked that the faults justify these halts.
        let halt = self.replica(node).and_then(|replica| replica.replica().halted());
        was_removed
            || matches!(halt, Some(Halt::LogLost | Halt::LogDamaged | Halt::CheckpointDamaged))
            || self.driver.scenario.cluster.foreign == Some(node.number())
            || wrong_state.is_some_and(|wrong| wrong.replica == node.number())
            || !takes_part
                && self.monitor().disk_health().is_lost(
                    node,
                    &configuration,
                    self.driver.world.disk(),
                )
    }

    pub(super) fn can_make_progress(&self, core: NodeSet) -> bool {
        let configuration = self.driver.scenario.cluster.configuration();
        let replicas = ReplicaSet::of(|replica| core.contains(node_of(replica)));
        let (disk, slots) = (self.driver.world.disk(), u64::from(configuration.slots));
        let log_end = |replica| {
            let node = node_of(replica);
            let replica = self.replica(node)?.replica();
            let head = match replica.status() {
                Status::ViewChange => replica.op(),
                // A view change may begin before the writes of later entries are complete.
                Status::Normal => replica.durable(),
                Status::Recovering => return None,
            };
            // A replica may doubt the end of its log only if a fault has damaged that log.
            let is_damaged = self.monitor().disk_health().damaged_log().contains(node);
            let is_hidden = is_damaged && replica.reach() > replica.op();
            Some(LogEnd { head, reach: if is_hidden { replica.reach() } else { head } })
        };
        self.monitor().checkers().is_recoverable(replicas, log_end, |replica, slot| {
            let (node, zone) = (node_of(replica), zone_of(Zone::Headers));
            let sector = slot / SLOTS_PER_HEADER_SECTOR * SECTOR_SIZE as u64;
            // A replica that could not read a sector of headers marks them as unknown on disk.
            let mut bytes = [0; HEADER_SIZE];
            disk.read(node, zone, slot * HEADER_SIZE as u64, &mut bytes);
            let is_known = bytes == [0; HEADER_SIZE]
                || Header::decode(&bytes).is_some_and(|header| header.op.get() % slots == slot);
            !is_known || disk.is_corrupt(node, zone, sector, SECTOR_SIZE)
        })
    }

    /// Why the disk faults of this run excuse the core from making progress, if they do.
    pub(super) fn fatal_damage(&self) -> Option<&'static str> {
        // A budget promises that the cluster survives. The oracle must not excuse a replica that
        // has destroyed more than the faults did.
        if self.driver.scenario.budget.is_within() {
            return None;
        }
        let configuration = self.driver.scenario.cluster.configuration();
        let quorums = configuration.quorums();
        // A replica with a new disk has lost its promises. Its empty log proves nothing, and only a
        // quorum of the others can accept it.
        let voters = self.core_replicas().iter().filter(|replica| self.can_vote(*replica));
        let voters: NodeSet = voters.map(node_of).collect();
        if voters.count() < quorums.view_change().max(quorums.replication()).into() {
            return Some("progress: too many disks were lost");
        }
        if !self.can_make_progress(voters) {
            return Some("progress: disk faults have destroyed data that the cluster needs");
        }
        None
    }

    /// Continues a run in which the cluster may stop. It must not return wrong results.
    pub(super) fn run_without_progress(&mut self, why: &'static str) -> Result<(), Ended> {
        self.driver.waive(why);
        self.must_progress = false;
        let most =
            self.driver.scenario.cluster.timeouts.abandon_view_change.times(WATCHED_TIMEOUTS);
        let end = self.driver.world.now().plus(most);
        while self.driver.world.now() < end {
            self.look_on()?;
        }
        Ok(())
    }
}
