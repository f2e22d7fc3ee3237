//! The parts of an explanation: events with their consequences, and a run without one of them.
//!
//! Each [`Cause`] is one line under "What led here" or "Likely cause" in a report.

use protosim_engine::engine::{NodeIndex, Time};
use protosim_engine::format;

use crate::report::color::Tone;

/// An event of a run, with its consequences.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// When the event happened.
    pub at: Time,
    /// The node to which the event happened. A fault of the network has none.
    pub node: Option<NodeIndex>,
    /// A fault, a request, or the input of a server, such as `r1 ← r0 Prepare op3`.
    pub what: String,
    /// How a terminal highlights the event.
    pub tone: Tone,
    /// What the server did then, such as `commit 2→3` and `sends PrepareOk op3 to r0`.
    pub effects: Vec<String>,
}

/// A run that lacks one fault of the failing run, and passes.
#[derive(Clone, Debug)]
pub struct Passing {
    /// The name of the fault for `replay --without`.
    pub part: String,
    /// The fault.
    pub without: Cause,
    /// If the failing run is stuck, the first events that only the passing run has.
    pub instead: Vec<Cause>,
}

impl Cause {
    /// The event and its effects, without the time.
    #[must_use]
    pub fn text(&self) -> String {
        if self.effects.is_empty() {
            return self.what.clone();
        }
        format!("{}: {}", self.what, self.effects.join("; "))
    }

    /// The time, the event and its effects.
    #[must_use]
    pub fn sentence(&self) -> String {
        format!("{}  {}", format::time(self.at), self.text())
    }
}

impl Passing {
    /// Says how this run differs from the failing one.
    #[must_use]
    pub fn sentence(&self) -> String {
        let Cause { at, what, .. } = &self.without;
        format!("The run passes without `{what}` at {}.", format::time(*at))
    }
}
