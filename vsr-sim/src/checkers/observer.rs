//! Receives all observations of a run, keeps the ground truth, and lets the checkers judge each
//! observation.

mod disk;
mod execution;
mod message;

use std::ops::Range;

use vsr_core::checksum::Checksum;
use vsr_core::configuration::Configuration;
use vsr_core::header::Operation;
use vsr_core::io::Zone;
use vsr_core::message::{ClientMessage, Message};
use vsr_core::number::{ClientId, DiskId, OpNumber, ReplicaIndex, RequestNumber, ViewNumber};
use vsr_core::quorum::ReplicaSet;
use vsr_core::state_machine::StateMachine;
use vsr_core::wire::Frame;

use super::All;
use super::Finding;
use super::checker::{Checker as _, Delivered, Judgement, RequestDelivered, Returned, Sent};
use super::coverage::{Coverage, CoverageMark};
use super::ground_truth::{Disk, GroundTruth, Phase, ReplicaFacts, SuperblockState, WrongIn};
use super::liveness;
use super::recoverable;
use super::time_bounds::{Bounds, Environment};
use crate::cluster::bootstrap::FIRST_DISKS;
use protosim_engine::engine::time::{Span, Time};

/// Bytes on the disk of a replica.
#[derive(Clone, Copy, Debug)]
pub struct DiskBytes<'a> {
    /// The owner of the disk.
    pub replica: ReplicaIndex,
    /// The zone of the replica's disk.
    pub zone: Zone,
    /// The offset of the first byte in the zone.
    pub offset: u64,
    /// The bytes. Empty if they cannot be read.
    pub bytes: &'a [u8],
}

/// How a packet arrived.
#[derive(Clone, Copy, Debug)]
pub struct Delivery {
    /// The receiving replica; `None` for a client.
    pub to: Option<ReplicaIndex>,
    /// When the packet was sent.
    pub sent: Time,
    /// Whether the network duplicated the packet and this is the copy.
    pub is_copy: bool,
}

/// All checkers of one run. `S` is the replicated service; the checkers run one of their own as the
/// reference.
///
/// The caller reports observations in the order in which they happen. A write comes before the
/// input that reports it to its process, and the effects of a step come before the next step.
#[derive(Debug)]
pub struct Checkers<S> {
    facts: GroundTruth,
    all: All,
    /// The first finding. A run ends with it.
    finding: Option<Box<Finding>>,
    coverage: Coverage,
    reference: S,
    /// How many operations the reference has executed.
    reference_count: usize,
    /// Reused memory: the operations that a claim commits, and a result or state of the reference.
    newly: Vec<(OpNumber, Checksum)>,
    bytes: Vec<u8>,
}

impl<S: StateMachine> Checkers<S> {
    /// Checkers of a cluster that has not started and whose disks are formatted. `reference` must
    /// be in its initial state.
    #[must_use]
    pub fn new(configuration: &Configuration, reference: S) -> Self {
        Self {
            facts: GroundTruth::new(configuration),
            all: All::default(),
            finding: None,
            coverage: Coverage::default(),
            reference,
            reference_count: 0,
            newly: Vec::new(),
            bytes: Vec::new(),
        }
    }

    /// Bounds the memory of a long run: keeps `kept_ops` operations, or two lengths of the log if
    /// that is more, before the oldest checkpoint on any disk.
    pub const fn prune(&mut self, kept_ops: u64) {
        self.facts.kept_ops = Some(kept_ops);
    }

    /// Whether a check needed a pruned operation. Then the run must be repeated without pruning.
    #[must_use]
    pub const fn misses_pruned(&self) -> bool {
        self.facts.log.misses_pruned()
    }

    /// The first operation that was not pruned.
    #[must_use]
    pub const fn first_op(&self) -> OpNumber {
        self.facts.log.first_op()
    }

    /// The first violation.
    #[must_use]
    pub fn finding(&self) -> Option<&Finding> {
        self.finding.as_deref()
    }

    /// The interesting situations that the run has reached.
    #[must_use]
    pub const fn coverage(&self) -> &Coverage {
        &self.coverage
    }

    /// The coverage counters, for marks that no checker sees.
    pub const fn coverage_mut(&mut self) -> &mut Coverage {
        &mut self.coverage
    }

    /// The newest operation that is known to be committed.
    #[must_use]
    pub const fn committed(&self) -> OpNumber {
        self.facts.log.commit()
    }

