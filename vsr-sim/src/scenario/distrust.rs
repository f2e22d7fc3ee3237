//! The operator of a cluster whose replicas distrust their disks. The operator knows which disks
//! are old copies. When the faults stop, the others start with trust if the cluster needs them.

use protosim_engine::engine::NodeSet;
use vsr_core::number::ReplicaIndex;
use vsr_core::quorum::ReplicaSet;

use super::phases::Run;
use crate::cluster::node::node_of;

impl Run<'_> {
    /// From now on, only old copies start with distrust.
    pub(super) fn trust_good_disks(&mut self) {
        let checkers = self.monitor().checkers();
        let distrusted = self.driver.world.blueprint().distrusted;
        let old = ReplicaSet::of(|it| distrusted.contains(it) && checkers.has_old_disk(it));
        self.driver.world.blueprint_mut().distrusted = old;
        self.monitor_mut().checkers_mut().distrust(old);
    }

    /// Stops the replicas that wait in vain for a quorum of others, so that they start again with
    /// trust. Returns false if that is not enough: too many have given up their identities.
    pub(super) fn vouch_for_disks(&mut self) -> bool {
        if self.driver.scenario.cluster.distrust.is_none() {
            return true;
        }
        self.trust_good_disks();
        if self.are_enough(|replica| !self.is_joining(node_of(replica))) {
            return true;
        }
        for replica in self.driver.scenario.cluster.configuration().replicas() {
            let checkers = self.monitor().checkers();
            if checkers.is_distrusted(replica) && !checkers.has_old_disk(replica) {
                self.driver.world.crash(node_of(replica));
                self.driver.waive("recovery without an operator: too few replicas had a vote");
            }
        }
        self.are_enough(|replica| self.can_vote(replica))
    }

    /// Whether the vote of `replica` counts, or will count without a decision of a quorum.
    pub(super) fn can_vote(&self, replica: ReplicaIndex) -> bool {
        self.monitor().checkers().has_named_disk(replica) && self.can_learn_of_join(replica)
    }

    /// Whether `replica` knows that its disk is accepted, or another replica can tell it. A restart
    /// forgets which of the last entries are committed, and only a quorum can find that out again.
    fn can_learn_of_join(&self, replica: ReplicaIndex) -> bool {
        let checkers = self.monitor().checkers();
        let Some(disk) = checkers.unconfirmed_disk(replica) else { return true };
        self.driver.scenario.cluster.configuration().replicas().any(|other| {
            let running = self.replica(node_of(other));
            checkers.proves_members(other)
                || running.is_some_and(|running| running.replica().member(replica) == Some(disk))
        })
    }

    /// Whether the replicas that `fits` accepts can serve clients.
    fn are_enough(&self, fits: impl Fn(ReplicaIndex) -> bool) -> bool {
        let configuration = self.driver.scenario.cluster.configuration();
        let nodes = configuration.replicas().filter(|replica| fits(*replica)).map(node_of);
        let nodes: NodeSet = nodes.filter(|node| !self.is_out(*node)).collect();
        nodes.count() >= configuration.quorums().view_change().into()
            && self.can_make_progress(nodes)
    }
}
