//! A primary removes a replica only if the remaining members can go on without it.
//!
//! Otherwise one command of an operator stops a cluster that works. The primary knows who is there
//! from the replies to its heartbeats. All times here are those of its clock.

use vsr_core::header::{Header, Operation};
use vsr_core::message::{Command, Message};
use vsr_core::number::{OpNumber, REPLICA_COUNT_MAX, ReplicaIndex, ViewNumber};
use vsr_core::time::Instant;

use super::checker::{Checker, Delivered, Judgement};
use super::ground_truth::GroundTruth;
use super::property::Property;

const REMOVAL_CONFIRMED: Property = Property::liveness(
    "removal-confirmed",
    "A primary removes a replica, although no quorum of the others has replied lately.",
);

#[derive(Debug, Default)]
pub(super) struct RemovalConfirmed {
    primaries: [Primary; REPLICA_COUNT_MAX as usize],
}

/// A replica in the last view that it has led.
#[derive(Debug, Default)]
struct Primary {
    view: ViewNumber,
    /// The last entry that the primary has sent.
    head: OpNumber,
    /// The primary's newest heartbeat.
    heartbeat: Instant,
    /// The primary's newest heartbeat when it last prepared a request. An accepted removal lets all
    /// requests wait, so it was accepted after that.
    heartbeat_at_request: Instant,
    /// The newest heartbeat that each replica has replied to.
    replied: [Option<Instant>; REPLICA_COUNT_MAX as usize],
}

impl RemovalConfirmed {
    fn primary(&mut self, replica: ReplicaIndex, view: ViewNumber) -> &mut Primary {
        let primary = &mut self.primaries[replica.index()];
        if primary.view != view {
            *primary = Primary { view, ..Primary::default() };
        }
        primary
    }
}

impl Checker for RemovalConfirmed {
    fn message_sent(&mut self, facts: &GroundTruth, message: &Message) -> Judgement {
        let Message { from, view, ref command, .. } = *message;
        if let Command::Commit(commit) = command {
            self.primary(from, view).heartbeat = commit.sent_at;
        }
        let Command::Prepare(prepare) = command else { return None };
        let (primary, header) = (self.primary(from, view), prepare.entry.header());
        if header.view != view || header.op <= primary.head {
            return None;
        }
        primary.head = header.op;
        if header.operation != Operation::Reconfigure {
            primary.heartbeat_at_request = primary.heartbeat;
        }
        let is_removal = header.removed.count() > header.removed_before.count();
        if is_removal { primary.judge(facts, from, header) } else { None }
    }

    fn message_delivered(&mut self, _: &GroundTruth, delivered: &Delivered<'_>) -> Judgement {
        let Delivered { to, message, .. } = *delivered;
        let primary = &mut self.primaries[to.index()];
        if let Command::CommitOk(ok) = &message.command
            && message.view == primary.view
        {
            let replied = &mut primary.replied[message.from.index()];
            *replied = Some(ok.sent_at).max(*replied);
        }
        None
    }
}

impl Primary {
    #[cold]
    fn judge(&self, facts: &GroundTruth, me: ReplicaIndex, removal: &Header) -> Judgement {
        let timeout = facts.configuration.timeouts.check_quorum;
        let is_recent = |sent: Instant| sent.plus(timeout) >= self.heartbeat_at_request;
        let there = facts.those(|it| it == me || self.replied[it.index()].is_some_and(is_recent));
        if facts.configuration.quorums_after(removal).is_replication_quorum(there) {
            return None;
        }
        let names = |is_in: &dyn Fn(ReplicaIndex) -> bool| {
            let replicas = facts.configuration.replicas().filter(|it| is_in(*it));
            replicas.map(|it| it.to_string()).collect::<Vec<_>>().join(", ")
        };
        let evidence = format!(
            "{me} prepares {} in {}, which leaves the cluster without {}\nthese have not replied \
             to its recent heartbeats: {}",
            removal.op,
            self.view,
            names(&|it| removal.removed.contains(it)),
            names(&|it| !there.contains(it)),
        );
        Some(facts.finding(&REMOVAL_CONFIRMED, "Prepare", &evidence))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use vsr_core::header::{Entry, Header, Operation};
    use vsr_core::message::{CheckpointId, Command, CommitOk};
    use vsr_core::number::OpNumber;
    use vsr_core::time::Instant;

    use crate::checkers::test_support::{TestCluster, core};

    #[test]
    fn rejects_removal_of_the_only_backup_that_replies() {
        for (replies, expected) in [(1, Some("removal-confirmed")), (2, None)] {
            let mut cluster = TestCluster::of(3);
            let (checkpoint, op) = (CheckpointId::default(), OpNumber::ZERO);
            let ok = CommitOk { sent_at: Instant::ZERO, checkpoint, op, will_stop: false };
            cluster.deliver(replies, 0, 0, Command::CommitOk(ok), cluster.now);
            let request = cluster.request(1, b"");
            let next = *cluster.next(0, &request).header();
            let (operation, removed) = (Operation::Reconfigure, core(&[1]));
            let mut header = Header { operation, removed, ..next };
            header.seal();
            cluster.prepare(0, &Arc::new(Entry::new(header, b"").unwrap()), 1);
            assert_eq!(cluster.found(), expected);
        }
    }
}
