//! What a test leaves behind although it passes.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Begins the failure of a test that has left a thread blocked, although its calm run does not.
pub const BLOCKED_FOR_GOOD: &str = "blocked for good in";

/// The leftovers of a test's calm run. Only what another run leaves beyond them is a failure.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(deny_unknown_fields, default)]
pub struct Leftovers {
    /// The number of threads that the test has started and that are still alive. For Go, this is the
    /// number of all goroutines, including those of the runtime.
    pub threads: u32,
    /// The functions in which the leftover threads are.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub functions: BTreeSet<String>,
    /// The source files of the code under test in which a thread has panicked, or has died of an
    /// exception.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub panics: BTreeSet<String>,
}
