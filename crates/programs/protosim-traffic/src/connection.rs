//! Follows connections. The handshake tells the client from the server, and sequence numbers tell
//! new data from a retransmission.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use protosim_engine::engine::Time;
use protosim_kernel::Control;

use crate::exchange::Pairing;
use crate::wire::{Account, Decoded, Decoder, Engine, Fact};
use crate::{
    Annotation, ConnectionId, Detail, Exchange, Position, Redact, Segment, Side, is_after,
};

/// How many connections are remembered besides the open ones. A closed connection still has
/// packets, because its last ones may be lost.
pub(crate) const LINGERING_MAX: usize = 1024;

/// The connections of a network. Clones share each connection until it changes.
#[derive(Clone, Debug, Default)]
pub struct Traffic {
    /// How much of the traffic is analyzed. A connection whose data has once passed undecoded stays
    /// so.
    pub detail: Detail,
    connections: BTreeMap<ConnectionId, Arc<Connection>>,
    /// The connections that have closed or had no handshake, oldest first.
    lingering: VecDeque<ConnectionId>,
    facts: BTreeSet<(Engine, Fact)>,
}

#[derive(Clone, Debug, Default)]
struct Connection {
    /// The direction of the server's segments, if the handshake was seen.
    server: Option<usize>,
    /// For each direction: whether it has begun with a handshake, and has not ended.
    is_sending: [bool; 2],
    /// For each direction: the sequence number after its latest data.
    ends: [Option<u32>; 2],
    /// The direction and the time of the latest new data.
    latest: Option<(usize, Time)>,
    /// Set while the connection may still carry statements.
    decoder: Option<Box<Decoder>>,
    pairing: Pairing,
}

impl Traffic {
    /// A network without connections.
    #[must_use]
    pub fn new(detail: Detail) -> Self {
        Self { detail, ..Self::default() }
    }

    /// Analyzes at least this much from now on.
    pub fn require(&mut self, detail: Detail) {
        self.detail = self.detail.max(detail);
    }

    /// Takes the next segment. To decode, it must see all segments as they are sent, before the
    /// network loses or reorders them.
    pub fn observe(&mut self, now: Time, segment: &Segment<'_>, redact: &Redact<'_>) -> Annotation {
        let id = segment.connection();
        match segment.control {
            Some(Control::Syn) => {
                return Annotation { sender: Some(Side::Client), ..Annotation::default() };
            }
            Some(Control::SynAck) => self.accept(id, segment),
            Some(_) | None => {}
        }
        let Some(connection) = self.connections.get_mut(&id) else {
            return self.observe_unknown(now, segment);
        };

        let connection = Arc::make_mut(connection);
        let mut annotation = connection.follow(now, segment);
        if let Some(side) = connection.side(segment)
            && !segment.data.is_empty()
        {
            if self.detail == Detail::Connections {
                connection.decoder = None;
            }
            annotation.decoded = connection.decode(side, segment, &mut self.facts);
            if self.detail == Detail::Exchanges && annotation.has_new_data() {
                annotation.begins =
                    connection.pairing.take(side, segment.data, annotation.events(), redact);
            }
        }
        if connection.close(segment) {
            self.linger(id);
        }
        annotation
    }

    /// The latest exchange on a connection.
    #[must_use]
    pub fn exchange(&self, connection: ConnectionId) -> Option<&Exchange> {
        self.connections.get(&connection)?.pairing.latest()
    }

    /// Forgets a connection, because another one reuses its endpoints.
    pub fn forget(&mut self, connection: ConnectionId) {
        self.connections.remove(&connection);
    }

    fn accept(&mut self, id: ConnectionId, syn_ack: &Segment<'_>) {
        let is_retransmission = self.connections.get(&id).is_some_and(|known| known.is_open());
        if is_retransmission {
            return;
        }
        let connection = Connection {
            server: Some(syn_ack.direction()),
            is_sending: [true; 2],
            decoder: Some(Box::default()),
            ..Connection::default()
        };
        self.connections.insert(id, Arc::new(connection));
    }

