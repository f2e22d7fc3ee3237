//! The events that replicas and clients report. Triggers, coverage and failure reports use them.
//! They are no part of the ground truth.

use std::sync::Arc;

use vsr_core::client::ClientIgnored;
use vsr_core::io::{Event as ReplicaEvent, Status};
use vsr_core::number::Session;

use super::packet::Fold;
use protosim_engine::engine::process;
use protosim_engine::engine::trace::digest;
use protosim_engine::names::Party;
use protosim_engine::sut::{Relevance, Subject};

/// An event of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// Reported by a replica.
    Replica(ReplicaEvent),
    /// Reported by a client.
    Client(ClientEvent),
}

/// An event of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientEvent {
    /// The client has opened a session.
    Registered {
        /// The number of the session.
        session: Session,
    },
    /// The client has sent a new request.
    Invoked {
        /// The number of the operation in the client's script.
        number: u32,
        /// The bytes of the operation.
        operation: Arc<[u8]>,
    },
    /// The client has received the result of its request.
    Returned {
        /// The bytes of the result.
        result: Arc<[u8]>,
    },
    /// The session was evicted. A pending request never returns, and the client registers again.
    Evicted,
    /// The cluster has refused the request, because it is overloaded. The client will retry.
    Busy,
    /// The client has ignored a message.
    Ignored(ClientIgnored),
}

macro_rules! kinds {
    ($($name:ident: $subject:expr, $emitter:ident;)*) => {
        enum Kind { $($name),* }

        /// The names of all kinds of events.
        pub const EVENT_KINDS: &[&str] = &[$(stringify!($name)),*];

        pub(crate) const SUBJECTS: &[Option<Subject>] = &[$($subject),*];
        pub(crate) const EMITTERS: &[Party] = &[$(Party::$emitter),*];
    };
}

/// An operation, or a session, which has the number of the operation that opened it.
const OPERATION: Option<Subject> = Some(Subject::Operation);
const VIEW: Option<Subject> = Some(Subject::Other);

// The subject and the emitter of an event. Trace hashes depend on the order.
kinds! {
    Started: OPERATION, Server;
    Recovering: VIEW, Server;
    Normal: VIEW, Server;
    ViewChange: VIEW, Server;
    Prepared: OPERATION, Server;
    Durable: OPERATION, Server;
    Committed: OPERATION, Server;
    Truncated: OPERATION, Server;
    GapFound: OPERATION, Server;
    GapFilled: OPERATION, Server;
    Voted: VIEW, Server;
    SteppedDown: VIEW, Server;
    LogChosen: VIEW, Server;
    SessionEvicted: OPERATION, Server;
    Halted: None, Server;
    Ignored: None, Server;
    Registered: OPERATION, Client;
    Invoked: None, Client;
    Returned: None, Client;
    Evicted: None, Client;
    ClientIgnored: None, Client;
    Checkpointed: OPERATION, Server;
    StateTransferBegun: OPERATION, Server;
    StateRestored: OPERATION, Server;
    SpoiledFound: OPERATION, Server;
    SpoiledRepaired: OPERATION, Server;
    HeadUncertain: OPERATION, Server;
    HeadCertain: OPERATION, Server;
    CheckpointSpoiled: OPERATION, Server;
    CheckpointDiffers: OPERATION, Server;
    HandedOver: VIEW, Server;
    Busy: None, Client;
    Joined: OPERATION, Server;
    Rejoining: None, Server;
}

/// How closely the event is related to a failure.
#[must_use]
pub const fn relevance(event: &Event) -> Relevance {
    let Event::Replica(event) = event else { return Relevance::Routine };
    match event {
        ReplicaEvent::StatusChanged { status: Status::Normal, view, .. } if view.get() > 0 => {
            Relevance::Turn
        }
        ReplicaEvent::Truncated { .. }
        | ReplicaEvent::SteppedDown { .. }
        | ReplicaEvent::HandedOver { .. }
        | ReplicaEvent::Joined { .. }
        | ReplicaEvent::Rejoining
        | ReplicaEvent::LogChosen { .. }
        | ReplicaEvent::SessionEvicted { .. }
        | ReplicaEvent::StateTransferBegun { .. }
        | ReplicaEvent::StateRestored { .. }
        | ReplicaEvent::CorruptionFound { .. }
        | ReplicaEvent::CorruptionRepaired { .. }
        | ReplicaEvent::HeadUncertain { .. }
        | ReplicaEvent::HeadCertain { .. }
        | ReplicaEvent::CheckpointCorrupt { .. }
        | ReplicaEvent::CheckpointDiffers { .. }
        | ReplicaEvent::Halted(_) => Relevance::Turn,
        ReplicaEvent::Prepared { op }
        | ReplicaEvent::Committed { op }
        | ReplicaEvent::GapFilled { op } => Relevance::Step { operation: op.get() },
        ReplicaEvent::StatusChanged { .. }
        | ReplicaEvent::Started { .. }
        | ReplicaEvent::Checkpointed { .. }
        | ReplicaEvent::Durable { .. }
        | ReplicaEvent::GapFound { .. }
        | ReplicaEvent::Voted { .. }
        | ReplicaEvent::Ignored { .. } => Relevance::Routine,
        _ => panic!("Clippy demands an arm for each variant"),
    }
}

