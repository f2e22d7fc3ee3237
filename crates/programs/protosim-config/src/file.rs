//! `protosim.toml` as it is written.
//!
//! Serde fills these types, and the builder checks them and turns them into machines. Their doc
//! comments become the JSON Schema that editors show, and the manual's reference. `Spanned` keeps a
//! value's position for errors, `Text` is such a string, `Several` is one value or a list, and
//! `Span` is a duration.

use std::collections::BTreeMap;
use std::path::PathBuf;

use protosim_engine::engine::Span;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::checks::CheckTable;
use crate::container::Definition;
use crate::faults::FaultsTable;
use crate::mock::MockTable;
use crate::properties::PropertiesTable;
use crate::value::{OneOrMany, RestartKey, Several, Spanned, Table, Text, Word};
use crate::workload::Entry;

/// A cluster of programs, and how to test it.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(title = "protosim.toml")]
pub(crate) struct Manifest {
    /// How long your system takes to detect a failure, such as its election timeout. Fault and run
    /// lengths scale with it. Defaults to 1s.
    pub(crate) timeout: Option<Spanned<Span>>,
    /// How long the system may take to become ready or to respond while no fault is active.
    /// Defaults to 30 times `timeout`, and at least 30s.
    pub(crate) recovery: Option<Spanned<Span>>,
    /// The simulated date at boot, at midnight UTC. Your certificates must be valid on that day.
    /// Defaults to 2026-01-01.
    pub(crate) date: Option<Text>,
    /// Which faults to inject.
    #[serde(default)]
    pub(crate) faults: FaultsTable,
    /// Regular expressions that fail the run if any program logs a matching line.
    #[serde(default)]
    pub(crate) forbid: Vec<Text>,
    /// A Compose file, or a list in which later files override earlier ones. Each service becomes a
    /// machine group.
    pub(crate) compose: Several<String>,
    /// The Compose profiles to activate.
    #[serde(default)]
    pub(crate) profiles: Vec<Text>,
    /// The services to start: `postgres`, `mysql`, `mariadb`, `redis`, `valkey`, `rabbitmq`, or a URL
    /// of one. All other machines wait for them, and get `DATABASE_URL`, `REDIS_URL` or `AMQP_URL`.
    /// With `compose`, a name selects a Compose service and its dependencies, and the default is all.
    pub(crate) services: Option<Spanned<Vec<Text>>>,
    /// The files that replace `.env`, like Compose's `--env-file`.
    pub(crate) env_file: Several<String>,
    /// Variables for the Compose file. They override your environment and `.env`.
    #[serde(default)]
    pub(crate) compose_variables: BTreeMap<String, Text>,
    /// The base directory for paths in the Compose file, like Compose's `--project-directory`.
    pub(crate) project_directory: Option<Text>,
    /// Directories to search for programs before your `PATH`. A `*` selects the highest version.
    #[serde(default)]
    pub(crate) path: Vec<Text>,
    /// Additional host directories that machines can read. They already see this file's directory,
    /// the installations of their programs, and the directories in `PYTHONPATH` and `NODE_PATH`.
    #[serde(default)]
    pub(crate) visible: Vec<Text>,
    /// Your own placeholders, which `--set` can override. Given a list, each seed picks one value.
    #[serde(default)]
    pub(crate) parameters: BTreeMap<String, Spanned<OneOrMany<Word>>>,
    /// How many consecutive seeds share the same parameter values, and so one boot. Defaults to
    /// 16, and to fewer for a store that boots quickly.
    pub(crate) seeds_per_boot: Option<Spanned<u32>>,
    /// Environment variables for all programs. `PATH`, `HOME`, `LANG` and `PYTHONUNBUFFERED` are
    /// set by default.
    #[serde(default)]
    pub(crate) environment: Table,
    /// A group of identical machines. If it is named after a Compose service, it extends that
    /// service.
    #[serde(default)]
    pub(crate) machines: BTreeMap<Text, Group>,
    /// An invariant of your own, written as a command.
    #[serde(default)]
    pub(crate) checks: BTreeMap<String, CheckTable>,
    /// Turns off built-in properties, such as `no-retry-storm = false`.
    #[serde(default)]
    pub(crate) properties: PropertiesTable,
    /// The tables in `[workload]`, which their registrations parse.
    #[serde(skip)]
    pub(crate) workloads: Vec<Entry>,
    /// The files that `compose` names, directly or indirectly.
    #[serde(skip)]
    pub(crate) compose_files: Vec<PathBuf>,
}

