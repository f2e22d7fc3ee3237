//! A replica does not overwrite the checkpoint that its superblock names.
//!
//! A crash would leave it without a checkpoint. That needs a crash before the next superblock, so
//! the checker looks at each write instead.

use super::checker::{Checker, CheckpointWritten, Judgement};
use super::ground_truth::GroundTruth;
use super::property::Property;

const CHECKPOINT_KEPT: Property =
    Property::safety("checkpoint-kept", "A replica overwrote its only checkpoint.");

#[derive(Debug, Default)]
pub(super) struct CheckpointKept;

impl Checker for CheckpointKept {
    fn checkpoint_written(
        &mut self,
        facts: &GroundTruth,
        written: &CheckpointWritten<'_>,
    ) -> Judgement {
        let CheckpointWritten { replica, offset, bytes } = *written;
        let disk = &facts.replica(replica).disk;
        disk.changes_checkpoint(offset, bytes).then(|| {
            let evidence = format!(
                "{replica} writes {} bytes at {offset} of its checkpoints\nits superblock names the \
                 checkpoint of {}, which has other bytes there",
                bytes.len(),
                disk.superblock().checkpoint_op(),
            );
            facts.finding(&CHECKPOINT_KEPT, "write", &evidence)
        })
    }
}

#[cfg(test)]
mod tests {
    use vsr_core::io::Zone;

    use crate::checkers::test_support::TestCluster;

    #[test]
    fn rejects_only_writes_that_change_the_named_checkpoint() {
        let (mut cluster, taken) = TestCluster::at_checkpoint();
        cluster.store_checkpoint(0, &taken);
        cluster.write(0, Zone::Snapshots, 4_096, b"the next one");
        cluster.write(0, Zone::Snapshots, 0, taken.index());
        assert_eq!(cluster.found(), None);
        cluster.write(0, Zone::Snapshots, 0, b"the next one");
        assert_eq!(cluster.found(), Some("checkpoint-kept"));
    }
}
