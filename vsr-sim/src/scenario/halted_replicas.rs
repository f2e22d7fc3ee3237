//! Restarts the replicas that have halted, and checks that a fault justifies each halt.

use vsr_core::io::Halt;

use super::phases::Run;
use crate::cluster::node::replica_at;
use protosim_engine::engine::node::Incarnation;
use protosim_engine::run::{Ended, FindingKind};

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
                | Halt::CheckpointIntervalDiffers
                | Halt::Undecodable => false,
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
}
