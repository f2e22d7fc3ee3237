//! What a test expects of its jobs.

use std::sync::Arc;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::config::Config;

/// How often a job that was accepted must be done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[expect(clippy::enum_variant_names, reason = "the standard terms")]
pub enum Delivery {
    /// It is neither lost nor done twice.
    #[default]
    ExactlyOnce,
    /// It may be done twice.
    AtLeastOnce,
    /// It may be lost.
    AtMostOnce,
}

/// The workload and the oracle of jobs. Its commands are the scripts `submit` and `done` of the
/// clients, and `failed` and `state` if they have them.
#[derive(Debug)]
pub struct Jobs {
    /// The cluster.
    pub config: Arc<Config>,
    /// How often each job must be done.
    pub delivery: Delivery,
}
