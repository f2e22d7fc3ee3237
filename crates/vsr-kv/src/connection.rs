//! The requests of one Redis client, and their replies.

mod admin;
mod handshake;
mod sentinel;
mod transaction;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use metrics::{Counter, Histogram, counter, histogram};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::Instant;
use vsr_core::number::ReplicaIndex;
use vsr_node::transport::TcpClient;
use vsr_node::{Level, Membership, State};

use crate::batch::{Batcher, Commands, Failure};
use crate::command::Command;
use crate::health::Health;
use crate::memory_limit::MemoryLimit;
use crate::passwords::{Passwords, Role};
use crate::resp::{self, Reply};
use crate::syntax::{self, lower, wrong_number};
use crate::usage::Usage;
pub(crate) use sentinel::Sentinel;
use transaction::Transaction;

/// The version of Redis whose commands the server resembles.
const VERSION: &str = "7.0.0";

/// The error of `SELECT` with another number than 0, and of the commands after it.
const NO_DATABASE: &str = "ERR DB index is out of range: there is only database 0";

const NOT_UPGRADED: &str = "ERR this command needs level 2. When all nodes run this version, send \
    CLUSTER UPGRADE";

/// The size of waiting replies from which on no more requests are handled.
const REPLIES_MAX: usize = 128 << 10;

/// The largest request of a client without a password, and the size of its waiting replies.
const STRANGER_SIZE_MAX: usize = 4 << 10;

/// The shared state of all connections.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) batcher: Batcher,
    pub(crate) memory_limit: MemoryLimit,
    pub(crate) usage: Arc<Usage>,
    pub(crate) health: Health,
    pub(crate) state: watch::Receiver<State>,
    pub(crate) membership: Membership,
    pub(crate) level: Level,
    /// Asks other nodes for their versions.
    pub(crate) nodes: TcpClient,
    pub(crate) me: ReplicaIndex,
    pub(crate) passwords: Passwords,
    pub(crate) sentinel: Sentinel,
    /// The largest encoded command.
    pub(crate) command_size_max: usize,
    pub(crate) meters: Meters,
}

impl Shared {
    /// The reply to `PING` while commands fail. Redis has this code for a server that cannot reach
    /// the others, and its health checks know it.
    fn not_ready(&self) -> String {
        format!("MASTERDOWN {}", self.health.problem())
    }

    /// As [`Batcher::execute`], with metrics.
    async fn execute(&self, commands: Commands) -> Result<(Vec<u8>, Commands), Failure> {
        let (began, count) = (Instant::now(), commands.count());
        let executed = self.batcher.execute(commands).await;
        let left = executed.as_ref().map_or(0, |(_, rest)| rest.count());
        self.meters.times.record(began.elapsed());
        self.meters.commands.increment((count - left) as u64);
        executed
    }
}

#[derive(Debug)]
pub(crate) struct Meters {
    commands: Counter,
    times: Histogram,
}

impl Meters {
    pub(crate) fn new() -> Self {
        let commands = counter!("vsr_kv_commands_total");
        Self { commands, times: histogram!("vsr_kv_request_seconds") }
    }
}

/// The addresses of a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ends {
    server: SocketAddr,
    client: SocketAddr,
}

impl Ends {
    pub(crate) fn of(stream: &TcpStream) -> io::Result<Self> {
        Ok(Self { server: stream.local_addr()?, client: stream.peer_addr()? })
    }

    /// Whether the client runs on the machine of the node.
    pub(crate) fn is_local(&self) -> bool {
        self.client.ip() == self.server.ip() || self.client.ip().to_canonical().is_loopback()
    }
}

/// What became of a request.
#[derive(Clone, Copy, Debug)]
enum Handled {
    Done,
    /// The request had no effect, because the pending commands must be executed first.
    Later,
    /// The connection ends.
    Last,
}

