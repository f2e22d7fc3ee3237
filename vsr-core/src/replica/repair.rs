//! Fetches missing entries within a view (VR Revisited 5.2), and replies to requests for entries
//! and headers.
//!
//! Each view has one log, and every replica in normal operation has a prefix of it. So a replica
//! can append the next entries of any such replica without a comparison.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::log_install::HEADERS_MAX;
use super::{Replica, ignore};
use crate::header::{Entry, Header};
use crate::io::{Effects, Event, Ignored};
use crate::message::{Command, GetCheckpoint, GetHeaders, GetPrepare, GetState, NewState};
use crate::number::{OpNumber, ReplicaIndex, ViewNumber};
use crate::state_machine::StateMachine;
use crate::timeout::Timeout;

/// The largest number of entries in a reply.
const ENTRIES_MAX: u64 = 8;

impl<S: StateMachine> Replica<S> {
    /// Requests the missing entries if the log has free slots for them.
    pub(super) fn request_missing(&mut self, effects: &mut Effects) {
        if self.has_gap() && self.transfer.is_none() && !self.journal.is_full() {
            if self.backup.requested <= self.journal.op()
                && let Some(peer) = self.begin_attempt()
            {
                self.probe_state(peer, effects);
            }
            self.timers.ensure(Timeout::Repair, self.now);
        }
    }

    /// Whether operations are known to be missing.
    pub(super) fn has_gap(&self) -> bool {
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
    pub(super) fn probe_state(&mut self, to: ReplicaIndex, effects: &mut Effects) {
        let op = self.journal.op();
        self.backup.requested = op.plus(ENTRIES_MAX);
        self.send(to, Command::GetState(GetState { op }), effects);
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
            self.request_state(self.peer_after(from), effects);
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
