//! Operations that are committed, executed and answered.

use vsr_core::checkpoint::Checkpoint;
use vsr_core::checksum::Checksum;
use vsr_core::client_table::ClientTable;
use vsr_core::header::{Header, Operation};
use vsr_core::message::Reply;
use vsr_core::number::{ClientId, OpNumber, ReplicaIndex, RequestNumber, ViewNumber};
use vsr_core::state_machine::StateMachine;
use vsr_core::superblock::Superblock;

use super::super::checker::{Answer, Checker as _, Executed, NewlyCommitted, Restored, Sent};
use super::super::coverage::CoverageMark;
use super::super::ground_truth::{Claim, Committed, EntryId, Evidence, Execution, ExpectedReply};
use super::super::{agreement, bounds, execution_order, quorum_durable, reply_match};
use super::Checkers;
use crate::cluster::bootstrap;
use protosim_engine::engine::time::Time;

impl<S: StateMachine> Checkers<S> {
    /// The cluster begins with the checkpoint that `first` names, and its replica as only member.
    /// The state must be that of a new service.
    ///
    /// # Panics
    ///
    /// When `first` names no checkpoint.
    pub fn begin_restored(&mut self, first: &Superblock) {
        let header = first.checkpoint.expect("a restored disk has a checkpoint").header;
        let (Header { op, checksum, .. }, view, by) = (header, first.view, first.replica);
        let claim = Claim { op, checksum, view, by, evidence: Evidence::Checkpoint };
        (self.facts.root, self.facts.members) = ((first.root, view), header);
        self.facts.log.begin_with(&header, Committed { checksum, claim, at: Time::ZERO });
        self.coverage.count(CoverageMark::ClusterRestored);
    }

    /// Handles a claim: a replica treats an entry, and so all earlier ones, as committed.
    pub(super) fn claimed(&mut self, claim: &Claim) {
        if claim.op == OpNumber::ZERO {
            return;
        }
        let finding = bounds::check_op(&self.facts, claim.by, claim.op, claim.evidence.name());
        if finding.is_some() {
            return self.report(finding);
        }
        let mut newly = std::mem::take(&mut self.newly);
        newly.clear();
        if self.follow_chain(claim, &mut newly) {
            for (op, checksum) in newly.iter().rev() {
                self.commit(*op, *checksum, claim);
            }
        }
        self.newly = newly;
    }

    /// Follows the chain from the claim back to the committed log. Returns whether it leads there.
    fn follow_chain(&mut self, claim: &Claim, newly: &mut Vec<(OpNumber, Checksum)>) -> bool {
        let (mut op, mut checksum) = (claim.op, claim.checksum);
        loop {
            let known = self.facts.log.get(op);
            let header = known.and_then(|known| known.header(checksum));
            if op == OpNumber::ZERO {
                if checksum != self.facts.root.0.checksum {
                    let finding = execution_order::broken_chain(&self.facts, claim, op);
                    self.report(Some(finding));
                    return false;
                }
                return true;
            }
            if let Some(committed) = known.and_then(|known| known.committed) {
                if committed.checksum == checksum {
                    return true;
                }
                // If no message ever contained the parent, the chain is broken. Otherwise it is
                // another log.
                let finding = if header.is_some() || op == claim.op {
                    agreement::conflict(&self.facts, claim, op, checksum, &committed)
                } else {
                    execution_order::broken_chain(&self.facts, claim, op)
                };
                self.report(Some(finding));
                return false;
            }
            newly.push((op, checksum));
            let Some(header) = header else {
                let entry = EntryId { op, checksum, parent: Checksum::ZERO };
                let finding = quorum_durable::too_few_copies(&self.facts, &entry, claim);
                self.report(Some(finding));
                return false;
            };
            checksum = header.parent;
            op = op.minus(1);
        }
    }

