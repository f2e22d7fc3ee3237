//! The timers of a TCP connection: retransmission, delayed acknowledgement, keepalive, and the
//! timeout of an *orphan*, whose socket has been closed.
//!
//! The socket layer calls [`Connection::expire`] at the [`Connection::deadline`]. The constants are
//! the defaults of the settings in `tcp(7)`.

use super::{Connection, ConnectionStatus, Probes, Retry, State};
use crate::abi::*;
use crate::clock::{MILLISECOND, Nanos, SECOND};
use crate::config::Config;
use crate::net::options::{
    Options, SO_KEEPALIVE, TCP_KEEPCNT, TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_SYNCNT, TCP_USER_TIMEOUT,
};
use crate::net::packet::Control;
use crate::net::socket::Common;

// The bounds of the retransmission timeout (RTO).
const TIMEOUT_MIN: Nanos = 200 * MILLISECOND;
const TIMEOUT_MAX: Nanos = 120 * SECOND;
/// `tcp_syn_linear_timeouts`: the number of SYNs that are retransmitted without backoff.
const LINEAR_TIMEOUTS: u32 = 4;
/// After this many retransmissions, the next one is more than a second away.
const BACKED_OFF: u32 = 3;
/// `tcp_synack_retries`.
const SYN_ACK_RETRIES: u32 = 5;
/// `tcp_retries2`, and the time that Linux derives from it.
const RETRIES: u32 = 15;
const RETRIES_TIMEOUT: Nanos = 924_600 * MILLISECOND;
/// How long a closed socket retransmits before it gives up: the time that Linux derives from eight
/// retries.
const ORPHAN_RETRIES_TIMEOUT: Nanos = 102_200 * MILLISECOND;
/// How long `TIME_WAIT` lasts, and how long a closed socket waits for the end of its peer.
pub(in crate::net) const TIME_WAIT_LENGTH: Nanos = 60 * SECOND;

/// A timer of a connection, on the monotonic clock.
#[derive(Clone, Copy, Debug)]
pub struct SlowTimer {
    /// The end that has the timer.
    pub connection: ConnectionStatus,
    /// What the timer does.
    pub kind: SlowTimerKind,
    /// When the timer expires.
    pub at: u64,
}

