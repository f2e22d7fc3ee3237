//! One machine: its kernel, the supervisor of its programs, and its share of the workload.

mod agent;
mod assertions;
mod event;
mod lifecycle;
mod node;
mod outage;
pub mod output;
mod provision;
mod supervisor;

pub use self::agent::{Agent, ClientSettings, Counters, Machine, Work};
pub(crate) use self::assertions::is_assertion_mark;
pub(crate) use self::event::KINDS as EVENT_KINDS;
pub use self::event::{Event, UNSYNCED, Violation, WORK_ARRIVED};
pub(crate) use self::node::RunContext;
pub use self::node::{Blueprint, Execution, Message, Node, NodeCommand};
pub(crate) use self::supervisor::exit_text;
pub use self::supervisor::{Exited, FACT, Goal, Purpose, StatusReport, Supervisor};
