//! The events that replicas and clients report. Triggers, coverage and failure reports use them.
//! They are no part of the ground truth.

use std::sync::Arc;

use vsr_core::client::ClientIgnored;
use vsr_core::io::{Event as ReplicaEvent, Status};
use vsr_core::number::Session;

use super::packet::Fold;
use protosim_engine::engine::process;
use protosim_engine::engine::trace::digest;
use protosim_engine::sut::Relevance;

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

/// The names of the event kinds, in the order of [`process::Event::describe`].
pub const EVENT_KINDS: &[&str] = &[
    "Started",
    "Recovering",
    "Normal",
    "ViewChange",
    "Prepared",
    "Durable",
    "Committed",
    "Truncated",
    "GapFound",
    "GapFilled",
    "Voted",
    "SteppedDown",
    "LogChosen",
    "SessionEvicted",
    "Halted",
    "Ignored",
    "Registered",
    "Invoked",
    "Returned",
    "Evicted",
    "ClientIgnored",
    "Checkpointed",
    "StateTransferBegun",
    "StateRestored",
    "SpoiledFound",
    "SpoiledRepaired",
    "HeadUncertain",
    "HeadCertain",
    "CheckpointSpoiled",
    "CheckpointDiffers",
    "HandedOver",
    "Busy",
    "Joined",
    "Rejoining",
];

/// Whether replicas report events of this kind. `kind` is an index into [`EVENT_KINDS`].
#[must_use]
pub const fn is_of_replica(kind: usize) -> bool {
    (kind < CLIENT_KINDS.start || kind >= CLIENT_KINDS.end) && kind != BUSY
}

/// The kinds that clients report, with [`BUSY`].
const CLIENT_KINDS: std::ops::Range<usize> = 16..21;
const BUSY: usize = 31;

/// Whether events of this kind concern an operation, a view or a session. `kind` is an index into
/// [`EVENT_KINDS`].
#[must_use]
pub fn has_subject(kind: usize) -> bool {
    const WITHOUT_SUBJECT: [&str; 8] = [
        "Halted",
        "Ignored",
        "Invoked",
        "Returned",
        "Evicted",
        "ClientIgnored",
        "Busy",
        "Rejoining",
    ];
    EVENT_KINDS.get(kind).is_some_and(|name| !WITHOUT_SUBJECT.contains(name))
}

