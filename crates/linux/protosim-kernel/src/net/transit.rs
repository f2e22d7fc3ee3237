//! What can happen to a packet between two sockets of a test whose nodes share one machine.
//!
//! A *message* is a datagram, or a TCP segment with data or with the end of its stream. A *flow* is one
//! direction of a connection. A stall at [`Activation::Message`] makes a message late, and the rest
//! of its flow waits behind it. So each flow keeps its order, but other flows overtake it.
//!
//! A [`NetworkFault`] goes further, and breaks connections. The `message_log` keeps the latest messages
//! for reports.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::message_log::{Fate, MessageLog};
use super::packet::{Body, Control};
use super::{ip, tcp};
use crate::clock::Nanos;
use crate::event::Event;
use crate::kernel::Kernel;
use crate::platform::Activation;
use crate::process::{holds, preemption};

/// A fault that begins with a message, which is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NetworkFault {
    /// The number of messages that pass first.
    pub after: u32,
    /// What happens to the connection of that message, or to the port of its server.
    pub kind: NetworkFaultKind,
    /// How long a partition or an outage lasts, in nanoseconds.
    pub span: u64,
}

/// The effect of a [`NetworkFault`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NetworkFaultKind {
    /// Both ends of the connection get a reset.
    Reset,
    /// All packets to and from the server's port are lost.
    Partition,
    /// All connections to the server's port get a reset, and new ones are refused.
    Outage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Flow {
    pub(super) from: SocketAddr,
    pub(super) to: SocketAddr,
}

impl Flow {
    const fn reversed(self) -> Self {
        Self { from: self.to, to: self.from }
    }
}

/// The packets of a flow that wait behind a late message.
#[derive(Clone, Debug)]
struct Backlog {
    until: Nanos,
    packets: Vec<Body>,
}

/// A [`NetworkFault`] that has begun.
#[derive(Clone, Copy, Debug)]
struct Disruption {
    kind: NetworkFaultKind,
    flow: Flow,
    server_port: u16,
    until: Nanos,
    /// The fault's resets wait for the next timer, because the sender's connection is in use when
    /// the fault begins.
    must_reset: bool,
}

