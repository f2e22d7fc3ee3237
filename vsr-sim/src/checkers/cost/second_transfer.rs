//! A replica that fetches a checkpoint completes it, and asks its source for the log after it.
//!
//! The source keeps both for the replica. Other replicas may not have them any more, and reply with
//! a later checkpoint. So a replica that turns to them fetches the whole state again. If the state
//! is large or the link slow, it may do so for ever.

use vsr_core::checksum::Checksum;
use vsr_core::message::{Command, GetCheckpoint};
use vsr_core::number::{OpNumber, REPLICA_COUNT_MAX, ReplicaIndex};
use vsr_core::quorum::ReplicaSet;

use super::repeated_fetch::REPEATED_FETCH;
use crate::checkers::checker::{
    Checker, Delivered, Judgement, Restored, SlotWrite, SuperblockWritten,
};
use crate::checkers::ground_truth::GroundTruth;
use crate::checkers::property::Property;
use protosim_engine::engine::time::Time;

const SECOND_TRANSFER: Property = Property::cost(
    "second-transfer",
    "A replica fetches a second checkpoint without asking for the log after the first one.",
);

/// How many checkpoints a replica may give up, one after another, although their sources keep them.
const GIVEN_UP_MAX: u32 = 7;

/// A replica may give up a source after this many requests that have not helped, even if the source
/// has replied with its checkpoint. Only another peer may still have what the replica lacks.
const SILENT_AFTER: u32 = 6;

#[derive(Debug, Default)]
pub(in crate::checkers) struct SecondTransfer {
    /// The newest transfer of each replica.
    transfers: [Transfer; REPLICA_COUNT_MAX as usize],
}

/// A checkpoint of which a replica has requested pieces.
#[derive(Debug, Default)]
struct Transfer {
    op: OpNumber,
    checksum: Checksum,
    /// When the replica last requested a piece.
    requested_at: Time,
    /// The replicas that have supplied pieces.
    sources: ReplicaSet,
    /// When one of the `sources` last supplied a piece.
    supplied_at: Time,
    /// When the replica restored the checkpoint.
    completed_at: Option<Time>,
    /// Whether the replica has asked a source for the log after the checkpoint, or for a later one.
    has_asked: bool,
    /// Whether the replica has shown that it has entries after the checkpoint. Its disk may still
    /// lack them.
    has_log: bool,
    /// The last operation after the checkpoint that the replica has received from the primary of
    /// its view since it restored the checkpoint.
    offered: Option<OpNumber>,
    /// How often the replica has asked a source for headers or for corrupt entries. Until the
    /// checkpoint is written, they are those of its old log.
    log_requests: u32,
    /// When the replica last asked for corrupt entries. The requests of one moment count once.
    entries_requested_at: Time,
    /// How many checkpoints the replica has given up for newer ones since it last completed one.
    given_up: u32,
    /// The newest checkpoint of which the replica has ever requested pieces.
    newest: OpNumber,
}

