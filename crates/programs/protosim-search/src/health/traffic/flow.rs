//! Groups messages into flows, and finds the periodic ones.
//!
//! A *flow* is one kind of message at one port, such as `POST /heartbeat` to port 8000. Its *owner*
//! is the machine that has to keep it going. Encrypted and binary messages all look alike, so they
//! form one flow for each port and direction.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_cluster::Branch;
use protosim_cluster::config::MachineConfig;
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::run::Ended;
use protosim_traffic::Side;
use protosim_traffic::http::Head;

use super::capture::{self, Message};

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
    is_udp: bool,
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
    owner: NodeIndex,
    peer: NodeIndex,
}

impl Route {
    /// `None` if the owner is not under test.
    fn of(message: &Message, machines: &[Arc<MachineConfig>]) -> Option<Self> {
        let Message { from, to, .. } = *message;
        let machine = |node: NodeIndex| &machines[node.index()];
        let (direction, owner, peer) = if machine(from).group == machine(to).group {
            (Direction::BetweenReplicas, from, to)
        } else if message.sender == Side::Client {
            (Direction::Request, from, to)
        } else {
            (Direction::Push, to, from)
        };
        (!machine(owner).is_trusted).then_some(Self { direction, owner, peer })
    }
}

impl Periodic {
    /// The machine for which `message` continues this flow, if it does. `is_listening` tells
    /// whether the message's server listens on a port.
    pub(super) fn owner_of(
        &self,
        message: &Message,
        machines: &[Arc<MachineConfig>],
        is_listening: impl Fn(u16) -> bool,
    ) -> Option<NodeIndex> {
        let route = Route::of(message, machines)?;
        if route.direction != self.flow.direction || message.is_datagram != self.flow.is_udp {
            return None;
        }
        // A listener may get another port at each start, and on each replica. Without words that
        // identify the flow, the new port must have replaced the old one.
        if message.port != self.flow.port && self.flow.words.is_empty() {
            let group = |node: NodeIndex| &machines[node.index()].group;
            let is_same_service =
                self.owners.values().any(|rhythm| group(rhythm.peer) == group(route.peer));
            if !is_same_service || self.flow.is_udp || is_listening(self.flow.port) {
                return None;
            }
        }
        // A machine that merely gets replies from the service has not taken over a subscription.
        let may_be_reply = route.direction == Direction::Push && !message.is_unsolicited();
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
    Ok(periodic_among(&messages, &branch.config().machines, start, period_max))
}

fn periodic_among(
    messages: &[Message],
    machines: &[Arc<MachineConfig>],
    start: Time,
    period_max: Span,
) -> Vec<Periodic> {
    let mut times: BTreeMap<(Flow, NodeIndex, NodeIndex), Vec<Time>> = BTreeMap::new();
    for message in messages {
        let Some(Route { direction, owner, peer }) = Route::of(message, machines) else {
            continue;
        };
        let is_new_message = match direction {
            // A reply depends on the state of the service, and its request is a flow already.
            Direction::Push => message.is_unsolicited(),
            Direction::Request | Direction::BetweenReplicas => !message.is_continuation(),
        };
        if is_new_message {
            let flow = Flow {
                direction,
                port: message.port,
                words: words(&message.data),
                is_udp: message.is_datagram,
            };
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
    flows.into_iter().map(|(flow, owners)| Periodic { flow, owners }).collect()
}

/// The first words of a message in a text protocol, such as a command and its key.
fn words(data: &[u8]) -> Vec<String> {
    // The headers of HTTP say nothing about the purpose of a request.
    let request = Head::of(data).filter(|head| head.is_request);
    let data = request.map_or(data, |head| head.title.as_bytes());
    let head = &data[..data.len().min(HEAD_LENGTH)];
    let is_text = |byte: &&u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
    if head.iter().filter(is_text).count() * 4 < head.len() * 3 {
        return Vec::new();
    }

    let text = String::from_utf8_lossy(head);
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

#[cfg(test)]
mod tests {
    use protosim_engine::engine::NodeSet;
    use protosim_traffic::Position;

    use super::capture::Capture;
    use super::*;
    use crate::health::test_network::{APP, DB, Network, PORTS, WEB, machines};

    /// The messages of `count` heartbeats with their replies, five seconds apart.
    fn heartbeats(from: NodeIndex, to: NodeIndex, port: u16, count: u64) -> Vec<Message> {
        let mut network =
            Network::new(Capture { servers: NodeSet::first(3), messages: Vec::new() });
        for number in 0..count {
            let text = format!("GET /alive?n={number} HTTP/1.1\r\nhost: hub\r\n\r\n");
            let request = network.request(from, to, port, &text);
            network.reply(&request, "news");
            network.wait(Span::from_secs(5));
        }
        network.observer.messages
    }

    fn flows(messages: &[Message]) -> Vec<Periodic> {
        periodic_among(messages, &machines(), Time::ZERO, Span::from_secs(10))
    }

    #[test]
    fn heartbeat_is_a_flow_of_its_client_and_the_reply_is_none() {
        for port in PORTS {
            let [Periodic { flow, owners }] =
                flows(&heartbeats(APP, DB, port, 6)).try_into().unwrap();
            assert_eq!((flow.direction, flow.port), (Direction::Request, port));
            assert_eq!(flow.words, ["GET", "/alive"]);
            assert_eq!(owners[&APP].period, Span::from_secs(5));
        }
    }

    #[test]
    fn traffic_that_ends_is_not_periodic() {
        assert!(flows(&heartbeats(APP, DB, 80, 4)).is_empty());
    }

    #[test]
    fn another_machine_may_resume_a_flow_but_another_request_does_not() {
        let flow = &flows(&heartbeats(APP, DB, 80, 6))[0];
        let mut message = heartbeats(WEB, DB, 80, 1).remove(0);
        assert_eq!(flow.owner_of(&message, &machines(), |_| true), Some(WEB));
        message.data = b"GET /work HTTP/1.1\r\n\r\n".to_vec();
        assert_eq!(flow.owner_of(&message, &machines(), |_| true), None);
    }

    #[test]
    fn flow_without_words_follows_its_service_to_a_new_port_only_if_the_old_one_is_gone() {
        for port in PORTS {
            let flow = &mut flows(&heartbeats(APP, DB, port, 6))[0];
            let failover = &heartbeats(APP, WEB, port + 1, 1)[0];
            assert_eq!(flow.owner_of(failover, &machines(), |_| true), Some(APP));

            flow.flow.words.clear();
            let owner = |server, has_old_port| {
                let message = &heartbeats(APP, server, port + 1, 1)[0];
                flow.owner_of(message, &machines(), |_| has_old_port)
            };
            assert_eq!(owner(DB, false), Some(APP));
            assert_eq!(owner(DB, true), None);
            assert_eq!(owner(WEB, false), None);
        }
    }

    #[test]
    fn reply_to_another_client_does_not_resume_a_subscription() {
        let after_pause = Some(Position::AfterOwn(Span::from_secs(5)));
        let mut pushes = heartbeats(APP, DB, 80, 6);
        pushes.retain(|message| message.sender == Side::Server);
        for push in &mut pushes {
            push.position = after_pause;
        }
        let subscription = &flows(&pushes)[0];

        let mut message = heartbeats(WEB, DB, 80, 1).remove(1);
        assert_eq!(subscription.owner_of(&message, &machines(), |_| true), None);
        message.position = after_pause;
        assert_eq!(subscription.owner_of(&message, &machines(), |_| true), Some(WEB));
    }
}
