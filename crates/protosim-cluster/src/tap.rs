//! The interface through which debugging tools observe a run. `protosim-debugger` implements it.
//!
//! A command hands a `Tap` to the cluster, and the next run calls it as things happen. A boot or a
//! run may have to start again, for example after it has found a loop that spins without system
//! calls. The tap is then restarted, so that the user sees only the attempt that repeats.

use std::fmt::Debug;
use std::io::{self, Write as _};
use std::sync::Arc;

use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{self, Dropped, NodeIndex, NodeSet, Span, Time};
use protosim_engine::faults::{Fault, FaultId};
use protosim_kernel::{Packet, TracedCall};

use crate::machine::{Event, Machine, Message};
use crate::simulation::{Simulation, World};

/// Records a boot and the run that follows it, without changing them.
///
/// Times start at zero with the boot, and again with the run.
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait Tap: Debug + Send {
    /// Whether it must see the boot. If not, the run can start from a snapshot.
    fn records_boot(&self) -> bool;

    /// Whether the kernels must trace their system calls.
    fn records_syscalls(&self) -> bool;

    /// Discards what it has recorded, because the boot starts again.
    fn restart(&mut self);

    /// The boot has ended after `duration`, and the run begins.
    fn end_boot(&mut self, duration: Span);

    /// A machine has made these calls, in a step that began at `now`.
    fn syscalls(&mut self, now: Time, machine: &Machine, calls: &[TracedCall]);

    /// A program has logged a line.
    fn line(&mut self, now: Time, machine: &str, line: &str) {}

    /// A machine has sent a packet, which may still be lost.
    fn packet(&mut self, now: Time, from: NodeIndex, to: NodeIndex, packet: &Packet) {}

    /// A fault begins.
    fn fault(&mut self, now: Time, description: &str) {}

    /// The same as a value, with the nodes that it has hit. It has an `id` if it lasts.
    fn fault_begins(&mut self, now: Time, fault: &Fault, nodes: NodeSet, id: Option<FaultId>) {}

    /// The fault with this `id` has ended. Without an `id`, all have.
    fn faults_end(&mut self, now: Time, id: Option<FaultId>) {}

    /// A packet has arrived, unless it was `dropped`.
    fn packet_ends(
        &mut self,
        now: Time,
        packet: &engine::Packet<Message>,
        dropped: Option<Dropped>,
    ) {
    }

    /// A machine has reported an event.
    fn event(&mut self, now: Time, node: NodeIndex, event: &Event) {}

    /// A machine loses power.
    fn lose_power(&mut self, machine: &str) {}

    /// Shows the final state of a run that has booted, just before [`Self::finish`].
    fn end_run(&mut self, world: &World) {}

    /// The run or a failed boot has ended, and will not start again.
    fn finish(self: Box<Self>, machines: Vec<Machine>) {}

    /// The tool that wants to take control of the run, until [`Self::end_inspection`].
    fn inspector(&self) -> Option<Arc<dyn Inspector>> {
        None
    }

    /// The inspector is done, even if the run starts again.
    fn end_inspection(&mut self) {}
}

/// An interactive tool, such as a shell or a debugger.
pub trait Inspector {
    /// The name of the machine that it inspects.
    fn machine(&self) -> &str;

    /// Whether it waits for a run that stops at a given moment. Earlier runs search for that
    /// moment.
    fn needs_moment(&self) -> bool;

    /// Takes a run at time zero, and serves the user at `moment`. Returns `None` if the run turns
    /// out not to be [reproducible](Simulation::is_reproducible), and must start again first.
    fn inspect(&self, run: &mut Simulation, moment: Option<Time>)
    -> Option<Result<(), Diagnostic>>;
}

/// Tells the user that a debugging file could not be written. That does not change the verdict.
pub fn warn_incomplete(error: &io::Error) {
    writeln!(io::stderr(), "warning: a record of this run is incomplete: {error}").ok();
}
