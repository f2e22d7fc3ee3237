//! Logs that have forked: a quorum went on without committed entries, because a disk went back in
//! time and was trusted.
//!
//! A replica never overwrites an entry that it knows to be committed. Entries are replaced only by
//! the log of a new view, which is compared by checksums, or by a fetched checkpoint, which is
//! compared by its [`Timelines`]. If either contradicts the replica, it refuses them, and one side
//! halts with [`Halt::Forked`].
//!
//! Promises and logs of views carry their last timelines too. That only decides which side halts:
//! a replica that returns should not take down those that serve clients, even if its view is later.

use super::{Replica, ignore};
use crate::checkpoint::Checkpoint;
use crate::io::{Effects, Halt, Ignored, Status};
use crate::message::{Command, Message};
use crate::number::ReplicaIndex;
use crate::state_machine::StateMachine;
use crate::timeline::Timelines;

/// The number of timelines in a message.
const SENT_MAX: usize = 16;

impl<S: StateMachine> Replica<S> {
    /// Extends the timelines over all entries that are known to be committed.
    pub(super) fn follow_timelines(&mut self) {
        while self.timelines.end < self.commit_max
            && let Some(header) = self.journal.header(self.timelines.end.next())
        {
            self.timelines.push(header);
        }
    }

    /// The timelines for a message.
    pub(super) fn last_timelines(&self) -> Timelines {
        self.timelines.last(SENT_MAX)
    }

    /// Whether the message offers a log that contradicts committed entries. A primary replies with
    /// its own log. A replica halts if that comes from its own primary, or from another one
    /// while it has no working view and no recent view change.
    pub(super) fn refuses_fork(&mut self, message: &Message, effects: &mut Effects) -> bool {
        let (timelines, is_from_primary) = if let Command::StartView(start) = &message.command {
            (&start.timelines, message.from == self.configuration.primary(message.view))
        } else if let Command::DoViewChange(promise) = &message.command {
            (&promise.timelines, false)
        } else if let Command::CommitOk(ok) = &message.command
            && ok.op > self.journal.op()
            && message.view == self.view()
            && self.is_primary()
        {
            // Both sides of a fork have this view, and the other one is too far ahead to compare
            // the checksum in a heartbeat.
            self.send_start_view(message.from, None, effects);
            return true;
        } else {
            return false;
        };
        if !self.timelines.contradicts(timelines) {
            return false;
        }
        // This reply has no nonce, so two primaries don't answer each other forever.
        let is_asked = matches!(&message.command, Command::StartView(it) if it.nonce.is_some());
        if is_from_primary && (!self.may_serve_clients() || message.view == self.view()) {
            self.halt(Halt::Forked, effects);
        } else if (!is_from_primary || is_asked) && self.is_primary() && self.has_working_view() {
            self.send_start_view(message.from, None, effects);
        }
        true
    }

    /// Whether a fetched checkpoint contradicts committed entries. If the replica's own checkpoint is
    /// corrupt, it has lost its timelines, but still knows the last entry of that checkpoint.
    pub(super) fn contradicts_checkpoint(&self, fetched: &Checkpoint) -> bool {
        let base = self.journal.base_header();
        self.timelines.contradicts(&fetched.timelines())
            || fetched.op() == base.op && fetched.header() != base
    }

    /// Handles a fetched checkpoint that contradicts committed entries. The replica halts if that
    /// comes from its own primary, or if it has no working view and no recent view change. Any other
    /// `source` may be the replica that returns, and may only have replied to an old request.
    pub(super) fn refuse_forked_checkpoint(&mut self, source: ReplicaIndex, effects: &mut Effects) {
        if source == self.configuration.primary(self.view()) || !self.may_serve_clients() {
            self.halt(Halt::Forked, effects);
        } else {
            self.log_source = None;
            ignore(source, Ignored::Forked, effects);
        }
    }

    fn has_working_view(&self) -> bool {
        self.status() == Status::Normal
            && !self.primary.has_stepped_down
            && !self.suspects_primary()
    }

    /// Whether this replica seems to be on the side of a fork that serves clients. That side may
    /// just be changing its view.
    fn may_serve_clients(&self) -> bool {
        let is_in_recent_view_change = self.status() == Status::ViewChange
            && self.now.since(self.view_change_began)
                < self.configuration.timeouts.abandon_view_change;
        self.has_working_view() || is_in_recent_view_change
    }
}
