//! Normal operation (VR Revisited 4.1): the primary prepares, backups acknowledge, and a quorum
//! commits.

use alloc::sync::Arc;

use super::checkpoint::NO_CHECKPOINTS;
use super::sessions::Activity;
use super::{Backup, Primary, Replica, ignore};
use crate::checksum::Checksum;
use crate::header::Entry;
use crate::io::{Effects, Event, Halt, Ignored};
use crate::message::{Command, Commit, CommitOk, Prepare, PrepareOk};
use crate::number::{OpNumber, ReplicaIndex, ViewNumber};
use crate::quorum::ReplicaSet;
use crate::state_machine::StateMachine;
use crate::time::{Duration, Instant};
use crate::timeout::Timeout;

/// The number of uncommitted prepares that the primary resends at once.
const RESEND_MAX: usize = 4;

impl<S: StateMachine> Replica<S> {
    /// Handles an operation from the primary (4.1, step 4).
    ///
    /// Deviation: the acknowledgement waits until the entry and all earlier ones are durable here.
    pub(super) fn on_prepare(
        &mut self,
        from: ReplicaIndex,
        view: ViewNumber,
        prepare: Prepare,
        effects: &mut Effects,
    ) {
        if let Some(reason) = self.ignores_prepare(from, view, &prepare) {
            if !self.keep_early(from, view, &prepare) {
                ignore(from, reason, effects);
            }
            return;
        }
        let Prepare { entry, commit } = prepare;
        let op = entry.header().op;
        self.backup.primary_commit = self.backup.primary_commit.max(commit);
        if op <= self.journal.op() {
            let checksum = entry.header().checksum;
            // All replicas in normal operation have prefixes of the same log. Operations that only
            // a checkpoint has are committed, so they are equal too.
            if self.journal.checksum(op).is_some_and(|own| own != checksum) {
                self.halt(Halt::Forked, effects);
                return;
            }
            if op <= self.journal.durable() {
                self.send_prepare_ok(op, checksum, effects);
            } else if self.journal.wants(&entry) {
                self.accept_repaired(from, entry, effects);
            }
            ignore(from, Ignored::AlreadyPrepared, effects);
            self.learn_commit(commit, effects);
            return;
        }
        self.on_progress();
        if op == self.journal.op().next() {
            self.append_ahead(entry, effects);
            if self.journal.op() >= op {
                self.note_caught_up();
            }
        } else {
            self.keep_ahead(from, entry, effects);
        }
        self.learn_commit(commit, effects);
    }

    fn ignores_prepare(
        &self,
        from: ReplicaIndex,
        view: ViewNumber,
        prepare: &Prepare,
    ) -> Option<Ignored> {
        if let Some(reason) = self.ignores_unless_normal_in(view) {
            return Some(reason);
        }
        if from != self.configuration.primary(view) {
            return Some(Ignored::NotFromPrimary);
        }
        if prepare.entry.header().view > view {
            return Some(Ignored::Misdirected);
        }
        None
    }

    /// Appends the next operation, and early ones that now follow.
    pub(super) fn append_ahead(&mut self, entry: Arc<Entry>, effects: &mut Effects) {
        let mut next = Some(entry);
        while let Some(entry) = next {
            if self.journal.is_full() {
                // The replica requests the entry again when the next checkpoint is durable.
                self.backup.requested = self.journal.op();
                self.timers.ensure(Timeout::Repair, self.now);
                effects.event(Event::Ignored { from: None, reason: Ignored::LogFull });
                return;
            }
            if entry.header().parent != self.journal.head().checksum {
                self.halt(Halt::Forked, effects);
                return;
            }
            self.append(entry, effects);
            self.backup.ahead.pop_front();
            next = self.backup.ahead.front_mut().and_then(Option::take);
        }
    }

    /// Keeps an early operation, and requests the missing ones before it.
    #[cold]
    fn keep_ahead(&mut self, from: ReplicaIndex, entry: Arc<Entry>, effects: &mut Effects) {
        let gap = self.journal.op().next();
        let place = entry.header().op.get() - gap.get();
        let place_max = 2 * u64::from(self.configuration.pipeline_max);
        effects.event(Event::GapFound { op: gap });
        self.timers.ensure(Timeout::Repair, self.now);
        let is_kept = self.backup.keep_ahead(place, place_max, &entry);
        ignore(from, if is_kept { Ignored::Gap } else { Ignored::TooFarAhead }, effects);
    }

    /// Acknowledges all entries that became durable after `before`, unless the primary has
    /// committed them.
    pub(super) fn send_prepare_oks(&self, before: OpNumber, effects: &mut Effects) {
        let first = before.max(self.backup.primary_commit).next().max(self.journal.base());
        for op in (first.get()..=self.journal.durable().get()).map(OpNumber::new) {
            let checksum = self.journal.checksum(op).expect("not below the base");
            self.send_prepare_ok(op, checksum, effects);
        }
    }

