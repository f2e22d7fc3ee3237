//! A replica answers at once what it can answer, and forwards a request only once.

use vsr_core::io::{Event, Ignored, Input, Status};
use vsr_core::message::{Command, Message};
use vsr_core::number::ViewNumber;
use vsr_core::timeout::BACKOFF_DOUBLINGS_MAX;

use super::{Broken, Step};
use crate::checkers::property::Property;

pub(super) const PROMPT_ANSWER: Property = Property::cost(
    "prompt-answer",
    "A replica does not react to an input as the protocol demands.",
);

/// Two replicas that take each other for the primary would pass it back and forth forever.
const FORWARD_ONCE: Property =
    Property::safety("forward-once", "A replica forwarded a request that was forwarded to it.");

#[derive(Debug, Default)]
pub(super) struct Answers {
    /// The newest view of any message.
    newest: ViewNumber,
    /// Whether this primary knows that it will stop.
    is_draining: bool,
}

impl Answers {
    pub(super) fn judge(&mut self, step: &Step<'_>) -> Broken {
        if let Some(Message { command: Command::Forward(request), .. }) = step.message()
            && step
                .sent()
                .any(|sent| matches!(sent, Command::Forward(it) if it.checksum == request.checksum))
        {
            return Some((&FORWARD_ONCE, "it forwards the request again"));
        }
        let omitted = self.handover(step).or_else(|| match step.message() {
            Some(message) => self.newer_view(step, message).or_else(|| answer(step, message)),
            None => request(step),
        });
        Some((&PROMPT_ANSWER, omitted?))
    }

    /// The replies to this heartbeat show which backup can take over.
    fn handover(&mut self, step: &Step<'_>) -> Option<&'static str> {
        let is_told = matches!(step.input, Input::Drain) && step.process.members.count() > 2;
        self.is_draining = (self.is_draining || is_told) && step.leads();
        let has_executed = is_told || step.after.commit > step.before.commit;
        let is_due = self.is_draining && has_executed && step.after.commit == step.after.op;
        (is_due && !step.sent().any(|it| matches!(it, Command::Commit(_))))
            .then_some("it will stop and has executed its log, but looks for no successor")
    }

    fn newer_view(&mut self, step: &Step<'_>, message: &Message) -> Option<&'static str> {
        let is_news = message.view > self.newest;
        self.newest = self.newest.max(message.view);
        let is_due = is_news
            && step.ignored == Some(Ignored::NewerView)
            && !matches!(message.command, Command::DoViewChange(_));
        (is_due && !step.sent().any(|it| matches!(it, Command::GetView(_))))
            .then_some("it does not ask for the log of that view")
    }
}

fn request(step: &Step<'_>) -> Option<&'static str> {
    let is_due = step.request().is_some() && step.before.is_backup() && step.ignored.is_none();
    (is_due && step.sent().next().is_none() && step.replies().next().is_none())
        .then_some("it neither answers nor forwards the request")
}

fn answer(step: &Step<'_>, message: &Message) -> Option<&'static str> {
    let Step { process, before, after, ignored, .. } = step;
    let has_view = before.status == Status::Normal && process.has_whole_log();
    let is_missed = match (&message.command, ignored) {
        (Command::Commit(_), None) => return heartbeat(step),
        (Command::Prepare(it), Some(Ignored::AlreadyPrepared)) => {
            let is_due = before.votes && it.entry.header().op <= before.durable;
            return (is_due && !step.sent().any(|it| matches!(it, Command::PrepareOk(_))))
                .then_some("it does not repeat its acknowledgement");
        }
        (Command::Prepare(_), None) if before.is_backup() => {
            let is_full =
                |it: &Event| matches!(it, Event::Ignored { reason: Ignored::LogFull, .. });
            return (after.op == before.op && !step.events().any(is_full))
                .then_some("it does not append the entry");
        }
        (Command::GetState(get), None) if !process.is_damaged => {
            let is_end = get.op == before.op;
            let helps = |sent: &Command| {
                matches!(sent, Command::NewState(it) if it.entries.is_empty() == is_end)
                    || matches!(sent, Command::Checkpoint(_) if get.op < before.checkpoint)
            };
            return (!step.sent().any(helps)).then_some("it does not send the next entries");
        }
        (Command::GetView(_), None) | (Command::StartViewChange, Some(Ignored::OlderView)) => true,
        (Command::DoViewChange(_), Some(Ignored::OlderView | Ignored::NotViewChange)) => {
            before.is_primary
        }
        (_, _) => false,
    };
    (is_missed && has_view && !step.sent().any(|it| matches!(it, Command::StartView(_))))
        .then_some("it does not send the log of its view")
}

/// A backup replies unless its disk hangs, so that its primary knows whether it has a quorum.
fn heartbeat(step: &Step<'_>) -> Option<&'static str> {
    let Step { process, before, .. } = step;
    let limit = process.configuration.timeouts.check_quorum.times(1 << BACKOFF_DOUBLINGS_MAX);
    let is_due = before.votes && step.now.since(process.disk_answered) <= limit;
    match step.sent().find_map(|it| if let Command::CommitOk(ok) = it { Some(ok) } else { None }) {
        None => is_due.then_some("it does not reply to the heartbeat"),
        Some(_) if !is_due => Some("it replies without a vote, or with a disk that hangs"),
        Some(ok) => ((ok.op, ok.checkpoint.op) != (before.durable, before.checkpoint))
            .then_some("its reply does not name its log and its checkpoint"),
    }
}