    /// How many committed operations reach the service. Registrations do not.
    #[must_use]
    pub fn executed(&self) -> u64 {
        self.facts.log.applies_count() as u64
    }

    /// The number of sessions after all committed operations.
    #[must_use]
    pub const fn sessions(&self) -> u32 {
        self.facts.clients.session_count()
    }

    /// How many of [`Self::executed`] are part of the state of `replica`.
    #[must_use]
    pub fn executed_by(&self, replica: ReplicaIndex) -> u64 {
        self.facts.replica(replica).applied as u64
    }

    /// A replica or a client sends a frame.
    pub fn frame_sent(&mut self, now: Time, frame: &Frame) {
        self.facts.now = now;
        match frame {
            Frame::Message(message) => self.message_sent(message),
            // To this cluster, a request for another one does not exist.
            Frame::Request(request) if self.facts.is_foreign(request.cluster) => {}
            Frame::Request(request) => {
                if !self.facts.clients.record_request(request, now) {
                    let is_first = request.operation == Operation::Register;
                    self.coverage.count_all([
                        (CoverageMark::RequestRetried, !is_first),
                        (CoverageMark::RegistrationRetried, is_first),
                    ]);
                }
            }
            Frame::ClientMessage(ClientMessage::Reply(reply)) => self.reply_sent(reply),
            Frame::ClientMessage(ClientMessage::ReadReply(reply)) => {
                let (from, view) = (reply.from, reply.view);
                self.sent(&Sent { from, view, kind: "ReadReply", is_normal: true });
                self.coverage.count(CoverageMark::ReadAnswered);
                self.judge(|all, facts| all.read_reply_sent(facts, reply));
            }
            Frame::ClientMessage(ClientMessage::NewView(new)) => {
                let (from, view) = (new.from, new.view);
                self.sent(&Sent { from, view, kind: "NewView", is_normal: true });
            }
            Frame::ClientMessage(ClientMessage::Refusal(refusal)) => {
                let (from, view) = (refusal.from, refusal.view);
                self.sent(&Sent { from, view, kind: "Refusal", is_normal: true });
                self.coverage.count(CoverageMark::RequestRefused);
                self.judge(|all, facts| all.refusal_sent(facts, refusal));
            }
            Frame::ClientMessage(ClientMessage::Introduction(introduction)) => {
                let (from, view) = (introduction.from, introduction.view);
                self.sent(&Sent { from, view, kind: "Introduction", is_normal: false });
            }
            Frame::ClientMessage(ClientMessage::Eviction(eviction)) => {
                let (from, view) = (eviction.from, eviction.view);
                self.sent(&Sent { from, view, kind: "Eviction", is_normal: true });
                self.judge(|all, facts| all.eviction_sent(facts, eviction));
            }
        }
    }

    /// A replica sends a message to the replica `to`. [`Self::frame_sent`] reports it too.
    pub fn message_addressed(&mut self, now: Time, message: &Message, to: ReplicaIndex) {
        self.facts.now = now;
        self.judge(|all, facts| {
            all.message_addressed(facts, &Delivered { to, message, sent: facts.now })
        });
    }

    /// A frame has reached a process that is up.
    pub fn frame_delivered(&mut self, now: Time, frame: &Frame, delivery: &Delivery) {
        self.facts.now = now;
        if delivery.is_copy {
            self.coverage.count(CoverageMark::DuplicateDelivered);
        }
        match (frame, delivery.to) {
            (
                Frame::ClientMessage(ClientMessage::Reply(reply) | ClientMessage::ReadReply(reply)),
                _,
            ) => {
                self.facts.clients.record_received(reply);
            }
            (Frame::ClientMessage(ClientMessage::Eviction(eviction)), _) => {
                self.facts.clients.record_gone(eviction.client);
            }
            (Frame::Message(message), Some(to)) => self.message_delivered(message, to, delivery),
            (Frame::Request(request), Some(to)) if request.operation != Operation::Read => {
                let (client, request) = (request.client, request.request);
                let delivered = RequestDelivered { to, client, request };
                self.judge(|all, facts| all.request_delivered(facts, &delivered));
            }
            (
                Frame::ClientMessage(
                    ClientMessage::Refusal(_)
                    | ClientMessage::NewView(_)
                    | ClientMessage::Introduction(_),
                )
                | Frame::Request(_),
                _,
            )
            | (Frame::Message(_), None) => {}
        }
    }

