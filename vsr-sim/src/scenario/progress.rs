//! Decides which replicas must make progress after the faults have stopped.
//!
//! There is one rule: **replicas must make progress if a view change among them can succeed.** That
//! takes a quorum of votes, and disks from which the voters can recover the log.
//!
//! A run heals a random quorum, and adds replicas until the rule holds. If it does not even hold
//! for all of them, the run checks only safety from then on, and says why. But only faults that may
//! be fatal excuse a cluster. Otherwise the replicas have done the damage, and the run fails.

use vsr_core::header::{HEADER_SIZE, Header};
use vsr_core::io::{Halt, Status, Zone};
use vsr_core::number::ReplicaIndex;
use vsr_core::quorum::ReplicaSet;

use super::phases::Run;
use crate::checkers::LogEnd;
use crate::cluster::budget::{Budget, SLOTS_PER_HEADER_SECTOR};
use crate::cluster::node::{node_of, replica_at};
use crate::cluster::replica::{ReplicaNode, zone_of};
use protosim_disk::SECTOR_SIZE;
use protosim_engine::engine::{NodeIndex, NodeSet, Span};
use protosim_engine::run::Ended;

/// How long a cluster that may be stuck runs without faults, in view change timeouts.
const WATCHED_TIMEOUTS: u64 = 12;

/// More operations than the clients of a run request after the faults have stopped.
const OPERATIONS_AFTER_FAULTS: u64 = 500;

/// Why no view change can succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Obstacle {
    TooFewVotes,
    DataLost,
}

impl Run<'_> {
    /// Whether `replicas` must make progress without the others.
    pub(super) fn can_make_progress(&self, replicas: NodeSet) -> bool {
        self.obstacle(replicas).is_none()
    }

    /// Why the healed core cannot make progress, if the faults of the scenario can explain that.
    pub(super) fn excuse(&self) -> Option<Obstacle> {
        self.obstacle(self.core).filter(|obstacle| self.may_cause(*obstacle))
    }

    /// Whether the faults of the scenario are severe enough for this obstacle.
    pub(super) fn may_cause(&self, obstacle: Obstacle) -> bool {
        let scenario = self.driver.scenario;
        if !scenario.budget.is_within() {
            return true;
        }
        if scenario.cluster.distrust.is_none() {
            return false;
        }
        // A disk that waits to be accepted is missing in addition to what the budget allows.
        let is_waiting = |replica| !self.is_out(node_of(replica)) && !self.can_vote(replica);
        match obstacle {
            Obstacle::TooFewVotes => true,
            Obstacle::DataLost => {
                scenario.budget != Budget::Nothing
                    && scenario.cluster.configuration().replicas().any(is_waiting)
            }
        }
    }

    /// Runs until the core has read its disks. Only then does a replica know where its log ends.
    pub(super) fn wait_for_starting_replicas(&mut self) -> Result<(), Ended> {
        let is_starting = |run: &Self, node| {
            let replica = run.replica(node).map(ReplicaNode::replica);
            !run.is_out(node) && replica.is_none_or(|it| it.status() == Status::Recovering)
        };
        let end = self.requests_end().plus(self.watched_time());
        while self.core.iter().any(|node| is_starting(self, node)) && self.driver.world.now() < end
        {
            self.look_on()?;
        }
        Ok(())
    }

    fn watched_time(&self) -> Span {
        self.driver.scenario.cluster.timeouts.abandon_view_change.times(WATCHED_TIMEOUTS)
    }

    fn obstacle(&self, replicas: NodeSet) -> Option<Obstacle> {
        let voters =
            ReplicaSet::of(|replica| replicas.contains(node_of(replica)) && self.can_vote(replica));
        if !self.driver.scenario.cluster.configuration().quorums().is_view_change_quorum(voters) {
            return Some(Obstacle::TooFewVotes);
        }
        (!self.can_recover_log(voters)).then_some(Obstacle::DataLost)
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

    /// Whether the vote of `replica` counts, or will count without a decision of a quorum.
    fn can_vote(&self, replica: ReplicaIndex) -> bool {
        !self.is_out(node_of(replica))
            && self.monitor().checkers().has_named_disk(replica)
            && self.can_learn_of_join(replica)
    }

    /// Whether `replica` knows that its disk is accepted, or another replica can tell it. A restart
    /// forgets which of the last entries are committed, and only a quorum can find that out again.
    fn can_learn_of_join(&self, replica: ReplicaIndex) -> bool {
        let checkers = self.monitor().checkers();
        let Some(disk) = checkers.unconfirmed_disk(replica) else { return true };
        self.driver.scenario.cluster.configuration().replicas().any(|other| {
            // The proof on a lost disk is of no use.
            if self.is_out(node_of(other)) {
                return false;
            }
            let running = self.replica(node_of(other));
            checkers.proves_members(other)
                || running.is_some_and(|running| running.replica().member(replica) == Some(disk))
        })
    }

    /// Whether `replicas` can recover or discard each entry of the log.
    fn can_recover_log(&self, replicas: ReplicaSet) -> bool {
        let configuration = self.driver.scenario.cluster.configuration();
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

    /// Continues a run in which the cluster may stop. It must not return wrong results.
    pub(super) fn run_without_progress(&mut self, obstacle: Obstacle) -> Result<(), Ended> {
        self.driver.waive(match obstacle {
            Obstacle::TooFewVotes => "progress: too many disks were lost",
            Obstacle::DataLost => {
                "progress: disk faults have destroyed data that the cluster needs"
            }
        });
        self.must_progress = false;
        let end = self.driver.world.now().plus(self.watched_time());
        while self.driver.world.now() < end {
            self.look_on()?;
        }
        Ok(())
    }
}
