//! One machine: its kernel, the supervisor of its programs, and its share of the workload.
//!
//! - `node`: joins these parts, and takes the engine's inputs one step at a time. Start here.
//! - `provision`: gives a new kernel its host names, ports and files.
//! - `supervisor`: the init system, which starts programs and judges their exits.
//! - `lifecycle`: Docker's rules, for a machine that runs a container.
//! - `agent`: the trait through which a workload acts on this machine.
//! - `event`: what the machine reports to the trace and the checkers.
//! - `output`, `assertions`, `sanitizer`: find errors and reported violations in what programs
//!   print.
//! - `outage`: the fault that cuts a running machine off the network.

mod agent;
mod assertions;
mod event;
mod lifecycle;
mod node;
mod outage;
pub mod output;
mod provision;
pub mod reason;
pub(crate) mod sanitizer;
mod supervisor;

pub use self::agent::{Agent, ClientSettings, Counters, Machine, Work};
pub(crate) use self::assertions::is_assertion_mark;
pub(crate) use self::event::KINDS as EVENT_KINDS;
pub(crate) use self::event::aim_at_redacted;
pub use self::event::{
    DAMAGED, Event, HTTP_REQUEST, HttpRequest, JOB_STARTED, UNSYNCED, Violation, WORK_ARRIVED,
};
pub(crate) use self::node::RunContext;
pub use self::node::{Blueprint, Execution, Message, Node, NodeCommand};
pub use self::outage::RESET_BURST;
pub(crate) use self::supervisor::{CRASH_LOOP, exit_text};
pub use self::supervisor::{Exited, FACT, Goal, Purpose, StatusReport, Supervisor};
pub use protosim_linux::coarse_time;
