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
// The alignment of a `u128` would enlarge every message, and make it slower to move.
#[repr(Rust, packed(8))]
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
        write!(formatter, "c{:x}", self.get())
    }
}
