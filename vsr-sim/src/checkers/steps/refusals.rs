//! A replica ignores an input only for a reason that is true. Correct peers and clients send
//! nothing malformed.

use vsr_core::io::{Ignored, Input, Status};
use vsr_core::message::{Command, Message, Request};
use vsr_core::time::Instant;

use super::{Broken, Step};
use crate::checkers::property::Property;

const NEEDLESS_REFUSAL: Property =
    Property::cost("needless-refusal", "A replica ignores an input that it should have used.");

/// The messages since the last change of the view or the status.
#[derive(Debug, Default)]
pub(super) struct Refusals {
    prepares: u64,
    heartbeat: Option<Instant>,
}

impl Refusals {
    pub(super) fn judge(&mut self, step: &Step<'_>) -> Broken {
        let is_true = step.ignored.is_none_or(|reason| match (step.request(), step.message()) {
            (Some(request), None) => is_true_of_request(step, request, reason),
            (None, Some(message)) => self.is_true(step, message, reason),
            (Some(_), Some(_)) => !matches!(reason, Ignored::Misdirected | Ignored::TooLarge),
            (None, None) => true,
        });
        if step.changes_view() {
            *self = Self::default();
        } else if let Input::Message(Message { command: Command::Prepare(_), .. }) = step.input {
            self.prepares += 1;
        } else if let Some(Command::Commit(commit)) = step.accepted() {
            self.heartbeat = Some(commit.sent_at);
        }
        (!is_true).then_some((&NEEDLESS_REFUSAL, "that reason is not true"))
    }

    fn is_true(&self, step: &Step<'_>, message: &Message, reason: Ignored) -> bool {
        let Step { process, before, .. } = step;
        let pipeline = u64::from(process.configuration.pipeline_max);
        let is_its_view = process.configuration.primary(message.view) == process.me;
        match (reason, &message.command) {
            // A primary may have lost the disk with which it has started this view.
            (Ignored::Misdirected, Command::StartView(_)) => is_its_view,
            // A promise for the first view is outdated if its sender has the root of that view.
            (Ignored::Misdirected, Command::DoViewChange(promise)) => {
                message.view.get() == 0 && !promise.root.cluster.is_none()
            }
            // Another replica may have a wrong state, or the format of another release.
            (Ignored::BrokenChain, command) => matches!(command, Command::Checkpoint(_)),
            (Ignored::Misdirected | Ignored::NotFromPrimary | Ignored::Forked, _) => false,
            (Ignored::Recovering, _) => before.status == Status::Recovering,
            (Ignored::OtherCluster, command) => {
                message.cluster != before.cluster || matches!(command, Command::DoViewChange(_))
            }
            (Ignored::OlderView, _) => message.view < before.view,
            (Ignored::NewerView, Command::DoViewChange(_)) => !before.votes,
            (Ignored::NewerView, _) => message.view > before.view,
            // A replica keeps a pipeline of prepares until it has the log of their view.
            (Ignored::ViewChange, Command::Prepare(_)) => self.prepares >= pipeline,
            (Ignored::ViewChange, _) => before.status == Status::ViewChange,
            (Ignored::NotViewChange, _) => before.status == Status::Normal,
            (Ignored::NotPrimary, Command::Remove(_)) => !step.leads(),
            (Ignored::NotPrimary, _) => !is_its_view,
            (Ignored::AlreadyPrepared, Command::Prepare(it)) => it.entry.header().op <= before.op,
            (Ignored::Gap, Command::Prepare(it)) => it.entry.header().op > before.op.next(),
            (Ignored::TooFarAhead, Command::Prepare(it)) => {
                it.entry.header().op > before.op.plus(2 * pipeline)
            }
            (Ignored::OldHeartbeat, Command::Commit(it)) => Some(it.sent_at) <= self.heartbeat,
            (Ignored::NotHere, Command::GetState(get)) => {
                get.op > before.op || !process.has_whole_log()
            }
            (Ignored::NotHere, Command::GetCheckpoint(get)) => get.op > before.checkpoint,
            (Ignored::NotHere, Command::GetView(get)) => {
                before.status != Status::Normal || before.view < get.view
            }
            (Ignored::NotHere, Command::Recovery(_)) => {
                let is_from_primary = process.configuration.primary(before.view) == message.from;
                before.status != Status::Normal || !before.votes || is_from_primary
            }
            (Ignored::StateTransfer, _) => !process.is_disk_idle(),
            (_, _) => true,
        }
    }
}

fn is_true_of_request(step: &Step<'_>, request: &Request, reason: Ignored) -> bool {
    let before = step.before;
    if reason == Ignored::OtherCluster {
        return request.cluster != before.cluster || before.cluster.is_none();
    }
    if reason == Ignored::Recovering {
        return before.status == Status::Recovering;
    }
    // A backup leaves all other decisions to its primary.
    !before.is_backup() && !matches!(reason, Ignored::Misdirected | Ignored::TooLarge)
}
