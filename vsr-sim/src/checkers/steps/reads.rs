//! Reads without the log wait for the replies to one heartbeat, and not for the periodic one.

use vsr_core::checksum::Checksum;
use vsr_core::header::Operation;
use vsr_core::io::{Effect, Ignored};
use vsr_core::message::{ClientMessage, Command, Message, Refusal};
use vsr_core::number::ClientId;

use super::answers::PROMPT_ANSWER;
use super::{Broken, Step};

#[derive(Debug, Default)]
pub(super) struct Reads {
    pending: Vec<Read>,
    /// Whether the replica may have kept reads from an earlier view, which ends this rule.
    has_kept_reads: bool,
}

#[derive(Debug)]
struct Read {
    client: ClientId,
    checksum: Checksum,
    has_heartbeat: bool,
}

impl Reads {
    pub(super) fn judge(&mut self, step: &Step<'_>) -> Broken {
        let read = step.request().filter(|request| request.operation == Operation::Read);
        if self.has_kept_reads || read.is_none() && self.pending.is_empty() {
            return None;
        }
        if !step.leads() || !step.process.has_peers() {
            self.has_kept_reads = !step.before.is_backup();
            return None;
        }
        let mut has_changed = false;
        if let Some(read) = read
            && matches!(step.ignored, None | Some(Ignored::Busy | Ignored::NotRead))
        {
            let (client, checksum) = (read.client, read.checksum);
            self.pending.retain(|it| it.client != client);
            self.pending.push(Read { client, checksum, has_heartbeat: false });
            has_changed = step.ignored.is_none();
        }
        for effect in step.effects {
            if let Effect::Send { message: Message { command: Command::Commit(_), .. }, .. } =
                effect
            {
                self.pending.iter_mut().for_each(|it| it.has_heartbeat = true);
            }
        }
        for reply in step.replies() {
            if let ClientMessage::ReadReply(reply) = reply {
                self.pending.retain(|it| it.checksum != reply.request_checksum);
                has_changed = true;
            } else if let ClientMessage::Refusal(Refusal { request_checksum, .. }) = reply {
                self.pending.retain(|it| it.checksum != *request_checksum);
            }
        }
        (has_changed && self.pending.first().is_some_and(|it| !it.has_heartbeat))
            .then_some((&PROMPT_ANSWER, "reads wait, and no heartbeat is under way for them"))
    }
}
