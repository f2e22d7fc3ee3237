//! A node: a replica, its connections, and the server for Redis clients.

use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{oneshot, watch};
use vsr_core::configuration::Configuration;
use vsr_node::storage::{self, Files, IsCopy};
use vsr_node::transport::{Tcp, TcpClient, TcpOptions};
use vsr_node::{Client, Node, State};

use crate::backup::Source;
use crate::batch::Batcher;
use crate::command::LEVEL;
use crate::connection::{Meters, Sentinel, Shared};
use crate::failed::Failed;
use crate::health::Health;
use crate::http::Pages;
use crate::identity::Identity;
use crate::limits::{Limits, SESSIONS};
use crate::memory_limit::MemoryLimit;
use crate::protection::ProtectionOptions;
use crate::server::{Listeners, Server};
use crate::store::Store;
use crate::usage::Usage;

/// What to do if the files of a node are a copy.
const IS_COPY: &str = ". If the original has not run since the copy was made, use `accept-copy`. \
    Otherwise start with `--distrust-disk`, or create a new directory with `replace`";

/// What to do if a node has no files.
const NO_FILES: &str = ". Use `format` for a new cluster, or `replace` if the disk was lost";

/// A primary that stops may take this long to find a successor.
const HANDOVER_MAX: Duration = Duration::from_secs(2);

/// Run a node
#[derive(Clone, Debug, Args)]
pub(crate) struct Serve {
    #[command(flatten)]
    pub(crate) identity: Identity,
    #[command(flatten)]
    pub(crate) limits: Limits,
    /// The HOST:PORT for Redis clients
    #[arg(long, default_value = "127.0.0.1:6379")]
    pub(crate) listen: String,
    /// The HOST:PORT for HTTP: `/metrics` for Prometheus, and the checks `/livez` and `/readyz`
    #[arg(long)]
    pub(crate) metrics: Option<String>,
    #[command(flatten)]
    sentinel: Sentinel,
    #[command(flatten)]
    protection: ProtectionOptions,
    /// Assume that the directory may be an old copy, such as a snapshot of a virtual machine. The
    /// node votes only after a majority of the cluster, not counting itself, has accepted it again
    #[arg(long)]
    distrust_disk: bool,
    /// Stop when the standard input ends
    #[arg(long, hide = true)]
    pub(crate) follow_stdin: bool,
}

/// Creates the files of a new node.
pub(crate) fn format(identity: &Identity) -> Result<(), Failed> {
    let (configuration, me) = identity.configuration()?;
    let directory = &identity.directory;
    let files = Files::create(directory, &configuration).map_err(Failed::other)?;
    let raised = files.level(LEVEL).and_then(|level| level.raise(LEVEL));
    raised
        .and_then(|()| storage::format(&configuration, me, &files))
        .map_err(|error| Failed::Other(format!("{}: {error}", directory.display())))
}

/// Creates the files of a node whose disk was lost. It adopts the level of its cluster later.
pub(crate) fn replace(identity: &Identity) -> Result<(), Failed> {
    let (configuration, me) = identity.configuration()?;
    if configuration.replica_count == 1 {
        let text = "a cluster of one node cannot replace a lost disk. Restore a backup";
        return Err(Failed::Other(text.to_owned()));
    }
    let directory = &identity.directory;
    let files = Files::create(directory, &configuration).map_err(Failed::other)?;
    storage::format_replacement(&configuration, me, &files)
        .map_err(|error| Failed::Other(format!("{}: {error}", directory.display())))
}

/// Declares that a copied directory is as new as the original.
pub(crate) fn accept_copy(directory: &Path) -> Result<(), Failed> {
    storage::accept_copy(directory)
        .map_err(|error| Failed::Other(format!("{}: {error}", directory.display())))
}

/// Lets later starts trust a copied directory, once the cluster has accepted it.
async fn accept_when_joined(mut state: watch::Receiver<State>, directory: PathBuf) {
    let has_joined = state.wait_for(|state| state.votes).await.is_ok();
    if has_joined && let Err(error) = storage::accept_copy(&directory) {
        tracing::warn!(%error, "the next start may need `--distrust-disk` again");
    }
}

/// Opens the files of a node. An error names its remedy.
fn open(directory: &Path, configuration: &Configuration) -> Result<Files, Failed> {
    Files::open(directory, configuration).map_err(|error| {
        let is_copy = error.get_ref().is_some_and(|inner| inner.is::<IsCopy>());
        let is_missing = error.kind() == io::ErrorKind::NotFound;
        let place = if is_copy { format!("{}: ", directory.display()) } else { String::new() };
        let hint = match (is_copy, is_missing) {
            (true, _) => IS_COPY,
            (false, true) => NO_FILES,
            (false, false) => "",
        };
        Failed::Other(format!("{place}{error}{hint}"))
    })
}

