//! Starts a node with files and TCP in one call.

use std::io;
use std::path::Path;

use vsr_core::configuration::Configuration;
use vsr_core::number::ReplicaIndex;
use vsr_core::state_machine::StateMachine;

use crate::node::{Node, StartError};
use crate::storage::{self, Files};
use crate::transport::{Security, Tcp, TcpOptions};

/// Whether [`Node::open`] creates the files of a node, and for what purpose.
///
/// A node cannot decide this itself, because a lost disk looks like a new one. If two of three
/// nodes lost their disks and took the cluster for new, they would serve an empty state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// Creates the files for the first start of a new cluster. Fails if a node has already run in
    /// the directory, or if the directory has other files.
    NewCluster,
    /// Continues from the existing files, after a stop or a crash. Fails if there are none.
    Restart,
    /// Creates the files for a node that has lost its disk. The node fetches the state from the
    /// others, which must be a majority. Fails if a node has already run in the directory.
    Replacement,
}

impl Node {
    /// Starts replica `index` with its files in `directory`, and connects it to the others by TCP.
    ///
    /// `addresses` has one `host:port` for each replica, in the same order on all of them, and
    /// `index` starts at 0. `service` is the state of a new cluster, which must be equal on all
    /// replicas and at every start. The node needs a tokio runtime for as long as it runs.
    ///
    /// All addresses must be on loopback. For several machines, use [`Node::open_with`].
    ///
    /// The limits and timeouts are those of [`Configuration::of`]. To change them, put the parts
    /// together with [`Node::start`].
    ///
    /// # Errors
    ///
    /// When the directory does not fit `start`, is a copy, or is used by another process. Also when
    /// `index` or the number of addresses is out of range, an address is not on loopback, or the
    /// node's port is in use.
    pub async fn open(
        directory: impl AsRef<Path>,
        start: Start,
        index: u8,
        addresses: &[impl AsRef<str>],
        service: impl StateMachine + Send + 'static,
    ) -> Result<Self, StartError> {
        Self::open_with(directory, start, index, addresses, service, Security::Loopback).await
    }

    /// As [`Node::open`], with this protection of the connections.
    ///
    /// # Errors
    ///
    /// As for [`Node::open`], and when the certificate is not valid for this node.
    pub async fn open_with(
        directory: impl AsRef<Path>,
        start: Start,
        index: u8,
        addresses: &[impl AsRef<str>],
        service: impl StateMachine + Send + 'static,
        security: Security,
    ) -> Result<Self, StartError> {
        let directory = directory.as_ref();
        let options = TcpOptions { security, ..TcpOptions::default() };
        let (configuration, addresses) = cluster_at(addresses)?;
        let me = configuration.replicas().nth(index.into());
        let me = me.ok_or(StartError::NoSuchReplica(index, configuration.replica_count))?;
        // A wrong address must not leave new files behind, so the port comes first.
        let tcp = Tcp::bind_with(configuration, me, &addresses, options).await?;
        let files = open_files(directory, start, &configuration, me)?;
        Self::start(configuration, me, service, files, tcp)
    }
}

/// The default configuration of a cluster at these addresses, and a copy of the addresses.
pub(crate) fn cluster_at(
    addresses: &[impl AsRef<str>],
) -> Result<(Configuration, Vec<String>), StartError> {
    let configuration = Configuration::of(u8::try_from(addresses.len()).unwrap_or(u8::MAX));
    configuration.validate()?;
    Ok((configuration, addresses.iter().map(|address| address.as_ref().to_owned()).collect()))
}

fn open_files(
    directory: &Path,
    start: Start,
    configuration: &Configuration,
    me: ReplicaIndex,
) -> Result<Files, StartError> {
    match start {
        Start::NewCluster => {
            storage::format(configuration, me, &Files::create(directory, configuration)?)?;
        }
        Start::Restart => {}
        Start::Replacement if configuration.replica_count == 1 => return Err(StartError::NoPeers),
        Start::Replacement => {
            let files = Files::create(directory, configuration)?;
            storage::format_replacement(configuration, me, &files)?;
        }
    }
    // New files are opened again too, because only `Files::open` lets them detect old copies.
    match Files::open(directory, configuration) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(StartError::NoFiles(directory.to_owned()))
        }
        opened => Ok(opened?),
    }
}
