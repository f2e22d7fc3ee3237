//! Faults of real processes and files.

use std::fs;
use std::io;
use std::process::Command;

use crate::cluster::{Cluster, NODES};

/// A fault of a real cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// `SIGKILL` to one node.
    Kill,
    /// `SIGKILL` to all nodes.
    KillAll,
    /// `SIGTERM` to one node.
    Terminate,
    /// `SIGSTOP` to one node. Its connections stay open, and are silent.
    Suspend,
    /// A node loses its disk, and gets a new one.
    LostDisk,
    /// A node gets a copy of its directory, which it must refuse until `accept-copy`.
    CopiedDirectory,
}

impl Fault {
    /// Each kind.
    pub const ALL: [Self; 6] = [
        Self::Kill,
        Self::KillAll,
        Self::Terminate,
        Self::Suspend,
        Self::LostDisk,
        Self::CopiedDirectory,
    ];

    /// Strikes a node of a healthy cluster, until [`Cluster::repair`].
    ///
    /// # Errors
    ///
    /// When the system refuses it, or the other nodes do not go on.
    pub fn inject(self, cluster: &mut Cluster, node: usize) -> io::Result<()> {
        match self {
            Self::KillAll => (0..NODES).try_for_each(|node| cluster.kill(node))?,
            Self::Terminate => cluster.stop(node)?,
            Self::Suspend => cluster.suspend(node)?,
            Self::Kill | Self::LostDisk | Self::CopiedDirectory => cluster.kill(node)?,
        }
        cluster.await_progress()?;
        if self == Self::LostDisk {
            fs::remove_dir_all(cluster.directory(node))?;
            cluster.succeed(node, "replace")?;
        } else if self == Self::CopiedDirectory {
            copy_directory(cluster, node)?;
        }
        Ok(())
    }
}

fn copy_directory(cluster: &mut Cluster, node: usize) -> io::Result<()> {
    let directory = cluster.directory(node);
    let old = directory.with_extension("old");
    fs::rename(&directory, &old)?;
    Command::new("cp").args(["-a", "--sparse=always"]).args([&old, &directory]).status()?;
    // Without times of creation, a node cannot notice the copy.
    if fs::metadata(&old)?.created().is_ok() {
        cluster.start_node(node)?;
        cluster.await_end(node, "this directory is a copy")?;
    }
    fs::remove_dir_all(old)?;
    cluster.succeed(node, "accept-copy")
}
