//! The client machines of a workload, and the keys that all workloads with clients share.
//!
//! A workload is a table `[workload.NAME]` of `protosim.toml`. The parser splits the shared keys
//! off that table. The workload later calls `add_clients`, and adds only its own commands.

use std::ops::Range;

use protosim_cluster::config::{MACHINES_MAX, MachineConfig};
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeIndex, Span};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::builder::{Builder, Identity};
use crate::container::Definition;
use crate::scope::Scope;
use crate::value::{Result, Several, Spanned, Table, duration, within};

/// The keys that each workload with clients has in its table.
#[derive(Debug, Deserialize, JsonSchema)]
pub struct ClientKeys {
    /// The number of client machines. Defaults to 2 for a store with a `driver` and for jobs with a
    /// function in `submit`, to 3 for other jobs and for a model, and otherwise to 1.
    clients: Option<Spanned<u8>>,
    /// Additional environment variables for the clients.
    #[serde(default)]
    pub(crate) environment: Table,
    /// Files to create under `/data` on each client, by path.
    #[serde(default)]
    pub(crate) files: Table,
    /// Commands that run once on the first client, when all servers are ready. With `worker`, they run
    /// before the workers start instead.
    pub(crate) setup: Several<String>,
    /// Lets a client's child processes crash without failing the run. Defaults to true, except for
    /// a store.
    children_may_crash: Option<bool>,
    /// The maximum length of the fault phase. A store does not accept it. Defaults to 10 times
    /// `timeout`.
    pub duration: Option<Spanned<Span>>,
    /// How long the ready cluster runs before the snapshot that seeds start from. Defaults to
    /// `timeout`.
    warmup: Option<Spanned<Span>>,
    /// How long the cluster idles before the final reads and checks. Defaults to 0s.
    settle: Option<Spanned<Span>>,
}

/// What the file says about the clients of one workload.
#[derive(Debug)]
pub struct Clients {
    /// The shared keys in the workload's table.
    pub keys: ClientKeys,
    /// The Compose service in whose image the clients run.
    pub container: Option<Definition>,
    pub(crate) workload: &'static str,
    /// Where the file names the workload.
    pub(crate) span: Range<usize>,
}

impl Clients {
    /// Fails with an error that points at the table of the workload.
    pub fn refuse<T>(&self, error: impl Into<Diagnostic>) -> Result<T> {
        Err(error.into().at(self.span.clone()))
    }
}

/// A workload's choices for what its table leaves open.
#[derive(Clone, Debug)]
pub struct ClientDefaults {
    /// The default of `clients`.
    pub count: u8,
    /// The default of `children_may_crash`.
    pub children_may_crash: bool,
    /// The working directory of clients without an image, unless it is `/data`.
    pub directory: Option<String>,
}

impl Default for ClientDefaults {
    fn default() -> Self {
        Self { count: 1, children_may_crash: true, directory: None }
    }
}

impl Builder<'_> {
    /// Sets the lengths of the phases. All workloads share these, so the longest request wins.
    pub(crate) fn set_timing(&mut self) -> Result<()> {
        let longest = |key: fn(&ClientKeys) -> Option<&Spanned<Span>>| {
            self.manifest.workloads.iter().filter_map(|entry| key(&entry.clients.keys)).max()
        };
        self.load.duration = duration(longest(|keys| keys.duration.as_ref()), self.load.duration)?;
        self.load.warmup = duration(longest(|keys| keys.warmup.as_ref()), self.load.warmup)?;
        self.load.settle = duration(longest(|keys| keys.settle.as_ref()), self.load.settle)?;
        Ok(())
    }

    /// The context of the commands on the next client, which has this index in its workload.
    pub fn client_scope(&self, clients: &Clients, index: u8) -> Result<Scope> {
        // A workload may ask before the servers have been added.
        let position = self.machine_count().max(self.server_count());
        self.scope(&Identity {
            name: &format!("c{}", position - self.server_count()),
            position,
            index,
            environment: &clients.keys.environment,
            files: &clients.keys.files,
            container: clients.container.as_ref(),
        })
    }

    /// Adds the clients of a workload, and returns their number. `equip` gets each one with its index
    /// in the workload, and gives it its commands.
    pub fn add_clients(
        &mut self,
        clients: &Clients,
        defaults: &ClientDefaults,
        equip: &dyn Fn(u8, &Scope, &mut MachineConfig) -> Result<()>,
    ) -> Result<u8> {
        let keys = &clients.keys;
        let count = within(keys.clients.as_ref(), 1..=MACHINES_MAX - 1, defaults.count)?;
        let first = self.machine_count();
        if first + count > MACHINES_MAX {
            return clients.refuse(format!(
                "a cluster has at most {MACHINES_MAX} machines, with its clients"
            ));
        }

        for index in 0..count {
            let position = first + index;
            let mut scope = self.client_scope(clients, index)?;
            scope.directory.clone_from(&defaults.directory);

            let mut client =
                MachineConfig::client(clients.workload, position - self.server_count(), first);
            // The first client runs the setup, and the others wait for it.
            if index == 0 {
                client.setup = scope.programs(keys.setup.as_ref())?;
            } else {
                client.after.push(NodeIndex::new(first));
            }
            client.children_may_crash =
                keys.children_may_crash.unwrap_or(defaults.children_may_crash);
            client.checks = self.checks(position, &scope)?;
            client.forbidden = self.forbidden(&scope, &[])?;
            client.files.clone_from(&scope.files);
            if let Some(definition) = &clients.container {
                self.contain(definition, &scope, &mut client);
            }

            equip(index, &scope, &mut client)?;
            self.machines.push(client);
        }
        Ok(count)
    }
}
