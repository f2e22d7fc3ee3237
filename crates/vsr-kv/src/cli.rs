//! The command line.

use std::ffi::OsString;
use std::fmt::Display;
use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::failed::Failed;
use crate::identity::Identity;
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
    /// Create the files of a node that has lost its disk, or that rejoins after its removal. The
    /// other nodes must be running when it starts
    Replace(Identity),
    /// Confirm that a copied data directory is complete and current
    AcceptCopy {
        /// The directory of the node
        #[arg(long)]
        directory: PathBuf,
    },
    /// Back up a running cluster, without pausing it
    Backup(backup::Save),
    /// Create a new cluster from a backup, or from the only disk that is left. This node is its
    /// only member, and others join with `replace`
    Restore(backup::Restore),
    /// Run a node
    Serve(Box<serve::Serve>),
}

/// Runs the command with these arguments. The first one is the name of the program.
#[must_use]
pub fn run(arguments: Vec<OsString>) -> ExitCode {
    let cli = Cli::parse_from(arguments);
    let filter = std::env::var("RUST_LOG").ok().and_then(|filter| filter.parse().ok());
    let filter = filter.unwrap_or_else(|| Targets::new().with_default(LevelFilter::INFO));
    let log = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    // Files and journals get no colors. By default, only `NO_COLOR` turns them off.
    let log = if std::io::stderr().is_terminal() { log } else { log.with_ansi(false) };
    tracing_subscriber::registry().with(log).with(filter).init();
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return fail(1, &error),
    };
    match runtime.block_on(cli.command.execute()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error @ Failed::Input(_)) => fail(2, &error),
        Err(error @ Failed::Other(_)) => fail(1, &error),
    }
}

impl Command {
    async fn execute(self) -> Result<(), Failed> {
        match self {
            Self::Local(local) => local.run().await,
            Self::Format(identity) => serve::format(&identity),
            Self::Replace(identity) => serve::replace(&identity),
            Self::AcceptCopy { directory } => serve::accept_copy(&directory),
            Self::Backup(save) => save.run().await,
            Self::Restore(restore) => restore.run(),
            Self::Serve(serve) => serve.run().await,
        }
    }
}

#[expect(clippy::print_stderr, reason = "a command says why it failed")]
fn fail(code: u8, error: &dyn Display) -> ExitCode {
    eprintln!("vsr-kv: {error}");
    ExitCode::from(code)
}
