//! The configuration of a replica, and its validation.

use core::fmt;

use crate::checkpoint;
use crate::checksum::Checksum;
use crate::header::{HEADER_SIZE, Header};
use crate::number::{OpNumber, REPLICA_COUNT_MAX, ReplicaIndex, ViewNumber};
use crate::quorum::{Quorums, ReplicaSet};
use crate::time::Duration;

/// The sector size in bytes. A crash leaves each sector old or new.
pub const SECTOR_SIZE: u64 = 4096;

/// The largest pipeline in any configuration.
pub const PIPELINE_MAX: u32 = 64;

/// The largest number of [`Configuration::slots`]. A restart reads the whole ring of headers, which
/// then has 512 MiB.
pub const SLOTS_LIMIT: u32 = 1 << 21;

/// The largest [`Configuration::body_size_max`]: 16 MiB. A message contains several operations and
/// must stay below 4 GiB.
pub const BODY_SIZE_LIMIT: u32 = 1 << 24;

/// The smallest [`Configuration::snapshot_size_max`].
pub const SNAPSHOT_SIZE_MIN: u32 = 4096;

/// The largest [`Configuration::snapshot_size_max`]: 2 GiB.
pub const SNAPSHOT_SIZE_LIMIT: u32 = 1 << 31;

/// The parameters of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Configuration {
    /// The number of replicas: 1 to [`REPLICA_COUNT_MAX`].
    pub replica_count: u8,
    /// The largest number of uncommitted operations: 1 to [`PIPELINE_MAX`].
    pub pipeline_max: u32,
    /// The number of log entries on disk: at least two checkpoint intervals and two pipelines, at
    /// most [`SLOTS_LIMIT`].
    ///
    /// One interval of entries follows the last checkpoint. The next interval fills up while the
    /// next checkpoint is written. The pipelines hold uncommitted operations.
    pub slots: u32,
    /// A checkpoint follows every operation that is a multiple of this number.
    pub checkpoint_interval: u32,
    /// The largest size of a checkpoint in bytes: the state of the service, and the client table
    /// with its results.
    ///
    /// A replica whose state exceeds it halts with
    /// [`Halt::OutOfSpace`](crate::io::Halt::OutOfSpace), and continues when it is started with a
    /// larger value. The value may change with each start, and may differ between replicas.
    pub snapshot_size_max: u32,
    /// The largest body of an operation in bytes: at most [`BODY_SIZE_LIMIT`].
    pub body_size_max: u32,
    /// The number of sessions. One more registration evicts the session that was idle for longest.
    pub clients_max: u32,
    /// The number of requests that wait while the pipeline is full.
    pub queue_max: u32,
    /// The number of bytes that a replica requests at once while it fetches entries or a
    /// checkpoint.
    ///
    /// The default of 1 MiB allows 200 MB/s with round trips of 5 ms. On a link of 10 MB/s, it
    /// delays heartbeats by a tenth of a second.
    pub fetch_window: u32,
    /// Whether the disk may be an old copy at this start, such as the snapshot of a virtual
    /// machine. The replica then votes only after a quorum of the *other* replicas has accepted it
    /// again, so old copies lose no acknowledged operation.
    ///
    /// This costs availability. While only a minority votes, the cluster waits until enough
    /// replicas start without this setting. So the first start of a new cluster must not have it.
    pub distrusts_disk: bool,
    /// All timeouts.
    pub timeouts: Timeouts,
}

/// The base value of every timeout. Each wait has jitter: it lasts from half to one and a half
/// times the base value. It doubles, up to a limit, when the timeout fires again without progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Timeouts {
    /// The time between two heartbeats of a primary.
    pub send_commit: Duration,
    /// The time before a primary resends an unacknowledged prepare.
    pub resend_prepare: Duration,
    /// The time without a quorum of replies after which a primary steps down.
    pub check_quorum: Duration,
    /// The time without a heartbeat after which a backup votes to leave the view.
    pub suspect_primary: Duration,
    /// The time before a vote is sent again.
    pub resend_start_view_change: Duration,
    /// The lifetime of a received vote.
    pub forget_votes: Duration,
    /// The time before a promise is sent again.
    pub resend_do_view_change: Duration,
    /// The time after which an unfinished view change is abandoned for the next view.
    pub abandon_view_change: Duration,
    /// The time between two requests for the log of a view.
    pub get_view: Duration,
    /// The time between two requests for missing log entries, and between two attempts to read the
    /// disk during a start.
    pub repair: Duration,
    /// The time before a client repeats its request.
    pub retry_request: Duration,
}

