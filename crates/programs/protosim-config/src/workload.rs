//! How a workload adds its table to `protosim.toml`.
//!
//! Other crates implement these traits, and pass a `Registration` for each workload to the loader.
//!
//! The table is parsed once, into a [`WorkloadTable`]. For each choice of the file's parameters, that
//! adds its machines and commands to a [`Builder`], and returns [`WorkloadSettings`]. Those of the
//! first choice put the workload into the cluster.

use std::any::Any;
use std::fmt::Debug;

use protosim_cluster::Cluster;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::DeserializeOwned;
use toml::de::ValueDeserializer;

use crate::builder::Builder;
use crate::clients::Clients;
use crate::container::Definition;
use crate::value::{Result, Text};

/// A table `[workload.NAME]` as it is written, without the [keys](crate::ClientKeys) that all
/// workloads with clients share.
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait WorkloadTable: Debug + Send + Sync {
    /// Fills in the keys that others imply. This follows the parsing at once.
    fn complete(&mut self) -> Result<()> {
        Ok(())
    }

    /// The Compose service in whose image its clients run.
    fn service(&self) -> Option<ServiceUse<'_>> {
        None
    }

    /// The command of the workers that the loader must add as the group `worker`.
    fn worker(&self) -> Option<&Text> {
        None
    }

    /// A parameter that it derives from the containers of the servers, unless the file sets it.
    fn parameter(&self, containers: &[&Definition]) -> Option<Parameter> {
        None
    }

    /// Whether the workload suits the `application` mix better than that for databases.
    fn tests_application(&self) -> bool {
        false
    }

    /// Defines the placeholders and files that servers need. The builder has no machines yet.
    fn prepare(&self, builder: &mut Builder<'_>, clients: &Clients) -> Result<()> {
        Ok(())
    }

    /// Checks the table, adds its clients and commands, and describes its load.
    fn resolve(
        &self,
        builder: &mut Builder<'_>,
        clients: &Clients,
    ) -> Result<Box<dyn WorkloadSettings>>;
}

/// The checked settings of a workload.
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait WorkloadSettings: Any {
    /// Whether `other`, which other parameters have produced, describes the same workload. All seeds
    /// share one. The default suits settings without placeholders.
    fn equals(&self, other: &dyn Any) -> bool {
        true
    }

    /// Adds the workload to a cluster, with the oracles that judge a run, and with its own searches
    /// if it has any.
    fn install(self: Box<Self>, cluster: &mut Cluster);
}

/// How the clients of a workload use a Compose service.
#[derive(Clone, Copy, Debug)]
pub struct ServiceUse<'a> {
    /// The name of the service.
    pub name: &'a Text,
    /// The command line that replaces the service's entrypoint and its command. It may be empty.
    pub entrypoint: Option<&'a Text>,
    /// Whether the clients run the service's own command, so that the service is no server.
    pub replaces_server: bool,
}

/// A setting of which each seed draws one value.
#[derive(Clone, Debug)]
pub struct Parameter {
    /// The name of the parameter's placeholder.
    pub name: &'static str,
    /// The parameter's possible values. There are none if the containers offer nothing.
    pub values: Vec<String>,
}

/// Decides which workloads can share a test. Their clients are numbered in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// The workload must see every change to the servers, so it runs alone.
    Exclusive,
    /// The workload's clients take the requests of the scenario, and record the history. A run has
    /// only one such workload.
    Requests,
    /// The workload's clients work on their own.
    Independent,
    /// The workload runs the commands that it finds on the servers, and has no clients. A file
    /// without any workload gets it if it finds values for its
    /// [parameter](WorkloadTable::parameter).
    Discovered,
}

/// Makes a workload known to the parser.
#[derive(Clone, Copy, Debug)]
pub struct Registration {
    pub(crate) name: &'static str,
    pub(crate) role: Role,
    pub(crate) parse: fn(ValueDeserializer<'_>) -> Result<Box<dyn WorkloadTable>, toml::de::Error>,
    pub(crate) schema: fn(&mut SchemaGenerator) -> Schema,
}

impl Registration {
    /// The table `[workload.NAME]` has the type `T`.
    #[must_use]
    pub const fn new<T: WorkloadTable + DeserializeOwned + JsonSchema + 'static>(
        name: &'static str,
        role: Role,
    ) -> Self {
        Self {
            name,
            role,
            parse: |value| Ok(Box::new(T::deserialize(value)?)),
            schema: T::json_schema,
        }
    }

    pub(crate) fn has_clients(&self) -> bool {
        self.role != Role::Discovered
    }
}

/// One table in `[workload]`.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) role: Role,
    pub(crate) table: Box<dyn WorkloadTable>,
    pub(crate) clients: Clients,
}