/// What a [`SlowTimer`] does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlowTimerKind {
    /// The timer probes an idle connection.
    Keepalive,
    /// The timer resends data that has been lost several times.
    Retransmission,
}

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

    /// `TCP_USER_TIMEOUT` can end the wait before the next retransmission.
    fn retry_at(&self, options: &Options) -> Option<Nanos> {
        let retry = self.sender.retry?;
        Some(user_timeout(options).map_or(retry.at, |span| retry.at.min(retry.since + span)))
    }

    fn keepalive_at(&self, options: &Options) -> Option<Nanos> {
        if self.sender.retry.is_some() || !options.is_on(SO_KEEPALIVE) {
            return None;
        }
        if self.probes.unanswered == 0 {
            Some(self.heard_at + u64::from(options.get(TCP_KEEPIDLE)) * SECOND)
        } else {
            Some(self.probes.last_at + u64::from(options.get(TCP_KEEPINTVL)) * SECOND)
        }
    }

    /// When an orphan stops waiting for its peer's FIN, like `tcp_fin_timeout`.
    fn abandoned_at(&self) -> Option<Nanos> {
        let orphaned_at = self.orphaned_at?;
        if !self.has_ended() {
            return None;
        }
        Some(orphaned_at.max(self.heard_at) + TIME_WAIT_LENGTH)
    }

    /// The timer for which a program may be waiting, and which can take minutes.
    pub(in crate::net) fn slow_timer(
        &self,
        config: &Config,
        options: &Options,
    ) -> Option<SlowTimer> {
        if self.is_over() || self.is_opening() || self.orphaned_at.is_some() {
            return None;
        }
        let timer = |kind, at| SlowTimer { connection: self.status(config), kind, at };
        let Some(retry) = self.sender.retry else {
            return Some(timer(SlowTimerKind::Keepalive, self.keepalive_at(options)?));
        };
        // With nothing in flight, it only probes a window that the peer's program keeps closed.
        let has_backed_off =
            retry.count >= BACKED_OFF && self.sender.sent > self.sender.acknowledged;
        has_backed_off.then_some(timer(SlowTimerKind::Retransmission, self.retry_at(options)?))
    }

    /// When [`Self::expire`] has work.
    pub(in crate::net) fn deadline(&self, options: &Options) -> Option<Nanos> {
        if self.is_over() {
            return None;
        }
        let retry = self.retry_at(options);
        let keepalive = self.keepalive_at(options);
        let timers = [self.receiver.ack_at, retry, keepalive, self.abandoned_at()];
        timers.into_iter().flatten().min()
    }

    pub(in crate::net) fn expire(&mut self, common: &mut Common, now: Nanos) {
        let is_due = |at: Option<Nanos>| at.is_some_and(|at| at <= now);
        let options = &common.options;

        // No reply has come in time to carry the acknowledgement, which `transmit` now sends alone.
        if is_due(self.receiver.ack_at) {
            self.receiver.is_interactive = false;
        }
        if is_due(self.abandoned_at()) {
            self.state = State::Closed;
        } else if let Some(retry) = self.sender.retry
            && is_due(self.retry_at(options))
        {
            self.retry(retry, common, now);
        } else if is_due(self.keepalive_at(options)) {
            // `tcp(7)`: `TCP_USER_TIMEOUT` overrides the number of keepalive probes.
            let is_dead = match user_timeout(options) {
                Some(span) => self.probes.unanswered > 0 && now >= self.heard_at + span,
                None => self.probes.unanswered >= options.get(TCP_KEEPCNT),
            };
            if is_dead { self.abort(common, Errno::ETIMEDOUT) } else { self.probe(options, now) }
        }
    }

    fn probe(&mut self, options: &Options, now: Nanos) {
        self.probes = Probes { unanswered: self.probes.unanswered + 1, last_at: now };
        self.send_control(Control::Probe, options);
    }

    /// Handles a retransmission timeout.
    fn retry(&mut self, Retry { since, count, .. }: Retry, common: &mut Common, now: Nanos) {
        let options = &common.options;
        let is_orphan = self.orphaned_at.is_some();

        // With nothing in flight, the timer runs only because the peer's window is zero.
        let is_probing = !self.is_opening() && self.sender.sent == self.sender.acknowledged;
        let gives_up = match (self.state, user_timeout(options)) {
            (State::SynReceived, _) if count >= SYN_ACK_RETRIES => true,
            (State::SynSent, _) if count >= options.get(TCP_SYNCNT) + LINEAR_TIMEOUTS => true,
            (_, Some(span)) => now >= since + span,
            _ if is_probing => {
                self.probes.unanswered >= RETRIES || is_orphan && self.timeout(count) == TIMEOUT_MAX
            }
            _ => now >= since + if is_orphan { ORPHAN_RETRIES_TIMEOUT } else { RETRIES_TIMEOUT },
        };

        self.sender.retry =
            Some(Retry { since, at: now + self.timeout(count + 1), count: count + 1 });
        self.sender.sample = None;
        if gives_up && is_probing && is_orphan {
            self.abort(common, Errno::ETIMEDOUT);
        } else if gives_up {
            self.fail(common, Errno::ETIMEDOUT);
        } else if is_probing {
            self.probe(options, now);
        } else {
            self.retransmit(options);
        }
    }
}

/// `TCP_USER_TIMEOUT` in nanoseconds, if the program has set it.
fn user_timeout(options: &Options) -> Option<Nanos> {
    match options.get(TCP_USER_TIMEOUT) {
        0 => None,
        milliseconds => Some(u64::from(milliseconds) * MILLISECOND),
    }
}
