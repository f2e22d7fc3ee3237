//! Groups messages into flows, and finds the periodic ones.
//!
//! A *flow* is one kind of message at one port, such as `POST /heartbeat` to port 8000. Its *owner*
//! is the machine that has to keep it going. Encrypted and binary messages all look alike, so they
//! form one flow for each port and direction.

use std::collections::BTreeMap;

use protosim_cluster::Branch;
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::run::Ended;

use super::capture::{self, Endpoint, Message, Position};
use crate::packets::FIRST_EPHEMERAL_PORT;

/// A periodic flow appears in each of this many consecutive windows.
const WINDOWS: u64 = 3;

/// The words that name a message are among its first bytes.
const HEAD_LENGTH: usize = 64;
const WORDS_MAX: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Direction {
    /// The owner sends to a service.
    Request,
    /// A service sends to the owner without being asked, as in a subscription.
    Push,
    /// The owner sends to a machine of its own group. Either one may have opened the connection.
    BetweenReplicas,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Flow {
    pub(super) direction: Direction,
    /// The port of the service.
    pub(super) port: u16,
    pub(super) words: Vec<String>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Rhythm {
    pub(super) peer: NodeIndex,
    pub(super) period: Span,
}

/// A flow, and the servers under test on which it is periodic.
#[derive(Clone, Debug)]
pub(super) struct Periodic {
    pub(super) flow: Flow,
    pub(super) owners: BTreeMap<NodeIndex, Rhythm>,
}

/// The part of a flow that follows from the addresses of a message.
struct Route {
    direction: Direction,
    port: u16,
    owner: NodeIndex,
    peer: NodeIndex,
}

impl Route {
    /// `None` if the owner is not under test, or if no port would stay the same after a restart.
    fn of(message: &Message, branch: &Branch) -> Option<Self> {
        let Message { from, to, .. } = *message;
        let machine = |node: NodeIndex| &branch.config().machines[node.index()];
        let is_service = |end: Endpoint| {
            let kernel = branch.world().view().latest(end.node).kernel();
            end.port < FIRST_EPHEMERAL_PORT || !message.is_datagram && kernel.is_listening(end.port)
        };
        let service = [to, from].into_iter().find(|end| is_service(*end))?;

        let (direction, owner, peer) = if machine(from.node).group == machine(to.node).group {
            (Direction::BetweenReplicas, from.node, to.node)
        } else if service == to {
            (Direction::Request, from.node, to.node)
        } else {
            (Direction::Push, to.node, from.node)
        };
        (!machine(owner).is_trusted).then_some(Self { direction, port: service.port, owner, peer })
    }

    /// A listener in the ephemeral range may get another port at each start.
    fn serves(&self, port: u16) -> bool {
        self.port == port || self.port.min(port) >= FIRST_EPHEMERAL_PORT
    }
}

impl Periodic {
    /// The machine for which `message` continues this flow, if it does.
    pub(super) fn owner_of(&self, message: &Message, branch: &Branch) -> Option<NodeIndex> {
        let route = Route::of(message, branch)?;
        if route.direction != self.flow.direction || !route.serves(self.flow.port) {
            return None;
        }
        // A machine that merely gets replies from the service has not taken over a subscription.
        let may_be_reply = route.direction == Direction::Push
            && matches!(message.position, Position::AfterPeer | Position::Continuation);
        if may_be_reply && !self.owners.contains_key(&route.owner) {
            return None;
        }
        let text = String::from_utf8_lossy(&message.data);
        self.flow.words.iter().all(|word| text.contains(word)).then_some(route.owner)
    }
}

/// Watches an idle cluster, and returns the flows that never pause for long.
pub(super) fn periodic(branch: &mut Branch, period_max: Span) -> Result<Vec<Periodic>, Ended> {
    let start = branch.world().now();
    let messages = capture::messages(branch, period_max.times(WINDOWS))?;

    let mut times: BTreeMap<(Flow, NodeIndex, NodeIndex), Vec<Time>> = BTreeMap::new();
    for message in &messages {
        let Some(Route { direction, port, owner, peer }) = Route::of(message, branch) else {
            continue;
        };
        let is_new_message = match message.position {
            Position::AfterPause => true,
            Position::Continuation => false,
            // A reply depends on the state of the service, and its request is a flow already.
            Position::First | Position::AfterPeer => direction != Direction::Push,
        };
        if is_new_message {
            let flow = Flow { direction, port, words: words(&message.data) };
            times.entry((flow, owner, peer)).or_default().push(message.at);
        }
    }

    let mut flows: BTreeMap<Flow, BTreeMap<NodeIndex, Rhythm>> = BTreeMap::new();
    for ((flow, owner, peer), times) in times {
        let window_of = |at: &Time| at.since(start).as_ns() / period_max.as_ns();
        if (0..WINDOWS).all(|window| times.iter().any(|at| window_of(at) == window)) {
            let gaps = times.len() - 1;
            let period = Span::from_ns(times[gaps].since(times[0]).as_ns() / gaps as u64);
            flows.entry(flow).or_default().insert(owner, Rhythm { peer, period });
        }
    }
    Ok(flows.into_iter().map(|(flow, owners)| Periodic { flow, owners }).collect())
}

/// The first words of a message in a text protocol, such as a command and its key.
fn words(data: &[u8]) -> Vec<String> {
    let head = &data[..data.len().min(HEAD_LENGTH)];
    let is_text = |byte: &&u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
    if head.iter().filter(is_text).count() * 4 < head.len() * 3 {
        return Vec::new();
    }

    let text = String::from_utf8_lossy(head);
    // The headers of HTTP say nothing about the purpose of a request.
    let text = text.split(" HTTP/").next().unwrap_or_default();
    let tokens =
        text.split(|letter: char| !letter.is_ascii_alphanumeric() && !"/._-".contains(letter));
    tokens.filter(|token| is_constant(token)).take(WORDS_MAX).map(str::to_owned).collect()
}

/// Digits or mixed case suggest a counter or a random ID, which may change after a fault.
fn is_constant(token: &str) -> bool {
    let has = |class: fn(&u8) -> bool| token.as_bytes().iter().any(class);
    token.len() >= 3
        && !has(u8::is_ascii_digit)
        && has(u8::is_ascii_lowercase) != has(u8::is_ascii_uppercase)
}
