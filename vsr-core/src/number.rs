//! The numbers of the protocol. Each has its own type, so they cannot be confused.

use core::fmt;

macro_rules! number {
    ($(#[$doc:meta])* $name:ident, $prefix:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(u64);

        impl $name {
            /// The smallest number.
            pub const ZERO: Self = Self(0);

            /// A number that was read from a file or a message.
            #[inline]
            #[must_use]
            pub const fn new(number: u64) -> Self {
                Self(number)
            }

            /// The number as an integer.
            #[inline]
            #[must_use]
            pub const fn get(self) -> u64 {
                self.0
            }

            /// The next number. Overflow would take five centuries at one per nanosecond.
            #[inline]
            #[must_use]
            pub const fn next(self) -> Self {
                Self(self.0 + 1)
            }

            /// The previous number. `None` for zero.
            #[inline]
            #[must_use]
            pub const fn previous(self) -> Option<Self> {
                match self.0.checked_sub(1) {
                    Some(number) => Some(Self(number)),
                    None => None,
                }
            }

            /// The number increased by `distance`.
            #[inline]
            #[must_use]
            pub const fn plus(self, distance: u64) -> Self {
                Self(self.0 + distance)
            }

            /// The number decreased by `distance`, but at least zero.
            #[inline]
            #[must_use]
            pub const fn minus(self, distance: u64) -> Self {
                Self(self.0.saturating_sub(distance))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(formatter, concat!($prefix, "{}"), self.0)
            }
        }
    };
}

number!(
    /// A view-number (v, VR Revisited 4). It determines the primary and never decreases.
    ViewNumber,
    "v"
);
number!(
    /// An op-number (n, VR Revisited 4): the position of an operation in the log.
    ///
    /// The first operation is 1, and 0 is the common root of all logs. A commit-number is the
    /// op-number of the last committed operation.
    OpNumber,
    "op"
);
number!(
    /// A request-number (s, VR Revisited 4.1). Numbers are consecutive in a session. 0 is the
    /// registration.
    RequestNumber,
    "req"
);
number!(
    /// A session: the op-number of the client's registration, so later sessions are greater. 0
    /// means none.
    Session,
    "s"
);
number!(
    /// The number of starts of a replica. It is increased durably before the replica participates.
    Incarnation,
    "i"
);
number!(
    /// A nonce (x, VR Revisited 4.3). It connects a reply with its request.
    Nonce,
    "x"
);

macro_rules! identity {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
        pub struct $name(u64);

        impl $name {
            /// No identity.
            pub const NONE: Self = Self(0);

            /// An identity that was drawn, or read from a file or a message.
            #[inline]
            #[must_use]
            pub const fn new(number: u64) -> Self {
                Self(number)
            }

            /// The identity as an integer.
            #[inline]
            #[must_use]
            pub const fn get(self) -> u64 {
                self.0
            }

            /// Whether this is [`Self::NONE`].
            #[inline]
            #[must_use]
            pub const fn is_none(self) -> bool {
                self.0 == 0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(formatter, "{:016x}", self.0)
            }
        }
    };
}

identity!(
    /// The identity of a cluster. The replicas agree on it at their first start: see
    /// [`Header::found`](crate::header::Header::found). `NONE` before that.
    ClusterId
);
identity!(
    /// The identity of a replica's disk: a random number that is drawn when the disk is formatted.
    /// `NONE` if a replica has no disk yet.
    ///
    /// Identities have no order. The log shows which disk is the newest one of a replica.
    DiskId
);

/// One start of a replica: its number, and a random part.
///
/// Two starts with the same number show that the disk went back in time: see
/// [`LastSeen`](crate::superblock::LastSeen).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct StartId(u64);

impl StartId {
    /// The start number `incarnation`, with the random number `drawn`.
    #[inline]
    #[must_use]
    pub const fn of(incarnation: Incarnation, drawn: u32) -> Self {
        Self(incarnation.get() << 32 | drawn as u64)
    }

    /// A start that was read from a file or a message.
    #[inline]
    #[must_use]
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// The start as an integer.
    #[inline]
    #[must_use]
    pub const fn get(self) -> u64 {
        self.0
    }

    /// The number of the start: the last 32 bits of its [`Incarnation`].
    #[inline]
    #[must_use]
    pub const fn number(self) -> u64 {
        self.0 >> 32
    }

