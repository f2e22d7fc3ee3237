//! Three nodes on one machine, each in its own process.

use std::fs;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};

use clap::Args;
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;

use crate::failed::Failed;
use crate::identity::Identity;
use crate::serve;

const NODES: u8 = 3;

/// The distance from the port for clients to the one for other nodes, and on to the metrics.
const PORTS: u16 = 1000;

/// Start three nodes on this machine
#[derive(Clone, Debug, Args)]
pub(crate) struct Local {
    /// The directory for the files of all nodes
    #[arg(long, default_value = "vsr-kv-data")]
    directory: PathBuf,
    /// The first of three ports for Redis clients
    #[arg(long, default_value_t = 6379, value_parser = clap::value_parser!(u16).range(1..=60000))]
    port: u16,
}

impl Local {
    /// Runs the nodes until a signal stops them.
    pub(crate) async fn run(self) -> Result<(), Failed> {
        let is_empty = fs::read_dir(&self.directory).map(|mut files| files.next().is_none());
        if !self.directory.exists() || is_empty.map_err(Failed::other)? {
            self.format()?;
        }
        let mut nodes = JoinSet::new();
        let mut inputs = Vec::new();
        for index in 0..NODES {
            let mut child = self.start(index).map_err(Failed::other)?;
            let (pid, port) = (child.id().unwrap_or_default(), self.port + u16::from(index));
            say(&format!("r{index} is process {pid}. Try `redis-cli -p {port}`"));
            // A node stops when its standard input ends, also after the sudden end of this process.
            inputs.push(child.stdin.take());
            nodes.spawn(async move { (index, child.wait().await) });
        }
        say("Ctrl-C stops all nodes.");
        let mut interrupt = signal(SignalKind::interrupt()).map_err(Failed::other)?;
        let mut terminate = signal(SignalKind::terminate()).map_err(Failed::other)?;
        loop {
            tokio::select! {
                _ = interrupt.recv() => break,
                _ = terminate.recv() => break,
                ended = nodes.join_next() => match ended {
                    Some(Ok((index, status))) => self.ended(index, &status),
                    Some(Err(error)) => return Err(Failed::other(error)),
                    None => return Err(Failed::Other("all nodes have ended".to_owned())),
                },
            }
        }
        drop(inputs);
        while nodes.join_next().await.is_some() {}
        Ok(())
    }

    /// Creates the files of all nodes or, if it is interrupted, of none.
    fn format(&self) -> Result<(), Failed> {
        let name = self.directory.file_name().map(|name| name.to_string_lossy());
        let name = name.ok_or_else(|| Failed::Input("--directory needs a name".to_owned()))?;
        let directory = self.directory.with_file_name(format!(".{name}.vsr-kv-draft"));
        let draft = Self { directory, ..self.clone() };
        if draft.directory.exists() {
            fs::remove_dir_all(&draft.directory).map_err(Failed::other)?;
        }
        (0..NODES).try_for_each(|index| serve::format(&draft.identity(index)))?;
        fs::rename(&draft.directory, &self.directory).map_err(Failed::other)
    }

    fn identity(&self, index: u8) -> Identity {
        let address = |index: u8| format!("127.0.0.1:{}", self.port + PORTS + u16::from(index));
        Identity {
            directory: self.directory.join(format!("r{index}")),
            index,
            nodes: (0..NODES).map(address).collect(),
        }
    }

    /// The arguments of `vsr-kv` that start a node.
    fn arguments(&self, index: u8) -> Vec<String> {
        let (identity, port) = (self.identity(index), self.port + u16::from(index));
        let directory = identity.directory.display().to_string();
        let announced =
            (0..NODES).map(|index| format!("127.0.0.1:{}", self.port + u16::from(index)));
        let arguments = [
            ("--directory", directory),
            ("--index", index.to_string()),
            ("--nodes", identity.nodes.join(",")),
            ("--listen", format!("127.0.0.1:{port}")),
            ("--announce", announced.collect::<Vec<_>>().join(",")),
            ("--metrics", format!("127.0.0.1:{}", port + 2 * PORTS)),
        ];
        let arguments = arguments.into_iter().flat_map(|(name, value)| [name.to_owned(), value]);
        std::iter::once("serve".to_owned()).chain(arguments).collect()
    }

    fn start(&self, index: u8) -> io::Result<Child> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(self.arguments(index)).arg("--follow-stdin").stdin(Stdio::piped());
        if std::env::var_os("RUST_LOG").is_none() {
            command.env("RUST_LOG", "error");
        }
        command.spawn()
    }

    fn ended(&self, index: u8, status: &io::Result<ExitStatus>) {
        let status = status.as_ref().map_or_else(ToString::to_string, ToString::to_string);
        let command = self.arguments(index).join(" ");
        say(&format!("r{index} has exited ({status}). Start it again:\n    vsr-kv {command}"));
    }
}

/// Prints a line. A closed output does not stop the nodes.
fn say(line: &str) {
    let _closed = writeln!(io::stdout(), "{line}");
}
