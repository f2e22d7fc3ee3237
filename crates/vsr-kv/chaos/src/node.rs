//! A process of a cluster, and its files.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::disk::{DiskErrors, ERRORS_PATH};

/// The library that fakes the clock of a process, from the Debian package `faketime`.
const FAKETIME: &str = "/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1";

/// The number of nodes.
pub const NODES: usize = 3;

/// The number of places between which a node moves. Each has a directory and an address.
pub(crate) const PLACES: usize = 2;

/// The parameters of a cluster.
#[derive(Clone, Debug)]
pub struct Options {
    /// The server: a program, and the arguments before those of `vsr-kv`.
    pub server: Vec<OsString>,
    /// The value of `--sessions-max`.
    pub sessions_max: u32,
}

/// What a disk has of the writes that its node has acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Disk {
    Whole,
    /// It is new or a refused copy, and has not joined yet.
    Lost,
    /// It went back to a snapshot, and has not joined again yet.
    Snapshot,
}

#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) index: usize,
    /// The directory of the cluster.
    pub(crate) root: PathBuf,
    /// The port for clients.
    pub(crate) port: u16,
    /// The port for metrics.
    pub(crate) metrics: u16,
    /// The addresses of all nodes in all places, as this node reaches them.
    pub(crate) addresses: Vec<[String; PLACES]>,
    /// The places of all nodes, as `--nodes` of this one states them.
    pub(crate) places: [usize; NODES],
    pub(crate) child: Option<Child>,
    pub(crate) is_suspended: bool,
    pub(crate) disk: Disk,
    pub(crate) disk_errors: DiskErrors,
    /// Whether checkpoints have no space.
    pub(crate) is_disk_full: bool,
}

impl Node {
    pub(crate) fn directory(&self) -> PathBuf {
        self.root.join(format!("r{}-{}", self.index, self.places[self.index]))
    }

    /// A file beside the directory of the node.
    pub(crate) fn file(&self, kind: &str) -> PathBuf {
        self.root.join(format!("r{}.{kind}", self.index))
    }

    /// Runs a command of `vsr-kv` for this node.
    pub(crate) fn run(&self, options: &Options, name: &str) -> io::Result<()> {
        succeed(&mut self.command(options, name))
    }

    /// Declares that the directory is a complete copy.
    pub(crate) fn accept_copy(&self, options: &Options) -> io::Result<()> {
        succeed(&mut self.command_for_directory(options, "accept-copy"))
    }

    pub(crate) fn command(&self, options: &Options, name: &str) -> Command {
        let nodes = self.addresses.iter().zip(self.places).map(|(node, place)| &*node[place]);
        let mut command = self.command_for_directory(options, name);
        command.arg("--index").arg(self.index.to_string());
        command.arg("--nodes").arg(nodes.collect::<Vec<_>>().join(","));
        command
    }

    fn command_for_directory(&self, options: &Options, name: &str) -> Command {
        let (program, arguments) = options.server.split_first().expect("a program");
        let mut command = Command::new(program);
        command.args(arguments).arg(name).arg("--directory").arg(self.directory());
        command.stdin(Stdio::null());
        command
    }

    pub(crate) fn start(&mut self, options: &Options) -> io::Result<()> {
        let log = File::options().create(true).append(true).open(self.file("log"))?;
        let mut command = self.command(options, "serve");
        command.args(["--sessions-max", &options.sessions_max.to_string()]);
        // Each node reserves disk space for more than twice of it.
        command.args(["--memory-max", "16"]);
        command.args(["--listen", &format!("127.0.0.1:{}", self.port)]);
        command.args(["--metrics", &format!("127.0.0.1:{}", self.metrics)]);
        command.args((self.disk == Disk::Snapshot).then_some("--distrust-disk"));
        command.env(ERRORS_PATH, self.file("errors")).env("NO_COLOR", "1").stderr(log);
        if Path::new(FAKETIME).exists() {
            let clock = self.file("clock");
            if !clock.exists() {
                fs::write(&clock, "+0")?;
            }
            command.env("LD_PRELOAD", FAKETIME).env("FAKETIME_TIMESTAMP_FILE", clock);
            command.env("FAKETIME_DONT_FAKE_MONOTONIC", "1").env("FAKETIME_CACHE_DURATION", "1");
        }
        self.child = Some(command.spawn()?);
        Ok(())
    }

    pub(crate) fn set_clock(&self, seconds: i64) -> io::Result<bool> {
        fs::write(self.file("clock"), format!("{seconds:+}"))?;
        Ok(Path::new(FAKETIME).exists())
    }

    pub(crate) fn set_disk_errors(&mut self, errors: DiskErrors) -> io::Result<()> {
        self.disk_errors = errors;
        // The node must never read half of the file.
        let (draft, path) = (self.file("draft"), self.file("errors"));
        fs::write(&draft, errors.encode())?;
        fs::rename(draft, path)
    }

    /// Whether the node must answer, if it reaches enough others of which the same is true.
    pub(crate) fn is_intact(&self) -> bool {
        let is_disk_intact = self.disk_errors == DiskErrors::default() && !self.is_disk_full;
        self.child.is_some() && !self.is_suspended && self.disk == Disk::Whole && is_disk_intact
    }

    /// Sends a signal to the process, if it still runs.
    pub(crate) fn signal(&mut self, signal: Signal) -> io::Result<()> {
        // Another process may get the number of one that has ended.
        let has_ended = self.has_ended()?;
        match &self.child {
            Some(child) if !has_ended => Ok(kill_process(Pid::from_child(child), signal)?),
            Some(_) | None => Ok(()),
        }
    }

    /// Waits for the end of the process.
    pub(crate) fn wait(&mut self) -> io::Result<Option<ExitStatus>> {
        self.child.take().map(|mut child| child.wait()).transpose()
    }

    pub(crate) fn has_ended(&mut self) -> io::Result<bool> {
        match &mut self.child {
            Some(child) => Ok(child.try_wait()?.is_some()),
            None => Ok(false),
        }
    }
}

fn succeed(command: &mut Command) -> io::Result<()> {
    let status = command.status()?;
    if status.success() { Ok(()) } else { Err(io::Error::other(format!("{command:?}: {status}"))) }
}

/// Copies the files of a directory. Files that exist keep their time of creation. Most of a log is
/// empty, and takes no space in the copy.
pub(crate) fn copy_files(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    succeed(Command::new("cp").args(["-r", "--sparse=always"]).arg(from.join(".")).arg(to))
}
