//! Connections between servers: ordered streams that lose nothing while they last, and break.
//!
//! Each pair of servers has one connection at a time. The server with the higher number opens it,
//! again and again. The engine sends packets of a connection again when they are lost, so they are
//! late instead. Only a cut link or a crash loses them. The receiver notices the gap or the
//! silence, and the connection breaks. Each end learns that on its own, one of them often later.
//!
//! A packet's identity comes from its message alone, not from its sequence number, so losing one
//! packet does not change the random draws of the others.

use std::collections::{BTreeMap, VecDeque};

use protosim_engine::engine::process::Context;
use protosim_engine::engine::{Boot, LocalTime, NodeIndex, Span, Stream};

use crate::node::Packet;
use crate::shell::Waiting;
use crate::{Node, Protocol};

/// How long a server waits for [`Segment::Accept`], in percent of [`Protocol::TIMEOUT`].
const HANDSHAKE_PERCENT: u64 = 50;
/// The pause before a broken connection is opened again, in the same unit.
const RECONNECT_PERCENT: u64 = 10;
/// The interval between keepalives, in the same unit.
const KEEPALIVE_PERCENT: u64 = 25;
/// The chance that a program notices the end of a connection only after the next one has begun.
const HALF_OPEN_PPM: u32 = 500_000;

/// A packet of a connection.
#[derive(Clone, Debug)]
pub enum Segment<M> {
    /// Opens connection `id`.
    Open { id: u32 },
    /// The other end has opened the connection too.
    Accept { id: u32 },
    /// The connection is over, or unknown.
    Reset { id: u32 },
    /// A keepalive. `sent` is the number of messages so far.
    Alive { id: u32, sent: u32 },
    /// Message `number` of the sender.
    Message { id: u32, number: u32, message: M },
}

impl<M> Segment<M> {
    pub(crate) fn text(&self) -> String {
        match self {
            Self::Open { id } => format!("Open {id}"),
            Self::Accept { id } => format!("Accept {id}"),
            Self::Reset { id } => format!("Reset {id}"),
            Self::Alive { id, sent } => format!("Alive {id} sent={sent}"),
            Self::Message { id, number, .. } => format!("Message {id} number={number}"),
        }
    }

    /// Everything except the message: the kind, the connection, and a count of messages.
    pub(crate) const fn header(&self) -> (u64, u32, u32) {
        match *self {
            Self::Open { id } | Self::Accept { id } | Self::Reset { id } => (self.kind(), id, 0),
            Self::Alive { id, sent: count } | Self::Message { id, number: count, .. } => {
                (self.kind(), id, count)
            }
        }
    }

    /// A number for its kind.
    pub(crate) const fn kind(&self) -> u64 {
        match self {
            Self::Open { .. } => 0,
            Self::Accept { .. } => 1,
            Self::Reset { .. } => 2,
            Self::Alive { .. } => 3,
            Self::Message { .. } => 4,
        }
    }
}

/// One end of a connection.
#[derive(Debug)]
struct End<M> {
    id: u32,
    /// The number of messages that were sent.
    sent: u32,
    /// The number of messages that were received in order.
    received: u32,
    /// Messages that overtook others.
    out_of_order: BTreeMap<u32, M>,
    /// The last time at which nothing was missing.
    in_sync_at: LocalTime,
    /// When to send a keepalive.
    keepalive_at: LocalTime,
}

#[derive(Debug)]
enum State<M> {
    /// No connection. The server that opens it tries again at this time.
    Idle {
        retry_at: LocalTime,
    },
    /// This end waits for the answer to its [`Segment::Open`].
    Opening {
        id: u32,
        retry_at: LocalTime,
    },
    Open(End<M>),
}

/// A replaced connection that still delivers messages for a while.
#[derive(Debug)]
struct HalfOpen<M> {
    peer: u8,
    end: End<M>,
    /// When the program learns that the connection is closed.
    until: LocalTime,
}

/// The connections of one server.
#[derive(Debug)]
pub(crate) struct Connections<M> {
    me: u8,
    timeout: Span,
    /// By the number of the other server.
    peers: Vec<State<M>>,
    /// Earlier connections whose end the program has not noticed yet.
    half_open: Vec<HalfOpen<M>>,
    /// The number of connections that this server has opened, after those of earlier processes.
    opened: u32,
    stream: Stream,
}

type Inputs<P> = VecDeque<Waiting<P>>;

impl<M: Clone> Connections<M> {
    pub(crate) fn new(servers: u8, timeout: Span, boot: &Boot) -> Self {
        Self {
            me: boot.node.number(),
            timeout,
            peers: (0..servers).map(|_| State::Idle { retry_at: boot.now }).collect(),
            half_open: Vec::new(),
            // Ids must keep growing across restarts, or the peer would reject them as stale.
            opened: boot.incarnation.number() << 16,
            stream: boot.seed.stream("connections"),
        }
    }

    /// When to call [`Self::on_deadline`].
    pub(crate) fn deadline(&self) -> LocalTime {
        let of_peers = (0..).zip(&self.peers).filter_map(|(peer, state)| match state {
            State::Idle { retry_at } => (peer < self.me).then_some(*retry_at),
            State::Opening { retry_at, .. } => Some(*retry_at),
            State::Open(end) => Some(end.keepalive_at.min(end.in_sync_at.plus(self.timeout))),
        });
        let of_dying = self.half_open.iter().map(|old| old.until);
        of_peers.chain(of_dying).min().unwrap_or(LocalTime::MAX)
    }

    /// Sends a message, if there is a connection.
    pub(crate) fn send<P: Protocol<Message = M>>(
        &mut self,
        to: u8,
        message: M,
    ) -> Option<Packet<P>> {
        let State::Open(end) = &mut self.peers[usize::from(to)] else { return None };
        end.sent += 1;
        Some(Packet::Segment(Segment::Message { id: end.id, number: end.sent, message }))
    }

