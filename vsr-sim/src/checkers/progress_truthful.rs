//! A replica states the end of its log truthfully.
//!
//! Others hand over views, remove members and give up entries because of it. The harm
//! of a wrong number needs further faults, so the number itself is checked.

use vsr_core::message::{Command, Message};
use vsr_core::number::OpNumber;

use super::checker::{Checker, Judgement};
use super::ground_truth::GroundTruth;
use super::property::Property;
use crate::cluster::packet;

const PROGRESS_TRUTHFUL: Property =
    Property::safety("progress-truthful", "A replica misstates the end of its log.");

#[derive(Debug, Default)]
pub(super) struct ProgressTruthful;

impl Checker for ProgressTruthful {
    fn message_sent(&mut self, facts: &GroundTruth, message: &Message) -> Judgement {
        let Message { from, view, ref command, .. } = *message;
        let known = facts.replica(from);
        let log = |op: OpNumber| {
            let end = known.disk.prefix();
            (op > end).then(|| format!("a log up to {op}\nthe log on its disk ends at {end}"))
        };
        let wrong = if let Command::CommitOk(ok) = command {
            log(ok.op)
        } else if let Command::Join(join) = command {
            log(join.op)
        } else if let Command::DoViewChange(promise) = command {
            // The disk may have later entries, which were cut off or belong to another log.
            let superblock = known.disk.superblock();
            let promised = superblock.op.max(superblock.checkpoint_op());
            let is_longer = promised > OpNumber::ZERO && promise.op > promised;
            (is_longer && known.writes_in_flight == 0).then(|| {
                format!("a log up to {}\nits superblock promises one up to {promised}", promise.op)
            })
        } else if let Command::StartView(start) = command {
            // A backup that has lost the end of its log believes this reply of its primary.
            let (newest, head) = facts.log.newest();
            let is_end = start.nonce.is_some() && facts.configuration.primary(view) == from;
            (is_end && view == newest && start.op < head)
                .then(|| format!("{} as the end of {view}\nit has prepared {head}", start.op))
        } else {
            None
        }?;
        let kind = packet::name(command);
        Some(facts.finding(&PROGRESS_TRUTHFUL, kind, &format!("a {kind} of {from} names {wrong}")))
    }
}

#[cfg(test)]
mod tests {
    use vsr_core::message::{Command, Join};
    use vsr_core::number::{DiskId, OpNumber};

    use crate::checkers::test_support::TestCluster;

    #[test]
    fn rejects_log_that_is_not_durable() {
        for (op, expected) in [(1, None), (2, Some("progress-truthful"))] {
            let mut cluster = TestCluster::of(3);
            let join = Join { replaces: DiskId::NONE, op: OpNumber::new(op) };
            cluster.send(1, 0, Command::Join(join));
            assert_eq!(cluster.found(), expected);
        }
    }
}
