//! Keeps the few messages of a machine that best explain a failure: those around the latest one that
//! was late or lost, and the last ones. That never changes a run.

use std::collections::VecDeque;
use std::net::SocketAddr;

use super::transit::{Flow, NetworkFaultKind};
use crate::clock::Nanos;

/// The numbers of messages that are kept before a fault, from that fault on, and at the end.
const BEFORE_FAULT: usize = 2;
const FROM_FAULT: usize = 6;
const LATEST: usize = 4;

const PREVIEW_BYTES: usize = 48;

/// What has become of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// No fault has touched the message.
    Prompt,
    /// The message was held back for this many nanoseconds.
    Late(u64),
    /// The message has never arrived, because of this fault.
    Lost(NetworkFaultKind),
}

/// A datagram, or what a TCP socket has sent at once.
#[derive(Clone, Copy, Debug)]
pub struct LoggedMessage {
    /// The number of messages before this one. A gap shows that some are missing.
    pub index: u64,
    /// When the message was sent, on the monotonic clock.
    pub at: u64,
    /// The sender, as programs see it.
    pub from: SocketAddr,
    /// The receiver.
    pub to: SocketAddr,
    /// Whether the sender has opened the connection. `None` for a datagram.
    pub is_from_client: Option<bool>,
    /// The number of the message's bytes. Without any, a message on a connection ends its stream.
    pub size: usize,
    /// Whether the message was late or lost.
    pub fate: Fate,
    start: [u8; PREVIEW_BYTES],
}

impl LoggedMessage {
    /// The message's first bytes.
    #[must_use]
    pub fn preview(&self) -> &[u8] {
        &self.start[..self.size.min(PREVIEW_BYTES)]
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct MessageLog {
    count: u64,
    around_fault: Vec<LoggedMessage>,
    /// How many further messages belong in `around_fault`.
    room: usize,
    latest: VecDeque<LoggedMessage>,
}

impl MessageLog {
    pub(super) fn add(
        &mut self,
        at: Nanos,
        Flow { from, to }: Flow,
        is_from_client: Option<bool>,
        data: &[u8],
        fate: Fate,
    ) {
        let mut start = [0; PREVIEW_BYTES];
        let shown = data.len().min(PREVIEW_BYTES);
        start[..shown].copy_from_slice(&data[..shown]);
        let size = data.len();
        let message =
            LoggedMessage { index: self.count, at, from, to, is_from_client, size, fate, start };
        self.count += 1;

        // The messages that queue up behind a late one, or that a partition swallows, are no new fault.
        let continues = self.around_fault.iter().any(|earlier| match earlier.fate {
            Fate::Prompt => false,
            Fate::Late(span) => at <= earlier.at + span,
            Fate::Lost(_) => earlier.fate == fate,
        });
        if fate != Fate::Prompt && !continues {
            let skipped = self.latest.len().saturating_sub(BEFORE_FAULT);
            self.around_fault = self.latest.iter().skip(skipped).copied().collect();
            self.room = FROM_FAULT;
        }
        if self.room > 0 {
            self.room -= 1;
            self.around_fault.push(message);
        }

        if self.latest.len() == LATEST {
            self.latest.pop_front();
        }
        self.latest.push_back(message);
    }

    /// The kept messages, in the order in which they were sent.
    pub(crate) fn messages(&self) -> Vec<LoggedMessage> {
        let mut all = self.around_fault.clone();
        let next = all.last().map_or(0, |last| last.index + 1);
        all.extend(self.latest.iter().filter(|message| message.index >= next));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_keeps_the_surroundings_of_the_last_fault_and_the_end() {
        let address = SocketAddr::from(([127, 0, 0, 1], 7));
        let mut log = MessageLog::default();
        for index in 0..40 {
            let fate = if [3, 20, 21].contains(&index) { Fate::Late(5) } else { Fate::Prompt };
            log.add(index, Flow { from: address, to: address }, None, &[0; 100], fate);
        }
        let kept = Vec::from_iter(log.messages().iter().map(|message| message.index));
        assert_eq!(kept, [18, 19, 20, 21, 22, 23, 24, 25, 36, 37, 38, 39]);
    }
}