    /// Opens connections, sends keepalives, and gives up connections that are silent.
    pub(crate) fn on_deadline<P: Protocol<Message = M>>(
        &mut self,
        now: LocalTime,
        context: &mut Context<'_, Node<P>>,
        inputs: &mut Inputs<P>,
    ) {
        for HalfOpen { peer, end, .. } in self.half_open.extract_if(.., |old| old.until <= now) {
            inputs.push_back(Waiting::Disconnected { peer, connection: end.id });
        }
        for peer in 0..u8::try_from(self.peers.len()).expect("a cluster has few servers") {
            let mut send = |segment| context.send(NodeIndex::new(peer), Packet::Segment(segment));
            let state = &mut self.peers[usize::from(peer)];
            match state {
                State::Idle { retry_at } | State::Opening { retry_at, .. }
                    if *retry_at <= now && peer < self.me =>
                {
                    self.opened += 1;
                    let id = self.opened;
                    *state = State::Opening {
                        id,
                        retry_at: now.plus(self.timeout.percent(HANDSHAKE_PERCENT)),
                    };
                    send(Segment::Open { id });
                }
                State::Open(end) if end.in_sync_at.plus(self.timeout) <= now => {
                    let id = end.id;
                    *state =
                        State::Idle { retry_at: now.plus(self.timeout.percent(RECONNECT_PERCENT)) };
                    send(Segment::Reset { id });
                    inputs.push_back(Waiting::Disconnected { peer, connection: id });
                }
                State::Open(end) if end.keepalive_at <= now => {
                    end.keepalive_at = now.plus(self.timeout.percent(KEEPALIVE_PERCENT));
                    send(Segment::Alive { id: end.id, sent: end.sent });
                }
                State::Idle { .. } | State::Opening { .. } | State::Open(_) => {}
            }
        }
    }

    /// Takes a packet. The inputs of the protocol that follow from it are added to `inputs`.
    pub(crate) fn on_segment<P: Protocol<Message = M>>(
        &mut self,
        now: LocalTime,
        from: u8,
        segment: Segment<M>,
        context: &mut Context<'_, Node<P>>,
        inputs: &mut Inputs<P>,
    ) {
        let mut send = |segment| context.send(NodeIndex::new(from), Packet::Segment(segment));
        match segment {
            Segment::Open { id } => {
                let known = match &self.peers[usize::from(from)] {
                    State::Open(end) => Some(end.id),
                    State::Idle { .. } | State::Opening { .. } => None,
                };
                // A late packet must not replace a newer connection.
                if known.is_some_and(|known| known > id) {
                    return send(Segment::Reset { id });
                }
                send(Segment::Accept { id });
                if known != Some(id) {
                    self.open(now, from, id, inputs);
                }
            }
            Segment::Accept { id } => {
                if let State::Opening { id: awaited, .. } = self.peers[usize::from(from)]
                    && awaited == id
                {
                    self.open(now, from, id, inputs);
                }
            }
            Segment::Reset { id } => {
                let state = &mut self.peers[usize::from(from)];
                if matches!(state, State::Open(end) if end.id == id) {
                    *state =
                        State::Idle { retry_at: now.plus(self.timeout.percent(RECONNECT_PERCENT)) };
                    inputs.push_back(Waiting::Disconnected { peer: from, connection: id });
                }
            }
            Segment::Alive { id, sent } => match self.end(from, id) {
                Some(end) if end.received == sent => end.in_sync_at = now,
                Some(_) => {}
                None => send(Segment::Reset { id }),
            },
            Segment::Message { id, number, message } => match self.end(from, id) {
                Some(end) => {
                    end.out_of_order.insert(number, message);
                    while let Some(message) = end.out_of_order.remove(&(end.received + 1)) {
                        end.received += 1;
                        inputs.push_back(Waiting::Message { from, message });
                    }
                    // Duplicates of messages that were received already.
                    end.out_of_order = end.out_of_order.split_off(&(end.received + 1));
                    if end.out_of_order.is_empty() {
                        end.in_sync_at = now;
                    }
                }
                None => send(Segment::Reset { id }),
            },
        }
    }

    /// This end of connection `id`, which may be over for the other one.
    fn end(&mut self, peer: u8, id: u32) -> Option<&mut End<M>> {
        if let State::Open(end) = &mut self.peers[usize::from(peer)]
            && end.id == id
        {
            return Some(end);
        }
        let half_open = self.half_open.iter_mut().find(|old| old.peer == peer && old.end.id == id);
        half_open.map(|old| &mut old.end)
    }

    /// A connection begins. The program may notice only later that the one before it is over, and
    /// get messages of both until then.
    fn open<P: Protocol<Message = M>>(
        &mut self,
        now: LocalTime,
        peer: u8,
        id: u32,
        inputs: &mut Inputs<P>,
    ) {
        let out_of_order = BTreeMap::new();
        let keepalive_at = now.plus(self.timeout.percent(KEEPALIVE_PERCENT));
        let end = End { id, sent: 0, received: 0, out_of_order, in_sync_at: now, keepalive_at };
        let before = std::mem::replace(&mut self.peers[usize::from(peer)], State::Open(end));
        if let State::Open(before) = before {
            if self.stream.chance_ppm(HALF_OPEN_PPM) {
                let late = Span::from_ns(self.stream.within(1, self.timeout.as_ns()));
                self.half_open.push(HalfOpen { peer, end: before, until: now.plus(late) });
            } else {
                inputs.push_back(Waiting::Disconnected { peer, connection: before.id });
            }
        }
        inputs.push_back(Waiting::Connected { peer, connection: id });
    }
}
