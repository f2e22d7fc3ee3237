//! A cluster of real processes.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Output};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use tempfile::TempDir;

use crate::client::{Connection, Reply};
use crate::demand::Demand;
use crate::disk::DiskErrors;
use crate::network::Network;
use crate::node::{Disk, NODES, Node, Options, PLACES, copy_files};
use crate::pace::Pace;
use crate::ports::Ports;

/// The number of intact nodes that must answer.
const MAJORITY: usize = NODES / 2 + 1;

/// The time that a healthy cluster may take to answer. It is generous, because machines are slow.
const PATIENCE: Duration = Duration::from_secs(30);

/// The number of lines of a file that an error shows.
const LINES_SHOWN: usize = 25;

/// Three `vsr-kv` nodes whose connections pass through proxies. They end with this value.
#[derive(Debug)]
pub struct Cluster {
    options: Options,
    directory: TempDir,
    nodes: Vec<Node>,
    /// The places of the nodes, as the next one that starts learns them.
    places: [usize; NODES],
    network: Arc<Network>,
    pace: Pace,
    demand: Demand,
    events: File,
    started: Instant,
    _ports: Ports,
}

impl Cluster {
    /// Starts a new cluster, and waits until it answers and can lose any node.
    ///
    /// # Errors
    ///
    /// When a process cannot start, or the cluster does not answer.
    pub fn start(options: Options) -> io::Result<Self> {
        let network = Arc::new(Network::default());
        let ports = Ports::reserve()?;
        let numbers: Vec<_> = ports.numbers().collect();
        let (clients, rest) = numbers.split_at(NODES);
        let (metrics, peers) = rest.split_at(NODES);
        let directory = tempfile::tempdir()?;
        let places = [0; NODES];
        let node = |index: usize| {
            let address = |to: usize, place: usize| {
                let port = peers[PLACES * to + place];
                let port = if to == index { port } else { network.proxy(index, to, port)? };
                Ok::<_, io::Error>(format!("127.0.0.1:{port}"))
            };
            let addresses = (0..NODES).map(|to| Ok([address(to, 0)?, address(to, 1)?]));
            Ok(Node {
                index,
                root: directory.path().to_owned(),
                port: clients[index],
                metrics: metrics[index],
                addresses: addresses.collect::<io::Result<_>>()?,
                places,
                child: None,
                is_suspended: false,
                disk: Disk::Whole,
                disk_errors: DiskErrors::default(),
                is_disk_full: false,
            })
        };
        let nodes = (0..NODES).map(node).collect::<io::Result<_>>()?;
        let (pace, events) =
            (Pace::start(directory.path())?, File::create(directory.path().join("events"))?);
        let (demand, started) = (Demand::default(), Instant::now());
        let mut cluster = Self {
            options,
            directory,
            nodes,
            places,
            network,
            pace,
            demand,
            events,
            started,
            _ports: ports,
        };
        for node in 0..NODES {
            cluster.format(node)?;
            cluster.start_node(node)?;
        }
        cluster.await_progress()?;
        // A node that starts after the others have founded the cluster must join first.
        (0..NODES).try_for_each(|node| cluster.await_vote(node))?;
        Ok(cluster)
    }

    /// The clock for deadlines.
    #[must_use]
    pub const fn pace(&self) -> &Pace {
        &self.pace
    }

    pub(crate) const fn demand(&self) -> &Demand {
        &self.demand
    }

    /// Records what happened to the cluster, and which nodes must answer from now on.
    fn changed(&mut self, what: &str) {
        let (now, real) = (self.pace.now(), self.started.elapsed());
        let _not_recorded = writeln!(self.events, "{real:>9.2?}  scaled {now:>9.2?}  {what}");
        let nodes = &self.nodes;
        let reaches = |from: usize, to: usize| {
            nodes[from].places[to] == nodes[to].places[to] && !self.network.is_held(from, to)
        };
        let must_answer = |node: usize| {
            let others = (0..NODES).filter(|other| {
                nodes[*other].is_intact() && reaches(node, *other) && reaches(*other, node)
            });
            nodes[node].is_intact() && others.count() >= MAJORITY
        };
        self.demand.set(std::array::from_fn(must_answer), now);
    }

    /// What happened to the cluster last, with one line for each event.
    #[must_use]
    pub fn last_events(&self) -> String {
        last_lines(&fs::read_to_string(self.directory.path().join("events")).unwrap_or_default())
    }

    /// Keeps the files when this value is dropped. Returns their directory.
    pub fn keep_files(&mut self) -> &Path {
        self.directory.disable_cleanup(true);
        self.directory.path()
    }

