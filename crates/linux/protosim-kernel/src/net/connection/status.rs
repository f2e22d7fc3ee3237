//! A summary of a TCP connection, for the report of a hang and for faults.

use std::net::SocketAddr;

use super::{Connection, State};
use crate::clock::Nanos;
use crate::config::Config;
use crate::net::{Packet, forward};

/// One end of a TCP connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionStatus {
    /// The address of the other end. Behind a forwarded port, this is the real receiver.
    pub peer: SocketAddr,
    /// Whether this end has called `connect`.
    pub is_outgoing: bool,
    /// Whether the handshake is complete, and at least one direction is open.
    pub is_established: bool,
    /// The monotonic clock when data was last written or received, or else at the opening.
    pub silent_since: u64,
    /// Whether the last data went from the connecting end to the accepting end. In most protocols,
    /// a reply is then due.
    pub is_unanswered: bool,
    /// The initial sequence number of this end. Unlike a port, it is not reused.
    pub own_tag: u32,
    /// The initial sequence number of the other end.
    pub peer_tag: u32,
}

impl ConnectionStatus {
    /// Whether these are the two ends of one connection.
    #[must_use]
    pub const fn is_opposite(&self, other: &Self) -> bool {
        self.own_tag == other.peer_tag && self.peer_tag == other.own_tag
    }

    /// Whether a segment is meant for this end.
    pub(crate) fn receives(&self, segment: &Packet) -> bool {
        segment.stream_position().is_some_and(|(tags, _)| tags == (self.peer_tag, self.own_tag))
    }
}

impl Connection {
    /// The connection's own tag and its peer's, if it was accepted and nothing has arrived for
    /// `timeout`.
    pub(in crate::net) fn tags_if_idle(&self, now: Nanos, timeout: Nanos) -> Option<(u32, u32)> {
        let is_idle =
            self.state == State::Established && now.saturating_sub(self.heard_at) >= timeout;
        (is_idle && !self.is_outgoing).then_some((self.own_tag, self.peer_tag))
    }

    pub(in crate::net) fn status(&self, config: &Config) -> ConnectionStatus {
        let written_at = self.sender.written_at;
        let received_at = self.receiver.data_at;
        ConnectionStatus {
            peer: forward::target(config, self.peer, false).unwrap_or(self.peer),
            is_outgoing: self.is_outgoing,
            is_established: self.state == State::Established,
            silent_since: written_at.max(received_at).unwrap_or(self.opened_at),
            is_unanswered: if self.is_outgoing {
                written_at > received_at
            } else {
                received_at > written_at
            },
            own_tag: self.own_tag,
            peer_tag: self.peer_tag,
        }
    }
}
