//! Planned handover: a primary that will stop passes its view to a backup.
//!
//! The primary prepares nothing more and executes the rest of its log. Then the first backup that
//! replies to a heartbeat and has the whole log becomes its successor: the primary promises the
//! next view of that backup, and its promise makes all others follow. New requests wait in the
//! queue of the old primary, which forwards them when the view begins.
//!
//! A backup that will stop may still win a view. It hands that over as soon as it hears from a
//! backup that stays. Until then it leads, so replicas that all stop do not pass the view around.
//! It does so only once: if the others keep failing to begin a view, it is the better primary. For
//! the same reason, a primary that is to be removed waits for a long time before its third attempt.

use super::Replica;
use crate::io::{Effect, Effects, Event};
use crate::message::{ClientMessage, CommitOk, NewView};
use crate::number::ReplicaIndex;
use crate::state_machine::StateMachine;

/// How long a primary that is to be removed keeps its view after two handovers have failed, in
/// timeouts of a view change.
const REMOVAL_PAUSE_TIMEOUTS: u64 = 32;

impl<S: StateMachine> Replica<S> {
    /// Begins the handover.
    #[cold]
    pub(super) fn on_drain(&mut self, effects: &mut Effects) {
        self.will_stop = true;
        let can_hand_over = self.is_primary()
            && !self.primary.has_stepped_down
            && !self.standing.is_halted()
            && !self.is_alone();
        if can_hand_over {
            self.primary.draining_since = Some(self.now);
            self.find_successor(effects);
        }
    }

    /// Begins the handover of a primary that an operator wants to remove. The operator repeats the
    /// request, so the cluster would hardly ever have a primary if each request ended a view.
    pub(super) fn drain_for_removal(&mut self, effects: &mut Effects) {
        let pause = self.configuration.timeouts.abandon_view_change.times(REMOVAL_PAUSE_TIMEOUTS);
        if self.has_passed_on_won_view && self.now.since(self.view_change_began) < pause {
            return;
        }
        self.has_passed_on_won_view |= self.will_stop;
        self.on_drain(effects);
    }

    /// Asks the backups for the ends of their logs when the last operation is executed.
    pub(super) fn find_successor(&mut self, effects: &mut Effects) {
        let has_executed_all = self.commit_min == self.journal.op();
        if self.primary.draining_since.is_some() && has_executed_all && !self.standing.is_halted() {
            self.send_heartbeat(effects);
        }
    }

    /// Hands over the view if `from` can lead the next one at once.
    pub(super) fn hand_over(
        &mut self,
        from: ReplicaIndex,
        commit_ok: &CommitOk,
        effects: &mut Effects,
    ) {
        let has_won_view = self.will_stop && self.primary.draining_since.is_none();
        if has_won_view && !commit_ok.will_stop && !self.has_passed_on_won_view {
            self.on_drain(effects);
            self.has_passed_on_won_view = self.primary.draining_since.is_some();
        }
        let head = self.journal.op();
        let is_complete = self.commit_min == head && commit_ok.op >= head;
        let Some(since) = self.primary.draining_since else { return };
        if !is_complete || self.standing.is_halted() {
            return;
        }
        // One that will stop too is better than none, but the others may just be slow.
        let timeout = self.configuration.timeouts.suspect_primary;
        if commit_ok.will_stop && self.now.since(since) < timeout {
            return;
        }
        // A replica that is being removed still replies, but can't lead a view.
        if self.journal.head().removed.contains(from) {
            return;
        }
        let mut view = self.view().next();
        while self.configuration.primary(view) != from {
            view = view.next();
        }
        effects.event(Event::HandedOver { view });
        self.handed_over = Some(view);
        self.transition_to_view_change(view, effects);
    }

    /// Tells all clients which replica leads now. This replica may stop before it could forward
    /// their next requests.
    pub(super) fn announce_successor(&mut self, effects: &mut Effects) {
        if self.handed_over.take() != Some(self.view()) {
            return;
        }
        for client in self.client_table.clients() {
            let new = NewView { cluster: self.cluster(), from: self.me, view: self.view(), client };
            effects.push(Effect::Reply { to: client, message: ClientMessage::NewView(new) });
        }
    }
}
