//! The view and the log view on a disk never decrease, and a replica sends nothing in a view that a
//! restart could forget.

use super::checker::{Checker, Judgement, Sent, SuperblockWritten};
use super::ground_truth::GroundTruth;
use super::property::Property;

const VIEW_MONOTONE: Property = Property::safety(
    "view-monotone",
    "A replica returned to an older view, or used a view before it was durable.",
);

#[derive(Debug, Default)]
pub(super) struct ViewMonotone;

impl Checker for ViewMonotone {
    fn sent(&mut self, facts: &GroundTruth, sent: &Sent) -> Judgement {
        not_durable(facts, sent).or_else(|| not_normal(facts, sent))
    }

    fn superblock_written(
        &mut self,
        facts: &GroundTruth,
        written: &SuperblockWritten<'_>,
    ) -> Judgement {
        // Only versions that all copies held count: a start may miss any other.
        let SuperblockWritten { replica, before, cause } = *written;
        let now = facts.superblock(replica);
        if now.view >= before.view && now.log_view >= before.log_view {
            return None;
        }
        let evidence = format!(
            "the superblock of {replica} named {} with log view {}\nit now names {} with log view {}",
            before.view, before.log_view, now.view, now.log_view,
        );
        Some(facts.finding(&VIEW_MONOTONE, cause, &evidence))
    }
}

/// The view of a message must be on all copies of the sender's superblock.
fn not_durable(facts: &GroundTruth, sent: &Sent) -> Judgement {
    let Sent { from, view, kind, .. } = *sent;
    let established = facts.replica(from).disk.established().view;
    if established >= view {
        return None;
    }
    let newest = facts.superblock(from).view;
    let state = if newest < view {
        format!("its superblock names {newest}")
    } else {
        format!(
            "only some copies of its superblock name {view}; all of them name only {established}"
        )
    };
    let evidence =
        format!("{from} sends a {kind} in {view}\n{state}: a restart could forget the view");
    Some(facts.finding(&VIEW_MONOTONE, kind, &evidence))
}

/// A replica is in normal status only after its superblock names the view as its log view.
fn not_normal(facts: &GroundTruth, sent: &Sent) -> Judgement {
    let Sent { from, view, kind, is_normal } = *sent;
    let superblock = facts.superblock(from);
    // Acknowledgements have a checker of their own.
    if !is_normal || kind == "PrepareOk" || superblock.log_view >= view || superblock.view < view {
        return None;
    }
    let evidence = format!(
        "{from} sends a {kind} in {view}, which only a replica in normal status may do\nits superblock names {} with log view {}",
        superblock.view, superblock.log_view,
    );
    Some(facts.finding(&VIEW_MONOTONE, &format!("{kind} before normal"), &evidence))
}

#[cfg(test)]
mod tests {
    use crate::checkers::observer::DiskBytes;
    use crate::checkers::test_support::TestCluster;
    use crate::checkers::test_support::r;
    use protosim_engine::engine::disk::Resolution;
    use vsr_core::io::Zone;
    use vsr_core::message::Command;

    #[test]
    fn rejects_message_in_a_view_that_is_not_durable() {
        let mut cluster = TestCluster::of(3);
        cluster.send(2, 1, Command::StartViewChange);
        assert_eq!(cluster.found(), Some("view-monotone"));

        let mut cluster = TestCluster::of(3);
        cluster.promise(2, 1, 0);
        cluster.send(2, 1, Command::StartViewChange);
        assert_eq!(cluster.found(), None);
    }

    #[test]
    fn rejects_message_in_a_view_that_only_some_copies_name() {
        let mut cluster = TestCluster::of(3);
        cluster.promise_on(&[0, 1, 2, 3], 2, 1, 0);
        cluster.promise_on(&[0, 1], 2, 2, 0);
        cluster.send(2, 1, Command::StartViewChange);
        assert_eq!(cluster.found(), None);
        cluster.send(2, 2, Command::StartViewChange);
        assert_eq!(cluster.found(), Some("view-monotone"));
    }

    #[test]
    fn rejects_normal_status_before_the_log_is_durable() {
        let mut cluster = TestCluster::of(3);
        let first = std::sync::Arc::clone(&cluster.log[0]);
        cluster.join(1, &[&first]);
        let mut early = TestCluster::of(3);
        for replica in [1, 2] {
            early.promise(replica, 1, 0);
            early.do_view_change(replica, 1, 0, &[&first]);
        }
        early.start_view(1, 1, &[&first], 1);
        assert_eq!(early.found(), Some("view-monotone"));
        cluster.start_view(1, 1, &[&first], 1);
        assert_eq!(cluster.found(), None);
    }

    #[test]
    fn rejects_decreasing_log_view() {
        let mut cluster = TestCluster::of(3);
        cluster.promise(1, 3, 2);
        cluster.promise(1, 3, 3);
        assert_eq!(cluster.found(), None);
        cluster.promise(1, 3, 2);
        assert_eq!(cluster.found(), Some("view-monotone"));
    }

    #[test]
    fn rejects_crash_that_leaves_no_copy_of_the_superblock() {
        let mut cluster = TestCluster::of(3);
        cluster.promise(1, 3, 2);
        let bytes = &[7; 64];
        let found = DiskBytes { replica: r(1), zone: Zone::Superblock, offset: 0, bytes };
        cluster.checkers.crashed(cluster.now, r(1));
        cluster.checkers.write_resolved(
            cluster.now,
            &[],
            &found,
            Resolution::Torn { new: 1, old: 1 },
        );
        assert_eq!(cluster.found(), Some("view-monotone"));
    }
}
