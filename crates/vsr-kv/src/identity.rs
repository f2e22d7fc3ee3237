//! The place of a node in its cluster, and the configuration that follows from it.

use std::path::PathBuf;

use clap::Args;
use vsr_core::configuration::{Configuration, SNAPSHOT_SIZE_LIMIT, Timeouts};
use vsr_core::number::{REPLICA_COUNT_MAX, ReplicaIndex};
use vsr_core::time::Duration;

use crate::failed::Failed;
use crate::store::VALUE_SIZE_MAX;

/// The place of a node in its cluster.
#[derive(Clone, Debug, Args)]
pub(crate) struct Identity {
    /// The directory for the files of this node
    #[arg(long)]
    pub(crate) directory: PathBuf,
    /// The position of this node in --nodes, starting at 0
    #[arg(long)]
    pub(crate) index: u8,
    /// One HOST:PORT for each node, in the same order on all of them
    #[arg(long, value_delimiter = ',', required = true)]
    pub(crate) nodes: Vec<String>,
}

impl Identity {
    /// The configuration and the position of the node.
    pub(crate) fn configuration(&self) -> Result<(Configuration, ReplicaIndex), Failed> {
        let count = u8::try_from(self.nodes.len()).unwrap_or(u8::MAX);
        if count > REPLICA_COUNT_MAX {
            let text =
                format!("--nodes has {count} addresses, at most {REPLICA_COUNT_MAX} allowed");
            return Err(Failed::Input(text));
        }
        if self.index >= count {
            let text =
                format!("--index {} must be below {count}, the number of --nodes", self.index);
            return Err(Failed::Input(text));
        }
        let mut configuration = Configuration::of(count);
        configuration.pipeline_max = 16;
        configuration.slots = 2048;
        configuration.checkpoint_interval = 1000;
        configuration.body_size_max = u32::try_from(VALUE_SIZE_MAX).expect("small") - 256;
        // The store has a limit of its own, which refuses data before a replica would halt.
        configuration.snapshot_size_max = SNAPSHOT_SIZE_LIMIT;
        configuration.timeouts = timeouts();
        Ok((configuration, ReplicaIndex::new(self.index)))
    }
}

/// Timeouts for machines that do other work too: a busy processor or disk must not look like a
/// crash. After a crash, clients wait for about half a second.
fn timeouts() -> Timeouts {
    let mut timeouts = Timeouts::default();
    timeouts.send_commit = Duration::from_ms(30);
    timeouts.resend_prepare = Duration::from_ms(100);
    timeouts.check_quorum = Duration::from_ms(350);
    timeouts.suspect_primary = Duration::from_ms(250);
    timeouts.abandon_view_change = Duration::from_ms(500);
    timeouts.retry_request = Duration::from_ms(30);
    timeouts
}