    /// The executed requests in the order of the committed log, with their operations. This order
    /// should explain all results that clients saw.
    pub fn commit_order(&self) -> impl Iterator<Item = (OpNumber, (ClientId, RequestNumber))> + '_ {
        (0..self.facts.log.applies_count()).filter_map(|count| {
            Some((self.facts.log.nth_apply(count)?.0, self.executed_after(count)?))
        })
    }

    /// The request that the committed log executes after `count` others.
    #[must_use]
    pub fn executed_after(&self, count: usize) -> Option<(ClientId, RequestNumber)> {
        let (op, place) = self.facts.log.nth_apply(count)?;
        let header = &self.facts.log.requests(op).get(place)?.header;
        Some((header.client, header.request))
    }

    fn commit(&mut self, op: OpNumber, checksum: Checksum, claim: &Claim) {
        let committed = Committed { checksum, claim: *claim, at: self.facts.now };
        self.facts.log.commit_next(op, committed);
        let header = *self.facts.committed_header(op).expect("its header was just followed");
        let known = self.facts.log.get(op).expect("the operation was just committed");
        for request in known.requests_in(&header).to_vec() {
            let effect = self.facts.clients.execute(&request, self.facts.now);
            self.facts.log.add_request(&request, effect);
        }
        if self.facts.configuration.is_checkpoint(op) {
            let sessions = self.facts.clients.sessions();
            self.facts.log.get_mut(op).checkpoint.sessions = Some(sessions);
        }
        let has_evicted = self.facts.clients.last_evicted().is_some_and(|it| it.by == op);
        self.coverage.count_all([
            (CoverageMark::SessionEvicted, has_evicted),
            (CoverageMark::CommittedInLaterView, header.view < claim.view),
        ]);
        let committed = NewlyCommitted { header: &header, claim };
        self.judge(|all, facts| all.committed(facts, &committed));
        if header.operation == Operation::Reconfigure {
            let has_joined = self.facts.accept_disks(&header.disks);
            let before = std::mem::replace(&mut self.facts.members, header).removed;
            self.coverage.count_all([
                (CoverageMark::ReplicaJoined, has_joined),
                (CoverageMark::ReplicaRemoved, header.removed.count() > before.count()),
                (CoverageMark::ReplicaAdded, header.removed.count() < before.count()),
            ]);
        }
        for place in 0..self.facts.log.requests(op).len() {
            let request = self.facts.log.requests(op)[place];
            self.judge(|all, facts| all.request_committed(facts, &request));
        }
    }

    /// A replica has called [`StateMachine::apply`] with this result. The caller reports all calls
    /// in order.
    pub fn applied(
        &mut self,
        now: Time,
        replica: ReplicaIndex,
        operation: &[u8],
        result: &[u8],
        digest: Option<u128>,
    ) {
        self.facts.now = now;
        let count = self.facts.replica(replica).applied;
        while self.facts.log.applies_count() <= count {
            if !self.apply_commits_next(replica) {
                return;
            }
        }
        let Some((op, place)) = self.facts.log.nth_apply(count) else { return };
        let header = self.facts.log.requests(op)[place].header;
        let body = Checksum::of(operation);
        if body != header.checksum_body {
            let finding = execution_order::explain(&self.facts, replica, &header, body);
            return self.report(Some(finding));
        }
        self.facts.replica_mut(replica).applied = count + 1;
        if count == self.reference_count {
            self.execute_reference((op, place), operation);
        }
        let reference = self.facts.log.requests(op)[place].execution;
        let execution = Execution { result: Checksum::of(result), digest };
        let executed = Executed { replica, header: &header, execution, reference };
        self.judge(|all, facts| all.executed(facts, &executed));
    }

    /// Commits the next entry of a replica's log, because the replica executes more operations than
    /// are known to be committed. Returns whether there is such an entry.
    fn apply_commits_next(&mut self, replica: ReplicaIndex) -> bool {
        let commit = self.facts.log.commit();
        let op = commit.next();
        let view = self.facts.superblock(replica).log_view;
        let own = self.facts.entry_of(replica, op).map(|entry| entry.checksum);
        let checksum = own.or_else(|| {
            let known = self.facts.log.get(op)?;
            let newest = known.views().iter().max_by_key(|(view, _)| *view);
            newest.map(|(_, checksum)| *checksum).or_else(|| Some(known.headers().last()?.checksum))
        });
        let Some(checksum) = checksum else {
            let finding = execution_order::beyond_the_log(&self.facts, replica, op);
            self.report(Some(finding));
            return false;
        };
        self.claimed(&Claim { op, checksum, view, by: replica, evidence: Evidence::Apply });
        self.facts.log.commit() > commit
    }

    /// A replica has called [`StateMachine::restore`] with the checkpoint that its superblock
    /// names.
    pub fn restored(&mut self, now: Time, replica: ReplicaIndex, digest: Option<u128>) {
        self.facts.now = now;
        let op = self.facts.superblock(replica).checkpoint_op();
        let applied = self.facts.log.applies_up_to(op);
        let known = self.facts.replica_mut(replica);
        known.applied = applied;
        let is_transferred = known.has_sent;
        self.coverage.count_all([
            (CoverageMark::StateTransferred, is_transferred),
            (CoverageMark::StateRestored, !is_transferred),
        ]);
        self.judge(|all, facts| all.restored(facts, &Restored { replica, op, digest }));
    }

    /// Takes the state of the reference for a checkpoint of `op`, if the reference has executed
    /// exactly that far.
    pub(super) fn take_reference(&mut self, op: OpNumber) {
        let log = &self.facts.log;
        if log.is_pruned(op)
            || log.get(op).is_some_and(|known| known.checkpoint.state.is_some())
            || log.applies_up_to(op) != self.reference_count
        {
            return;
        }
        let root = bootstrap::root();
        let checkpoint = Checkpoint::take(&root, &[], &ClientTable::default(), &mut self.reference);
        self.facts.log.get_mut(op).checkpoint.state = Some(Checksum::of(checkpoint.parts().1));
    }

    /// Executes a request in the reference service. Replicas are compared with the result
    /// afterwards.
    fn execute_reference(&mut self, (op, place): (OpNumber, usize), operation: &[u8]) {
        let interval = u64::from(self.facts.configuration.checkpoint_interval);
        let checkpoint = OpNumber::new((op.get() - 1) / interval * interval);
        if checkpoint > OpNumber::ZERO {
            self.take_reference(checkpoint);
        }
        self.bytes.clear();
        let time = self.facts.log.requests(op)[place].header.timestamp;
        self.reference.apply_at(time, operation, &mut self.bytes);
        self.reference_count += 1;
        let result = Checksum::of(&self.bytes);
        let known = self.facts.log.get_mut(op).request_mut(place);
        known.execution = Some(Execution { result, digest: self.reference.digest() });
        if known.replied.is_some_and(|(replied, _)| replied != result) {
            let header = known.header;
            let finding = reply_match::replied_before(&self.facts, &header, result);
            self.report(Some(finding));
        }
    }

    pub(super) fn reply_sent(&mut self, reply: &Reply) {
        let Reply { from, view, op, .. } = *reply;
        self.sent(&Sent { from, view, kind: "Reply", is_normal: true });
        let finding = bounds::check_op(&self.facts, from, op, "Reply");
        if finding.is_some() {
            return self.report(finding);
        }
        if self.facts.log.is_pruned(op) {
            return self.pruned_reply_sent(reply);
        }
        if !self.reply_commits(reply) || op > self.facts.log.commit() {
            return;
        }
        // A wrong reply is compared with the first request of the entry.
        let requests = self.facts.log.requests(op);
        let place = requests.iter().position(|it| it.header.client == reply.client).unwrap_or(0);
        let Some(expected) = requests.get(place).map(ExpectedReply::of) else { return };
        self.judge(|all, facts| all.reply_sent(facts, &Answer { reply, expected: &expected }));
        self.facts.clients.record_replied(op);
        match expected.replied {
            None => {
                let replied = (Checksum::of(&reply.result), view);
                self.facts.log.get_mut(op).request_mut(place).replied = Some(replied);
            }
            Some((_, first)) => self.count_retry(reply, first),
        }
    }

    fn count_retry(&mut self, reply: &Reply, first: ViewNumber) {
        self.coverage.count_all([
            (CoverageMark::RetryAnswered, true),
            (CoverageMark::RetryAnsweredInLaterView, reply.view > first),
        ]);
    }

    /// A reply to a pruned operation must be the last reply to its client before pruning.
    fn pruned_reply_sent(&mut self, reply: &Reply) {
        let Some(known) = self.facts.clients.pruned_reply_mut(reply.client, reply.op) else {
            return self.facts.log.miss_pruned();
        };
        let expected = *known;
        known.replied.get_or_insert_with(|| (Checksum::of(&reply.result), reply.view));
        self.judge(|all, facts| all.reply_sent(facts, &Answer { reply, expected: &expected }));
        if let Some((_, first)) = expected.replied {
            self.count_retry(reply, first);
        }
    }

    /// A reply shows that its operation is committed. If several entries match the reply, the entry
    /// in the sender's log counts. Returns whether the reply can be compared with a committed
    /// entry.
    fn reply_commits(&mut self, reply: &Reply) -> bool {
        let known = self.facts.log.get(reply.op);
        let is_committed = known.is_some_and(|known| known.committed.is_some());
        let committed = known.map(|known| known.requests()).unwrap_or_default();
        if committed.iter().any(|request| reply_match::is_of(reply, &request.header)) {
            return true;
        }
        let own = self.facts.entry_of(reply.from, reply.op).map(|entry| entry.checksum);
        let candidates = known.map(|known| known.headers()).unwrap_or_default();
        let requests = |header| known.map(|known| known.requests_in(header)).unwrap_or_default();
        let mut matching = candidates
            .iter()
            .filter(|header| requests(header).iter().any(|it| reply_match::is_of(reply, it)));
        let in_view = known.and_then(|known| known.in_view(reply.view));
        let best = matching
            .clone()
            .find(|header| Some(header.checksum) == own)
            .or_else(|| matching.clone().find(|header| Some(header.checksum) == in_view))
            .or_else(|| matching.next_back());
        let checksum = match best {
            Some(header) => header.checksum,
            None if is_committed => return true,
            None => own.or(in_view).unwrap_or_default(),
        };
        let Reply { op, view, from: by, .. } = *reply;
        self.claimed(&Claim { op, checksum, view, by, evidence: Evidence::Reply });
        !is_committed
    }
}
