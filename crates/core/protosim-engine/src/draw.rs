//! The randomness from which a test draws the operations of its clients.
//!
//! The closure that a test passes to `operations` gets a fresh [`Draw`] for each request. Scenario
//! files store its [`DrawId`], so operations need no serialization of their own.

use std::fmt;
use std::ops::{Deref, DerefMut};

use crate::engine::{Seed, Span, Stream};

/// The most clients of a run.
const CLIENTS_MAX: u64 = 100;

/// How often a client first asks a random server, which may wrongly believe that it still leads.
const OTHER_SERVER_PPM: u32 = 200_000;

/// The source of one operation. Each operation has its own, so that removing one leaves the others
/// unchanged.
#[derive(Debug)]
pub struct Draw {
    stream: Stream,
    id: DrawId,
    servers: u8,
}

/// Names a [`Draw`], so that a scenario file can list an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DrawId {
    seed: Seed,
    client: u8,
    number: u32,
}

impl Draw {
    /// The source of operation `number` of a client in the run of `seed`.
    #[must_use]
    pub fn new(seed: Seed, client: u8, number: u32) -> Self {
        let key = u64::from(client) << 32 | u64::from(number);
        Self::of(DrawId { seed: seed.derive("operation", key), client, number })
    }

    /// The source with this name.
    #[doc(hidden)]
    #[must_use]
    pub fn of(id: DrawId) -> Self {
        Self { stream: id.seed.stream("operation"), id, servers: 0 }
    }

    /// Tells this source how many servers the client's cluster has.
    #[doc(hidden)]
    #[must_use]
    pub fn among(self, servers: u8) -> Self {
        Self { servers, ..self }
    }

    /// The number of servers. Zero for a VSR cluster, which changes it during a run.
    #[must_use]
    pub const fn servers(&self) -> u8 {
        self.servers
    }

    /// The name from which [`Self::of`] makes this source again.
    #[doc(hidden)]
    #[must_use]
    pub const fn id(&self) -> DrawId {
        self.id
    }

    /// The number of the client, starting at 0.
    #[must_use]
    pub const fn client(&self) -> u8 {
        self.id.client
    }

    /// The number of earlier operations of this client.
    #[must_use]
    pub const fn number(&self) -> u32 {
        self.id.number
    }

    /// A positive number that no other operation of the run has. Histories with unique values are
    /// checked fastest.
    #[must_use]
    pub fn unique(&self) -> u64 {
        u64::from(self.id.number) * CLIENTS_MAX + u64::from(self.id.client) + 1
    }

    /// A number from `low` to `high`, both included.
    ///
    /// # Panics
    ///
    /// When `low` exceeds `high`.
    pub fn small(&mut self, low: u8, high: u8) -> u8 {
        let drawn = self.stream.within(low.into(), high.into());
        u8::try_from(drawn).expect("it is between two small numbers")
    }

    /// The server that the client asks first, if it is not the one that answered last.
    #[doc(hidden)]
    #[must_use]
    pub fn other_server(&self) -> Option<u8> {
        let stream = &mut self.id.seed.stream("server");
        let server = stream.place(self.servers.into());
        if !stream.chance_ppm(OTHER_SERVER_PPM) {
            return None;
        }
        Some(u8::try_from(server).expect("one of the servers"))
    }

    /// How long the client waits before the operation.
    #[doc(hidden)]
    #[must_use]
    pub fn pause(&self, most: Span) -> Span {
        Span::from_ns(self.id.seed.stream("pause").within(0, most.as_ns()))
    }
}

impl Deref for Draw {
    type Target = Stream;

    fn deref(&self) -> &Stream {
        &self.stream
    }
}

impl DerefMut for Draw {
    fn deref_mut(&mut self) -> &mut Stream {
        &mut self.stream
    }
}

impl fmt::Display for DrawId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "0x{:x}/{}/{}", self.seed.number(), self.client, self.number)
    }
}

impl DrawId {
    /// The opposite of `Display`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.strip_prefix("0x")?.split('/');
        let seed = Seed::new(u64::from_str_radix(parts.next()?, 16).ok()?);
        let client = parts.next()?.parse().ok()?;
        let number = parts.next()?.parse().ok()?;
        parts.next().is_none().then_some(Self { seed, client, number })
    }
}
