//! The ways in which one request or its reply can go wrong, as the steps of a scenario.

use std::collections::BTreeMap;

use protosim_cluster::config::{Config, FaultKind};
use protosim_cluster::round_trips::RoundTrip;
use protosim_engine::engine::{NodeIndex, NodeSet, Span};
use protosim_engine::faults::plan::{REPLY, REQUEST};
use protosim_engine::faults::{Fault, Gate, Selector, Step, Trigger};
use protosim_engine::run::Hits;

use super::batch::Batch;
use super::plan::{EVEN_PPM, Plan, event};

/// Idle time costs CPU too, so no reply is held for longer. Random faults do last longer.
const DELAY_MAX: Span = Span::from_secs(150);

/// The range of delays for a caller without a timeout that the kernel can see, in milliseconds.
const BLIND_DELAYS: (u64, u64) = (2_000, 40_000);

/// The share of late replies with such a delay anyway. A caller may wait in several short calls.
const BLIND_PPM: u32 = 250_000;

/// A shorter wait is more likely the tick of an event loop than a timeout.
const TIMEOUT_MIN: Span = Span::from_ms(100);

/// The lengths of the two delays, in percent of the caller's timeout. Each ends just after a
/// timeout: if the next request failed too, its cleanup could undo the damage.
const LATE_PERCENT: u64 = 120;
const VERY_LATE_PERCENT: u64 = 220;

/// A request that takes this share of the cluster's timeout has been read halfway through its time,
/// whatever the latency of the links.
const SLOW_PERCENT: u64 = 10;

/// A cut of this length loses a reply, and ends before TCP would send it again.
const BRIEF_CUT: Span = Span::from_ms(20);

/// A hold of this length outlasts the way of a reply to its caller.
const BRIEF_HOLD: Span = Span::from_ms(5);