/// The state of one connection.
pub(crate) struct Connection<'a> {
    shared: &'a Shared,
    id: i64,
    ends: Ends,
    /// Whether the client has connected to `--sentinel-listen`.
    is_at_sentinel: bool,
    /// `None` until the client has sent a password, if it needs one.
    role: Option<Role>,
    /// The version of the protocol: 2 or 3.
    protocol: u8,
    /// The replicated commands that were not executed yet.
    pending: Commands,
    /// The replies that were not sent yet.
    pub(crate) replies: Vec<u8>,
    transaction: Transaction,
    /// Whether the client has selected another database. Its commands are for other data then.
    is_elsewhere: bool,
}

impl<'a> Connection<'a> {
    pub(crate) fn new(shared: &'a Shared, id: i64, ends: Ends, is_at_sentinel: bool) -> Self {
        Self {
            shared,
            id,
            ends,
            is_at_sentinel,
            role: shared.passwords.first_role(ends.is_local()),
            protocol: 2,
            pending: Commands::default(),
            replies: Vec::new(),
            transaction: Transaction::default(),
            is_elsewhere: false,
        }
    }

    /// Whether the client must still send a password.
    pub(crate) const fn is_stranger(&self) -> bool {
        self.role.is_none()
    }

    /// Handles complete requests while few replies wait. Returns whether the connection stays open.
    pub(crate) async fn handle(&mut self, bytes: &mut &[u8]) -> bool {
        loop {
            let (request_max, replies_max) = match self.role {
                Some(_) => (self.shared.command_size_max, REPLIES_MAX),
                None => (STRANGER_SIZE_MAX, STRANGER_SIZE_MAX),
            };
            if self.replies.len() > replies_max {
                return true;
            }
            let mut rest = *bytes;
            let handled = match resp::request(&mut rest, request_max) {
                Ok(Some(arguments)) => self.request(&arguments).await,
                Ok(None) | Err(_) if self.pending.count() > 0 => Handled::Later,
                Ok(None) => return true,
                Err(invalid) => {
                    self.refuse(&invalid.to_string());
                    Handled::Last
                }
            };
            match handled {
                Handled::Done => *bytes = rest,
                Handled::Later => self.execute().await,
                Handled::Last => return false,
            }
        }
    }

    async fn request(&mut self, arguments: &[&[u8]]) -> Handled {
        let Some((name, arguments)) = arguments.split_first() else { return Handled::Done };
        let name = lower(name);
        if self.is_stranger() && !matches!(name.as_str(), "auth" | "hello" | "quit") {
            self.refuse("NOAUTH Authentication required.");
            return Handled::Done;
        }
        let is_waiting = self.pending.count() > 0;
        match syntax::parse(&name, arguments) {
            None | Some(Err(_) | Ok(Command::Watch(_))) if is_waiting => return Handled::Later,
            // The boxes keep the state of rare commands out of all tasks.
            None if !Box::pin(self.local(&name, arguments)).await => return Handled::Last,
            None => {}
            Some(Ok(Command::Watch(keys))) => Box::pin(self.watch(&keys)).await,
            Some(Ok(command)) if self.transaction.is_open() => self.queue(&[command]),
            Some(Ok(command)) => match self.encode(&command) {
                Ok(bytes) if self.pending.has_room(bytes.len()) => {
                    self.pending.push(&bytes, command.is_read());
                }
                Err(text) if !is_waiting => self.refuse(text),
                Ok(_) | Err(_) => return Handled::Later,
            },
            Some(Err(text)) => self.refuse(&text),
        }
        Handled::Done
    }