impl Default for Timeouts {
    /// Timeouts for a local network with round trips of a few milliseconds and disks of about one.
    fn default() -> Self {
        Self {
            send_commit: Duration::from_ms(20),
            resend_prepare: Duration::from_ms(31),
            check_quorum: Duration::from_ms(149),
            suspect_primary: Duration::from_ms(101),
            resend_start_view_change: Duration::from_ms(43),
            forget_votes: Duration::from_ms(223),
            resend_do_view_change: Duration::from_ms(47),
            abandon_view_change: Duration::from_ms(257),
            get_view: Duration::from_ms(37),
            repair: Duration::from_ms(13),
            retry_request: Duration::from_ms(73),
        }
    }
}

/// The reason why a [`Configuration`] is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConfigurationError {
    /// The number of replicas is 0 or above the maximum.
    ReplicaCount(u8),
    /// The pipeline is 0 or above the maximum.
    Pipeline(u32),
    /// The log is too short for two intervals and two pipelines, not a power of two, or too long.
    Slots {
        /// The configured number.
        slots: u32,
        /// The smallest valid number.
        least: u64,
    },
    /// The checkpoint interval is 0.
    ZeroInterval,
    /// The maximum size of a checkpoint is out of range.
    SnapshotSize(u32),
    /// The maximum size of an operation is out of range.
    BodySize(u32),
    /// The number of sessions is 0, or a checkpoint has no space for them.
    Clients {
        /// The configured number of sessions.
        clients_max: u32,
        /// The number of sessions that fit.
        most: u32,
    },
    /// The disk is distrusted, but the other replicas can never be a quorum.
    TooFewToDistrust,
    /// A timeout is 0.
    ZeroTimeout,
    /// A healthy primary sends heartbeats too rarely for the timeouts that wait for them. An idle
    /// cluster would change its view again and again.
    SlowHeartbeat,
    /// Votes are forgotten before they are repeated, so they would rarely count together.
    ShortVotes,
}

impl fmt::Display for ConfigurationError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ReplicaCount(count) => {
                write!(formatter, "{count} replicas: must be 1 to {REPLICA_COUNT_MAX}")
            }
            Self::Pipeline(depth) => {
                write!(formatter, "a pipeline of {depth} operations: must be 1 to {PIPELINE_MAX}")
            }
            Self::Slots { slots, least } => write!(
                formatter,
                "{slots} slots: must be a power of two from {least} (two checkpoint intervals and two pipelines) to {SLOTS_LIMIT}"
            ),
            Self::ZeroInterval => {
                write!(formatter, "a checkpoint interval of 0 operations: must be at least 1")
            }
            Self::SnapshotSize(size) => write!(
                formatter,
                "a maximum checkpoint size of {size} bytes: must be {SNAPSHOT_SIZE_MIN} to {SNAPSHOT_SIZE_LIMIT}"
            ),
            Self::BodySize(size) => {
                write!(
                    formatter,
                    "operations of {size} bytes exceed the maximum of {BODY_SIZE_LIMIT}"
                )
            }
            Self::Clients { clients_max, most } => {
                write!(
                    formatter,
                    "{clients_max} sessions: a checkpoint of this size has room for 1 to {most}"
                )
            }
            Self::TooFewToDistrust => write!(
                formatter,
                "a distrusted disk needs at least 3 replicas: a majority of others must accept it"
            ),
            Self::ZeroTimeout => write!(formatter, "a timeout of 0: must be at least 1 ns"),
            Self::SlowHeartbeat => write!(
                formatter,
                "suspect_primary must exceed 3 times send_commit, and check_quorum 1.5 times send_commit: each wait varies by half"
            ),
            Self::ShortVotes => {
                write!(formatter, "forget_votes must be at least resend_start_view_change")
            }
        }
    }
}

impl core::error::Error for ConfigurationError {}

impl Configuration {
    /// A cluster of `replica_count` replicas with default values.
    #[must_use]
    pub fn of(replica_count: u8) -> Self {
        Self {
            replica_count,
            pipeline_max: 8,
            slots: 1024,
            checkpoint_interval: 256,
            snapshot_size_max: 64 << 20,
            body_size_max: 8192 - 256,
            clients_max: 64,
            queue_max: 64,
            fetch_window: 1 << 20,
            distrusts_disk: false,
            timeouts: Timeouts::default(),
        }
    }

