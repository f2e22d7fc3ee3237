//! Fetches missing entries within a view (VR Revisited 5.2), and replies to requests for entries
//! and headers.
//!
//! Each view has one log, and every replica in normal operation has a prefix of it. So a replica
//! can append the next entries of any such replica without a comparison.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::log_install::{HEADERS_MAX, Install};
use super::{Replica, ignore};
use crate::header::{Entry, Header};
use crate::io::{Effects, Event, Ignored, Status};
use crate::message::{Command, GetCheckpoint, GetHeaders, GetPrepare, GetState, NewState};
use crate::number::{OpNumber, ReplicaIndex, ViewNumber};
use crate::state_machine::StateMachine;
use crate::timeout::Timeout;

/// The largest number of entries in a reply.
const ENTRIES_MAX: u64 = 8;

/// The number of consecutive requests without a reply after which a [`LogSource`] seems to be down.
const UNANSWERED_MAX: u32 = 6;

/// The replica that supplied the last checkpoint. It keeps the log after it for this replica: see
/// `pin_checkpoint`. Other replicas may only have a later checkpoint.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogSource {
    replica: ReplicaIndex,
    /// The operation of that checkpoint.
    checkpoint: OpNumber,
    /// The number of requests since its last reply.
    unanswered: u32,
    /// Whether this replica has asked for a later checkpoint since.
    pub(super) is_insufficient: bool,
}

impl LogSource {
    pub(super) const fn new(replica: ReplicaIndex, checkpoint: OpNumber) -> Self {
        Self { replica, checkpoint, unanswered: 0, is_insufficient: false }
    }
}

impl<S: StateMachine> Replica<S> {
    /// A random other replica. A fixed order could ask only replicas that lack the same data.
    pub(super) fn random_peer(&mut self) -> Option<ReplicaIndex> {
        let others = self.configuration.replica_count - 1;
        if others == 0 {
            return None;
        }
        let pick = self.timers.jitter().below(u64::from(others));
        let pick = u8::try_from(pick).expect("below a number that fits");
        Some(ReplicaIndex::new(if pick >= self.me.get() { pick + 1 } else { pick }))
    }

    /// The source of the last checkpoint, for the next request. `None` if it seems to be down, or
    /// if no log after a fetched checkpoint is missing.
    pub(super) fn next_log_source(&mut self) -> Option<ReplicaIndex> {
        let is_asked = !self.awaits_own_disk();
        let source = self.log_source.as_mut()?;
        source.unanswered += u32::from(is_asked);
        if source.unanswered > UNANSWERED_MAX {
            self.log_source = None;
        }
        self.log_source.map(|source| source.replica)
    }

    /// Forgets the source of the log, because the log has just grown and nothing is known to be
    /// missing. Late entries from before its checkpoint do not show that the replica has caught up.
    pub(super) fn note_caught_up(&mut self) {
        let head = self.journal.op();
        self.log_source.take_if(|source| head > source.checkpoint);
    }

    /// Gives up the primary of a view that ends as the source of the log, if it has left a request
    /// unanswered. It is probably down, and the next view may need this replica at once.
    pub(super) fn forget_silent_primary(&mut self) {
        let primary = self.configuration.primary(self.view());
        if !self.awaits_own_disk() {
            self.log_source.take_if(|source| source.replica == primary && source.unanswered > 0);
        }
    }

    /// Whether the replica requests no log now, because it writes a fetched checkpoint or the log
    /// of a view. A source that sends nothing is not silent then.
    fn awaits_own_disk(&self) -> bool {
        self.checkpoints.is_writing_fetched()
            || self.install.as_ref().is_some_and(Install::awaits_disk)
    }

    /// Whether another replica than `from` is about to supply the log after a fetched checkpoint.
    /// A late reply with a newer checkpoint is useless then.
    pub(super) fn awaits_log_of_another(&self, from: ReplicaIndex) -> bool {
        let Some(source) = self.log_source else { return false };
        let may_suffice = match self.status() {
            Status::Normal => true,
            // Behind a slow link, the reply to a request may only arrive in a later view change.
            Status::ViewChange if self.install.is_none() => !source.is_insufficient,
            Status::ViewChange => !self.lacks_room_to_install(),
            Status::Recovering => false,
        };
        may_suffice && source.replica != from
    }

