//! The test runners and web frameworks to which a plugin has failed to attach.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A test runner or a web framework for which protosim has a plugin.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct RunnerVersion {
    /// The name of the runner, such as `Mocha`.
    pub runner: String,
    /// The version of the runner, if it is known.
    pub version: Option<String>,
}

impl RunnerVersion {
    /// A runner whose version is not known.
    #[must_use]
    pub fn named(runner: &str) -> Self {
        Self { runner: runner.to_owned(), version: None }
    }
}

impl fmt::Display for RunnerVersion {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.version {
            Some(version) => write!(formatter, "{} {version}", self.runner),
            None => formatter.write_str(&self.runner),
        }
    }
}

/// A plugin that has failed to attach, although its runner or framework was in use.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "purpose", rename_all = "kebab-case")]
pub enum UnattachedPlugin {
    /// A plugin that would have run tests one by one, and in other orders.
    Tests(RunnerVersion),
    /// A plugin that would have helped to race web requests.
    Requests(RunnerVersion),
}
