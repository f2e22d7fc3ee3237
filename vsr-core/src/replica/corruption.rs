//! Corrupt entries: the replica requests them by checksum, and sends no nacks for them.
//!
//! A formerly durable entry that is corrupt keeps its position in the log. The replica participates
//! with restrictions. It executes and acknowledges only earlier entries, and leads no view. It does
//! not supply the log of its view, and marks the entry as corrupt in its promises.
//!
//! If the disk does not show the end of the log, the promise contains the last entry that may have
//! been acknowledged. The primary of the view knows the end, because it sent every acknowledged
//! entry. The replica requests the end with a nonce, so that replies from before the crash don't
//! count.

use alloc::sync::Arc;

use super::Replica;
use crate::header::Entry;
use crate::io::{Effects, Event, Status};
use crate::message::{Command, GetPrepare, StartView};
use crate::number::{Nonce, OpNumber, ReplicaIndex, ViewNumber};
use crate::state_machine::StateMachine;
use crate::timeout::Timeout;

/// The number of entries in one round of requests.
pub(super) const REQUESTED_MAX: usize = 16;

/// The uncertain end of the log after a start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct UncertainHead {
    /// The last entry that may have been acknowledged.
    reach: OpNumber,
    /// Whether the primary has replied with the end of the log.
    is_confirmed: bool,
}

impl<S: StateMachine> Replica<S> {
    /// Records that entries after the head, up to `reach`, may have been acknowledged.
    pub(super) fn mark_head_uncertain(&mut self, reach: OpNumber, effects: &mut Effects) {
        self.uncertain_head = Some(UncertainHead { reach, is_confirmed: false });
        effects.event(Event::HeadUncertain { op: reach });
    }

    /// The last entry that this replica may have acknowledged in its log view. It is after
    /// [`Self::op`] while corruption hides the end of the log.
    #[must_use]
    pub fn reach(&self) -> OpNumber {
        let op = self.journal.op();
        self.uncertain_head.map_or(op, |head| head.reach.max(op))
    }

    /// Records that the end of the log is known.
    pub(super) fn mark_head_certain(&mut self, effects: &mut Effects) {
        if self.uncertain_head.take().is_some() {
            effects.event(Event::HeadCertain { op: self.journal.op() });
            self.clear_corrupt_headers(effects);
        }
    }

    /// Checks whether the durable log contains every entry that may have been acknowledged.
    #[cold]
    pub(super) fn check_uncertain_head(&mut self, effects: &mut Effects) {
        let Some(head) = self.uncertain_head else { return };
        if self.status() == Status::Normal && self.journal.durable_once() >= head.reach {
            self.mark_head_certain(effects);
        }
    }

    /// Whether this backup must request the end of the log from its primary.
    pub(super) fn must_request_head(&self) -> bool {
        self.status() == Status::Normal
            && !self.is_primary()
            && self.uncertain_head.is_some_and(|head| !head.is_confirmed)
    }

    /// Whether entries are missing at the end of the log, according to the primary.
    pub(super) fn is_missing_end(&self) -> bool {
        self.uncertain_head.is_some_and(|head| head.is_confirmed && head.reach > self.journal.op())
    }

    /// Requests the end of the log from the primary, until it replies.
    pub(super) fn request_head(&mut self, effects: &mut Effects) {
        if self.must_request_head() {
            let view = self.view();
            self.request_view(self.configuration.primary(view), view, effects);
            self.timers.ensure(Timeout::GetView, self.now);
        }
    }

    /// A number that identifies a request to peers: the random part of this start, and a counter.
    /// The counter wraps after 2^32, when no reply to the first request with that number can still
    /// arrive.
    pub(super) fn next_nonce(&mut self) -> Nonce {
        self.nonce_count = self.nonce_count.wrapping_add(1);
        Nonce::new(self.drawn >> 32 << 32 | u64::from(self.nonce_count))
    }

    /// Whether this is the reply to the request for the end of the log: from the primary of this
    /// view, to this start.
    pub(super) fn is_head_reply(
        &self,
        from: ReplicaIndex,
        view: ViewNumber,
        start: &StartView,
    ) -> bool {
        self.must_request_head()
            && view == self.view()
            && from == self.configuration.primary(view)
            && start.nonce.is_some_and(|nonce| nonce.get() >> 32 == self.drawn >> 32)
    }

    /// Handles the reply of the primary. Its log contains every entry that was acknowledged here.
    pub(super) fn learn_head(&mut self, start: &StartView, effects: &mut Effects) {
        let Some(head) = &mut self.uncertain_head else { return };
        *head = UncertainHead { reach: head.reach.min(start.op), is_confirmed: true };
        self.check_uncertain_head(effects);
        self.learn_commit(start.commit, effects);
        self.request_missing(effects);
    }

    /// Whether the disk has lost anything that must be fetched.
    pub(super) fn is_incomplete(&self) -> bool {
        self.checkpoints.is_corrupt() || self.journal.wanted().next().is_some()
    }

    /// Requests corrupt entries, and the state if it is corrupt.
    pub(super) fn request_corrupt(&mut self, to: ReplicaIndex, effects: &mut Effects) {
        self.request_corrupt_entries(to, effects);
        self.request_corrupt_state(to, effects);
    }

    pub(super) fn request_corrupt_entries(&self, to: ReplicaIndex, effects: &mut Effects) {
        for (op, checksum) in self.journal.wanted().take(REQUESTED_MAX) {
            self.send(to, Command::GetPrepare(GetPrepare { op, checksum }), effects);
        }
    }

    /// Requests a replacement for a corrupt checkpoint, unless one is being fetched or written.
    pub(super) fn request_corrupt_state(&mut self, to: ReplicaIndex, effects: &mut Effects) {
        let has_replacement = self.transfer.is_some() || self.checkpoints.is_writing_fetched();
        if self.checkpoints.is_corrupt() && !has_replacement {
            self.request_checkpoint(to, effects);
        }
    }

    /// Accepts an intact copy of a corrupt entry. The entry contains the checksum of its
    /// predecessor, which may be requested next.
    #[cold]
    pub(super) fn accept_repaired(
        &mut self,
        from: ReplicaIndex,
        entry: Arc<Entry>,
        effects: &mut Effects,
    ) {
        let op = entry.header().op;
        effects.event(Event::CorruptionRepaired { op });
        self.note_log_from(from);
        self.note_install_progress();
        self.timers.forget_attempts(Timeout::Repair);
        let (before, parent) = (op.minus(1), entry.header().parent);
        let was_unknown =
            self.journal.is_missing(before) && self.journal.checksum(before).is_none();
        self.journal.repair(entry, &mut self.tokens, effects);
        if was_unknown && self.journal.entry(before).is_none() {
            let get_prepare = GetPrepare { op: before, checksum: parent };
            self.send(from, Command::GetPrepare(get_prepare), effects);
        }
    }
}
