//! Groups the exchanges of one boot or run into round trips.

use std::collections::BTreeMap;

use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_kernel::Machine;
use protosim_traffic::{ConnectionId, Exchange, Part, Side};

use super::{ARROW, EMPTY, RoundTrip};
use crate::config::Config;
use crate::machine::{Event, Message, RunContext};

#[derive(Clone, Debug, Default)]
pub(crate) struct RoundTripTracker {
    seen: BTreeMap<String, RoundTrip>,
    /// Whether the tracker asks kernels for the timeouts of callers, which is slow.
    measures_timeouts: bool,
}

impl RoundTripTracker {
    /// A tracker that also measures timeouts.
    pub(crate) const fn for_survey() -> Self {
        Self { seen: BTreeMap::new(), measures_timeouts: true }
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
        let part = message.annotation.begins.as_ref()?;
        let (exchange, caller, server) = match part {
            Part::Request(exchange) => (exchange, message.sender, receiver),
            Part::Reply { exchange, .. } => (exchange, receiver, message.sender),
        };

        let mut text = name(config, caller, server, exchange);
        let first = || RoundTrip { name: text.clone(), first_at: now, ..RoundTrip::default() };
        let round_trip = self.seen.entry(text.clone()).or_insert_with(first);
        round_trip.may_have_effect |= exchange.may_have_effect;
        round_trip.callers.insert(caller);
        round_trip.servers.insert(server);
        let Part::Reply { is_empty, .. } = part else {
            round_trip.last_at = now;
            return Some(Event::Request { text, peer: receiver });
        };
        let latency = now.since(round_trip.last_at);
        round_trip.latency = Some(round_trip.latency.map_or(latency, |other| other.min(latency)));
        if *is_empty {
            round_trip.empty_replies += 1;
            text += EMPTY;
        } else {
            round_trip.replies += 1;
        }
        Some(Event::Reply { text, peer: receiver })
    }

    /// Takes a packet that the `kernel` of `receiver` is about to get.
    pub(crate) fn on_receive(
        &mut self,
        context: &RunContext,
        receiver: NodeIndex,
        message: &Message,
        kernel: &Machine,
    ) {
        let Message { packet, sender, annotation, .. } = message;
        if !self.measures_timeouts || packet.data().is_empty() {
            return;
        }
        let traffic = context.traffic.borrow();
        if annotation.sender == Some(Side::Server)
            && let Some(exchange) = ConnectionId::of(packet).and_then(|id| traffic.exchange(id))
            && let Some(round_trip) =
                self.seen.get_mut(&name(&context.config, receiver, *sender, exchange))
        {
            // An event loop waits only until its next timer, which may belong to something else.
            // So the longest wait is the best estimate.
            let timeout = kernel.socket_timeout(packet).map(Span::from_ns);
            round_trip.timeout = round_trip.timeout.max(timeout);
        }
    }
}

fn name(config: &Config, caller: NodeIndex, server: NodeIndex, exchange: &Exchange) -> String {
    let group = |node: NodeIndex| &config.machines[node.index()].group;
    format!("{}{ARROW}{}: {}", group(caller), group(server), exchange.name)
}
