//! What operators do while clients work, exactly as `docs/operations.md` says.

use std::io;
use std::thread;
use std::time::Duration;

use crate::client::{Connection, Reply};
use crate::cluster::Cluster;
use crate::node::NODES;

/// The time in which clients write what an old copy does not have.
const LOAD_TIME: Duration = Duration::from_secs(1);

/// Ends all faults, starts all nodes, and waits until they answer and have the same data.
///
/// # Errors
///
/// When a node has ended by itself without an error of its disk, or does not answer.
pub fn repair(cluster: &mut Cluster) -> io::Result<()> {
    for node in 0..NODES {
        for other in 0..NODES {
            cluster.hold(node, other, false);
            cluster.delay(node, other, Duration::ZERO);
        }
        cluster.resume(node)?;
        if cluster.is_disk_full(node) {
            cluster.kill(node)?;
            cluster.fill_disk(node, false)?;
        }
        cluster.start_node(node)?;
    }
    cluster.await_recovery()
}

/// "Restart or upgrade"
pub(crate) fn restart_all(cluster: &mut Cluster) -> io::Result<()> {
    repair(cluster)?;
    (0..NODES).try_for_each(|node| restart(cluster, node))
}

fn restart(cluster: &mut Cluster, node: usize) -> io::Result<()> {
    cluster.stop(node)?;
    cluster.start_node(node)?;
    cluster.await_caught_up(node)
}

/// "Replace a machine": the disk is lost. The node may still fetch the data after this.
pub(crate) fn replace_disk(cluster: &mut Cluster, node: usize) -> io::Result<()> {
    repair(cluster)?;
    cluster.kill(node)?;
    cluster.replace_disk(node)?;
    cluster.start_node(node)
}

/// "Replace a machine": the disk is intact, and the address changes.
pub(crate) fn move_node(cluster: &mut Cluster, node: usize) -> io::Result<()> {
    repair(cluster)?;
    cluster.change_address(node);
    // Half of the others learn the address before the node moves, and the rest after it. So there
    // is always a majority whose members reach each other.
    let others = (0..NODES).filter(|other| *other != node);
    let (before, after): (Vec<_>, Vec<_>) = others.partition(|other| (other + 1) % NODES == node);
    let order = before.into_iter().chain([node]).chain(after);
    order.into_iter().try_for_each(|node| restart(cluster, node))
}

/// "An old copy of a node": a virtual machine goes back to a snapshot. The node starts with
/// `--distrust-disk`, and joins again.
///
/// If `other` is given, that node is down while the rest acknowledges more. Then it runs alone with
/// the old copy. These two must not continue without the missing writes.
pub(crate) fn restore_snapshot(
    cluster: &mut Cluster,
    node: usize,
    other: Option<usize>,
) -> io::Result<()> {
    repair(cluster)?;
    cluster.copy_disk(node)?;
    repair(cluster)?;
    thread::sleep(LOAD_TIME);
    if let Some(other) = other {
        cluster.stop(other)?;
        thread::sleep(LOAD_TIME);
        (0..NODES).try_for_each(|node| cluster.kill(node))?;
        cluster.start_node(other)?;
    }
    cluster.kill(node)?;
    cluster.restore_disk(node, true)?;
    cluster.start_node(node)
}

/// "Back up and restore": an operator restores the directory of a single node. It refuses to start,
/// and gets a new disk instead.
pub(crate) fn restore_directory(cluster: &mut Cluster, node: usize) -> io::Result<()> {
    repair(cluster)?;
    cluster.copy_disk(node)?;
    thread::sleep(LOAD_TIME);
    cluster.kill(node)?;
    cluster.restore_disk(node, false)?;
    cluster.start_node(node)?;
    if cluster.await_end(node)?.is_none() || !cluster.log(node).contains("this directory is a copy")
    {
        return Err(io::Error::other(format!("r{node} runs with an old copy of its directory")));
    }
    cluster.replace_disk(node)?;
    cluster.start_node(node)
}

/// "Remove and add nodes". The node may still fetch the data after this.
pub(crate) fn remove_and_add(cluster: &mut Cluster, node: usize) -> io::Result<()> {
    repair(cluster)?;
    let other = (node + 1) % NODES;
    cluster.expect_end(node);
    let forget = ["CLUSTER", "FORGET", &node.to_string()];
    match Connection::open(cluster.port(other))?.call(&forget) {
        Ok(Reply::Status(reply)) if reply == "OK" => {}
        // On a busy machine, the removal may take longer than a client waits.
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
        reply => return Err(io::Error::other(format!("r{node} was not removed: {reply:?}"))),
    }
    if cluster.await_end(node)?.is_none() {
        return Err(io::Error::other(format!("r{node} was removed, and still runs")));
    }
    cluster.replace_disk(node)?;
    cluster.start_node(node)
}
