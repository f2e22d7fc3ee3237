//! The time of the log: the median of the wall clocks of the members, so that one wrong clock does
//! not move it.
//!
//! Each message carries the clock of its sender. The receiver keeps its distance from the own
//! monotonic clock, which a jump of the own wall clock leaves alone. A delay makes a clock look
//! slow and never fast, so the greatest recent reading is the best one, as in the clock filter of
//! NTP (RFC 5905, 10).
//!
//! An even number of clocks has two medians, as when one of three replicas is down. The log then
//! continues at the pace of the monotonic clock, as long as that stays between them. A replica that
//! has appended nothing since its start takes the earlier one: the time can catch up later, but it
//! can never go back.

use super::Replica;
use crate::number::{REPLICA_COUNT_MAX, ReplicaIndex};
use crate::state_machine::StateMachine;
use crate::time::{Duration, Instant};

/// A reading counts for one to two of these periods.
const PERIOD: Duration = Duration::from_ms(1_000);

/// The clock of a replica no longer counts when others were heard this much later.
const SILENCE_MAX: Duration = Duration::from_ms(3_000);

/// A wall clock minus the monotonic clock of this replica, in nanoseconds.
type Offset = i128;

/// What a replica knows of other clocks.
#[derive(Debug, Default)]
pub(super) struct Clocks {
    peers: [Option<Readings>; REPLICA_COUNT_MAX as usize],
    /// The timestamp of the last entry, when it was appended.
    log: Option<Offset>,
}

/// The greatest readings of one clock in the current period and in the one before.
#[derive(Clone, Copy, Debug)]
struct Readings {
    period_began: Instant,
    current: Offset,
    before: Offset,
}

impl Readings {
    fn best(&self) -> Offset {
        self.current.max(self.before)
    }

    fn is_recent(&self, now: Instant) -> bool {
        now.since(self.period_began) <= SILENCE_MAX
    }
}

fn offset(wall: u64, now: Instant) -> Offset {
    Offset::from(wall) - Offset::from(now.as_ns())
}

impl<S: StateMachine> Replica<S> {
    /// How far the wall clock of `peer` is ahead of the own one, in nanoseconds. It is too low by
    /// the delay of a message. `None` unless `peer` has sent one in the last seconds, which backups
    /// do only to the primary.
    #[must_use]
    pub fn clock_offset(&self, peer: ReplicaIndex) -> Option<i128> {
        let readings = self.clocks.peers[peer.index()].filter(|it| it.is_recent(self.now))?;
        Some(readings.best() - self.own_offset())
    }

    /// How far the last entry is ahead of the clocks. The time of the log stands still for as long.
    /// Only the primary knows enough clocks for this.
    #[must_use]
    pub fn log_time_ahead(&self) -> Duration {
        Duration::from_ns(self.journal.head().timestamp.saturating_sub(self.cluster_time()))
    }

    /// The own wall clock.
    pub(super) fn wall_time(&self) -> u64 {
        self.time_at(self.own_offset())
    }

    /// The median of the clocks.
    pub(super) fn cluster_time(&self) -> u64 {
        let members =
            || self.configuration.replicas().filter(|it| !self.journal.head().excludes(*it));
        let peers = || members().filter_map(|peer| self.clocks.peers[peer.index()]);
        let newest = peers().map(|it| it.period_began).max().unwrap_or(self.now);
        let (mut offsets, mut count) = ([self.own_offset(); REPLICA_COUNT_MAX as usize], 1);
        for readings in peers().filter(|it| it.is_recent(newest)) {
            offsets[count] = readings.best();
            count += 1;
        }
        offsets[..count].sort_unstable();
        let (early, late) = (offsets[(count - 1) / 2], offsets[count / 2]);
        self.time_at(self.clocks.log.map_or(early, |log| log.clamp(early, late)))
    }

    /// Notes the clock in a message.
    pub(super) fn read_clock(&mut self, from: ReplicaIndex, wall: u64) {
        let now = self.now;
        let current = offset(wall, now);
        let known = &mut self.clocks.peers[from.index()];
        *known = Some(match known.filter(|it| it.is_recent(now)) {
            Some(it) if now.since(it.period_began) < PERIOD => {
                Readings { current: current.max(it.current), ..it }
            }
            Some(it) => Readings { period_began: now, current, before: it.current },
            None => Readings { period_began: now, current, before: current },
        });
    }

    /// Notes the timestamp of an entry that is appended now.
    pub(super) fn read_log_time(&mut self, timestamp: u64) {
        self.clocks.log = Some(offset(timestamp, self.now));
    }

    fn own_offset(&self) -> Offset {
        offset(self.wall_clock.0, self.wall_clock.1)
    }

    /// What a clock with this offset shows now.
    fn time_at(&self, offset: Offset) -> u64 {
        u64::try_from(offset + Offset::from(self.now.as_ns())).unwrap_or(u64::MAX)
    }
}
