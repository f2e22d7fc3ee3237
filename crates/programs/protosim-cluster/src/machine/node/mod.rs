//! A machine as a node of the simulation engine.
//!
//! A [`Node`] wraps the kernel, the supervisor (init system) and the agents (workload code) of one
//! machine, and translates between them and the engine's packets, events and clocks. This file has
//! the state. Uptimes are nanoseconds on the machine's monotonic clock.
//!
//! - `step`: the entry point, which the engine calls with each input.
//! - `command`, `network`: handle the simulation's commands, and packets in both directions.
//! - `bridge`: attaches a container to its Compose networks, and translates its addresses.
//! - `kernel_events`: dispatches what the programs have done.
//! - `mock`, `idle`: the faults of HTTP replies; skipped time and dropped connections.
//! - `context`: the state that all machines of a run share.

mod bridge;
mod command;
mod context;
mod idle;
mod job;
mod kernel_events;
mod mock;
mod network;
mod step;
mod volumes;

use std::any::Any;
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::random::Keyed;
use protosim_engine::engine::{LocalTime, NodeIndex, Seed, Span};
use protosim_kernel::{self as kernel, Packet};

pub use self::command::{Execution, NodeCommand};
pub(crate) use self::context::RunContext;
pub use self::network::Message;
use crate::config::MachineConfig;
use crate::dns::Queries;
use crate::machine::agent::{Agent, Counters, Machine};
use crate::machine::outage::Outages;
use crate::machine::sanitizer;
use crate::machine::supervisor::{Purpose, Supervisor};

/// The nodes that have not booted yet. Each is taken out when the engine boots it.
#[derive(Debug)]
pub struct Blueprint {
    pub(crate) nodes: RefCell<Vec<Option<Node>>>,
}

/// A machine in the world of the engine.
#[derive(Debug)]
pub struct Node {
    pub(crate) machine: Machine,
    /// At most one for each workload.
    pub(crate) agents: Vec<Box<dyn Agent>>,
    pub(crate) run_context: Rc<RunContext>,
    /// The machine's packets that were under way at the end of the boot. The run sends them again.
    pub(crate) in_flight: Vec<(NodeIndex, Message)>,
    /// The system calls that no observer has taken yet.
    pub(crate) syscalls: RefCell<Vec<String>>,
    /// Set if the last step has ended early, so that a fault can strike at a file operation or a
    /// code location. It describes that moment.
    pub(crate) crash_point: Option<String>,
    /// Whether the last step has sent data to a client.
    pub(crate) has_replied: bool,
    /// How often the machine has received [`NodeCommand::Exec`].
    pub executions: u32,
    /// The result of the last one.
    pub execution: Execution,
    /// The job of the last one. An earlier one may still run, and must not supply the result.
    exec_job: Option<kernel::Job>,
    /// What the user's terminal has shown, until it is taken.
    pub(crate) screen: RefCell<Vec<u8>>,
    /// The number of the latest change of a file that `Event::Unsynced` has reported.
    unsynced: u64,
    outages: Outages,
    /// Both directions of each connection that was dropped for being idle.
    dropped_streams: BTreeMap<(u32, u32), idle::Dropped>,
    /// The skipped time that the machine's monotonic clock has followed.
    skipped: Span,
    catch_up_budget: idle::CatchUpBudget,
    /// Only a mock has one.
    pending_request: Option<mock::PendingRequest>,
    pub(crate) sanitizer_reports: sanitizer::Reports,
    /// The machine's DNS lookups that wait for an answer.
    queries: Queries,
    /// Packets for the machine's own kernel that bypass the network, each with the uptime at which
    /// it is due: ICMP errors, and the responses of agents.
    local_replies: VecDeque<(u64, Packet)>,
    /// The node's clock at the start of the run.
    began: LocalTime,
    /// The node's clock at the last boot.
    booted_at: LocalTime,
    /// The machine's monotonic clock at that moment, plus the time that was skipped since.
    uptime_at_boot: u64,
    /// Derives the identity of a packet from its cause.
    packet_identities: Keyed,
}

impl Node {
    pub(crate) fn new(
        run_context: &Rc<RunContext>,
        node: NodeIndex,
        config: &Arc<MachineConfig>,
        seed: Seed,
    ) -> Result<Self, Diagnostic> {
        let machine = Machine {
            kernel: run_context.kernel(node, config, seed)?,
            supervisor: Supervisor::new(Arc::clone(config), &run_context.config),
            now: 0,
            uptime: 0,
            cause: 0,
            outbox: Vec::new(),
            warning_signs: Vec::new(),
            counters: Counters::new(),
        };
        Ok(Self {
            machine,
            agents: Vec::new(),
            run_context: Rc::clone(run_context),
            in_flight: Vec::new(),
            syscalls: RefCell::default(),
            crash_point: None,
            has_replied: false,
            executions: 0,
            exec_job: None,
            execution: Execution::default(),
            screen: RefCell::default(),
            unsynced: 0,
            sanitizer_reports: sanitizer::Reports::default(),
            outages: Outages::default(),
            dropped_streams: BTreeMap::new(),
            skipped: Span::ZERO,
            catch_up_budget: idle::CatchUpBudget::default(),
            pending_request: None,
            queries: Queries::default(),
            local_replies: VecDeque::new(),
            began: LocalTime::ZERO,
            booted_at: LocalTime::ZERO,
            uptime_at_boot: 0,
            packet_identities: Keyed::new(Seed::new(0), "packet"),
        })
    }

    /// An independent copy for another world.
    pub(crate) fn fork(&mut self, run_context: &Rc<RunContext>) -> Self {
        let machine = Machine {
            kernel: self.machine.kernel.fork(),
            supervisor: self.machine.supervisor.clone(),
            outbox: self.machine.outbox.clone(),
            warning_signs: Vec::new(),
            counters: self.machine.counters.clone(),
            ..self.machine
        };
        Self {
            machine,
            agents: self.agents.clone(),
            run_context: Rc::clone(run_context),
            in_flight: self.in_flight.clone(),
            syscalls: RefCell::default(),
            crash_point: self.crash_point.clone(),
            has_replied: self.has_replied,
            execution: self.execution.clone(),
            screen: RefCell::default(),
            sanitizer_reports: self.sanitizer_reports.clone(),
            outages: self.outages.clone(),
            dropped_streams: self.dropped_streams.clone(),
            queries: self.queries.clone(),
            local_replies: self.local_replies.clone(),
            ..*self
        }
    }

    /// The agent of type `A`, if the machine has one.
    pub fn agent<A: Agent>(&self) -> Option<&A> {
        self.agents.iter().find_map(|agent| <dyn Any>::downcast_ref(&**agent))
    }

    /// The machine's simulated Linux.
    pub const fn kernel(&self) -> &kernel::Machine {
        &self.machine.kernel
    }

    /// Whether an outage is cutting the machine off.
    #[must_use]
    pub const fn has_outage(&self) -> bool {
        self.outages.is_on()
    }

    /// The supervisor of its programs.
    pub const fn supervisor(&self) -> &Supervisor {
        &self.machine.supervisor
    }

    /// Whether the client has work left.
    pub fn is_busy(&self) -> bool {
        self.agents.iter().any(|agent| agent.is_busy())
            || self.supervisor().job(Purpose::Main).is_some()
    }
}
