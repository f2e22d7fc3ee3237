//! A replica votes against its view only after it has waited in vain.

use vsr_core::io::{Event, Ignored, Status};
use vsr_core::message::Command;
use vsr_core::number::REPLICA_COUNT_MAX;
use vsr_core::quorum::ReplicaSet;
use vsr_core::time::{Duration, Instant};

use super::{Broken, Step};
use crate::checkers::property::Property;

const NEEDLESS_VOTE: Property =
    Property::cost("needless-vote", "A replica votes to leave a view that makes progress.");

#[derive(Debug, Default)]
pub(super) struct Votes {
    /// When the view last made progress here.
    progress: Instant,
    /// Whether the replica has voted since then.
    has_voted: bool,
    /// At a primary: the newest heartbeat that each replica has replied to.
    replied: [Instant; REPLICA_COUNT_MAX as usize],
}

impl Votes {
    pub(super) const fn has_voted(&self) -> bool {
        self.has_voted
    }

    pub(super) fn judge(&mut self, step: &Step<'_>) -> Broken {
        let has_voted = step.events().any(|it| matches!(it, Event::Voted { .. }));
        let needless = if has_voted { self.objection(step) } else { None };
        self.has_voted |= has_voted;
        if step.changes_view() {
            self.replied = [step.now; _];
        }
        if step.changes_view() || is_progress(step) {
            (self.progress, self.has_voted) = (step.now, false);
        }
        if let (Some(Command::CommitOk(ok)), Some(message)) = (step.accepted(), step.message()) {
            let replied = &mut self.replied[message.from.index()];
            *replied = ok.sent_at.max(*replied);
        }
        Some((&NEEDLESS_VOTE, needless?))
    }

    fn objection(&self, step: &Step<'_>) -> Option<&'static str> {
        let Step { process, before, now, .. } = step;
        let timeouts = &process.configuration.timeouts;
        // With jitter, a timeout lasts at least half of its base.
        let is_early = |base: Duration| now.since(self.progress).as_ns() < base.as_ns() / 2;
        if before.status == Status::ViewChange {
            return is_early(timeouts.abandon_view_change).then_some("the view change goes on");
        }
        if !before.is_primary {
            return is_early(timeouts.suspect_primary).then_some("it has just heard its primary");
        }
        let replies =
            ReplicaSet::of(|it| now.since(self.replied[it.index()]) <= timeouts.check_quorum);
        let may_stall = now.since(process.disk_answered) > timeouts.check_quorum
            || before.commit < before.op && !process.is_disk_idle();
        (process.is_majority_with(replies)? && !may_stall)
            .then_some("a quorum replies to it, and nothing waits for its disk")
    }
}

/// Whether the input shows a backup that its primary works, or brings the log of a new view nearer.
pub(super) fn is_progress(step: &Step<'_>) -> bool {
    let Some(message) = step.message() else { return false };
    match (&message.command, step.ignored) {
        (Command::Commit(_), None)
        | (Command::Prepare(_), None | Some(Ignored::Gap | Ignored::TooFarAhead)) => {
            step.before.is_backup()
        }
        (Command::StartView(_) | Command::Headers(_), None) => step.process.view.knows_log,
        (Command::Checkpoint(_), None) => step.process.view.knows_log && step.sent().count() > 0,
        (_, _) => false,
    }
}
