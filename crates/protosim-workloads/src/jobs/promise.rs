//! What a test expects of its jobs.
//!
//! `Jobs` is the checked form of `[workload.jobs]`, and all runs share it. Its `delivery` decides
//! whether a lost or a repeated job is a violation. A job counts as *accepted* once the user's
//! `submit` command has exited with 0.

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
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[expect(clippy::enum_variant_names, reason = "the standard terms")]
pub(super) enum Delivery {
    /// It is neither lost nor done twice.
    #[default]
    ExactlyOnce,
    /// It may be done twice.
    AtLeastOnce,
    /// It may be lost.
    AtMostOnce,
}

/// The workload. Its clients have the commands `submit` and `done`, and perhaps others.
#[derive(Debug)]
pub(super) struct Jobs {
    pub(super) config: Arc<Config>,
    pub(super) delivery: Delivery,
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

    /// Whether the test has the optional command with this key.
    pub(super) fn has_command(&self, key: &str) -> bool {
        self.config.machines.iter().any(|machine| machine.commands.contains_key(key))
    }
}
