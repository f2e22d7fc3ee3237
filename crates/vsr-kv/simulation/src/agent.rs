//! What systemd and sshd are on a real machine: it runs the node, and obeys the operator.
//!
//! Faults interrupt orders and lose replies, so the operator repeats an order until it has a reply.
//! Orders have numbers, and the last reply is durable. So none is obeyed after it has been
//! completed.
//!
//! If the node ends for a reason that the operator does not expect, the agent ends too, and
//! `protosim` reports that.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::process::{ExitStatus, Stdio};
use std::time::UNIX_EPOCH;

use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, ChildStderr, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::{JoinHandle, JoinSet};

use crate::machine::THIS_RELEASE;

/// The file with the [`State`].
const STATE: &str = "agent.json";

/// How a node starts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Unit {
    pub(crate) program: String,
    pub(crate) directory: String,
    pub(crate) nodes: String,
    pub(crate) distrusts_disk: bool,
    /// Words of the error with which the node may end. It then stays down until the agent restarts.
    pub(crate) may_end_with: Option<String>,
}

impl Unit {
    /// The node after the setup in `protosim.toml`.
    pub(crate) fn first(program: &str, nodes: &str) -> Self {
        let [program, directory, nodes] = [program, "disk-0", nodes].map(str::to_owned);
        Self { program, directory, nodes, distrusts_disk: false, may_end_with: None }
    }
}

/// Whether a build of `vsr-kv` runs without TLS only with `--insecure`. Version 0.2.0 does not know
/// that option.
fn needs_insecure(program: &str) -> io::Result<bool> {
    if program == THIS_RELEASE {
        return Ok(true);
    }
    let help = std::process::Command::new(program).args(["serve", "--help"]).output()?;
    Ok(String::from_utf8_lossy(&help.stdout).contains("--insecure"))
}

/// One line of JSON on a connection of its own.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    Order(u32, Order),
    /// The error with which the node has ended.
    Ended,
    /// The wall clock in milliseconds since 1970.
    Clock,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Order {
    /// Starts the node, now and after each boot. For one that runs, it changes only the latter.
    Start(Unit),
    Terminate,
    Kill,
    /// Runs a line in the shell, and replies with its output.
    Run(String),
}

pub(crate) type Reply = Result<String, String>;

#[derive(Debug, Serialize, Deserialize)]
struct State {
    unit: Option<Unit>,
    /// The number of the last order, and its reply.
    last: (u32, Reply),
}

struct Agent<'a> {
    options: &'a [&'a str],
    state: State,
    /// The process, and the task that returns its error.
    node: Option<(Child, JoinHandle<String>)>,
    ended: Option<String>,
}

/// Runs `first` with further options until the operator decides otherwise, and ends at `SIGTERM`.
pub(crate) fn run(address: &str, first: Unit, options: &[&str]) -> io::Result<()> {
    let state = match fs::read(STATE) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            State { unit: Some(first), last: (0, Ok(String::new())) }
        }
        bytes => serde_json::from_slice(&bytes?)?,
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    runtime.block_on(Agent { options, state, node: None, ended: None }.serve(address))
}

impl Agent<'_> {
    async fn serve(mut self, address: &str) -> io::Result<()> {
        let mut terminate = signal(SignalKind::terminate())?;
        let (listener, mut requests) = (TcpListener::bind(address).await?, JoinSet::new());
        loop {
            self.start()?;
            tokio::select! {
                _ = terminate.recv() => return self.stop(Signal::TERM).await,
                Some(status) = async { Some(self.node.as_mut()?.0.wait().await) } => {
                    self.on_exit(status?).await?;
                }
                Ok((stream, _)) = listener.accept() => drop(requests.spawn(read(stream))),
                Some(read) = requests.join_next() => {
                    let Some((request, mut stream)) = read? else { continue };
                    let reply = serde_json::to_vec(&self.answer(request).await?)?;
                    let _asked_again = stream.write_all(&reply).await;
                }
            }
        }
    }

    async fn answer(&mut self, request: Request) -> io::Result<Reply> {
        match request {
            Request::Ended => Ok(self.ended.clone().ok_or_else(|| "the node runs".to_owned())),
            Request::Clock => {
                Ok(Ok(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis().to_string()))
            }
            Request::Order(number, order) => {
                if number > self.state.last.0 {
                    self.state.last = (number, self.obey(order).await?);
                    self.save()?;
                }
                Ok(self.state.last.1.clone())
            }
        }
    }

    async fn obey(&mut self, order: Order) -> io::Result<Reply> {
        match order {
            Order::Start(unit) => (self.state.unit, self.ended) = (Some(unit), None),
            Order::Terminate => self.stop(Signal::TERM).await?,
            Order::Kill => self.stop(Signal::KILL).await?,
            Order::Run(line) => {
                let output = Command::new("sh").args(["-c", &line]).output().await?;
                let text = [output.stdout, output.stderr].concat();
                let text = String::from_utf8_lossy(&text).trim().to_owned();
                return Ok(if output.status.success() { Ok(text) } else { Err(text) });
            }
        }
        Ok(Ok(String::new()))
    }

    fn save(&self) -> io::Result<()> {
        let draft = format!("{STATE}.new");
        let mut file = File::create(&draft)?;
        file.write_all(&serde_json::to_vec(&self.state)?)?;
        file.sync_all()?;
        fs::rename(draft, STATE)?;
        File::open(".")?.sync_all()
    }

    fn start(&mut self) -> io::Result<()> {
        let (Some(unit), None, None) = (&self.state.unit, &self.node, &self.ended) else {
            return Ok(());
        };
        let mut command = Command::new(&unit.program);
        command.args(["serve", "--directory", &unit.directory, "--nodes", &unit.nodes]);
        command.args(self.options);
        command.args(needs_insecure(&unit.program)?.then_some("--insecure"));
        command.args(unit.distrusts_disk.then_some("--distrust-disk"));
        let mut child = command.stderr(Stdio::piped()).spawn()?;
        let error = tokio::spawn(pass_on(child.stderr.take().expect("it is piped")));
        self.node = Some((child, error));
        Ok(())
    }

    async fn stop(&mut self, signal: Signal) -> io::Result<()> {
        if let Some((child, _)) = &mut self.node {
            let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
            pid.map_or(Ok(()), |pid| kill_process(pid, signal))?;
            let status = child.wait().await?;
            // A node that has just started does not handle the signal yet.
            if status.code().is_some_and(|code| code != 0) {
                self.on_exit(status).await?;
            }
        }
        (self.state.unit, self.node) = (None, None);
        Ok(())
    }

    async fn on_exit(&mut self, status: ExitStatus) -> io::Result<()> {
        let error = self.node.take().expect("the node has run").1.await?;
        let expected = self.state.unit.as_ref().and_then(|unit| unit.may_end_with.as_ref());
        if !expected.is_some_and(|words| error.contains(words)) {
            return Err(io::Error::other(format!("{error} ({status})")));
        }
        self.ended = Some(error);
        Ok(())
    }
}

async fn read(mut stream: TcpStream) -> Option<(Request, TcpStream)> {
    let line = BufReader::new(&mut stream).lines().next_line().await.ok()??;
    Some((serde_json::from_str(&line).ok()?, stream))
}

/// Passes on the log of a node, and returns the line with its error.
async fn pass_on(log: ChildStderr) -> String {
    let (mut lines, mut error) = (BufReader::new(log).lines(), String::new());
    while let Ok(Some(line)) = lines.next_line().await {
        let _closed = io::stderr().write_all(format!("{line}\n").as_bytes());
        if line.starts_with("vsr-kv: ") {
            error = line;
        }
    }
    error
}
