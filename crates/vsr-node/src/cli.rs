//! A ready-made command line for a [`Service`]: it runs a node, or calls the cluster.

use std::error::Error;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::error::ErrorKind;
use clap::{Args, CommandFactory as _, Parser, Subcommand};
use tracing::Level;

use crate::transport::is_loopback;
use crate::typed::TypedClient;
use crate::{Node, Security, Service, Start, StartError, Tls, TlsFiles};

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
    #[command(flatten)]
    protection: Protection,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Args)]
struct Protection {
    /// The certificate of this node or client, and its chain. All connections then use TLS
    #[arg(long, global = true)]
    tls_cert: Option<PathBuf>,
    /// The private key of --tls-cert
    #[arg(long, global = true)]
    tls_key: Option<PathBuf>,
    /// The CA that signs the certificates of nodes
    #[arg(long, global = true)]
    tls_node_ca: Option<PathBuf>,
    /// The CA that signs the certificates of clients. Without it, a node accepts only clients that
    /// have the certificate of a node
    #[arg(long, global = true)]
    tls_client_ca: Option<PathBuf>,
    /// Allow addresses beyond loopback without TLS. Any program that can reach a node can then read
    /// and change all data
    #[arg(long, global = true)]
    insecure: bool,
}

impl Protection {
    /// The security that these options ask for, or the reason why they are wrong for `nodes`.
    ///
    /// clap cannot check these rules, because the options may come before or after the command.
    fn security(self, nodes: &[String]) -> Result<Security, String> {
        let Self { tls_cert, tls_key, tls_node_ca, tls_client_ca, insecure } = self;
        match (tls_cert, tls_key, tls_node_ca, tls_client_ca) {
            (None, None, None, None) if insecure => Ok(Security::Insecure),
            (None, None, None, None) => match nodes.iter().find(|node| !is_loopback(node)) {
                None => Ok(Security::Loopback),
                Some(node) => Err(format!(
                    "{node} in --nodes is not a loopback address, so the cluster needs TLS. Add \
                     --tls-cert, --tls-key and --tls-node-ca. To run without encryption and \
                     authentication, or to upgrade a cluster that does, add --insecure"
                )),
            },
            _ if insecure => Err("--insecure cannot be used with the options for TLS".to_owned()),
            (Some(certificate), Some(key), Some(node_ca), client_ca) => {
                let tls = Tls::read(&TlsFiles { certificate, key, node_ca, client_ca });
                tls.map(Security::Tls).map_err(|error| error.to_string())
            }
            _ => Err("TLS needs all of --tls-cert, --tls-key and --tls-node-ca".to_owned()),
        }
    }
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
/// ports 7100 to 7102. Addresses beyond loopback need `--tls-cert`, `--tls-key` and
/// `--tls-node-ca`, or else `--insecure`.
///
/// `serve` returns only if the node cannot continue, and `call` gives up after 10 seconds. The exit
/// code is 1 after an error, and 2 for invalid arguments. Warnings go to the standard error, unless
/// the program has installed a `tracing` subscriber.
///
/// This function needs the feature `cli`, and starts its own tokio runtime. In a program with its
/// own options, call [`Node::open`] and [`TypedClient::connect`] instead.
#[must_use]
#[expect(clippy::print_stderr, reason = "this is the `main` of a program")]
pub fn main<S: Service + Default + Send + 'static>() -> ExitCode {
    let log = tracing_subscriber::fmt().with_max_level(Level::WARN).with_ansi(false);
    let _has_own_subscriber = log.with_writer(io::stderr).try_init().is_err();
    match run::<S>(Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run<S: Service + Default + Send + 'static>(arguments: Arguments) -> Result<(), Box<dyn Error>> {
    let Arguments { nodes, protection, command } = arguments;
    let security = protection.security(&nodes).unwrap_or_else(|text| refuse_arguments(&text));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    match command {
        Command::Serve(options) => runtime.block_on(serve::<S>(options, &nodes, security)),
        Command::Call { operation } => runtime.block_on(call::<S>(&operation, &nodes, security)),
    }
}

/// Ends the program as clap does for invalid arguments.
fn refuse_arguments(text: &str) -> ! {
    Arguments::command().error(ErrorKind::InvalidValue, text).exit()
}

async fn serve<S: Service + Default + Send + 'static>(
    options: Serve,
    nodes: &[String],
    security: Security,
) -> Result<(), Box<dyn Error>> {
    let start = match (options.new_cluster, options.replace) {
        (true, _) => Start::NewCluster,
        (false, true) => Start::Replacement,
        (false, false) => Start::Restart,
    };
    match Node::open_with(options.directory, start, options.index, nodes, S::default(), security)
        .await
    {
        Ok(node) => Err(node.ended().await.into()),
        Err(error @ StartError::NoFiles(_)) => {
            let hint = "Add --new-cluster if the cluster is new, or --replace if the disk was lost";
            Err(format!("{error}. {hint}").into())
        }
        Err(error) => Err(error.into()),
    }
}

async fn call<S: Service>(
    operation: &str,
    nodes: &[String],
    security: Security,
) -> Result<(), Box<dyn Error>> {
    let operation = serde_json::from_str(operation).unwrap_or_else(|error| {
        refuse_arguments(&format!("`{operation}` is not an operation in JSON: {error}"))
    });
    let client = TypedClient::<S>::connect_with(nodes, security)?;
    let Ok(reply) = tokio::time::timeout(CALL_TIMEOUT, client.call(operation)).await else {
        let hint = "Check that a majority of the nodes is running";
        let text = format!("no reply in {CALL_TIMEOUT:?}, but the operation may still take effect");
        return Err(format!("{text}. {hint}").into());
    };
    writeln!(io::stdout(), "{}", serde_json::to_string(&reply?)?)?;
    Ok(())
}