    /// The bytes of a command, or the reason why the cluster must not get it.
    fn encode(&self, command: &Command<'_>) -> Result<Vec<u8>, &'static str> {
        if self.is_elsewhere {
            return Err(NO_DATABASE);
        }
        if command.level() > self.shared.level.get() {
            return Err(NOT_UPGRADED);
        }
        let bytes = command.encode();
        let fits = bytes.len() <= self.shared.command_size_max;
        fits.then_some(bytes).ok_or("ERR the command or the transaction is too large")
    }

    /// Executes the first pending commands, and appends their replies.
    async fn execute(&mut self) {
        let count = self.pending.count();
        match self.shared.execute(std::mem::take(&mut self.pending)).await {
            Ok((replies, rest)) => {
                self.pending = rest;
                self.append(&replies);
            }
            Err(failure) => {
                let text = failure.to_string();
                (0..count).for_each(|_| self.error(&text));
            }
        }
    }

    /// Executes one command while none is pending. Returns its reply, or the text of an error.
    async fn call(&self, command: &Command<'_>) -> Result<Vec<u8>, String> {
        let mut commands = Commands::default();
        commands.push(&self.encode(command)?, command.is_read());
        let executed = self.shared.execute(commands).await;
        executed.map(|(reply, _)| reply).map_err(|failure| failure.to_string())
    }

    /// Answers a command with an error. An open transaction fails with it.
    fn refuse(&mut self, text: &str) {
        self.transaction.fail_if_open();
        self.error(text);
    }

    /// Answers a command that needs no replication. Returns whether the connection stays open.
    async fn local(&mut self, name: &str, arguments: &[&[u8]]) -> bool {
        match (name, arguments) {
            ("quit", _) => {
                self.ok();
                return false;
            }
            ("multi", []) => self.begin(),
            ("exec", []) => self.commit().await,
            ("discard", []) => self.discard(),
            ("mset", _) => self.set_many(arguments).await,
            _ if self.transaction.is_open() => {
                self.refuse(&format!("ERR unknown command '{name}' in a transaction"));
            }
            ("unwatch", []) => {
                self.transaction = Transaction::default();
                self.ok();
            }
            // Load balancers and connection pools ask this. The node runs if it replies at all.
            ("ping", [] | [_]) if !self.shared.health.is_ready().await => {
                self.error(&self.shared.not_ready());
            }
            ("ping", []) => self.reply(Reply::Status("PONG")),
            ("ping" | "echo", [text]) => self.reply(Reply::Bytes(text)),
            ("select", [index]) => {
                self.is_elsewhere = *index != b"0";
                if self.is_elsewhere { self.error(NO_DATABASE) } else { self.ok() }
            }
            ("hello", _) => return self.hello(arguments).await,
            ("auth", [password]) => return self.auth(None, password).await,
            ("auth", [user, password]) => return self.auth(Some(user), password).await,
            ("client", [name, ..]) => return self.client(&lower(name)),
            ("command", _) => self.reply(Reply::Array(0)),
            ("info", _) => self.info(),
            ("cluster", [name, arguments @ ..]) => self.cluster(&lower(name), arguments).await,
            ("sentinel", [name, arguments @ ..]) => self.sentinel(&lower(name), arguments).await,
            ("psubscribe", [b"switch-master", ..]) => self.subscribe_to_failovers(arguments),
            ("role", []) => self.role(),
            // The client will send the commands of a transaction, and none may be executed alone.
            ("multi", _) => {
                self.error(&wrong_number(name));
                return false;
            }
            (
                "exec" | "discard" | "unwatch" | "ping" | "echo" | "select" | "auth" | "client"
                | "cluster" | "sentinel" | "role",
                _,
            ) => self.error(&wrong_number(name)),
            _ => self.error(&format!("ERR unknown command '{name}'")),
        }
        true
    }

    /// Appends replies of the store in the protocol of the client.
    fn append(&mut self, replies: &[u8]) {
        match self.protocol {
            3 => resp::translate(replies, &mut self.replies),
            _ => self.replies.extend_from_slice(replies),
        }
    }

    /// Appends a reply in the protocol of the client.
    fn reply(&mut self, reply: Reply<'_>) {
        match (reply, self.protocol) {
            (Reply::Null | Reply::NullArray, 3) => self.replies.extend_from_slice(resp::NULL),
            (Reply::Map(count), 2) => Reply::Array(2 * count).write(&mut self.replies),
            (Reply::Push(count), 2) => Reply::Array(count).write(&mut self.replies),
            _ => reply.write(&mut self.replies),
        }
    }

    fn reply_map(&mut self, entries: &[(&str, Reply<'_>)]) {
        self.reply(Reply::Map(entries.len()));
        for (key, value) in entries {
            self.reply(Reply::text(key));
            self.reply(*value);
        }
    }

    fn ok(&mut self) {
        self.reply(Reply::Status("OK"));
    }

    fn error(&mut self, text: &str) {
        self.reply(Reply::Error(text));
    }
}