impl Checker for SecondTransfer {
    fn message_addressed(&mut self, facts: &GroundTruth, sent: &Delivered<'_>) -> Judgement {
        let Delivered { to, message, .. } = *sent;
        if let Command::Checkpoint(piece) = &message.command {
            let transfer = &mut self.transfers[to.index()];
            if piece.checksum == transfer.checksum {
                transfer.sources.insert(message.from);
                transfer.supplied_at = facts.now;
            }
            // A source that answers with a later checkpoint no longer keeps this one.
            let is_source = transfer.sources.contains(message.from);
            transfer.has_asked |= is_source && piece.header.op > transfer.op;
            return None;
        }
        let transfer = &mut self.transfers[message.from.index()];
        if let Command::GetCheckpoint(GetCheckpoint { op, checksum, .. }) = message.command {
            // A restart ends a transfer, even if the next one is of the same checkpoint.
            let has_restarted = facts.replica(message.from).booted_at > transfer.requested_at;
            if checksum == transfer.checksum && !has_restarted {
                transfer.requested_at = facts.now;
                return None;
            }
            if checksum == Checksum::ZERO {
                // In a view change, the log after the checkpoint may be too long for this replica.
                // Then no source can help, and it asks for a checkpoint nearer to the end.
                let is_log_too_long = op > transfer.op.next();
                transfer.has_asked |= is_log_too_long || transfer.sources.contains(to);
                return None;
            }
            let judgement = transfer.refuse_another(facts, message.from, op);
            let (given_up, newest) = (transfer.given_up, transfer.newest.max(op));
            let (requested_at, supplied_at) = (facts.now, facts.now);
            *transfer = Transfer {
                op,
                checksum,
                requested_at,
                supplied_at,
                given_up,
                newest,
                ..Transfer::default()
            };
            // The receiver has supplied the first piece.
            transfer.sources.insert(to);
            return judgement;
        }
        if let Command::GetState(get) = message.command {
            // Until the checkpoint is complete, such a request is about the old log.
            transfer.has_log |= transfer.completed_at.is_some() && get.op > transfer.op;
        }
        let asks_after = |op| {
            matches!(message.command, Command::GetState(get) if get.op >= op)
                || matches!(message.command, Command::GetHeaders(get) if get.op_max >= op)
                || matches!(message.command, Command::GetPrepare(get) if get.op >= op)
        };
        if transfer.sources.contains(to) {
            if matches!(message.command, Command::GetHeaders(_)) {
                transfer.log_requests += 1;
            } else if matches!(message.command, Command::GetPrepare(_))
                && facts.now > transfer.entries_requested_at
            {
                transfer.log_requests += 1;
                transfer.entries_requested_at = facts.now;
            }
            transfer.has_asked |= asks_after(transfer.op) || transfer.log_requests >= SILENT_AFTER;
        }
        None
    }

    fn message_delivered(&mut self, facts: &GroundTruth, delivered: &Delivered<'_>) -> Judgement {
        let transfer = &mut self.transfers[delivered.to.index()];
        // A piece may answer a request from before a restart, and so be older than the transfer.
        if let Command::Checkpoint(piece) = &delivered.message.command
            && piece.checksum == transfer.checksum
            && transfer.completed_at.is_none()
        {
            transfer.sources.insert(delivered.message.from);
        }
        if let Command::Prepare(prepare) = &delivered.message.command {
            // A replica that has caught up gets the next entry without asking.
            let op = prepare.entry.header().op;
            let is_complete = transfer.completed_at.is_some();
            transfer.has_log |= is_complete && op == transfer.op.next();

            let is_in_view = facts.superblock(delivered.to).log_view == delivered.message.view;
            if is_complete && is_in_view && op > transfer.op {
                transfer.offered = Some(op);
            }
        }
        None
    }

    fn slot_write_started(&mut self, facts: &GroundTruth, write: &SlotWrite) -> Judgement {
        // A replica appends a new entry only to a log without a gap. The earlier entries may have
        // come during the transfer, and a slow disk may not have stored any of them yet.
        let transfer = &mut self.transfers[write.replica.index()];
        let slots = u64::from(facts.configuration.slots);
        transfer.has_log |= transfer.offered.is_some_and(|op| op.get() % slots == write.slot);
        None
    }

    fn superblock_written(
        &mut self,
        facts: &GroundTruth,
        written: &SuperblockWritten<'_>,
    ) -> Judgement {
        let checkpoint = facts.superblock(written.replica).checkpoint_op();
        if checkpoint != written.before.checkpoint_op() {
            self.transfers[written.replica.index()].given_up = 0;
        }
        None
    }

    fn restored(&mut self, facts: &GroundTruth, restored: &Restored) -> Judgement {
        let transfer = &mut self.transfers[restored.replica.index()];
        if restored.op == transfer.op {
            transfer.completed_at.get_or_insert(facts.now);
        }
        None
    }
}