impl Disruption {
    fn affects(&self, flow: Flow) -> bool {
        if self.kind == NetworkFaultKind::Reset {
            return flow == self.flow || flow == self.flow.reversed();
        }
        flow.from.port() == self.server_port || flow.to.port() == self.server_port
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Transit {
    backlogs: BTreeMap<Flow, Backlog>,
    /// The faults that have yet to begin. Each counts its messages down.
    pub(crate) planned: Vec<NetworkFault>,
    disruptions: Vec<Disruption>,
    /// Whether any message has passed while one of another flow was late.
    pub(crate) has_overtaken: bool,
    pub(crate) log: MessageLog,
}

/// Takes a packet that a socket sends. Returns it if it may travel now.
pub(super) fn admit(kernel: &mut Kernel, flow: Flow, body: Body) -> Option<Body> {
    let now = kernel.now();
    let is_new = body.is_message() && !kernel.net.transit.is_repetition(flow, &body);
    if is_new {
        count(kernel, flow, &body);
    }

    let fate = if let Some(kind) = kernel.net.transit.disruption_of(flow, &body, now) {
        if let Body::Segment(segment) = &body
            && (kind, segment.control) == (NetworkFaultKind::Outage, Control::Syn)
        {
            ip::loop_back(kernel, flow.to, flow.from, Body::Segment(segment.reset()));
        }
        Fate::Lost(kind)
    } else if let Some(until) = late_until(kernel, flow, is_new) {
        Fate::Late(until - now)
    } else {
        Fate::Prompt
    };

    let is_from_client = is_from_client(kernel, flow, &body);
    let transit = &mut kernel.net.transit;
    if is_new {
        transit.log.add(now, flow, is_from_client, body.data(), fate);
    }
    match fate {
        Fate::Prompt => {
            transit.has_overtaken |= is_new && !transit.backlogs.is_empty();
            return Some(body);
        }
        Fate::Late(span) => {
            let new = Backlog { until: now + span, packets: Vec::new() };
            transit.backlogs.entry(flow).or_insert(new).packets.push(body);
        }
        Fate::Lost(_) => {}
    }
    None
}

/// Logs a packet from another machine.
pub(super) fn note_arrival(kernel: &mut Kernel, flow: Flow, body: &Body) {
    if body.is_message() {
        let is_from_client =
            is_from_client(kernel, flow.reversed(), body).map(|is_to_client| !is_to_client);
        let now = kernel.now();
        kernel.net.transit.log.add(now, flow, is_from_client, body.data(), Fate::Prompt);
    }
}

/// Whether the sender of a message, which is on this machine, has opened its connection.
fn is_from_client(kernel: &Kernel, flow: Flow, body: &Body) -> Option<bool> {
    let is_stream = matches!(body, Body::Segment(_)) && body.is_message();
    is_stream.then(|| tcp::is_outgoing(kernel, flow.from, flow.to))
}

/// Counts a message, which may be the one that a planned fault waits for.
fn count(kernel: &mut Kernel, flow: Flow, body: &Body) {
    let is_forwarded = kernel.config.forwards.iter().any(|rule| rule.from.port() == flow.to.port());
    let totals = &mut kernel.scheduler.totals;
    totals.messages += 1;
    totals.local_messages += u64::from(ip::is_own(&kernel.config, flow.to.ip()) && !is_forwarded);
    if kernel.net.transit.planned.is_empty() {
        return;
    }

    let is_reply = is_from_client(kernel, flow, body) == Some(false);
    let server_port = if is_reply { flow.from.port() } else { flow.to.port() };
    let now = kernel.now();
    let Transit { planned, disruptions, .. } = &mut kernel.net.transit;
    for NetworkFault { kind, span, .. } in planned.extract_if(.., |fault| fault.after == 0) {
        let until = if kind == NetworkFaultKind::Reset { now } else { now + span };
        let must_reset = kind != NetworkFaultKind::Partition;
        disruptions.push(Disruption { kind, flow, server_port, until, must_reset });
        kernel.events.push(Event::Disrupted { kind, port: server_port });
    }
    for fault in planned {
        fault.after -= 1;
    }
}

/// When a packet of this flow may travel, unless it may now. Only a new message can begin a delay.
fn late_until(kernel: &mut Kernel, flow: Flow, is_new_message: bool) -> Option<Nanos> {
    let now = kernel.now();
    if let Some(backlog) = kernel.net.transit.backlogs.get(&flow) {
        // The timer of the backlog may be due, and still wait for the end of this system call.
        return Some(backlog.until.max(now));
    }
    if !is_new_message {
        return None;
    }
    let until = preemption::strike_without_thread(kernel, Activation::Message)?;
    holds::count_stall(&mut kernel.scheduler, now, until);
    kernel.events.push(Event::Late { port: flow.to.port(), span: until - now });
    Some(until)
}

impl Transit {
    /// Whether TCP sends a segment again because the first copy is still on its way.
    fn is_repetition(&self, flow: Flow, body: &Body) -> bool {
        let (Body::Segment(segment), Some(backlog)) = (body, self.backlogs.get(&flow)) else {
            return false;
        };
        let is_copy = |earlier: &Body| {
            earlier.is_message()
                && matches!(earlier, Body::Segment(first) if first.offset == segment.offset)
        };
        backlog.packets.first().is_some_and(is_copy)
    }

    /// The kind of the fault that keeps this packet from arriving, if one does.
    fn disruption_of(&self, flow: Flow, body: &Body, now: Nanos) -> Option<NetworkFaultKind> {
        let is_reset = matches!(body, Body::Segment(segment) if segment.control == Control::Reset);
        let applies = |each: &&Disruption| {
            let is_active = each.must_reset || now < each.until;
            is_active
                && each.affects(flow)
                && (!is_reset || each.kind == NetworkFaultKind::Partition)
        };
        self.disruptions.iter().find(applies).map(|disruption| disruption.kind)
    }

    /// When [`expire`] has work.
    pub(super) fn deadline(&self) -> Option<Nanos> {
        if self.disruptions.iter().any(|disruption| disruption.must_reset) {
            return Some(0);
        }
        self.backlogs.values().map(|backlog| backlog.until).min()
    }

    /// Lets all late messages arrive with the next timer.
    pub(crate) fn release_all(&mut self) {
        for backlog in self.backlogs.values_mut() {
            backlog.until = 0;
        }
    }
}

/// Sends the late messages that are due, and resets the connections of new faults.
pub(super) fn expire(kernel: &mut Kernel) {
    let now = kernel.now();
    let due = kernel.net.transit.backlogs.extract_if(.., |_, backlog| backlog.until <= now);
    for (flow, backlog) in Vec::from_iter(due) {
        for body in backlog.packets {
            ip::transmit(kernel, flow.from, flow.to, body);
        }
    }
    ip::deliver_looped(kernel);

    let mut resetting = Vec::new();
    for disruption in &mut kernel.net.transit.disruptions {
        if std::mem::take(&mut disruption.must_reset) {
            resetting.push(*disruption);
        }
    }
    for disruption in resetting {
        tcp::reset_where(kernel, |from, to| disruption.affects(Flow { from, to }));
    }
    kernel.net.transit.disruptions.retain(|each| each.must_reset || now < each.until);
}
