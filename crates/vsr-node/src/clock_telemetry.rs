//! Metrics and warnings about wall clocks that disagree.

use metrics::{Gauge, gauge};
use vsr_core::Replica;
use vsr_core::configuration::Configuration;
use vsr_core::number::ReplicaIndex;
use vsr_core::state_machine::StateMachine;
use vsr_core::time::{Duration, Instant};

/// The difference that gets a warning, in nanoseconds.
const OFFSET_MAX: i128 = 1_000_000_000;

/// A clock also looks slow when its messages have waited. So it must do so for this long.
const SLOW_FOR: Duration = Duration::from_ms(2_000);

#[derive(Debug)]
pub(crate) struct ClockTelemetry {
    peers: Vec<(ReplicaIndex, Offset)>,
    log: Offset,
}

/// The difference between two clocks.
#[derive(Debug)]
struct Offset {
    gauge: Gauge,
    large_since: Option<Instant>,
    has_warned: bool,
}

impl ClockTelemetry {
    pub(crate) fn new(configuration: &Configuration, me: ReplicaIndex) -> Self {
        let label = |replica: ReplicaIndex| replica.get().to_string();
        let offset = |gauge| Offset { gauge, large_since: None, has_warned: false };
        let peers = configuration.replicas().filter(|peer| *peer != me).map(|peer| {
            let labels = [("replica", label(me)), ("peer", label(peer))];
            (peer, offset(gauge!("vsr_clock_offset_seconds", &labels)))
        });
        let log = offset(gauge!("vsr_log_time_ahead_seconds", "replica" => label(me)));
        Self { peers: peers.collect(), log }
    }

    pub(crate) fn report(&mut self, now: Instant, replica: &Replica<impl StateMachine>) {
        for (peer, offset) in &mut self.peers {
            if let Some(seconds) = offset.set(now, replica.clock_offset(*peer).unwrap_or(0)) {
                tracing::warn!(
                    "the clock of {peer} differs from that of {} by {seconds:+.1} s. Synchronize \
                     the clocks: the cluster can outvote only a minority of wrong ones",
                    replica.me()
                );
            }
        }
        let ahead = if replica.is_primary() { replica.log_time_ahead().as_ns() } else { 0 };
        if let Some(seconds) = self.log.set(now, ahead.into()) {
            tracing::warn!(
                "the time of the log is {seconds:.1} s ahead of the clocks, and stands still until \
                 they have reached it"
            );
        }
    }
}

impl Offset {
    /// Returns the seconds if a warning is due. It is, once for each time that they become large.
    #[expect(clippy::cast_precision_loss, clippy::float_arithmetic, reason = "only for display")]
    fn set(&mut self, now: Instant, nanoseconds: i128) -> Option<f64> {
        let seconds = nanoseconds as f64 / 1e9;
        self.gauge.set(seconds);
        if nanoseconds.abs() <= OFFSET_MAX {
            (self.large_since, self.has_warned) = (None, false);
            return None;
        }
        let since = *self.large_since.get_or_insert(now);
        let is_certain = nanoseconds > 0 || now.since(since) >= SLOW_FOR;
        (is_certain && !std::mem::replace(&mut self.has_warned, true)).then_some(seconds)
    }
}
