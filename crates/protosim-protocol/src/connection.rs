//! Connections between servers: ordered streams that lose nothing while they last, and break.
//!
//! Each pair of servers has one connection at a time. The server with the higher number opens it,
//! again and again. The engine sends packets of a connection again when they are lost, so they are
//! late instead. Only a cut link or a crash loses them. The receiver notices the gap or the
//! silence, and the connection breaks. Each end learns that on its own, one of them often later.

use std::collections::{BTreeMap, VecDeque};

use protosim_engine::engine::process::Context;
use protosim_engine::engine::{Boot, LocalTime, NodeIndex, Span, Stream};

use crate::node::Packet;
use crate::shell::Waiting;
use crate::{Node, Protocol};

/// A packet of a connection.
#[derive(Clone, Debug, Hash)]
pub enum Segment<M> {
    /// Opens connection `id`.
    Open { id: u32 },
    /// The other end has opened it too.
    Accept { id: u32 },
    /// The connection is over, or unknown.
    Reset { id: u32 },
    /// Nothing else was sent for a while. `sent` is the number of messages so far.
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

    /// A number for its kind.
    pub(crate) const fn name(&self) -> u64 {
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
    early: BTreeMap<u32, M>,
    /// The last time at which nothing was missing.
    complete: LocalTime,
    /// When to send a sign of life.
    alive_at: LocalTime,
}

#[derive(Debug)]
enum State<M> {
    /// No connection. The server that opens it tries again at this time.
    Idle(LocalTime),
    /// This end waits for the answer to its [`Segment::Open`].
    Opening(u32, LocalTime),
    Open(End<M>),
}

/// The connections of one server.
#[derive(Debug)]
pub(crate) struct Connections<M> {
    me: u8,
    timeout: Span,
    /// By the number of the other server.
    peers: Vec<State<M>>,
    /// Earlier connections whose end the program has not noticed yet, and when it will.
    dying: Vec<(u8, End<M>, LocalTime)>,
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
            peers: (0..servers).map(|_| State::Idle(boot.now)).collect(),
            dying: Vec::new(),
            opened: boot.incarnation.number() << 16,
            stream: boot.seed.stream("connections"),
        }
    }

    /// When to call [`Self::work`].
    pub(crate) fn deadline(&self) -> LocalTime {
        let of_peers = (0..).zip(&self.peers).filter_map(|(peer, state)| match state {
            State::Idle(at) => (peer < self.me).then_some(*at),
            State::Opening(_, until) => Some(*until),
            State::Open(end) => Some(end.alive_at.min(end.complete.plus(self.timeout))),
        });
        let of_dying = self.dying.iter().map(|(_, _, until)| *until);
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

    /// Opens connections, sends signs of life, and gives up connections that are silent.
    pub(crate) fn work<P: Protocol<Message = M>>(
        &mut self,
        now: LocalTime,
        context: &mut Context<'_, Node<P>>,
        inputs: &mut Inputs<P>,
    ) {
        for (peer, end, _) in self.dying.extract_if(.., |(_, _, until)| *until <= now) {
            inputs.push_back(Waiting::Disconnected { peer, connection: end.id });
        }
        for peer in 0..u8::try_from(self.peers.len()).expect("a cluster has few servers") {
            let mut send = |segment| context.send(NodeIndex::new(peer), Packet::Segment(segment));
            let state = &mut self.peers[usize::from(peer)];
            match state {
                State::Idle(at) | State::Opening(_, at) if *at <= now && peer < self.me => {
                    self.opened += 1;
                    let id = self.opened;
                    *state = State::Opening(id, now.plus(self.timeout.percent(50)));
                    send(Segment::Open { id });
                }
                State::Open(end) if end.complete.plus(self.timeout) <= now => {
                    let id = end.id;
                    *state = State::Idle(now.plus(self.timeout.percent(10)));
                    send(Segment::Reset { id });
                    inputs.push_back(Waiting::Disconnected { peer, connection: id });
                }
                State::Open(end) if end.alive_at <= now => {
                    end.alive_at = now.plus(self.timeout.percent(25));
                    send(Segment::Alive { id: end.id, sent: end.sent });
                }
                State::Idle(_) | State::Opening(..) | State::Open(_) => {}
            }
        }
    }

    /// Takes a packet. The inputs of the protocol that follow from it are added to `inputs`.
    pub(crate) fn take<P: Protocol<Message = M>>(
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
                    State::Idle(_) | State::Opening(..) => None,
                };
                if known.is_some_and(|known| known > id) {
                    return send(Segment::Reset { id });
                }
                send(Segment::Accept { id });
                if known != Some(id) {
                    self.open(now, from, id, inputs);
                }
            }
            Segment::Accept { id } => {
                if matches!(self.peers[usize::from(from)], State::Opening(awaited, _) if awaited == id)
                {
                    self.open(now, from, id, inputs);
                }
            }
            Segment::Reset { id } => {
                let state = &mut self.peers[usize::from(from)];
                if matches!(state, State::Open(end) if end.id == id) {
                    *state = State::Idle(now.plus(self.timeout.percent(10)));
                    inputs.push_back(Waiting::Disconnected { peer: from, connection: id });
                }
            }
            Segment::Alive { id, sent } => match self.end(from, id) {
                Some(end) if end.received == sent => end.complete = now,
                Some(_) => {}
                None => send(Segment::Reset { id }),
            },
            Segment::Message { id, number, message } => match self.end(from, id) {
                Some(end) => {
                    end.early.insert(number, message);
                    while let Some(message) = end.early.remove(&(end.received + 1)) {
                        end.received += 1;
                        inputs.push_back(Waiting::Message { from, message });
                    }
                    // Duplicates of messages that were received already.
                    end.early = end.early.split_off(&(end.received + 1));
                    if end.early.is_empty() {
                        end.complete = now;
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
        let dying = self.dying.iter_mut().find(|(other, end, _)| (*other, end.id) == (peer, id));
        dying.map(|(_, end, _)| end)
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
        let (early, alive_at) = (BTreeMap::new(), now.plus(self.timeout.percent(25)));
        let end = End { id, sent: 0, received: 0, early, complete: now, alive_at };
        let before = std::mem::replace(&mut self.peers[usize::from(peer)], State::Open(end));
        if let State::Open(before) = before {
            if self.stream.chance_ppm(500_000) {
                let late = Span::from_ns(self.stream.within(1, self.timeout.as_ns()));
                self.dying.push((peer, before, now.plus(late)));
            } else {
                inputs.push_back(Waiting::Disconnected { peer, connection: before.id });
            }
        }
        inputs.push_back(Waiting::Connected { peer, connection: id });
    }
}