    /// The replica to ask for entries or headers.
    pub(super) fn peer_with_log(&mut self) -> Option<ReplicaIndex> {
        self.next_log_source().or_else(|| self.random_peer())
    }

    /// Handles entries or headers that `from` has supplied.
    pub(super) fn note_log_from(&mut self, from: ReplicaIndex) {
        if let Some(source) = self.log_source.as_mut().filter(|source| source.replica == from) {
            source.unanswered = 0;
        }
    }

    /// Requests missing entries. During a start, repeats failed reads.
    pub(super) fn on_repair_timeout(&mut self, effects: &mut Effects) {
        self.reread_corrupt(effects);
        match self.status() {
            Status::Recovering => self.repeat_failed_reads(effects),
            Status::ViewChange => self.on_install_repair_timeout(effects),
            Status::Normal => {
                if self.is_primary() {
                    return;
                }
                let is_behind = self.has_gap() || self.suspects_primary();
                if self.transfer.is_some() {
                    self.request_checkpoint_again(effects);
                } else if !is_behind && !self.is_incomplete() {
                    return;
                }
                if is_behind && !self.relies_on_transfer() {
                    self.request_state_again(effects);
                }
                if self.is_incomplete() {
                    // Only requests without a reply end the wait for a source.
                    let source = if is_behind { None } else { self.next_log_source() };
                    self.request_corrupt(source, effects);
                }
                self.timers.back_off(Timeout::Repair, self.now);
            }
        }
    }

    /// Requests the missing entries if the log has free slots for them.
    pub(super) fn request_missing(&mut self, effects: &mut Effects) {
        if self.has_gap() && self.transfer.is_none() && !self.journal.is_full() {
            if self.backup.requested <= self.journal.op() {
                self.request_state_again(effects);
            }
            self.timers.ensure(Timeout::Repair, self.now);
        }
    }

    /// Whether operations are known to be missing.
    fn has_gap(&self) -> bool {
        self.commit_max > self.journal.op()
            || self.backup.ahead.iter().any(Option::is_some)
            || self.is_missing_end()
    }

    /// Whether this backup has received nothing from its primary for too long.
    pub(super) fn suspects_primary(&self) -> bool {
        self.timers.is_running(Timeout::ResendStartViewChange)
    }

    /// Requests the entries after the head. Every normal replica of this view can have them. The
    /// receiver may be down, so it gets a single request, and its reply opens the window.
    fn request_state_again(&mut self, effects: &mut Effects) {
        if let Some(to) = self.peer_with_log() {
            let op = self.journal.op();
            self.backup.requested = op.plus(ENTRIES_MAX);
            self.send(to, Command::GetState(GetState { op }), effects);
        }
    }

    /// Requests the next entries that are committed and for which the log has free slots.
    fn request_state(&mut self, to: ReplicaIndex, effects: &mut Effects) {
        let op = self.journal.op();
        let end = self.commit_max.min(op.plus(self.entries_at_once())).min(self.journal.room());
        let mut next = self.backup.requested.max(op);
        while next < end || next == op {
            self.send(to, Command::GetState(GetState { op: next }), effects);
            next = next.plus(ENTRIES_MAX);
        }
        self.backup.requested = next;
    }

    /// The maximum number of entries that are requested at once. A primary prepares at most one
    /// pipeline per round trip. With four pipelines, a backup catches up faster than the log grows,
    /// even over a slower link.
    fn entries_at_once(&self) -> u64 {
        let window = u64::from(self.configuration.fetch_window);
        let fit = window / self.configuration.prepare_slot_size();
        fit.max(4 * u64::from(self.configuration.pipeline_max))
    }

    /// Handles a request for the entries after a head.
    #[cold]
    pub(super) fn on_get_state(
        &mut self,
        from: ReplicaIndex,
        view: ViewNumber,
        get_state: GetState,
        effects: &mut Effects,
    ) {
        if let Some(reason) = self.ignores_unless_normal_in(view) {
            ignore(from, reason, effects);
            return;
        }
        if get_state.op > self.journal.op() {
            ignore(from, Ignored::NotHere, effects);
            return;
        }
        if !self.has_log_after(get_state.op) {
            self.on_get_checkpoint(from, GetCheckpoint::any(get_state.op.next()), effects);
            return;
        }
        let last = self.journal.op().min(get_state.op.plus(ENTRIES_MAX));
        let entries: Vec<Arc<Entry>> = (get_state.op.next().get()..=last.get())
            .map_while(|op| self.journal.entry(OpNumber::new(op)))
            .cloned()
            .collect();
        let new_state = NewState { entries: entries.into(), commit: self.commit_max };
        self.send(from, Command::NewState(new_state), effects);
    }

