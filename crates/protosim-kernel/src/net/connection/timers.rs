//! When a connection repeats a segment, probes its peer, and gives up.

use super::{Connection, Retry, State};
use crate::abi::*;
use crate::clock::{MILLISECOND, Nanos, SECOND};
use crate::net::options::{
    Options, SO_KEEPALIVE, TCP_KEEPCNT, TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_SYNCNT, TCP_USER_TIMEOUT,
};
use crate::net::packet::Control;
use crate::net::socket::Common;

const TIMEOUT_MIN: Nanos = 200 * MILLISECOND;
const TIMEOUT_MAX: Nanos = 120 * SECOND;
/// `tcp_syn_linear_timeouts`: so many SYNs are repeated without backoff.
const LINEAR_TIMEOUTS: u32 = 4;
/// `tcp_synack_retries`.
const SYN_ACK_RETRIES: u32 = 5;
/// `tcp_retries2`, and the time that Linux derives from it.
const RETRIES: u32 = 15;
const PATIENCE: Nanos = 924_600 * MILLISECOND;
/// The same for a closed socket, which has eight retries.
const ORPHAN_PATIENCE: Nanos = 102_200 * MILLISECOND;
/// How long `TIME_WAIT` lasts, and how long a closed socket waits for the end of its peer.
pub(in crate::net) const LINGERING: Nanos = 60 * SECOND;

impl Connection {
    /// The time until the next retransmission, after `count` of them.
    pub(super) fn timeout(&self, count: u32) -> Nanos {
        let (first, doublings) = match (self.state, self.sender.round_trip) {
            (State::SynSent, _) => (SECOND, count.saturating_sub(LINEAR_TIMEOUTS)),
            (_, None) => (SECOND, count),
            (_, Some(round_trip)) => (round_trip + TIMEOUT_MIN.max(round_trip), count),
        };
        first.saturating_mul(1 << doublings.min(16)).min(TIMEOUT_MAX)
    }

    fn retry_at(&self, options: &Options) -> Option<Nanos> {
        let retry = self.sender.retry?;
        Some(user_timeout(options).map_or(retry.at, |span| retry.at.min(retry.since + span)))
    }

    fn keepalive_at(&self, options: &Options) -> Option<Nanos> {
        let is_idle = self.sender.retry.is_none() && options.is_on(SO_KEEPALIVE);
        is_idle.then(|| match self.probes {
            (0, _) => self.heard_at + u64::from(options.get(TCP_KEEPIDLE)) * SECOND,
            (_, last) => last + u64::from(options.get(TCP_KEEPINTVL)) * SECOND,
        })
    }

    fn abandoned_at(&self) -> Option<Nanos> {
        self.orphaned_at.filter(|_| self.has_ended()).map(|at| at.max(self.heard_at) + LINGERING)
    }

    /// When [`Self::expire`] has work.
    pub(in crate::net) fn deadline(&self, options: &Options) -> Option<Nanos> {
        let retry = self.retry_at(options);
        let keepalive = self.keepalive_at(options);
        let timers = [self.receiver.ack_at, retry, keepalive, self.abandoned_at()];
        timers.into_iter().flatten().min().filter(|_| !self.is_over())
    }

    pub(in crate::net) fn expire(&mut self, common: &mut Common, now: Nanos) {
        let is_due = |at: Option<Nanos>| at.is_some_and(|at| at <= now);
        let options = &common.options;
        self.receiver.is_interactive &= !is_due(self.receiver.ack_at);
        if is_due(self.abandoned_at()) {
            self.state = State::Closed;
        } else if let Some(retry) = self.sender.retry.filter(|_| is_due(self.retry_at(options))) {
            self.retry(retry, common, now);
        } else if is_due(self.keepalive_at(options)) {
            let is_dead = match user_timeout(options) {
                Some(span) => self.probes.0 > 0 && now >= self.heard_at + span,
                None => self.probes.0 >= options.get(TCP_KEEPCNT),
            };
            if is_dead { self.abort(common, Errno::ETIMEDOUT) } else { self.probe(options, now) }
        }
    }

    fn probe(&mut self, options: &Options, now: Nanos) {
        self.probes = (self.probes.0 + 1, now);
        self.signal(Control::Probe, options);
    }

    fn retry(&mut self, Retry { since, count, .. }: Retry, common: &mut Common, now: Nanos) {
        let options = &common.options;
        let is_orphan = self.orphaned_at.is_some();
        let is_probing = !self.is_opening() && self.sender.sent == self.sender.acknowledged;
        let gives_up = match (self.state, user_timeout(options)) {
            (State::SynReceived, _) if count >= SYN_ACK_RETRIES => true,
            (State::SynSent, _) if count >= options.get(TCP_SYNCNT) + LINEAR_TIMEOUTS => true,
            (_, Some(span)) => now >= since + span,
            _ if is_probing => {
                self.probes.0 >= RETRIES || is_orphan && self.timeout(count) == TIMEOUT_MAX
            }
            _ => now >= since + if is_orphan { ORPHAN_PATIENCE } else { PATIENCE },
        };
        self.sender.retry =
            Some(Retry { since, at: now + self.timeout(count + 1), count: count + 1 });
        self.sender.sample = None;
        match (gives_up, is_probing) {
            (true, true) if is_orphan => self.abort(common, Errno::ETIMEDOUT),
            (true, _) => self.fail(common, Errno::ETIMEDOUT),
            (false, true) => self.probe(options, now),
            (false, false) => self.repeat(options),
        }
    }
}

fn user_timeout(options: &Options) -> Option<Nanos> {
    Some(u64::from(options.get(TCP_USER_TIMEOUT)) * MILLISECOND).filter(|span| *span > 0)
}
