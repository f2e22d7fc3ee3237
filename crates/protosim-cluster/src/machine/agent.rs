//! The part of a workload that runs on one machine, and what it can do there.

use std::collections::BTreeMap;
use std::fmt::Debug;

use dyn_clone::DynClone;
use protosim_engine::engine::process::identity_of_text;
use protosim_engine::engine::{Mutation, Seed, Span, Time};
use protosim_kernel::{Job, Packet, Stream};

use super::event::Event;
use super::supervisor::Supervisor;
use crate::history::{Entry, Operation};

/// A client, or whatever else a workload needs beside the programs of a machine.
///
/// Times are nanoseconds since the start of the run. Each method has a default that does nothing.
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait Agent: Debug + DynClone {
    /// Does what is due. Returns whether the programs have new work.
    fn poll(&mut self, machine: &mut Machine) -> bool {
        false
    }

    /// When it must be polled again.
    fn deadline(&self) -> Option<u64> {
        None
    }

    /// Takes the operations that a client must request.
    fn assign(&mut self, now: u64, work: Work) {}

    /// Takes commands that a client must send now.
    fn send(&mut self, now: u64, list: CommandList) {}

    /// The faults have stopped: a client makes the requests that show a recovery after `entries`.
    fn conclude(&mut self, now: u64, entries: &[Entry]) {}

    /// Whether it has work left.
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

    /// Sees a packet that the kernel sends.
    fn on_sent(&mut self, now: u64, packet: &Packet) {}

    /// Sees a line of a program. Returns whether it has taken it from the log.
    fn on_line(&mut self, machine: &mut Machine, job: Job, stream: Stream, line: &str) -> bool {
        false
    }

    /// A script that it has started has ended.
    fn on_script(&mut self, machine: &mut Machine, is_success: bool) {}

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
    pub(crate) kernel: protosim_kernel::Machine,
    pub(crate) supervisor: Supervisor,
    /// Nanoseconds since the start of the run.
    pub(crate) now: u64,
    /// The monotonic clock, in nanoseconds.
    pub(crate) uptime: u64,
    /// A name for the input of this step. The packets that it causes are named after it.
    pub(crate) cause: u64,
    /// The packets that the agent sends.
    pub(crate) outbox: Vec<Packet>,
    pub(crate) counters: Counters,
}

impl Machine {
    pub(crate) fn emit(&mut self, event: Event) {
        self.supervisor.events.push(event);
    }

    /// Reports that the client begins its operation with this number, or a final one. `server` is
    /// the name of the machine that it asks.
    pub(crate) fn invoke(
        &mut self,
        number: Option<u32>,
        operation: Operation,
        server: Option<&str>,
    ) {
        self.cause = identity_of_text(&operation.text);
        self.emit(Event::Invoked { number, operation, server: server.map(str::to_owned) });
    }
}

/// The settings that all clients of a run share.
#[derive(Clone, Copy, Debug)]
pub struct ClientSettings {
    /// The seed of the run.
    pub seed: Seed,
    /// Clients work in rounds of this length. So their requests meet, and yet last for the run.
    pub round: Span,
    /// The size of values in bytes, or 0.
    pub size: u32,
    /// Whether many requests are commands of operators, whatever the seed says.
    pub maintenance: bool,
    /// The mistake that the cluster makes on purpose.
    pub mutation: Option<Mutation>,
}

/// Commands for a store. The client answers with [`Event::Responded`].
#[derive(Clone, Debug)]
pub struct CommandList {
    pub(crate) server: u8,
    /// The planned time of their batch. `None` if they are those of a dump.
    pub(crate) batch: Option<Time>,
    pub(crate) commands: Vec<String>,
}

/// The operations of a client from number `next` up to `until`.
#[derive(Clone, Debug, Default)]
pub struct Work {
    pub(crate) next: u32,
    pub(crate) until: u32,
    /// The number of the first operation that steps request, and these operations.
    pub(crate) listed: (u32, Vec<Operation>),
}

impl Work {
    /// Takes new work, but repeats no operation.
    pub(crate) fn update(&mut self, work: Self) {
        *self = Self { next: self.next.max(work.next), ..work };
    }

    pub(crate) const fn is_done(&self) -> bool {
        self.next >= self.until
    }

    /// The next operation, if a step requests it.
    pub(crate) fn listed(&self) -> Option<&Operation> {
        let (first, operations) = &self.listed;
        operations.get(self.next.checked_sub(*first)? as usize)
    }

    /// Takes the number of the next operation, unless all are done.
    pub(crate) fn take(&mut self) -> Option<u32> {
        let number = Some(self.next).filter(|_| !self.is_done())?;
        self.next += 1;
        Some(number)
    }
}
