//! What can be observed in both a simulated and a real run: connections, messages and log lines.

use std::collections::BTreeSet;
use std::time::Duration;

use protosim_cluster::machine::output;
use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_kernel::Control;
use protosim_traffic::http::Head;
use protosim_traffic::{Endpoint, Position, Traffic};

/// After this much silence, further data in the same direction is a new message.
const MESSAGE_GAP: Span = Span::from_ms(80);

/// How many bytes of a message identify it.
const MAX_BYTES: usize = 256;

/// The kind of an event, and who takes part in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Channel {
    Connect(Link),
    Message(Link),
    Log(NodeIndex),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Link {
    pub(crate) from: NodeIndex,
    pub(crate) to: NodeIndex,
}

impl Link {
    pub(crate) const fn reversed(self) -> Self {
        Self { from: self.to, to: self.from }
    }

    pub(crate) fn touches(self, nodes: NodeSet) -> bool {
        nodes.contains(self.from) || nodes.contains(self.to)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Event {
    pub(crate) at: Duration,
    pub(crate) channel: Channel,
    /// The readable start of the message or line.
    pub(crate) text: String,
}

impl Event {
    pub(crate) fn log(at: Duration, node: NodeIndex, line: &str) -> Self {
        Self { at, channel: Channel::Log(node), text: output::readable(line) }
    }

    pub(crate) const fn link(&self) -> Option<Link> {
        match self.channel {
            Channel::Connect(link) | Channel::Message(link) => Some(link),
            Channel::Log(_) => None,
        }
    }

    pub(crate) fn involves(&self, nodes: NodeSet) -> bool {
        match self.channel {
            Channel::Connect(link) | Channel::Message(link) => link.touches(nodes),
            Channel::Log(node) => nodes.contains(node),
        }
    }

    /// The event's first words, without the numbers and IDs that differ from run to run.
    pub(crate) fn shape(&self) -> String {
        let words = self.text.split(|letter: char| !letter.is_alphanumeric() && letter != '-');
        let words = words.filter(|word| word.len() > 1 && word.chars().all(char::is_alphabetic));
        words.take(4).collect::<Vec<_>>().join(" ")
    }
}

/// One direction of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Flow {
    pub(crate) link: Link,
    pub(crate) from_port: u16,
    pub(crate) to_port: u16,
}

impl Flow {
    pub(crate) const fn reversed(self) -> Self {
        Self { link: self.link.reversed(), from_port: self.to_port, to_port: self.from_port }
    }
}

/// The parts of a packet that events come from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Segment<'a> {
    pub(crate) flow: Flow,
    /// Whether the segment requests a connection.
    pub(crate) is_syn: bool,
    /// The sequence number after the segment's data. A datagram has none.
    pub(crate) end: Option<u32>,
    pub(crate) data: &'a [u8],
}

/// Groups packets into messages, because a real network splits and repeats them differently.
#[derive(Debug, Default)]
pub(crate) struct Conversations {
    traffic: Traffic,
    /// The requests for connections, with their sequence numbers. Each is an event only once.
    attempts: BTreeSet<(Flow, Option<u32>)>,
}

impl Conversations {
    /// The event that a packet begins, if any.
    pub(crate) fn observe(&mut self, at: Duration, segment: Segment<'_>) -> Option<Event> {
        let Segment { flow, is_syn, end, data } = segment;
        let segment = protosim_traffic::Segment {
            from: Endpoint { port: flow.from_port, tag: flow.link.from.number().into() },
            to: Endpoint { port: flow.to_port, tag: flow.link.to.number().into() },
            control: end.and(Some(Control::Ack)),
            end: end.unwrap_or(0).into(),
            data,
        };
        if is_syn {
            if !self.attempts.insert((flow, end)) {
                return None;
            }
            self.traffic.forget(segment.connection());
            return Some(Event { at, channel: Channel::Connect(flow.link), text: String::new() });
        }

        let now = Time::from_ns(u64::try_from(at.as_nanos()).unwrap_or(u64::MAX));
        let position = self.traffic.observe(now, &segment, &|text| text).position?;
        if matches!(position, Position::AfterOwn(silence) if silence < MESSAGE_GAP) {
            return None;
        }
        Some(Event { at, channel: Channel::Message(flow.link), text: readable(data) })
    }
}

/// The printable words of a payload. Of HTTP, only the first line counts: headers have dates.
fn readable(data: &[u8]) -> String {
    let data = Head::of(data).map_or(data, |head| head.line.as_bytes());
    let text = String::from_utf8_lossy(&data[..data.len().min(MAX_BYTES)]);
    let words = text.split(|letter: char| !letter.is_ascii_graphic());
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}
