//! The part of a workload that runs on one machine, and what it can do there.
//!
//! An *agent* is code of the simulator, not a simulated program. In each step, its machine shows it
//! the packets, output lines and exits of the programs, and polls it until nothing has new work. It
//! acts through `Machine`. The workload's *coordinator*, which sees the whole cluster, steers it
//! with messages. A `Job` is the kernel's handle for a started program and its children.

use std::any::Any;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use dyn_clone::DynClone;
use protosim_engine::engine::process::identity_of_text;
use protosim_engine::engine::{Mutation, Seed, Span};
use protosim_kernel::{Job, Packet, Stream};

use super::event::Event;
use super::supervisor::{Exited, Supervisor};
use crate::history::Operation;
use crate::suspicion::WarningSign;

/// A client, or whatever else a workload needs beside the programs of a machine.
///
/// Times are nanoseconds since the start of the run. Each method has a default that does nothing.
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait Agent: Any + Debug + DynClone {
    /// Does what is due. Returns whether the programs have new work.
    fn poll(&mut self, machine: &mut Machine) -> bool {
        false
    }

    /// When it must be polled again.
    fn deadline(&self) -> Option<u64> {
        None
    }

    /// In an inventory or a batch, it sets `timer` to the real time at which its present test began.
    fn time_test(&self, timer: &Cell<Option<Duration>>) {}

    /// Takes the operations that a client must request.
    fn assign(&mut self, now: u64, work: Work) {}

    /// Takes a message from a coordinator. All agents of the machine get it, and ignore the types
    /// that they do not know.
    fn on_message(&mut self, machine: &mut Machine, message: &dyn Any) {}

    /// Answers a packet that a program has sent to the `agent_host` of its machine.
    fn serve(&mut self, packet: &Packet) -> Option<Packet> {
        None
    }

    /// Whether the agent has work left.
    fn is_busy(&self) -> bool {
        self.deadline().is_some()
    }

    /// What it still waits for and why, for the report of a cluster that is stuck.
    fn problem(&self) -> Option<String> {
        None
    }

    /// Sees a packet for its machine. Returns whether it has taken it from the kernel.
    fn on_packet(&mut self, machine: &mut Machine, packet: &Packet) -> bool {
        false
    }

    /// Sees a request that has reached its machine, a mock, in encrypted packets.
    fn on_decrypted(&mut self, machine: &mut Machine, request: &str) {}

    /// Sees a packet that the kernel sends, with the fixed address of its receiver.
    fn on_sent(&mut self, now: u64, packet: &Packet) {}

    /// Sees a line of a program. Returns whether it has taken it from the log.
    ///
    /// The line is not redacted, so the agent must hide the secrets in whatever it reports.
    fn on_line(&mut self, machine: &mut Machine, job: Job, stream: Stream, line: &str) -> bool {
        false
    }

    /// Sees a line that a program has written through an assertion SDK. It is not redacted.
    fn on_assertion(&mut self, job: Job, line: &str) {}

    /// A program that an agent has started has exited.
    fn on_exit(&mut self, machine: &mut Machine, exited: &Exited) {}

    /// The boot or a run begins, with this seed.
    fn reseed(&mut self, seed: Seed) {}

    /// The programs have lost their power.
    fn lose_power(&mut self) {}
}

dyn_clone::clone_trait_object!(Agent);

/// What agents have counted in a run, by name.
pub type Counters = BTreeMap<&'static str, u64>;

/// A machine during a step.
#[derive(Debug)]
pub struct Machine {
    /// The machine's simulated Linux.
    pub kernel: protosim_kernel::Machine,
    /// Starts and stops the machine's programs.
    pub supervisor: Supervisor,
    /// Nanoseconds since the start of the run.
    pub now: u64,
    /// The monotonic clock, in nanoseconds.
    pub uptime: u64,
    /// Identifies the input of this step. The identities of the packets that it causes derive from
    /// it.
    pub cause: u64,
    /// The packets that the agent sends.
    pub outbox: Vec<Packet>,
    /// What the machine's agents have noticed in this step. Unlike an event, it does not enter the
    /// trace.
    pub warning_signs: Vec<WarningSign>,
    /// The statistics of the machine's agents.
    pub counters: Counters,
}

impl Machine {
    /// Reports an event, which enters the trace and may trigger a fault.
    pub fn emit(&mut self, event: Event) {
        self.supervisor.events.push(event);
    }

    /// Reports that the client begins its operation with this number, or a final one. `server` is
    /// the name of the machine that it asks.
    pub fn invoke(&mut self, number: Option<u32>, operation: Operation, server: Option<&str>) {
        self.cause = identity_of_text(&operation.text);
        self.emit(Event::Invoked { number, operation, server: server.map(str::to_owned) });
    }
}

/// The settings that all clients of a run share.
#[derive(Clone, Copy, Debug)]
pub struct ClientSettings {
    /// The seed of the run.
    pub seed: Seed,
    /// Clients work in rounds of this length. So their requests overlap, yet span the whole run.
    pub round: Span,
    /// The size of values in bytes, or 0.
    pub size: u32,
    /// Whether many requests are administrative commands, whatever the seed says.
    pub maintenance: bool,
    /// Whether a client waits for finished jobs to come back, whatever the seed says.
    pub linger: bool,
    /// The bug that `mutate` plants, to find out whether the test notices it.
    pub mutation: Option<Mutation>,
    /// The property of the failure that is being shrunk, if there is one. Requests that only test
    /// others may be left out.
    pub sole_property: Option<&'static str>,
    /// While a failure shrinks: the longest wait for progress after the faults.
    pub wait_max: Option<Span>,
}

/// The operations of a client from number `next` up to `until`.
#[derive(Clone, Debug, Default)]
pub struct Work {
    /// The number of the next operation.
    pub next: u32,
    /// The number after that of the last operation.
    pub until: u32,
    /// The number of the first operation that steps request.
    pub(crate) first_listed: u32,
    /// The operations that the steps of the scenario request. The client draws all others.
    pub(crate) listed: Vec<Operation>,
}

impl Work {
    /// Takes new work, but repeats no operation.
    pub fn update(&mut self, work: Self) {
        *self = Self { next: self.next.max(work.next), ..work };
    }

    /// Whether all operations have begun.
    pub const fn is_done(&self) -> bool {
        self.next >= self.until
    }

    /// The next operation, if a step requests it.
    pub fn listed(&self) -> Option<&Operation> {
        self.listed.get(self.next.checked_sub(self.first_listed)? as usize)
    }

    /// Takes the number of the next operation, unless all are done.
    pub fn take(&mut self) -> Option<u32> {
        if self.is_done() {
            return None;
        }
        let number = self.next;
        self.next += 1;
        Some(number)
    }
}