    /// A client reports the result of an operation to its caller. `request` is the request that
    /// carried the operation.
    pub fn result_returned(
        &mut self,
        now: Time,
        client: ClientId,
        request: RequestNumber,
        result: &[u8],
    ) {
        self.facts.now = now;
        let returned = Returned { client, request, result: Checksum::of(result) };
        self.judge(|all, facts| all.result_returned(facts, &returned));
    }

    /// A client process has ended. Its last request may still be executed, but no client waits for
    /// the reply.
    pub fn client_gone(&mut self, now: Time, client: ClientId) {
        self.facts.now = now;
        self.facts.clients.record_gone(client);
        self.coverage.count(CoverageMark::ClientCrash);
    }

    /// A partition, a cut or an isolation begins.
    pub fn network_fault(&mut self, now: Time) {
        self.facts.now = now;
        let is_in_view_change = |replica: &ReplicaFacts| {
            let superblock = replica.disk.superblock();
            replica.is_up && superblock.log_view < superblock.view
        };
        let is_view_change = self.facts.replicas.iter().any(is_in_view_change);
        let is_undecided = self.facts.log.newest().1 > self.facts.log.commit();
        self.coverage.count_all([
            (CoverageMark::Partition, true),
            (CoverageMark::PartitionInViewChange, is_view_change),
            (CoverageMark::PartitionWithUndecided, is_undecided),
        ]);
    }

    /// A replica's process has crashed. Its writes in flight are reported next, by
    /// [`Self::write_resolved`].
    pub fn crashed(&mut self, now: Time, replica: ReplicaIndex) {
        self.facts.now = now;
        self.count_crash(replica);
        let known = self.facts.replica_mut(replica);
        known.is_up = false;
        known.is_distrusted = false;
        known.normal_view = None;
        if self.facts.replicas.iter().all(|replica| !replica.is_up) {
            self.facts.all_down_at = Some(now);
            self.coverage.count(CoverageMark::FullStop);
        }
    }

    /// Whether `replica` has a new disk and does not vote yet.
    #[must_use]
    pub fn is_joining(&self, replica: ReplicaIndex) -> bool {
        self.facts.is_joining(replica)
    }

    /// The view that `replica` leads, by its messages and its disk. `None` while that may be
    /// changing.
    #[must_use]
    pub fn led_view(&self, replica: ReplicaIndex) -> Option<ViewNumber> {
        let (known, superblock) = (self.facts.replica(replica), self.facts.superblock(replica));
        let leads = |view: &ViewNumber| {
            *view == superblock.view && self.facts.configuration.primary(*view) == replica
        };
        known.normal_view.filter(leads).filter(|_| known.writes_in_flight == 0)
    }

    /// Whether `replica` takes part, and its disk has entries after `op`.
    #[must_use]
    pub fn has_entries_after(&self, replica: ReplicaIndex, op: OpNumber) -> bool {
        let known = self.facts.replica(replica);
        known.normal_view == Some(known.disk.superblock().view) && known.disk.prefix() > op
    }

    /// Notes that `replicas` do not trust their disks from their next start on.
    pub const fn distrust(&mut self, replicas: ReplicaSet) {
        self.facts.distrusted = replicas;
    }

    /// Whether `replica` has started with distrust, and has not asked to join yet.
    #[must_use]
    pub fn is_distrusted(&self, replica: ReplicaIndex) -> bool {
        self.facts.replica(replica).is_distrusted
    }

    /// Whether a start of `replica` may find an old copy of its disk under the old identity.
    #[must_use]
    pub fn has_old_disk(&self, replica: ReplicaIndex) -> bool {
        let known = self.facts.replica(replica);
        let versions = [*known.disk.superblock(), known.disk.established()];
        versions.iter().any(|version| known.is_outdated(version.disk))
    }

    pub(super) fn disk(&self, replica: ReplicaIndex) -> &Disk {
        &self.facts.replica(replica).disk
    }

    /// Whether `disk` of `replica` is an old copy that still has its old identity.
    pub(super) fn is_old_copy(&self, replica: ReplicaIndex, disk: DiskId) -> bool {
        self.facts.replica(replica).is_outdated(disk)
    }

    /// Whether the committed log names the disk of `replica`, and that is no old copy.
    #[must_use]
    pub fn has_named_disk(&self, replica: ReplicaIndex) -> bool {
        let SuperblockState { disk, is_joining, .. } = *self.facts.superblock(replica);
        let is_named = self.facts.members.disks[replica.index()] == disk;
        (is_named || !is_joining && self.facts.members.names(replica, disk))
            && !self.has_old_disk(replica)
    }

