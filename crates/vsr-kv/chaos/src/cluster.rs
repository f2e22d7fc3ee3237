//! A cluster of real processes.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use test_ports::Ports;

use crate::client::{Connection, REPLY_MAX, Reply};

/// The number of nodes.
pub const NODES: usize = 3;

/// The number of lines of a log that an error shows.
const LINES_SHOWN: usize = 25;

/// Three `vsr-kv` nodes. They end with this value. All methods fail if the system refuses a call.
#[derive(Debug)]
pub struct Cluster {
    /// The path of `vsr-chaos`, which contains the server.
    program: PathBuf,
    /// For each node that runs another build: the path of that `vsr-kv`.
    builds: [Option<PathBuf>; NODES],
    sessions_max: u32,
    directory: TempDir,
    children: [Option<Child>; NODES],
    suspended: Option<usize>,
    ports: Ports,
}

impl Cluster {
    /// Starts a new cluster with this `--sessions-max`, and waits until it can lose any node.
    pub fn start(program: impl Into<PathBuf>, sessions_max: u32) -> io::Result<Self> {
        Self::start_with(program, None, sessions_max)
    }

    /// As [`Cluster::start`]. If there is a `build` of `vsr-kv`, all nodes begin with that one.
    pub fn start_with(
        program: impl Into<PathBuf>,
        build: Option<&Path>,
        sessions_max: u32,
    ) -> io::Result<Self> {
        let mut cluster = Self {
            program: program.into(),
            builds: std::array::from_fn(|_| build.map(Path::to_owned)),
            sessions_max,
            directory: tempfile::tempdir()?,
            children: Default::default(),
            suspended: None,
            ports: Ports::reserve()?,
        };
        (0..NODES).try_for_each(|node| cluster.succeed(node, "format"))?;
        cluster.repair()?;
        Ok(cluster)
    }

    /// Keeps the files of the nodes when the cluster ends, and returns their directory.
    pub fn keep_files(&mut self) -> &Path {
        self.directory.disable_cleanup(true);
        self.directory.path()
    }

    /// The port of a node for Redis clients.
    #[must_use]
    pub fn port(&self, node: usize) -> u16 {
        self.ports.numbers().nth(node).expect("a node")
    }

    /// The ports of all nodes for Redis clients.
    #[must_use]
    pub fn ports(&self) -> Vec<u16> {
        self.ports.numbers().take(NODES).collect()
    }

    /// The port of a node for Prometheus.
    #[must_use]
    pub fn metrics_port(&self, node: usize) -> u16 {
        self.port(NODES + node)
    }

    /// The port of a node for other nodes.
    #[must_use]
    pub fn peer_port(&self, node: usize) -> u16 {
        self.port(2 * NODES + node)
    }

    /// The directory of a node.
    #[must_use]
    pub fn directory(&self, node: usize) -> PathBuf {
        self.directory.path().join(format!("r{node}"))
    }

    /// The messages that a node has printed in all its lives.
    #[must_use]
    pub fn log(&self, node: usize) -> String {
        fs::read_to_string(self.directory(node).with_extension("log")).unwrap_or_default()
    }

    /// Changes `--sessions-max` for all later starts.
    pub const fn set_sessions_max(&mut self, sessions_max: u32) {
        self.sessions_max = sessions_max;
    }

    /// Restarts a node with this `build` of `vsr-kv`, or else with the build under test. Waits until
    /// the node has caught up.
    pub fn restart_with(&mut self, node: usize, build: Option<&Path>) -> io::Result<()> {
        self.stop(node)?;
        self.builds[node] = build.map(Path::to_owned);
        self.repair()
    }

    /// Fails unless all nodes complete a checkpoint, for which clients must be writing. The nodes
    /// compare their states at each checkpoint.
    pub fn await_checkpoint(&self) -> io::Result<()> {
        let commit = self.info(0, "commit")?;
        (0..NODES).try_for_each(|node| {
            self.wait(node, "has no new checkpoint", || Ok(self.info(node, "checkpoint")? > commit))
        })
    }

    fn command(&self, node: usize, name: &str) -> Command {
        let build = self.builds[node].as_ref();
        let mut command = Command::new(build.unwrap_or(&self.program));
        command.args(build.is_none().then_some("server"));
        command.args([name, "--directory"]).arg(self.directory(node));
        if name != "accept-copy" {
            let nodes = (0..NODES).map(|node| format!("127.0.0.1:{}", self.peer_port(node)));
            let nodes = nodes.collect::<Vec<_>>().join(",");
            command.args(["--index", &node.to_string(), "--nodes", &nodes]);
        }
        command
    }

    /// Runs a command of `vsr-kv` for a node, with further arguments.
    pub fn run(&self, node: usize, name: &str, arguments: &[&str]) -> io::Result<Output> {
        self.command(node, name).args(arguments).output()
    }

    /// Runs a command of `vsr-kv` for a node. It must succeed.
    pub(crate) fn succeed(&self, node: usize, name: &str) -> io::Result<()> {
        let output = self.run(node, name, &[])?;
        if output.status.success() { Ok(()) } else { Err(io::Error::other(format!("{output:?}"))) }
    }

