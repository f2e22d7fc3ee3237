//! Checks what a replica tells its clients.

use vsr_core::message::ClientMessage;
use vsr_core::number::{OpNumber, ReplicaIndex};
use vsr_spec::View;

use super::{TraceValidator, Validated, mismatch};

/// A message to a client, in which a replica speaks for the cluster.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answer {
    pub(super) from: ReplicaIndex,
    view: View,
    /// The operation whose result the message shows, or zero.
    op: OpNumber,
}

impl Answer {
    /// `None` for an introduction, which any replica may send.
    pub(super) fn of(message: &ClientMessage) -> Option<Self> {
        let (from, view, op) = match message {
            ClientMessage::Reply(it) | ClientMessage::ReadReply(it) => (it.from, it.view, it.op),
            ClientMessage::Refusal(it) => (it.from, it.view, OpNumber::ZERO),
            ClientMessage::NewView(it) => (it.from, it.view, OpNumber::ZERO),
            ClientMessage::Eviction(it) => (it.from, it.view, OpNumber::ZERO),
            ClientMessage::Introduction(_) => return None,
        };
        Some(Self { from, view: view.get(), op })
    }
}

impl TraceValidator {
    pub(super) fn check_answer(&self, answer: &Answer) -> Validated {
        if answer.view < self.spec.replica(answer.from.index()).view {
            let step = format!("Answer in view {}", answer.view);
            return mismatch(step, "A replica does not answer clients in a view that it has left.");
        }
        self.check_result(answer)
    }

    pub(super) fn check_result(&self, answer: &Answer) -> Validated {
        if self.entries.length(answer.op) > self.spec.committed_log().length() {
            let step = format!("Reply to {}", answer.op);
            return mismatch(step, "A replica replies only to committed entries.");
        }
        Ok(())
    }
}

/// Checks the answers of a replica that is starting or has halted.
pub(super) fn refuse_all(answers: &[Answer]) -> Validated {
    if answers.is_empty() {
        return Ok(());
    }
    mismatch("Answer".to_owned(), "A replica answers clients only while it takes part.")
}
