//! Messages between replicas.

use vsr_core::header::{Entry, Header};
use vsr_core::message::{Command, DoViewChange, Message, NewState, Prepare, PrepareOk, StartView};
use vsr_core::number::{OpNumber, ReplicaIndex, ViewNumber};
use vsr_core::state_machine::StateMachine;

use super::super::bounds;
use super::super::checker::{Checker as _, Delivered, LogEntry, Sent, StepEnded};
use super::super::coverage::CoverageMark;
use super::super::ground_truth::{Acknowledged, Claim, EntryId, Evidence, ReplicaFacts};
use super::{Checkers, Delivery};
use crate::cluster::packet;
use crate::cluster::recorded::ReadTime;
use protosim_engine::engine::time::Time;

impl<S: StateMachine> Checkers<S> {
    pub(super) fn message_sent(&mut self, message: &Message) {
        let Message { from, view, ref command, .. } = *message;
        let kind = packet::name(command);
        self.sent(&Sent { from, view, kind, is_normal: packet::is_from_normal(command) });
        self.judge(|all, facts| all.message_sent(facts, message));
        match command {
            Command::Prepare(prepare) => self.prepare_sent(from, view, prepare),
            Command::PrepareOk(ack) => self.prepare_ok_sent(from, view, ack),
            Command::Commit(commit) => {
                let (op, checksum, by) = (commit.commit, commit.checksum, from);
                self.claimed(&Claim { op, checksum, view, by, evidence: Evidence::Commit });
            }
            // The root names disks too, but it is no entry.
            Command::Joined(header) if header.op == OpNumber::ZERO => {}
            Command::Joined(header) if self.entry_seen(from, header, kind) => {
                let Header { op, checksum, .. } = **header;
                let view = self.facts.superblock(from).log_view;
                let evidence = Evidence::Joined;
                self.claimed(&Claim { op, checksum, view, by: from, evidence });
            }
            Command::StartView(start) => self.start_view_sent(from, view, start),
            Command::DoViewChange(promise) => self.do_view_change_sent(from, promise),
            Command::NewState(state) => self.new_state_sent(from, view, state),
            Command::Headers(headers) => {
                for header in headers.iter() {
                    self.entry_seen(from, header, kind);
                }
            }
            Command::Repaired(entry) => {
                self.coverage.count(CoverageMark::EntryFetched);
                self.entry_seen(from, entry.header(), kind);
            }
            Command::Checkpoint(part) => {
                self.entry_seen(from, &part.header, kind);
            }
            Command::StartViewChange => self.coverage.count(CoverageMark::Vote),
            Command::Forward(_) => self.coverage.count(CoverageMark::RequestForwarded),
            Command::Join(_) => self.facts.replica_mut(from).is_distrusted = false,
            Command::CommitOk(_)
            | Command::Joined(_)
            | Command::Recovery(_)
            | Command::RecoveryResponse(_)
            | Command::Remove(_)
            | Command::GetView(_)
            | Command::GetState(_)
            | Command::GetHeaders(_)
            | Command::GetPrepare(_)
            | Command::GetCheckpoint(_) => {}
        }
    }

    /// A replica sends anything.
    pub(super) fn sent(&mut self, sent: &Sent) {
        self.judge(|all, facts| all.sent(facts, sent));
        let known = self.facts.replica_mut(sent.from);
        known.has_sent = true;
        if sent.is_normal && known.normal_view != Some(sent.view) {
            known.normal_view = Some(sent.view);
            self.update_phase();
        }
    }

    /// A message contains the header of an entry. Returns whether a log has room for the entry.
    fn entry_seen(&mut self, from: ReplicaIndex, header: &Header, kind: &'static str) -> bool {
        let finding = bounds::check_op(&self.facts, from, header.op, kind);
        let has_room = finding.is_none();
        self.report(finding);
        if has_room {
            self.facts.log.record_entry(header);
        }
        has_room
    }

    /// A message contains a whole entry.
    fn batch_seen(&mut self, entry: &Entry) {
        if self.facts.log.has_room(entry.header().op) {
            self.facts.log.record_batch(entry.header(), entry.body());
        }
    }

    /// A message shows that the log of `view` contains these entries.
    fn log_seen(
        &mut self,
        by: ReplicaIndex,
        view: ViewNumber,
        headers: &[Header],
        kind: &'static str,
    ) {
        for header in headers {
            if self.entry_seen(by, header, kind) {
                let Header { op, checksum, .. } = *header;
                self.log_entry_seen(&LogEntry { view, op, checksum, by, kind });
            }
        }
    }

    fn log_entry_seen(&mut self, entry: &LogEntry) {
        self.judge(|all, facts| all.log_seen(facts, entry));
        self.facts.log.record_in_view(entry.view, entry.op, entry.checksum);
    }

    fn prepare_sent(&mut self, from: ReplicaIndex, view: ViewNumber, prepare: &Prepare) {
        let header = prepare.entry.header();
        let depth = u64::from(self.facts.configuration.pipeline_max);
        if header.op == prepare.commit.plus(depth) {
            self.coverage.count(CoverageMark::PipelineFull);
        }
        self.log_seen(from, view, std::slice::from_ref(header), "Prepare");
        self.batch_seen(&prepare.entry);
        self.facts.log.record_head(view, header.op, self.facts.now);
        let known = EntryId::of(header);
        self.commit_number_sent(from, view, prepare.commit, Some(&known), Evidence::Prepare);
    }

