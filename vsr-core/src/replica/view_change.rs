//! View change (VR Revisited 4.2): votes, durable promises, and the log of the new view.
//!
//! Deviation: in the paper, `StartViewChange` names the view to enter, and every receiver enters
//! it. Here it names the view to leave, and no replica moves before a quorum has voted. So a
//! replica that receives nothing cannot disturb a working view.
//!
//! As in the paper, the greatest log view wins, then the greatest op. Two rules make this safe: an
//! acknowledgement covers the whole log up to its operation, durably, and `log_view` increases only
//! when the whole log of that view is durable. So the log in a promise contains everything that its
//! sender acknowledged, except for truncated entries. Those were truncated because a later view
//! began without them, or because a quorum of nacks proved that they were never committed.

use alloc::sync::Arc;

use super::log_install::Install;
use super::log_selection::{self, SelectedLog, Selection};
use super::request::QueuedRequest;
use super::{Replica, ignore};
use crate::header::{Disks, Header};
use crate::io::{Effects, Event, Halt, Ignored, Status};
use crate::message::{Command, DoViewChange, GetView, Message, StartView};
use crate::number::{Nonce, OpNumber, REPLICA_COUNT_MAX, ReplicaIndex, ViewNumber};
use crate::quorum::ReplicaSet;
use crate::state_machine::StateMachine;
use crate::superblock::is_chain;
use crate::timeout::Timeout;

/// The last view that each replica voted to leave.
#[derive(Debug, Default)]
pub(super) struct Votes {
    of: [Option<ViewNumber>; REPLICA_COUNT_MAX as usize],
}

/// The promises for one view, by sender.
#[derive(Debug, Default)]
pub(super) struct Promises {
    of: [Option<Arc<DoViewChange>>; REPLICA_COUNT_MAX as usize],
    /// Whether this replica's own promise is durable.
    is_own_durable: bool,
}

impl Votes {
    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    fn forget_all_but(&mut self, replica: ReplicaIndex) {
        let kept = self.of[replica.index()];
        self.clear();
        self.of[replica.index()] = kept;
    }

    fn withdraw(&mut self, replica: ReplicaIndex) {
        self.of[replica.index()] = None;
    }

    /// The replicas that voted to leave `view` or a later one, and the latest of those views.
    fn to_leave(&self, view: ViewNumber) -> (ReplicaSet, ViewNumber) {
        let mut voters = ReplicaSet::EMPTY;
        let mut newest = view;
        for (index, vote) in (0..).zip(self.of) {
            if let Some(vote) = vote.filter(|vote| *vote >= view) {
                voters.insert(ReplicaIndex::new(index));
                newest = newest.max(vote);
            }
        }
        (voters, newest)
    }
}

impl Promises {
    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    pub(super) const fn is_own_durable(&self) -> bool {
        self.is_own_durable
    }

    /// Stores the promise of `from`, unless it says nothing new. Returns whether it does: it is the
    /// first from its disk, or corrupt entries have been repaired since.
    fn insert(&mut self, from: ReplicaIndex, promise: Arc<DoViewChange>) -> bool {
        let known = &mut self.of[from.index()];
        let is_known = known.as_ref().is_some_and(|known| {
            let is_repaired = known.disk == promise.disk
                && known.log_view == promise.log_view
                && known.op == promise.op
                && known.spoiled != promise.spoiled
                && known.spoiled | promise.spoiled == known.spoiled;
            known.disk == promise.disk && !is_repaired
        });
        if !is_known {
            *known = Some(promise);
        }
        !is_known
    }

    /// The newest durable checkpoint of each of these disks.
    pub(super) fn checkpoints(&self, disks: &Disks) -> [OpNumber; REPLICA_COUNT_MAX as usize] {
        core::array::from_fn(|index| {
            let promise = self.of[index].as_ref().filter(|promise| promise.disk == disks[index]);
            promise.map_or(OpNumber::ZERO, |promise| promise.checkpoint)
        })
    }
}

impl<S: StateMachine> Replica<S> {
    /// Votes to leave the view after silence of the primary. The backup continues to follow it.
    pub(super) fn on_suspect_primary_timeout(&mut self, effects: &mut Effects) {
        assert_eq!(self.status(), Status::Normal);
        self.vote_to_leave(effects);
        // Only the link to the primary may be broken. Other replicas of the view can supply the
        // missing entries.
        self.timers.ensure(Timeout::Repair, self.now);
    }

