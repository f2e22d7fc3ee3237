//! The sections of a scenario file that belong to a system.
//!
//! Each system under test brings its own types for them. Through these traits, the shared code
//! counts nodes and requests, and validates a file. The shrinker asks a section for simpler
//! variants, and keeps one if the run still fails.

use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::source_location::Path;
use super::validate::Validation;
use crate::faults::Selector;
use crate::names::NodeNames;

/// A value that a scenario file can hold.
pub trait Section:
    Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync + 'static
{
}

impl<T> Section for T where
    T: Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync + 'static
{
}

/// The section `cluster` of a scenario: the servers, the clients, and their configuration.
pub trait Cluster: Section + Default {
    /// Words for servers by role, such as `primary`. They may be used wherever a scenario names
    /// nodes.
    const ROLES: &'static [&'static str];

    /// The names of the nodes.
    fn node_names(&self) -> NodeNames {
        NodeNames { roles: Self::ROLES, ..NodeNames::of(self.servers(), self.clients()) }
    }

    /// The number of servers. They are the first nodes.
    fn servers(&self) -> u8;

    /// The number of clients. They follow the servers.
    fn clients(&self) -> u8;

    /// How many clients take requests from the scenario. They are the first ones.
    fn requesting_clients(&self) -> u8 {
        self.clients()
    }

    /// Changes the number of servers.
    fn set_servers(&mut self, count: u8);

    /// Changes the number of clients.
    fn set_clients(&mut self, count: u8);

    /// Reports each value that no cluster can have.
    fn validate(&self, validation: &mut Validation<'_>, path: &Path);

    /// Clusters with one more default value, or with less left to chance. The shrinker tries them.
    fn plainer(&self) -> Vec<Self> {
        Vec::new()
    }

    /// Clusters in which rare events need fewer requests, such as those with a shorter log. The
    /// shrinker tries them.
    fn smaller(&self) -> Vec<Self> {
        Vec::new()
    }

    /// If the section lists commands: the section with fewer or simpler ones, the smallest first.
    fn with_fewer_commands(&self) -> Box<dyn Iterator<Item = Self> + '_> {
        Box::new(std::iter::empty())
    }

    /// This cluster, in which the power losses of a machine have these outcomes in turn. Each is an
    /// index below [`NodeView::crash_states`](crate::run::NodeView::crash_states). `None` if its
    /// nodes have no files.
    fn with_crash_states(&self, _states: &[usize]) -> Option<Self> {
        None
    }
}

/// The section `workload` of a scenario: the requests of clients that no step lists.
pub trait Workload: Section {
    /// The number of requests of all clients together before the faults stop.
    fn requests(&self) -> u32;

    /// How many operations `client` requests. The shares of all `clients` add up to
    /// [`Self::requests`].
    fn share(&self, client: u8, clients: u8) -> u32 {
        let (count, rest) =
            (self.requests() / u32::from(clients), self.requests() % u32::from(clients));
        count + u32::from(u32::from(client) < rest)
    }

    /// Returns a copy of this workload with `count` requests.
    #[must_use]
    fn with_requests(&self, count: u32) -> Self;

    /// Reports each value that no workload can have.
    fn validate(&self, validation: &mut Validation<'_>, path: &Path);

    /// Simpler workloads. The shrinker tries them.
    fn plainer(&self) -> Vec<Self> {
        Vec::new()
    }
}

/// The state that a step can expect of nodes at its moment.
pub trait Expectation: Section + std::fmt::Display {
    /// The nodes that it is about, if it names a single group.
    fn nodes(&self) -> Option<&Selector>;

    /// Reports each value that makes no sense.
    fn validate(&self, validation: &mut Validation<'_>, path: &Path);

    /// Renames all nodes in it. Returns `false` if `rename` does for any of them.
    fn rename(&mut self, rename: &mut dyn FnMut(&mut Selector) -> bool) -> bool;
}
