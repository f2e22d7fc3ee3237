//! The limits of a node: memory, sessions and clients.

use clap::Args;

use crate::failed::Failed;

/// The number of sessions of each node: half for reads, and half for other commands. Each has one
/// open batch.
pub(crate) const SESSIONS: u8 = 8;

/// Values that may differ from one start to the next.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Limits {
    /// The maximum size of the state in MiB. When it is reached, the server refuses to add data
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub(crate) memory_max: u32,
    /// The maximum number of sessions. Each node uses eight
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub(crate) sessions_max: u32,
    /// The maximum number of client connections
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) clients_max: u32,
    /// The maximum size of all pending requests and replies in MiB. When it is exceeded, the
    /// connection that uses the most is closed
    #[arg(long, default_value_t = 128, value_parser = clap::value_parser!(u32).range(1..=2048))]
    pub(crate) client_memory_max: u32,
}

impl Limits {
    /// The number of sessions. It must suffice for a cluster of `nodes` nodes.
    pub(crate) fn sessions(&self, nodes: u8) -> Result<u32, Failed> {
        let least = u32::from(nodes) * u32::from(SESSIONS);
        if self.sessions_max < least {
            let text = format!("--sessions-max must be at least {least} with {nodes} nodes");
            return Err(Failed::Input(text));
        }
        Ok(self.sessions_max)
    }
}
