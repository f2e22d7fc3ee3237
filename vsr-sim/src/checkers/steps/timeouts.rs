//! While a replica waits for something, it repeats its message in time.
//!
//! The rule does not wait for a message that never comes. After each step, the deadline of the
//! replica must be no later than the time at which any of its messages is due.

use vsr_core::io::{Event, Ignored, Status};
use vsr_core::message::Command;
use vsr_core::number::OpNumber;
use vsr_core::time::{Duration, Instant};
use vsr_core::timeout::BACKOFF_DOUBLINGS_MAX;

use super::votes::is_progress;
use super::{Broken, Step};
use crate::checkers::property::Property;

const TIMELY_RESEND: Property =
    Property::cost("timely-resend", "A replica waits for too long before it sends a message.");

/// A kind of message that replicas repeat.
#[derive(Clone, Copy)]
enum Duty {
    Heartbeat,
    Prepare,
    Vote,
    Promise,
    View,
    Data,
}

/// What a replica does wrong if it neglects each [`Duty`].
const OMISSIONS: [&str; DUTIES] = [
    "its heartbeat is overdue",
    "it does not repeat a prepare that is not committed",
    "it has no working primary, and its vote or its request to join is overdue",
    "it does not repeat its promise",
    "it does not know the end of the log, and does not ask for it",
    "it lacks entries, and does not ask for them",
];

const DUTIES: usize = Duty::Data as usize + 1;

#[derive(Debug, Default)]
pub(super) struct Timeouts {
    /// For each duty: since when the replica has had it and sent nothing.
    since: [Option<Instant>; DUTIES],
    /// The last operation that a backup knows to be committed in this view.
    committed: OpNumber,
    /// The last operation that the backup has kept after a gap.
    ahead: OpNumber,
    has_promised: bool,
    is_head_uncertain: bool,
}

impl Timeouts {
    pub(super) fn judge(&mut self, step: &Step<'_>, has_voted: bool) -> Broken {
        if !step.process.has_peers() {
            return None;
        }
        self.observe(step);
        let waits = self.longest_waits(step, has_voted);
        for ((wait, since), omitted) in waits.into_iter().zip(&mut self.since).zip(OMISSIONS) {
            let Some(wait) = wait else {
                *since = None;
                continue;
            };
            let due = since.get_or_insert(step.now).plus(wait).max(step.now);
            if step.after.deadline.is_none_or(|deadline| deadline > due) {
                return Some((&TIMELY_RESEND, omitted));
            }
        }
        None
    }

    fn observe(&mut self, step: &Step<'_>) {
        if step.changes_view() {
            *self = Self { is_head_uncertain: self.is_head_uncertain, ..Self::default() };
        }
        self.has_promised |= step.sent_in_view().any(|it| matches!(it, Command::DoViewChange(_)));
        for command in step.sent() {
            if let Some(duty) = duty_of(command) {
                self.since[duty as usize] = None;
            }
        }
        match (step.message().map(|message| &message.command), step.ignored) {
            (Some(Command::Commit(it)), None) => self.committed = self.committed.max(it.commit),
            (Some(Command::Prepare(it)), Some(Ignored::Gap)) => {
                self.ahead = self.ahead.max(it.entry.header().op);
            }
            (Some(Command::StartView(_)), None) if step.before.is_backup() => {
                self.is_head_uncertain &= step.changes_view();
            }
            (Some(Command::Headers(_) | Command::Repaired(_) | Command::Checkpoint(_)), None) => {
                self.since[Duty::Data as usize] = None;
            }
            (_, _) => {}
        }
        for event in step.events() {
            if let Event::HeadUncertain { .. } | Event::HeadCertain { .. } = event {
                self.is_head_uncertain = matches!(event, Event::HeadUncertain { .. });
            } else if let Event::Ignored { reason: Ignored::LogFull, .. }
            | Event::StateRestored { .. } = event
            {
                self.ahead = OpNumber::ZERO;
            }
        }
        if is_progress(step) {
            self.since[Duty::Vote as usize] = None;
        }
        if step.after.commit > step.before.commit {
            self.since[Duty::Prepare as usize] = None;
        }
    }

    /// How long the replica may wait at most for each [`Duty`]. `None` if it does not have that
    /// duty, or may be waiting for its disk.
    fn longest_waits(&self, step: &Step<'_>, has_voted: bool) -> [Option<Duration>; DUTIES] {
        let Step { process, after, .. } = step;
        let timeouts = &process.configuration.timeouts;
        let with_jitter = |base: Duration| Duration::from_ns(base.as_ns() + base.as_ns() / 2);
        let with_backoff = |base: Duration| with_jitter(base.times(1 << BACKOFF_DOUBLINGS_MAX));
        let (is_changing, is_idle) = (after.status == Status::ViewChange, process.is_disk_idle());
        let awaits_log = is_changing && !process.view.knows_log;
        let heartbeat = step.leads().then(|| with_jitter(timeouts.send_commit));
        let prepare = (step.leads() && is_idle && after.commit < after.op)
            .then(|| with_backoff(timeouts.resend_prepare));
        let vote = if has_voted {
            (after.status == Status::Normal || awaits_log)
                .then(|| with_backoff(timeouts.resend_start_view_change))
        } else {
            (after.is_backup() && (after.votes || process.has_whole_log()))
                .then(|| with_jitter(timeouts.suspect_primary))
        };
        let promise =
            (awaits_log && self.has_promised).then(|| with_backoff(timeouts.resend_do_view_change));
        let view = (awaits_log && is_idle || after.is_backup() && self.is_head_uncertain)
            .then(|| with_backoff(timeouts.get_view));
        let is_behind = self.committed.max(self.ahead).max(after.op) > after.durable;
        let lacks_data = is_changing && !awaits_log || after.is_backup() && is_behind;
        let data = (lacks_data && is_idle).then(|| with_backoff(timeouts.repair));
        [heartbeat, prepare, vote, promise, view, data]
    }
}

const fn duty_of(command: &Command) -> Option<Duty> {
    Some(match command {
        Command::Commit(_) => Duty::Heartbeat,
        Command::Prepare(_) => Duty::Prepare,
        Command::StartViewChange | Command::Join(_) | Command::Recovery(_) => Duty::Vote,
        Command::DoViewChange(_) => Duty::Promise,
        Command::GetView(_) => Duty::View,
        Command::GetState(_)
        | Command::GetHeaders(_)
        | Command::GetPrepare(_)
        | Command::GetCheckpoint(_) => Duty::Data,
        Command::PrepareOk(_)
        | Command::CommitOk(_)
        | Command::Joined(_)
        | Command::RecoveryResponse(_)
        | Command::Remove(_)
        | Command::StartView(_)
        | Command::NewState(_)
        | Command::Headers(_)
        | Command::Repaired(_)
        | Command::Checkpoint(_)
        | Command::Forward(_) => return None,
    })
}