    /// Votes to leave the view, and repeats the vote until the view ends or its primary returns.
    pub(super) fn vote_to_leave(&mut self, effects: &mut Effects) {
        if !self.is_member() {
            self.ask_all_to_join(effects);
            return;
        }
        let view = self.view();
        assert_eq!(self.views.view_durable(), view);
        effects.event(Event::Voted { view });
        self.votes.of[self.me.index()] = Some(view);
        self.broadcast(&Command::StartViewChange, effects);
        self.timers.start(Timeout::ResendStartViewChange, self.now);
        self.count_votes(effects);
    }

    /// Repeats the vote.
    pub(super) fn on_resend_start_view_change_timeout(&mut self, effects: &mut Effects) {
        if self.votes.of[self.me.index()] != Some(self.view()) {
            return;
        }
        self.broadcast(&Command::StartViewChange, effects);
        self.timers.back_off(Timeout::ResendStartViewChange, self.now);
    }

    /// Handles a vote to leave the envelope's view (4.2, step 1).
    #[cold]
    pub(super) fn on_start_view_change(
        &mut self,
        from: ReplicaIndex,
        view: ViewNumber,
        effects: &mut Effects,
    ) {
        if view < self.view() {
            // The sender has missed the end of this view.
            self.send_start_view(from, None, effects);
            ignore(from, Ignored::OlderView, effects);
            return;
        }
        let vote = &mut self.votes.of[from.index()];
        let is_new = vote.is_none();
        *vote = Some(view).max(*vote);
        self.timers.ensure(Timeout::ForgetVotes, self.now);
        self.count_votes(effects);
        if is_new && self.votes.of[self.me.index()] == Some(view) {
            // The sender may have forgotten the own vote, whose repetitions are rare by now. With
            // these replies, the last voter of a quorum has all votes after one round trip.
            self.send(from, Command::StartViewChange, effects);
        }
    }

    /// Enters a `view` that another replica wants to leave, if this one has voted in vain to leave
    /// an earlier one.
    ///
    /// Its log may be too old to count the votes of today's members, and they ignore votes about an
    /// earlier view. A replica that is installing a log sends no promise that it could follow. Even
    /// a voter that this log names as removed may be a new member in the same place.
    #[cold]
    pub(super) fn follow_voter(&mut self, view: ViewNumber, effects: &mut Effects) {
        let has_voted = self.votes.of[self.me.index()] == Some(self.view());
        if view > self.view() && has_voted && self.is_member() {
            self.transition_to_view_change(view, effects);
        }
    }

    /// Forgets the votes of others. Old votes must not count together with new ones.
    pub(super) fn on_forget_votes_timeout(&mut self) {
        self.votes.forget_all_but(self.me);
    }

    /// Leaves the view once a quorum has voted.
    fn count_votes(&mut self, effects: &mut Effects) {
        let (voters, newest) = self.votes.to_leave(self.view());
        if self.is_member() && self.configuration.is_view_quorum(self.journal.head(), voters) {
            self.transition_to_view_change(self.view_after(newest), effects);
        }
    }

    /// Truncates the log to the entries that a promise covers. Entries that are not durable were
    /// never acknowledged. Entries of an unfinished new log don't belong to the old one. Executed
    /// entries are durable and stay.
    fn truncate_to_own_log(&mut self, effects: &mut Effects) {
        let own = self.install.as_ref().and_then(Install::base_of_own_log);
        let own = own.unwrap_or(OpNumber::new(u64::MAX)).min(self.journal.durable_once());
        // If the log has just restarted after a checkpoint, the superblock with the promise also
        // names that checkpoint.
        let own = own.max(self.journal.base());
        self.keep_fetched(own);
        match self.checkpoints.fetched_and_named().copied() {
            // The superblock will name this checkpoint, so the log must restart after it here too.
            Some(header) if header.op > own => self.restart_log(&header, effects),
            Some(_) | None => self.journal.truncate(own),
        }
        let root = self.superblock_newest().root;
        self.begin_with(&root);
    }

