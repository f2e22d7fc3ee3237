//! Pairs requests with their replies, on all TCP connections of one boot or run.
//!
//! The machine that has opened a connection is the caller. Its data begins a request, unless it
//! continues one that is unanswered. The server's next data begins the reply.

use std::collections::BTreeMap;

use protosim_databases::wire::{self, ConnectionId};
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_kernel::{Control, Machine, Packet, Transport};

use super::{ARROW, EMPTY, RoundTrip, shape};
use crate::config::Config;
use crate::machine::{Event, Message};

#[derive(Clone, Debug, Default)]
pub(crate) struct RoundTripTracker {
    connections: BTreeMap<ConnectionId, Connection>,
    seen: BTreeMap<String, RoundTrip>,
    /// Whether it asks kernels for the timeouts of callers, which is slow.
    measures_timeouts: bool,
}

#[derive(Clone, Debug)]
struct Connection {
    caller: NodeIndex,
    server: NodeIndex,
    /// The bytes that each side has sent. A retransmission does not go beyond them.
    request_bytes: u64,
    reply_bytes: u64,
    /// The shape and the name of the latest request.
    shape: String,
    name: String,
    may_have_effect: bool,
    is_answered: bool,
}

impl RoundTripTracker {
    /// A tracker for the same connections that has seen no round trip yet, and measures timeouts.
    pub(crate) fn for_survey(&self) -> Self {
        Self {
            connections: self.connections.clone(),
            seen: BTreeMap::new(),
            measures_timeouts: true,
        }
    }

    /// The round trips of this world, in the order of their first occurrence.
    pub(crate) fn seen(&self) -> Vec<RoundTrip> {
        let mut all: Vec<_> = self.seen.values().cloned().collect();
        all.sort_by_key(|round_trip| round_trip.first_at);
        all
    }

    /// Takes a packet that is about to leave. Returns an event if it begins a request or a reply.
    pub(crate) fn on_send(
        &mut self,
        config: &Config,
        now: Time,
        receiver: NodeIndex,
        message: &Message,
    ) -> Option<Event> {
        let Message { packet, sender, .. } = message;
        let Transport::Tcp { control, .. } = packet.header().transport else { return None };
        let id = ConnectionId::of(packet)?;
        if control == Control::SynAck {
            self.connections.entry(id).or_insert_with(|| Connection::new(receiver, *sender));
        }
        if packet.data().is_empty() {
            return None;
        }

        let connection = self.connections.get_mut(&id)?;
        let is_request = *sender == connection.caller;
        let begins = if is_request {
            connection.take_request(config, packet, message.decoded())
        } else {
            connection.take_reply(packet)
        };
        if !begins {
            return None;
        }

        let mut text = connection.name.clone();
        let first = || RoundTrip { name: text.clone(), first_at: now, ..RoundTrip::default() };
        let round_trip = self.seen.entry(text.clone()).or_insert_with(first);
        round_trip.may_have_effect |= connection.may_have_effect;
        round_trip.callers.insert(connection.caller);
        round_trip.servers.insert(connection.server);
        if is_request {
            return Some(Event::Request { text, peer: receiver });
        }
        if shape::is_empty_reply(packet.data(), message.decoded()) {
            round_trip.empty_replies += 1;
            text += EMPTY;
        } else {
            round_trip.replies += 1;
        }
        Some(Event::Reply { text, peer: receiver })
    }

    /// Takes a packet that the `kernel` of `receiver` is about to get.
    pub(crate) fn on_receive(&mut self, receiver: NodeIndex, packet: &Packet, kernel: &Machine) {
        if !self.measures_timeouts || packet.data().is_empty() {
            return;
        }
        let connection = ConnectionId::of(packet).and_then(|id| self.connections.get(&id));
        if let Some(connection) = connection
            && connection.caller == receiver
            && let Some(round_trip) = self.seen.get_mut(&connection.name)
        {
            // An event loop waits only until its next timer, which may belong to something else.
            // So the longest wait is the best estimate.
            let timeout = kernel.socket_timeout(packet).map(Span::from_ns);
            round_trip.timeout = round_trip.timeout.max(timeout);
        }
    }
}

impl Connection {
    const fn new(caller: NodeIndex, server: NodeIndex) -> Self {
        Self {
            caller,
            server,
            request_bytes: 0,
            reply_bytes: 0,
            shape: String::new(),
            name: String::new(),
            may_have_effect: false,
            // A server's greeting answers no request.
            is_answered: true,
        }
    }

    /// Takes data from the caller. Returns whether it begins a request.
    fn take_request(&mut self, config: &Config, packet: &Packet, events: &[wire::Event]) -> bool {
        if !advance(&mut self.request_bytes, packet) || !self.is_answered {
            return false;
        }
        if shape::only_prepares(events) {
            return false;
        }
        self.is_answered = false;
        self.may_have_effect = shape::may_have_effect(events);

        let previous = std::mem::take(&mut self.shape);
        self.shape = shape::of_request(packet.data(), events, &|mut text| {
            config.redact(&mut text);
            text
        });
        let group = |node: NodeIndex| &config.machines[node.index()].group;
        self.name = format!("{}{ARROW}{}: {}", group(self.caller), group(self.server), self.shape);
        if shape::is_commit(events) {
            self.name += &format!(" after {previous}");
        }
        true
    }

    /// Takes data from the server. Returns whether it begins a reply.
    fn take_reply(&mut self, packet: &Packet) -> bool {
        advance(&mut self.reply_bytes, packet) && !std::mem::replace(&mut self.is_answered, true)
    }
}

/// Moves `sent` to the end of a segment. Returns whether the segment has new bytes.
fn advance(sent: &mut u64, packet: &Packet) -> bool {
    let end = packet.stream_position().map_or(0, |(_, end)| end);
    let is_new = end > *sent;
    *sent = end.max(*sent);
    is_new
}