    /// Starts a node, unless it has been started.
    pub fn start_node(&mut self, node: usize) -> io::Result<()> {
        if self.children[node].is_none() {
            let log = self.directory(node).with_extension("log");
            let mut command = self.command(node, "serve");
            // Each node reserves disk space for more than twice its memory.
            command.args(["--memory-max", "16", "--sessions-max", &self.sessions_max.to_string()]);
            command.args(["--listen", &format!("127.0.0.1:{}", self.port(node))]);
            command.args(["--metrics", &format!("127.0.0.1:{}", self.metrics_port(node))]);
            command
                .stdin(Stdio::null())
                .stderr(File::options().create(true).append(true).open(log)?);
            self.children[node] = Some(command.spawn()?);
        }
        Ok(())
    }

    /// Ends a node with `SIGKILL`.
    pub fn kill(&mut self, node: usize) -> io::Result<()> {
        self.end(node, Signal::KILL)
    }

    /// Ends a node with `SIGTERM`, and waits for its end.
    pub fn stop(&mut self, node: usize) -> io::Result<()> {
        self.end(node, Signal::TERM)
    }

    fn end(&mut self, node: usize, signal: Signal) -> io::Result<()> {
        self.signal(node, signal)?;
        self.children[node].take().map_or(Ok(()), |mut child| child.wait().map(drop))
    }

    /// Only `end` waits for a process, so no other one can have its number.
    fn signal(&self, node: usize, signal: Signal) -> io::Result<()> {
        let pid = self.children[node].as_ref().map(Pid::from_child);
        Ok(pid.map_or(Ok(()), |pid| kill_process(pid, signal))?)
    }

    /// Suspends a node until [`Cluster::repair`].
    pub(crate) fn suspend(&mut self, node: usize) -> io::Result<()> {
        self.suspended = Some(node);
        self.signal(node, Signal::STOP)
    }

    /// Lets all nodes run. Fails unless they answer, vote and catch up.
    pub fn repair(&mut self) -> io::Result<()> {
        self.suspended.take().map_or(Ok(()), |node| self.signal(node, Signal::CONT))?;
        (0..NODES).try_for_each(|node| self.start_node(node))?;
        self.await_progress()?;
        (0..NODES).try_for_each(|node| {
            self.wait(node, "does not vote", || Ok(self.info(node, "votes")? == 1))?;
            self.await_caught_up(node)
        })
    }

    /// Fails unless each node that runs answers a write.
    pub fn await_progress(&self) -> io::Result<()> {
        let runs = |node: &usize| self.children[*node].is_some() && self.suspended != Some(*node);
        (0..NODES).filter(runs).try_for_each(|node| {
            self.wait(node, "does not answer", || {
                let reply =
                    Connection::open(self.port(node))?.call(&["SET", "progress", "made"])?;
                Ok(reply == Reply::Status("OK".into()))
            })
        })
    }

    /// Fails unless a node executes everything that any node has committed now.
    pub fn await_caught_up(&self, node: usize) -> io::Result<()> {
        let commit = (0..NODES).filter_map(|node| self.info(node, "commit").ok()).max();
        self.wait(node, "has not caught up", || Ok(Some(self.info(node, "commit")?) >= commit))
    }

    /// Fails unless the last line of a node gives this reason for its end.
    pub(crate) fn await_end(&mut self, node: usize, reason: &str) -> io::Result<()> {
        let has_ended = || Ok(self.log(node).lines().last().is_some_and(|it| it.contains(reason)));
        self.wait(node, "has not ended", has_ended)?;
        self.kill(node)
    }

    fn wait(
        &self,
        node: usize,
        what: &str,
        holds: impl Fn() -> io::Result<bool>,
    ) -> io::Result<()> {
        let began = Instant::now();
        while !holds().unwrap_or(false) {
            if began.elapsed() > REPLY_MAX {
                let log = self.log(node);
                let start = log.rmatch_indices('\n').nth(LINES_SHOWN).map_or(0, |it| it.0);
                return Err(io::Error::other(format!("r{node} {what}. Its log:{}", &log[start..])));
            }
            thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }

    /// A number of `INFO`. Fails if the node does not answer.
    pub fn info(&self, node: usize, field: &str) -> io::Result<u64> {
        let Reply::Value(Some(text)) = Connection::open(self.port(node))?.call(&["INFO"])? else {
            return Err(io::ErrorKind::InvalidData.into());
        };
        let value = text.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
        value.and_then(|value| value.parse().ok()).ok_or_else(|| io::ErrorKind::InvalidData.into())
    }

    /// The current primary, if a running node says that it leads.
    #[must_use]
    pub fn primary(&self) -> Option<usize> {
        let views = (0..NODES).filter(|node| self.info(*node, "primary").is_ok_and(|it| it == 1));
        views.max_by_key(|node| self.info(*node, "view").unwrap_or_default())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for node in 0..NODES {
            // The processes belong to this value alone.
            let _ended = self.kill(node);
        }
    }
}