    /// The port of a node for Redis clients.
    #[must_use]
    pub fn port(&self, node: usize) -> u16 {
        self.nodes[node].port
    }

    /// The ports of all nodes for Redis clients.
    #[must_use]
    pub fn ports(&self) -> Vec<u16> {
        self.nodes.iter().map(|node| node.port).collect()
    }

    /// The port of a node for Prometheus.
    #[must_use]
    pub fn metrics_port(&self, node: usize) -> u16 {
        self.nodes[node].metrics
    }

    /// The port of a node for other nodes.
    #[must_use]
    pub fn peer_port(&self, node: usize) -> u16 {
        let state = &self.nodes[node];
        let port = state.addresses[node][state.places[node]].rsplit(':').next();
        port.and_then(|port| port.parse().ok()).expect("an address with a port")
    }

    /// The directory of a node.
    #[must_use]
    pub fn directory(&self, node: usize) -> PathBuf {
        self.nodes[node].directory()
    }

    /// The messages that a node has printed in all its lives.
    #[must_use]
    pub fn log(&self, node: usize) -> String {
        fs::read_to_string(self.nodes[node].file("log")).unwrap_or_default()
    }

    /// Changes `--sessions-max` for all later starts.
    pub const fn set_sessions_max(&mut self, sessions_max: u32) {
        self.options.sessions_max = sessions_max;
    }

    /// Runs a command of `vsr-kv` for a node, with further arguments.
    ///
    /// # Errors
    ///
    /// When the process cannot start.
    pub fn run(&self, node: usize, name: &str, arguments: &[&str]) -> io::Result<Output> {
        self.nodes[node].command(&self.options, name).args(arguments).output()
    }

    /// Formats the disk of a node that is down, as for a new cluster.
    ///
    /// # Errors
    ///
    /// When the disk is in use, or the files cannot be created.
    pub fn format(&self, node: usize) -> io::Result<()> {
        self.nodes[node].run(&self.options, "format")
    }

    /// Replaces the lost disk of a node that is down.
    ///
    /// # Errors
    ///
    /// When the files cannot be deleted or created.
    pub fn replace_disk(&mut self, node: usize) -> io::Result<()> {
        fs::remove_dir_all(self.directory(node))?;
        self.nodes[node].disk = Disk::Lost;
        self.changed(&format!("replace the disk of r{node}"));
        self.nodes[node].run(&self.options, "replace")
    }

    /// Starts a node that is down.
    ///
    /// # Errors
    ///
    /// When the process cannot start.
    pub fn start_node(&mut self, node: usize) -> io::Result<()> {
        if self.nodes[node].child.is_none() {
            let before = self.directory(node);
            self.nodes[node].places = self.places;
            if before != self.directory(node) {
                copy_files(&before, &self.directory(node))?;
                fs::remove_dir_all(before)?;
                self.nodes[node].accept_copy(&self.options)?;
            }
            self.nodes[node].start(&self.options)?;
            self.nodes[node].is_suspended = false;
            self.changed(&format!("start r{node}"));
        }
        Ok(())
    }

    /// Changes the address of a node in `--nodes`. Each node learns it at its next start. The node
    /// itself moves with its directory then.
    pub fn change_address(&mut self, node: usize) {
        self.places[node] = (self.places[node] + 1) % PLACES;
    }

    /// Copies the disk of a node that runs, as the snapshot of a virtual machine does.
    ///
    /// # Errors
    ///
    /// When the files cannot be copied.
    pub fn copy_disk(&mut self, node: usize) -> io::Result<()> {
        self.suspend(node)?;
        let copied = copy_files(&self.directory(node), &self.nodes[node].file("copy"));
        self.resume(node)?;
        copied
    }

    /// Brings back the last copy of the disk of a node that is down. `in_place` keeps the files and
    /// changes their content, as a snapshot does, and the node starts with `--distrust-disk`.
    ///
    /// # Errors
    ///
    /// When the files cannot be copied.
    pub fn restore_disk(&mut self, node: usize, in_place: bool) -> io::Result<()> {
        self.nodes[node].disk = if in_place { Disk::Snapshot } else { Disk::Lost };
        self.changed(&format!("restore the disk of r{node}, in place: {in_place}"));
        let (directory, copy) = (self.directory(node), self.nodes[node].file("copy"));
        // The copy of a new disk may have a lower level, and so other names.
        if !in_place || copy.join("log").is_file() {
            fs::remove_dir_all(&directory)?;
        }
        copy_files(&copy, &directory)?;
        fs::remove_dir_all(copy)
    }

    /// Moves the wall clock of a node by some seconds. Returns `false` if `faketime` is missing.
    ///
    /// # Errors
    ///
    /// When the file of the clock cannot be written.
    pub fn set_clock(&self, node: usize, seconds: i64) -> io::Result<bool> {
        self.nodes[node].set_clock(seconds)
    }

