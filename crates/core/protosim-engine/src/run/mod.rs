//! The parts of every run: a verdict, coverage, and listeners that watch it.
//!
//! A system's runner builds a world with [`setup`] and [`prepare()`], takes a [`Driver`] through its
//! phases, and returns an [`Outcome`]. The system's [`Monitor`] checks every run. A [`Listener`]
//! joins only when a report needs the details.
//!
//! The modules, in the order in which a run uses them:
//!
//! - `controls`, `prepare`: the settings outside a scenario, and a new world for it.
//! - `driver`, `driven`: the execution of the scenario's steps, and what that needs of a system.
//! - `healing`: the servers that are healed when the faults stop, and the outages of the others.
//! - `watch`, `listener`, `event`, `history`: pass what happens on to reports.
//! - `abstract_states`: the listener by which a guided search sees what is new in a run.
//! - `panics`, `flood`, `watchdog`: catch code that panics, multiplies its work, or never returns.
//! - `cancellation`: ends runs at a time limit.
//! - `outcome`, `finding`, `coverage`, `programs`: the result, with its violations, the situations
//!   that it reached, and the details of real programs. `name` interns their names.
//! - `reservations`: what did not vary in a run, and what it has excused.
//! - `description`: the headline and the evidence of a finding.

mod abstract_states;
mod cancellation;
mod controls;
mod costs;
mod coverage;
mod description;
mod driven;
mod driver;
mod effects;
mod event;
mod finding;
mod flood;
mod healing;
pub mod history;
mod host_changes;
mod listener;
mod name;
mod outcome;
mod pairs;
pub mod panics;
mod prepare;
mod programs;
mod reservations;
mod symptoms;
mod watch;
pub mod watchdog;

pub use abstract_states::{AbstractStates, StateId, Visit, Visits};
pub use cancellation::{CancelGuard, Cancellation, Runs, Suspicion};
pub use controls::Controls;
pub use costs::{Cost, Costs, Purpose};
pub use coverage::{Coverage, ERROR, NOT_SIMULATED};
pub use description::{
    CellChange, Description, DifferingRow, Labeled, ListItem, Part, RowChange, SideStep, StepRole,
    TimedLine, TimedOperation,
};
pub use driven::{Driven, Monitor, Totals, Watched, Work};
pub use driver::{Driver, Ended, Progress, QUIET_TIMEOUTS};
pub use effects::{Effects, ExperimentCounts, Hits, LapProgress};
pub use event::{ClientEvent, Relevance};
pub use finding::{Finding, FindingKind, STEP};
pub use healing::{CoreDraw, Healing, Outage};
pub use host_changes::HostChanges;
pub(crate) use listener::downcast;
pub use listener::{EventView, Listener, MessageView, NodeView, Notice, PacketView, Stimulus};
pub use name::{Name, intern};
pub use outcome::{FaultCounts, Outcome, Unfired, Verdict};
pub use pairs::{PairReason, PairResult, RequestPair, RouteProgress};
pub use prepare::{prepare, setup};
pub use programs::{
    LostWrite, MachineFile, ProgramDetails, PropertyResult, PropertyStatus, RequestCounts,
    RunningProgram,
};
pub use reservations::{Excuse, Reservations, Unvaried};
pub use symptoms::Symptoms;
pub use watch::{RunObserver, Watch};