impl Transfer {
    /// Judges the start of another transfer, of the checkpoint at `op`.
    fn refuse_another(
        &mut self,
        facts: &GroundTruth,
        replica: ReplicaIndex,
        op: OpNumber,
    ) -> Judgement {
        if !self.is_kept(facts, replica) {
            return None;
        }
        let Some(completed_at) = self.completed_at else {
            if op <= self.newest {
                return None;
            }
            self.given_up += 1;
            if self.given_up <= GIVEN_UP_MAX {
                return None;
            }
            let evidence = format!(
                "{replica} fetches the checkpoint of {op}\nit has given up {} earlier ones, and \
                 completed none, although their sources kept them",
                self.given_up
            );
            return Some(facts.finding(&REPEATED_FETCH, "checkpoints", &evidence));
        };
        let has_log = self.has_log || facts.replica(replica).disk.prefix() > self.op;
        if self.has_asked || has_log {
            return None;
        }
        let evidence = format!(
            "{replica} has fetched the checkpoint of {} at {completed_at} and fetches that of {op} \
             now\nit has not asked the source of the first one for the log after it",
            self.op
        );
        Some(facts.finding(&SECOND_TRANSFER, "checkpoint", &evidence))
    }

    /// Whether the replica and a source have run since the last request and reply. After a restart,
    /// a replica has lost the pieces, and a source no longer keeps the checkpoint and its log.
    fn is_kept(&self, facts: &GroundTruth, replica: ReplicaIndex) -> bool {
        let has_run_since = |time: Time, replica: ReplicaIndex| {
            let known = facts.replica(replica);
            known.is_up && known.booted_at < time
        };
        let mut sources = facts.configuration.replicas().filter(|it| self.sources.contains(*it));
        has_run_since(self.requested_at, replica)
            && sources.any(|source| has_run_since(self.supplied_at, source))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use vsr_core::checksum::Checksum;
    use vsr_core::io::Zone;
    use vsr_core::message::{
        CheckpointPiece, Command, GetCheckpoint, GetPrepare, GetState, Prepare,
    };
    use vsr_core::number::OpNumber;

    use super::{GIVEN_UP_MAX, SILENT_AFTER};
    use crate::checkers::test_support::{TestCluster, r};
    use protosim_engine::engine::time::Span;

    /// r2 has fetched a checkpoint from r0.
    fn fetched() -> TestCluster {
        let (mut cluster, checkpoint) = TestCluster::at_checkpoint();
        let (op, checksum) = (checkpoint.op(), checkpoint.checksum());
        let get = GetCheckpoint { op, checksum, part: 1, offset: 0 };
        cluster.address(2, 0, Command::GetCheckpoint(get));
        let piece = CheckpointPiece {
            header: *checkpoint.header(),
            checksum,
            part: 1,
            size: 1,
            offset: 0,
            bytes: Box::new([0]),
        };
        cluster.address(0, 2, Command::Checkpoint(Arc::new(piece)));
        cluster.store_checkpoint(2, &checkpoint);
        cluster.checkers.restored(cluster.now, r(2), Some(2));
        cluster.wait(Span::from_ms(1));
        cluster
    }

    fn fetch_another(cluster: &mut TestCluster) {
        let checksum = Checksum::of(b"a later checkpoint");
        let get = GetCheckpoint { op: OpNumber::new(6), checksum, part: 1, offset: 0 };
        cluster.address(2, 1, Command::GetCheckpoint(get));
    }

    #[test]
    fn rejects_second_transfer_without_a_request_to_the_source() {
        let mut cluster = fetched();
        let op = OpNumber::new(3);
        cluster.address(2, 1, Command::GetState(GetState { op }));
        assert_eq!(cluster.found(), None);
        fetch_another(&mut cluster);
        assert_eq!(cluster.found(), Some("second-transfer"));
    }

    #[test]
    fn accepts_second_transfer_of_a_replica_that_has_fallen_behind_again() {
        let mut cluster = fetched();
        let op = OpNumber::new(4);
        cluster.address(2, 1, Command::GetState(GetState { op }));
        fetch_another(&mut cluster);
        assert_eq!(cluster.found(), None);
    }

    #[test]
    fn accepts_second_transfer_only_if_a_later_prepare_was_appended() {
        for (is_appended, expected) in [(true, None), (false, Some("second-transfer"))] {
            let mut cluster = fetched();
            let [_, entry] = [3, 4].map(|number| {
                let request = cluster.request(number, b"put");
                cluster.next(0, &request)
            });
            let prepare = Prepare { entry, commit: OpNumber::new(3) };
            cluster.deliver(0, 2, 0, Command::Prepare(prepare), cluster.now);
            if is_appended {
                let offset = 5 * cluster.configuration.prepare_slot_size();
                cluster.checkers.write_started(cluster.now, r(2), Zone::Prepares, offset);
            }
            fetch_another(&mut cluster);
            assert_eq!(cluster.found(), expected, "appended: {is_appended}");
        }
    }

    #[test]
    fn accepts_second_transfer_if_the_first_one_began_again_after_a_restart() {
        let mut cluster = fetched();
        cluster.restart(2);
        cluster.wait(Span::from_ms(1));
        let (_, checkpoint) = TestCluster::at_checkpoint();
        let (op, checksum) = (checkpoint.op(), checkpoint.checksum());
        let get = GetCheckpoint { op, checksum, part: 1, offset: 0 };
        cluster.address(2, 0, Command::GetCheckpoint(get));
        fetch_another(&mut cluster);
        assert_eq!(cluster.found(), None);
    }

    /// r2 gives up one checkpoint after another, and r0 supplies them all.
    fn give_up(cluster: &mut TestCluster, count: u32, before_each: impl Fn(&mut TestCluster)) {
        for count in 0..=count {
            assert_eq!(cluster.found(), None, "{count} checkpoints");
            before_each(cluster);
            cluster.wait(Span::from_ms(1));
            let (op, checksum) = (OpNumber::new(count.into()), Checksum::of(&count.to_le_bytes()));
            let get = GetCheckpoint { op, checksum, part: 0, offset: 4096 };
            cluster.address(2, 0, Command::GetCheckpoint(get));
        }
    }

    #[test]
    fn rejects_endless_starts_of_a_fetch() {
        let mut cluster = TestCluster::of(3);
        give_up(&mut cluster, GIVEN_UP_MAX + 1, |_| ());
        assert_eq!(cluster.found(), Some("repeated-fetch"));
    }

    #[test]
    fn accepts_starts_after_restarts_of_the_source() {
        let mut cluster = TestCluster::of(3);
        give_up(&mut cluster, 3 * GIVEN_UP_MAX, |cluster| cluster.restart(0));
        assert_eq!(cluster.found(), None);
    }

    #[test]
    fn accepts_second_transfer_after_several_attempts_to_repair_the_old_log() {
        for (attempts, expected) in
            [(SILENT_AFTER - 1, Some("second-transfer")), (SILENT_AFTER, None)]
        {
            let mut cluster = fetched();
            for _ in 0..attempts {
                cluster.wait(Span::from_ms(1));
                for op in [1, 2].map(OpNumber::new) {
                    let get = GetPrepare { op, checksum: Checksum::of(b"an entry") };
                    cluster.address(2, 0, Command::GetPrepare(get));
                }
            }
            fetch_another(&mut cluster);
            assert_eq!(cluster.found(), expected, "{attempts} attempts");
        }
    }

    #[test]
    fn accepts_second_transfer_if_the_log_is_too_long() {
        for (op, expected) in [(4, Some("second-transfer")), (5, None)] {
            let mut cluster = fetched();
            let get = GetCheckpoint::any(OpNumber::new(op));
            cluster.address(2, 1, Command::GetCheckpoint(get));
            fetch_another(&mut cluster);
            assert_eq!(cluster.found(), expected, "it asks for {op}");
        }
    }

    #[test]
    fn accepts_second_transfer_if_the_source_was_asked_or_has_restarted() {
        let mut cluster = fetched();
        let op = OpNumber::new(3);
        cluster.address(2, 0, Command::GetState(GetState { op }));
        fetch_another(&mut cluster);
        assert_eq!(cluster.found(), None);

        let mut cluster = fetched();
        cluster.restart(0);
        fetch_another(&mut cluster);
        assert_eq!(cluster.found(), None);
    }
}