    /// Acknowledges one operation to the primary of this view, whatever the view of the entry.
    fn send_prepare_ok(&self, op: OpNumber, checksum: Checksum, effects: &mut Effects) {
        assert!(op <= self.journal.durable());
        assert_eq!(self.views.view_durable(), self.view());
        assert_eq!(self.superblock_newest().log_view, self.view());
        if !self.is_member() {
            return;
        }
        let primary = self.configuration.primary(self.view());
        let prepare_ok = PrepareOk { op, checksum, checkpoint: self.checkpoints.durable_op() };
        self.send(primary, Command::PrepareOk(prepare_ok), effects);
    }

    /// Handles an acknowledgement (4.1, step 5).
    pub(super) fn on_prepare_ok(
        &mut self,
        from: ReplicaIndex,
        view: ViewNumber,
        prepare_ok: PrepareOk,
        effects: &mut Effects,
    ) {
        if let Some(reason) = self.ignores_prepare_ok(view, &prepare_ok) {
            ignore(from, reason, effects);
            return;
        }
        self.learn_checkpoint(from, prepare_ok.checkpoint, effects);
        assert!(prepare_ok.op > self.commit_max);
        if self.acknowledge(from, prepare_ok.op) {
            self.commit_acknowledged(effects);
        } else {
            ignore(from, Ignored::AlreadyCounted, effects);
        }
    }

    fn ignores_prepare_ok(&self, view: ViewNumber, prepare_ok: &PrepareOk) -> Option<Ignored> {
        if let Some(reason) = self.ignores_unless_normal_in(view) {
            return Some(reason);
        }
        if !self.is_primary() {
            return Some(Ignored::NotPrimary);
        }
        if prepare_ok.op <= self.commit_max {
            return Some(Ignored::AlreadyCounted);
        }
        if self.journal.checksum(prepare_ok.op) != Some(prepare_ok.checksum) {
            return Some(Ignored::BrokenChain);
        }
        None
    }

    /// Counts `replica` among those that have `op`. Returns whether this is new.
    fn acknowledge(&mut self, replica: ReplicaIndex, op: OpNumber) -> bool {
        let place = op.get() - self.commit_max.get() - 1;
        let place = usize::try_from(place).expect("at most a pipeline");
        self.primary.pipeline[place].insert(replica)
    }

    /// Counts the primary's own durable entries after `before`.
    pub(super) fn acknowledge_own(&mut self, before: OpNumber, effects: &mut Effects) {
        let first = before.max(self.commit_max).next();
        for op in first.get()..=self.journal.durable().get() {
            self.acknowledge(self.me, OpNumber::new(op));
        }
        self.commit_acknowledged(effects);
    }

    /// Commits the operations that a quorum has, strictly in order.
    pub(super) fn commit_acknowledged(&mut self, effects: &mut Effects) {
        let before = self.commit_max;
        while let Some(holders) = self.primary.pipeline.front() {
            let header = self.journal.header(self.commit_max.next());
            let header = header.expect("the pipeline is in the log");
            if !self.configuration.is_commit_quorum(header, *holders) {
                break;
            }
            self.primary.pipeline.pop_front();
            self.commit_max = self.commit_max.next();
        }
        if self.commit_max > before {
            self.time_committed();
            if self.primary.pipeline.is_empty() {
                self.timers.stop(Timeout::ResendPrepare);
            } else {
                self.timers.start(Timeout::ResendPrepare, self.now);
            }
        }
        self.execute_committed(effects);
        self.prepare_queued(effects);
    }

    /// Resends uncommitted prepares to the replicas that have not acknowledged them.
    pub(super) fn on_resend_prepare_timeout(&mut self, effects: &mut Effects) {
        if self.primary.has_stepped_down || self.primary.pipeline.is_empty() {
            return;
        }
        for place in 0..self.primary.pipeline.len().min(RESEND_MAX) {
            let holders = self.primary.pipeline[place];
            let op = self.commit_max.plus(place as u64 + 1);
            let entry = Arc::clone(self.journal.entry(op).expect("the pipeline is in the log"));
            let command = Command::Prepare(Prepare { entry, commit: self.commit_max });
            for to in self.configuration.replicas() {
                if to != self.me && !holders.contains(to) {
                    self.send(to, command.clone(), effects);
                }
            }
        }
        self.timers.back_off(Timeout::ResendPrepare, self.now);
    }

    /// Sends the heartbeat, with or without traffic. Backups detect missed prepares by its commit
    /// number.
    pub(super) fn on_send_commit_timeout(&mut self, effects: &mut Effects) {
        assert!(self.is_primary());
        if !self.primary.has_stepped_down {
            self.send_heartbeat(effects);
        }
    }

