//! The failures of a background job, for the fault `fail-job`.

use serde::{Deserialize, Serialize};

/// The ways in which a job fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum JobFailure {
    /// The job raises an error before it has done its work.
    Error,
    /// The job waits until the fault ends, and then does its work.
    Hang,
    /// The job kills its process with `SIGKILL`, as if it had run out of memory.
    Kill,
}

impl JobFailure {
    /// What the job does, for reports.
    #[must_use]
    pub const fn text(self) -> &'static str {
        match self {
            Self::Error => "raises an error",
            Self::Hang => "hangs",
            Self::Kill => "kills its process",
        }
    }
}