    /// Takes a first datagram, or a segment whose handshake was not seen.
    fn observe_unknown(&mut self, now: Time, segment: &Segment<'_>) -> Annotation {
        let mut connection = Connection::default();
        let annotation = connection.follow(now, segment);
        if annotation.has_new_data() {
            self.connections.insert(segment.connection(), Arc::new(connection));
            self.linger(segment.connection());
        }
        annotation
    }

    fn linger(&mut self, id: ConnectionId) {
        self.lingering.push_back(id);
        if self.lingering.len() > LINGERING_MAX
            && let Some(oldest) = self.lingering.pop_front()
            && self.connections.get(&oldest).is_some_and(|connection| !connection.is_open())
        {
            self.forget(oldest);
        }
    }

    /// The accounts that clients have used with this kind of server.
    pub(crate) fn accounts(&self, engine: Engine) -> impl Iterator<Item = &Account> {
        self.facts.iter().filter_map(move |entry| match entry {
            (own, Fact::LoggedIn(account)) if *own == engine => Some(account),
            _ => None,
        })
    }

    /// The names of the databases into which they have inserted rows.
    pub(crate) fn filled_databases(&self, engine: Engine) -> impl Iterator<Item = &String> {
        self.facts.iter().filter_map(move |entry| match entry {
            (own, Fact::Filled(name)) if *own == engine => Some(name),
            _ => None,
        })
    }

    /// The reasons, such as `TLS`, for which statements have been missed.
    pub fn undecoded(&self) -> impl Iterator<Item = (Engine, &'static str)> {
        self.facts.iter().filter_map(|entry| match entry {
            (engine, Fact::Undecoded(reason)) => Some((*engine, *reason)),
            _ => None,
        })
    }
}

impl Connection {
    const fn is_open(&self) -> bool {
        self.is_sending[0] || self.is_sending[1]
    }

    /// The sender of a segment, according to the handshake.
    fn side(&self, segment: &Segment<'_>) -> Option<Side> {
        Some(if self.server? == segment.direction() { Side::Server } else { Side::Client })
    }

    /// Reads the header of a segment.
    fn follow(&mut self, now: Time, segment: &Segment<'_>) -> Annotation {
        let sender = match segment.control {
            Some(_) => self.side(segment),
            None => segment.sender_of_datagram(),
        };
        Annotation { sender, position: self.advance(now, segment), decoded: None, begins: None }
    }

    /// Moves past the data of a segment. `None` if none of it is new.
    fn advance(&mut self, now: Time, segment: &Segment<'_>) -> Option<Position> {
        if segment.data.is_empty() {
            return None;
        }
        let direction = segment.direction();
        if segment.control.is_some() {
            #[expect(clippy::cast_possible_truncation, reason = "sequence numbers wrap around")]
            let end = segment.end as u32;
            if self.ends[direction].is_some_and(|known| !is_after(end, known)) {
                return None;
            }
            self.ends[direction] = Some(end);
        }
        Some(match self.latest.replace((direction, now)) {
            None => Position::First,
            Some((earlier, at)) if earlier == direction => Position::AfterOwn(now.since(at)),
            Some(_) => Position::AfterPeer,
        })
    }

    fn decode(
        &mut self,
        side: Side,
        segment: &Segment<'_>,
        facts: &mut BTreeSet<(Engine, Fact)>,
    ) -> Option<Decoded> {
        let decoder = self.decoder.as_mut()?;
        let decoded = decoder.receive(side, segment.data, segment.end);
        facts.extend(std::iter::from_fn(|| decoder.take_fact()));
        if decoder.is_opaque() {
            self.decoder = None;
        }
        decoded
    }

    /// Applies a FIN or a reset. Returns whether this segment has closed the connection.
    fn close(&mut self, segment: &Segment<'_>) -> bool {
        if !self.is_open() {
            return false;
        }
        match segment.control {
            Some(Control::Fin) => self.is_sending[segment.direction()] = false,
            Some(Control::Reset) => self.is_sending = [false; 2],
            Some(_) | None => {}
        }
        if self.is_open() {
            return false;
        }
        self.decoder = None;
        true
    }
}
