//! The operator of a cluster whose replicas distrust their disks. The operator knows which disks
//! are old copies. When the faults stop, the others start with trust if the cluster needs them.

use protosim_engine::engine::NodeIndex;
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
    /// trust.
    pub(super) fn vouch_for_disks(&mut self) {
        let cluster = &self.driver.scenario.cluster;
        if cluster.distrust.is_none() {
            return;
        }
        self.trust_good_disks();
        // A replica that is about to be removed may stop before the others have voted with it.
        let stays = |node: &NodeIndex| !self.is_joining(*node) && !self.is_leaving(*node);
        if self.can_make_progress(NodeIndex::first(cluster.replicas).filter(stays).collect()) {
            return;
        }
        for replica in self.driver.scenario.cluster.configuration().replicas() {
            let checkers = self.monitor().checkers();
            if checkers.is_distrusted(replica) && !checkers.has_old_disk(replica) {
                self.driver.world.crash(node_of(replica));
                self.driver.waive("recovery without an operator: too few replicas had a vote");
            }
        }
    }
}