    /// Handles the entries after the head (5.2).
    ///
    /// Deviation: the view and the log view never change here, and nothing is truncated. The log
    /// only grows.
    #[cold]
    pub(super) fn on_new_state(
        &mut self,
        from: ReplicaIndex,
        view: ViewNumber,
        new_state: &NewState,
        effects: &mut Effects,
    ) {
        let reason = self.ignores_unless_normal_in(view).or_else(|| {
            // The log of the primary is the log of the view, so it is complete.
            if self.is_primary() { Some(Ignored::NotAskedFor) } else { None }
        });
        if let Some(reason) = reason {
            ignore(from, reason, effects);
            return;
        }
        let before = self.journal.op();
        for entry in new_state.entries.iter() {
            self.take_entry(entry, effects);
        }
        let last = new_state.entries.last().map_or(before, |last| last.header().op);
        if (new_state.entries.len() as u64) < ENTRIES_MAX {
            // The peer had no more entries, so newer ones must be requested again.
            self.backup.requested = self.backup.requested.min(last);
        }
        self.learn_commit(new_state.commit, effects);
        if self.journal.op() == before {
            return;
        }
        self.note_log_from(from);
        if self.has_gap() {
            self.request_state(from, effects);
            self.timers.start(Timeout::Repair, self.now);
            return;
        }
        self.note_caught_up();
        if !self.suspects_primary() && !self.is_incomplete() {
            self.timers.stop(Timeout::Repair);
        }
    }

    /// Appends a requested entry, or keeps it until the entries before it have arrived.
    fn take_entry(&mut self, entry: &Arc<Entry>, effects: &mut Effects) {
        let op = entry.header().op;
        let Some(place) = op.get().checked_sub(self.journal.op().next().get()) else { return };
        if place > 0 {
            self.backup.keep_ahead(place, self.entries_at_once(), entry);
        } else if !self.standing.is_halted() {
            effects.event(Event::GapFilled { op });
            self.append_ahead(Arc::clone(entry), effects);
        }
    }

    /// Handles a request for headers.
    #[cold]
    pub(super) fn on_get_headers(
        &mut self,
        from: ReplicaIndex,
        get_headers: GetHeaders,
        effects: &mut Effects,
    ) {
        let GetHeaders { op_min, op_max, checksum } = get_headers;
        if !self.has_log_after(op_max.minus(1)) {
            self.on_get_checkpoint(from, GetCheckpoint::any(op_max), effects);
            return;
        }
        let has_it = op_min > OpNumber::ZERO
            && op_min <= op_max
            && self.journal.checksum(op_max) == Some(checksum);
        if !has_it {
            ignore(from, Ignored::NotHere, effects);
            return;
        }
        let first = op_min.max(op_max.minus(HEADERS_MAX - 1));
        let headers: Vec<Header> = self.journal.headers_between(first, op_max);
        if headers.is_empty() {
            ignore(from, Ignored::NotHere, effects);
            return;
        }
        self.send(from, Command::Headers(headers.into()), effects);
    }

    /// Handles a request for one entry by checksum.
    #[cold]
    pub(super) fn on_get_prepare(
        &mut self,
        from: ReplicaIndex,
        get_prepare: GetPrepare,
        effects: &mut Effects,
    ) {
        if !self.has_log_after(get_prepare.op.minus(1)) {
            self.on_get_checkpoint(from, GetCheckpoint::any(get_prepare.op), effects);
            return;
        }
        let entry = self.journal.entry(get_prepare.op);
        match entry.filter(|entry| entry.header().checksum == get_prepare.checksum) {
            Some(entry) => {
                let entry = Arc::clone(entry);
                self.send(from, Command::Repaired(entry), effects);
            }
            None => ignore(from, Ignored::NotHere, effects),
        }
    }
}
