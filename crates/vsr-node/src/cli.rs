//! A ready-made command line for a [`Service`]: it runs a node, or calls the cluster.

use std::error::Error;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::error::ErrorKind;
use clap::{Args, CommandFactory as _, Parser, Subcommand};

use crate::typed::TypedClient;
use crate::{Node, Service, Start, StartError};

/// The addresses of three nodes on this machine.
const LOCAL_NODES: &str = "127.0.0.1:7100,127.0.0.1:7101,127.0.0.1:7102";

/// How long `call` waits. A view change takes only a small part of this time.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs or calls a replicated service
#[derive(Debug, Parser)]
struct Arguments {
    /// One HOST:PORT for each node, in the same order everywhere
    #[arg(long, global = true, value_delimiter = ',', default_value = LOCAL_NODES)]
    nodes: Vec<String>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a node
    Serve(Serve),
    /// Execute an operation, and print the reply as JSON
    Call {
        /// The operation as JSON
        #[arg(allow_negative_numbers = true)]
        operation: String,
    },
}

#[derive(Debug, Args)]
struct Serve {
    /// The position of this node in --nodes, starting at 0
    #[arg(long)]
    index: u8,
    /// The directory for the files of this node
    #[arg(long)]
    directory: PathBuf,
    /// Create the files, for the first start of a new cluster
    #[arg(long)]
    new_cluster: bool,
    /// Create the files, for a node that has lost its disk
    #[arg(long, conflicts_with = "new_cluster")]
    replace: bool,
}

/// A complete `main` function for a service, whose state begins as its default value.
///
/// ```text
/// PROGRAM serve --index 0 --directory data/0 --new-cluster    # the first start of a node
/// PROGRAM serve --index 0 --directory data/0                  # each later start
/// PROGRAM serve --index 0 --directory data/0 --replace        # after the loss of its disk
/// PROGRAM call '{"Take": [1, 7]}'                             # the operation and reply are JSON
/// ```
///
/// Both commands take `--nodes HOST:PORT,…`. The default is three nodes on this machine, at the
/// ports 7100 to 7102. `serve` returns only if the node cannot continue, and `call` gives up after
/// 10 seconds. The exit code is 1 after an error, and 2 for invalid arguments.
///
/// This function needs the feature `cli`, and starts its own tokio runtime. In a program with its
/// own options, call [`Node::open`] and [`TypedClient::connect`] instead.
#[must_use]
#[expect(clippy::print_stderr, reason = "this is the `main` of a program")]
pub fn main<S: Service + Default + Send + 'static>() -> ExitCode {
    match run::<S>(Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run<S: Service + Default + Send + 'static>(arguments: Arguments) -> Result<(), Box<dyn Error>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    match arguments.command {
        Command::Serve(options) => runtime.block_on(serve::<S>(options, &arguments.nodes)),
        Command::Call { operation } => runtime.block_on(call::<S>(&operation, &arguments.nodes)),
    }
}

async fn serve<S: Service + Default + Send + 'static>(
    options: Serve,
    nodes: &[String],
) -> Result<(), Box<dyn Error>> {
    let start = match (options.new_cluster, options.replace) {
        (true, _) => Start::NewCluster,
        (false, true) => Start::Replacement,
        (false, false) => Start::Restart,
    };
    match Node::open(options.directory, start, options.index, nodes, S::default()).await {
        Ok(node) => Err(node.ended().await.into()),
        Err(error @ StartError::NoFiles(_)) => {
            let hint = "Add --new-cluster if the cluster is new, or --replace if the disk was lost";
            Err(format!("{error}. {hint}").into())
        }
        Err(error) => Err(error.into()),
    }
}

async fn call<S: Service>(operation: &str, nodes: &[String]) -> Result<(), Box<dyn Error>> {
    let operation = serde_json::from_str(operation).unwrap_or_else(|error| {
        let text = format!("`{operation}` is not an operation in JSON: {error}");
        Arguments::command().error(ErrorKind::InvalidValue, text).exit()
    });
    let client = TypedClient::<S>::connect(nodes)?;
    let Ok(reply) = tokio::time::timeout(CALL_TIMEOUT, client.call(operation)).await else {
        let hint = "Check that a majority of the nodes is running";
        let text = format!("no reply in {CALL_TIMEOUT:?}, but the operation may still take effect");
        return Err(format!("{text}. {hint}").into());
    };
    writeln!(io::stdout(), "{}", serde_json::to_string(&reply?)?)?;
    Ok(())
}
