//! The command line.

use std::ffi::OsString;
use std::fmt::Display;
use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};
use thiserror::Error;
use tracing_subscriber::EnvFilter;
use vsr_core::configuration::{Configuration, SNAPSHOT_SIZE_MOST, Timeouts};
use vsr_core::number::{REPLICA_COUNT_MAX, ReplicaIndex};
use vsr_core::time::Duration;
use vsr_node::storage::{Files, Storage};

use crate::store::VALUE_SIZE_MAX;
use crate::{backup, local, serve};

/// A replicated key-value server that speaks the Redis protocol.
#[derive(Debug, Parser)]
#[command(version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start three nodes on this machine, for trying it out
    Local(local::Local),
    /// Create the files of a node of a new cluster, once for each machine
    Format(Identity),
    /// Create the files of a node whose disk was lost, or that was removed and joins again. The
    /// others must run when it starts
    Replace(Identity),
    /// Declare that a copied folder has everything that the original had
    AcceptCopy {
        /// The folder of the node
        #[arg(long)]
        folder: PathBuf,
    },
    /// Save the data of a running cluster, without a pause
    Backup(backup::Save),
    /// Begin a new cluster with old data: a backup, or the only disk that is left. Its only member
    /// is this node, and others join it with `replace`
    Restore(backup::Restore),
    /// Run a node
    Serve(Box<serve::Serve>),
}

/// The place of a node in its cluster.
#[derive(Clone, Debug, Args)]
pub(crate) struct Identity {
    /// The folder for the files of this node
    #[arg(long)]
    pub(crate) folder: PathBuf,
    /// The position of this node in --nodes, starting at 0
    #[arg(long)]
    pub(crate) index: u8,
    /// One HOST:PORT for each node, in the same order on all of them
    #[arg(long, value_delimiter = ',', required = true)]
    pub(crate) nodes: Vec<String>,
}

/// Values that may differ from one start to the next.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Limits {
    /// The largest state in MiB. When it is reached, the server refuses to add data
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub(crate) memory_max: u32,
    /// The number of sessions. Each node uses eight
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub(crate) sessions_max: u32,
}

impl Limits {
    /// The number of sessions. It must suffice for a cluster of `nodes` nodes.
    pub(crate) fn sessions(&self, nodes: u8) -> Result<u32, Failed> {
        let least = u32::from(nodes) * u32::from(serve::SESSIONS);
        if self.sessions_max < least {
            let text = format!("--sessions-max must be at least {least} with {nodes} nodes");
            return Err(Failed::Input(text));
        }
        Ok(self.sessions_max)
    }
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
        let configuration = Configuration {
            pipeline_max: 16,
            slots: 2048,
            checkpoint_interval: 1000,
            body_size_max: u32::try_from(VALUE_SIZE_MAX).expect("small") - 256,
            // The store has a limit of its own, which refuses data before a replica would halt.
            snapshot_size_max: SNAPSHOT_SIZE_MOST,
            timeouts: timeouts(),
            ..Configuration::of(count)
        };
        Ok((configuration, ReplicaIndex::new(self.index)))
    }
}

/// Timeouts for machines that do other work too: a busy processor or disk must not look like a
/// crash. After a crash, clients wait for about half a second.
fn timeouts() -> Timeouts {
    Timeouts {
        send_commit: Duration::from_ms(30),
        resend_prepare: Duration::from_ms(100),
        check_quorum: Duration::from_ms(350),
        suspect_primary: Duration::from_ms(250),
        abandon_view_change: Duration::from_ms(500),
        retry_request: Duration::from_ms(30),
        ..Timeouts::default()
    }
}

/// Runs the command with these arguments. The first one is the name of the program. A node keeps
/// its data in what `storage` makes of its files.
#[must_use]
pub fn run<S: Storage>(
    arguments: impl IntoIterator<Item = OsString>,
    storage: fn(Files) -> S,
) -> ExitCode {
    let cli = Cli::parse_from(arguments);
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new("info"));
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr);
    // Files and journals get no colors. By default, only `NO_COLOR` turns them off.
    if std::io::stderr().is_terminal() { log } else { log.with_ansi(false) }.init();
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return fail(1, &error),
    };
    match runtime.block_on(cli.command.execute(storage, std::future::pending())) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error @ Failed::Input(_)) => fail(2, &error),
        Err(error @ Failed::Other(_)) => fail(1, &error),
    }
}

/// As [`run()`], in a program that has a tokio runtime and a log. A node also stops, without a
/// loss, when `stopped` is complete.
///
/// # Errors
///
/// When the arguments are wrong, or the machine or the cluster has a problem.
pub async fn execute(
    arguments: impl IntoIterator<Item = impl Into<OsString> + Clone>,
    stopped: impl Future<Output = ()>,
) -> Result<(), Failed> {
    let cli = Cli::try_parse_from(arguments).map_err(|error| Failed::Input(error.to_string()))?;
    cli.command.execute(std::convert::identity, stopped).await
}

impl Command {
    async fn execute<S: Storage>(
        self,
        storage: fn(Files) -> S,
        stopped: impl Future<Output = ()>,
    ) -> Result<(), Failed> {
        match self {
            Self::Local(local) => local.run().await,
            Self::Format(identity) => serve::format(&identity),
            Self::Replace(identity) => serve::replace(&identity),
            Self::AcceptCopy { folder } => serve::accept_copy(&folder),
            Self::Backup(save) => save.run().await,
            Self::Restore(restore) => restore.run(),
            Self::Serve(serve) => serve.run(storage, stopped).await,
        }
    }
}

/// The reason why a command failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Failed {
    /// The arguments are wrong.
    #[error("{0}")]
    Input(String),
    /// The machine or the cluster has a problem.
    #[error("{0}")]
    Other(String),
}

impl Failed {
    pub(crate) fn other(error: impl Display) -> Self {
        Self::Other(error.to_string())
    }
}

#[expect(clippy::print_stderr, reason = "a command says why it failed")]
fn fail(code: u8, error: &dyn Display) -> ExitCode {
    eprintln!("vsr-kv: {error}");
    ExitCode::from(code)
}
