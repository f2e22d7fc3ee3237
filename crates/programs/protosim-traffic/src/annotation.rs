//! What the model knows about one packet.

use protosim_engine::engine::Span;

use crate::wire::{Decoded, Event};
use crate::{Exchange, Part};

/// How much of the traffic is analyzed. Each level includes the earlier ones, and costs more.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    /// Only headers are read.
    #[default]
    Connections,
    /// Database connections are decoded.
    Statements,
    /// The requests of all protocols are named, and paired with their replies.
    Exchanges,
}

/// One end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The end that has opened the connection.
    Client,
    /// The end that has accepted the connection.
    Server,
}

/// How the data of a packet relates to the earlier data on its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    /// There is none.
    First,
    /// The latest came from the other end.
    AfterPeer,
    /// The latest came from the same end, this long ago.
    AfterOwn(Span),
}

/// The meaning of a packet within its connection.
#[derive(Clone, Debug, Default)]
pub struct Annotation {
    /// The end that has sent the packet. `None` outside any known connection, as for the refusal of
    /// one.
    pub sender: Option<Side>,
    /// `None` if the packet has no data, or only retransmits some.
    pub position: Option<Position>,
    /// The statements or replies that the packet completes. This needs [`Detail::Statements`].
    pub decoded: Option<Decoded>,
    /// The request or reply that the packet begins. This needs [`Detail::Exchanges`].
    pub begins: Option<Part>,
}

impl Annotation {
    /// Whether the packet has data that its sender has not sent before.
    #[must_use]
    pub const fn has_new_data(&self) -> bool {
        self.position.is_some()
    }

    /// The statements or replies of a database that this packet is the first to complete.
    #[must_use]
    pub fn events(&self) -> &[Event] {
        match &self.decoded {
            Some(decoded) if !decoded.is_retransmission => &decoded.events,
            Some(_) | None => &[],
        }
    }

    /// The exchange whose request the packet begins.
    #[must_use]
    pub fn request(&self) -> Option<&Exchange> {
        match self.begins.as_ref()? {
            Part::Request(exchange) => Some(exchange),
            Part::Reply { .. } => None,
        }
    }

    /// The annotations of both parts, if the network splits the packet.
    #[must_use]
    pub fn split(self) -> [Self; 2] {
        let Self { sender, position, decoded, begins } = self;
        let continued = position.and(Some(Position::AfterOwn(Span::ZERO)));
        [
            Self { sender, position, decoded: None, begins },
            Self { sender, position: continued, decoded, begins: None },
        ]
    }
}