    /// Leaves the current view for `view`. From now on, the replica acknowledges nothing of older
    /// views. It sends its promise when that is durable.
    pub(super) fn transition_to_view_change(&mut self, view: ViewNumber, effects: &mut Effects) {
        self.forget_silent_primary();
        self.truncate_to_own_log(effects);
        self.views.transition_to_view_change(view);
        self.begin_view_change();
        assert!(self.journal.op() >= self.commit_min);
        self.status_changed(effects);
        self.write_superblock(effects);
    }

    /// Continues the view change that was active before a restart. The promise is durable.
    pub(super) fn resume_view_change(&mut self, effects: &mut Effects) {
        assert_eq!(self.status(), Status::ViewChange);
        self.begin_view_change();
        self.on_promise_durable(effects);
    }

    fn begin_view_change(&mut self) {
        self.view_change_began = self.now;
        self.committed_before = self.commit_max.min(self.journal.op());
        self.follow_timelines();
        self.votes.clear();
        self.promises.clear();
        self.install = None;
        self.early.clear();
        self.queue.extend(self.primary.take_reads());
        self.primary.clear();
        self.backup.clear();
        if self.newer_view.is_some_and(|newer| newer <= self.view()) {
            self.newer_view = None;
        }
        let is_previous_unfinished = self.timers.is_running(Timeout::AbandonViewChange);
        self.timers.stop_all();
        if is_previous_unfinished {
            // Perhaps the disks are too slow for the timeout.
            self.timers.back_off(Timeout::AbandonViewChange, self.now);
        } else {
            self.timers.restart(Timeout::AbandonViewChange, self.now);
        }
        if self.transfer.is_some() {
            self.timers.start(Timeout::Repair, self.now);
        }
    }

    /// Handles a durable promise.
    pub(super) fn on_promise_durable(&mut self, effects: &mut Effects) {
        assert!(!self.promises.is_own_durable);
        self.promises.is_own_durable = true;
        self.timers.start(Timeout::GetView, self.now);
        if self.is_member() {
            self.send_promise(effects);
        }
    }

    /// Sends the promise that this replica had to hold back, if it has joined during a view change.
    pub(super) fn on_became_member(&mut self, effects: &mut Effects) {
        if self.promises.is_own_durable && self.install.is_none() {
            self.send_promise(effects);
        }
    }

    /// Sends the durable promise (4.2, step 2).
    ///
    /// Deviation: it goes to all replicas, so that they learn of the view even if its primary is
    /// down.
    fn send_promise(&mut self, effects: &mut Effects) {
        let promise = self.own_promise();
        self.broadcast(&Command::DoViewChange(Arc::clone(&promise)), effects);
        self.timers.start(Timeout::ResendDoViewChange, self.now);
        if self.configuration.primary(self.view()) == self.me {
            self.promises.insert(self.me, promise);
            self.select_log(effects);
        }
    }

    fn own_promise(&self) -> Arc<DoViewChange> {
        let op = self.journal.op();
        let headers = self.journal.headers_up_to(op, self.configuration.pipeline_max);
        let spoiled = headers.iter().zip(0..).filter(|(one, _)| self.journal.is_corrupt(one.op));
        let spoiled = spoiled.fold(0, |all, (_, place)| all | 1 << place);
        Arc::new(DoViewChange {
            log_view: self.log_view(),
            op,
            commit: self.commit_max,
            checkpoint: self.checkpoints.durable_op(),
            spoiled,
            reach: self.reach(),
            headers: headers.into_boxed_slice(),
            disk: self.disk(),
            root: *self.journal.root(),
            timelines: self.last_timelines(),
        })
    }

    /// Sends the promise again, unless this replica already knows the log of the new view.
    pub(super) fn on_resend_do_view_change_timeout(&mut self, effects: &mut Effects) {
        if self.status() != Status::ViewChange || self.install.is_some() {
            return;
        }
        self.broadcast(&Command::DoViewChange(self.own_promise()), effects);
        self.timers.back_off(Timeout::ResendDoViewChange, self.now);
        self.reread_corrupt(effects);
        if self.configuration.primary(self.view()) == self.me {
            // Its own promise may have become complete.
            self.select_log(effects);
        }
    }

