//! What a test expects of its jobs.
//!
//! `Jobs` is the checked form of `[workload.jobs]`, and all runs share it. Its `delivery` decides
//! whether a lost or a repeated job is a violation. A job counts as *accepted* once the user's
//! `submit` has succeeded.

use std::sync::Arc;

use protosim_cluster::config::Config;
use protosim_engine::engine::{NodeSet, Span};
use schemars::JsonSchema;
use serde::Deserialize;

/// The name of this workload.
pub(super) const NAME: &str = "jobs";

/// In the arguments of a command, this stands for the ID of the job.
pub(super) const JOB_ID: &str = "{id}";

/// How often a job that was accepted must be done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[expect(clippy::enum_variant_names, reason = "the standard terms")]
pub(super) enum Delivery {
    /// The job is neither lost nor done twice.
    ExactlyOnce,
    /// The job may be done twice after a fault, an error or a long run.
    AtLeastOnce,
    /// The job may be lost after a fault or an error.
    AtMostOnce,
}

/// The workload. Its clients have the user's commands, under the names of their keys.
#[derive(Debug)]
pub(super) struct Jobs {
    pub(super) config: Arc<Config>,
    pub(super) delivery: Delivery,
    /// Whether a job must run only once, however often its ID is submitted.
    pub(super) is_unique: bool,
    /// How often the queue retries a job that fails.
    pub(super) retries: u32,
    /// The servers that must each be able to do a job alone.
    pub(super) workers: NodeSet,
    /// How long jobs may take without faults.
    pub(super) within: Span,
}

impl Jobs {
    /// How long this many jobs may take. The user chose `within` for at most `requests` jobs, but a
    /// run that looks for leaks submits more, and may leave a longer backlog.
    pub(super) fn time_for(&self, job_count: u64) -> Span {
        self.within.times((job_count / u64::from(self.config.load.requests)).max(1))
    }

    /// Whether the test has a command with this key.
    pub(super) fn has_command(&self, key: &str) -> bool {
        self.config.machines.iter().any(|machine| machine.commands.contains_key(key))
    }
}
