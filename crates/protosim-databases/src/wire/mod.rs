//! Decodes the wire protocols of PostgreSQL, MySQL and Redis.
//!
//! A single packet says little: it may execute a statement that was prepared during the boot, or
//! hold half of a reply. So [`Traffic`] follows each TCP connection from its handshake. It
//! recognizes the protocol by the first bytes, whatever the port is, and forgets a connection as
//! soon as it cannot decode it.
//!
//! - `connection`: turns segments into whole messages.
//! - `postgres`, `mysql`, `redis`: turn messages into [`Event`]s, with the help of a `session`.

mod connection;
mod event;
mod mysql;
mod postgres;
mod redis;
mod redis_commands;
mod session;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protosim_kernel::{Control, Packet, Transport};

pub use self::connection::{Connection, Decoded, Side};
pub use self::event::{DatabaseError, Done, Engine, Event, Kind, Reply, Statement};
pub(crate) use self::session::Account;
use self::session::Fact;

/// Identifies a TCP connection. It is equal in both directions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectionId([Endpoint; 2]);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Endpoint {
    port: u16,
    initial_sequence: u32,
}

impl ConnectionId {
    /// The connection of a TCP segment. A SYN has none yet.
    #[must_use]
    pub fn of(packet: &Packet) -> Option<Self> {
        if !packet.continues_connection() {
            return None;
        }
        let mut endpoints = endpoints(packet)?;
        endpoints.sort_unstable();
        Some(Self(endpoints))
    }
}

/// The sender and the receiver.
fn endpoints(packet: &Packet) -> Option<[Endpoint; 2]> {
    let ((own, peer), _) = packet.stream_position()?;
    let (from, to) = packet.ports();
    Some([
        Endpoint { port: from, initial_sequence: own },
        Endpoint { port: to, initial_sequence: peer },
    ])
}

/// The database connections of a cluster. Clones share each connection until it changes.
#[derive(Clone, Debug, Default)]
pub struct Traffic {
    /// By client and server.
    connections: BTreeMap<[Endpoint; 2], Arc<Connection>>,
    facts: BTreeSet<(Engine, Fact)>,
}

impl Traffic {
    /// Returns the events that a packet completes, if any.
    ///
    /// It must see all packets as they are sent, before the network loses or reorders them.
    pub fn observe(&mut self, packet: &Packet) -> Option<Decoded> {
        let Transport::Tcp { control, .. } = packet.header().transport else { return None };
        let [sender, receiver] = endpoints(packet)?;
        if control == Control::SynAck {
            self.connections.entry([receiver, sender]).or_default();
        }
        let (key, side) = if self.connections.contains_key(&[sender, receiver]) {
            ([sender, receiver], Side::Client)
        } else {
            ([receiver, sender], Side::Server)
        };

        let connection = Arc::make_mut(self.connections.get_mut(&key)?);
        let (_, end) = packet.stream_position()?;
        let decoded = connection.receive(side, packet.data(), end);
        self.facts.extend(std::iter::from_fn(|| connection.take_fact()));
        if control == Control::Fin {
            connection.close(side);
        }
        if control == Control::Reset || connection.is_over() {
            self.connections.remove(&key);
        }
        decoded
    }

    /// The accounts that clients have used with this kind of server.
    pub(crate) fn accounts(&self, engine: Engine) -> impl Iterator<Item = &Account> {
        self.facts.iter().filter_map(move |entry| match entry {
            (own, Fact::LoggedIn(account)) if *own == engine => Some(account),
            _ => None,
        })
    }

    /// The names of the databases into which they have inserted rows.
    pub(crate) fn filled_databases(&self, engine: Engine) -> impl Iterator<Item = &String> {
        self.facts.iter().filter_map(move |entry| match entry {
            (own, Fact::Filled(name)) if *own == engine => Some(name),
            _ => None,
        })
    }

    /// The reasons, such as `TLS`, for which statements have been missed.
    pub fn undecoded(&self) -> impl Iterator<Item = (Engine, &'static str)> {
        self.facts.iter().filter_map(|entry| match entry {
            (engine, Fact::Undecoded(reason)) => Some((*engine, *reason)),
            _ => None,
        })
    }
}