/// A group of equal machines.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Group {
    /// A container image: a name, `oci:DIRECTORY`, `oci-archive:FILE` or `docker-archive:FILE`.
    pub(crate) image: Option<Text>,
    #[serde(skip)]
    pub(crate) container: Option<Definition>,
    /// Set for a known service: the port at which clients also reach it on `localhost`.
    #[serde(skip)]
    pub(crate) published_port: Option<u16>,
    /// The number of machines, named `NAME-0`, `NAME-1` and so on. Defaults to one, named `NAME`.
    pub(crate) count: Option<Spanned<u8>>,
    /// Additional host names.
    #[serde(default)]
    pub(crate) aliases: Vec<Text>,
    /// Marks a dependency that is not under test. It suffers outages and orderly restarts, but
    /// never loses its data.
    #[serde(default)]
    pub(crate) trusted: bool,
    /// Makes the machine a mock of an HTTP API, such as a payment provider. Use it instead of
    /// `run`.
    pub(crate) mock: Option<Spanned<MockTable>>,
    /// Groups or machines that must be ready before this one first starts.
    #[serde(default)]
    pub(crate) after: Vec<Text>,
    /// Additional environment variables.
    #[serde(default)]
    pub(crate) environment: Table,
    /// The working directory of its commands, relative to this file. Defaults to `/data`, which is on
    /// the machine's own disk.
    pub(crate) directory: Option<Text>,
    /// Files to create under `/data`, by path. Those that start with `#!` are executable.
    #[serde(default)]
    pub(crate) files: Table,
    /// Commands that run once, in order, before `run`. The files that they write are durable.
    pub(crate) setup: Several<String>,
    /// The server's command, or a list of commands that run side by side. Omit it for a one-off
    /// step that only has `setup`.
    pub(crate) run: Several<String>,
    /// The commands that replace `run` in a rolling upgrade.
    pub(crate) upgrade: Several<String>,
    /// Allows an upgraded machine to roll back to `run`.
    pub(crate) rollback: Option<Spanned<bool>>,
    /// The grace period between `SIGTERM` and `SIGKILL`. Defaults to 10s for containers, stores and
    /// the application mix, and otherwise to the length of the fault.
    pub(crate) grace: Option<Spanned<Span>>,
    /// Makes a deploy start the new processes while the old ones are still shutting down.
    pub(crate) overlap: Option<Spanned<bool>>,
    /// The readiness probe. All given conditions must hold. Without any, a machine is ready at
    /// once.
    #[serde(default)]
    pub(crate) ready: Ready,
    /// Restarts a program that exits, aborts or panics, instead of failing the run. `true` always
    /// does, like Kubernetes. With `"on-failure"`, an exit with code 0 fails the run. `"systemd"` and
    /// `"supervisord"` also give up on a crash loop, as their defaults do. Defaults to false.
    pub(crate) restart: Option<RestartKey>,
    /// Lets child processes crash without failing the run.
    #[serde(default)]
    pub(crate) children_may_crash: bool,
    /// A regular expression for the line that a machine logs when it becomes the leader. Without
    /// it, leader faults target the server that replied last.
    pub(crate) leader: Option<Text>,
    /// Like the top-level `forbid`, for this group only.
    #[serde(default)]
    pub(crate) forbid: Vec<Text>,
}

impl Group {
    /// Whether the group's machines are dependencies that are not under test.
    pub(crate) const fn is_trusted(&self) -> bool {
        self.trusted || self.mock.is_some()
    }
}

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Ready {
    /// TCP ports that must be listening.
    pub(crate) port: Option<OneOrMany<u16>>,
    /// A regular expression that must match a line that a program has logged since its last start.
    pub(crate) log: Option<Text>,
    /// A command that must succeed.
    pub(crate) command: Option<Text>,
}