    /// The random part.
    #[inline]
    #[must_use]
    pub const fn drawn(self) -> u64 {
        self.0 & u32::MAX as u64
    }

    /// The part for a [`StartHistory`].
    const fn tag(self) -> u16 {
        let [low, high, ..] = self.0.to_le_bytes();
        u16::from_le_bytes([low, high])
    }
}

/// The last starts of a disk: a part of the random number of each, the newest first.
///
/// An old copy of a disk has another history than the original. So a replica that remembers a start
/// notices the copy, even if that one has restarted a few times since.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StartHistory([u16; Self::LENGTH]);

impl StartHistory {
    /// The number of starts.
    pub const LENGTH: usize = 8;

    /// A history that was read from a file or a message.
    #[inline]
    #[must_use]
    pub const fn new(tags: [u16; Self::LENGTH]) -> Self {
        Self(tags)
    }

    /// The history as integers.
    #[inline]
    #[must_use]
    pub const fn get(self) -> [u16; Self::LENGTH] {
        self.0
    }

    /// The history after `start`.
    #[must_use]
    pub fn after(mut self, start: StartId) -> Self {
        self.0.rotate_right(1);
        self.0[0] = start.tag();
        self
    }

    /// Whether `earlier` may be one of these starts, of which `newest` is the last. It may if it is
    /// older than the history.
    #[must_use]
    pub fn may_contain(&self, newest: StartId, earlier: StartId) -> bool {
        let age = newest.number().checked_sub(earlier.number());
        match age.map(usize::try_from) {
            None => false,
            Some(Ok(0)) => newest == earlier,
            Some(Ok(age)) => self.0.get(age).is_none_or(|tag| *tag == earlier.tag()),
            Some(Err(_)) => true,
        }
    }
}

/// The position of a replica in the configuration (i), below [`REPLICA_COUNT_MAX`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaIndex(u8);

/// The largest number of replicas in a cluster.
pub const REPLICA_COUNT_MAX: u8 = 7;

impl ReplicaIndex {
    /// The replica at `index`.
    ///
    /// # Panics
    ///
    /// When `index` is not below [`REPLICA_COUNT_MAX`].
    #[inline]
    #[must_use]
    pub const fn new(index: u8) -> Self {
        assert!(index < REPLICA_COUNT_MAX);
        Self(index)
    }

    /// The replica at `index`. `None` if no cluster can have one.
    #[inline]
    #[must_use]
    pub const fn checked(index: u8) -> Option<Self> {
        if index < REPLICA_COUNT_MAX { Some(Self(index)) } else { None }
    }

    /// The position as an integer.
    #[inline]
    #[must_use]
    pub const fn get(self) -> u8 {
        self.0
    }

    /// The position as an array index.
    #[inline]
    #[must_use]
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

impl fmt::Display for ReplicaIndex {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "r{}", self.0)
    }
}

/// A client (c, VR Revisited 4.1): a random number of each client process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientId(u128);

impl ClientId {
    /// No client. Entries that replicas create themselves have it.
    pub const NONE: Self = Self(0);

    /// A number that the client has drawn.
    #[inline]
    #[must_use]
    pub const fn new(number: u128) -> Self {
        Self(number)
    }

    /// The number as an integer.
    #[inline]
    #[must_use]
    pub const fn get(self) -> u128 {
        self.0
    }
}

impl fmt::Display for ClientId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "c{:x}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_shows_whether_a_start_belongs_to_the_disk() {
        let start = |number, drawn| StartId::of(Incarnation::new(number), drawn);
        let begun = (1..=20).fold(StartHistory::default(), |history, number| {
            history.after(start(number, 100 + u32::try_from(number).expect("small")))
        });
        let newest = start(20, 120);
        assert!(begun.may_contain(newest, newest));
        assert!(!begun.may_contain(newest, start(20, 7)), "another start with this number");
        assert!(begun.may_contain(newest, start(14, 114)));
        assert!(!begun.may_contain(newest, start(14, 7)), "another start, long ago");
        assert!(!begun.may_contain(newest, start(21, 121)), "a later start");
        assert!(begun.may_contain(newest, start(12, 7)), "older than the history");
    }
}
