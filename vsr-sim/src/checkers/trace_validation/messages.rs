//! Checks that the specification has sent each message that a real replica sends.

use vsr_core::header::Header;
use vsr_core::message::{Command, DoViewChange, Message};
use vsr_spec::{Refusal, Standing};

use super::{TraceValidator, Validated, mismatch};
use crate::cluster::packet;

impl TraceValidator {
    pub(super) fn check_message(&self, message: &Message) -> Validated {
        let me = self.spec.replica(message.from.index());
        let allowed = self.spec.messages(me.view);
        let require = |holds, rule| require(holds, message, rule);
        check_sender(message, me)?;

        let is_current = message.view.get() == me.view;
        let is_normal = is_current && me.is_normal();
        let require_entry_of_view = |header: &Header| {
            let log = self.entries.log(header.op, header.checksum)?;
            require(
                is_normal && allowed.logs.last().is_some_and(|whole| whole.contains(&log)),
                "A replica passes on entries only from the log of its view.",
            )
        };
        match &message.command {
            Command::Prepare(prepare) => require_entry_of_view(prepare.entry.header()),
            Command::NewState(state) => {
                state.entries.last().map_or(Ok(()), |entry| require_entry_of_view(entry.header()))
            }
            Command::StartView(start) => {
                let log = self.entries.log_ending_with(&start.headers)?;
                require(
                    is_normal && allowed.logs.contains(&log),
                    "A replica sends the log of a view only if it has all of it.",
                )
            }
            Command::PrepareOk(ok) => {
                let log = self.entries.log(ok.op, ok.checksum)?;
                require(
                    is_normal && me.log.contains(&log),
                    "A replica acknowledges only entries that it has stored, in normal operation.",
                )
            }
            Command::Commit(commit) => {
                let log = self.entries.log(commit.commit, commit.checksum)?;
                require(
                    is_normal && me.prepared.is_some() && self.spec.is_committed(&log),
                    "Only the leading primary sends heartbeats, and they name a committed entry.",
                )
            }
            Command::DoViewChange(promise) => require(
                is_current && !is_normal && self.is_truthful(promise, me)?,
                "A promise has the log view and the log that its sender has stored.",
            ),
            // A replica that is not sure of its cluster only asks whether it has joined.
            Command::Join(_) => require(
                message.cluster.is_none() || allowed.joins.contains(&me.voter),
                "Only a new disk that knows the cluster asks to join it.",
            ),
            Command::Joined(header) => {
                let log = self.entries.log(header.op, header.checksum)?;
                require(
                    self.spec.is_committed_by(&log, message.view.get()),
                    "A replica announces only entries that were committed in its view or before.",
                )
            }
            Command::CommitOk(_) | Command::RecoveryResponse(_) => {
                require(is_normal, "A replica confirms its view only in normal operation.")
            }
            // The specification has no counterpart for these. Their effects show in the state.
            Command::Recovery(_)
            | Command::Remove(_)
            | Command::StartViewChange
            | Command::GetView(_)
            | Command::GetState(_)
            | Command::GetHeaders(_)
            | Command::Headers(_)
            | Command::GetPrepare(_)
            | Command::Repaired(_)
            | Command::GetCheckpoint(_)
            | Command::Checkpoint(_)
            | Command::Forward(_) => Ok(()),
        }
    }

    fn is_truthful(&self, promise: &DoViewChange, me: &vsr_spec::Replica) -> Validated<bool> {
        let log = self.entries.log_ending_with(&promise.headers)?;
        // A replica that already knows the log of the view may be truncating its own. No primary
        // selects a log after that, so it does no harm to promise the shorter one early.
        let knows_log = || {
            !self.spec.messages(me.view).logs.is_empty()
                || self.reason_to_truncate(me.voter.replica, &log).is_some()
        };
        Ok(promise.log_view.get() == me.log_view.unwrap_or(0)
            && me.log.contains(&log)
            && (me.log.length() <= self.entries.length(promise.reach) || knows_log()))
    }
}

fn check_sender(message: &Message, me: &vsr_spec::Replica) -> Validated {
    let require = |holds, rule| require(holds, message, rule);
    require(
        message.view.get() <= me.view && message.disk.get() == me.voter.disk,
        "A message names only a view and a disk that its sender has stored.",
    )?;
    require(
        me.standing == Standing::Member || !is_vote(&message.command),
        "Only a member votes, acknowledges and promises.",
    )
}

/// Checks a message of a replica that is still reading its disk.
pub(super) fn refuse_vote(message: &Message) -> Validated {
    require(!is_vote(&message.command), message, "A replica does not vote while it starts.")
}

/// Checks a message from an old copy of a disk. Its vote would do harm only after further faults,
/// so the vote itself fails the run.
pub(super) fn refuse_on_old_copy(message: &Message) -> Validated {
    let takes_part = is_vote(&message.command)
        || matches!(
            message.command,
            Command::Prepare(_)
                | Command::Commit(_)
                | Command::RecoveryResponse(_)
                | Command::Join(_)
        );
    require(!takes_part, message, "An old copy of a disk takes part only under a new identity.")
}

pub(super) fn refuse_after_halt(message: &Message) -> Validated {
    require(false, message, "A replica that has halted does nothing.")
}

const fn is_vote(command: &Command) -> bool {
    matches!(
        command,
        Command::PrepareOk(_)
            | Command::CommitOk(_)
            | Command::StartViewChange
            | Command::DoViewChange(_)
    )
}

fn require(holds: bool, message: &Message, rule: Refusal) -> Validated {
    if holds { Ok(()) } else { mismatch(packet::name(&message.command).to_owned(), rule) }
}