/// An outage of this length breaks connections, and is over before a new one can arrive.
const INSTANT: Span = Span::from_us(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Disruption {
    /// The connection breaks before the server gets the request. A new one works at once, so the
    /// caller's cleanup succeeds.
    Reset,
    /// The connection breaks right behind a reply, while no request is open. A client that reconnects
    /// silently has lost its transaction.
    Closed,
    /// The server also refuses new connections for a while.
    Outage,
    /// An outage so short that it rarely meets another request. It is not part of the lap.
    BriefOutage,
    /// The server has acknowledged the request, but vanishes with its reply. Only a timeout or a
    /// keepalive can tell the caller.
    HalfOpen,
    /// The connection breaks after the server has acted.
    LostReply,
    /// The caller dies after the server has acted.
    CallerKill,
    /// The reply arrives just after the caller's timeout, on a connection that still works.
    LateReply,
    /// The caller's rollback or retry times out too.
    VeryLateReply,
    /// The server dies as soon as it has replied.
    ServerKill,
    /// The server dies in the middle of a slow request. Its caller reads an end of file.
    ServerKillAtWork,
    /// The server's container is replaced as soon as it has replied. Only its volumes remain.
    Deploy,
}

impl Disruption {
    /// The disruptions of a lap, in order.
    ///
    /// Container deploys come first, because they are what the user of a Compose file asks about.
    /// The cheap disruptions that find the most bugs come next.
    pub(crate) const LAP: [Self; 11] = [
        Self::Deploy,
        Self::Reset,
        Self::Closed,
        Self::HalfOpen,
        Self::Outage,
        Self::LostReply,
        Self::CallerKill,
        Self::LateReply,
        Self::ServerKillAtWork,
        Self::ServerKill,
        Self::VeryLateReply,
    ];

    /// Whether the disruption begins with the request, and not with the reply.
    const fn precedes_request(self) -> bool {
        matches!(self, Self::Reset | Self::Outage | Self::BriefOutage | Self::ServerKillAtWork)
    }

    /// The disruption's name in summaries, and the comment of its first step.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Reset => "reset",
            Self::Closed => "closed",
            Self::Outage | Self::BriefOutage => "outage",
            Self::HalfOpen => "half-open",
            Self::LostReply => "lost reply",
            Self::CallerKill => "caller killed",
            Self::LateReply => "late reply",
            Self::VeryLateReply => "very late reply",
            Self::ServerKill => "server killed",
            Self::ServerKillAtWork => "server killed at work",
            Self::Deploy => "deploy",
        }
    }

    /// Whether another fault leaves the same state. If a request has no effect, losing its reply is
    /// like a reset, and a kill is like one at the previous request. Restarts are expensive.
    pub(crate) const fn is_redundant(self, round_trip: &RoundTrip) -> bool {
        matches!(self, Self::LostReply | Self::CallerKill | Self::ServerKill | Self::Deploy)
            && !round_trip.may_have_effect
    }

    /// Whether the test allows it, and the round trip can have it.
    pub(crate) fn applies(self, config: &Config, round_trip: &RoundTrip) -> bool {
        let allows = |kind, nodes: NodeSet| {
            // A machine without any faults is spared those of its links too.
            nodes.iter().all(|node| {
                config.allows_on(kind, node) && !config.machines[node.index()].faults.is_empty()
            })
        };
        let server_allows = |kind| allows(kind, round_trip.servers);
        if !self.precedes_request() && round_trip.reply_text().is_none() {
            return false;
        }
        match self {
            Self::Reset | Self::Outage | Self::BriefOutage => server_allows(FaultKind::Outage),
            Self::LostReply | Self::HalfOpen => {
                server_allows(FaultKind::Outage) && server_allows(FaultKind::Partition)
            }
            Self::Closed => server_allows(FaultKind::Outage) && server_allows(FaultKind::Packets),
            Self::CallerKill => allows(FaultKind::Kill, round_trip.callers),
            Self::LateReply => server_allows(FaultKind::Packets),
            Self::VeryLateReply => {
                server_allows(FaultKind::Packets) && delay(round_trip, VERY_LATE_PERCENT).is_some()
            }
            Self::ServerKill => server_allows(FaultKind::Kill),
            Self::ServerKillAtWork => {
                let is_slow = round_trip.latency > Some(config.timeout.percent(SLOW_PERCENT));
                server_allows(FaultKind::Kill) && is_slow
            }
            Self::Deploy => {
                let is_deployed = |node: NodeIndex| config.machines[node.index()].is_deployed();
                server_allows(FaultKind::Terminate) && round_trip.servers.iter().all(is_deployed)
            }
        }
    }
}

/// Round trips that get the same disruption.
pub(crate) type RoundTripBatch<'a> = Batch<'a, Disruption, RoundTrip>;