    /// Votes to leave an unfinished view change, unless data for the new log is still arriving.
    ///
    /// Waiting does not delay a quorum. If the vote of this replica is needed to leave the view,
    /// its log is needed in the next view too.
    pub(super) fn on_abandon_view_change_timeout(&mut self, effects: &mut Effects) {
        assert_eq!(self.status(), Status::ViewChange);
        if self.install.as_mut().is_some_and(Install::take_progress) {
            self.votes.withdraw(self.me);
            self.timers.restart(Timeout::AbandonViewChange, self.now);
            return;
        }
        if !self.promises.is_own_durable {
            // Votes must name a durable view. The others may have slow disks, too.
            self.timers.back_off(Timeout::AbandonViewChange, self.now);
            return;
        }
        self.timers.restart(Timeout::AbandonViewChange, self.now);
        // An earlier vote is repeated by its own timeout.
        if self.votes.of[self.me.index()] != Some(self.view()) {
            self.vote_to_leave(effects);
        }
    }

    /// Handles a promise for the envelope's view (4.2, step 3).
    #[cold]
    pub(super) fn on_do_view_change(
        &mut self,
        from: ReplicaIndex,
        view: ViewNumber,
        promise: Arc<DoViewChange>,
        effects: &mut Effects,
    ) {
        if let Some(reason) = self.ignores_do_view_change(from, view, &promise) {
            if self.status() == Status::Normal && self.is_primary() {
                self.send_start_view(from, None, effects);
            }
            if reason == Ignored::OtherDisk {
                self.tell_removed(from, effects);
            }
            ignore(from, reason, effects);
            return;
        }
        if view > self.view() {
            self.transition_to_view_change(view, effects);
        }
        assert_eq!(view, self.view());
        if self.configuration.primary(view) != self.me {
            ignore(from, Ignored::NotPrimary, effects);
            return;
        }
        if !self.promises.insert(from, promise) {
            ignore(from, Ignored::AlreadyCounted, effects);
            return;
        }
        self.select_log(effects);
    }

    fn ignores_do_view_change(
        &self,
        from: ReplicaIndex,
        view: ViewNumber,
        promise: &DoViewChange,
    ) -> Option<Ignored> {
        if view < self.view() {
            return Some(Ignored::OlderView);
        }
        if view == self.view() && self.status() != Status::ViewChange {
            return Some(Ignored::NotViewChange);
        }
        // This replica makes no promise, so no other would follow it. The view must start first.
        if !self.is_member() {
            return Some(Ignored::NewerView);
        }
        // The sender was formatted for a new cluster, and this one knows another disk.
        let is_stranger =
            promise.root.cluster != self.cluster() && !self.has_vote(from, promise.disk);
        if is_stranger && !self.is_log_empty() {
            return Some(Ignored::OtherCluster);
        }
        if self.was_removed(from, promise.disk) && !self.is_member_in_greater_log(from, promise) {
            return Some(Ignored::OtherDisk);
        }
        let has_log = !promise.root.cluster.is_none();
        if promise.log_view >= view && has_log
            || promise.reach < promise.op
            || !self.is_log_end(promise.op, &promise.headers)
        {
            return Some(Ignored::Misdirected);
        }
        None
    }

    /// Whether the log of a promise is greater than the own one, and has its sender as a member. This
    /// replica may have missed the entry with which the sender took a vacant place.
    fn is_member_in_greater_log(&self, from: ReplicaIndex, promise: &DoViewChange) -> bool {
        let is_greater = (promise.log_view, promise.op) > (self.log_view(), self.journal.op());
        is_greater && promise.headers.last().is_some_and(|head| !head.excludes(from))
    }

    /// Whether `headers` are the last ones of a log that ends at `op`: at most a pipeline of them,
    /// and fewer if the log begins after a checkpoint.
    pub(super) fn is_log_end(&self, op: OpNumber, headers: &[Header]) -> bool {
        let most = op.get().min(u64::from(self.configuration.pipeline_max));
        headers.len() as u64 <= most
            && headers.is_empty() == (most == 0)
            && headers.last().is_none_or(|header| header.op == op)
            && is_chain(headers)
    }

