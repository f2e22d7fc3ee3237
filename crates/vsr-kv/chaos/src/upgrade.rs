//! The rolling upgrade of the operations guide, with a rollback and with faults in between.

use std::io;
use std::path::Path;

use crate::client::{Connection, REPLY_MAX, Reply};
use crate::cluster::{Cluster, NODES};
use crate::faults::Fault;

/// Upgrades a cluster that runs the executable `old`, one node at a time. Clients must be writing.
///
/// # Errors
///
/// When a node does not start, vote or catch up, or the cluster refuses `CLUSTER UPGRADE`.
pub fn upgrade(cluster: &mut Cluster, old: &Path) -> io::Result<()> {
    cluster.await_checkpoint()?;

    // The first node also goes back, with a checkpoint that the new version has written.
    cluster.restart_with(0, None)?;
    cluster.await_checkpoint()?;
    cluster.restart_with(0, Some(old))?;
    cluster.restart_with(0, None)?;
    // A new node fetches the whole state from old ones.
    survive(cluster, Fault::LostDisk, 0)?;
    survive(cluster, Fault::KillAll, 0)?;

    // Then an old node fetches the whole state from new ones.
    cluster.restart_with(1, None)?;
    survive(cluster, Fault::LostDisk, 2)?;
    cluster.await_checkpoint()?;

    cluster.restart_with(2, None)?;
    let mut connection = Connection::open_for(cluster.port(0), REPLY_MAX)?;
    let reply = connection.call(&["CLUSTER", "UPGRADE"])?;
    if reply != Reply::Status("OK".to_owned()) {
        return Err(io::Error::other(format!("CLUSTER UPGRADE has replied {reply:?}")));
    }
    (0..NODES).try_for_each(|node| survive(cluster, Fault::Kill, node))?;
    survive(cluster, Fault::KillAll, 0)
}

fn survive(cluster: &mut Cluster, fault: Fault, node: usize) -> io::Result<()> {
    fault.inject(cluster, node)?;
    cluster.repair()
}