    fn prepare_ok_sent(&mut self, by: ReplicaIndex, view: ViewNumber, ack: &PrepareOk) {
        let PrepareOk { op, checksum, .. } = *ack;
        if !self.facts.log.has_room(op) {
            return;
        }
        let known = self.facts.replica_mut(by);
        known.acknowledged = known.acknowledged.max(Some(Acknowledged { view, op, checksum }));
        self.log_entry_seen(&LogEntry { view, op, checksum, by, kind: "PrepareOk" });
        let header = self.facts.log.get(op).and_then(|known| known.header(checksum));
        if header.is_some_and(|header| header.view < view) {
            self.coverage.count(CoverageMark::ReAcknowledged);
        }
    }

    #[cold]
    fn start_view_sent(&mut self, from: ReplicaIndex, view: ViewNumber, start: &StartView) {
        if view > self.facts.log.newest().0 {
            self.count_view(view, start);
        }
        self.log_seen(from, view, &start.headers, "StartView");
        self.facts.log.record_head(view, start.op, self.facts.now);
        let last = start.headers.last().map(EntryId::of);
        self.commit_number_sent(from, view, start.commit, last.as_ref(), Evidence::StartView);
    }

    /// A view starts.
    #[cold]
    fn count_view(&mut self, view: ViewNumber, start: &StartView) {
        let log = &self.facts.log;
        let is_kept = start.op > log.commit();
        let is_skipped = view > log.newest().0.next();
        // Whether the disk holds an entry that the log of the new view lacks.
        let is_truncated = |replica: &ReplicaFacts| {
            let known = |op| replica.disk.known_entry(op).filter(|entry| entry.op == op);
            let differs = |header: &Header| {
                known(header.op).is_some_and(|entry| entry.checksum != header.checksum)
            };
            known(start.op.next()).is_some() || start.headers.iter().any(differs)
        };
        let is_truncated = self.facts.replicas.iter().any(is_truncated);
        self.coverage.count_all([
            (CoverageMark::ViewStarted, true),
            (CoverageMark::SuffixKept, is_kept),
            (CoverageMark::SuffixTruncated, is_truncated),
            (CoverageMark::ViewSkipped, is_skipped),
        ]);
    }

    #[cold]
    fn do_view_change_sent(&mut self, by: ReplicaIndex, promise: &DoViewChange) {
        // The entries that the checkpoint covers are committed, but not necessarily in the log view
        // of the sender: a replica keeps its log view when it fetches a checkpoint.
        let checkpoint = self.facts.superblock(by).checkpoint_op();
        let covered = promise.headers.partition_point(|header| header.op <= checkpoint);
        for header in &promise.headers[..covered] {
            if self.entry_seen(by, header, "DoViewChange") {
                let (Header { op, checksum, .. }, view) = (*header, promise.log_view);
                self.claimed(&Claim { op, checksum, view, by, evidence: Evidence::Checkpoint });
            }
        }
        self.log_seen(by, promise.log_view, &promise.headers[covered..], "DoViewChange");
        // The commit number is not evidence: the sender may have received it in a view whose log it
        // does not have.
    }

    #[cold]
    fn new_state_sent(&mut self, from: ReplicaIndex, view: ViewNumber, state: &NewState) {
        self.coverage.count(CoverageMark::GapRepaired);
        for entry in state.entries.iter() {
            self.log_seen(from, view, std::slice::from_ref(entry.header()), "NewState");
            self.batch_seen(entry);
        }
        let last = state.entries.last().map(|last| EntryId::of(last.header()));
        let commit = last.as_ref().map_or(state.commit, |last| state.commit.min(last.op));
        self.commit_number_sent(from, view, commit, last.as_ref(), Evidence::NewState);
        // Later messages may have shown the rest of the log.
        self.commit_number_sent(from, view, state.commit, None, Evidence::NewState);
    }

    /// `by` states that everything up to `op` is committed in the log of `view`. `known` is an
    /// entry of that log at `op` or later.
    fn commit_number_sent(
        &mut self,
        by: ReplicaIndex,
        view: ViewNumber,
        op: OpNumber,
        known: Option<&EntryId>,
        evidence: Evidence,
    ) {
        if op == OpNumber::ZERO {
            return;
        }
        let log = &self.facts.log;
        let seen = log.get(op).and_then(|known| known.in_view(view));
        // Entries up to the commit number were compared with the log of the view when they were
        // seen.
        let checksum = seen.or_else(|| {
            let known = known.filter(|_| op > log.commit())?;
            log.ancestor(known.op, known.checksum, op)
        });
        if let Some(checksum) = checksum {
            self.claimed(&Claim { op, checksum, view, by, evidence });
        }
    }

    /// A replica has completed a step, in which its machine's clocks showed these nanoseconds.
    /// Its service may have answered a read, and it may have prepared entries.
    pub fn step_ended(
        &mut self,
        now: Time,
        replica: ReplicaIndex,
        (wall, monotonic): (u64, u64),
        read: Option<ReadTime>,
        prepared: &[Header],
    ) {
        self.judge(|all, facts| {
            all.step_ended(facts, &StepEnded { replica, now, wall, monotonic, read, prepared })
        });
    }

    pub(super) fn message_delivered(
        &mut self,
        message: &Message,
        to: ReplicaIndex,
        delivery: &Delivery,
    ) {
        let delivered = Delivered { to, message, sent: delivery.sent };
        self.judge(|all, facts| all.message_delivered(facts, &delivered));
        let known = self.facts.replica(to);
        let is_late = known.booted_at > Time::ZERO && delivery.sent < known.booted_at;
        let is_old = message.view < known.disk.superblock().view;
        let is_of_view_change = matches!(
            message.command,
            Command::StartViewChange | Command::DoViewChange(_) | Command::StartView(_)
        );
        self.coverage.count_all([
            (CoverageMark::LateDelivered, is_late),
            (CoverageMark::OldViewDelivered, is_old),
            (CoverageMark::LateViewChangeDelivered, is_late && is_of_view_change),
        ]);
    }
}
