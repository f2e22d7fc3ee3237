//! The table `[workload.jobs]`: a test of background jobs, through commands that submit and list
//! them.
//!
//! The loader of `protosim.toml` finds it through `REGISTRATION`, which also has the advice for an
//! outdated key. `resolve` checks the keys and adds the client machines. `install` adds the
//! workload to the finished cluster. A `Scope` fills in placeholders and finds the programs of one
//! machine.

use std::sync::Arc;

use protosim_cluster::Cluster;
use protosim_cluster::config::{Background, IdleRequests, MachineConfig};
use protosim_config::{
    Builder, ClientDefaults, Clients, Registration, Result, Role, Scope, Spanned, Text,
    WorkloadSettings, WorkloadTable, duration, within,
};
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeIndex, Span};
use schemars::JsonSchema;
use serde::Deserialize;

use super::id::JobId;
use super::ledger::{DONE, FAILED, STATE, SUBMIT};
use super::promise::{Delivery, JOB_ID, Jobs, NAME};
use crate::shared::DEFAULT_WITHIN;

pub(crate) const REGISTRATION: Registration = Registration::new::<JobsTable>(NAME, Role::Requests);

const DEFAULT_WORKERS: &str = "worker";
const DEFAULT_CLIENTS: u8 = 3;
const DEFAULT_JOBS: u32 = 12;

/// The numbers of the jobs that follow an idle period.
const JOBS_AFTER_IDLE: std::ops::Range<u32> = 900..906;

/// Clients submit jobs, none of which may be lost, done twice or stuck.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct JobsTable {
    /// A command that submits the job `{id}`. It exits with 0 if the job was accepted.
    submit: Text,
    /// A command that prints the ID of each finished job, once for each time that it was done.
    done: Text,
    /// A command that prints the IDs of abandoned jobs, such as those in a dead-letter queue.
    failed: Option<Text>,
    /// A command that prints the status of job `{id}`, for failure reports.
    state: Option<Text>,
    /// The delivery guarantee for an accepted job. Defaults to `exactly-once`.
    #[serde(default)]
    expect: Delivery,
    /// How long jobs may take after the faults have stopped. Defaults to 5m.
    within: Option<Spanned<Span>>,
    /// The groups or machines that must each be able to do a job alone. Defaults to `worker`.
    workers: Option<Vec<Text>>,
    /// The maximum number of jobs in an ordinary run. Defaults to 12.
    requests: Option<Spanned<u32>>,
    /// How long each of these commands may run before it is killed. Defaults to 10 times `timeout`.
    request_timeout: Option<Spanned<Span>>,
}

struct Settings {
    delivery: Delivery,
    background: Background,
}

impl WorkloadTable for JobsTable {
    fn tests_application(&self) -> bool {
        true
    }

    fn resolve(
        &self,
        builder: &mut Builder<'_>,
        clients: &Clients,
    ) -> Result<Box<dyn WorkloadSettings>> {
        let workers = match &self.workers {
            Some(words) => builder.select(words)?,
            None => builder.find(DEFAULT_WORKERS),
        };
        let background = Background {
            workers: workers.into_iter().map(NodeIndex::new).collect(),
            within: duration(self.within.as_ref(), DEFAULT_WITHIN)?,
        };
        let defaults = ClientDefaults { count: DEFAULT_CLIENTS, ..ClientDefaults::default() };
        let count = builder
            .add_clients(clients, &defaults, &|_, scope, client| self.equip(scope, client))?;

        let load = &mut builder.load;
        // The commands name their servers themselves.
        load.servers.clear();
        load.requesting_clients = count;
        load.background = Some(background);
        load.idle_requests = Some(self.idle_requests());
        load.requests = within(self.requests.as_ref(), 1..=JobId::COUNT_MAX, DEFAULT_JOBS)?;
        load.request_timeout = duration(self.request_timeout.as_ref(), load.request_timeout)?;
        Ok(Box::new(Settings { delivery: self.expect, background }))
    }
}

impl JobsTable {
    fn idle_requests(&self) -> IdleRequests {
        let mut before = vec![DONE.to_owned()];
        if self.failed.is_some() {
            before.push(FAILED.to_owned());
        }
        let jobs = JOBS_AFTER_IDLE.map(|number| JobId::of(0, number));
        IdleRequests { before, after: jobs.map(|job| format!("{SUBMIT} {job}")).collect() }
    }

    /// Gives a client its commands, under the names of their keys.
    fn equip(&self, scope: &Scope, client: &mut MachineConfig) -> Result<()> {
        let keys = [
            (SUBMIT, Some(&self.submit)),
            (DONE, Some(&self.done)),
            (FAILED, self.failed.as_ref()),
            (STATE, self.state.as_ref()),
        ];
        for (key, text) in keys {
            let Some(text) = text else { continue };
            let program = if matches!(key, DONE | FAILED) {
                scope.program(text)?
            } else if text.get_ref().contains(JOB_ID) {
                // The placeholder stays, and the client fills it in for each job.
                scope.with("id", JOB_ID).program(text)?
            } else {
                let hint = format!("put `{JOB_ID}` where the ID of the job belongs");
                return text.refuse(
                    Diagnostic::new(format!("`{key}` does not contain the job ID")).hint(hint),
                );
            };
            client.commands.insert(key.to_owned(), program);
        }
        Ok(())
    }
}

impl WorkloadSettings for Settings {
    fn install(self: Box<Self>, cluster: &mut Cluster) {
        let Background { workers, within } = self.background;
        let config = Arc::clone(&cluster.config);
        cluster.workloads.push(Arc::new(Jobs { config, delivery: self.delivery, workers, within }));
    }
}
