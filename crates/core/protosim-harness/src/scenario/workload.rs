//! The `workload` section for systems whose clients only need a number of requests and a pace.
//!
//! It is a part of the scenario file, for protocols and for real programs. The clients divide the
//! requests among themselves, and draw each from the seed. The shrinker tries fewer requests
//! through `with_requests`, and no pauses through `plainer`.

use protosim_engine::engine::Span;
use protosim_engine::scenario::source_location::Path;
use protosim_engine::scenario::validate::Validation;
use protosim_engine::sut;
use serde::{Deserialize, Serialize};

/// The section `workload`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "cli", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct Workload {
    /// The number of requests of all clients together before the faults stop.
    pub requests: u32,
    /// The longest pause of a client between an answer and its next request.
    pub think_max: Span,
}

impl Default for Workload {
    fn default() -> Self {
        Self { requests: 50, think_max: Span::from_ms(4) }
    }
}

impl sut::Workload for Workload {
    fn requests(&self) -> u32 {
        self.requests
    }

    fn with_requests(&self, count: u32) -> Self {
        Self { requests: count, ..*self }
    }

    fn validate(&self, validation: &mut Validation<'_>, path: &Path) {
        validation.wait(&path.field("think_max"), self.think_max);
    }

    fn plainer(&self) -> Vec<Self> {
        vec![Self { think_max: Span::ZERO, ..*self }]
    }
}