    /// Checks all values.
    ///
    /// # Errors
    ///
    /// The first invalid value.
    pub fn validate(&self) -> Result<(), ConfigurationError> {
        if self.replica_count == 0 || self.replica_count > REPLICA_COUNT_MAX {
            return Err(ConfigurationError::ReplicaCount(self.replica_count));
        }
        if self.pipeline_max == 0 || self.pipeline_max > PIPELINE_MAX {
            return Err(ConfigurationError::Pipeline(self.pipeline_max));
        }
        if self.checkpoint_interval == 0 {
            return Err(ConfigurationError::ZeroInterval);
        }
        let least = self.slots_min();
        let is_large_enough = (least..=SLOTS_LIMIT.into()).contains(&self.slots.into());
        if !self.slots.is_power_of_two() || !is_large_enough {
            return Err(ConfigurationError::Slots { slots: self.slots, least });
        }
        if !(SNAPSHOT_SIZE_MIN..=SNAPSHOT_SIZE_LIMIT).contains(&self.snapshot_size_max) {
            return Err(ConfigurationError::SnapshotSize(self.snapshot_size_max));
        }
        if self.body_size_max > BODY_SIZE_LIMIT {
            return Err(ConfigurationError::BodySize(self.body_size_max));
        }
        let most = checkpoint::sessions_most(self.snapshot_size_max);
        if !(1..=most).contains(&self.clients_max) {
            return Err(ConfigurationError::Clients { clients_max: self.clients_max, most });
        }
        if self.distrusts_disk && self.quorums().tolerated() == 0 {
            return Err(ConfigurationError::TooFewToDistrust);
        }
        self.timeouts.validate()
    }

    /// The smallest log for these values.
    #[must_use]
    pub fn slots_min(&self) -> u64 {
        2 * (u64::from(self.checkpoint_interval) + u64::from(self.pipeline_max))
    }

    /// Whether a checkpoint follows `op`.
    #[must_use]
    pub fn is_checkpoint(&self, op: OpNumber) -> bool {
        op > OpNumber::ZERO && op.get().is_multiple_of(u64::from(self.checkpoint_interval))
    }

    /// A checksum of the values that disks are formatted with, which must be equal at all replicas.
    ///
    /// Every message between replicas carries it. Replicas whose disks were formatted differently
    /// ignore each other: they would count other quorums, or take checkpoints after other
    /// operations.
    #[must_use]
    pub fn agreement(&self) -> u32 {
        let Self { replica_count, slots, body_size_max, .. } = *self;
        let mut bytes = [0; 20];
        let values = [
            replica_count.into(),
            self.pipeline_max,
            slots,
            self.checkpoint_interval,
            body_size_max,
        ];
        for (place, value) in bytes.chunks_exact_mut(4).zip(values) {
            place.copy_from_slice(&value.to_le_bytes());
        }
        let [one, two, three, four, ..] = Checksum::of(&bytes).get().to_le_bytes();
        u32::from_le_bytes([one, two, three, four])
    }

    /// The quorums while no replica has been removed.
    #[must_use]
    #[inline]
    pub const fn quorums(&self) -> Quorums {
        Quorums::of(self.replica_count)
    }

    /// The quorums that decide on the entry of `header`.
    #[must_use]
    pub const fn quorums_at(&self, header: &Header) -> Quorums {
        Quorums::among(ReplicaSet::first(self.replica_count).without(header.removed_before))
    }

    /// The quorums that decide on the entries after `header`.
    #[must_use]
    pub const fn quorums_after(&self, header: &Header) -> Quorums {
        Quorums::among(ReplicaSet::first(self.replica_count).without(header.removed))
    }

    /// Whether acknowledgements of `set` commit the entry of `header`.
    #[must_use]
    pub const fn is_commit_quorum(&self, header: &Header, set: ReplicaSet) -> bool {
        // A replica that this entry adds acknowledges it only when it is known to be committed.
        let is_adding = header.removed.count() < header.removed_before.count();
        self.quorums_at(header).is_replication_quorum(set)
            || is_adding && self.quorums_after(header).is_replication_quorum(set)
    }

    /// Whether `set` may start a view with a log that ends with `head`.
    ///
    /// If `head` changes the members, it may be uncommitted. A quorum of the old or of the new
    /// members is enough then, because each intersects all quorums of the other.
    #[must_use]
    pub const fn is_view_quorum(&self, head: &Header, set: ReplicaSet) -> bool {
        self.quorums_at(head).is_view_change_quorum(set)
            || self.quorums_after(head).is_view_change_quorum(set)
    }

