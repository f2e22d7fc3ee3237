//! The table `[workload.jobs]`: a test of background jobs.
//!
//! The loader of `protosim.toml` finds it through `REGISTRATION`.
//! `resolve` checks the keys and adds the client machines. `install` adds the
//! workload to the finished cluster. A `Scope` fills in placeholders and finds the programs of one
//! machine.

use std::sync::Arc;

use protosim_cluster::Cluster;
use protosim_cluster::config::{Background, IdleRequests, MachineConfig};
use protosim_config::{
    Builder, ClientDefaults, Clients, Registration, Result, Role, Scope, Spanned, Text, WORKERS,
    WorkloadSettings, WorkloadTable, duration, within,
};
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeIndex, Span};
use protosim_plugins::JOB_MODULES;
use schemars::JsonSchema;
use serde::Deserialize;

use super::id::JobId;
use super::ledger::{DONE, FAILED, STATE, SUBMIT};
use super::promise::{Delivery, JOB_ID, Jobs, NAME};
use super::submitter::Function;
use crate::shared::DEFAULT_WITHIN;

pub(crate) const REGISTRATION: Registration = Registration::new::<JobsTable>(NAME, Role::Requests);

/// Where machines have the module `protosim_job`.
const MODULES: &str = "/run/protosim/modules";

const DEFAULT_CLIENTS: u8 = 3;
const DEFAULT_JOBS: u32 = 12;

/// The default number of clients that call a function. Each is a copy of the application.
const DEFAULT_SUBMITTERS: u8 = 2;

/// The numbers of the jobs that follow an idle period.
const JOBS_AFTER_IDLE: std::ops::Range<u32> = 900..906;

/// The number of the job that a seed submits many times.
const REPEATED_JOB: u32 = 910;

/// Clients submit jobs, none of which may be lost, done twice or stuck.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct JobsTable {
    /// The command of a worker. Two machines run it in this file's directory, and restart it when it
    /// exits. `[machines.worker]` can change that.
    worker: Option<Text>,
    /// Submits a job: a function such as `app.py:submit` or `app.js:submit`, which gets the ID and
    /// raises an error unless the job was accepted, or a command with `{id}`, which exits with 0 if it was.
    submit: Text,
    /// A command that prints the ID of each finished job, once for each time that it was done. Without
    /// it, a job is done when a server prints a line that ends with `done ID`.
    done: Option<Text>,
    /// A command that prints the IDs of abandoned jobs, such as those in a dead-letter queue. A server
    /// can also print `abandoned ID`.
    failed: Option<Text>,
    /// A command that prints the status of job `{id}`, for failure reports.
    state: Option<Text>,
    /// The delivery guarantee for an accepted job. Defaults to `exactly-once` with `done`, and
    /// otherwise to `at-least-once`.
    expect: Option<Delivery>,
    /// Declares that the queue runs each ID only once. Clients then submit IDs again: after an unknown
    /// outcome, while the job runs, and after it is done.
    #[serde(default)]
    unique: bool,
    /// How often the queue retries a job that fails. A job that `fail-job` has struck more often need
    /// not be done. Defaults to 0.
    #[serde(default)]
    retries: u32,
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
    is_unique: bool,
    retries: u32,
    background: Background,
}

impl WorkloadTable for JobsTable {
    fn tests_application(&self) -> bool {
        true
    }

    fn worker(&self) -> Option<&Text> {
        self.worker.as_ref()
    }

    fn prepare(&self, builder: &mut Builder<'_>, _: &Clients) -> Result<()> {
        builder.common_files.extend(JOB_MODULES.map(|module| module.installed_in(MODULES)));
        // A file with this name keeps Python from caching bytecode, which a power loss could tear.
        builder.common_files.push((format!("{MODULES}/__pycache__"), String::new()));
        builder.module_directory = Some(MODULES);
        Ok(())
    }

    fn resolve(
        &self,
        builder: &mut Builder<'_>,
        clients: &Clients,
    ) -> Result<Box<dyn WorkloadSettings>> {
        let workers = match &self.workers {
            Some(words) => builder.select(words)?,
            None => builder.find(WORKERS),
        };
        let background = Background {
            workers: workers.into_iter().map(NodeIndex::new).collect(),
            within: duration(self.within.as_ref(), DEFAULT_WITHIN)?,
        };
        let has_function = Function::parse(&self.submit).is_some();
        let is_in_project = self.worker.is_some() || has_function;
        let defaults = ClientDefaults {
            count: if has_function { DEFAULT_SUBMITTERS } else { DEFAULT_CLIENTS },
            directory: is_in_project.then(|| builder.values["dir"].clone()),
            ..ClientDefaults::default()
        };
        let count = builder.add_clients(clients, &defaults, &|index, scope, client| {
            self.equip(scope, index, client)
        })?;

        let load = &mut builder.load;
        // The commands name their servers themselves.
        load.servers.clear();
        load.requesting_clients = count;
        load.background = Some(background);
        load.idle_requests = Some(self.idle_requests());
        load.idempotent_request =
            self.unique.then(|| format!("{SUBMIT} {}", JobId::of(0, REPEATED_JOB)));
        load.requests = within(self.requests.as_ref(), 1..=JobId::COUNT_MAX, DEFAULT_JOBS)?;
        load.request_timeout = duration(self.request_timeout.as_ref(), load.request_timeout)?;

        // A worker can always die between its line and its acknowledgement.
        let usual = if self.done.is_some() { Delivery::ExactlyOnce } else { Delivery::AtLeastOnce };
        Ok(Box::new(Settings {
            delivery: self.expect.unwrap_or(usual),
            is_unique: self.unique,
            retries: self.retries,
            background,
        }))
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
    fn equip(&self, scope: &Scope, index: u8, client: &mut MachineConfig) -> Result<()> {
        let function = Function::parse(&self.submit);
        if let Some(function) = &function {
            function.equip(scope, index, client)?;
        }
        let keys = [
            (SUBMIT, Some(&self.submit).filter(|_| function.is_none())),
            (DONE, self.done.as_ref()),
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
                let mut hint = format!("put `{JOB_ID}` where the ID of the job belongs");
                if key == SUBMIT {
                    hint += ", or name a function, as in `app.py:submit`";
                }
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
        let Self { delivery, is_unique, retries, background: Background { workers, within } } =
            *self;
        let config = Arc::clone(&cluster.config);
        cluster.workloads.push(Arc::new(Jobs {
            config,
            delivery,
            is_unique,
            retries,
            workers,
            within,
        }));
    }
}

#[cfg(test)]
mod tests {
    use crate::test_support::config_errors;

    #[test]
    fn mistakes_in_the_keys_have_a_location_and_a_remedy() {
        let mistakes = [
            "workload.jobs.done = 'true'",
            "workload.jobs = { submit = 'true', done = 'true' }",
            "workload.jobs = { submit = 'true {id}', done = 'true {id}' }",
        ];
        let prefix = "machines.a.run = 'sleep 9'";
        insta::assert_snapshot!(config_errors(prefix, &mistakes));
    }
}