/// Warns if other users can read the data.
fn warn_if_readable(directory: &Path) {
    let allows = |path: &Path, bits| path.metadata().is_ok_and(|it| it.mode() & bits == bits);
    if allows(directory, 0o001) && allows(&directory.join("checkpoints"), 0o004) {
        tracing::warn!("all users can read the data. Run `chmod -R go= {}`", directory.display());
    }
}

impl Serve {
    /// Runs the node until a signal stops it.
    pub(crate) async fn run(self) -> Result<(), Failed> {
        let (mut configuration, me) = self.identity.configuration()?;
        configuration.clients_max = self.limits.sessions(configuration.replica_count)?;
        configuration.distrusts_disk = self.distrust_disk;
        configuration.validate().map_err(Failed::input)?;
        self.sentinel.check(configuration.replica_count)?;
        let sentinel_listen = self.sentinel.sentinel_listen.as_deref();
        let listeners: Vec<_> = [self.listen.as_str()].into_iter().chain(sentinel_listen).collect();
        let protection = self.protection.read(&self.identity, &listeners)?;
        let files = open(&self.identity.directory, &configuration)?;
        let level = files.level(LEVEL).map_err(Failed::other)?;
        warn_if_readable(&self.identity.directory);
        // Metrics are recorded from here on.
        let pages = match &self.metrics {
            Some(address) => Some(Pages::bind(address).await?),
            None => None,
        };
        protection.record_expiries();
        let memory_limit = MemoryLimit::start(&self.limits, files.room().map_err(Failed::other)?);
        let ((monitor, health), usage) = (Health::new(), Arc::<Usage>::default());
        let listeners = Listeners::bind(&self.listen, sentinel_listen).await?;
        let nodes = &self.identity.nodes;
        let options = TcpOptions { level: level.clone(), security: protection.nodes };
        let tcp = Tcp::bind_with(configuration, me, nodes, options.clone()).await;
        let tcp = tcp.map_err(Failed::other)?;
        let (store, observer) = (Store::default(), Arc::clone(&usage).observer());
        let node = Node::start_observed(configuration, me, store, files, tcp, observer)
            .map_err(Failed::other)?;

        if self.distrust_disk {
            tokio::spawn(accept_when_joined(node.watch(), self.identity.directory.clone()));
        }

        let network =
            || TcpClient::new_with(configuration, nodes, options.clone()).map_err(Failed::other);
        let client = Client::of_node(&node, configuration, SESSIONS.into(), network()?);
        let batcher =
            Batcher::start(&client, usize::from(SESSIONS / 2), &memory_limit, node.watch());
        tokio::spawn(monitor.run(batcher.clone()));
        if let Some(pages) = pages {
            let source = Source::new(&node, &client, &level, protection.backups);
            tokio::spawn(pages.serve(health.clone(), source));
        }
        let shared = Shared {
            batcher,
            memory_limit,
            usage,
            health,
            state: node.watch(),
            membership: node.membership(),
            level,
            nodes: network()?,
            me,
            passwords: protection.passwords,
            sentinel: self.sentinel.clone(),
            command_size_max: configuration.body_size_max as usize - 64,
            meters: Meters::new(),
        };
        tracing::info!(%me, clients = self.listen, level = shared.level.get(), "started");
        self.serve(node, Server::new(shared, protection.clients, &self.limits), listeners).await?;
        tracing::info!(%me, "stopped");
        Ok(())
    }

    /// Serves clients until the node ends or must stop.
    async fn serve(&self, node: Node, server: Server, listeners: Listeners) -> Result<(), Failed> {
        let server = Arc::new(server);
        let accepting = tokio::spawn(Arc::clone(&server).accept(listeners));
        let ended = tokio::select! {
            ended = node.ended() => Some(ended),
            told = self.told_to_stop() => {
                told.map_err(Failed::other)?;
                node.drain(HANDOVER_MAX).await;
                None
            }
        };
        // Without a replica of its own, the server still gets replies from the other nodes.
        server.stop();
        accepting.await.map_err(Failed::other)?;
        if let Some(ended) = ended {
            return Err(Failed::other(ended));
        }
        node.stop().await;
        Ok(())
    }

    /// Waits for a signal to stop.
    async fn told_to_stop(&self) -> io::Result<()> {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let (ending, parent) = oneshot::channel::<()>();
        if self.follow_stdin {
            // The runtime would wait for a task that reads. It does not wait for a thread.
            std::thread::spawn(move || {
                let _end = io::stdin().read_to_end(&mut Vec::new());
                drop(ending);
            });
        }
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = parent, if self.follow_stdin => {}
        }
        Ok(())
    }
}
