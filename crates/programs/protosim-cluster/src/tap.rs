//! The interface through which debugging tools record a run. `protosim-debugger` implements it.
//!
//! A command hands a `Tap` to the cluster, and the next run calls it as things happen. A boot or a
//! run may have to start again, for example after it has found a loop that spins without system
//! calls. The tap is then restarted, so that the user sees only the attempt that repeats.

use std::fmt::Debug;
use std::io::{self, Write as _};
use std::sync::Arc;

use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{Span, Time};

use crate::config::Secrets;
use crate::machine::Machine;
use crate::observer::RunEvent;
use crate::simulation::Simulation;

/// Records a boot and the run that follows it, without changing them.
///
/// It gets the same events as an [observer](crate::observer), but is not copied into forks.
/// Times start at zero with the boot, and again with the run.
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait Tap: Debug + Send {
    /// Whether the tap must see the boot. If not, the run can start from a snapshot.
    fn records_boot(&self) -> bool;

    /// Whether the kernels must trace their system calls.
    fn records_syscalls(&self) -> bool;

    /// Takes the secrets, which a tap that writes files must keep out of them.
    fn hide(&mut self, _secrets: Arc<Secrets>) {}

    /// Discards what it has recorded, because the boot starts again.
    fn restart(&mut self);

    /// The boot has ended after `duration`, and the run begins.
    fn end_boot(&mut self, duration: Span);

    /// Takes the next event of the boot or the run.
    fn observe(&mut self, now: Time, event: &RunEvent<'_>);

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

    /// Whether the tool waits for a run that stops at a given moment. Earlier runs search for that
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