    /// Selects the log of the view when a quorum has promised and this replica's own promise is
    /// durable (4.2, step 3).
    fn select_log(&mut self, effects: &mut Effects) {
        if self.install.is_some() || !self.promises.is_own_durable || !self.is_member() {
            return;
        }
        self.promises.insert(self.me, self.own_promise());
        let promises = log_selection::of_members(&self.promises.of, &self.configuration, self.me);
        let Some(promises) = promises else { return };
        match log_selection::select(&promises, &self.configuration) {
            Selection::Wait => {}
            Selection::Lost => self.halt(Halt::LogLost, effects),
            Selection::Log(selected) => {
                let SelectedLog { from, op, commit, headers, root } = selected;
                let disk = |of: &Option<Arc<DoViewChange>>| of.as_ref().map(|promise| promise.disk);
                let disks = promises.each_ref().map(|of| disk(of).unwrap_or_default());
                let is_founded = !root.cluster.is_none();
                let root = if is_founded { root } else { Header::found(self.view(), disks) };
                effects.event(Event::LogChosen { view: self.view(), from, op });
                self.begin_install(from, (op, commit), &headers, &root, effects);
            }
        }
    }

    /// The last operation that must be committed in a log that ends at `op`. A primary never has
    /// more than a pipeline of uncommitted operations.
    pub(super) fn known_committed(&self, op: OpNumber) -> OpNumber {
        op.minus(u64::from(self.configuration.pipeline_max))
    }

    /// Handles the log of the envelope's view (4.2, step 5).
    #[cold]
    pub(super) fn on_start_view(
        &mut self,
        from: ReplicaIndex,
        view: ViewNumber,
        start: &StartView,
        effects: &mut Effects,
    ) {
        if self.is_head_reply(from, view, start) {
            self.learn_head(start, effects);
            return;
        }
        if let Some(reason) = self.ignores_start_view(view, start) {
            ignore(from, reason, effects);
            if reason == Ignored::OlderView {
                self.halt_if_unknown(start, effects);
            }
            return;
        }
        if self.halt_if_unknown(start, effects) {
            return;
        }
        if view > self.view() {
            self.transition_to_view_change(view, effects);
        }
        assert_eq!(self.status(), Status::ViewChange);
        assert!(self.log_view() < view || self.views.is_new());
        let commit = start.commit.max(self.known_committed(start.op));
        self.begin_install(from, (start.op, commit), &start.headers, &start.root, effects);
    }

    fn ignores_start_view(&self, view: ViewNumber, start: &StartView) -> Option<Ignored> {
        if view < self.view() {
            return Some(Ignored::OlderView);
        }
        if view == self.view() {
            if self.status() != Status::ViewChange {
                return Some(Ignored::NotViewChange);
            }
            if self.install.is_some() {
                return Some(Ignored::AlreadyCounted);
            }
        }
        // Only the primary of a view can start it, and this replica has not.
        if self.configuration.primary(view) == self.me
            || !self.is_log_end(start.op, &start.headers)
            || start.commit > start.op
        {
            return Some(Ignored::Misdirected);
        }
        None
    }

    /// The log of the view is durable, so the replica enters normal operation.
    pub(super) fn transition_to_normal(&mut self, effects: &mut Effects) {
        let install = self.install.take().expect("the log of the view is installed");
        let log_view_durable =
            self.superblock.as_ref().expect("the superblock was read").durable().log_view;
        self.views.transition_to_normal(log_view_durable);
        assert_eq!(self.journal.op(), install.op());
        self.commit_max = self.commit_max.max(install.commit());
        self.fetched.clear();
        let queue = core::mem::take(&mut self.queue);
        self.drop_useless_transfer();
        let checkpoints = self.promises.checkpoints(&self.journal.head().disks);
        self.promises.clear();
        self.votes.clear();
        self.timers.stop_all();
        self.status_changed(effects);
        if self.newer_view.is_some() {
            self.timers.start(Timeout::GetView, self.now);
        }
        if self.is_primary() {
            self.become_primary();
            let may_change_root = self.is_log_empty() && !self.is_alone();
            self.primary.founded_at = may_change_root.then_some(self.now);
            self.primary.checkpoints = checkpoints;
            for to in self.configuration.replicas().filter(|to| *to != self.me) {
                self.send_start_view(to, None, effects);
            }
            self.commit_acknowledged(effects);
        } else {
            self.become_backup();
            self.backup.primary_commit = install.commit();
            self.send_prepare_oks(OpNumber::ZERO, effects);
            self.learn_commit(install.commit(), effects);
        }
        if self.standing.is_halted() {
            return;
        }
        // Early operations don't show that this replica has caught up.
        let log_source = self.log_source;
        for prepare in core::mem::take(&mut self.early).into_values() {
            self.on_prepare(self.configuration.primary(self.view()), self.view(), prepare, effects);
            if self.standing.is_halted() {
                return;
            }
        }
        self.log_source = log_source;
        self.announce_successor(effects);
        for QueuedRequest { request, forwarder } in queue {
            self.on_request(request, forwarder, effects);
        }
    }

