//! The simulated world, for any protocol.
//!
//! A [`World`] has nodes, each of which runs a [`Process`], and a queue of events in virtual time.
//! The *driver* is the code that owns a world: it runs it up to some time, injects faults, and runs
//! it again. An [`Observer`] sees everything that happens.
//!
//! Start with `process`, the interface of the simulated code, and `world`, the state.
//!
//! - `event_loop`, `queue`: what each event does, and the order of events.
//! - `control`, `breakpoint`: how the driver changes a world, and stops it at an event.
//! - `network`, `packet_overrides`, `disk`: links, faults of single packets, and disks.
//! - `time`, `clock`: the types of time, and the clocks of a node.
//! - `random`, `occurrence_counter`: random draws that do not depend on unrelated events.
//! - `node`, `nodes`, `observer`: node indices, a read-only view of all nodes, and its users.
//! - `trace`: the hash by which two runs are compared.
//! - `mutation`: deliberate bugs that measure a test.
//! - `pulse`: lets another thread notice a step that never returns.

pub mod breakpoint;
pub mod clock;
mod control;
pub mod disk;
mod event_loop;
pub mod mutation;
pub mod network;
pub mod node;
mod nodes;
pub mod observer;
pub mod occurrence_counter;
mod packet_overrides;
pub mod process;
pub(crate) mod pulse;
pub mod queue;
pub mod random;
pub mod time;
pub mod trace;
pub mod world;

pub use breakpoint::{BreakpointHit, BreakpointId, Observation, Pattern, WorldEvent};
pub use disk::{
    Corruption, CorruptionTarget, DiskContent, DiskFailureMode, DiskIncident, DiskIncidentKind,
    DiskRates, Resolution, Write, WriteFault,
};
pub use mutation::Mutation;
pub use network::{Dropped, LinkRates, Network, NetworkFaultId, Packet, PacketName, RateChange};
pub use node::{Incarnation, NodeIndex, NodeSet};
pub use nodes::Nodes;
pub use observer::Observer;
pub use packet_overrides::PacketFault;
pub use process::{
    Boot, Context, DiskError, Effect, Event, Input, Intervention, Kinds, MessageInfo, Process,
    Token, Zone,
};
pub use random::{Seed, Stream};
pub use time::{LocalTime, Span, Time, WallTime};
pub use trace::Trace;
pub use world::{Counters, NodeState, Panicked, Setup, Stop, World};