    /// Sends a heartbeat, whose replies confirm all reads that have arrived before.
    pub(super) fn send_heartbeat(&mut self, effects: &mut Effects) {
        let next = Instant::from_ns(self.primary.heartbeat.as_ns() + 1);
        let sent_at = self.now.max(next);
        self.primary.heartbeat = sent_at;
        self.primary.confirm_reads_by(sent_at);
        let commit = Commit {
            commit: self.commit_max,
            checksum: self.journal.checksum(self.commit_max).expect("at most the head"),
            sent_at,
            checkpoint: self.agreed_checkpoint(),
        };
        self.broadcast(&Command::Commit(commit), effects);
        self.timers.start(Timeout::SendCommit, self.now);
        self.note_activity();
    }

    /// Handles a heartbeat with the commit number (4.1, step 6).
    pub(super) fn on_commit(
        &mut self,
        from: ReplicaIndex,
        view: ViewNumber,
        commit: Commit,
        effects: &mut Effects,
    ) {
        if let Some(reason) = self.ignores_commit(from, view, &commit) {
            ignore(from, reason, effects);
            return;
        }
        if self.journal.checksum(commit.commit).is_some_and(|own| own != commit.checksum) {
            self.halt(Halt::Forked, effects);
            return;
        }
        if self.halt_if_diverged(commit.checkpoint, effects) {
            return;
        }
        self.backup.heartbeat = Some(commit.sent_at);
        self.backup.primary_commit = self.backup.primary_commit.max(commit.commit);
        self.on_progress();
        self.timers.forget_attempts(Timeout::AbandonViewChange);
        if !self.is_member() {
            self.ask_to_join(from, effects);
        } else if !self.is_disk_hung() {
            let (sent_at, checkpoint) = (commit.sent_at, self.checkpoints.durable_id());
            let (op, will_stop) = (self.journal.durable(), self.will_stop);
            let ok = CommitOk { sent_at, checkpoint, op, will_stop };
            self.send(from, Command::CommitOk(ok), effects);
        }
        self.learn_commit(commit.commit, effects);
    }

    fn ignores_commit(
        &self,
        from: ReplicaIndex,
        view: ViewNumber,
        commit: &Commit,
    ) -> Option<Ignored> {
        if let Some(reason) = self.ignores_unless_normal_in(view) {
            return Some(reason);
        }
        if from != self.configuration.primary(view) {
            return Some(Ignored::NotFromPrimary);
        }
        // A duplicate of an old heartbeat must not hide a crash of the primary.
        if self.backup.heartbeat.is_some_and(|newest| commit.sent_at <= newest) {
            return Some(Ignored::OldHeartbeat);
        }
        None
    }

    /// The primary of this view has made progress, so all votes to leave the view are void.
    fn on_progress(&mut self) {
        self.timers.start(Timeout::SuspectPrimary, self.now);
        self.timers.stop(Timeout::ResendStartViewChange);
        self.timers.stop(Timeout::ForgetVotes);
        self.votes.clear();
    }

    /// Handles a commit number from a replica in normal operation in this view.
    pub(super) fn learn_commit(&mut self, commit: OpNumber, effects: &mut Effects) {
        assert!(!self.is_primary());
        self.commit_max = self.commit_max.max(commit);
        if self.commit_max > self.journal.op() {
            if !self.timers.is_running(Timeout::Repair) {
                effects.event(Event::GapFound { op: self.journal.op().next() });
            }
            self.timers.ensure(Timeout::Repair, self.now);
        }
        self.execute_committed(effects);
    }

    /// Handles the reply to a heartbeat.
    pub(super) fn on_commit_ok(
        &mut self,
        from: ReplicaIndex,
        view: ViewNumber,
        commit_ok: CommitOk,
        effects: &mut Effects,
    ) {
        let reason = self.ignores_unless_normal_in(view).or_else(|| {
            let is_ours = self.is_primary() && commit_ok.sent_at <= self.primary.heartbeat;
            (!is_ours).then_some(Ignored::NotPrimary)
        });
        if let Some(reason) = reason {
            ignore(from, reason, effects);
            return;
        }
        let acked_heartbeat = &mut self.primary.acked_heartbeat[from.index()];
        *acked_heartbeat = commit_ok.sent_at.max(*acked_heartbeat);
        self.primary.durable[from.index()] = commit_ok.op;
        self.learn_checkpoint(from, commit_ok.checkpoint.op, effects);
        self.compare_checkpoint(from, commit_ok.checkpoint, effects);
        self.answer_reads(effects);
        self.confirm_root(effects);
        self.hand_over(from, &commit_ok, effects);
    }