    /// The disk of `replica`, if it still waits to hear that the cluster has accepted it.
    #[must_use]
    pub fn unconfirmed_disk(&self, replica: ReplicaIndex) -> Option<DiskId> {
        let SuperblockState { disk, is_joining, .. } = *self.facts.superblock(replica);
        is_joining.then_some(disk)
    }

    /// Whether a restart of `replica` shows that the last change of the members is committed: its
    /// checkpoint has the entry, or its log has a whole pipeline of later ones.
    #[must_use]
    pub fn proves_members(&self, replica: ReplicaIndex) -> bool {
        let disk = &self.facts.replica(replica).disk;
        let by_log = disk.prefix().minus(self.facts.configuration.pipeline_max.into());
        by_log.max(disk.superblock().checkpoint_op()) >= self.facts.members.op
    }

    /// The last committed operation that `replica` has acknowledged, or executed since its start.
    /// Its disk had the log up to there.
    #[must_use]
    pub fn vouched_for(&self, replica: ReplicaIndex) -> OpNumber {
        let known = self.facts.replica(replica);
        let executed = known.applied.checked_sub(1).and_then(|last| self.facts.log.nth_apply(last));
        let acknowledged = known.acknowledged.filter(|ack| self.is_committed(ack.op, ack.checksum));
        executed.map(|(op, _)| op).max(acknowledged.map(|ack| ack.op)).unwrap_or_default()
    }

    /// Whether this entry is committed.
    #[must_use]
    pub fn is_committed(&self, op: OpNumber, checksum: Checksum) -> bool {
        self.facts.committed_header(op).is_some_and(|header| header.checksum == checksum)
    }

    /// Whether the committed log has removed `replica`.
    #[must_use]
    pub fn is_removed(&self, replica: ReplicaIndex) -> bool {
        self.facts.members.excludes(replica)
    }

    /// Whether `replica` still has the disk with which the cluster began.
    #[must_use]
    pub fn has_first_disk(&self, replica: ReplicaIndex) -> bool {
        self.facts.superblock(replica).disk == FIRST_DISKS[replica.index()]
    }

    /// A fault has changed the state of the service of `replica`.
    pub fn state_corrupted(&mut self, replica: ReplicaIndex) {
        self.facts.replica_mut(replica).wrong_state = Some(WrongIn::Memory);
    }

    /// Whether the newest checkpoint of `replica` has a state that a fault has changed.
    #[must_use]
    pub fn has_wrong_checkpoint(&self, replica: ReplicaIndex) -> bool {
        self.facts.replica(replica).wrong_state == Some(WrongIn::Checkpoint)
    }

    /// A replica's process has restarted.
    pub fn booted(&mut self, now: Time, replica: ReplicaIndex) {
        self.facts.now = now;
        self.coverage.count(CoverageMark::Restart);
        if self.facts.replica(replica).disk.lost_count() > 0 {
            self.coverage.count(CoverageMark::SpoiledReadBack);
        }
        let is_distrusted = self.facts.distrusted.contains(replica);
        let known = self.facts.replica_mut(replica);
        known.is_distrusted = is_distrusted;
        let before = *known.disk.superblock();
        if !known.started_disks.contains(&before.disk) {
            known.started_disks.push(before.disk);
        }
        known.disk.restart();
        known.is_up = true;
        known.applied = 0;
        known.booted_at = now;
        known.has_sent = false;
        known.normal_view = None;
        self.checkpoint_named(replica, &before);
    }

    fn count_crash(&mut self, replica: ReplicaIndex) {
        let facts = &self.facts;
        let known = facts.replica(replica);
        let commit = facts.log.commit();
        let (view, head) = facts.log.newest();
        let is_primary = facts.configuration.primary(view) == replica;
        let is_undecided = known.disk.prefix() > commit || (is_primary && head > commit);
        let is_writing = known.writes_in_flight > 0;
        let timeout = facts.configuration.timeouts.suspect_primary.as_ns();
        let is_soon = commit > OpNumber::ZERO
            && facts.now.since(facts.log.committed_at()) <= Span::from_ns(timeout).times(2);
        let superblock = facts.superblock(replica);
        let is_recovering = known.booted_at > Time::ZERO && !known.has_sent;
        self.coverage.count_all([
            (CoverageMark::Crash, true),
            (CoverageMark::CrashWithWriteInFlight, is_writing),
            (CoverageMark::CrashHoldingUndecided, is_undecided),
            (CoverageMark::CrashSoonAfterCommit, is_soon),
            (CoverageMark::CrashAtWork, is_soon && (is_writing || is_undecided)),
            (CoverageMark::CrashOfPrimary, is_primary),
            (CoverageMark::CrashInViewChange, superblock.log_view < superblock.view),
            (CoverageMark::CrashInRecovery, is_recovering),
        ]);
    }

