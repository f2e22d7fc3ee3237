//! Tells a cluster that is late from one that is wrong or stuck.
//!
//! A program may depend on a timer of its kernel that takes longer than the test allows, such as the
//! keepalive that ends a half-open connection. So a wait that has reached its deadline goes on while
//! such a timer is pending. If the wait then ends, the run still fails, but only for being late.

use std::net::SocketAddr;

use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::format::seconds;
use protosim_engine::run::{Description, Finding, FindingKind, Part};
use protosim_kernel::SlowTimerKind;

use super::monitor::World;
use crate::property_names::RECOVERS_IN_TIME;

/// How far beyond its deadline a wait follows timers. This covers the longest pause between two
/// retransmissions, and most keepalives that programs set. Linux's own two hours would cost too much.
const HORIZON: Span = Span::from_secs(300);

/// Progress within this many timeouts after a timer is no coincidence.
const PROMPT_TIMEOUTS: u64 = 5;

/// A timer that may be holding up a program.
#[derive(Clone, Copy, Debug)]
struct Timer {
    node: NodeIndex,
    peer: SocketAddr,
    kind: SlowTimerKind,
    at: Time,
}

impl Timer {
    /// The first one that has yet to expire.
    fn next(world: &World) -> Option<Self> {
        let running = || world.nodes().filter_map(|node| Some((node, world.process(node)?)));
        let ends = Vec::from_iter(running().flat_map(|(_, node)| node.kernel().connections()));
        let mut timers = Vec::new();
        for (node, process) in running() {
            let machine = &process.machine;
            for timer in machine.kernel.slow_timers() {
                let connection = timer.connection;
                let is_half_open = !ends.iter().any(|end| end.is_opposite(&connection));
                // A server does not miss a client that has gone.
                let is_awaited = match timer.kind {
                    SlowTimerKind::Keepalive => is_half_open && connection.is_outgoing,
                    SlowTimerKind::Retransmission => true,
                };
                let at = Time::from_ns(machine.now + timer.at.saturating_sub(machine.uptime));
                if is_awaited && at > world.now() {
                    timers.push(Self { node, peer: connection.peer, kind: timer.kind, at });
                }
            }
        }
        timers.into_iter().min_by_key(|timer| timer.at)
    }

    const fn cause(self) -> &'static str {
        match self.kind {
            SlowTimerKind::Keepalive => "a half-open connection",
            SlowTimerKind::Retransmission => "TCP's backoff",
        }
    }

    /// Names the timer and its connection.
    fn describe(self, world: &World) -> String {
        let monitor = world.monitor();
        let name = |node: NodeIndex| monitor.cluster.config.name(node.number());
        let bridges = &monitor.run_context.zone.borrow().bridges;
        let address = self.peer.ip().to_canonical();
        let has_address =
            |node: &NodeIndex| bridges.known_addresses(*node).iter().any(|own| *own == address);
        let peer = match world.nodes().find(has_address) {
            Some(node) => format!("{}:{}", name(node), self.peer.port()),
            None => self.peer.to_string(),
        };
        let node = name(self.node);
        match self.kind {
            SlowTimerKind::Keepalive => {
                format!("the TCP keepalive of {node}'s half-open connection to {peer}")
            }
            SlowTimerKind::Retransmission => {
                format!("the retransmission timer of {node}'s connection to {peer}")
            }
        }
    }
}

/// The part of a wait that follows its deadline.
#[derive(Clone, Copy, Debug)]
pub struct Grace {
    deadline: Time,
    pending: Option<Timer>,
    expired: Option<Timer>,
}

impl Grace {
    /// Begins at a deadline that has just passed.
    #[must_use]
    pub const fn new(deadline: Time) -> Self {
        Self { deadline, pending: None, expired: None }
    }

    /// Takes a poll that has shown no success. Returns the time of the next one, or `None` if no timer
    /// gives any more hope.
    pub fn next_poll(&mut self, world: &World) -> Option<Time> {
        let now = world.now();
        let config = &world.monitor().cluster.config;
        self.expired = self.last_expired(now);
        self.pending = Timer::next(world).filter(|timer| timer.at <= self.deadline.plus(HORIZON));

        // A program gets the whole time for a recovery after each timer.
        let since = self.expired.map_or(self.deadline, |timer| timer.at);
        let is_recovering = self.expired.is_some() && now.since(since) < config.recovery_timeout();
        let backoff = now.plus(now.since(since).max(config.timeout.percent(20)));
        let Some(timer) = self.pending else { return is_recovering.then_some(backoff) };

        // A poll just before the timer keeps it from getting the blame for an earlier recovery.
        let eve = Time::from_ns(timer.at.as_ns().saturating_sub(config.timeout.as_ns()));
        Some(backoff.min(if now < eve { eve } else { timer.at }))
    }

    fn last_expired(&self, now: Time) -> Option<Timer> {
        self.pending.filter(|timer| timer.at <= now).or(self.expired)
    }

    /// The finding of a wait that has ended now. `event` says how, such as `replica catches up`. The
    /// user's `key` sets the deadline.
    #[must_use]
    pub fn finding(&self, world: &World, event: &str, key: &str) -> Box<Finding> {
        let now = world.now();
        let mut headline = format!("{event}, but late by {}", seconds(now.since(self.deadline)));
        let mut parts = vec![Part::prose(format!("If this delay is acceptable, raise `{key}`."))];
        let mut place = String::new();
        if let Some(timer) = self.last_expired(now) {
            let reaction = now.since(timer.at);
            let is_prompt =
                reaction <= world.monitor().cluster.config.timeout.times(PROMPT_TIMEOUTS);
            let because = if is_prompt { "because" } else { "perhaps because" };
            headline += &format!(", {because} of {}", timer.cause());
            let timer_text = timer.describe(world);
            let evidence = format!("It happens {} after {timer_text} expires.", seconds(reaction));
            parts.insert(0, Part::prose(evidence));
            timer.cause().clone_into(&mut place);
        }
        let mut message = Description::new(headline + ".");
        message.extend(parts);
        Box::new(Finding {
            kind: FindingKind::NoProgress,
            property: RECOVERS_IN_TIME,
            test: None,
            place,
            message,
            at: now,
        })
    }
}

/// Mentions a timer for which a failed run has not waited, if there is one.
pub(super) fn pending_timer(world: &World) -> Option<Part> {
    let timer = Timer::next(world)?;
    Some(Part::prose(format!(
        "The run has not waited for {}, which expires in {}.",
        timer.describe(world),
        seconds(timer.at.since(world.now())),
    )))
}
