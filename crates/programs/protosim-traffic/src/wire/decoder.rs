//! Feeds the two byte streams of a connection to the decoder of its protocol.

use std::collections::VecDeque;
use std::sync::Arc;

use super::mysql::MySql;
use super::postgres::Postgres;
use super::redis::Redis;
use super::session::{Fact, Session};
use super::{Engine, Event};
use crate::Side;
use crate::bytes::Reader;
use crate::stream::Stream;

/// The first message of each protocol has at least this many bytes, and they identify it.
const SIGNATURE_BYTES: usize = 8;

/// A longer message ends the decoding. MySQL would send it in several parts.
const MAX_MESSAGE_BYTES: usize = 15 << 20;

/// How many segments of a stream can be retransmitted and still show their events.
const RECENT_SEGMENTS: usize = 8;

/// The events that a packet completes.
#[derive(Clone, Debug)]
pub struct Decoded {
    /// At least one.
    pub events: Arc<[Event]>,
    /// Whether an earlier packet had the same events.
    pub is_retransmission: bool,
}

/// Why a decoder has not consumed a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// The decoder needs more bytes.
    Incomplete,
    /// The rest is another protocol, a subscription, or replication.
    NoStatements,
    /// The decoder cannot follow this connection any further, for this reason.
    Opaque(&'static str),
}

pub(super) const MALFORMED: Stop = Stop::Opaque("a malformed message");

/// The decoder of one connection.
#[derive(Clone, Debug, Default)]
pub(crate) struct Decoder {
    /// Indexed by the sending [`Side`].
    streams: [Stream; 2],
    /// For each stream: the events of its latest segments, each with the offset of its end.
    recent: [VecDeque<(u64, Arc<[Event]>)>; 2],
    /// `None` until the protocol is known.
    protocol: Option<(Protocol, Session)>,
    is_opaque: bool,
}

#[derive(Clone, Debug)]
enum Protocol {
    Postgres(Postgres),
    MySql(MySql),
    Redis(Redis),
}

impl Decoder {
    /// Takes a segment whose data ends at the offset `end` of its stream.
    pub(crate) fn receive(&mut self, side: Side, data: &[u8], end: u64) -> Option<Decoded> {
        let stream = &mut self.streams[side as usize];
        let start = end - data.len() as u64;
        if end <= stream.length() {
            return self.retransmission(side, start, end);
        }
        if start > stream.length() {
            self.give_up("a gap in the stream");
            return None;
        }
        stream.push(data, end);
        match self.decode(side) {
            Stop::Incomplete => {}
            Stop::NoStatements => self.is_opaque = true,
            Stop::Opaque(reason) => self.give_up(reason),
        }

        let (_, session) = self.protocol.as_mut()?;
        if session.events.is_empty() {
            return None;
        }
        let events = Arc::from(std::mem::take(&mut session.events));
        let recent = &mut self.recent[side as usize];
        if recent.len() == RECENT_SEGMENTS {
            recent.pop_front();
        }
        recent.push_back((end, Arc::clone(&events)));
        Some(Decoded { events, is_retransmission: false })
    }

    pub(crate) fn take_fact(&mut self) -> Option<(Engine, Fact)> {
        let (_, session) = self.protocol.as_mut()?;
        Some((session.engine, session.facts.pop()?))
    }

    /// Whether no further event can follow.
    pub(crate) const fn is_opaque(&self) -> bool {
        self.is_opaque
    }

    /// Consumes all whole messages of one side.
    fn decode(&mut self, side: Side) -> Stop {
        let buffer = &mut self.streams[side as usize].unparsed;
        if self.protocol.is_none() {
            let Some(signature) = buffer.first_chunk() else { return Stop::Incomplete };
            self.protocol = recognize(side, *signature);
        }
        let Some((protocol, session)) = &mut self.protocol else {
            return Stop::NoStatements;
        };

        let mut input = Reader(buffer);
        loop {
            let unread = input.0.len();
            let result = match protocol {
                Protocol::Postgres(decoder) => decoder.read(side, &mut input, session),
                Protocol::MySql(decoder) => decoder.read(side, &mut input, session),
                Protocol::Redis(decoder) => decoder.read(side, &mut input, session),
            };
            if let Err(stop) = result {
                buffer.drain(..buffer.len() - unread);
                return if unread > MAX_MESSAGE_BYTES {
                    Stop::Opaque("a huge message")
                } else {
                    stop
                };
            }
        }
    }

    fn give_up(&mut self, reason: &'static str) {
        self.is_opaque = true;
        if let Some((_, session)) = &mut self.protocol {
            session.facts.push(Fact::Undecoded(reason));
        }
    }

    fn retransmission(&self, side: Side, start: u64, end: u64) -> Option<Decoded> {
        let recent = &self.recent[side as usize];
        let covered = recent.iter().filter(|(offset, _)| (start + 1..=end).contains(offset));
        let events: Arc<[Event]> = covered.flat_map(|(_, events)| events.iter().cloned()).collect();
        (!events.is_empty()).then_some(Decoded { events, is_retransmission: true })
    }
}

fn recognize(side: Side, signature: [u8; SIGNATURE_BYTES]) -> Option<(Protocol, Session)> {
    let (protocol, engine) = match (side, signature) {
        // A length, and then version 3.x or a request for encryption.
        (Side::Client, [0, 0, _, _, 0, 3, 0, _] | [0, 0, 0, 8, 4, 210, 22, _]) => {
            (Protocol::Postgres(Postgres::default()), Engine::Postgres)
        }
        // A length, sequence number 0, protocol 10, and the server's version as text.
        (Side::Server, [_, 0, 0, 0, 10, b'1'..=b'9', ..]) => {
            (Protocol::MySql(MySql::default()), Engine::MySql)
        }
        (Side::Client, [b'*', b'1'..=b'9', ..]) => {
            (Protocol::Redis(Redis::default()), Engine::Redis)
        }
        _ => return None,
    };
    Some((protocol, Session::new(engine)))
}