    /// Lets reads and writes of a node fail.
    ///
    /// # Errors
    ///
    /// When the node cannot be told.
    pub fn set_disk_errors(&mut self, node: usize, errors: DiskErrors) -> io::Result<()> {
        self.nodes[node].set_disk_errors(errors)?;
        self.changed(&format!("r{node} has {errors:?}"));
        Ok(())
    }

    /// Ends a node with `SIGKILL`.
    ///
    /// # Errors
    ///
    /// When the system refuses the signal.
    pub fn kill(&mut self, node: usize) -> io::Result<()> {
        self.end(node, Signal::KILL).map(drop)
    }

    /// Ends a node with `SIGTERM` and waits for its end.
    ///
    /// # Errors
    ///
    /// When the system refuses the signal.
    pub fn stop(&mut self, node: usize) -> io::Result<Option<ExitStatus>> {
        self.end(node, Signal::TERM)
    }

    fn end(&mut self, node: usize, signal: Signal) -> io::Result<Option<ExitStatus>> {
        // A node that stops need not answer any more.
        self.nodes[node].is_suspended = true;
        self.changed(&format!("{signal:?} to r{node}"));
        self.nodes[node].signal(signal)?;
        let status = self.nodes[node].wait();
        self.nodes[node].is_suspended = false;
        status
    }

    /// Suspends a node.
    ///
    /// # Errors
    ///
    /// When the system refuses the signal.
    pub fn suspend(&mut self, node: usize) -> io::Result<()> {
        self.nodes[node].is_suspended = true;
        self.changed(&format!("suspend r{node}"));
        self.nodes[node].signal(Signal::STOP)
    }

    /// Continues a suspended node.
    ///
    /// # Errors
    ///
    /// When the system refuses the signal.
    pub fn resume(&mut self, node: usize) -> io::Result<()> {
        if std::mem::take(&mut self.nodes[node].is_suspended) {
            self.nodes[node].signal(Signal::CONT)?;
            self.changed(&format!("resume r{node}"));
        }
        Ok(())
    }

    /// Holds or releases the bytes from one node to another one.
    pub fn hold(&mut self, from: usize, to: usize, is_held: bool) {
        if self.network.is_held(from, to) != is_held {
            self.network.hold(from, to, is_held);
            self.changed(&format!("hold r{from} to r{to}: {is_held}"));
        }
    }

    /// Delays the bytes from one node to another one.
    pub fn delay(&mut self, from: usize, to: usize, delay: Duration) {
        if self.network.delay(from, to, delay) != delay {
            self.changed(&format!("delay r{from} to r{to} by {delay:?}"));
        }
    }

    /// Breaks all connections between nodes. They open new ones.
    pub fn break_connections(&mut self) {
        self.network.break_all();
        self.changed("break all connections");
    }

    /// Whether [`Cluster::fill_disk`] has filled the disk of a node.
    #[must_use]
    pub fn is_disk_full(&self, node: usize) -> bool {
        self.nodes[node].is_disk_full
    }

    /// Replaces the file for checkpoints of a node that is down by a device that is always full, or
    /// puts the file back.
    ///
    /// # Errors
    ///
    /// When a file cannot be renamed.
    pub fn fill_disk(&mut self, node: usize, is_full: bool) -> io::Result<()> {
        self.nodes[node].is_disk_full = is_full;
        self.changed(&format!("the disk of r{node} is full: {is_full}"));
        let (file, kept) =
            (self.directory(node).join("checkpoints"), self.directory(node).join("kept"));
        if is_full {
            fs::rename(&file, &kept)?;
            symlink("/dev/full", &file)
        } else if kept.exists() {
            fs::rename(kept, file)
        } else {
            Ok(())
        }
    }

    /// Waits until a node ends by itself. Returns `None` if it does not.
    ///
    /// # Errors
    ///
    /// When the state of the process is unknown.
    pub fn await_end(&mut self, node: usize) -> io::Result<Option<ExitStatus>> {
        let pace = self.pace.clone();
        let has_ended = || self.nodes[node].has_ended().unwrap_or(true);
        if pace.wait(PATIENCE, has_ended) { self.nodes[node].wait() } else { Ok(None) }
    }

    /// Whether a process that was started has ended by itself.
    ///
    /// # Errors
    ///
    /// When the state of the process is unknown.
    pub fn has_ended(&mut self, node: usize) -> io::Result<bool> {
        self.nodes[node].has_ended()
    }

