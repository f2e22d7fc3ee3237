//! Names the code that makes certain syscalls.

use std::collections::BTreeMap;

use protosim_cluster::Simulation;
use protosim_engine::engine::{NodeIndex, Span};
use protosim_engine::run::Part;
use protosim_kernel::CallStack;
use protosim_kernel::platform::Frame;

/// A loop without a backoff makes several rounds in this time, even while it is slowed down.
const SAMPLE_TIME: Span = Span::from_ms(60);
const SAMPLE_CALLS: usize = 12;

/// The most frames that a report shows.
const FRAMES_MAX: usize = 5;

/// The next few syscalls of a machine that is in a loop.
pub(crate) fn sample(
    simulation: &mut Simulation,
    node: NodeIndex,
    names: Option<&'static [&'static str]>,
) -> Vec<CallStack> {
    let mut branch = simulation.branch();
    let Some(kernel) = branch.kernel(node) else { return Vec::new() };
    kernel.record_call_stacks(names, SAMPLE_CALLS);
    if let Err(reason) = branch.run_for(SAMPLE_TIME) {
        tracing::debug!(?reason, "the sample of call stacks is incomplete");
    }
    branch.kernel(node).map(protosim_kernel::Machine::take_call_stacks).unwrap_or_default()
}

/// A syscall, and the frames above it that do not belong to a language runtime.
#[derive(Clone, Debug)]
pub(crate) struct CallSite {
    pub(crate) syscall: &'static str,
    /// Innermost first. Empty for JIT-compiled code.
    pub(crate) frames: Vec<Frame>,
}

impl CallSite {
    /// The site that has made most of these calls.
    pub(crate) fn most_frequent<'a>(
        calls: impl IntoIterator<Item = &'a CallStack>,
    ) -> Option<Self> {
        let mut counts = BTreeMap::new();
        for call in calls {
            let site = Self { syscall: call.name, frames: protosim_hangs::callers(call) };
            let (count, _) = counts.entry(site.part("").to_string()).or_insert((0, site));
            *count += 1;
        }
        counts.into_values().max_by_key(|(count, _)| *count).map(|(_, site)| site)
    }

    /// Completes the `opening` of a sentence with the syscall and its stack trace.
    pub(crate) fn part(&self, opening: &str) -> Part {
        if self.frames.is_empty() {
            return Part::prose(format!("{opening} `{}`.", self.syscall));
        }
        let title = format!("{opening} `{}`, called from:", self.syscall);
        Part::Stack { title, frames: innermost(&self.frames) }
    }
}

/// The frames that a report shows.
pub(crate) fn innermost(frames: &[Frame]) -> Vec<String> {
    frames.iter().take(FRAMES_MAX).map(Frame::to_string).collect()
}