/// All pairs of a round trip and a disruption, so that a summary can list the untried ones.
pub(crate) fn plan_table(lists: &[RoundTripBatch<'_>]) -> BTreeMap<String, Hits> {
    let mut table = BTreeMap::<String, Hits>::new();
    for (disruption, round_trips) in lists {
        for round_trip in round_trips {
            let hits = table.entry(round_trip.name.clone()).or_default();
            hits.insert(disruption.name().to_owned(), 0);
        }
    }
    table
}

/// A share of the caller's timeout, if that is known and the result is affordable.
fn delay(round_trip: &RoundTrip, percent: u64) -> Option<Span> {
    let timeout = round_trip.timeout.filter(|timeout| *timeout >= TIMEOUT_MIN)?;
    let delay = Span::from_ms(timeout.percent(percent).as_ns().div_ceil(1_000_000));
    (delay <= DELAY_MAX).then_some(delay)
}

impl Plan<'_> {
    /// Disrupts the `nth` occurrence of a round trip after `gate`. Returns how long that lasts.
    pub(crate) fn disrupt(
        &mut self,
        gate: Gate,
        round_trip: &RoundTrip,
        nth: u64,
        disruption: Disruption,
    ) -> Span {
        let server = self.any_of(round_trip.servers);
        let server = self.names.name(server);
        let on = if disruption.precedes_request() {
            Trigger { text: Some(round_trip.name.clone()), ..event(REQUEST, nth, None) }
        } else {
            Trigger { text: round_trip.reply_text(), ..event(REPLY, nth, Some(server.clone())) }
        };

        // Any machine of the group may be the one that takes the work.
        let peer = Selector::new("peer");
        let fault = match disruption {
            Disruption::Reset | Disruption::Outage | Disruption::BriefOutage => {
                Fault::Outage { node: peer, silent: false }
            }
            Disruption::CallerKill => Fault::Kill { node: peer },
            Disruption::ServerKillAtWork => Fault::Wait {},
            Disruption::ServerKill => Fault::Kill { node: server.clone() },
            Disruption::Deploy => Fault::Terminate { node: server.clone(), recreate: true },
            Disruption::LostReply | Disruption::HalfOpen => {
                Fault::Cut { from: server.clone(), to: peer }
            }
            // The reset then arrives right behind the reply, and cannot overtake it.
            Disruption::Closed => Fault::Hold { from: server.clone(), to: peer, kinds: Vec::new() },
            // Acknowledgements still pass, so the connection survives.
            Disruption::LateReply | Disruption::VeryLateReply => {
                Fault::Hold { from: server.clone(), to: peer, kinds: vec!["Data".to_owned()] }
            }
        };
        let span = self.length_of(disruption, round_trip);
        let step = Step { gate, ..Step::on(on, fault) };
        if let Disruption::LostReply | Disruption::HalfOpen = disruption {
            self.add(step, BRIEF_CUT, disruption.name());
            let outage = Fault::Outage { node: server, silent: disruption == Disruption::HalfOpen };
            // The cut must be over, or it would take the last acknowledgement too.
            self.add(Step::after(BRIEF_CUT.plus(INSTANT), outage), span, "its connection breaks");
        } else if disruption == Disruption::Closed {
            self.add(step, BRIEF_HOLD, disruption.name());
            let outage = Fault::Outage { node: server, silent: false };
            self.add(Step::after(INSTANT, outage), span, "its connection breaks");
        } else if disruption == Disruption::ServerKillAtWork {
            self.steps.push(Step { why: disruption.name().to_owned(), ..step });
            let gap = round_trip.latency.unwrap_or_default().percent(50);
            self.add(
                Step::after(gap, Fault::Kill { node: server }),
                span,
                "it has not replied yet",
            );
        } else {
            self.add(step, span, disruption.name());
        }
        span
    }

    fn length_of(&mut self, disruption: Disruption, round_trip: &RoundTrip) -> Span {
        let is_instant = self.stream.chance_ppm(EVEN_PPM);
        let is_blind = self.stream.chance_ppm(BLIND_PPM);
        let mut between = |(least, most)| Span::from_ms(self.stream.magnitude(least, most));
        match disruption {
            Disruption::Reset | Disruption::Closed => INSTANT,
            Disruption::LostReply if is_instant => INSTANT,
            // The server is back at once, so only this connection can keep the caller waiting.
            Disruption::HalfOpen => BRIEF_CUT,
            // A library may hide a short outage from its caller, by retrying.
            Disruption::Outage => between((100, 8_000)),
            Disruption::BriefOutage => between((50, 200)),
            Disruption::LostReply
            | Disruption::CallerKill
            | Disruption::ServerKill
            | Disruption::ServerKillAtWork
            | Disruption::Deploy => between((50, 1_000)),
            Disruption::LateReply if is_blind => between(BLIND_DELAYS),
            Disruption::LateReply => {
                delay(round_trip, LATE_PERCENT).unwrap_or_else(|| between(BLIND_DELAYS))
            }
            Disruption::VeryLateReply => {
                delay(round_trip, VERY_LATE_PERCENT).expect("the disruption applies")
            }
        }
    }

    /// Draws one of `nodes`, which must not be empty.
    pub(crate) fn any_of(&mut self, nodes: NodeSet) -> NodeIndex {
        *self.stream.pick(&Vec::from_iter(nodes.iter()))
    }
}