    /// States that a node will end by itself, and need not answer any more.
    pub fn expect_end(&mut self, node: usize) {
        self.nodes[node].is_suspended = true;
        self.changed(&format!("r{node} will end"));
    }

    /// Ends the errors of all disks, and waits until all nodes have the same data and vote. Nodes
    /// that have ended because of such an error start again.
    ///
    /// # Errors
    ///
    /// When a node has ended for another reason, or does not catch up.
    pub fn await_recovery(&mut self) -> io::Result<()> {
        let had_errors: [bool; NODES] =
            std::array::from_fn(|node| self.nodes[node].disk_errors != DiskErrors::default());
        for node in (0..NODES).filter(|node| had_errors[*node]) {
            self.set_disk_errors(node, DiskErrors::default())?;
        }
        let (pace, mut written) = (self.pace.clone(), None);
        let mut result = Ok(());
        let has_recovered = pace.wait(PATIENCE, || {
            let mut nodes = (0..NODES).zip(had_errors);
            result = nodes.try_for_each(|(node, had)| self.restart_if_ended(node, had));
            if result.is_err() {
                return true;
            }
            // What is written now is on no node yet.
            if written.is_none() && (0..NODES).any(|node| self.write(node).is_ok()) {
                written = Some(self.newest_commit());
            }
            written.is_some_and(|written| {
                (0..NODES).all(|node| {
                    self.info(node, "commit").is_ok_and(|it| it >= written)
                        && self.info(node, "votes").is_ok_and(|it| it == 1)
                })
            })
        });
        result?;
        if has_recovered {
            self.nodes.iter_mut().for_each(|node| node.disk = Disk::Whole);
            self.changed("all nodes have recovered");
            return Ok(());
        }
        let nodes = (0..NODES).map(|node| format!("r{node}:\n{}", self.log_end(node)));
        let logs = nodes.collect::<Vec<_>>().join("\n");
        Err(io::Error::other(format!(
            "the nodes have not recovered within {PATIENCE:?}. Their logs:\n{logs}"
        )))
    }

    fn restart_if_ended(&mut self, node: usize, is_excused: bool) -> io::Result<()> {
        if !self.has_ended(node)? {
            return Ok(());
        }
        if !is_excused {
            return Err(io::Error::other(format!("r{node} has ended:\n{}", self.log_end(node))));
        }
        self.kill(node)?;
        self.start_node(node)
    }

    fn write(&self, node: usize) -> io::Result<()> {
        let reply = Connection::open(self.port(node))?.call(&["SET", "progress", "made"])?;
        if reply == Reply::Status("OK".into()) {
            Ok(())
        } else {
            Err(io::Error::other(format!("{reply:?}")))
        }
    }

    /// Waits until every node that runs answers a write.
    ///
    /// # Errors
    ///
    /// When one does not.
    pub fn await_progress(&self) -> io::Result<()> {
        for (node, state) in self.nodes.iter().enumerate() {
            if state.child.is_some() {
                self.await_node(node, "does not answer", || self.write(node).is_ok())?;
            }
        }
        Ok(())
    }

    /// Waits until a node has executed everything that any node has committed now.
    ///
    /// # Errors
    ///
    /// When it does not.
    pub fn await_caught_up(&self, node: usize) -> io::Result<()> {
        let commit = self.newest_commit();
        self.await_node(node, "has not caught up", || {
            self.info(node, "commit").is_ok_and(|own| own >= commit)
        })
    }

    /// Waits until the cluster has accepted the disk of a node.
    ///
    /// # Errors
    ///
    /// When it does not.
    pub fn await_vote(&self, node: usize) -> io::Result<()> {
        self.await_node(node, "does not vote", || self.info(node, "votes").is_ok_and(|it| it == 1))
    }

    fn newest_commit(&self) -> u64 {
        let commits = (0..NODES).filter_map(|node| self.info(node, "commit").ok());
        commits.max().unwrap_or_default()
    }

    fn await_node(&self, node: usize, what: &str, holds: impl FnMut() -> bool) -> io::Result<()> {
        if self.pace.wait(PATIENCE, holds) {
            return Ok(());
        }
        let log = self.log_end(node);
        Err(io::Error::other(format!("r{node} {what} within {PATIENCE:?}. Its log:\n{log}")))
    }

    fn log_end(&self, node: usize) -> String {
        last_lines(&self.log(node))
    }

    /// A number of `INFO`.
    ///
    /// # Errors
    ///
    /// When the node does not answer.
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
        self.pace.stop();
    }
}

fn last_lines(text: &str) -> String {
    let start = text.trim_end().rmatch_indices('\n').nth(LINES_SHOWN - 1);
    start.map_or(text, |(start, _)| &text[start + 1..]).to_owned()
}