/// An event as the engine sees it.
struct Summary {
    kind: Kind,
    /// The operation that the event concerns, or else its view or session.
    identity: Option<u64>,
    content: Fold,
}

impl Summary {
    const fn with(self, number: u64) -> Self {
        Self { content: self.content.with(number), ..self }
    }
}

const fn plain(kind: Kind) -> Summary {
    Summary { kind, identity: None, content: Fold::new(0) }
}

const fn about(kind: Kind, identity: u64) -> Summary {
    Summary { identity: Some(identity), ..plain(kind) }.with(identity)
}

fn replica_event(event: &ReplicaEvent) -> Summary {
    match *event {
        ReplicaEvent::Started { incarnation, op } => {
            let started = plain(Kind::Started).with(incarnation.get()).with(op.get());
            Summary { identity: Some(op.get()), ..started }
        }
        ReplicaEvent::StatusChanged { status, view, log_view } => {
            let kind = match status {
                Status::Recovering => Kind::Recovering,
                Status::Normal => Kind::Normal,
                Status::ViewChange => Kind::ViewChange,
            };
            about(kind, view.get()).with(log_view.get())
        }
        ReplicaEvent::Prepared { op } => about(Kind::Prepared, op.get()),
        ReplicaEvent::Durable { op } => about(Kind::Durable, op.get()),
        ReplicaEvent::Committed { op } => about(Kind::Committed, op.get()),
        ReplicaEvent::Truncated { op } => about(Kind::Truncated, op.get()),
        ReplicaEvent::GapFound { op } => about(Kind::GapFound, op.get()),
        ReplicaEvent::GapFilled { op } => about(Kind::GapFilled, op.get()),
        ReplicaEvent::Checkpointed { op } => about(Kind::Checkpointed, op.get()),
        ReplicaEvent::StateTransferBegun { op } => about(Kind::StateTransferBegun, op.get()),
        ReplicaEvent::StateRestored { op } => about(Kind::StateRestored, op.get()),
        ReplicaEvent::CorruptionFound { op } => about(Kind::SpoiledFound, op.get()),
        ReplicaEvent::CorruptionRepaired { op } => about(Kind::SpoiledRepaired, op.get()),
        ReplicaEvent::HeadUncertain { op } => about(Kind::HeadUncertain, op.get()),
        ReplicaEvent::HeadCertain { op } => about(Kind::HeadCertain, op.get()),
        ReplicaEvent::CheckpointCorrupt { op } => about(Kind::CheckpointSpoiled, op.get()),
        ReplicaEvent::Joined { op } => about(Kind::Joined, op.get()),
        ReplicaEvent::CheckpointDiffers { op, from } => {
            about(Kind::CheckpointDiffers, op.get()).with(from.get().into())
        }
        ReplicaEvent::Voted { view } => about(Kind::Voted, view.get()),
        ReplicaEvent::SteppedDown { view, .. } => about(Kind::SteppedDown, view.get()),
        ReplicaEvent::HandedOver { view } => about(Kind::HandedOver, view.get()),
        ReplicaEvent::LogChosen { view, from, op } => {
            about(Kind::LogChosen, view.get()).with(from.get().into()).with(op.get())
        }
        ReplicaEvent::SessionEvicted { session } => about(Kind::SessionEvicted, session.get()),
        ReplicaEvent::Halted(halt) => plain(Kind::Halted).with(halt as u64),
        ReplicaEvent::Ignored { from, reason } => plain(Kind::Ignored)
            .with(from.map_or(255, |from| from.get().into()))
            .with(reason as u64),
        ReplicaEvent::Rejoining => plain(Kind::Rejoining).with(0),
        _ => unreachable!("Clippy demands an arm for each variant"),
    }
}

fn summary(event: &Event) -> Summary {
    match event {
        Event::Replica(event) => replica_event(event),
        Event::Client(ClientEvent::Registered { session }) => {
            about(Kind::Registered, session.get())
        }
        Event::Client(ClientEvent::Invoked { number, operation }) => {
            plain(Kind::Invoked).with(u64::from(*number)).with(digest(operation))
        }
        Event::Client(ClientEvent::Returned { result }) => {
            plain(Kind::Returned).with(digest(result))
        }
        Event::Client(ClientEvent::Evicted) => plain(Kind::Evicted),
        Event::Client(ClientEvent::Ignored(reason)) => {
            plain(Kind::ClientIgnored).with(*reason as u64)
        }
        Event::Client(ClientEvent::Busy) => plain(Kind::Busy),
    }
}

impl process::Event for Event {
    fn describe(&self) -> (u8, u64) {
        let Summary { kind, content, .. } = summary(self);
        (kind as u8, content.end())
    }

    fn identity(&self) -> Option<u64> {
        summary(self).identity
    }
}
