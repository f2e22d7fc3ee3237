//! `protosim.toml` as it is written. `docs/programs-guide.md` describes each key.
//!
//! Serde fills these types, and the builder checks them and turns them into machines. Their doc
//! comments become the JSON Schema that editors show. `Spanned` keeps a value's place in the file
//! for errors, `Text` is such a string, `Several` is one value or a list, and `Span` is a duration.

use std::collections::BTreeMap;
use std::path::PathBuf;

use protosim_engine::engine::Span;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::checks::CheckTable;
use crate::container::Definition;
use crate::faults::FaultsTable;
use crate::mock::MockTable;
use crate::value::{OneOrMany, Several, Spanned, Table, Text, Word};
use crate::workload::Entry;

/// A cluster of programs, and how to test it.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(title = "protosim.toml")]
pub(crate) struct Manifest {
    /// How long the system takes to notice a failure. The lengths of faults and runs scale with it.
    pub(crate) timeout: Option<Spanned<Span>>,
    /// How long the system may take to become ready or to answer, without faults.
    pub(crate) recovery: Option<Spanned<Span>>,
    /// The day on which the cluster boots, at midnight UTC. Defaults to "2026-01-01".
    pub(crate) date: Option<Text>,
    /// The faults that seeds inject.
    #[serde(default)]
    pub(crate) faults: FaultsTable,
    /// Regular expressions that no program may log.
    #[serde(default)]
    pub(crate) forbid: Vec<Text>,
    /// A Compose file, or several that override the first. Each service becomes a machine group.
    pub(crate) compose: Several<String>,
    /// The profiles of that file to activate.
    #[serde(default)]
    pub(crate) profiles: Vec<Text>,
    /// The services to start, with their dependencies and those of the suite. The default is all.
    pub(crate) services: Option<Spanned<Vec<String>>>,
    /// The files that replace `.env`, like Compose's `--env-file`.
    pub(crate) env_file: Several<String>,
    /// Variables for the Compose file. They override your environment and `.env`.
    #[serde(default)]
    pub(crate) compose_variables: BTreeMap<String, Text>,
    /// Where the paths in the Compose file start, like Compose's `--project-directory`.
    pub(crate) project_directory: Option<Text>,
    /// Directories of programs, which are searched first. One `*` selects the highest version.
    #[serde(default)]
    pub(crate) path: Vec<Text>,
    /// Additional host directories that machines can read.
    #[serde(default)]
    pub(crate) visible: Vec<Text>,
    /// Values for placeholders such as `{name}`. Each seed picks one value of a list.
    #[serde(default)]
    pub(crate) parameters: BTreeMap<String, Spanned<OneOrMany<Word>>>,
    /// How many consecutive seeds share the values of the parameters.
    pub(crate) seeds_per_boot: Option<Spanned<u32>>,
    /// Environment variables of all programs.
    #[serde(default)]
    pub(crate) environment: Table,
    /// The machine groups, by their names. The table of a Compose service adds to it.
    #[serde(default)]
    pub(crate) machines: BTreeMap<Text, Group>,
    /// Invariants as commands, by their names.
    #[serde(default)]
    pub(crate) checks: BTreeMap<String, CheckTable>,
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
#[expect(clippy::struct_excessive_bools, reason = "these are keys of the file")]
pub(crate) struct Group {
    /// A container image: a name, `oci:DIRECTORY`, `oci-archive:FILE` or `docker-archive:FILE`.
    pub(crate) image: Option<Text>,
    #[serde(skip)]
    pub(crate) container: Option<Definition>,
    /// The number of machines, which are then called `NAME-0`, `NAME-1` and so on.
    pub(crate) count: Option<Spanned<u8>>,
    /// Other host names of the machine.
    #[serde(default)]
    pub(crate) aliases: Vec<Text>,
    /// Whether it is a dependency that goes away and comes back, but always keeps its data.
    #[serde(default)]
    pub(crate) trusted: bool,
    /// Replaces `run` by a mock of an HTTP API, such as that of a payment provider.
    pub(crate) mock: Option<Spanned<MockTable>>,
    /// Groups or machines that must be ready before it first starts.
    #[serde(default)]
    pub(crate) after: Vec<Text>,
    /// Additional environment variables of its programs.
    #[serde(default)]
    pub(crate) environment: Table,
    /// Paths below `/data`, and their contents.
    #[serde(default)]
    pub(crate) files: Table,
    /// Commands that run once, in order, before `run`. Their files are durable.
    pub(crate) setup: Several<String>,
    /// The command of the server, or several that run together. A one-shot step has only `setup`.
    pub(crate) run: Several<String>,
    /// The commands that replace `run` in a rolling upgrade.
    pub(crate) upgrade: Several<String>,
    /// Whether machines may return from `upgrade` to `run`.
    pub(crate) rollback: Option<Spanned<bool>>,
    /// How long the programs have between `SIGTERM` and `SIGKILL`.
    pub(crate) grace: Option<Spanned<Span>>,
    /// Whether a deploy starts the new programs while the old ones still finish their work.
    pub(crate) overlap: Option<Spanned<bool>>,
    /// Whether restarts may resume a saved process. It sees an earlier time until it first uses the
    /// network or waits.
    #[serde(default)]
    pub(crate) warm_start: bool,
    /// How to know that the machine is ready. All conditions must hold.
    #[serde(default)]
    pub(crate) ready: Ready,
    /// Whether a program may exit, abort or panic. It starts again after `timeout`.
    #[serde(default)]
    pub(crate) restart: bool,
    /// Whether the crash of a child process is left to its parent, instead of failing the run.
    #[serde(default)]
    pub(crate) children_may_crash: bool,
    /// A regular expression that a machine logs when it becomes the leader.
    pub(crate) leader: Option<Text>,
    /// Additional regular expressions that its programs must not log.
    #[serde(default)]
    pub(crate) forbid: Vec<Text>,
}

impl Group {
    /// Whether its machines are dependencies that are not under test.
    pub(crate) const fn is_trusted(&self) -> bool {
        self.trusted || self.mock.is_some()
    }
}

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Ready {
    /// TCP ports on which something listens.
    pub(crate) port: Option<OneOrMany<u16>>,
    /// A regular expression that a program has logged since its start.
    pub(crate) log: Option<Text>,
    /// A command that succeeds.
    pub(crate) command: Option<Text>,
}
