//! One process of a suite, and how it reports its tests.

use std::sync::Arc;

use protosim_cluster::config::Program;
use serde::{Deserialize, Serialize};

/// Where the results of single tests come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reporting {
    /// From JUnit XML or the output, if those have any. Otherwise only the exit code counts.
    #[default]
    Unknown,
    /// From the output, which must name at least one test.
    Output,
    /// From a plugin in the test runner.
    Plugin,
}

/// A program that runs tests. A suite starts its launches one after the other.
#[derive(Clone, Debug)]
pub struct Launch {
    /// The command.
    pub program: Arc<Program>,
    /// Precedes the names of its tests, to tell them from those of other launches.
    pub prefix: String,
    /// How it reports them.
    pub reporting: Reporting,
}