    /// Sends the log of this view, if the replica is in normal operation.
    pub(super) fn send_start_view(
        &self,
        to: ReplicaIndex,
        nonce: Option<Nonce>,
        effects: &mut Effects,
    ) {
        let mut op = self.journal.durable();
        // A log with missing entries is shorter than the log of the view.
        if self.status() != Status::Normal || op < self.journal.base() || self.journal.has_missing()
        {
            return;
        }
        if nonce.is_some() && self.is_primary() {
            // Other replicas may have acknowledged entries that are not durable here yet.
            op = self.journal.op();
        }
        let headers = self.journal.headers_up_to(op, self.configuration.pipeline_max);
        let start = StartView {
            root: *self.journal.root(),
            op,
            commit: self.commit_max.min(op),
            headers: headers.into_boxed_slice(),
            nonce,
            timelines: self.last_timelines(),
        };
        self.send(to, Command::StartView(Arc::new(start)), effects);
    }

    /// Handles a request for the log of a view.
    #[cold]
    pub(super) fn on_get_view(&self, from: ReplicaIndex, get_view: GetView, effects: &mut Effects) {
        if self.status() != Status::Normal || self.view() < get_view.view {
            ignore(from, Ignored::NotHere, effects);
            return;
        }
        self.send_start_view(from, Some(get_view.nonce), effects);
    }

    /// Requests the log of a later view when a message shows that others are in it. That alone
    /// does not make the replica enter the view.
    ///
    /// Deviation: in the paper, a replica that learns of a later view truncates its log to the
    /// commit-number and fetches the rest (5.2). That can remove the last copy of a committed
    /// operation from a quorum.
    pub(super) fn notice_newer_view(&mut self, message: &Message, effects: &mut Effects) {
        let seen = self.newer_view.unwrap_or_else(|| self.view());
        if message.view <= seen {
            if message.view > self.view() {
                // The log of an older view may have stopped the timer, and may never be complete.
                self.timers.ensure(Timeout::GetView, self.now);
            }
            return;
        }
        // These messages are a promise or the log itself, so no request is needed.
        if matches!(message.command, Command::DoViewChange(_) | Command::StartView(_)) {
            return;
        }
        self.newer_view = Some(message.view);
        self.request_view(message.from, message.view, effects);
        self.timers.start(Timeout::GetView, self.now);
    }

    pub(super) fn request_view(
        &mut self,
        to: ReplicaIndex,
        view: ViewNumber,
        effects: &mut Effects,
    ) {
        let nonce = self.next_nonce();
        self.send(to, Command::GetView(GetView { view, nonce }), effects);
    }

    /// Requests the log of a view from its primary and one other replica, or from all.
    ///
    /// The newest view that this replica has heard of may never start, while the others settle in an
    /// earlier one. So it asks for the oldest view that would help, and gets that one or a later one.
    pub(super) fn on_get_view_timeout(&mut self, effects: &mut Effects) {
        let needs_own_view = (self.status() == Status::ViewChange || self.must_request_head())
            && self.install.is_none();
        let newer = self.newer_view.filter(|newer| *newer > self.view());
        if !needs_own_view && newer.is_none() {
            return;
        }
        let view = if needs_own_view { self.view() } else { self.view().next() };
        let primary = self.configuration.primary(newer.unwrap_or(view));
        if primary != self.me {
            self.request_view(primary, view, effects);
        }
        // A disk that does not belong to the cluster must learn that before it leaves the view.
        let (me, chosen, asks_all) = (self.me, self.random_peer(), self.cluster().is_none());
        for peer in self.configuration.replicas().filter(|peer| *peer != me && *peer != primary) {
            if asks_all || chosen == Some(peer) {
                self.request_view(peer, view, effects);
            }
        }
        self.timers.back_off(Timeout::GetView, self.now);
    }
}