/// Whether events of the kind `name` concern an operation, or a session, which is numbered by an
/// operation.
#[must_use]
pub fn is_about_operation(name: &str) -> bool {
    const WITH_VIEW: [&str; 7] =
        ["Recovering", "Normal", "ViewChange", "Voted", "SteppedDown", "HandedOver", "LogChosen"];
    let kind = EVENT_KINDS.iter().position(|kind| *kind == name);
    kind.is_some_and(has_subject) && !WITH_VIEW.contains(&name)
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

/// The operation that an event concerns, or else its view or session.
const fn replica_identity(event: &ReplicaEvent) -> Option<u64> {
    match event {
        ReplicaEvent::Started { op, .. }
        | ReplicaEvent::Prepared { op }
        | ReplicaEvent::Durable { op }
        | ReplicaEvent::Committed { op }
        | ReplicaEvent::Joined { op }
        | ReplicaEvent::Truncated { op }
        | ReplicaEvent::GapFound { op }
        | ReplicaEvent::GapFilled { op }
        | ReplicaEvent::Checkpointed { op }
        | ReplicaEvent::StateTransferBegun { op }
        | ReplicaEvent::StateRestored { op }
        | ReplicaEvent::CorruptionFound { op }
        | ReplicaEvent::CorruptionRepaired { op }
        | ReplicaEvent::HeadUncertain { op }
        | ReplicaEvent::HeadCertain { op }
        | ReplicaEvent::CheckpointCorrupt { op }
        | ReplicaEvent::CheckpointDiffers { op, .. } => Some(op.get()),
        ReplicaEvent::StatusChanged { view, .. }
        | ReplicaEvent::Voted { view }
        | ReplicaEvent::SteppedDown { view, .. }
        | ReplicaEvent::HandedOver { view }
        | ReplicaEvent::LogChosen { view, .. } => Some(view.get()),
        ReplicaEvent::SessionEvicted { session } => Some(session.get()),
        ReplicaEvent::Halted(_) | ReplicaEvent::Ignored { .. } | ReplicaEvent::Rejoining => None,
        _ => panic!("Clippy demands an arm for each variant"),
    }
}

/// The kind of a replica's event, and a fold of its content.
fn replica_event(event: &ReplicaEvent) -> (u8, Fold) {
    let none = Fold::new(0);
    let about = |number: u64| none.with(number);
    match *event {
        ReplicaEvent::Started { incarnation, op } => (0, about(incarnation.get()).with(op.get())),
        ReplicaEvent::StatusChanged { status, view, log_view } => {
            let kind = match status {
                Status::Recovering => 1,
                Status::Normal => 2,
                Status::ViewChange => 3,
            };
            (kind, about(view.get()).with(log_view.get()))
        }
        ReplicaEvent::Prepared { op } => (4, about(op.get())),
        ReplicaEvent::Durable { op } => (5, about(op.get())),
        ReplicaEvent::Committed { op } => (6, about(op.get())),
        ReplicaEvent::Truncated { op } => (7, about(op.get())),
        ReplicaEvent::GapFound { op } => (8, about(op.get())),
        ReplicaEvent::GapFilled { op } => (9, about(op.get())),
        ReplicaEvent::Voted { view } => (10, about(view.get())),
        ReplicaEvent::SteppedDown { view, .. } => (11, about(view.get())),
        ReplicaEvent::LogChosen { view, from, op } => {
            (12, about(view.get()).with(u64::from(from.get())).with(op.get()))
        }
        ReplicaEvent::SessionEvicted { session } => (13, about(session.get())),
        ReplicaEvent::Halted(halt) => (14, about(halt as u64)),
        ReplicaEvent::Ignored { from, reason } => {
            (15, about(from.map_or(255, |from| u64::from(from.get()))).with(reason as u64))
        }
        ReplicaEvent::Checkpointed { op } => (21, about(op.get())),
        ReplicaEvent::StateTransferBegun { op } => (22, about(op.get())),
        ReplicaEvent::StateRestored { op } => (23, about(op.get())),
        ReplicaEvent::CorruptionFound { op } => (24, about(op.get())),
        ReplicaEvent::CorruptionRepaired { op } => (25, about(op.get())),
        ReplicaEvent::HeadUncertain { op } => (26, about(op.get())),
        ReplicaEvent::HeadCertain { op } => (27, about(op.get())),
        ReplicaEvent::CheckpointCorrupt { op } => (28, about(op.get())),
        ReplicaEvent::CheckpointDiffers { op, from } => {
            (29, about(op.get()).with(u64::from(from.get())))
        }
        ReplicaEvent::HandedOver { view } => (30, about(view.get())),
        ReplicaEvent::Joined { op } => (32, about(op.get())),
        ReplicaEvent::Rejoining => (33, about(0)),
        _ => unreachable!("Clippy demands an arm for each variant"),
    }
}

/// The kind of a client's event, and a fold of its content.
fn client_event(event: &ClientEvent) -> (u8, Fold) {
    let none = Fold::new(0);
    match event {
        ClientEvent::Registered { session } => (16, none.with(session.get())),
        ClientEvent::Invoked { number, operation } => {
            (17, none.with(u64::from(*number)).with(digest(operation)))
        }
        ClientEvent::Returned { result } => (18, none.with(digest(result))),
        ClientEvent::Evicted => (19, none),
        ClientEvent::Ignored(reason) => (20, none.with(*reason as u64)),
        ClientEvent::Busy => (31, none),
    }
}

impl process::Event for Event {
    fn describe(&self) -> (u8, u64) {
        let (kind, content) = match self {
            Self::Replica(event) => replica_event(event),
            Self::Client(event) => client_event(event),
        };
        (kind, content.end())
    }

    fn identity(&self) -> Option<u64> {
        match self {
            Self::Replica(event) => replica_identity(event),
            Self::Client(ClientEvent::Registered { session }) => Some(session.get()),
            Self::Client(
                ClientEvent::Invoked { .. }
                | ClientEvent::Returned { .. }
                | ClientEvent::Evicted
                | ClientEvent::Busy
                | ClientEvent::Ignored(_),
            ) => None,
        }
    }
}