    /// All replicas, in order.
    pub fn replicas(&self) -> impl Iterator<Item = ReplicaIndex> + use<> {
        (0..self.replica_count).map(ReplicaIndex::new)
    }

    /// The primary of `view`. Replicas take turns (VR Revisited 4).
    #[must_use]
    #[inline]
    pub fn primary(&self, view: ViewNumber) -> ReplicaIndex {
        let index = view.get() % u64::from(self.replica_count);
        ReplicaIndex::new(u8::try_from(index).expect("less than the number of replicas"))
    }

    /// The size of a slot in the ring of prepares, in whole sectors.
    #[must_use]
    pub fn prepare_slot_size(&self) -> u64 {
        (HEADER_SIZE as u64 + u64::from(self.body_size_max)).next_multiple_of(SECTOR_SIZE)
    }
}

impl Timeouts {
    fn validate(&self) -> Result<(), ConfigurationError> {
        if self.all().contains(&Duration::ZERO) {
            return Err(ConfigurationError::ZeroTimeout);
        }
        // A wait lasts from half to one and a half times its base. So a backup may wait for half of
        // `suspect_primary`, and heartbeats may be one and a half `send_commit` apart.
        let pause = self.send_commit.times(3);
        if self.suspect_primary <= pause || self.check_quorum.times(2) <= pause {
            return Err(ConfigurationError::SlowHeartbeat);
        }
        if self.forget_votes < self.resend_start_view_change {
            return Err(ConfigurationError::ShortVotes);
        }
        Ok(())
    }

    fn all(&self) -> [Duration; 11] {
        [
            self.send_commit,
            self.resend_prepare,
            self.check_quorum,
            self.suspect_primary,
            self.resend_start_view_change,
            self.forget_votes,
            self.resend_do_view_change,
            self.abandon_view_change,
            self.get_view,
            self.repair,
            self.retry_request,
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The default values for three replicas, with one change.
    fn with(change: impl FnOnce(&mut Configuration)) -> Result<(), ConfigurationError> {
        let mut configuration = Configuration::of(3);
        change(&mut configuration);
        configuration.validate()
    }

    #[test]
    fn limits_are_valid_and_values_beyond_them_are_not() {
        assert_eq!(with(|_| {}), Ok(()));
        assert_eq!(with(|it| it.slots = SLOTS_LIMIT), Ok(()));
        assert!(
            with(|it| it.slots = SLOTS_LIMIT * 2).is_err(),
            "tokens have no bits for more slots"
        );
        assert_eq!(with(|it| it.body_size_max = BODY_SIZE_LIMIT), Ok(()));
        assert!(with(|it| it.body_size_max = BODY_SIZE_LIMIT + 1).is_err());
        assert!(with(|it| it.body_size_max = u32::MAX).is_err());
        assert!(with(|it| it.snapshot_size_max = SNAPSHOT_SIZE_LIMIT + 1).is_err());
        assert!(with(|it| it.checkpoint_interval = u32::MAX).is_err());
        assert!(with(|it| it.clients_max = 0).is_err());
        assert!(with(|it| it.clients_max = u32::MAX).is_err(), "no checkpoint has room for them");
        assert!(with(|it| it.timeouts.repair = Duration::ZERO).is_err());
        assert!(with(|it| it.timeouts.suspect_primary = Duration::from_ms(60)).is_err());
        assert_eq!(with(|it| it.timeouts.suspect_primary = Duration::from_ms(61)), Ok(()));
        assert!(with(|it| it.timeouts.check_quorum = Duration::from_ms(30)).is_err());
        assert_eq!(with(|it| it.timeouts.check_quorum = Duration::from_ms(31)), Ok(()));
        assert!(with(|it| it.timeouts.forget_votes = Duration::from_ms(42)).is_err());
        assert_eq!(with(|it| it.timeouts.retry_request = Duration::from_ms(u64::MAX)), Ok(()));
    }

    #[test]
    fn client_table_of_the_largest_size_fits_a_checkpoint() {
        for size in [SNAPSHOT_SIZE_MIN, SNAPSHOT_SIZE_LIMIT] {
            let most = checkpoint::sessions_most(size);
            let change = |clients_max| {
                with(|it| (it.snapshot_size_max, it.clients_max) = (size, clients_max))
            };
            assert_eq!(change(most), Ok(()));
            assert_eq!(
                change(most + 1),
                Err(ConfigurationError::Clients { clients_max: most + 1, most })
            );
        }
    }
}