    /// Steps down if no quorum replies to this primary, or if its disk hangs. Otherwise its
    /// heartbeats would keep the backups in a view that serves no client.
    pub(super) fn on_check_quorum_timeout(&mut self, effects: &mut Effects) {
        assert!(self.is_primary());
        self.timers.start(Timeout::CheckQuorum, self.now);
        let has_quorum = self.configuration.is_view_quorum(self.journal.head(), self.responsive());
        let is_stalled = self.is_stalled();
        if has_quorum && !is_stalled {
            self.timers.forget_attempts(Timeout::AbandonViewChange);
            return;
        }
        if self.now < self.primary.replies_expected_at && !is_stalled {
            return;
        }
        effects.event(Event::SteppedDown { view: self.view(), has_quorum });
        self.step_down();
        self.vote_to_leave(effects);
    }

    /// Leads no longer, and waits for a view change.
    fn step_down(&mut self) {
        self.primary.has_stepped_down = true;
        for timeout in [Timeout::CheckQuorum, Timeout::SendCommit, Timeout::ResendPrepare] {
            self.timers.stop(timeout);
        }
    }

    /// The replicas that have replied to this primary lately, and the primary itself if its disk
    /// works.
    fn responsive(&self) -> ReplicaSet {
        let timeout = self.configuration.timeouts.check_quorum;
        ReplicaSet::of(|replica| {
            let acked = self.primary.acked_heartbeat[replica.index()];
            if replica == self.me { !self.is_disk_hung() } else { self.now.since(acked) <= timeout }
        })
    }

    /// Allows the backups to start their replies to heartbeats `later` than usual.
    pub(super) fn expect_replies_after(&mut self, later: Duration) {
        let timeout = self.configuration.timeouts.check_quorum;
        self.primary.replies_expected_at = self.now.plus(later).plus(timeout);
    }

    /// Starts to lead the view, whose log is durable here.
    pub(super) fn become_primary(&mut self) {
        assert!(self.is_primary());
        let op = self.journal.op();
        assert_eq!(self.journal.durable(), op);
        let mut own = ReplicaSet::EMPTY;
        own.insert(self.me);
        self.primary.pipeline.clear();
        // Surviving entries keep their place. Acknowledgements of earlier views don't count.
        for _ in self.commit_max.get()..op.get() {
            self.primary.pipeline.push_back(own);
        }
        self.primary.first_op = op;
        self.primary.heartbeat = self.now;
        self.primary.acked_heartbeat = [self.now; _];
        self.primary.activity = Activity::since(self.now, self.commit_min);
        self.comparison.begin_view();
        self.primary.has_stepped_down = false;
        // The backups have to write the log of this view, on disks that may be as slow as this one.
        self.expect_replies_after(self.now.since(self.view_change_began));
        self.time_newest();
        self.timers.start(Timeout::SendCommit, self.now);
        self.timers.start(Timeout::CheckQuorum, self.now);
        if !self.primary.pipeline.is_empty() {
            self.timers.start(Timeout::ResendPrepare, self.now);
        }
    }

    /// Starts to follow the view.
    pub(super) fn become_backup(&mut self) {
        assert!(!self.is_primary());
        self.backup.clear();
        self.timers.start(Timeout::SuspectPrimary, self.now);
    }
}

impl Primary {
    /// Clears the state of a primary.
    pub(super) fn clear(&mut self) {
        self.pipeline.clear();
        self.reads.clear();
        self.heartbeat = Instant::ZERO;
        self.first_op = OpNumber::ZERO;
        self.founded_at = None;
        self.draining_since = None;
        self.acked_heartbeat = [Instant::ZERO; _];
        self.durable = [OpNumber::ZERO; _];
        self.replies_expected_at = Instant::ZERO;
        self.checkpoints = NO_CHECKPOINTS;
        self.timed = None;
        self.joining = None;
        self.removing = None;
        self.removal_asked = None;
        self.has_stepped_down = false;
    }
}

impl Backup {
    /// Keeps an entry that is `place` positions after the next one, if that is less than
    /// `place_max`. Returns whether it was kept.
    pub(super) fn keep_ahead(&mut self, place: u64, place_max: u64, entry: &Arc<Entry>) -> bool {
        let Some(place) = usize::try_from(place).ok().filter(|_| place < place_max) else {
            return false;
        };
        if self.ahead.len() <= place {
            self.ahead.resize(place + 1, None);
        }
        self.ahead[place] = Some(Arc::clone(entry));
        true
    }

    /// Clears the state of a backup.
    pub(super) fn clear(&mut self) {
        self.ahead.clear();
        self.requested = OpNumber::ZERO;
        self.heartbeat = None;
        self.primary_commit = OpNumber::ZERO;
        self.forwarded.clear();
    }

    /// Removes a forwarded request. Returns whether this backup had forwarded it.
    pub(super) fn take_forwarded(&mut self, request: Checksum) -> bool {
        let place = self.forwarded.iter().position(|forwarded| *forwarded == request);
        place.and_then(|place| self.forwarded.remove(place)).is_some()
    }
}
