//! One machine: its kernel, the supervisor of its programs, and its share of the workload.

mod agent;
mod assertions;
mod control;
mod event;
mod junit;
mod lifecycle;
mod node;
mod outage;
pub(crate) mod output;
mod provision;
mod supervisor;

pub use self::agent::{Agent, ClientSettings, CommandList, Counters, Machine, Work};
pub(crate) use self::control::CONTROL_NAME;
pub use self::event::{Event, Violation};
pub(crate) use self::event::{KINDS as EVENT_KINDS, UNSYNCED};
pub(crate) use self::junit::TestStatus;
pub(crate) use self::node::Surroundings;
pub use self::node::{Blueprint, Execution, Message, Node, Order};
pub(crate) use self::supervisor::Purpose;
pub use self::supervisor::{FACT, Goal};