    /// Permits faults that destroy all copies of an entry from now on.
    pub const fn allow_losses(&mut self) {
        self.facts.is_beyond_budget = true;
    }

    /// Judges repeated work strictly until the faults stop.
    pub const fn expect_no_repetition(&mut self) {
        self.facts.is_undisturbed = true;
    }

    /// Whether `core` can recover or discard every log entry without the other replicas.
    ///
    /// `is_header_corrupt` states for a replica and a slot whether the redundant header is
    /// unreadable. `log_end` returns `None` for a replica that is down or still reads its disk.
    #[must_use]
    pub fn is_recoverable(
        &self,
        core: ReplicaSet,
        log_end: impl Fn(ReplicaIndex) -> Option<recoverable::LogEnd>,
        is_header_corrupt: impl Fn(ReplicaIndex, u64) -> bool,
    ) -> bool {
        recoverable::is_recoverable(&self.facts, core, log_end, is_header_corrupt)
    }

    /// Begins the liveness phase: faults have stopped, the replicas of `core` are healed, the
    /// others stay as they are, and clients continue.
    pub fn begin_liveness(&mut self, now: Time, core: ReplicaSet, environment: &Environment) {
        self.begin_phase(now, core, environment, false);
    }

    /// Begins the idle phase: clients have stopped as well.
    pub fn begin_idle(&mut self, now: Time, core: ReplicaSet, environment: &Environment) {
        self.begin_phase(now, core, environment, true);
    }

    fn begin_phase(
        &mut self,
        now: Time,
        core: ReplicaSet,
        environment: &Environment,
        is_idle: bool,
    ) {
        self.facts.now = now;
        // A status that was shown during faults may be outdated.
        for replica in &mut self.facts.replicas {
            replica.normal_view = None;
        }
        let bounds = Bounds::of(&self.facts.configuration, environment);
        self.facts.phase = Some(Phase::new(now, core, bounds, is_idle));
        self.update_phase();
    }

    /// Records when the core is first normal in one view.
    fn update_phase(&mut self) {
        if self.facts.phase.is_some_and(|phase| phase.converged_at.is_none())
            && liveness::is_converged(&self.facts)
            && let Some(phase) = &mut self.facts.phase
        {
            phase.converged_at = Some(self.facts.now);
        }
    }

    /// The replicas that must make progress; all replicas before the faults have stopped.
    #[must_use]
    pub fn core(&self) -> ReplicaSet {
        let all = ReplicaSet::first(self.facts.configuration.replica_count);
        self.facts.phase.as_ref().map_or(all, |phase| phase.core)
    }

    /// Whether the core is normal in one view, has executed all operations, and no client waits for
    /// a reply.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        liveness::is_settled(&self.facts)
    }

    /// When the last bound of the current phase expires, if clients send no more requests.
    #[must_use]
    pub fn phase_ends(&self) -> Option<Time> {
        self.facts.phase.as_ref().map(Phase::ends)
    }

    /// Checks whether anything is overdue. To be called regularly, and after [`Self::phase_ends`].
    pub fn check_overdue(&mut self, now: Time) {
        self.facts.now = now;
        let stable = liveness::stable_view(&self.facts);
        if let Some(phase) = &mut self.facts.phase {
            phase.stable = stable;
        }
        let finding = liveness::check(&self.facts);
        self.report(finding);
    }

    /// The range of the record at `offset`: the slot of an entry, a copy of the superblock, or a
    /// sector of a checkpoint.
    #[must_use]
    pub fn record_at(&self, zone: Zone, offset: u64) -> Range<u64> {
        let size = self.record_size(zone);
        let start = offset / size * size;
        start..start + size
    }

    /// Lets all checkers judge an observation.
    fn judge(&mut self, observe: impl FnOnce(&mut All, &GroundTruth) -> Judgement) {
        let finding = observe(&mut self.all, &self.facts);
        self.report(finding);
    }

    /// Keeps the first finding.
    fn report(&mut self, finding: Judgement) {
        if finding.is_some() && self.finding.is_none() {
            self.finding = finding;
        }
    }
}
