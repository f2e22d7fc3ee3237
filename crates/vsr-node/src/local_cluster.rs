//! A whole cluster in one process, for tests and examples.

use std::collections::BTreeMap;
use std::marker::PhantomData;

use vsr_core::configuration::Configuration;
use vsr_core::io::Status;
use vsr_core::number::ReplicaIndex;
use vsr_core::service::Service;

use crate::client::Client;
use crate::node::{Node, StartError};
use crate::storage::{self, Memory};
use crate::transport::Local;
use crate::typed::TypedClient;

/// Replicas of a [`Service`] with their disks and their network in memory. Dropping it stops them.
#[derive(Debug)]
pub struct LocalCluster<S> {
    configuration: Configuration,
    network: Local,
    disks: Vec<Memory>,
    nodes: BTreeMap<ReplicaIndex, Node>,
    service: PhantomData<fn() -> S>,
}

impl<S: Service + Default + Send + 'static> LocalCluster<S> {
    /// Starts a new cluster. Each replica begins with the default value of the service.
    ///
    /// # Errors
    ///
    /// When no cluster can have this number of replicas, or the system refuses a thread.
    pub fn start(replica_count: u8) -> Result<Self, StartError> {
        Self::with_configuration(Configuration::of(replica_count))
    }

    /// As [`LocalCluster::start`], with other limits or timeouts.
    ///
    /// # Errors
    ///
    /// As for [`Node::start`].
    pub fn with_configuration(configuration: Configuration) -> Result<Self, StartError> {
        configuration.validate()?;
        let mut cluster = Self {
            configuration,
            network: Local::new(),
            disks: configuration.replicas().map(|_| Memory::new()).collect(),
            nodes: BTreeMap::new(),
            service: PhantomData,
        };
        for me in configuration.replicas() {
            storage::format(&configuration, me, &cluster.disks[me.index()])?;
            cluster.start_node(me)?;
        }
        Ok(cluster)
    }

    /// A new client with one session. It needs a tokio runtime.
    #[must_use]
    pub fn client(&self) -> TypedClient<S> {
        TypedClient::new(Client::new(self.configuration, 1, self.network.client()))
    }

    /// Stops a replica, and starts it again. It recovers its state from its disk.
    ///
    /// # Errors
    ///
    /// When the cluster has no such replica, or the system refuses a thread.
    pub async fn restart(&mut self, replica: u8) -> Result<(), StartError> {
        let me = self.stop_node(replica).await?;
        self.start_node(me)
    }

    /// Stops a replica, and starts it with an empty disk. It recovers its state from the others.
    ///
    /// Returns when the replica votes again. That never happens unless the others are a majority,
    /// and have executed an operation.
    ///
    /// # Errors
    ///
    /// As for [`LocalCluster::restart`], and when the replica ends instead.
    pub async fn replace(&mut self, replica: u8) -> Result<(), StartError> {
        let me = self.stop_node(replica).await?;
        self.disks[me.index()] = Memory::new();
        storage::format_replacement(&self.configuration, me, &self.disks[me.index()])?;
        self.start_node(me)?;
        let node = &self.nodes[&me];
        let mut state = node.watch();
        if state.wait_for(|state| state.status == Status::Normal && state.votes).await.is_err() {
            return Err(std::io::Error::other(node.ended().await).into());
        }
        Ok(())
    }

    fn start_node(&mut self, me: ReplicaIndex) -> Result<(), StartError> {
        let service = S::default();
        let disk = self.disks[me.index()].clone();
        let node = Node::start(self.configuration, me, service, disk, self.network.node(me))?;
        self.nodes.insert(me, node);
        Ok(())
    }

    async fn stop_node(&mut self, replica: u8) -> Result<ReplicaIndex, StartError> {
        let count = self.configuration.replica_count;
        let me = self.configuration.replicas().nth(replica.into());
        let me = me.ok_or(StartError::NoSuchReplica(replica, count))?;
        if let Some(node) = self.nodes.remove(&me) {
            node.stop().await;
        }
        Ok(me)
    }
}
